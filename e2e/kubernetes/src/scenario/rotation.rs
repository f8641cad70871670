//! Rotates secrets, keys and certificates under load, as described in docs/operate/rotate-secrets.md.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::ResourceExt as _;
use kube::api::{LogParams, Patch, PatchParams};
use kvs_operator_core::names::{CLUSTER_FILE, ROTATION};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::Outcome;
use crate::failure::{Failure, expect};
use crate::manual::{Terminal, blocks};
use crate::testbed::{Agent, Authority, Cluster, Testbed};
use crate::wait::until;

const EXAMPLE: &str = include_str!("../../../../examples/kubernetes/tls.yaml");
/// The example's Secret; openssl replaces cert-manager.
const CERTIFICATES: &str = "db-tls";
const WITHIN: Duration = Duration::from_mins(2);
/// Reads and writes per second.
const LOAD: u32 = 200;
/// Log line of a node that has reloaded the cluster file.
const RING: &str = "reloaded the cluster file";
/// Log line of a node that has reloaded its certificates.
const CERTIFICATE: &str = "reloaded the TLS certificates";
/// Steps for rotating the secret in one's own Secret.
const STEPS: [&str; 3] = ["add", "promote 2", "drop 2"];

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let authority = Authority::new(testbed, namespace, "authority").await?;
    let names = [format!("db.{namespace}.svc"), format!("*.{namespace}.svc")];
    authority.issue(testbed, namespace, CERTIFICATES, &names).await?;
    let cluster = Cluster::new(testbed, namespace, "db");
    // For checking each node by its own name.
    cluster.create_from(EXAMPLE, json!({ "service": { "perPod": true } })).await?;
    let agent = Agent::start(testbed, namespace).await?;
    cluster.wait_until_settled(3, WITHIN).await?;
    let (token, url) = (cluster.root_token().await?, cluster.url());
    let pods = uids(&cluster).await?;
    agent.load_as(&token, &url, LOAD).await?;
    let signed = key(&agent, &url, &token).await?;
    let replaced = replace(&cluster).await?;
    let new_key = wait_for_other_key(&agent, &url, &token, &signed).await?;
    cluster.wait_until_settled(3, WITHIN).await?;
    let began = Instant::now();
    rotate_by_hand(&cluster).await?;
    let by_hand = began.elapsed();
    let signed = key(&agent, &url, &token).await?;
    let rotate_key = blocks::ROTATE_OWN_FILE.quoted("kubectl exec db-0 -- kvs token rotate-key")?;
    Terminal::open(&cluster).await?.run(&rotate_key).await?;
    wait_for_other_key(&agent, &url, &token, &signed).await?;
    let seen = count_in_logs(&cluster, CERTIFICATE).await?;
    let began = Instant::now();
    authority.issue(testbed, namespace, CERTIFICATES, &names).await?;
    wait_for_log(&cluster, CERTIFICATE, &seen).await?;
    let certificate = began.elapsed();
    let report = agent.stop_without_failures().await?;
    expect(uids(&cluster).await? == pods, || "pods were restarted".into())?;
    let nodes: Vec<String> =
        (0..3).map(|ordinal| format!("https://db-{ordinal}.{namespace}.svc:8080")).collect();
    let found = agent.find_as(&token, &nodes, Duration::from_secs(30)).await?;
    Ok(format!(
        "spec.rotation raised: the cluster's secret replaced in {replaced:.0?}, the key for tokens {new_key:.1?} \
         after that; the secret once more by hand in {by_hand:.0?}, the certificate in {certificate:.0?}; no pod \
         restarted; {} writes and {} reads, none failed; {} keys on every node",
        report.written, report.read, found.keys,
    ))
}

pub(super) async fn uids(cluster: &Cluster) -> Result<Vec<(Option<String>, i32)>, Failure> {
    let one = |pod: Pod| {
        let statuses = pod.status.and_then(|status| status.container_statuses);
        let restarts = statuses.unwrap_or_default().iter().map(|one| one.restart_count).sum();
        (pod.metadata.uid, restarts)
    };
    Ok(cluster.pods().await?.into_iter().map(one).collect())
}

/// Number of occurrences of a log line, per node.
pub(super) async fn count_in_logs(cluster: &Cluster, text: &str) -> Result<Vec<usize>, Failure> {
    let mut counts = Vec::new();
    for pod in cluster.pods().await? {
        let log = cluster.of::<Pod>().logs(&pod.name_any(), &LogParams::default()).await?;
        counts.push(log.matches(text).count());
    }
    Ok(counts)
}

