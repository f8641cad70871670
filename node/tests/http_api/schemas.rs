//! JSON Schemas for values.

use std::time::Duration;

use serde_json::json;

use crate::harness::{START, TestNode};
use crate::rollback::actions;

const PORT: &str = r#"{"properties":{"port":{"type":"integer"}}}"#;
const GOOD: &str = r#"{"port":80}"#;
const BAD: &str = r#"{"port":"80"}"#;
const DETAIL: &str = "a/x violates the schema of a at /port: the value is not of type";

#[tokio::test]
async fn every_route_refuses_a_violation_with_its_place_and_reason() {
    let node = TestNode::start();
    let revision = json!({ "uuid": node.put("/kv/a/x", BAD).await.uuid() }).to_string();
    node.put("/kv/b", BAD).await;
    node.advance(Duration::from_secs(1));
    node.put("/kv/a/_schema", PORT).await.expect(200);
    node.put("/kv/a/x", GOOD).await.expect(200);
    let transfer = r#"{"from":"b","to":"a/x","replace":true}"#;
    let batch = format!(r#"{{"items":[{{"op":"put","key":"a/x","value":{BAD}}}]}}"#);
    let large = json!({ "port": "8".repeat(500_000) }).to_string();
    for (line, body, status) in [
        ("PUT /kv/a/x", BAD, 422),
        ("PUT /kv/a/x", &large, 422),
        ("PATCH /kv/a/x", BAD, 422),
        ("POST /kv/a/x/_restore", &revision, 422),
        ("POST /kv/_copy", transfer, 422),
        ("POST /kv/_move", transfer, 422),
        ("PUT /v1/kv/a/x", BAD, 422),
        ("POST /kv/_batch", &batch, 200),
    ] {
        let answer = node.call(line, &[], body.to_owned()).await.expect(status).text();
        assert!(answer.contains(DETAIL), "{line}: {answer}");
    }
    node.put("/v1/kv/a/x", r#"{"port":"#).await.expect(422);
    let rollback = node.call(&format!("POST /kv/a/_rollback?to={START}"), &[], "").await;
    assert_eq!(actions(&rollback.json()), ["refused a/x"]);
    assert_eq!(node.get("/kv/a/x?raw").await.text(), GOOD);
    node.delete("/v1/kv/a/x").await.expect(200);
    node.delete("/kv/a/_schema").await.expect(204);
    node.put("/kv/a/x", BAD).await.expect(201);
}

#[tokio::test]
async fn setting_a_schema_lists_the_keys_that_violate_it_and_keeps_them() {
    let node = TestNode::start();
    for (key, value) in
        [("a/1/net", GOOD), ("a/2/net", BAD), ("a/2/other", BAD), ("a/2/net/below", BAD)]
    {
        node.put(&format!("/kv/{key}"), value).await;
    }
    let reason = r#"the value is not of type "integer""#;
    let found =
        json!([{ "key": "a/2/net", "pattern": "a/*/net", "place": "/port", "reason": reason }]);
    assert_eq!(node.put("/kv/a/*/net/_schema?dry_run", PORT).await.json()["items"], found);
    node.get("/kv/a/*/net/_schema").await.assert_problem(404, "rule-absent", "no schema");
    assert_eq!(node.put("/kv/a/*/net/_schema", PORT).await.json()["items"], found);
    assert_eq!(node.get("/kv/_violations").await.json()["items"], found);
    node.put("/kv/a/*/net/_schema", r#"{"type":1}"#).await.assert_problem(
        422,
        "content-wrong",
        "at /type",
    );
    assert_eq!(node.get("/kv/a/*/net/_schema").await.text(), PORT);
}

#[tokio::test]
async fn a_value_must_meet_all_schemas_of_its_key() {
    let node = TestNode::start();
    node.put("/kv/a/_schema", PORT).await.expect(200);
    node.put("/kv/**/x/_schema", r#"{"required":["port"]}"#).await.expect(200);
    for (value, pattern) in [(BAD, json!("a")), ("{}", json!("**/x")), (GOOD, json!(null))] {
        let result = node.call("POST /kv/a/x/_validate", &[], value).await.json();
        assert_eq!(
            (&result["schemas"], &result["violation"]["pattern"]),
            (&json!(["a", "**/x"]), &pattern)
        );
    }
    node.get("/kv/a/x").await.expect(404);
}

#[tokio::test]
async fn yaml_and_toml_are_checked_in_writes_and_among_existing_keys() {
    for (content_type, good, bad) in [
        ("application/yaml", "port: 80", "port: '80'"),
        ("application/toml", "port = 80", "port = '80'"),
    ] {
        let (node, headers) = (TestNode::start(), [("content-type", content_type)]);
        node.call("PUT /kv/a/old", &headers, bad).await.expect(201);
        node.call("PUT /kv/a/x", &headers, good).await.expect(201);
        node.put("/kv/a/_schema", PORT).await.expect(200);
        let found = node.get("/kv/_violations").await.json();
        assert_eq!(found["items"].as_array().unwrap().len(), 1, "{found}");
        assert_eq!(found["items"][0]["place"], "/port");
        node.call("PUT /kv/a/x", &headers, good).await.expect(200);
        node.call("PUT /kv/a/x", &headers, bad).await.assert_problem(
            422,
            "schema-violated",
            DETAIL,
        );
        let broken = node.call("POST /kv/a/x/_validate", &headers, format!("{good}\n]")).await;
        assert!(broken.json()["violation"]["reason"].as_str().unwrap().starts_with("line 2"));
    }
}
