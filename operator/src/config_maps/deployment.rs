//! The deployments of a `KvsConfigMap`, as its node and its status describe them.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::time::Duration;

use kube::ResourceExt as _;
use kvs_client::{Client, ClientError, Delivery, DeploymentWriter};
use kvs_operator_core::config_map::{self, SiteDeployment};
use kvs_operator_core::crd::{DeploymentStatus, KvsConfigMap, Site};
use kvs_operator_core::ready::ReadyCondition;

/// The nodes and edges that a status names.
const NAMED: usize = 10;

/// Tells a reader of `kvs deployment list` where to make changes.
pub(super) fn message(map: &KvsConfigMap) -> String {
    let (kind, name) = (map.spec.kind.name(), config_map::object_name(map));
    format!("{kind} {name}{}{}", DeploymentWriter::BY_CONFIG_MAP, full_name(map))
}

/// Tells programs the same.
pub(super) fn writer(map: &KvsConfigMap) -> DeploymentWriter {
    DeploymentWriter { kind: DeploymentWriter::CONFIG_MAP.to_owned(), name: Some(full_name(map)) }
}

fn full_name(map: &KvsConfigMap) -> String {
    format!("{}/{}", map.namespace().unwrap_or_default(), map.name_any())
}

/// The current deployment of a prefix, verified against its keys.
pub(super) async fn delivery(client: &Client, prefix: &str) -> Result<Delivery, ClientError> {
    client.delivery(prefix, None, true).await
}

/// See [`config_map::other_owner`].
pub(super) fn other_owner(
    own: Option<&Site>,
    map: &KvsConfigMap,
    delivery: &Delivery,
) -> Option<ReadyCondition> {
    let current = delivery.deployment.as_ref().filter(|it| it.config_map().is_some())?;
    let site = delivery.nodes.iter().find(|node| node.id == current.node)?.site.as_deref()?;
    let age = Duration::from_millis(delivery.now.saturating_sub(current.timestamp));
    config_map::other_owner(own?, map, SiteDeployment { id: &current.id, site, age })
}

/// What a `KvsConfigMap` without a status has deployed before, for example until `helm uninstall`.
pub(super) struct Earlier<'a, 'd> {
    map: &'a KvsConfigMap,
    /// `None` unless the current deployment is by a `KvsConfigMap` of this name, at this site.
    delivery: Option<&'d Delivery>,
}

impl<'a, 'd> Earlier<'a, 'd> {
    pub(super) fn of(
        site: Option<&Site>,
        map: &'a KvsConfigMap,
        delivery: Option<&'d Delivery>,
    ) -> Self {
        let is_own = |delivery: &&Delivery| {
            let Some(current) = &delivery.deployment else { return false };
            let node = delivery.nodes.iter().find(|node| node.id == current.node);
            let sites = node.and_then(|node| node.site.as_ref()).zip(site);
            current.config_map() == Some(full_name(map).as_str())
                && sites.is_none_or(|(theirs, own)| *theirs == own.name)
        };
        Self { map, delivery: delivery.filter(is_own) }
    }

    /// The `KvsConfigMap`, which adopts the keys if nobody has changed them since.
    pub(super) fn successor(&self) -> Cow<'a, KvsConfigMap> {
        let mut map = Cow::Borrowed(self.map);
        if !config_map::owns_keys(&map) && self.delivery.is_some_and(|it| it.drifted == Some(false))
        {
            map.to_mut().spec.adopt = true;
        }
        map
    }

    /// Lets a refusal for keys of others name only those that were changed since.
    pub(super) fn explain(&self, refusal: ReadyCondition) -> ReadyCondition {
        let start = format!("{}/", self.map.spec.prefix);
        let changed = self.delivery.iter().flat_map(|it| &it.drifted_keys);
        let changed: Vec<_> =
            changed.filter_map(|it| Some(it.strip_prefix(&start)?.to_owned())).collect();
        if refusal.reason != "KeysTaken" || changed.is_empty() {
            return refusal;
        }
        config_map::keys_taken(self.map, &Vec::from_iter(&changed))
    }
}

