//! Invalid changes are reported, do no harm, and can be reverted.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::ResourceExt as _;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use super::Outcome;
use crate::failure::{Failure, expect};
use crate::kubernetes;
use crate::testbed::{Authority, Cluster, Testbed};
use crate::wait::until;

/// Time until a cause is reported.
const NAMED: Duration = Duration::from_mins(1);
const WITHIN: Duration = Duration::from_mins(2);
/// A Secret with an invalid certificate.
const GARBLED: &str = "garbled";

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let (cluster, agent) =
        Cluster::start_with_agent(testbed, namespace, Duration::from_secs(90)).await?;
    agent.load("db", 100, 100).await?;
    let absent = image(&cluster, "localhost/no-such-image:1", "no-such-image").await?;
    // This program also has a command `run`, but not the options of a node.
    let ends = image(&cluster, &testbed.image("kvs-e2e"), "unexpected argument").await?;
    let config = configuration(&cluster).await?;
    garbled_certificate(testbed, namespace).await?;
    let node = cluster.without_delay_for_clients(Box::pin(unusable_tls(&cluster))).await?;
    let report = agent.stop_without_failures().await?;
    let found = agent.find(&cluster.addresses().await?, Duration::from_secs(30)).await?;
    let (class, certificate, secret) = tokio::try_join!(
        class(testbed, namespace),
        certificate(testbed, namespace),
        secret(testbed, namespace)
    )?;
    let all = [
        ("image", absent),
        ("image that exits", ends),
        ("configuration", config),
        ("configuration that only nodes reject", node),
        ("storage class", class),
        ("certificate", certificate),
        ("Secret", secret),
    ];
    let all = all.map(|(what, (message, after))| format!("{what} after {after:.0?}: “{message}”"));
    Ok(format!(
        "{}; {} writes meanwhile, none failed; {} keys on every node",
        all.join("; "),
        report.written,
        found.keys,
    ))
}

type Named = (String, Duration);

/// Sets an image that does not start; returns the reported cause.
async fn image(cluster: &Cluster, bad: &str, cause: &str) -> Result<Named, Failure> {
    let good = cluster.testbed.image("kvs");
    change(cluster, json!({ "image": bad }), json!({ "image": good }), cause).await
}

/// Makes a change with which a pod does not start, and reverts it; returns the reported cause.
async fn change(cluster: &Cluster, bad: Value, good: Value, cause: &str) -> Result<Named, Failure> {
    cluster.change_spec(bad).await?;
    let named = cluster.wait_for_condition("Degraded", "True", cause, NAMED).await?;
    serves(cluster, 2).await?;
    old_pods_stay_old(cluster).await?;
    cluster.change_spec(good).await?;
    cluster.wait_until_settled(3, WITHIN).await?;
    Ok(named)
}

async fn serves(cluster: &Cluster, least: usize) -> Result<(), Failure> {
    let pods = cluster.pods().await?;
    let up = pods.iter().filter(|pod| kubernetes::is_ready(pod)).count();
    expect(up >= least, || format!("only {up} pods serve during an invalid change"))
}

/// Revision, image and configuration of a pod.
#[derive(Debug, PartialEq)]
struct Made {
    revision: Option<String>,
    image: Option<String>,
    config: Option<String>,
}

impl Made {
    fn of(pod: &Pod) -> Self {
        let spec = pod.spec.as_ref();
        let volumes = spec.and_then(|spec| spec.volumes.as_ref()).into_iter().flatten();
        let mut maps = volumes.filter_map(|volume| Some(volume.config_map.as_ref()?.name.clone()));
        Self {
            revision: pod.labels().get("controller-revision-hash").cloned(),
            image: spec.and_then(|spec| spec.containers.first()?.image.clone()),
            config: maps.find(|map| map.contains("-config-")),
        }
    }
}

