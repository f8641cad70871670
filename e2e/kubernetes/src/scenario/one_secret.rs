//! Pods that have nothing but the Secret of a `KvsUser`, while TLS is turned on and the authority is renewed. The libraries
//! are tested with the same files and variables in `clients/conformance`.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::Instant;

use super::Outcome;
use crate::failure::{Failure, check_steps, expect};
use crate::kubernetes;
use crate::testbed::{Authority, Cluster, Testbed};
use crate::wait::until;

const WITHIN: Duration = Duration::from_mins(2);
const SECRET: &str = "cart-kvs";

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let cluster = Cluster::new(testbed, namespace, "db");
    cluster.make(json!({ "replicas": 1, "config": { "auth_enabled": true } })).await?;
    cluster.wait_until_settled(1, WITHIN).await?;
    let user = json!({ "scopes": ["read:shop"], "token": { "secretName": SECRET } });
    let user = kubernetes::resource("KvsUser", "cart", &user);
    kubernetes::apply_object(&testbed.client, namespace, &user).await?;
    kubectl(&cluster, &["wait", "--for=condition=Ready", "kvsuser/cart"]).await?;
    cluster.kvs(&["put", "shop/theme", r#""first""#]).await?;
    let mount = json!([{ "name": "kvs", "mountPath": "/var/run/kvs" }]);
    start(&cluster, "watch", &["watch", "shop", "--values"], ("volumeMounts", &mount)).await?;
    let env_from = json!([{ "secretRef": { "name": SECRET } }]);
    let (mounted, variables) = (("volumeMounts", &mount), ("envFrom", &env_from));
    check_steps([
        ("a mount", read_once(&cluster, "mounted", mounted, "first").await),
        ("envFrom", read_once(&cluster, "variables", variables, "first").await),
    ])?;

    Authority::replace_for(&cluster).await?;
    cluster.change_spec(json!({ "tls": { "mode": "Secret", "secretName": "db-tls" } })).await?;
    let encrypted = watch_sees(&cluster, "encrypted").await?;
    Authority::replace_for(&cluster).await?;
    // Open connections would hide the change.
    kubectl(&cluster, &["delete", "pod", "db-0"]).await?;
    let renewed = watch_sees(&cluster, "renewed").await?;
    read_once(&cluster, "variables-tls", variables, "renewed").await?;
    Ok(format!(
        "`kvs env` works with a mount and with envFrom; one `kvs watch` follows TLS after {encrypted:.0?}, and a new \
         authority after {renewed:.0?}"
    ))
}

async fn kubectl(cluster: &Cluster, arguments: &[&str]) -> Outcome {
    cluster.testbed.kubectl(&[&["-n", &cluster.namespace], arguments].concat()).await
}

/// Starts a pod that runs `kvs` once. Its container gets the Secret by one field.
async fn start(
    cluster: &Cluster,
    name: &str,
    arguments: &[&str],
    (field, value): (&str, &Value),
) -> Result<(), Failure> {
    let container = json!({
        "name": "kvs", "image": cluster.testbed.image("kvs"), "args": arguments, field: value,
        "securityContext": { "allowPrivilegeEscalation": false, "capabilities": { "drop": ["ALL"] } },
    });
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": { "name": name },
        "spec": {
            "restartPolicy": "Never", "terminationGracePeriodSeconds": 1, "containers": [container],
            "securityContext": { "runAsNonRoot": true, "seccompProfile": { "type": "RuntimeDefault" } },
            "volumes": [{ "name": "kvs", "secret": { "secretName": SECRET } }],
        },
    });
    Ok(kubernetes::apply_object(&cluster.testbed.client, &cluster.namespace, &pod).await?)
}

async fn read_once(
    cluster: &Cluster,
    pod: &str,
    secret: (&str, &Value),
    value: &str,
) -> Result<(), Failure> {
    start(cluster, pod, &["env", "shop"], secret).await?;
    until(&format!("`kvs env` prints {value}"), Duration::from_secs(40), async || {
        let log = kubectl(cluster, &["logs", pod]).await?;
        expect(log.contains("THEME=") && log.contains(value), || log).map(Some)
    })
    .await
    .map(drop)
}

/// Waits for the node's restart, writes a value, and returns the time until the running command has printed it.
async fn watch_sees(cluster: &Cluster, value: &str) -> Result<Duration, Failure> {
    let began = Instant::now();
    cluster.wait_until_settled(1, WITHIN).await?;
    let text = json!(value).to_string();
    let put = async || cluster.kvs(&["put", "shop/theme", &text]).await.map(Some);
    until("the node accepts a write", WITHIN, put).await?;
    until(&format!("`kvs watch` prints {value}"), WITHIN, async || {
        // A change of a pod makes its kubelet update the files at once.
        let note = format!("waited={}", began.elapsed().as_secs());
        kubectl(cluster, &["annotate", "--overwrite", "pod/watch", &note]).await?;
        let log = kubectl(cluster, &["logs", "watch"]).await?;
        expect(log.contains(value), || log).map(Some)
    })
    .await?;
    Ok(began.elapsed())
}
