//! Observes a cluster: its objects in Kubernetes, and its nodes.

mod certificates;
mod endpoints;
mod events;
mod invitation;
mod missing;
mod namespace;
pub mod pod;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, PersistentVolumeClaimSpec, Pod, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::ListParams;
use kube::{Api, Client, Error, ResourceExt as _};
use kvs_client::ClusterFile;
use kvs_operator_core::build::{LiveConfig, ResourceBuilder, Template, claim_template_hash};
use kvs_operator_core::connection::{self, Certificate, Connection, PublicFiles};
use kvs_operator_core::crd::KvsCluster;
use kvs_operator_core::names::{
    CLUSTER_FILE, DECOMMISSIONED, NODE, Names, REFUSED, RESCUE, RESTORE, RESTORED_BY, ROTATION,
    SIZE, TEMPLATE,
};
use kvs_operator_core::observed::{
    ClusterFileState, ObservedClaim, ObservedKeyring, ObservedPod, ObservedState,
    ObservedStatefulSet, Ordinal, RestoreState, Rotation, StoreState,
};
use kvs_operator_core::text::with_advice;
use kvs_operator_core::{quantity, status};
use kvs_types::UnixMillis;
use serde_json::{Value, json};

use crate::context::{self, Context};
use crate::nodes::{self, NodeClient};
use crate::objects;

/// How long provisioning a disk usually takes at most.
const PROVISIONING_TIMEOUT: Duration = Duration::from_secs(20);

/// Observed state for the plan, and what is needed to act on it.
#[derive(Debug)]
pub struct Snapshot {
    pub observed: ObservedState,
    pub addresses: BTreeMap<Ordinal, IpAddr>,
    /// `None` if the cluster file cannot be used.
    pub nodes: Option<NodeClient>,
    pub set: Option<StatefulSet>,
    pub pods: Vec<Pod>,
    pub config_maps: ConfigMaps,
    /// Metadata of the Secret with the cluster file.
    pub identity_secret: Option<ObjectMeta>,
    /// Metadata of the claims.
    pub claims: Vec<ObjectMeta>,
    /// Why pods would not start with the Secret in `spec.hub`.
    pub invitation_problem: Option<String>,
    /// Why pods must not get the claim in `spec.storage.backupClaim`.
    pub backup_claim_problem: Option<String>,
    /// The certificates that pods present to clients, or are about to.
    pub certificates: BTreeMap<Certificate, PublicFiles>,
    pub connection: Connection,
}

/// Observes a cluster without caches. Nodes that do not answer are left out.
pub async fn snapshot(ctx: &Context, builder: &ResourceBuilder<'_>) -> Result<Snapshot, Error> {
    let secrets: Api<Secret> = Api::namespaced(ctx.client.clone(), &builder.names.namespace);
    let secret = secrets.get_opt(&builder.identity_secret_name()).await?;
    let (cluster_file, known) = observe_cluster_file(ctx, builder, secret.as_ref());
    let (keyring, nodes, store_ca) =
        known.map_or_default(|known| (Some(known.keyring), Some(known.nodes), known.store_ca));
    let KubernetesObjects { mut observed, set, pods, config_maps, claims } =
        objects(&ctx.client, &builder.names, builder.cluster).await?;
    observed.cluster_file = cluster_file;
    observed.keyring = keyring.filter(|_| builder.cluster.spec.identity_secret.is_none());
    observed.lacks_monitor_kind = builder.cluster.spec.monitoring && !builder.environment.monitors;
    observed.namespace = namespace::find(&ctx.client, builder, &config_maps, &claims).await?;
    observed.copied_edge =
        observed.namespace.as_ref().and_then(|namespace| namespace.copied_edge(builder.cluster));
    let invitation_problem = match &builder.cluster.spec.hub {
        Some(hub) if observed.copied_edge.is_none() => invitation::problem(&secrets, hub).await?,
        _ => None,
    };
    let backup_claim_problem = missing::backup_claim(&ctx.client, builder).await?;
    missing::report(&ctx.client, builder, &mut observed, &pods).await?;
    events::find_reasons(&ctx.client, builder, &mut observed, &pods).await;
    let addresses: BTreeMap<Ordinal, IpAddr> = pods
        .iter()
        .filter_map(|pod| Some((builder.names.ordinal(&pod.name_any())?, pod::address(pod)?)))
        .collect();
    if let Some(nodes) = &nodes {
        (observed.members, observed.node_problems) = nodes.poll(&builder.names, &addresses).await;
        if let Some(before) = &builder.cluster.status {
            status::keep_measurements(&mut observed, before);
        }
        observed.in_endpoints =
            endpoints::still_routed(&ctx.client, &builder.names, &observed.members).await;
    }
    let in_use = connection::certificates(builder.cluster, &observed);
    let certificates = certificates::read(&secrets, &store_ca, in_use).await?;
    let is_missing = |name: &String| {
        certificates.get(&Certificate::Given(name.clone())).is_none_or(|it| !it.has_chain())
    };
    observed.missing_certificate = builder.cluster.spec.tls.secret_name.clone().filter(is_missing);
    let connection = Connection::new(builder.cluster, &observed, &certificates);
    observed.now = context::now();
    let published = config_maps.get(&builder.names.connection());
    observed.connection_since =
        published.and_then(|map| connection.published_since(map)).unwrap_or(observed.now);
    let identity_secret = secret.map(|secret| secret.metadata);
    Ok(Snapshot {
        observed,
        addresses,
        nodes,
        set,
        pods,
        config_maps,
        identity_secret,
        claims,
        invitation_problem,
        backup_claim_problem,
        certificates,
        connection,
    })
}

