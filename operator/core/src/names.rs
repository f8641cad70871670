//! Names and labels of the objects of a cluster.

use std::collections::BTreeMap;

use crate::crd::KvsCluster;

/// Field manager of server-side apply.
pub const MANAGER: &str = "kvs-operator";
/// Limit of `spec.replicas`. A pod or claim with a higher ordinal belongs to something else.
pub const MAX_NODES: u32 = 100;
/// Longest name of a cluster, so that all derived names fit into 63 characters.
pub const MAX_LENGTH: usize = 40;

/// Annotation of the `StatefulSet`: hash of its pod template.
pub const TEMPLATE: &str = "kvs.kalzu.dev/template";
/// Annotation of a claim: id of the node whose data is on it.
pub const NODE: &str = "kvs.kalzu.dev/node";
/// Annotation of a claim whose node has left the cluster: id of the node.
pub const DECOMMISSIONED: &str = "kvs.kalzu.dev/decommissioned";

/// Annotation of a claim with a kept store or a rescue file: writes that its node set aside.
pub const RESCUE: &str = "kvs.kalzu.dev/rescue";
/// Annotation of a claim: rejected requests to forget its node or replace it, separated by commas.
pub const REFUSED: &str = "kvs.kalzu.dev/refused";

/// Annotation of a claim: size in bytes that the operator last requested. Others may request more.
pub const SIZE: &str = "kvs.kalzu.dev/size";

/// Annotation of a claim: state of the restore onto it. Annotation of the restore pod: uid of that claim.
pub const RESTORE: &str = "kvs.kalzu.dev/restore";

/// Annotation of a claim: uid of the `KvsCluster` that restored a backup onto it.
pub const RESTORED_BY: &str = "kvs.kalzu.dev/restored-by";

/// Annotation of the identity Secret: state of the last rotation.
pub const ROTATION: &str = "kvs.kalzu.dev/rotation";

/// Annotation of the claims and the live `ConfigMap` of a site: uid of the namespace in which it runs.
pub const HOME: &str = "kvs.kalzu.dev/namespace-uid";

/// Annotation of the `ConfigMap` for clients: when its content last changed, in milliseconds since 1970.
pub const SINCE: &str = "kvs.kalzu.dev/since";

/// Key of the cluster file in the identity Secret.
pub const CLUSTER_FILE: &str = "cluster.kvs";
/// The node's container. Others are injected, such as by a service mesh.
pub const CONTAINER: &str = "kvs";
/// The volume with the Secret of `spec.tls`.
pub const TLS_VOLUME: &str = "tls";
/// The variable for the setting `allow_plain_http`. Nodes of 0.5 ignore it, but would not start with the setting in a file,
/// and the operator cannot tell the release of an image.
pub const ALLOW_PLAIN_HTTP: &str = "KVS_ALLOW_PLAIN_HTTP";
/// Where a node's container mounts its disk.
pub const DATA_DIRECTORY: &str = "/data";
/// Where containers mount a claim with backups.
pub const BACKUP_DIRECTORY: &str = "/backups";
pub const CLIENT_PORT: u16 = 8080;
/// For nodes and the operator.
pub const PEER_PORT: u16 = 9080;
/// For other sites.
pub const LINK_PORT: u16 = 9081;

/// Derives the names of all objects of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Names {
    pub cluster: String,
    pub namespace: String,
    /// The name of the site, if it has `spec.site.join`.
    pub joined_site: Option<String>,
}

impl Names {
    pub fn new(cluster: impl Into<String>, namespace: impl Into<String>) -> Self {
        Self { cluster: cluster.into(), namespace: namespace.into(), joined_site: None }
    }

    pub fn of(cluster: &KvsCluster) -> Self {
        let joined = cluster.spec.site.as_ref().filter(|site| site.join);
        Self {
            cluster: cluster.metadata.name.clone().unwrap_or_default(),
            namespace: cluster.metadata.namespace.clone().unwrap_or_default(),
            joined_site: joined.map(|site| site.name.clone()),
        }
    }

    /// Makes a name unique in the store. The first site keeps the names that it had before it became a site.
    pub fn at_site(&self, name: &str) -> String {
        self.joined_site.as_ref().map_or_else(|| name.to_owned(), |site| format!("{name}.{site}"))
    }

