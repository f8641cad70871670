//! Pods that have nothing but the Secret of a `KvsUser`, while the cluster gets a certificate of its owner, and the CA of that
//! is renewed. The libraries are tested with the same files and variables in `clients/conformance`.

use std::time::Duration;

use serde_json::json;
use tokio::time::Instant;

use super::Outcome;
use crate::failure::{Failure, check_steps, expect};
use crate::kubernetes;
use crate::testbed::{Authority, Cluster, Delivery, Program, Testbed};
use crate::wait::until;

const WITHIN: Duration = Duration::from_mins(2);
pub(super) const SECRET: &str = "cart-kvs";

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let cluster = Cluster::new(testbed, namespace, "db");
    cluster.make(json!({ "replicas": 1, "config": { "auth_enabled": true } })).await?;
    cluster.wait_until_settled(1, WITHIN).await?;
    create_user(&cluster).await?;
    put(&cluster, "first").await?;
    let (mount, variables) = (Delivery::Mount(SECRET), Delivery::EnvFrom(SECRET));
    let (image, arguments) = (testbed.image("kvs"), ["watch", "shop", "--values"]);
    let watch = Program::start(&cluster, ("watch", &image), &arguments, mount).await?;
    check_steps([
        ("a mount", read_once(&cluster, "mounted", mount, "first").await),
        ("envFrom", read_once(&cluster, "variables", variables, "first").await),
    ])?;

    Authority::switch_to_new(&cluster).await?;
    let switched = watch_sees(&cluster, &watch, "switched").await?;
    Authority::replace_for(&cluster).await?;
    // Open connections would hide the change.
    testbed.kubectl(&["-n", namespace, "delete", "pod", "db-0"]).await?;
    let renewed = watch_sees(&cluster, &watch, "renewed").await?;
    read_once(&cluster, "variables-renewed", variables, "renewed").await?;
    Ok(format!(
        "`kvs env` works with a mount and with envFrom; one `kvs watch` follows the owner's certificate after \
         {switched:.0?}, and a new authority after {renewed:.0?}"
    ))
}

/// Creates a `KvsUser` that may read, and waits for its [`SECRET`].
pub(super) async fn create_user(cluster: &Cluster) -> Result<(), Failure> {
    let Cluster { testbed, namespace, .. } = cluster;
    let user = json!({ "scopes": ["read:shop"], "token": { "secretName": SECRET } });
    let user = kubernetes::resource("KvsUser", "cart", &user);
    kubernetes::apply_object(&testbed.client, namespace, &user).await?;
    testbed
        .kubectl(&["-n", namespace, "wait", "--for=condition=Ready", "kvsuser/cart"])
        .await
        .map(drop)
}

/// Writes the key that the user reads. The node may be starting.
pub(super) async fn put(cluster: &Cluster, value: &str) -> Result<(), Failure> {
    let text = json!(value).to_string();
    let put = async || cluster.kvs(&["put", "shop/theme", &text]).await.map(Some);
    until("the node accepts a write", WITHIN, put).await.map(drop)
}

/// Checks that `kvs env` in a new pod prints this value.
pub(super) async fn read_once(
    cluster: &Cluster,
    pod: &str,
    delivery: Delivery<'_>,
    value: &str,
) -> Result<(), Failure> {
    let image = cluster.testbed.image("kvs");
    let program = Program::start(cluster, (pod, &image), &["env", "shop"], delivery).await?;
    let printed = program.wait_for_output("THEME=").await?;
    expect(printed.contains(value), || format!("`kvs env` prints {printed}"))
}

/// Waits for the node's restart, writes a value, and returns the time until the running command has printed it.
async fn watch_sees(cluster: &Cluster, watch: &Program, value: &str) -> Result<Duration, Failure> {
    let began = Instant::now();
    cluster.wait_until_settled(1, WITHIN).await?;
    put(cluster, value).await?;
    watch.wait_for_output(value).await?;
    Ok(began.elapsed())
}
