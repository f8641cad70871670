//! Helpers for the API server.

use std::net::SocketAddr;
use std::time::Duration;

use k8s_openapi::api::core::v1::{Namespace, Pod};
use kube::api::{
    Api, ApiResource, DeleteParams, DynamicObject, GroupVersionKind, ListParams, Patch, PatchParams,
};
use kube::{Client, Error, ResourceExt};
use kvs_operator_core::names::{CLIENT_PORT, Names};
use serde_json::{Value, json};

use crate::failure::{Failure, expect};
use crate::wait::until;

/// Cluster-scoped kinds.
const EVERYWHERE: &[&str] = &[
    "Namespace",
    "CustomResourceDefinition",
    "ClusterRole",
    "ClusterRoleBinding",
    "PersistentVolume",
    "StorageClass",
    "MutatingAdmissionPolicy",
    "MutatingAdmissionPolicyBinding",
    "ValidatingAdmissionPolicy",
    "ValidatingAdmissionPolicyBinding",
];

/// Time to wait until a namespace of an earlier run is gone.
const LEFTOVER: Duration = Duration::from_mins(2);
/// Field manager of scenarios.
pub(crate) const MANAGER: &str = "kvs-e2e";

/// Objects of a kind, in a namespace unless the kind is cluster-scoped.
pub(crate) fn api(
    client: &Client,
    namespace: &str,
    version: &str,
    kind: &str,
) -> Api<DynamicObject> {
    let (group, version) = version.split_once('/').unwrap_or(("", version));
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind));
    if EVERYWHERE.contains(&kind) {
        Api::all_with(client.clone(), &resource)
    } else {
        Api::namespaced_with(client.clone(), namespace, &resource)
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// API and name of an object; `namespace` is the default.
pub(crate) fn place(
    client: &Client,
    namespace: &str,
    object: &Value,
) -> (Api<DynamicObject>, String) {
    let own = text(&object["metadata"]["namespace"]);
    let namespace = if own.is_empty() { namespace } else { own };
    let api = api(client, namespace, text(&object["apiVersion"]), text(&object["kind"]));
    (api, text(&object["metadata"]["name"]).to_owned())
}

/// The objects of a manifest.
pub(crate) fn objects(manifest: &str) -> Result<Vec<Value>, Failure> {
    let documents = manifest.split("\n---").map(|text| text.trim_start_matches('-'));
    let read = documents.map(|text| Ok(serde_saphyr::from_str::<Value>(text)?));
    let read: Vec<Value> = read.collect::<Result<_, Failure>>()?;
    Ok(read.into_iter().filter(Value::is_object).collect())
}

/// Applies a manifest, as `kubectl apply --server-side -f` does.
pub(crate) async fn apply(client: &Client, namespace: &str, manifest: &str) -> Result<(), Failure> {
    for object in objects(manifest)? {
        apply_object(client, namespace, &object).await?;
    }
    Ok(())
}

/// A custom resource that refers to the cluster `db`, with these fields in its spec.
pub(crate) fn resource(kind: &str, name: &str, fields: &Value) -> Value {
    let mut spec = json!({ "cluster": "db" });
    for (field, value) in fields.as_object().into_iter().flatten() {
        spec[field] = value.clone();
    }
    json!({
        "apiVersion": "kvs.kalzu.dev/v1alpha1", "kind": kind,
        "metadata": { "name": name }, "spec": spec,
    })
}

/// Applies one object.
pub(crate) async fn apply_object(
    client: &Client,
    namespace: &str,
    object: &Value,
) -> Result<(), Error> {
    let (api, name) = place(client, namespace, object);
    let params = PatchParams::apply(MANAGER).force();
    api.patch(&name, &params, &Patch::Apply(object)).await.map(drop)
}

/// Creates a namespace, after deleting one that an earlier run left.
pub(crate) async fn create_namespace(client: &Client, name: &str) -> Result<(), Failure> {
    delete_namespace(client, name).await;
    let namespaces: Api<Namespace> = Api::all(client.clone());
    until("what an earlier run left is gone", LEFTOVER, async || {
        Ok(namespaces.get_opt(name).await?.is_none().then_some(()))
    })
    .await?;
    let object = json!({
        "apiVersion": "v1", "kind": "Namespace",
        "metadata": { "name": name, "labels": {
            "pod-security.kubernetes.io/enforce": "restricted", "kvs-e2e": "scenario",
        } },
    });
    Ok(apply_object(client, "", &object).await?)
}

/// Starts to delete a namespace.
pub(crate) async fn delete_namespace(client: &Client, name: &str) {
    // Clusters first, or the operator would recreate their objects.
    let clusters = api(client, name, "kvs.kalzu.dev/v1alpha1", "KvsCluster");
    let (all, now) = (ListParams::default(), DeleteParams::default());
    // A leftover namespace does no harm.
    let _ = clusters.delete_collection(&now, &all).await;
    let namespaces: Api<Namespace> = Api::all(client.clone());
    let _ = namespaces.delete(name, &DeleteParams::default()).await;
}

/// The pods of a `KvsCluster`.
pub(crate) async fn pods(
    client: &Client,
    namespace: &str,
    cluster: &str,
) -> Result<Vec<Pod>, Error> {
    let ours = Names::new(cluster, namespace).selector_text();
    let ours = ListParams::default().labels(&ours);
    let mut pods = Api::<Pod>::namespaced(client.clone(), namespace).list(&ours).await?.items;
    pods.sort_by_key(ResourceExt::name_any);
    Ok(pods)
}

/// Whether a pod is ready.
pub(crate) fn is_ready(pod: &Pod) -> bool {
    let conditions = pod.status.as_ref().and_then(|status| status.conditions.as_ref());
    let ready = |one: &k8s_openapi::api::core::v1::PodCondition| {
        one.type_ == "Ready" && one.status == "True"
    };
    pod.metadata.deletion_timestamp.is_none() && conditions.into_iter().flatten().any(ready)
}

/// Fails if a container of these pods has ended, such as for lack of memory.
pub(crate) fn expect_no_restart(pods: Vec<Pod>) -> Result<(), Failure> {
    let containers = pods.into_iter().filter_map(|pod| pod.status?.container_statuses).flatten();
    let mut states = containers.flat_map(|container| [container.state, container.last_state]);
    let ended = states.find_map(|state| state?.terminated).map(|it| (it.reason, it.exit_code));
    expect(ended.is_none(), || format!("a container has ended: {ended:?}"))
}

/// How a client talks to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scheme {
    Tls,
    PlainHttp,
}

impl Scheme {
    /// The URL of a Service.
    pub(crate) fn service(self, namespace: &str, name: &str) -> String {
        self.url(&format!("{name}.{namespace}.svc:{CLIENT_PORT}"))
    }

    /// The URLs of the nodes in these pods.
    pub(crate) fn addresses(self, pods: &[Pod]) -> Vec<String> {
        let ips = pods.iter().filter_map(|pod| pod.status.as_ref()?.pod_ip.as_ref()?.parse().ok());
        ips.map(|ip| self.url(&SocketAddr::new(ip, CLIENT_PORT).to_string())).collect()
    }

    fn url(self, address: &str) -> String {
        match self {
            Self::Tls => format!("https://{address}"),
            Self::PlainHttp => format!("http://{address}"),
        }
    }
}