    /// The display name of the node in a pod.
    pub fn node(&self, ordinal: u32) -> String {
        self.at_site(&self.pod(ordinal))
    }

    pub fn node_ordinal(&self, node: &str) -> Option<u32> {
        self.ordinal(node.split('.').next()?).filter(|ordinal| self.node(*ordinal) == node)
    }

    pub fn pod(&self, ordinal: u32) -> String {
        format!("{}-{ordinal}", self.cluster)
    }

    pub fn ordinal(&self, pod: &str) -> Option<u32> {
        let ordinal = pod.strip_prefix(&self.cluster)?.strip_prefix('-')?;
        let number = ordinal.parse().ok()?;
        (number < MAX_NODES && self.pod(number) == pod).then_some(number)
    }

    pub fn claim(&self, ordinal: u32) -> String {
        format!("data-{}", self.pod(ordinal))
    }

    pub fn claim_ordinal(&self, claim: &str) -> Option<u32> {
        self.ordinal(claim.strip_prefix("data-")?)
    }

    /// The headless Service for node discovery.
    pub fn peers(&self) -> String {
        format!("{}-peers", self.cluster)
    }

    /// The Service that other sites dial.
    pub fn link(&self) -> String {
        format!("{}-link", self.cluster)
    }

    /// The Secret with the cluster file, without `spec.identitySecret`.
    pub fn identity_secret(&self) -> String {
        format!("{}-identity", self.cluster)
    }

    /// The configuration with this hash.
    pub fn config(&self, hash: &str) -> String {
        format!("{}-config-{hash}", self.cluster)
    }

    /// The `ConfigMap` of live settings.
    pub fn live(&self) -> String {
        format!("{}-live", self.cluster)
    }

    /// The `ConfigMap` of the active pod template.
    pub fn template(&self) -> String {
        format!("{}-template", self.cluster)
    }

    /// The `ConfigMap` with the address and the CAs for clients.
    pub fn connection(&self) -> String {
        format!("{}-connection", self.cluster)
    }

    /// The pod that restores a backup.
    pub fn restore_pod(&self) -> String {
        format!("{}-restore", self.cluster)
    }

    /// Host name of the Service for clients.
    pub fn host(&self) -> String {
        format!("{}.{}.svc", self.cluster, self.namespace)
    }

    /// URL for clients within the Kubernetes cluster.
    pub fn endpoint(&self, uses_tls: bool) -> String {
        let scheme = if uses_tls { "https" } else { "http" };
        format!("{scheme}://{}:{CLIENT_PORT}", self.host())
    }

    /// Labels that select nodes and nothing else.
    pub fn selector(&self) -> BTreeMap<String, String> {
        [("app.kubernetes.io/name", "kvs"), ("app.kubernetes.io/component", "node")]
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into_iter()
            .chain([("app.kubernetes.io/instance".to_owned(), self.cluster.clone())])
            .collect()
    }

    pub fn labels(&self) -> BTreeMap<String, String> {
        let mut labels = self.selector();
        labels.insert("app.kubernetes.io/managed-by".to_owned(), MANAGER.to_owned());
        labels
    }

    pub fn selector_text(&self) -> String {
        let pairs = self.selector().into_iter().map(|(name, value)| format!("{name}={value}"));
        pairs.collect::<Vec<_>>().join(",")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_own_pods_and_claims_have_an_ordinal() {
        let names = Names::new("db", "default");
        assert_eq!((names.ordinal("db-0"), names.ordinal("db-99")), (Some(0), Some(99)));
        assert_eq!(names.claim_ordinal("data-db-12"), Some(12));
        for pod in ["db", "db-", "db-x", "db-01", "db-+1", "dbx-1", "db-a-1", "db--1", "db-100"] {
            assert_eq!(names.ordinal(pod), None, "{pod}");
        }
        assert_eq!(names.claim_ordinal("db-1"), None);
    }

    #[test]
    fn names_fit_kubernetes_limits() {
        let names = Names::new("a".repeat(MAX_LENGTH), "default");
        let hash = "0123456789";
        let restore_pod = names.restore_pod();
        for name in
            [names.claim(99), names.peers(), names.config(hash), names.template(), restore_pod]
        {
            assert!(name.len() <= 63, "{name}");
        }
        // Label `controller-revision-hash`: name, hyphen, ten digits.
        assert!(names.pod(99).len() + 11 <= 63);
    }
}
