//! Rollbacks to a time and to a backup.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use crate::harness::{START, TestNode};
use crate::{backups, wait};

const SECOND: Duration = Duration::from_secs(1);

/// The items of a page, such as `change a/x`.
pub(crate) fn actions(page: &Value) -> Vec<String> {
    let line = |item: &Value| format!("{} {}", item["action"], item["key"]).replace('"', "");
    page["items"].as_array().unwrap().iter().map(line).collect()
}

async fn roll_back(node: &TestNode, query: &str) -> Vec<String> {
    let (mut done, mut rest) = (Vec::new(), String::new());
    loop {
        let page = node
            .call(&format!("POST /kv/a/_rollback?{query}{rest}"), &[], "")
            .await
            .expect(200)
            .json();
        done.extend(actions(&page));
        let Some(next) = page["next"].as_str() else { return done };
        rest = format!("&after={next}&until={}", page["until"]);
    }
}

/// All that a rollback brings back.
async fn content(node: &TestNode) -> Vec<Value> {
    let mut items =
        node.get("/kv/_tree?format=bytes").await.json()["items"].as_array().unwrap().clone();
    for item in &mut items {
        let for_consul =
            node.get(&format!("/v1/kv/{}", item["key"].as_str().unwrap())).await.json();
        (item["uuid"], item["timestamp"]) = (for_consul[0]["Flags"].clone(), Value::Null);
    }
    items
}