/// Checks that a pod that restarts meanwhile keeps its template.
async fn old_pods_stay_old(cluster: &Cluster) -> Result<(), Failure> {
    let pods = cluster.pods().await?;
    let old = pods.first().ok_or_else(|| Failure::new("there is no pod"))?;
    cluster.delete_pod(old).await?;
    let (back, _) = until("the pod is back", WITHIN, async || {
        let pods = cluster.pods().await?;
        let other = |pod: &Pod| pod.name_any() == old.name_any() && pod.uid() != old.uid();
        Ok(pods.into_iter().find(|pod| other(pod) && kubernetes::is_ready(pod)))
    })
    .await?;
    let (was, is) = (Made::of(old), Made::of(&back));
    expect(was == is && was.config.is_some(), || {
        format!("a restart changed a pod from {was:?} to {is:?}")
    })
}

/// Sets a value that the schema accepts and nodes reject.
async fn configuration(cluster: &Cluster) -> Result<Named, Failure> {
    cluster.change_spec(json!({ "config": { "revisions": 300 } })).await?;
    let named = cluster.wait_for_condition("Degraded", "True", "revisions", NAMED).await?;
    serves(cluster, 3).await?;
    old_pods_stay_old(cluster).await?;
    cluster.change_spec(json!({ "config": { "revisions": null } })).await?;
    cluster.wait_until_settled(3, WITHIN).await?;
    Ok(named)
}

/// The operator notices a Secret without a certificate, but only a node notices an invalid key.
async fn unusable_tls(cluster: &Cluster) -> Result<Named, Failure> {
    let tls = |secret: &str| json!({ "tls": { "mode": "Secret", "secretName": secret } });
    let pods = cluster.uids().await?;
    cluster.change_spec(tls(GARBLED)).await?;
    cluster.wait_for_condition("Degraded", "True", "CertificateMissing", NAMED).await?;
    expect(cluster.uids().await? == pods, || "a pod was restarted without a certificate".into())?;
    Authority::replace_for(cluster).await?;
    let no_key = Patch::Merge(json!({ "stringData": { "tls.key": "no key" } }));
    cluster.of::<Secret>().patch("db-tls", &PatchParams::default(), &no_key).await?;
    change(cluster, tls("db-tls"), json!({ "tls": null }), "tls.key").await
}

async fn class(testbed: &Testbed, namespace: &str) -> Result<Named, Failure> {
    let cluster = Cluster::new(testbed, namespace, "nowhere");
    let storage = json!({ "size": "1Gi", "storageClassName": "no-such-class" });
    cluster.make(json!({ "storage": storage })).await?;
    cluster.wait_for_condition("Degraded", "True", "no-such-class", NAMED).await
}

/// A single node with the certificate in this Secret.
async fn with_tls(
    testbed: &Testbed,
    namespace: &str,
    name: &str,
    secret: &str,
) -> Result<Cluster, Failure> {
    let cluster = Cluster::new(testbed, namespace, name);
    cluster
        .make(json!({ "replicas": 1, "tls": { "mode": "Secret", "secretName": secret } }))
        .await?;
    Ok(cluster)
}

/// Creates a Secret of type TLS with an invalid certificate.
async fn garbled_certificate(testbed: &Testbed, namespace: &str) -> Result<(), Failure> {
    let object = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": GARBLED },
        "type": "kubernetes.io/tls",
        "stringData": { "tls.crt": "no certificate", "tls.key": "no key" },
    });
    Ok(kubernetes::apply_object(&testbed.client, namespace, &object).await?)
}

/// The pod starts, but the node rejects its certificate.
async fn certificate(testbed: &Testbed, namespace: &str) -> Result<Named, Failure> {
    let cluster = with_tls(testbed, namespace, "garbled", GARBLED).await?;
    cluster.wait_for_condition("Degraded", "True", "tls.crt", NAMED).await
}

/// The pod cannot start, since its Secret does not exist.
async fn secret(testbed: &Testbed, namespace: &str) -> Result<Named, Failure> {
    let cluster = with_tls(testbed, namespace, "without", "no-such-secret").await?;
    cluster.wait_for_condition("Degraded", "True", "no-such-secret", NAMED).await
}
