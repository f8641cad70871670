//! Deployments on one node: their records, undoing and restoring.

use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::{Response, TestNode};

const DAY: Duration = Duration::from_hours(24);

/// Puts for an object of keys below `shop`, and deletes for those that are `null`.
pub(crate) fn items(changes: &Value) -> Value {
    let item = |(key, value): (&String, &Value)| match value {
        Value::Null => json!({ "op": "delete", "key": format!("shop/{key}") }),
        value => json!({ "op": "put", "key": format!("shop/{key}"), "value": value }),
    };
    changes.as_object().unwrap().iter().map(item).collect()
}

async fn post(node: &TestNode, path: &str, body: &Value) -> Response {
    node.call(&format!("POST /kv/{path}"), &[], body.to_string()).await
}

/// Sends a request that names the current deployment as the previous one.
async fn next(node: &TestNode, query: &str, mut body: Value) -> Response {
    body["previous"] = node.get("/kv/shop/_delivery").await.json()["current"].clone();
    post(node, &format!("shop/_deployments{query}"), &body).await
}

async fn deploy(node: &TestNode, id: &str, changes: Value) -> Value {
    let body = json!({ "id": id, "commit": format!("of-{id}"), "items": items(&changes) });
    next(node, "", body).await.expect(201).json()
}

async fn content(node: &TestNode) -> Value {
    let tree = node.get("/kv/shop/_tree").await.json();
    let member =
        |item: &Value| (item["key"].as_str().unwrap().replace("shop/", ""), item["data"].clone());
    Value::Object(tree["items"].as_array().unwrap().iter().map(member).collect())
}

async fn listed(node: &TestNode, path: &str) -> Vec<String> {
    let page = node.get(path).await.expect(200).json();
    let line = |item: &Value| format!("{} {}", item["id"], item["state"]).replace('"', "");
    page["items"].as_array().unwrap().iter().map(line).collect()
}

#[tokio::test]
async fn a_deployment_is_listed_with_its_changes_and_survives_a_restart() {
    let node = TestNode::start();
    deploy(&node, "d-1", json!({ "a": 1, "b": 1 })).await;
    let second = deploy(&node, "d-2", json!({ "a": 2, "b": null, "c": 3, "never": null })).await;
    assert_eq!([&second["created"], &second["changed"], &second["deleted"]], [1, 1, 1]);
    assert_eq!((&second["previous"], &second["current"]), (&json!("d-1"), &json!(true)));
    let node = node.stop().await.start();
    assert_eq!(content(&node).await, json!({ "a": 2, "c": 3 }));
    for path in ["/kv/_deployments", "/kv/shop/_deployments", "/kv/shop/a/_deployments"] {
        assert_eq!(listed(&node, path).await, ["d-2 applied", "d-1 applied"]);
    }
    assert_eq!(listed(&node, "/kv/_deployments?current").await, ["d-2 applied"]);
    assert!(listed(&node, "/kv/shops/_deployments").await.is_empty());
    let after = node.get("/kv/_deployments?limit=1").await.json()["next"].clone();
    let rest = format!("/kv/_deployments?limit=1&after={}", after.as_str().unwrap());
    assert_eq!(listed(&node, &rest).await, ["d-1 applied"]);
    let details = node.get("/kv/shop/_deployment").await.json();
    assert_eq!(details["deployment"], second);
    let line = |change: &Value| {
        json!([change["key"], change["action"], change["before"]["data"], change["after"]["data"]])
    };
    let changes: Value = details["changes"].as_array().unwrap().iter().map(line).collect();
    let expected = json!([
        ["shop/a", "change", 1, 2],
        ["shop/b", "delete", 1, null],
        ["shop/c", "create", null, 3]
    ]);
    assert_eq!(changes, expected);
    node.get("/kv/shop/_deployment?id=d-9").await.assert_kind(404, "deployment-absent");
}