#[tokio::test]
async fn a_rollback_to_any_time_gives_the_content_of_that_time_without_what_has_expired() {
    for seed in 0..8 {
        let mut random = StdRng::seed_from_u64(seed);
        let node = TestNode::with(|settings| settings.limits.batch_items = 2);
        node.put("/kv/a/_retention", r#"{"period":"1d"}"#).await.expect(204);
        let mut model = vec![Vec::<Value>::new()];
        for second in 1..60_u64 {
            node.advance(SECOND);
            let path =
                ["/kv/a", "/kv/a/1", "/kv/a/1/x", "/kv/a/2", "/kv/a/3"][random.random_range(0..5)];
            let query = ["", "ttl=3s", "ttl=30s", "flags=7"][random.random_range(0..4)];
            let kind =
                [("content-type", ["application/json", "text/plain"][random.random_range(0..2)])];
            match random.random_range(0..5) {
                0 => drop(node.delete(path).await),
                1 => {
                    let target = random.random_range(0..model.len());
                    let query = format!("to={}", START + target as u64 * 1_000 + 999);
                    // As if an earlier run was interrupted after its first page.
                    node.call(&format!("POST /kv/a/_rollback?{query}"), &[], "").await.expect(200);
                    roll_back(&node, &query).await;
                    let mut expected = model[target].clone();
                    expected.retain(|item| {
                        item["expires"].as_u64().is_none_or(|at| at > START + second * 1_000)
                    });
                    assert_eq!(
                        content(&node).await,
                        expected,
                        "seed {seed}, from {second} to {target}"
                    );
                }
                value => {
                    drop(node.call(&format!("PUT {path}?{query}"), &kind, value.to_string()).await);
                }
            }
            model.push(content(&node).await);
        }
    }
}

#[tokio::test]
async fn keys_that_are_written_after_the_preview_are_left_alone_and_the_rest_can_be_undone() {
    let node = TestNode::start();
    for key in ["a/1", "a/2", "a/3"] {
        node.put(&format!("/kv/{key}"), "1").await;
    }
    node.advance(SECOND);
    for key in ["a/1", "a/2", "a/4", "ab"] {
        node.put(&format!("/kv/{key}"), "2").await;
    }
    node.delete("/kv/a/3").await;
    let mistake = content(&node).await;
    let preview = node.get(&format!("/kv/a/_rollback?to={START}")).await.json();
    assert_eq!(actions(&preview), ["change a/1", "change a/2", "restore a/3", "delete a/4"]);
    assert_eq!(content(&node).await, mistake);
    node.put("/kv/a/2", "3").await;
    node.put("/kv/a/5", "3").await;
    let done = roll_back(&node, &format!("to={START}&until={}", preview["until"])).await;
    assert_eq!(done, ["change a/1", "changed a/2", "restore a/3", "delete a/4", "changed a/5"]);
    assert_eq!(
        node.get("/kv/_export").await.json(),
        json!({ "a": { "1": 1, "2": 3, "3": 1, "5": 3 }, "ab": 2 })
    );
    roll_back(&node, &format!("to={}", preview["until"])).await;
    assert_eq!(content(&node).await, mistake);
}

#[tokio::test]
async fn metadata_is_rolled_back_only_on_request() {
    let node = TestNode::start();
    node.put("/kv/a/_metadata", r#"{"ttl":"1h"}"#).await.expect(200);
    node.put("/kv/a/1/_metadata", r#"{"mode":"cdwr--------"}"#).await.expect(200);
    let read = async || {
        let reading = ["a", "a/1", "a/2"]
            .map(async |key| node.get(&format!("/kv/{key}/_metadata")).await.json());
        futures_util::future::join_all(reading).await
    };
    let before = read().await;
    node.advance(SECOND);
    for (key, metadata) in [("a", r#"{"acks":"3"}"#), ("a/1", "{}"), ("a/2", r#"{"ttl":"1s"}"#)] {
        node.put(&format!("/kv/{key}/_metadata"), metadata).await.expect(200);
    }
    assert_eq!(roll_back(&node, &format!("to={START}")).await, [""; 0]);
    assert_eq!(
        roll_back(&node, &format!("to={START}&metadata")).await,
        ["change a", "restore a/1", "delete a/2"]
    );
    assert_eq!(read().await, before);
}

#[tokio::test]
async fn a_backup_brings_back_what_the_history_has_lost() {
    let node = TestNode::start();
    node.put("/kv/a/1?ttl=1h&flags=3", "0").await;
    node.put("/kv/a/2", "0").await;
    let before = content(&node).await;
    let started = node.call("POST /api/backups", &[], "").await.expect(202).json();
    let query = format!("backup={}", started["name"].as_str().unwrap());
    backups::finished(&node).await;
    node.advance(SECOND);
    for (number, key) in (1..).zip(["a/1", "a/2", "a/3"].repeat(5)) {
        node.put(&format!("/kv/{key}"), format!("{number}")).await;
    }
    node.delete("/kv/a/2").await;
    assert_eq!(
        roll_back(&node, &format!("to={START}")).await,
        ["unknown a/1", "unknown a/2", "unknown a/3"]
    );
    let preview = format!("/kv/a/_rollback?{query}");
    wait::until("the backup is unpacked", async || node.get(&preview).await.status != 503).await;
    assert_eq!(roll_back(&node, &query).await, ["change a/1", "restore a/2", "delete a/3"]);
    assert_eq!(content(&node).await, before);
    node.get("/kv/a/_rollback?backup=..%2Fx").await.assert_problem(404, "backup-absent", "../x");
}

#[tokio::test]
async fn metadata_that_would_open_a_key_needs_consent() {
    let node = TestNode::start();
    node.advance(SECOND);
    node.put("/kv/a/_metadata", r#"{"mode":"cdwr--------"}"#).await.expect(200);
    assert_eq!(roll_back(&node, &format!("to={START}&metadata")).await, ["refused a"]);
    assert_eq!(
        roll_back(&node, &format!("to={START}&metadata&allow_wider_access")).await,
        ["delete a"]
    );
}

#[tokio::test]
async fn a_rollback_to_the_oldest_version_can_be_repeated() {
    let node = TestNode::start();
    for number in 0..4 {
        node.put("/kv/a", number.to_string()).await;
        node.advance(SECOND);
    }
    assert_eq!(roll_back(&node, &format!("to={START}")).await, ["change a"]);
    assert_eq!(roll_back(&node, &format!("to={START}")).await, [""; 0]);
}
