//! Reads of an earlier time, retention periods, and the list of recent versions.

use std::time::Duration;

use serde_json::json;

use crate::harness::{START, TestNode};

const SECOND: Duration = Duration::from_secs(1);

#[tokio::test]
async fn every_kind_of_read_returns_what_it_returned_at_that_time() {
    let node = TestNode::start();
    for key in ["a", "a/changed", "a/deleted/deep", "a/expired?ttl=1s", "a/same"] {
        node.put(&format!("/kv/{key}"), "1").await.expect(201);
    }
    let mut answers = Vec::new();
    for path in [
        "a/changed?",
        "a/expired?raw",
        "a/_ls?metadata",
        "_ls?recurse&match=dee",
        "a/_tree?self",
        "_tree?format=nested&depth=2",
        "a/_export?as=yaml",
    ] {
        answers.push((path, node.get(&format!("/kv/{path}")).await.expect(200).text()));
    }
    node.advance(SECOND);
    node.put("/kv/a/changed", "2").await.expect(200);
    node.put("/kv/a/new", "2").await.expect(201);
    node.delete("/kv/a/deleted/deep").await.expect(204);
    for (path, answer) in answers {
        assert_eq!(node.get(&format!("/kv/{path}&at={START}")).await.text(), answer, "{path}");
    }
    node.get("/kv/a/new?at=2023-11-14T22:13:20.999Z").await.expect(404);
    node.get("/kv/a/new?at=2023-11-14T22:13:21Z").await.expect(200);
    node.get("/kv/a/new?at=2023-11-14T22:13:21.001Z").await.assert_problem(
        409,
        "past-unknown",
        "future",
    );
}

#[tokio::test]
async fn keys_whose_versions_are_gone_are_named_unless_their_prefix_retains_them() {
    let node = TestNode::start();
    node.put("/kv/kept/_retention", r#"{"period":"7d"}"#).await.expect(204);
    node.put("/kv/busy/*/_retention", r#"{"period":"7d"}"#).await.expect(422);
    for number in 0..5 {
        node.put("/kv/kept/x", number.to_string()).await;
        node.put("/kv/busy/x", number.to_string()).await;
        node.advance(SECOND);
    }
    for path in ["busy/x", "_ls", "_tree", "_export"] {
        let answer = node.get(&format!("/kv/{path}?at={START}")).await;
        answer.assert_problem(409, "past-unknown", "what busy/x had");
    }
    let rest = node.get(&format!("/kv/_export?at={START}&skip_unknown")).await;
    assert_eq!(rest.json(), json!({ "kept": { "x": 0 } }));
    assert_eq!(node.get("/kv/kept/x/_retention").await.json()["items"][0]["period"], "7d");
    node.delete("/kv/kept/_retention").await.expect(204);
    assert_eq!(node.get("/kv/_retention").await.json()["items"], json!([]));
}

#[tokio::test]
async fn recent_versions_of_all_keys_come_newest_first_in_pages() {
    let node = TestNode::with(|settings| settings.limits.scan_keys = 2);
    let mut written = Vec::new();
    for key in ["a/2", "a", "a/1", "a/2", "a/3/x", "a/1", "a/2"] {
        written.insert(0, json!(node.put(&format!("/kv/{key}"), "1").await.uuid()));
        node.put("/kv/ab", "1").await;
    }
    let (mut listed, mut after) = (Vec::new(), String::new());
    loop {
        let page = node.get(&format!("/kv/a/_recent?limit=2{after}")).await.expect(200).json();
        listed.extend(page["items"].as_array().unwrap().iter().map(|item| item["uuid"].clone()));
        let Some(next) = page["next"].as_str() else { break };
        after = format!("&after={next}");
    }
    assert_eq!(listed, written);
}

#[tokio::test]
async fn repeated_writes_of_one_value_do_not_push_out_the_values_before_it() {
    for (path, writes) in [("/kv/a", 4), ("/kv/a", 400), ("/kv/a?ttl=1h", 10)] {
        let node = TestNode::start();
        node.put("/kv/a", "\"good\"").await.expect(201);
        for value in std::iter::repeat_n("\"bad\"", writes).chain(["\"worse\""; 9]) {
            node.advance(SECOND);
            node.put(path, value).await.expect(200);
        }
        let history = node.get("/kv/a/_history").await.json();
        assert_eq!(history["items"].as_array().unwrap().len(), 1 + 3 + 1 + 2 + 1, "{history}");
        node.call(&format!("POST /kv/a/_rollback?to={START}"), &[], "").await.expect(200);
        assert_eq!(node.get("/kv/a?raw").await.text(), "\"good\"");
    }
}

#[tokio::test]
async fn the_age_of_a_version_counts_from_when_it_was_replaced() {
    let node = TestNode::with(|settings| settings.revision_max_age = "1m".parse().ok());
    let good = node.put("/kv/a", "1").await.uuid();
    node.advance(SECOND * 3_600);
    node.put("/kv/a", "2").await.expect(200);
    for (wait, is_shown) in [(59, true), (2, false)] {
        node.advance(SECOND * wait);
        for list in ["/kv/a/_history", "/kv/_recent"] {
            assert_eq!(node.get(list).await.text().contains(&good), is_shown, "{list}");
        }
        node.get(&format!("/kv/a?revision={good}")).await.expect(if is_shown { 200 } else { 404 });
        node.get(&format!("/kv/a?at={START}")).await.expect(if is_shown { 200 } else { 409 });
    }
}
