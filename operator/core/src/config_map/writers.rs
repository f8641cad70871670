//! Each key has one writer, since two with different objects would overwrite each other forever.

use std::time::Duration;

use kube_core::ResourceExt as _;

use super::includes;
use crate::crd::{ConfigSource, KvsConfigMap, Site};
use crate::ready::{ReadyCondition, awaiting_owner};

/// For how long a site leaves the keys to another one that also takes itself for the owner. It cannot see when that site has
/// given way, so it has to try again.
const OWNERS_PAUSE: Duration = Duration::from_mins(10);
const OWNERS_DIFFER: &str = "OwnersDiffer";

/// The current deployment of a prefix, which the operator of a site has made.
#[derive(Clone, Copy, Debug)]
pub struct SiteDeployment<'a> {
    pub id: &'a str,
    pub site: &'a str,
    pub age: Duration,
}

/// If the keys are left to another site, or to an older one of `all` the cluster's `KvsConfigMap`s: the condition for as long as
/// they differ from the object.
pub fn other_writer<'a>(
    site: Option<&Site>,
    map: &KvsConfigMap,
    all: impl IntoIterator<Item = &'a KvsConfigMap>,
) -> Option<ReadyCondition> {
    let owner = map.spec.owner_site.as_deref();
    if site.is_some_and(|site| !site.owns(owner)) {
        return Some(awaiting_owner(owner, "write the keys, which differ from the object here"));
    }
    let age = |map: &KvsConfigMap| (map.creation_timestamp(), map.name_any());
    let rivals = all
        .into_iter()
        .filter(|other| writes(other) && overlap(map, other) && age(other) < age(map));
    let rival = rivals.min_by_key(|other| age(other))?;
    let text = format!(
        "KvsConfigMap {} writes the keys below {}; delete it, or use a prefix that does not overlap that one",
        rival.name_any(),
        rival.spec.prefix
    );
    Some(ReadyCondition::not_ready("KeysTaken", text))
}

/// If the operator of another site has replaced keys that were equal to the object here: the condition for as long as they
/// differ from it. A changed spec is written at once, so that a site can become the owner.
pub fn other_owner(
    own: &Site,
    map: &KvsConfigMap,
    current: SiteDeployment<'_>,
) -> Option<ReadyCondition> {
    let SiteDeployment { id, site, age } = current;
    let status =
        map.status.as_ref().filter(|it| it.observed_generation == map.metadata.generation)?;
    let reason = status.conditions.iter().find(|it| it.type_ == "Ready")?.reason.as_str();
    let is_replaced = reason == OWNERS_DIFFER
        || reason == "InSync" && status.deployment.as_ref().is_none_or(|last| last.id != id);
    (is_replaced && site != own.name && age < OWNERS_PAUSE).then(|| {
        let text = format!(
            "site {site} also writes the keys, so this site waits {} minutes before it replaces them; set the same \
             spec.ownerSite at all sites",
            OWNERS_PAUSE.as_secs() / 60
        );
        ReadyCondition::not_ready(OWNERS_DIFFER, text)
    })
}

fn writes(map: &KvsConfigMap) -> bool {
    map.spec.source != ConfigSource::Cluster
        && map.metadata.deletion_timestamp.is_none()
        && map.status.as_ref().is_some_and(|status| {
            status.last_change.is_some()
                && status.conditions.iter().all(|it| it.reason != "ObjectAbsent")
        })
}

fn overlap(one: &KvsConfigMap, other: &KvsConfigMap) -> bool {
    one.spec.prefix == other.spec.prefix
        || includes(one, &other.spec.prefix)
        || includes(other, &one.spec.prefix)
}
