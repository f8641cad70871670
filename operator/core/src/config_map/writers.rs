//! Each key has one writer, since two with different objects would overwrite each other forever.

use kube_core::ResourceExt as _;

use super::includes;
use crate::crd::{ConfigSource, KvsConfigMap, Site};
use crate::ready::{ReadyCondition, awaiting_owner};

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
