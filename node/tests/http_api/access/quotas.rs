//! The space that prefixes take, and the quotas that limit it.

use std::time::Duration;

use futures_util::future::join_all;
use serde_json::{Value, json};

use super::harness::SecuredNode;
use crate::wait::until;

/// A node that stores values as they are, and the token of a team with this quota.
async fn limited(quota: Value) -> (SecuredNode, String) {
    let node = SecuredNode::with(|settings| settings.compression_enabled = false).await;
    let team =
        node.user("team", &["read:shop", "write:shop", "delete:shop", "admin:resources:*"]).await;
    node.as_root("PUT /kv/shop/_quota", quota.to_string()).await.expect(204);
    (node, team)
}

fn text(letter: &str, bytes: usize) -> String {
    json!(letter.repeat(bytes)).to_string()
}

fn put(key: &str) -> Value {
    json!({ "op": "put", "key": key, "value": 1 })
}

async fn quota(node: &SecuredNode) -> Value {
    node.as_root("GET /kv/shop/_quota", "").await.json()["items"][0].clone()
}

#[tokio::test]
async fn history_fills_a_quota_that_its_team_cannot_raise_and_the_advice_frees_it() {
    let (node, team) = limited(json!({ "max_bytes": 35_000 })).await;
    for letter in ["a", "b", "c"] {
        assert_eq!(node.problem("quota-nearly-reached").await, None);
        assert!(
            node.call(&team, "PUT /kv/shop/state", text(letter, 10_000)).await.status.is_success()
        );
    }
    assert!(node.problem("quota-nearly-reached").await.unwrap().contains("shop takes 29."));
    assert!(node.as_root("GET /metrics", "").await.text().contains("kvs_quota_used_ratio 0.8"));
    let before = quota(&node).await;
    let node = node.restarted().await;
    assert_eq!(quota(&node).await, before);
    let refused = node.call(&team, "PUT /kv/shop/state", text("d", 10_000)).await;
    refused.assert_problem(409, "quota-exceeded", "of 34.1 KiB, including 19.");
    node.call(&team, "PUT /kv/shop/_quota", r#"{"max_keys":9}"#).await.expect(403);
    node.call(&team, "DELETE /kv/shop/_quota", "").await.expect(403);
    node.as_root("PUT /kv/shop-other", text("d", 50_000)).await.expect(201);

    node.call(&team, "DELETE /kv/shop/state", "").await.expect(204);
    node.call(&team, "DELETE /kv/shop/state/_history", "").await.expect(200);
    node.call(&team, "PUT /kv/shop/state", text("d", 30_000)).await.expect(201);
    node.stop().await;
}

#[tokio::test]
async fn no_way_of_writing_passes_a_limit_of_keys() {
    let (node, team) = limited(json!({ "max_keys": 3 })).await;
    node.call(&team, "PUT /kv/shop/a", "1").await.expect(201);
    let items = ["shop/x", "shop/y", "shop/z"].map(put);
    let atomic = json!({ "atomic": true, "items": items }).to_string();
    node.call(&team, "POST /kv/_batch", atomic).await.assert_problem(
        409,
        "quota-exceeded",
        "1 of 3 keys, and the writes in progress need 3 more",
    );
    let each = node
        .call(&team, "POST /kv/_batch?dry_run", json!({ "items": items }).to_string())
        .await
        .json();
    assert_eq!([1, 2].map(|at| &each["items"][at]["status"]), [204, 409]);

    let lines: Vec<_> = (0..50).map(|number| format!("PUT /kv/shop/{number}")).collect();
    join_all(lines.iter().map(|line| node.call(&team, line, "1"))).await;
    assert_eq!(quota(&node).await["keys"], 3);
    for (line, body) in [
        ("PUT /kv/shop", "1"),
        ("PUT /v1/kv/shop/b", "1"),
        ("POST /kv/_copy", r#"{"from":"shop/a","to":"shop/b"}"#),
    ] {
        assert!(
            node.call(&team, line, body).await.expect(409).text().contains("shop has 3 of 3 keys"),
            "{line}"
        );
    }
    node.call(&team, "PUT /kv/shop/a", "2").await.expect(200);
    let renaming =
        json!({ "atomic": true, "items": [put("shop/b"), { "op": "delete", "key": "shop/a" }] });
    node.call(&team, "POST /kv/_batch", renaming.to_string()).await.expect(200);
    node.stop().await;
}

#[tokio::test]
async fn an_expired_value_leaves_room_for_another_key() {
    let (node, team) = limited(json!({ "max_keys": 1 })).await;
    node.call(&team, "PUT /kv/shop/a?ttl=10s", "1").await.expect(201);
    node.call(&team, "PUT /kv/shop/b", "1").await.expect(409);
    node.advance(Duration::from_secs(11));
    until("the expiry is counted", async || {
        node.call(&team, "PUT /kv/shop/b", "1").await.status == 201
    })
    .await;
    node.stop().await;
}

#[tokio::test]
async fn a_deployment_is_taken_back_beyond_a_quota_but_not_in_an_endless_loop() {
    let (node, team) = limited(json!({ "max_keys": 1 })).await;
    let deploy = async |request: Value| {
        node.call(&team, "POST /kv/shop/_deployments", request.to_string()).await
    };
    node.as_root("PUT /kv/shop/_retention", r#"{"period":"1d"}"#).await.expect(204);
    deploy(json!({ "id": "d-1", "items": [put("shop/a")] })).await.expect(201);
    let items = json!([put("shop/b"), { "op": "delete", "key": "shop/a" }]);
    deploy(json!({ "id": "d-2", "previous": "d-1", "items": items })).await.expect(201);
    node.as_root("PUT /kv/_quota", r#"{"max_bytes":0,"max_keys":0}"#).await.expect(204);
    deploy(json!({ "id": "d-3", "previous": "d-2", "items": [put("shop/b")] }))
        .await
        .assert_kind(409, "quota-exceeded");
    deploy(json!({ "id": "d-4", "previous": "d-2", "undo": "d-2" })).await.expect(201);
    for number in 5..=15 {
        let [id, previous, restore] =
            [number, number - 1, 1 + number % 2].map(|number| format!("d-{number}"));
        let answer = deploy(json!({ "id": id, "previous": previous, "restore": restore })).await;
        if number < 15 {
            answer.expect(201);
        } else {
            answer.assert_kind(409, "quota-exceeded");
        }
    }
    node.call(&team, "DELETE /kv/shop/a", "").await.expect(204);
    node.stop().await;
}

#[tokio::test]
async fn usage_has_the_largest_children_and_nothing_that_is_hidden() {
    let (node, _) = limited(json!({ "max_keys": 9 })).await;
    for (key, bytes) in [
        ("shop", 1),
        ("shop/a/1", 1_000),
        ("shop/a/2", 1_000),
        ("shop/a-b", 3_000),
        ("shop/a-b", 1),
        ("shop/pin", 4),
        ("shop/pin", 5),
        ("blog", 1),
    ] {
        assert!(
            node.as_root(&format!("PUT /kv/{key}"), text("x", bytes)).await.status.is_success()
        );
    }
    node.set("shop/pin", json!({ "mode": "cdwr--------" })).await;
    let all = node.as_root("GET /kv/shop/_usage?limit=2", "").await.json();
    let number = |usage: &Value, name: &str| usage[name].as_u64().unwrap();
    let rounded = |it: &Value| {
        json!([
            it["prefix"],
            it["keys"],
            number(it, "bytes") / 1_000,
            number(it, "history_bytes") / 1_000
        ])
    };
    let children: Value = all["children"].as_array().unwrap().iter().map(rounded).collect();
    assert_eq!(children, json!([["shop/a-b", 1, 0, 3], ["shop/a", 2, 2, 0]]));
    assert_eq!([&all["total"]["keys"], &all["omitted"]], [5, 1]);
    assert_eq!(
        quota(&node).await["bytes"],
        number(&all["total"], "bytes") + number(&all["total"], "history_bytes")
    );

    let reader = node.user("reader", &["read:shop"]).await;
    for line in ["GET /kv/_usage", "GET /kv/shop/_usage"] {
        let shown = node.call(&reader, line, "").await;
        assert_eq!(shown.json()["total"]["keys"], 4);
        assert!(
            ["pin", "blog", "_system"].iter().all(|name| !shown.text().contains(name)),
            "{}",
            shown.text()
        );
    }
    node.call(&reader, "GET /kv/blog/_usage", "").await.expect(403);
    node.stop().await;
}

#[tokio::test]
async fn rules_neither_name_nor_count_hidden_keys_for_readers() {
    let (node, team) = limited(json!({ "max_keys": 9 })).await;
    for key in ["shop/open", "shop/hr/layoffs/plan"] {
        node.as_root(&format!("PUT /kv/{key}"), "1").await.expect(201);
    }
    node.set("shop/hr", json!({ "mode": "cdwr--------" })).await;
    let (reader, admin) =
        (node.user("reader", &["read"]).await, node.user("admin", &["admin:*"]).await);
    for (rule, list, body) in [
        ("_quota", "_quota", r#"{"max_keys":5}"#),
        ("_retention", "_retention", r#"{"period":"1d"}"#),
        ("_schema", "_schemas", "{}"),
    ] {
        let set = node.as_root(&format!("PUT /kv/shop/hr/layoffs/{rule}"), body).await;
        assert!(set.status.is_success());
        for line in [format!("GET /kv/{list}"), format!("GET /kv/shop/hr/layoffs/{list}")] {
            assert!(node.as_root(&line, "").await.text().contains("layoffs"), "{line}");
            let shown = node.call(&reader, &line, "").await.expect(200);
            assert!(!shown.text().contains("layoffs"), "{line}");
        }
    }
    node.call(&reader, "GET /kv/shop/hr/layoffs/_schema", "").await.expect(404);
    for (token, keys) in [(&reader, 1), (&team, 2), (&admin, 2)] {
        let listed = node.call(token, "GET /kv/_quota", "").await.expect(200);
        assert_eq!(listed.json()["items"][0]["keys"], keys);
    }
    let writer = node.user("writer", &["write"]).await;
    node.call(&writer, "GET /kv/_quota", "").await.assert_kind(403, "scope-missing");
    node.stop().await;
}

#[tokio::test]
async fn a_full_disk_names_the_largest_prefix_and_what_keeps_its_history() {
    let node = crate::harness::TestNode::with(|settings| settings.compression_enabled = false);
    node.put("/kv/blog/a", text("a", 2_000)).await.expect(201);
    node.put("/kv/shop/a", text("a", 10_240)).await.expect(201);
    node.delete("/kv/shop/a").await.expect(204);
    let free = node.running.node.database().store().disk_space().unwrap().free;
    let reserve = format!("{}KiB", (free + free / 2) >> 10).parse().unwrap();
    let node = node.stop().await.with(|settings| settings.disk_reserve = reserve).start();
    until("the problem names both", async || {
        node.running.node.problems().await.to_api().iter().any(|problem| {
            problem.cause.contains("is shop, with 0 B of values and 10.")
                && problem.next_step.contains("kvs retention")
        })
    })
    .await;
    node.stop().await;
}
