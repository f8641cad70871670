//! The release `config` of the chart `kvs-edge`, in the namespace of its hub. Its edges serve their own machine, with
//! plain HTTP.

use std::time::{Duration, SystemTime};

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use kube::api::ListParams;
use serde_json::json;

use crate::failure::{Failure, expect};
use crate::kubernetes::{self, Scheme};
use crate::scenario::helm::helm;
use crate::testbed::{Agent, Cluster, Testbed};
use crate::wait::until;

/// The label of the chart's pods.
pub(super) const EDGES: &str = "app.kubernetes.io/name=kvs-edge";
/// The Secret with their invitation.
pub(super) const INVITATION: &str = "config-hub";
/// For a change that needs no restart of the hub. An edge tries again within half a minute.
pub(super) const SOON: Duration = Duration::from_secs(75);

/// Starts a hub that accepts the tokens of ServiceAccounts.
pub(super) async fn start_hub(testbed: &Testbed, namespace: &str) -> Result<Cluster, Failure> {
    let hub = Cluster::new(testbed, namespace, "hub");
    let accounts = json!({ "audience": "kvs", "issuer": testbed.issuer().await? });
    let config = json!({ "auth_enabled": true, "kubernetes": accounts, "drain_delay": "1s" });
    hub.make(json!({ "replicas": 1, "config": config })).await?;
    hub.wait_until_settled(1, super::WITHIN).await?;
    Ok(hub)
}

pub(super) async fn kubectl(hub: &Cluster, arguments: &[&str]) -> Result<String, Failure> {
    hub.testbed.kubectl(&[&["-n", hub.namespace.as_str()], arguments].concat()).await
}

/// Runs `kvs edge invite`, and stores its output in a Secret.
pub(in crate::scenario) async fn store_invitation(
    hub: &Cluster,
    secret: &str,
    arguments: &str,
) -> Result<(), Failure> {
    let arguments: Vec<&str> = ["edge", "invite"].into_iter().chain(arguments.split(' ')).collect();
    store(hub, secret, &hub.kvs(&arguments).await?).await
}

pub(super) async fn store(hub: &Cluster, secret: &str, invitation: &str) -> Result<(), Failure> {
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": secret },
        "stringData": { "invitation": invitation },
    });
    Ok(kubernetes::apply_object(&hub.testbed.client, &hub.namespace, &secret).await?)
}

/// Gives the edges of the chart a new invitation.
pub(in crate::scenario) async fn invite(hub: &Cluster, options: &str) -> Result<(), Failure> {
    let user = format!("system:serviceaccount:{}:config", hub.namespace);
    let arguments =
        format!("{user} --shared --edge-token-file /var/run/secrets/kvs/token {options}");
    store_invitation(hub, INVITATION, &arguments).await
}

/// A folder that is new in each run. `e2e/cluster` deletes it when it stops.
pub(super) async fn host_path(hub: &Cluster) -> Result<String, Failure> {
    Ok(format!("/var/lib/kubelet/kvs-edge-{}", hub.get().await?.uid().unwrap_or_default()))
}

/// Installs the chart, and waits for its pods.
pub(super) async fn install(hub: &Cluster, options: &[&str]) -> Result<(), Failure> {
    install_from(hub, "charts", &hub.testbed.image("kvs"), options).await
}

/// Does the same with this folder of charts and this image. An existing release is upgraded.
pub(in crate::scenario) async fn install_from(
    hub: &Cluster,
    charts: &str,
    image: &str,
    options: &[&str],
) -> Result<(), Failure> {
    let Cluster { testbed, namespace, .. } = hub;
    let label = "pod-security.kubernetes.io/enforce=privileged";
    testbed.kubectl(&["label", "--overwrite", "namespace", namespace, label]).await?;
    let values = json!({
        "image": image, "hub": { "secretName": INVITATION },
        "hostPath": host_path(hub).await?, "anonymousReaders": [{ "podSelector": {} }],
    });
    let (chart, values) = (format!("{charts}/kvs-edge"), values.to_string());
    let install =
        ["upgrade", "--install", "config", &chart, "-n", namespace, "--set-json", &values];
    helm(&[install.as_slice(), options].concat()).await?;
    wait_for_rollout(hub).await
}

pub(super) async fn upgrade(hub: &Cluster, values: &str) -> Result<(), Failure> {
    let release = ["upgrade", "config", "charts/kvs-edge", "-n", &hub.namespace];
    helm(&[release.as_slice(), &["--reuse-values", "--set", values]].concat()).await.map(drop)
}

pub(super) async fn wait_for_rollout(hub: &Cluster) -> Result<(), Failure> {
    kubectl(hub, &["rollout", "status", "daemonset/config", "--timeout=3m"]).await.map(drop)
}

pub(in crate::scenario) async fn edge_pods(hub: &Cluster) -> Result<Vec<Pod>, Failure> {
    Ok(hub.of().list(&ListParams::default().labels(EDGES)).await?.items)
}

/// Makes the kubelets refresh the mounts of the edges now, and not within a minute.
async fn refresh_mounts(hub: &Cluster) -> Result<(), Failure> {
    let time = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis();
    let annotation = format!("refreshed={time}");
    kubectl(hub, &["annotate", "--overwrite", "pods", "-l", EDGES, &annotation]).await.map(drop)
}

/// Waits until every edge is ready, and answers a request with this status and a body that has this text.
pub(in crate::scenario) async fn until_all_answer(
    hub: &Cluster,
    agent: &Agent,
    path: &str,
    (status, text): (u16, &str),
) -> Result<(), Failure> {
    let look = async || {
        let pods = edge_pods(hub).await?;
        let are_ready = !pods.is_empty() && pods.iter().all(kubernetes::is_ready);
        if !are_ready {
            // A new pod may be waiting for a usable invitation.
            refresh_mounts(hub).await?;
            return Err(Failure::new("an edge is not ready"));
        }
        for edge in Scheme::PlainHttp.addresses(&pods) {
            let answer = agent.ask("GET", &format!("{edge}{path}"), None, None).await?;
            if answer.status != status || !answer.body.contains(text) {
                refresh_mounts(hub).await?;
                return Err(Failure::new(format!("{edge}: {answer:?}")));
            }
        }
        Ok(Some(()))
    };
    until(&format!("all edges answer {path} with {status} {text}"), SOON, look).await.map(drop)
}

pub(in crate::scenario) async fn expect_value(
    agent: &Agent,
    url: &str,
    value: &str,
) -> Result<(), Failure> {
    let answer = agent.ask("GET", url, None, None).await?;
    expect(answer.body.trim() == value, || {
        format!("{url} returns {}: {}", answer.status, answer.body)
    })
}