#[tokio::test]
async fn a_repeated_deployment_that_too_few_nodes_have_is_only_accepted() {
    let node = TestNode::start();
    let body = json!({ "id": "d-1", "items": items(&json!({ "a": 1 })) });
    post(&node, "shop/_deployments", &body).await.expect(201);
    for query in ["acks=2", "sites=2"] {
        post(&node, &format!("shop/_deployments?{query}"), &body).await.expect(202);
    }
    node.call("PUT /kv/shop/a/_metadata", &[], r#"{"acks":2}"#).await.expect(200);
    let repeated = post(&node, "shop/_deployments", &body).await.expect(202);
    assert_eq!(repeated.header("kvs-acks"), "1");
}

#[tokio::test]
async fn a_refused_deployment_writes_neither_keys_nor_records() {
    let node = TestNode::start();
    node.put("/kv/shop/port/_schema", r#"{"maximum":9}"#).await.expect(200);
    let body = json!({ "id": "d-1", "items": items(&json!({ "host": "new", "port": 10 })) });
    let preview = next(&node, "?dry_run", body.clone()).await.expect(200).json();
    assert_eq!(preview["refusals"][0]["key"], "shop/port");
    next(&node, "", body).await.assert_kind(422, "schema-violated");
    let outside = json!({ "id": "d-1", "items": [{ "op": "delete", "key": "shop_v2" }] });
    next(&node, "", outside).await.assert_kind(422, "content-wrong");
    for wrong in
        [json!({ "id": "a/b" }), json!({ "id": "d", "undo": "x", "restore": "x" }), json!({})]
    {
        next(&node, "", wrong).await.assert_kind(422, "content-wrong");
    }
    let at_root = post(&node, "_deployments", &json!({ "id": "d-1" })).await.expect(405);
    assert_eq!(at_root.header("allow"), "GET, HEAD");
    assert_eq!(content(&node).await, json!({}));
    assert!(listed(&node, "/kv/_deployments").await.is_empty());
}

#[tokio::test]
async fn of_two_jobs_that_race_on_one_node_only_one_is_written() {
    let node = TestNode::start();
    let mut previous = Value::Null;
    for round in 0..20 {
        let [one, other] = ["a", "b"].map(|key| {
            let id = format!("{key}-{round}");
            json!({ "id": id, "previous": previous, "items": items(&json!({ key: round })) })
        });
        let path = "shop/_deployments";
        let mut responses =
            <[_; 2]>::from(tokio::join!(post(&node, path, &one), post(&node, path, &other)));
        responses.sort_by_key(|response| response.status);
        responses[1].assert_kind(409, "deployment-overtaken");
        previous = responses[0].json()["id"].clone();
        let values = content(&node).await;
        assert_eq!(
            values.as_object().unwrap().values().filter(|value| **value == round).count(),
            1
        );
    }
}

#[tokio::test]
async fn a_repeated_request_is_written_once_and_another_one_cannot_take_its_id() {
    let node = TestNode::start();
    let body = json!({ "id": "d-1", "items": items(&json!({ "a": 1 })) });
    let first = post(&node, "shop/_deployments", &body).await.expect(201).json();
    node.put("/kv/shop/a", "2").await;
    assert_eq!(post(&node, "shop/_deployments", &body).await.expect(200).json(), first);
    let other = json!({ "id": "d-1", "items": items(&json!({ "a": 3 })) });
    next(&node, "", other).await.assert_problem(
        422,
        "content-wrong",
        "another deployment has the id d-1",
    );
    assert_eq!(content(&node).await, json!({ "a": 2 }));
}

#[tokio::test]
async fn prefixes_do_not_nest_until_one_is_released() {
    let node = TestNode::start();
    let body = json!({ "id": "d-1" });
    post(&node, "shop/main/_deployments", &body).await.expect(201);
    for prefix in ["shop", "shop/main/cart"] {
        post(&node, &format!("{prefix}/_deployments"), &body)
            .await
            .assert_kind(409, "prefix-managed");
    }
    post(&node, "shop/main_v2/_deployments", &body).await.expect(201);
    node.delete("/kv/shop/main/_deployment").await.expect(200);
    node.delete("/kv/shop/main/_deployment").await.assert_kind(404, "deployment-absent");
    post(&node, "shop/main/cart/_deployments", &body).await.expect(201);
    assert_eq!(listed(&node, "/kv/shop/main/_deployments").await.len(), 2);
}

#[tokio::test]
async fn deployments_are_undone_in_reverse_order() {
    let node = TestNode::start();
    deploy(&node, "d-1", json!({ "a": 1, "b": 1 })).await;
    deploy(&node, "d-2", json!({ "a": 2, "b": null, "c": 2 })).await;
    deploy(&node, "d-3", json!({ "a": 3 })).await;
    next(&node, "", json!({ "id": "u-2", "undo": "d-2" }))
        .await
        .assert_kind(412, "condition-failed");
    let undone = next(&node, "", json!({ "id": "u-3", "undo": "d-3" })).await.expect(201).json();
    assert_eq!((&undone["commit"], &undone["undoes"]), (&json!("of-d-2"), &json!("d-3")));
    next(&node, "", json!({ "id": "u-2", "undo": "d-2" })).await.expect(201);
    assert_eq!(content(&node).await, json!({ "a": 1, "b": 1 }));
    let states = ["u-2 applied", "u-3 applied", "d-3 undone", "d-2 undone", "d-1 applied"];
    assert_eq!(listed(&node, "/kv/shop/_deployments").await, states);
}

#[tokio::test]
async fn an_undo_writes_nothing_after_somebody_has_fixed_a_deployed_key() {
    let node = TestNode::start();
    deploy(&node, "d-1", json!({ "a": 1, "b": 1 })).await;
    let body = json!({ "id": "d-2", "checking": true, "items": items(&json!({ "a": 2, "b": 2 })) });
    assert_eq!(next(&node, "", body).await.json()["state"], "checking");
    node.put("/kv/shop/b", "7").await;
    let undo = json!({ "id": "u", "undo": "d-2" });
    let preview = next(&node, "?dry_run", undo.clone()).await.expect(200).json();
    assert_eq!(
        (&preview["changes"][0]["after"]["data"], &preview["refusals"][0]["key"]),
        (&json!(1), &json!("shop/b"))
    );
    next(&node, "", undo).await.assert_kind(412, "condition-failed");
    assert_eq!(content(&node).await, json!({ "a": 2, "b": 7 }));
    node.advance(DAY);
    let before = node.get("/kv/shop/_deployment").await.json()["deployment"]["timestamp"].clone();
    node.call("PATCH /kv/shop/_deployment?id=d-2", &[], r#"{"state":"failed"}"#).await.expect(200);
    let after = node.get("/kv/shop/_deployment").await.json()["deployment"].clone();
    assert_eq!((&after["state"], &after["timestamp"]), (&json!("failed"), &before));
}

#[tokio::test]
async fn a_restore_returns_to_the_whole_content_and_ends_drift() {
    let node = TestNode::start();
    node.put("/kv/shop/_retention", r#"{"period":"30d"}"#).await.expect(204);
    let first = deploy(&node, "d-1", json!({ "a": 1, "b": 1, "same": 1 })).await;
    for round in 2..9 {
        deploy(&node, &format!("d-{round}"), json!({ "a": round, "b": null, "c": round })).await;
    }
    let drifted = async || node.get("/kv/shop/_delivery?verify").await.json()["drifted"].clone();
    assert_eq!(drifted().await, false);
    node.put("/kv/shop/by-hand", "1").await;
    assert_eq!(drifted().await, true);
    let restored = next(&node, "", json!({ "id": "r", "restore": "d-1" })).await.expect(201).json();
    assert_eq!(content(&node).await, json!({ "a": 1, "b": 1, "same": 1 }));
    assert_eq!((&restored["hash"], &restored["commit"]), (&first["hash"], &first["commit"]));
    assert_eq!([&restored["created"], &restored["changed"], &restored["deleted"]], [1, 1, 2]);
    assert_eq!(drifted().await, false);
    let delivery = node.get("/kv/shop/_delivery?id=d-3").await.json();
    assert_eq!(
        (&delivery["nodes"][0]["delivered"], &delivery["nodes"][0]["confirmed"]),
        (&json!(true), &json!("r"))
    );
}

#[tokio::test]
async fn missing_history_refuses_the_whole_restore() {
    let node = TestNode::start();
    deploy(&node, "d-1", json!({ "a": 1, "b": 1 })).await;
    deploy(&node, "d-2", json!({ "b": 2 })).await;
    for round in 3..12 {
        deploy(&node, &format!("d-{round}"), json!({ "a": round })).await;
    }
    let refused = next(&node, "", json!({ "id": "r", "restore": "d-1" })).await;
    refused.assert_kind(409, "past-unknown");
    assert!(refused.text().contains("shop/a"), "{}", refused.text());
    assert_eq!(content(&node).await, json!({ "a": 11, "b": 2 }));
}

#[tokio::test]
async fn the_list_keeps_100_deployments_and_all_of_30_days() {
    let node = TestNode::start();
    let count = async || listed(&node, "/kv/shop/_deployments?limit=1000").await.len();
    for round in 0..105 {
        deploy(&node, &format!("d-{round}"), json!({ "a": round })).await;
    }
    assert_eq!(count().await, 105);
    node.advance(31 * DAY);
    deploy(&node, "late", json!({ "a": 0 })).await;
    assert_eq!(count().await, 101);
}

/// A program need not know of holds, and may name no `kind` or only that of an apply.
#[tokio::test]
async fn the_node_enforces_a_hold_until_a_whole_apply_lacks_its_values() {
    let node = TestNode::start();
    deploy(&node, "d-1", json!({ "cart": { "limit": 20 }, "tax": 19 })).await;
    deploy(&node, "d-2", json!({ "cart": { "limit": 0 }, "tax": null, "new": "hunter2" })).await;
    next(&node, "", json!({ "id": "d-3", "hold": true })).await.expect(422);
    let hold = next(&node, "", json!({ "id": "h", "restore": "d-1", "hold": true })).await;
    assert_eq!(hold.expect(201).json()["held"], true);
    // The hold needs no history.
    node.call("DELETE /kv/shop/new/_history", &[], "").await.expect(200);
    deploy(&node, "partial", json!({ "other": 1 })).await;
    for kind in ["announcement", "barrier"] {
        next(&node, "", json!({ "id": kind, "kind": kind })).await.expect(201);
    }
    for bad in [
        json!({ "cart": { "limit": 0, "b": 1 } }),
        json!({ "tax": null }),
        json!({ "new": "hunter2" }),
    ] {
        let request = json!({ "id": "d-3", "kind": "apply", "items": items(&bad) });
        let preview = next(&node, "?dry_run", request.clone()).await.expect(200).json();
        assert_eq!(preview["refusals"][0]["problem"]["type"], "urn:kvs:problem:held");
        let refused = next(&node, "", request).await;
        let mut problem = refused.json();
        assert!(problem.as_object_mut().unwrap().remove("request_id").is_some());
        assert_eq!((refused.status.as_u16(), &problem), (409, &preview["refusals"][0]["problem"]));
        assert!(!refused.text().contains("hunter2"));
    }
    next(&node, "", json!({ "id": "d-3", "kind": "apply" })).await.expect(201);
    deploy(&node, "d-4", json!({ "tax": null })).await;
}

#[tokio::test]
async fn a_prefix_remembers_its_holds_and_only_its_latest_other_rollbacks() {
    let node = TestNode::start();
    for at in 0..13 {
        let id = format!("d-{at}");
        deploy(&node, &id, json!({ "cart": at })).await;
        let undo = json!({ "id": format!("u-{at}"), "undo": id, "hold": at == 0 });
        next(&node, "", undo).await.expect(201);
    }
    let found = node.get("/kv/shop/_delivery?verify").await.json();
    let ids: Vec<_> =
        found["reversals"].as_array().unwrap().iter().map(|it| it["id"].clone()).collect();
    let expected: Vec<_> = (3..13).rev().chain([0]).map(|at| json!(format!("u-{at}"))).collect();
    assert_eq!(ids, expected);
}
