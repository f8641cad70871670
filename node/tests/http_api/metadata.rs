use serde_json::{Value, json};

use crate::harness::{Response, START, TestNode};

const OWNER: &str = "00000000-0000-0000-0000-000000000001";
const GROUP: &str = "00000000-0000-0000-0000-000000000002";

async fn patch(node: &TestNode, key: &str, body: Value) -> Response {
    node.call(&format!("PATCH /kv/{key}/_metadata"), &[], body.to_string()).await
}

#[tokio::test]
async fn a_key_without_metadata_has_the_defaults() {
    let node = TestNode::start();
    let uuid = node.put("/kv/a/b?ttl=1h", "1").await.uuid();
    let read = node.get("/kv/a/b/_metadata").await.expect(200);
    assert_eq!(
        read.json(),
        json!({
            "owner": null, "group": null, "mode": {"text": "cdwr--wr---r", "bits": 0xF31},
            "ttl": null, "created": START, "updated": START, "expires": START + 3_600_000,
            "uuid": uuid, "governed_by": null, "acks": null,
        })
    );
    assert_eq!(read.header("etag"), "");
}

#[tokio::test]
async fn metadata_of_a_prefix_applies_to_the_keys_below() {
    let node = TestNode::start();
    let set =
        patch(&node, "a", json!({"owner": OWNER, "group": GROUP, "mode": 0xFFF, "ttl": "90m"}));
    let set = set.await.expect(200);
    assert_ne!(set.header("etag"), "");
    assert_eq!(set.json()["governed_by"], "a");
    assert_eq!(set.json()["uuid"], json!(null));
    for key in ["a", "a/b/c"] {
        let read = node.get(&format!("/kv/{key}/_metadata")).await.expect(200).json();
        assert_eq!(read["owner"], OWNER);
        assert_eq!(read["group"], GROUP);
        assert_eq!(read["mode"], json!({"text": "cdwrcdwrcdwr", "bits": 0xFFF}));
        assert_eq!(read["ttl"], "90m");
        assert_eq!(read["governed_by"], "a");
    }
    node.get("/kv/ab/_metadata").await.assert_problem(404, "key-absent", "never written");
}

#[tokio::test]
async fn a_patch_changes_given_fields_and_a_put_replaces_all() {
    let node = TestNode::start();
    patch(&node, "a", json!({"owner": OWNER, "mode": "cdwr--------"})).await.expect(200);
    let patched = patch(&node, "a", json!({"owner": null, "ttl": "1h"})).await.json();
    assert_eq!(patched["owner"], json!(null));
    assert_eq!(patched["mode"]["text"], "cdwr--------");
    assert_eq!(patched["ttl"], "1h");
    let put = node.put("/kv/a/_metadata", json!({"group": GROUP}).to_string()).await.json();
    assert_eq!((&put["group"], &put["ttl"]), (&json!(GROUP), &json!(null)));
    assert_eq!(put["mode"]["text"], "cdwr--wr---r");
}

#[tokio::test]
async fn the_first_patch_of_a_key_changes_none_of_the_other_fields_that_it_inherited() {
    let node = TestNode::start();
    let all = json!({"owner": OWNER, "group": GROUP, "mode": 0xF00, "ttl": "1h", "acks": 1});
    patch(&node, "a", all).await.expect(200);
    let fields = |of: Response| {
        let of = of.expect(200).json();
        json!([
            of["governed_by"],
            of["owner"],
            of["group"],
            of["mode"]["bits"],
            of["ttl"],
            of["acks"]
        ])
    };
    let ttl = patch(&node, "a/ttl", json!({"ttl": "2h"})).await;
    assert_eq!(fields(ttl), json!(["a/ttl", OWNER, GROUP, 0xF00, "2h", "1"]));
    let mode = patch(&node, "a/mode", json!({"mode": 0xF10})).await;
    assert_eq!(fields(mode), json!(["a/mode", null, null, 0xF10, "1h", "1"]));
    let nothing = patch(&node, "a/nothing", json!({"group": null})).await;
    assert_eq!(fields(nothing), json!(["a", OWNER, GROUP, 0xF00, "1h", "1"]));
    let put = node.put("/kv/a/put/_metadata", json!({"ttl": "2h"}).to_string()).await;
    assert_eq!(fields(put), json!(["a/put", null, null, 0xF31, "2h", null]));
}

#[tokio::test]
async fn metadata_without_fields_is_deleted() {
    let node = TestNode::start();
    patch(&node, "a", json!({"ttl": "1h"})).await.expect(200);
    let cleared = patch(&node, "a", json!({"ttl": null})).await.expect(200);
    assert_eq!(cleared.json()["governed_by"], json!(null));
    assert_eq!(cleared.header("etag"), "");
    node.get("/kv/a/_metadata").await.assert_problem(404, "key-absent", "never written");
    node.put("/kv/a/_metadata", "{}").await.expect(200);
    patch(&node, "a", json!({})).await.expect(200);
}

#[tokio::test]
async fn values_and_metadata_are_independent() {
    let node = TestNode::start();
    node.put("/kv/a", "1").await;
    patch(&node, "a", json!({"mode": 1})).await.expect(200);
    node.put("/kv/a", "2").await.expect(200);
    assert_eq!(node.get("/kv/a/_metadata").await.json()["mode"]["bits"], 1);
    assert_eq!(node.get("/kv/a").await.json()["data"], 2);
}

