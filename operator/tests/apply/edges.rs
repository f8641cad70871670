//! A cluster with `spec.hub`: when its pods get the invitation.

use k8s_openapi::ByteString;
use kvs_operator_core::crd::MOVED_TO;
use serde_json::{Value, json};

use super::{CLUSTER, ask_for, server, settle, small};
use crate::refused::{SET, degraded};
use crate::server::Server;

const INVITATION: &str = r#"{"name":"shop","hub":["https://hub:8080"],"token":"t"}"#;

fn edge() -> Value {
    small(&json!({ "hub": { "secretName": "hub" } }))
}

fn set_namespace(server: &Server, uid: &str) {
    let namespace = json!({ "metadata": { "name": "apps", "uid": uid } });
    server.state().objects.insert("/api/v1/namespaces/apps".into(), namespace);
}

fn set_secret(server: &Server, key: &str, text: &str) {
    let secret = json!({ "metadata": { "name": "hub" }, "data": { key: ByteString(text.into()) } });
    server.state().objects.insert("/api/v1/namespaces/apps/secrets/hub".into(), secret);
}

async fn expect_withheld(server: &Server, reason: &str) {
    settle(server).await;
    assert!(degraded(server).to_string().contains(reason), "{}", degraded(server));
    assert!(!server.state().objects[SET].to_string().contains("KVS__EDGE_FILE"));
}

async fn expect_mounted(server: &Server) {
    settle(server).await;
    assert_eq!(degraded(server)["status"], "False");
    assert!(server.state().objects[SET].to_string().contains("KVS__EDGE_FILE"));
}

#[tokio::test]
async fn pods_do_not_change_until_the_secret_has_an_invitation() {
    let server = server(&small(&json!({})));
    set_namespace(&server, "first");
    settle(&server).await;
    ask_for(&server, &edge());
    expect_withheld(&server, "there is no Secret hub").await;
    for (key, text) in [("shop.edge", INVITATION), ("invitation", ""), ("invitation", "[]")] {
        set_secret(&server, key, text);
        expect_withheld(&server, "Secret hub has no invitation").await;
    }
    set_secret(&server, "invitation", INVITATION);
    expect_mounted(&server).await;
    let policy = "/apis/networking.k8s.io/v1/namespaces/apps/networkpolicies/db";
    assert_eq!(
        server.state().objects[policy]["spec"]["egress"][2],
        json!({ "ports": [{ "protocol": "TCP" }] })
    );
}

#[tokio::test]
async fn a_copied_edge_gets_the_invitation_only_on_request() {
    let server = server(&edge());
    set_namespace(&server, "first");
    set_secret(&server, "invitation", INVITATION);
    expect_mounted(&server).await;
    set_namespace(&server, "second");
    expect_withheld(&server, &format!("{MOVED_TO}=second")).await;
    server.state().objects.get_mut(CLUSTER).unwrap()["metadata"]["annotations"] =
        json!({ MOVED_TO: "second" });
    expect_mounted(&server).await;
}

#[tokio::test]
async fn an_edge_that_starts_from_a_backup_counts_as_a_copy() {
    let mut spec = edge();
    spec["bootstrap"] =
        json!({ "fromBackup": { "target": "s3://b", "name": "n", "secretName": "s3" } });
    let server = server(&spec);
    set_namespace(&server, "first");
    settle(&server).await;
    assert_eq!(degraded(&server)["reason"], "EdgeCopied");
}