#[derive(Debug)]
pub struct KubernetesObjects {
    pub observed: ObservedState,
    pub set: Option<StatefulSet>,
    pub pods: Vec<Pod>,
    pub config_maps: ConfigMaps,
    pub claims: Vec<ObjectMeta>,
}

/// Observes the objects in Kubernetes, without asking the nodes.
pub async fn objects(
    client: &Client,
    names: &Names,
    cluster: &KvsCluster,
) -> Result<KubernetesObjects, Error> {
    let namespace = names.namespace.as_str();
    let sets: Api<StatefulSet> = Api::namespaced(client.clone(), namespace);
    let set = sets.get_opt(&names.cluster).await?;
    let ours = ListParams::default().labels(&names.selector_text());
    let pods = Api::<Pod>::namespaced(client.clone(), namespace).list(&ours).await?.items;
    let claims = Api::<PersistentVolumeClaim>::namespaced(client.clone(), namespace);
    let found = claims.list(&ours).await?.items;
    let by_ordinal = pods
        .iter()
        .filter_map(|pod| Some((names.ordinal(&pod.name_any())?, pod::observe(pod, names))));
    let uid = set.as_ref().and_then(kube::ResourceExt::uid);
    let mut claims: BTreeMap<Ordinal, ObservedClaim> = found
        .iter()
        .filter_map(|claim| {
            let ordinal = names.claim_ordinal(&claim.name_any())?;
            Some((ordinal, observe_claim(claim, uid.as_deref(), cluster)))
        })
        .collect();
    let begins = claims.get(&0).is_some_and(|claim| claim.restore.is_some());
    let restore_pod = if begins { pod::find_restore_pod(client, names).await? } else { None };
    let observed_pods: BTreeMap<Ordinal, ObservedPod> = by_ordinal.collect();
    // Many storage classes provision a disk only once a pod uses it.
    for (ordinal, claim) in &mut claims {
        claim.problem.take_if(|_| !observed_pods.contains_key(ordinal) && restore_pod.is_none());
    }
    let config_maps = ConfigMaps::find(client, names).await?;
    let observed = ObservedState {
        now: context::now(),
        set: set.as_ref().map(observe_set),
        pods: observed_pods,
        claims,
        restore_pod,
        fenced: config_maps.live(names).fenced,
        store: config_maps.store(names, cluster),
        ..ObservedState::default()
    };
    let ours = found.into_iter().filter(|claim| names.claim_ordinal(&claim.name_any()).is_some());
    Ok(KubernetesObjects {
        observed,
        set,
        pods,
        config_maps,
        claims: ours.map(|claim| claim.metadata).collect(),
    })
}

#[derive(Debug)]
pub struct ConfigMaps(pub Vec<Value>);

impl ConfigMaps {
    /// The live and the template `ConfigMap` count even if their labels were removed.
    pub(crate) fn observed_by_name(names: &Names) -> [String; 2] {
        [names.live(), names.template()]
    }

    async fn find(client: &Client, names: &Names) -> Result<Self, Error> {
        let mut all = Self(objects::list_owned(client, names, "v1", "ConfigMap").await?);
        for name in Self::observed_by_name(names) {
            if all.get(&name).is_none() {
                all.0.extend(config_map(client, &names.namespace, &name).await?);
            }
        }
        Ok(all)
    }

