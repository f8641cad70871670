//! Ends the access of a user that no `KvsUser` claims any more. A deletion begins that, and the regular reconciliation of
//! the cluster finishes what a deletion has missed or could not know.
//!
//! Keys belong to the id of a user, and a chart that is reinstalled deletes its `KvsUser` only to apply it again. So the
//! user is never deleted. If a `KvsUser` has created it, it loses its scopes, its groups and all tokens.
//!
//! Each list of changes may be interrupted anywhere, because the record that causes it is removed last.

use std::collections::BTreeSet;
use std::fmt;

use kube_core::ResourceExt as _;
use uuid::Uuid;

use super::{Account, Claim, IssuedToken, Ownership, Record, Records};
use crate::crd::{KvsCluster, KvsUser};
use crate::observed::ObservedState;

/// The sites of a store, as one of them knows them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sites {
    /// Empty for a cluster without `spec.site`.
    pub own: String,
    pub others: BTreeSet<String>,
}

impl Sites {
    pub fn of(cluster: &KvsCluster, observed: &ObservedState) -> Self {
        let site = cluster.spec.site.as_ref();
        let others = observed.members.values().flat_map(|member| &member.sites.others);
        // The first site may have records from before it had a name.
        let unnamed = site.filter(|site| site.join).map(|_| String::new());
        Self {
            own: site.map_or_default(|site| site.name.clone()),
            others: others.map(|other| other.name.clone()).chain(unnamed).collect(),
        }
    }

    /// Each site is in charge of its own records, and of those of sites that were removed.
    pub fn is_in_charge(&self, record: &Record) -> bool {
        record.site_in_charge().is_some_and(|site| !self.others.contains(site))
    }

    /// The claims that this site is in charge of.
    pub(super) fn claims<'a>(&self, records: &'a Records) -> impl Iterator<Item = &'a Claim> {
        records.keys().filter_map(|record| match record {
            Record::Claim(claim) if self.is_in_charge(record) => Some(claim),
            _ => None,
        })
    }

    /// The tokens that this site is in charge of.
    pub(super) fn tokens<'a>(&self, records: &'a Records) -> impl Iterator<Item = &'a IssuedToken> {
        records.keys().filter_map(|record| match record {
            Record::Token(token) if self.is_in_charge(record) => Some(token),
            _ => None,
        })
    }
}

/// A change of a user or of its records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    Record(Record),
    Unrecord(Record),
    RemovePermissions,
    RevokeToken(Uuid),
    /// Tokens without rights are revoked too, because the next `KvsUser` would give them rights again.
    RevokeAllTokens,
}

/// Whether [`sweep`] may have anything to do. Usually it has not, and users need not be listed.
pub fn is_unsettled(id: Uuid, records: &Records, sites: &Sites, users: &[KvsUser]) -> bool {
    let has_user = |user: &&KvsUser| matches!(super::ownership(user), Some(Ownership::User(it) | Ownership::Adopted(it)) if it == id);
    records.keys().filter(|record| sites.is_in_charge(record)).any(|record| match record {
        Record::Claim(Claim { name, .. }) | Record::Token(IssuedToken { name, .. }) => {
            !users.iter().filter(has_user).any(|it| it.name_any() == *name)
        }
        Record::ManagedAt(_) => sites.claims(records).next().is_none(),
        _ => true,
    })
}

/// The next changes of the regular reconciliation. `users` are all `KvsUser`s of the cluster, read after the records.
///
/// A missing `KvsUser` counts as deleted at once. If it was only applied later than its cluster, it takes its user back, and
/// gets a new token.
pub fn sweep(account: &Account, sites: &Sites, users: &[KvsUser]) -> Vec<Change> {
    let is_missing = |name: &str| {
        !users.iter().any(|it| it.name_any() == name && super::name(it) == account.name)
    };
    let mut changes = revoke(sites.tokens(&account.records).filter(|it| is_missing(&it.name)));
    changes.extend(match sites.claims(&account.records).find(|it| is_missing(&it.name)) {
        Some(claim) => withdraw(account, sites, claim),
        None if users.iter().any(|user| asks_for(user, &account.name)) => Vec::new(),
        None => end_access(account, sites),
    });
    changes
}