/// `None` unless the keys are those of a deployment.
pub(super) fn status(
    Delivery { deployment, drifted, nodes, edges, .. }: &Delivery,
) -> Option<DeploymentStatus> {
    let id = deployment.as_ref().filter(|_| *drifted != Some(true))?.id.clone();
    let sites: BTreeSet<_> = nodes.iter().filter_map(|node| node.site.as_ref()).collect();
    let of_site = |site| {
        share(
            nodes.iter().filter(|node| node.site.as_ref() == Some(site)).map(|node| node.delivered),
        )
    };
    let all = nodes
        .iter()
        .map(|node| (&node.name, node.delivered))
        .chain(edges.iter().map(|edge| (&edge.name, edge.delivered)));
    Some(DeploymentStatus {
        id,
        nodes: share(nodes.iter().map(|node| node.delivered)),
        sites: sites.into_iter().map(|site| (site.clone(), of_site(site))).collect(),
        edges: share(edges.iter().map(|edge| edge.delivered)),
        awaited: all
            .filter(|(_, is_delivered)| !is_delivered)
            .map(|(name, _)| name.clone())
            .take(NAMED)
            .collect(),
    })
}

fn share(delivered: impl Iterator<Item = bool>) -> String {
    let (some, all) = delivered.fold((0, 0), |(some, all), has| (some + usize::from(has), all + 1));
    format!("{some}/{all}")
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use uuid::Uuid;

    use super::*;

    #[test]
    fn a_new_config_map_owns_only_what_one_of_its_name_has_left_at_its_site() {
        let spec = json!({ "cluster": "db", "prefix": "a", "source": "configMap" });
        let map = json!({ "metadata": { "name": "web", "namespace": "shop" }, "spec": spec });
        let map: KvsConfigMap = serde_json::from_value(map).unwrap();
        let site: Site = serde_json::from_value(json!({ "name": "fra" })).unwrap();
        let values = |text: &str| ["b", "c"].map(|key| (key.to_owned(), text.into())).into();
        for (writer, at, drifted, taken) in [
            ("shop/web", "fra", &[][..], None),
            ("shop/web", "fra", &["a/c"], Some("others: c;")),
            ("shop/web", "iad", &[], Some("others: b, c;")),
            ("home/web", "fra", &["a/c"], Some("others: b, c;")),
            ("home/web", "fra", &[], Some("others: b, c;")),
        ] {
            let delivery = serde_json::from_value(json!({
                "deployment": {
                    "id": "d-1", "prefix": "a", "timestamp": 1, "node": Uuid::nil(), "state": "applied", "current": true,
                    "message": format!("ConfigMap web, by KvsConfigMap {writer}"), "hash": "", "created": 2, "changed": 0, "deleted": 0,
                },
                "nodes": [{ "id": Uuid::nil(), "name": "db-0", "site": at, "reachable": true, "delivered": true }],
                "edges": [], "now": 1, "drifted": !drifted.is_empty(), "drifted_keys": drifted,
            }))
            .unwrap();
            let earlier = Earlier::of(Some(&site), &map, Some(&delivery));
            let changes =
                config_map::key_changes(&earlier.successor(), &values("new"), &values("old"));
            let message = changes.err().map(|refusal| earlier.explain(refusal).message);
            assert_eq!(message.is_some(), taken.is_some(), "{writer} {at}");
            assert!(
                message.zip(taken).is_none_or(|(text, part)| text.contains(part)),
                "{writer} {at}"
            );
        }
    }

    #[test]
    fn the_status_counts_nodes_sites_and_edges_unless_the_keys_have_drifted() {
        let node = |name, site, delivered| json!({ "id": Uuid::nil(), "name": name, "site": site, "reachable": true, "delivered": delivered });
        let mut delivery: Delivery = serde_json::from_value(json!({
            "deployment": {
                "id": "d-1", "prefix": "a", "timestamp": 1, "node": Uuid::nil(), "message": "", "state": "applied",
                "current": true, "hash": "", "created": 1, "changed": 0, "deleted": 0,
            },
            "nodes": [node("a", "fra", true), node("b", "fra", true), node("c", "iad", false)],
            "edges": [{ "name": "shop", "delivered": false }],
            "now": 1,
        })).unwrap();
        let sites = json!({ "fra": "2/2", "iad": "0/1" });
        assert_eq!(
            json!(status(&delivery)),
            json!({ "id": "d-1", "nodes": "2/3", "sites": sites, "edges": "0/1", "awaited": ["c", "shop"] })
        );
        delivery.drifted = Some(true);
        assert_eq!(status(&delivery), None);
    }
}
