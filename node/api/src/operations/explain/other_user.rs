//! The answer for a user who is not the caller. The groups that an issuer names are in the user's credentials and not in their
//! account, so the node knows only those of sign-ins that are still valid.

use std::sync::Arc;

use kvs_client::Explanation;
use kvs_core::Right;
use kvs_core::account::{Group, Rights, User};
use kvs_storage::caller::{AuthenticatedUser, Caller};

use crate::operations::{Context, scopes};

/// The most groups that an answer names.
const NAMED_GROUPS: usize = 5;

/// The action is allowed if any credentials of the user allow it, as with a token for all of their scopes.
pub(super) fn explain(
    context: &Context,
    user: &User,
    answer: impl Fn(&Caller) -> Explanation,
) -> Explanation {
    let (now, settings) = (context.database().now(), scopes::access_settings(&context.node));
    let answer = |rights: Rights| {
        let subject = AuthenticatedUser::hypothetical(user.name.clone(), rights, now);
        answer(&Caller::of_user(Arc::new(subject), settings))
    };
    let Prospects { own, signed_in, possible } = Prospects::of(context, user);
    let without_issuer = answer(own.clone());
    if user.disabled {
        return disabled(without_issuer);
    }
    let undecided = signed_in.is_empty();
    let mut answers: Vec<_> = signed_in.into_iter().map(&answer).collect();
    answers.push(without_issuer);
    let best = answers.swap_remove(answers.iter().position(|it| it.allowed).unwrap_or(0));
    if best.allowed {
        return best;
    }
    let allows = |groups: &[Group]| answer(with_groups(own.clone(), groups)).allowed;
    let helpful = possible.iter().filter(|group| allows(std::slice::from_ref(*group)));
    let names: Vec<_> = helpful.take(NAMED_GROUPS).map(|group| group.name.as_str()).collect();
    // The scope may come from one group, and the permission bit from another.
    if names.is_empty() && !allows(&possible) {
        return best;
    }
    let groups = if !names.is_empty() && context.caller.permits(Right::ReadGroups) {
        format!("the group {}", names.join(" or "))
    } else {
        "suitable groups".to_owned()
    };
    let reason = format!(
        "{}; it is allowed after a sign-in at which the identity provider names {groups}",
        best.reason
    );
    Explanation { reason, undecided, ..best }
}

/// The answer for a disabled user. A rule that denies the action would still do so once they are enabled, so it is kept.
fn disabled(if_enabled: Explanation) -> Explanation {
    let (rule, reason) = if if_enabled.allowed {
        ("disabled".to_owned(), "the user is disabled".to_owned())
    } else {
        (if_enabled.rule.clone(), format!("{}, and the user is disabled", if_enabled.reason))
    };
    Explanation { allowed: false, rule, reason, ..if_enabled }
}

/// The rights that a user has or may get.
struct Prospects {
    /// The rights without any group of an issuer.
    own: Rights,
    /// The rights with each of the external credentials that the node knows.
    signed_in: Vec<Rights>,
    /// The groups that an issuer could name for the user.
    possible: Vec<Group>,
}

impl Prospects {
    fn of(context: &Context, user: &User) -> Self {
        let authenticator = context.database().authenticator();
        let identities = context.node.identities();
        let mut known = authenticator.groups_of_sign_ins(user.id, context.database().now());
        let directory = authenticator.directory();
        if let Some(names) = identities.fixed_groups(&user.name) {
            known.insert(names.iter().filter_map(|name| Some(directory.group(name)?.id)).collect());
        }
        let possible =
            directory.groups().filter(|group| identities.may_name(&user.name, &group.name));
        Self {
            own: directory.rights_of(user, &[]),
            signed_in: known.iter().map(|groups| directory.rights_of(user, groups)).collect(),
            possible: possible.cloned().collect(),
        }
    }
}

/// Needs no directory, whose lock would hold up the writer while thousands of groups are tried.
fn with_groups(mut rights: Rights, groups: &[Group]) -> Rights {
    for group in groups {
        rights.groups.push(group.id);
        rights.group_tags.push(kvs_core::access::group_tag(&group.name));
        rights.scopes = rights.scopes.union(&group.scopes);
    }
    rights
}