    fn get(&self, name: &str) -> Option<&Value> {
        self.0.iter().find(|map| map["metadata"]["name"] == name)
    }

    /// Content of the live `ConfigMap`.
    pub fn live(&self, names: &Names) -> LiveConfig {
        LiveConfig::read(self.get(&names.live()).unwrap_or(&Value::Null), names)
    }

    /// Whether the cluster has had data. Without the live `ConfigMap`, only the status can tell.
    fn store(&self, names: &Names, cluster: &KvsCluster) -> StoreState {
        match self.get(&names.live()) {
            Some(map) => LiveConfig::read(map, names).store,
            None => cluster.status.as_ref().map_or(StoreState::Unknown, status::recorded_store),
        }
    }

    /// The template that was last in use.
    pub fn template(&self, names: &Names) -> Option<Template> {
        Template::read(self.get(&names.template())?)
    }
}

async fn config_map(client: &Client, namespace: &str, name: &str) -> Result<Option<Value>, Error> {
    let metadata = json!({ "name": name, "namespace": namespace });
    let map = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata });
    objects::find_by_name(client, &map).await
}

/// Parses the cluster file in a Secret.
pub fn cluster_file(secret: &Secret) -> Result<ClusterFile, String> {
    let bytes = secret.data.as_ref().and_then(|data| data.get(CLUSTER_FILE));
    let bytes = bytes.ok_or_else(|| format!("it has no key {CLUSTER_FILE}"))?;
    ClusterFile::parse(&String::from_utf8_lossy(&bytes.0)).map_err(|error| error.to_string())
}

/// What follows from a usable cluster file.
struct Identity {
    keyring: ObservedKeyring,
    /// A client that authenticates with the file.
    nodes: NodeClient,
    /// The store's CA for clients, in PEM.
    store_ca: String,
}

fn observe_cluster_file(
    ctx: &Context,
    builder: &ResourceBuilder<'_>,
    secret: Option<&Secret>,
) -> (ClusterFileState, Option<Identity>) {
    let Some(secret) = secret else { return (missing_cluster_file(builder), None) };
    let found = cluster_file(secret).and_then(|file| {
        let nodes = NodeClient::new(&file, &ctx.name, &ctx.guard);
        Ok(Identity {
            keyring: observe_keyring(secret, &file),
            nodes: nodes.map_err(|error| error.to_string())?,
            store_ca: file.ca_pem().map_err(|error| error.to_string())?,
        })
    });
    match found {
        Ok(found) => (ClusterFileState::Present, Some(found)),
        Err(why) => (ClusterFileState::Unusable(why), None),
    }
}

fn observe_keyring(secret: &Secret, file: &ClusterFile) -> ObservedKeyring {
    let note = secret.annotations().get(ROTATION);
    ObservedKeyring {
        uid: secret.uid().unwrap_or_default(),
        resource_version: secret.resource_version().unwrap_or_default(),
        secrets: file.fingerprints(),
        rotation: note.map_or_default(|note| Rotation::read(note)),
    }
}

/// The Secret in `spec.identitySecret` is never created by the operator.
fn missing_cluster_file(builder: &ResourceBuilder<'_>) -> ClusterFileState {
    let spec = &builder.cluster.spec;
    let Some(name) = &spec.identity_secret else { return ClusterFileState::Absent };
    let is_new_store = !spec.config.is_join_only()
        && builder.names.joined_site.is_none()
        && spec.bootstrap.is_none();
    let source = if is_new_store {
        "`kvs cluster new` creates a cluster file"
    } else {
        "it needs the cluster file of the existing store, from your copy or from another site"
    };
    ClusterFileState::Unusable(format!(
        "there is no Secret {name}, which spec.identitySecret names; {source}, to store under the key {CLUSTER_FILE}"
    ))
}

