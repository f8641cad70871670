//! A cluster without a target for its backups goes down, and another one starts from a backup on one of its disks.

use std::time::Duration;

use serde_json::json;

use super::{MADE, over};
use crate::failure::{Failure, expect};
use crate::kubernetes;
use crate::scenario::{Outcome, injected, scale};
use crate::testbed::Cluster;
use crate::wait::until;

const RESTORED: &str = include_str!("../../../../../examples/kubernetes/from-backup-volume.yaml");
const WITHIN: Duration = Duration::from_mins(2);

/// Takes the settled cluster `db` with authentication, and deletes it.
pub(in crate::scenario) async fn run(cluster: &Cluster) -> Outcome {
    let Cluster { testbed, namespace, .. } = cluster;
    for user in ["leaver", "stayer"] {
        cluster.kvs(&["user", "create", user]).await?;
    }
    until("all nodes have the users", MADE, async || {
        let has_users = cluster.kvs_in("db-2", &["user", "list"]).await?.contains("stayer");
        Ok(has_users.then_some(()))
    })
    .await?;
    let object = kubernetes::resource("KvsBackup", "local", &json!({}));
    kubernetes::apply_object(&testbed.client, namespace, &object).await?;
    let (backup, _) = over(cluster, "local").await?;
    let pod = backup.member.unwrap_or_default();
    cluster.wait_for_condition("BackedUp", "False", &format!("on the disk of {pod}"), MADE).await?;
    cluster.wait_for_condition("Ready", "True", "", MADE).await?;
    cluster.wait_for_condition("Degraded", "False", "", MADE).await?;
    cluster.kvs_in(&pod, &["user", "delete", "leaver", "--yes"]).await?;

    pending_pods_are_an_outage(cluster).await?;
    let restored = Cluster::new(testbed, namespace, "restored");
    let source = json!({ "claimName": format!("data-{pod}"), "target": backup.target, "name": backup.backup });
    let config = json!({ "auth_enabled": true });
    let spec = json!({ "replicas": 1, "config": config, "bootstrap": { "fromBackup": source } });
    restored.create_from(RESTORED, spec).await?;
    let took = restored.wait_until_settled(1, WITHIN).await?;
    let users = restored.kvs(&["user", "list"]).await?;
    expect(users.contains("stayer") && !users.contains("leaver"), || {
        format!("the restored cluster has the users {users}")
    })?;
    Ok(format!(
        "pending pods count as an outage; restored from the disk of {pod} in {took:.0?}, without a user that was \
         deleted after the backup"
    ))
}

/// Checks the metric that `KvsClusterDown` relies on, and deletes the cluster.
async fn pending_pods_are_an_outage(cluster: &Cluster) -> Result<(), Failure> {
    let series =
        format!(r#"cluster_down{{cluster_name="db",cluster_namespace="{}"}}"#, cluster.namespace);
    let becomes = async |wanted: u64| {
        let look =
            async || Ok((scale::metric(&cluster.testbed, &series).await? == wanted).then_some(()));
        until(&format!("{series} is {wanted}"), MADE, look).await
    };
    becomes(0).await?;
    injected::removed(cluster).await?;
    cluster.make(json!({ "nodeSelector": { "example.org/absent": "true" } })).await?;
    cluster.wait_for_condition("Degraded", "True", "PodFails", WITHIN).await?;
    becomes(1).await?;
    injected::removed(cluster).await
}
