//! The steps of a `KvsUser` that is being deleted.
//!
//! Keys belong to the id of a user, and a chart that is reinstalled deletes its `KvsUser` only to apply it again. So the
//! user is never deleted. It loses the tokens that this `KvsUser` has issued. If a `KvsUser` has created it, and no site
//! has one for it any more, it also loses its scopes, its groups and all other tokens.

use std::collections::BTreeSet;

use uuid::Uuid;

use super::{Account, IssuedTokens, ObservedUser, Ownership, Record, UserStep};
use crate::crd::KvsUser;

/// `ownership` is how the account belongs to the `KvsUser` at this site.
pub(super) fn next(
    user: &KvsUser,
    observed: &ObservedUser,
    account: &Account,
    ownership: Ownership,
) -> UserStep {
    let issued = IssuedTokens::of(user);
    let is_own = |id: &Uuid| issued.contains(*id) || observed.token.is_some_and(|it| it.id == *id);
    let own: BTreeSet<Uuid> = observed.all_tokens.iter().copied().filter(is_own).collect();
    if !own.is_empty() {
        return UserStep::RevokeTokens(own);
    }
    if let Some(used_here) = observed.used_here().filter(|record| account.has(record)) {
        return UserStep::Unrecord(used_here);
    }
    let owns = ownership == Ownership::User(account.id);
    let is_released = account.has(&Record::Released);
    // This comes before the release, after which another `KvsUser` may take the user over.
    if (owns || is_released)
        && !account.is_used_elsewhere()
        && let Some(step) = remove_access(observed, account)
    {
        return step;
    }
    if owns && !is_released {
        return UserStep::Record(Record::Released);
    }
    // Otherwise this `KvsUser` would release the user again after another one has taken it over.
    let adopted = Ownership::Adopted(account.id);
    if owns && super::ownership(user) != Some(adopted) {
        return UserStep::RecordOwnership(adopted);
    }
    if owns && account.has(&Record::Owned) {
        return UserStep::Unrecord(Record::Owned);
    }
    UserStep::RemoveFinalizer
}

/// Tokens without rights are revoked too, because the next `KvsUser` would give them rights again.
fn remove_access(observed: &ObservedUser, account: &Account) -> Option<UserStep> {
    if account.has_permissions() {
        return Some(UserStep::SetPermissions(Vec::new(), Vec::new()));
    }
    (!observed.all_tokens.is_empty()).then(|| UserStep::RevokeTokens(observed.all_tokens.clone()))
}