fn observe_set(set: &StatefulSet) -> ObservedStatefulSet {
    let spec = set.spec.as_ref();
    let status = set.status.as_ref();
    let strategy = spec.and_then(|spec| spec.update_strategy.as_ref());
    let rolling = strategy.and_then(|strategy| strategy.rolling_update.as_ref());
    let on_delete = strategy.is_some_and(|one| one.type_.as_deref() == Some("OnDelete"));
    let partition = rolling.and_then(|rolling| rolling.partition).unwrap_or_default();
    let claims = spec.and_then(|spec| spec.volume_claim_templates.as_ref());
    let update = status.and_then(|status| status.update_revision.clone()).unwrap_or_default();
    let generation = status.and_then(|status| status.observed_generation);
    ObservedStatefulSet {
        uid: set.uid().unwrap_or_default(),
        resource_version: set.resource_version().unwrap_or_default(),
        replicas: count(spec.and_then(|spec| spec.replicas).unwrap_or(1)),
        partition: (!on_delete).then(|| count(partition)),
        template_hash: set.annotations().get(TEMPLATE).cloned().unwrap_or_default(),
        size: claims.and_then(|claims| requested(claims.first()?)).unwrap_or_default(),
        claim_template: claims
            .and_then(|claims| serde_json::to_value(claims.first()?).ok())
            .map_or_default(|claim| claim_template_hash(&claim)),
        current: status.and_then(|status| status.current_revision.clone()).unwrap_or_default(),
        generation_observed: generation == set.metadata.generation && !update.is_empty(),
        update,
        deleting: set.metadata.deletion_timestamp.is_some(),
    }
}

fn observe_claim(
    claim: &PersistentVolumeClaim,
    set: Option<&str>,
    cluster: &KvsCluster,
) -> ObservedClaim {
    let annotation = |name: &str| claim.annotations().get(name);
    ObservedClaim {
        uid: claim.uid().unwrap_or_default(),
        resource_version: claim.resource_version().unwrap_or_default(),
        requested: requested(claim).unwrap_or_default(),
        operator_requested: annotation(SIZE).and_then(|size| size.parse().ok()),
        class: claim.spec.as_ref().and_then(|spec| spec.storage_class_name.clone()),
        unbound: is_unbound(claim),
        node: annotation(NODE).and_then(|node| node.parse().ok()),
        decommissioned: annotation(DECOMMISSIONED).is_some(),
        deleting: claim.metadata.deletion_timestamp.is_some(),
        restore: annotation(RESTORE).map(|text| RestoreState::read(text)),
        problem: pending_reason(claim),
        capacity: claim
            .status
            .as_ref()
            .and_then(|status| quantity::bytes(&status.capacity.as_ref()?.get("storage")?.0)),
        resize_problem: resize_problem(claim),
        delete_with_set: claim
            .owner_references()
            .iter()
            .any(|owner| Some(owner.uid.as_str()) == set),
        rescue: annotation(RESCUE).is_some(),
        inherited: claim.creation_timestamp() < cluster.creation_timestamp()
            && annotation(RESTORED_BY) != cluster.metadata.uid.as_ref(),
        rejected_requests: annotation(REFUSED)
            .map_or_default(|all| all.split(',').map(str::to_owned).collect()),
    }
}

/// Whether a claim is pending without a chosen volume or data source.
fn is_unbound(claim: &PersistentVolumeClaim) -> bool {
    let any = |spec: &PersistentVolumeClaimSpec| {
        spec.volume_name.is_none()
            && spec.selector.is_none()
            && spec.data_source.is_none()
            && spec.data_source_ref.is_none()
    };
    phase(claim) == Some("Pending") && claim.spec.as_ref().is_some_and(any)
}

fn phase(claim: &PersistentVolumeClaim) -> Option<&str> {
    claim.status.as_ref()?.phase.as_deref()
}

/// Conditions of a claim whose volume is to grow, the most specific first.
const RESIZE_CONDITIONS: [&str; 4] =
    ["NodeResizeError", "ControllerResizeError", "FileSystemResizePending", "Resizing"];

fn resize_problem(claim: &PersistentVolumeClaim) -> Option<String> {
    let conditions = claim.status.as_ref()?.conditions.as_ref()?;
    let holds = |kind| conditions.iter().find(|one| one.type_ == kind && one.status == "True");
    let found = RESIZE_CONDITIONS.into_iter().find_map(holds)?;
    Some(match found.message.as_deref().filter(|message| !message.is_empty()) {
        Some(message) => format!("{}: {}", found.type_, with_advice(message)),
        None => found.type_.clone(),
    })
}

/// Why a claim has no volume. Kubernetes explains it in events only, so this is a general hint.
fn pending_reason(claim: &PersistentVolumeClaim) -> Option<String> {
    if phase(claim) == Some("Lost") {
        return Some("its PersistentVolume no longer exists: replace the disk".to_owned());
    }
    let since = claim.creation_timestamp()?.0.as_millisecond();
    let since = UnixMillis(u64::try_from(since).unwrap_or_default());
    if phase(claim) != Some("Pending") || context::now() < since.after(PROVISIONING_TIMEOUT) {
        return None;
    }
    let class = claim.spec.as_ref().and_then(|spec| spec.storage_class_name.as_deref());
    Some(match class {
        Some(class) => format!(
            "storage class {class} has provisioned none: check that the class exists and has capacity (`kubectl describe \
             pvc {}`)",
            claim.name_any()
        ),
        None => "spec.storage.storageClassName is not set, and there is no default class: set a default class \
                 (`kubectl get sc`), or delete the KvsCluster and its claims, and create it again with \
                 spec.storage.storageClassName"
            .to_owned(),
    })
}