/// Kubelets update Secrets once a minute, or when their pod changes.
pub(super) async fn update_volumes(cluster: &Cluster) -> Result<(), Failure> {
    for pod in cluster.pods().await? {
        let update_volumes = format!("{:x}", rand::random::<u64>());
        let patch = Patch::Merge(
            json!({ "metadata": { "annotations": { "e2e/update_volumes": update_volumes } } }),
        );
        cluster.of::<Pod>().patch(&pod.name_any(), &PatchParams::default(), &patch).await?;
    }
    Ok(())
}

/// Waits until each node has logged it again.
pub(super) async fn wait_for_log(
    cluster: &Cluster,
    text: &str,
    before: &[usize],
) -> Result<(), Failure> {
    update_volumes(cluster).await?;
    until(&format!("every node logs {text:?}"), WITHIN, async || {
        let now = count_in_logs(cluster, text).await?;
        let all = now.len() == before.len() && now.iter().zip(before).all(|(now, was)| now > was);
        Ok(all.then_some(()))
    })
    .await?;
    Ok(())
}

/// Takes the manual's steps for a Secret of one's own, with the Secret that the cluster has.
async fn rotate_by_hand(cluster: &Cluster) -> Result<(), Failure> {
    let secrets =
        async || Ok::<_, Failure>(ring(&cluster.of::<Secret>().get("db-identity").await?));
    let (terminal, old) = (Terminal::open(cluster).await?, secrets().await?);
    let commands = blocks::ROTATE_OWN_FILE.read()?.replace("mine", "db-identity")?;
    for step in STEPS {
        let seen = count_in_logs(cluster, RING).await?;
        terminal.run(&commands.clone().replace("add", step)?).await?;
        wait_for_log(cluster, RING, &seen).await?;
        cluster.wait_until_settled(3, WITHIN).await?;
    }
    let logs = terminal.run(&blocks::ROTATE_OWN_FILE.quoted("kubectl kvs logs db")?).await?;
    expect(logs.contains(RING), || format!("the plugin does not show the reloads: {logs}"))?;
    let new = secrets().await?;
    expect(new.len() == 1 && new != old, || "the old secret was not replaced".into())
}

/// Lets the operator rotate the secret; returns the time that took.
async fn replace(cluster: &Cluster) -> Result<Duration, Failure> {
    let identity = async || cluster.of::<Secret>().get("db-identity").await;
    let old = ring(&identity().await?);
    cluster.change_spec(json!({ "rotation": 1 })).await?;
    let mut version = None;
    let (new, took) = until("the operator has replaced the secret", WITHIN, async || {
        let secret = identity().await?;
        if version != secret.resource_version() {
            version = secret.resource_version();
            update_volumes(cluster).await?;
        }
        let over = secret.annotations().get(ROTATION).is_some_and(|note| note == "1");
        Ok(over.then(|| ring(&secret)))
    })
    .await?;
    let others = new.len() == 1 && old.len() == 1 && new != old;
    expect(others, || format!("{} secrets before, {} after", old.len(), new.len()))?;
    Ok(took)
}

/// Lines of the cluster file with secrets.
fn ring(secret: &Secret) -> Vec<String> {
    let file = secret.data.as_ref().and_then(|data| data.get(CLUSTER_FILE));
    let text = file.map_or_default(|file| String::from_utf8_lossy(&file.0).into_owned());
    text.lines().filter(|line| line.starts_with('-')).map(str::to_owned).collect()
}

async fn wait_for_other_key(
    agent: &Agent,
    url: &str,
    token: &str,
    old: &Value,
) -> Result<Duration, Failure> {
    let ((), took) = until("tokens are signed by another key", WITHIN, async || {
        Ok((key(agent, url, token).await? != *old).then_some(()))
    })
    .await?;
    Ok(took)
}

/// Id of the current signing key. Older ones stay valid: the load uses one.
async fn key(agent: &Agent, url: &str, token: &str) -> Result<Value, Failure> {
    let ask = json!({ "ttl": "1h" }).to_string();
    let made = agent.ask("POST", &format!("{url}/api/tokens"), Some(&ask), Some(token)).await?;
    let made = read(&made.body)?;
    let new = made["token"].as_str().unwrap_or_default();
    let me = agent.ask("GET", &format!("{url}/api/whoami"), None, Some(new)).await?;
    expect(me.status == 200, || format!("{me:?}"))?;
    Ok(made["kid"].clone())
}

fn read(body: &str) -> Result<Value, Failure> {
    Ok(serde_json::from_str(body)?)
}