pub(super) fn revoke<'a>(tokens: impl Iterator<Item = &'a IssuedToken>) -> Vec<Change> {
    let changes = |it: &IssuedToken| {
        [Change::RevokeToken(it.id), Change::Unrecord(Record::Token(it.clone()))]
    };
    tokens.flat_map(changes).collect()
}

/// Whether a `KvsUser` has or awaits the user of this name. Its clients keep their access even before it has a claim.
pub fn asks_for(user: &KvsUser, name: &str) -> bool {
    !super::is_deleting(user) && super::name(user) == name && super::scopes(user).is_ok()
}

pub(super) fn withdraw(account: &Account, sites: &Sites, claim: &Claim) -> Vec<Change> {
    let mut changes = Vec::new();
    if claim.owns || account.is_managed() && account.has(&Record::UsedAt(claim.site.clone())) {
        changes.push(Change::Record(Record::ManagedAt(sites.own.clone())));
    }
    let has_successor =
        sites.claims(&account.records).any(|it| it.owns && it.name == claim.name && it != claim);
    if claim.owns && !has_successor {
        changes.push(Change::Record(Record::Released));
        changes.push(Change::Unrecord(Record::Owned(claim.name.clone())));
    } else if account.is_vacant(sites) {
        changes.push(Change::Record(Record::Released));
    }
    changes.push(Change::Unrecord(Record::Claim(claim.clone())));
    effective(account, changes)
}

/// The next changes for a user that no `KvsUser` at this site asks for.
pub(super) fn end_access(account: &Account, sites: &Sites) -> Vec<Change> {
    if sites.claims(&account.records).next().is_some() {
        return Vec::new();
    }
    let records = || account.records.keys().cloned();
    if let Some(used) =
        records().find(|it| matches!(it, Record::UsedAt(site) if !sites.others.contains(site)))
    {
        let managed =
            account.is_managed().then(|| Change::Record(Record::ManagedAt(sites.own.clone())));
        return effective(account, managed.into_iter().chain([Change::Unrecord(used)]));
    }
    let is_claimed = records().any(|record| match record {
        Record::Claim(_) | Record::UsedAt(_) => true,
        Record::Owned(_) => !sites.others.is_empty(),
        Record::Token(_) | Record::ManagedAt(_) | Record::Released => false,
    });
    let managed =
        || records().filter(|it| matches!(it, Record::ManagedAt(_)) && sites.is_in_charge(it));
    if is_claimed || managed().next().is_none() {
        return Vec::new();
    }
    let ending =
        [Change::RemovePermissions, Change::RevokeAllTokens, Change::Record(Record::Released)];
    let obsolete = records().filter(Record::is_of_owner).chain(managed());
    effective(account, ending.into_iter().chain(obsolete.map(Change::Unrecord)))
}

/// Omits the changes that would change nothing.
pub(super) fn effective(
    account: &Account,
    changes: impl IntoIterator<Item = Change>,
) -> Vec<Change> {
    let has_effect = |change: &Change| match change {
        Change::Record(record) => !account.has(record),
        Change::Unrecord(record) => account.has(record),
        Change::RemovePermissions => account.has_permissions(),
        Change::RevokeToken(_) | Change::RevokeAllTokens => true,
    };
    changes.into_iter().filter(has_effect).collect()
}

pub fn describe(changes: &[Change]) -> String {
    changes.iter().map(Change::to_string).collect::<Vec<_>>().join("; ")
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Record(record) => write!(f, "record that {record}"),
            Self::Unrecord(record) => write!(f, "remove the record that {record}"),
            Self::RemovePermissions => f.write_str("remove its scopes and groups"),
            Self::RevokeToken(id) => write!(f, "revoke the token {id}"),
            Self::RevokeAllTokens => f.write_str("revoke all its tokens"),
        }
    }
}
