//! The steps of a `KvsUser` that is being deleted: it revokes its own tokens, and withdraws its claim.

use std::collections::BTreeSet;

use uuid::Uuid;

use super::{Account, Claim, IssuedTokens, ObservedUser, Record, UserStep, claims};
use crate::crd::KvsUser;

/// `claim` is the one that the `KvsUser` should have.
pub(super) fn next(
    user: &KvsUser,
    observed: &ObservedUser,
    account: &Account,
    claim: &Claim,
) -> UserStep {
    let (issued, sites) = (IssuedTokens::of(user), &observed.sites);
    let is_own = |id: &Uuid| issued.contains(*id) || observed.token.is_some_and(|it| it.id == *id);
    let own: BTreeSet<Uuid> = observed.all_tokens.iter().copied().filter(is_own).collect();
    if !own.is_empty() {
        return UserStep::RevokeTokens(own);
    }
    // The claims of removed sites must not prolong the access.
    let recorded =
        sites.claims(&account.records).find(|it| it.name == claim.name || it.site != sites.own);
    // Operators before 0.4 recorded no claim.
    let is_implied =
        claim.owns && (account.has(&Record::Owned(claim.name.clone())) || !account.is_managed());
    let changes = match recorded.or(is_implied.then_some(claim)) {
        Some(claim) => claims::withdraw(account, sites, claim),
        None if observed.is_asked_for => Vec::new(),
        // This is not left to the cluster's reconciliation, so that the access has ended when `kubectl delete` returns.
        None => claims::end_access(account, sites),
    };
    if changes.is_empty() { UserStep::RemoveFinalizer } else { UserStep::Change(changes) }
}
