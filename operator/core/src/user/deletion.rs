//! The steps of a `KvsUser` that is being deleted: it revokes its own tokens, and withdraws its claim.

use super::claims::Change;
use super::{Account, Claim, ObservedUser, Record, UserStep, claims};

/// `claim` is the one that the `KvsUser` should have.
pub(super) fn next(observed: &ObservedUser, account: &Account, claim: &Claim) -> UserStep {
    let sites = &observed.sites;
    let mut revocations =
        claims::revoke(sites.tokens(&account.records).filter(|it| it.name == claim.name));
    if revocations.is_empty() {
        // The token in the Secret may have no record yet.
        let valid = observed.token.filter(|it| observed.all_tokens.contains(&it.id));
        revocations.extend(valid.map(|it| Change::RevokeToken(it.id)));
    }
    if !revocations.is_empty() {
        return UserStep::Change(revocations);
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
