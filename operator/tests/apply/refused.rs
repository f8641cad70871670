//! Objects that a policy rejects: all others are written, and the status names the rejected ones.

use serde_json::{Value, json};

use super::{CLUSTER, ask_for, server, settle, small};
use crate::server::Server;

pub(crate) const SET: &str = "/apis/apps/v1/namespaces/apps/statefulsets/db";
const WHY: &str = "admission webhook \"policy.example.org\" denied the request: not here";

fn refuse(server: &Server, kinds: &[&'static str]) {
    server.state().refused = kinds.iter().map(|kind| (*kind, WHY)).collect();
}

pub(crate) fn degraded(server: &Server) -> Value {
    let conditions = server.state().objects[CLUSTER]["status"]["conditions"].clone();
    let mut all = conditions.as_array().unwrap().iter();
    all.find(|one| one["type"] == "Degraded").unwrap().clone()
}

fn image(server: &Server) -> Value {
    let set = server.state().objects.get(SET).cloned().unwrap_or_default();
    set["spec"]["template"]["spec"]["containers"][0]["image"].clone()
}

#[tokio::test]
async fn rejected_service_blocks_no_pods() {
    let server = server(&small(&json!({})));
    refuse(&server, &["/services/db"]);
    settle(&server).await;
    assert_eq!(image(&server), "kvs:1");
    ask_for(&server, &small(&json!({ "image": "kvs:2" })));
    settle(&server).await;
    assert_eq!(image(&server), "kvs:2");
    let told = degraded(&server);
    let message = told["message"].as_str().unwrap();
    assert_eq!((&told["status"], &told["reason"]), (&json!("True"), &json!("StepFailed")));
    assert!(message.starts_with(&format!("Service db: {WHY}")), "{message}");
    // Once it is allowed, everything is created and no error remains.
    refuse(&server, &[]);
    settle(&server).await;
    assert!(server.state().objects.contains_key("/api/v1/namespaces/apps/services/db"));
    assert_eq!(degraded(&server)["status"], "False");
}

#[tokio::test]
async fn rejected_required_object_blocks_pod_changes() {
    let server = server(&small(&json!({})));
    settle(&server).await;
    refuse(&server, &["/configmaps/db-config-*"]);
    let config = json!({ "image": "kvs:2", "config": { "revisions": 7 } });
    ask_for(&server, &small(&config));
    settle(&server).await;
    assert_eq!(image(&server), "kvs:1");
    let told = degraded(&server)["message"].to_string();
    assert!(told.contains("ConfigMap db-config-") && told.contains("not here"), "{told}");
}

#[tokio::test]
async fn rejected_stateful_set_is_reported() {
    let server = server(&small(&json!({})));
    refuse(&server, &["/statefulsets/*"]);
    settle(&server).await;
    let told = degraded(&server)["message"].to_string();
    assert!(told.contains("StatefulSet db: admission webhook"), "{told}");
    assert!(!told.contains("ApiError"), "{told}");
}

#[tokio::test]
async fn unlistable_kind_blocks_no_change() {
    let server = server(&small(&json!({})));
    settle(&server).await;
    server.state().hidden = vec!["/networkpolicies"];
    ask_for(&server, &small(&json!({ "image": "kvs:2" })));
    settle(&server).await;
    assert_eq!(image(&server), "kvs:2");
    let told = degraded(&server)["message"].to_string();
    assert!(told.contains("NetworkPolicy db: no right"), "{told}");
}

#[tokio::test]
async fn a_cluster_that_cannot_be_observed_is_degraded() {
    let server = server(&small(&json!({})));
    settle(&server).await;
    server.state().hidden = vec!["/pods"];
    settle(&server).await;
    let condition = degraded(&server);
    assert_eq!(condition["reason"], "ObservationFailed");
    assert!(condition["message"].to_string().contains("no right"), "{condition}");
    server.state().hidden.clear();
    settle(&server).await;
    assert_eq!(degraded(&server)["status"], "False");
}

#[tokio::test]
async fn monitoring_without_its_kind_is_reported() {
    for monitoring in [false, true] {
        let server = server(&small(&json!({ "monitoring": monitoring })));
        settle(&server).await;
        let conditions = server.state().objects[CLUSTER]["status"]["conditions"].to_string();
        assert_eq!(conditions.contains("MonitoringSkipped"), monitoring, "{conditions}");
    }
}
