//! Explains whether a user may do something with a key.

use std::sync::Arc;

use kvs_client::Explanation;
use kvs_core::access::Action;
use kvs_core::account::{Name, Rights};
use kvs_core::{Key, Right};
use kvs_runtime::node::accounts::find_user;
use kvs_storage::caller::{AuthenticatedUser, Caller};

use super::{Context, Denial, Error, key_access, scopes};

pub(crate) async fn explain(
    context: &Context,
    key: &Key,
    action: Action,
    user: Option<Name>,
) -> Result<Explanation, Error> {
    let (subject, user) = subject(context, user)?;
    let acl = key_access::acl(context, key).await?;
    let now = context.database().now();
    // A caller who may not read the key gets the answer for a key that does not exist.
    let may_read = context.caller.decide(Action::Read, &acl.to_read(key), now).is_allowed();
    let resource = match (may_read, action) {
        (false, _) => acl.unwritten(key),
        (true, Action::Read) => acl.to_read(key),
        (true, _) => acl.to_write(key, now),
    };
    let decision = subject.decide(action, &resource, now);
    let reason = decision.reason();
    Ok(Explanation {
        allowed: decision.is_allowed(),
        rule: reason.rule().to_owned(),
        reason: reason.to_string(),
        key: key.as_str().to_owned(),
        action: action.name().to_owned(),
        user,
        missing_scope: reason.missing_scope().map(|right| right.to_string()),
    })
}

/// The user to explain, and their name: the caller, or another user if the caller may read users.
fn subject(context: &Context, user: Option<Name>) -> Result<(Caller, Option<String>), Error> {
    let own = context.caller.authenticated().map(|user| user.name.clone());
    let Some(name) = user.filter(|name| own.as_ref() != Some(name)) else {
        return Ok((context.caller.clone(), own.map(|name| name.to_string())));
    };
    if !context.caller.permits(Right::ReadUsers) {
        return Err(Denial::Scope(Right::ReadUsers).into());
    }
    Ok((as_user(context, &name)?, Some(name.to_string())))
}

/// A caller with all rights of a user, as with a token for all of their scopes.
fn as_user(context: &Context, name: &Name) -> Result<Caller, Error> {
    let now = context.database().now();
    let directory = context.database().authenticator().directory();
    let user = find_user(&directory, name, now)?;
    let rights = Rights {
        user: user.id,
        groups: directory.groups_of(user.id).map(|group| group.id).collect(),
        scopes: directory.scopes_of(user),
    };
    let user = AuthenticatedUser::hypothetical(name.clone(), rights, now);
    Ok(Caller::of_user(Arc::new(user), scopes::access_settings(&context.node)))
}
