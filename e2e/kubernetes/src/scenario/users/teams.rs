//! Groups and quotas that a `KvsCluster` declares.

use serde_json::json;

use super::{Guarded, NOTICED, SOON};
use crate::failure::{Failure, expect};
use crate::kubernetes;
use crate::testbed::Cluster;
use crate::wait::until;

/// Creates a cluster with a team, and its member at the same time.
pub(super) async fn create(cluster: &Cluster) -> Result<(), Failure> {
    let member = json!({ "groups": ["team"], "token": { "secretName": "member" } });
    let member = kubernetes::resource("KvsUser", "member", &member);
    kubernetes::apply_object(&cluster.testbed.client, &cluster.namespace, &member).await?;
    let groups = json!([{ "name": "team", "scopes": ["read:team", "write:team"] }]);
    let quotas = json!([{ "prefix": "team/full", "maxBytes": "1Mi", "maxKeys": 0 }]);
    cluster
        .make(json!({ "config": { "auth_enabled": true }, "groups": groups, "quotas": quotas }))
        .await
}

pub(super) async fn follow_the_manifest(guarded: &Guarded) -> Result<(), Failure> {
    let cluster = &guarded.cluster;
    cluster.wait_for_condition("Ready", "True", "", SOON).await?;
    guarded.wait_for_condition("member", "AsAsked").await?;
    let ((token, _), pods) = (guarded.token("member", SOON, "").await?, cluster.uids().await?);
    let write_gets = async |path: &str, wanted: u16| {
        until(&format!("a write of {path} gets {wanted}"), SOON, async || {
            let status = guarded.asks("PUT", path, &token).await?;
            expect(status == wanted, || format!("it gets {status}")).map(Some)
        })
        .await
    };
    let quotas_are = async |wanted: [bool; 2]| {
        until(
            &format!("the declared and the manual quota exist: {wanted:?}"),
            NOTICED,
            async || {
                let all = cluster.kvs(&["quota", "list"]).await?;
                let found = ["team/full", "manual"].map(|prefix| all.contains(prefix));
                expect(found == wanted, || all.clone()).map(Some)
            },
        )
        .await
    };
    write_gets("/kv/team/lamp", 201).await?;
    write_gets("/kv/team/full/lamp", 409).await?;

    cluster.kvs(&["quota", "set", "manual", "--keys", "5"]).await?;
    cluster.kvs(&["quota", "delete", "team/full"]).await?;
    quotas_are([true, true]).await?;

    cluster.change_spec(json!({ "groups": [{ "name": "team", "scopes": ["fly"] }] })).await?;
    cluster.wait_for_condition("Ready", "False", "InvalidScope: group team", SOON).await?;
    write_gets("/kv/team/lamp", 200).await?;

    cluster.change_spec(json!({ "groups": null, "quotas": null })).await?;
    cluster.wait_for_condition("Ready", "True", "", SOON).await?;
    write_gets("/kv/team/lamp", 403).await?;
    quotas_are([false, true]).await?;
    let delete = ["-n", &cluster.namespace, "delete", "kvsuser/member", "--timeout=1m"];
    cluster.testbed.kubectl(&delete).await?;
    expect(cluster.uids().await? == pods, || "a pod was restarted".into())
}