#[tokio::test]
async fn conditions_apply_to_the_version_of_the_metadata() {
    let node = TestNode::start();
    let value = node.put("/kv/a", "1").await;
    let change = async |name, tag: &str| {
        node.call("PATCH /kv/a/_metadata", &[(name, tag)], "{\"mode\":1}").await
    };
    change("if-match", "*").await.assert_problem(412, "condition-failed", "absent");
    let first = change("if-none-match", "*").await.expect(200);
    change("if-match", value.header("etag")).await.assert_problem(
        412,
        "condition-failed",
        "current",
    );
    let second = change("if-match", first.header("etag")).await.expect(200);
    change("if-match", first.header("etag")).await.assert_problem(
        412,
        "condition-failed",
        "current",
    );
    assert_eq!(node.get("/kv/a/_metadata").await.header("etag"), second.header("etag"));
}

#[tokio::test]
async fn invalid_fields_are_refused() {
    let node = TestNode::start();
    for (body, detail) in [
        (json!({"owner": "x"}), "owner: UUID parsing failed"),
        (json!({"group": 5}), "group: invalid type"),
        (json!({"mode": 4096}), "4096"),
        (json!({"mode": 70_000}), "mode: a mode is text like"),
        (json!({"mode": "rwx"}), "mode: mode \"rwx\" is malformed"),
        (json!({"mode": null}), "a mode is text like"),
        (json!({"ttl": "999ms"}), "ttl: 999ms is too short: the least is 1s"),
        (json!({"ttl": "soon"}), "ttl: soon is not a duration"),
        (json!({"acks": [2]}), "acks: invalid type"),
        (json!({"acks": "most"}), "acks: must be a number of nodes from 1 to 255"),
        (json!({"colour": 1}), "unknown field `colour`"),
        (json!([]), "invalid type: sequence, expected an object"),
    ] {
        for method in ["PATCH", "PUT"] {
            let line = format!("{method} /kv/a/_metadata");
            let refused = node.call(&line, &[], body.to_string()).await;
            refused.assert_problem(422, "content-wrong", detail);
        }
    }
    patch(&node, "a", json!({"mode": 4095, "ttl": "1s"})).await.expect(200);
    node.put("/kv/a/_metadata", "{").await.assert_problem(400, "json-malformed", "EOF");
    let text = [("content-type", "text/plain")];
    let refused = node.call("PUT /kv/a/_metadata", &text, "{}").await;
    refused.assert_problem(415, "content-type-not-taken", "text/plain");
    node.get("/kv/_metadata").await.assert_problem(400, "key-malformed", "the key is empty");
}

#[tokio::test]
async fn a_prefix_says_on_how_many_nodes_its_writes_must_be() {
    let node = TestNode::start();
    let set = patch(&node, "a", json!({"acks": 2})).await.expect(200);
    assert_eq!(set.json()["acks"], "2");
    let refused = node.put("/kv/a/b", "1").await;
    refused.assert_problem(503, "too-few-nodes", "1");
    let batch = json!({"items": [{"op": "put", "key": "c", "value": 1}, {"op": "put", "key": "a/b", "value": 1}]});
    let batch = node.call("POST /kv/_batch", &[], batch.to_string()).await;
    batch.assert_problem(503, "too-few-nodes", "1");
    node.get("/kv/c").await.assert_problem(404, "key-absent", "never written");
    node.put("/kv/c", "1").await.expect(201);
    assert_eq!(node.put("/kv/a/b?acks=1", "1").await.expect(201).header("kvs-acks"), "1");
    node.call("DELETE /kv/a/b", &[], "").await.assert_problem(503, "too-few-nodes", "1");
    let reads = json!({"items": [{"op": "get", "key": "a/b"}]});
    node.call("POST /kv/_batch?acks=2", &[], reads.to_string()).await.expect(200);
    let json = [("content-type", "application/json")];
    let refused = node.call("PATCH /kv/a/_metadata?acks=2", &json, "{}").await;
    refused.assert_problem(503, "too-few-nodes", "1");
    patch(&node, "a", json!({"acks": "majority"})).await.expect(200);
    assert_eq!(node.put("/kv/a/b", "2").await.expect(200).header("kvs-acks"), "1");
    patch(&node, "a", json!({"acks": null})).await.expect(200);
    assert_eq!(node.put("/kv/a/b", "3").await.expect(200).header("kvs-acks"), "");
}

#[tokio::test]
async fn the_default_for_sites_applies_until_a_write_overrides_it() {
    let node = TestNode::start();
    assert_eq!(patch(&node, "a", json!({"sites": 2})).await.expect(200).json()["sites"], "2");
    for path in ["/kv/a/b", "/kv/a/b?acks=1", "/kv/other?sites=2"] {
        node.put(path, "1").await.assert_problem(503, "too-few-sites", "nothing was written");
    }
    assert_eq!(node.put("/kv/a/b?sites=1", "1").await.expect(201).header("kvs-sites"), "1");
    for wrong in ["0", "256", "all"] {
        let refused = node.put(&format!("/kv/a/b?sites={wrong}"), "1").await;
        refused.assert_problem(400, "query-malformed", "from 1 to 255");
        patch(&node, "a", json!({"sites": wrong})).await.expect(422);
    }
    patch(&node, "a", json!({"sites": null})).await.expect(200);
    assert_eq!(node.put("/kv/a/b", "2").await.expect(200).header("kvs-sites"), "");
}