fn requested(claim: &PersistentVolumeClaim) -> Option<u64> {
    let resources = claim.spec.as_ref()?.resources.as_ref()?;
    quantity::bytes(&resources.requests.as_ref()?.get("storage")?.0)
}

fn count(number: i32) -> u32 {
    u32::try_from(number).unwrap_or_default()
}

#[derive(Debug)]
pub struct ClusterHandle {
    pub cluster: KvsCluster,
    pub names: Names,
    pub snapshot: Snapshot,
}

impl ClusterHandle {
    /// Current number of pods.
    pub fn replicas(&self) -> u32 {
        self.snapshot.observed.set.as_ref().map_or(0, |set| set.replicas)
    }

    /// `None` if the node does not answer.
    pub fn api(&self, ordinal: Ordinal) -> Option<nodes::NodeApi<'_>> {
        let member = self.snapshot.observed.members.get(&ordinal)?;
        let address = self.snapshot.addresses.get(&ordinal)?;
        Some(self.snapshot.nodes.as_ref()?.api(*address, member.node))
    }
}

/// Finds the cluster that another custom resource refers to; `None` if there is no such cluster.
pub async fn find_cluster(
    ctx: &Context,
    namespace: &str,
    name: &str,
) -> Result<Option<ClusterHandle>, Error> {
    let clusters: Api<KvsCluster> = Api::namespaced(ctx.client.clone(), namespace);
    let Some(cluster) = clusters.get_opt(name).await? else { return Ok(None) };
    let (snapshot, names) = {
        let environment = ctx.environment();
        let builder = ResourceBuilder::new(&cluster, &environment);
        (snapshot(ctx, &builder).await?, builder.names)
    };
    Ok(Some(ClusterHandle { cluster, names, snapshot }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster(status: &Value) -> KvsCluster {
        serde_json::from_value(json!({
            "apiVersion": "kvs.kalzu.dev/v1alpha1", "kind": "KvsCluster",
            "metadata": { "name": "db", "uid": "new", "creationTimestamp": "2026-01-02T00:00:00Z" },
            "spec": { "storage": { "size": "1Gi" } }, "status": status,
        }))
        .unwrap()
    }

    #[test]
    fn older_claims_are_inherited_unless_this_cluster_restored_them() {
        for (day, restored_by, inherited) in
            [(1, "old", true), (1, "new", false), (2, "old", false), (3, "old", false)]
        {
            let claim = json!({ "metadata": {
                "creationTimestamp": format!("2026-01-0{day}T00:00:00Z"),
                "annotations": { RESTORED_BY: restored_by },
            } });
            let claim = serde_json::from_value(claim).unwrap();
            let observed = observe_claim(&claim, None, &cluster(&Value::Null));
            assert_eq!(observed.inherited, inherited, "{day} {restored_by}");
        }
    }

    #[test]
    fn a_claim_reports_why_its_volume_does_not_grow_or_is_gone() {
        let observe = |status: Value| {
            let claim = serde_json::from_value(json!({ "status": status })).unwrap();
            observe_claim(&claim, None, &cluster(&Value::Null))
        };
        let failing = observe(json!({ "conditions": [
            { "type": "Resizing", "status": "True" },
            { "type": "ControllerResizeError", "status": "True", "message": "the pool is full" },
        ] }));
        assert_eq!(failing.resize_problem.unwrap(), "ControllerResizeError: the pool is full");
        assert!(observe(json!({ "phase": "Lost" })).problem.unwrap().contains("no longer exists"));
    }

    #[test]
    fn the_status_remembers_a_store_if_the_live_config_map_is_lost() {
        let store = |initialized: &str| {
            let status = json!({ "conditions": [{
                "type": "Initialized", "status": initialized, "reason": "", "message": "",
                "lastTransitionTime": "2026-01-02T00:00:00Z",
            }] });
            ConfigMaps(Vec::new()).store(&Names::new("db", "apps"), &cluster(&status))
        };
        assert_eq!((store("True"), store("False")), (StoreState::Initialized, StoreState::Unknown));
    }
}
