//! The routes of backups.

use crate::harness::TestNode;
use crate::wait;

/// Waits until no backup is running, and returns the status.
pub(crate) async fn finished(node: &TestNode) -> serde_json::Value {
    let ended = async || {
        let status = node.get("/api/backup/status").await.expect(200).json();
        status.get("running").is_none().then_some(status)
    };
    wait::until("the backup ends", ended).await
}

#[tokio::test]
async fn a_backup_is_created_listed_counted_in_metrics_and_deleted() {
    let node = TestNode::start();
    node.put("/kv/a", "1").await.expect(201);
    let list = node.get("/api/backups").await.expect(200).json();
    assert_eq!(list["backups"].as_array().unwrap().len(), 0);
    assert!(list["target"].as_str().unwrap().ends_with("/backups"));

    let started = node.call("POST /api/backups", &[], "").await.expect(202).json();
    let name = started["name"].as_str().unwrap().to_owned();
    assert!(name.starts_with("kvs-") && name.ends_with("-20231114T221320000Z"), "{name}");
    let status = finished(&node).await;
    assert_eq!(status["last_success"]["name"], name);
    assert_eq!((&status["made"], &status["failed"]), (&1.into(), &0.into()));

    let list = node.get("/api/backups").await.expect(200).json();
    assert_eq!(list["backups"][0], status["last_success"]);
    assert_eq!(list["backups"][0]["records"], 2, "the key, and the node as a member");
    let metrics = node.get("/metrics").await.expect(200).text();
    for line in [
        r#"kvs_backups_total{result="success"} 1"#,
        "kvs_backup_last_success_time_seconds 1700000000",
        "kvs_backup_running 0",
    ] {
        assert!(metrics.contains(line), "{line} in {metrics}");
    }

    let path = format!("/api/backups/{name}");
    node.delete(&path).await.expect(204);
    node.delete(&path).await.assert_problem(404, "backup-absent", &name);
    assert_eq!(node.get("/api/backups").await.json()["backups"].as_array().unwrap().len(), 0);
}

#[tokio::test]
async fn a_backup_that_is_being_pruned_is_not_listed_as_damaged() {
    let node = TestNode::start();
    let mut names = Vec::new();
    for _backup in 0..8 {
        node.call("POST /api/backups", &[], "").await.expect(202);
        names.push(finished(&node).await["last_success"]["name"].as_str().unwrap().to_owned());
        node.advance(std::time::Duration::from_hours(1));
    }
    let list = async || node.get("/api/backups").await.expect(200).json();
    let target = list().await["target"].as_str().unwrap().to_owned();
    for name in &names[..2] {
        std::fs::remove_file(format!("{target}/{name}.tar.zst")).unwrap();
    }
    assert_eq!(list().await["backups"][7]["damaged"], "its data is missing");

    node.advance(std::time::Duration::from_hours(7 * 24));
    let left = list().await["backups"].as_array().unwrap().clone();
    assert_eq!((left.len(), &left[6]["damaged"]), (7, &"its data is missing".into()));
}

#[tokio::test]
async fn a_name_cannot_leave_the_backup_folder() {
    let node = TestNode::start();
    for name in ["x", "..%2F..%2Fetc", "%2e%2e", "kvs-0123456789ab-20231114T221320000Z"] {
        let refused = node.delete(&format!("/api/backups/{name}")).await;
        refused.assert_problem(404, "backup-absent", "there is no backup");
        let refused = node.get(&format!("/api/backups/{name}")).await;
        refused.assert_problem(404, "backup-absent", "there is no backup");
    }
    node.put("/api/backups/x", "1").await.assert_problem(405, "method-not-allowed", "DELETE");
    node.delete("/api/backups/a/b").await.assert_problem(404, "no-route", "no such route");
    node.delete("/api/backups/").await.assert_problem(404, "no-route", "no such route");
    node.delete("/api/backups").await.assert_problem(405, "method-not-allowed", "GET, HEAD, POST");
    node.get("/api/backups?x=1").await.assert_problem(400, "query-malformed", "x");
}

#[tokio::test]
async fn without_auth_the_routes_answer_only_on_the_same_machine() {
    let node = TestNode::start();
    let remote = node.client_at("10.0.0.7");
    let foreign_page = [("origin", "http://evil.example"), ("host", "127.0.0.1:8080")];
    for line in
        ["GET /api/backups", "POST /api/backups", "DELETE /api/backups/x", "GET /api/backup/status"]
    {
        remote.call(line, &[], "").await.assert_problem(403, "not-here", "only from the machine");
        node.call(line, &foreign_page, "").await.assert_problem(
            403,
            "foreign-page",
            "another origin",
        );
    }
}
