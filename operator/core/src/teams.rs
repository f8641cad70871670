//! Decides about the groups and quotas that a `KvsCluster` declares.
//!
//! An entry is in `status.declared` from before its first write until its removal has succeeded, and nothing else is ever
//! removed. That record is not in the store, where a cluster that starts from a backup would remove what its own manifest
//! never had. Also, the CRD of an earlier release hides it together with the fields of the spec, which so do not count as removed.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use kvs_types::ScopeSet;

use crate::crd::{Declared, DeclaredKind, KvsCluster, Mode, Quantity};
use crate::quantity;
use crate::ready::{ReadyCondition, awaiting_owner};

/// For each entry that a reconciliation got to, whether the store now matches the spec.
pub type Outcomes = BTreeMap<Declared, Result<(), ReadyCondition>>;

/// The content of a group or a quota.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Setting {
    Scopes(BTreeSet<String>),
    Limits { max_bytes: Option<u64>, max_keys: Option<u64> },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TeamStep {
    Create(Setting),
    Update(Setting),
    /// Removes its scopes, and its members, to whom modes may give access. The group stays, because keys refer to its id.
    EmptyGroup,
    DeleteQuota,
}

/// The entries to compare with the store.
pub fn entries(cluster: &KvsCluster) -> BTreeSet<Declared> {
    if cluster.spec.mode != Mode::Running {
        return BTreeSet::new();
    }
    in_spec(cluster).chain(recorded(cluster).iter().cloned()).collect()
}

/// `None` if the store, which has `found` for this entry, matches the spec.
pub fn next(
    cluster: &KvsCluster,
    entry: &Declared,
    found: Option<&Setting>,
) -> Result<Option<TeamStep>, ReadyCondition> {
    let step = match (wanted(cluster, entry).transpose()?, found) {
        (wanted, found) if wanted.as_ref() == found => return Ok(None),
        (Some(wanted), None) => TeamStep::Create(wanted),
        (Some(wanted), Some(_)) => TeamStep::Update(wanted),
        (None, _) if entry.kind == DeclaredKind::Group => TeamStep::EmptyGroup,
        (None, _) => TeamStep::DeleteQuota,
    };
    if !is_owner(cluster) {
        return Err(awaiting_owner(cluster.spec.owner_site.as_deref(), "set it"));
    }
    if recorded(cluster).contains(entry) { Ok(Some(step)) } else { Err(pending()) }
}

/// The next value of `status.declared`.
pub fn declared(cluster: &KvsCluster, outcomes: &Outcomes) -> Vec<Declared> {
    if cluster.spec.mode != Mode::Running || !is_owner(cluster) {
        return recorded(cluster).to_vec();
    }
    let unfinished = recorded(cluster).iter().filter(|entry| outcomes.get(entry) != Some(&Ok(())));
    let all: BTreeSet<Declared> = in_spec(cluster).chain(unfinished.cloned()).collect();
    all.into_iter().collect()
}

/// The first entry for which the store is not known to match the spec.
pub fn unmet(cluster: &KvsCluster, outcomes: &Outcomes) -> Option<ReadyCondition> {
    entries(cluster).iter().find_map(|entry| {
        let why = outcomes.get(entry).cloned().unwrap_or_else(|| Err(pending())).err()?;
        Some(ReadyCondition { message: format!("{}: {}", describe(entry), why.message), ..why })
    })
}

pub fn describe(entry: &Declared) -> String {
    match entry.kind {
        DeclaredKind::Group => format!("group {}", entry.name),
        DeclaredKind::Quota => format!("quota of {}", entry.name),
    }
}

fn pending() -> ReadyCondition {
    ReadyCondition::not_ready("TeamsPending", "no node has confirmed it yet")
}

fn is_owner(cluster: &KvsCluster) -> bool {
    cluster.spec.site.as_ref().is_none_or(|site| site.owns(cluster.spec.owner_site.as_deref()))
}

/// A site that is no longer the owner leaves all entries to the new one.
fn recorded(cluster: &KvsCluster) -> &[Declared] {
    cluster.status.as_ref().filter(|_| is_owner(cluster)).map_or(&[], |status| &status.declared)
}

fn in_spec(cluster: &KvsCluster) -> impl Iterator<Item = Declared> {
    let groups = cluster.spec.groups.iter().map(|group| (DeclaredKind::Group, &group.name));
    let quotas = cluster.spec.quotas.iter().map(|quota| (DeclaredKind::Quota, &quota.prefix));
    groups.chain(quotas).map(|(kind, name)| Declared { kind, name: name.clone() })
}

/// The setting in the form that nodes return, if the spec has the entry.
fn wanted(cluster: &KvsCluster, entry: &Declared) -> Option<Result<Setting, ReadyCondition>> {
    if entry.kind == DeclaredKind::Group {
        let group = cluster.spec.groups.iter().find(|group| group.name == entry.name)?;
        return Some(match ScopeSet::parse(&group.scopes) {
            Ok(scopes) => Ok(Setting::Scopes(Vec::<String>::from(scopes).into_iter().collect())),
            Err(error) => Err(ReadyCondition::not_ready("InvalidScope", error.to_string())),
        });
    }
    let quota = cluster.spec.quotas.iter().find(|quota| quota.prefix == entry.name)?;
    let max_bytes = quota.max_bytes.as_ref().and_then(|size| match size {
        Quantity::Number(bytes) => Some(bytes.unsigned_abs()),
        Quantity::Text(text) => quantity::bytes(text),
    });
    Some(Ok(Setting::Limits { max_bytes, max_keys: quota.max_keys.map(i64::unsigned_abs) }))
}
