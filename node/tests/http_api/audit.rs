//! The routes of the tamper-evident log.

use kvs_core::audit::tree::{Hash, leaf_hash, verify_consistency, verify_inclusion};
use kvs_storage::audit_log::{bytes_of, from_hex};
use serde_json::Value;

use crate::harness::TestNode;
use crate::wait;

/// Waits for a signed head that covers at least `size` entries.
async fn signed_head(node: &TestNode, size: u64) -> Value {
    let signed = async || {
        let answer = node.get("/api/audit/head").await;
        let head = (answer.status == 200).then(|| answer.json());
        head.filter(|head| head["size"].as_u64() >= Some(size))
    };
    wait::until("the head is signed", signed).await
}

fn hash(value: &Value) -> Hash {
    from_hex(value.as_str().unwrap()).unwrap()
}

fn hashes(value: &Value) -> Vec<Hash> {
    value.as_array().unwrap().iter().map(hash).collect()
}

#[tokio::test]
async fn each_entry_has_an_inclusion_proof() {
    let node = TestNode::start();
    for at in 0..5 {
        node.put(&format!("/kv/k/{at}"), "1").await.expect(201);
    }
    node.delete("/kv/k/3").await.expect(204);
    signed_head(&node, 8).await;
    let page = node.get("/api/audit?proofs").await.expect(200).json();
    let (head, entries) = (&page["head"], page["entries"].as_array().unwrap());
    let size = head["size"].as_u64().unwrap();
    assert_eq!(entries.len() as u64, size);
    for entry in entries {
        let bytes = bytes_of(entry["bytes"].as_str().unwrap()).unwrap();
        let leaf = hash(&entry["hash"]);
        assert_eq!(leaf_hash(&bytes), leaf);
        let sequence = entry["sequence"].as_u64().unwrap();
        let proof = hashes(&entry["proof"]);
        verify_inclusion(&leaf, sequence, size, &hash(&head["root"]), &proof).unwrap();
    }
    let events: Vec<&str> = entries.iter().map(|entry| entry["event"].as_str().unwrap()).collect();
    // The first write is the node's record as a member of its cluster.
    assert_eq!(events[..2], ["started", "write"]);
    assert_eq!(events[2..], ["write", "write", "write", "write", "write", "delete"]);
    assert_eq!(entries[1]["subject"], "node");
    assert_eq!(entries[2]["subject"], "anonymous");
    assert!(!page.to_string().contains("k/3"), "the page contains a key");
}

#[tokio::test]
async fn a_consistency_proof_links_an_earlier_head_to_the_current_one() {
    let node = TestNode::start();
    node.put("/kv/a", "1").await.expect(201);
    let old = signed_head(&node, 3).await;
    node.put("/kv/a", "2").await.expect(200);
    signed_head(&node, 4).await;
    let path = format!("/api/audit/head?since={}", old["size"]);
    let new = node.get(&path).await.expect(200).json();
    let (from, to) = (old["size"].as_u64().unwrap(), new["size"].as_u64().unwrap());
    let proof = hashes(&new["proof"]);
    verify_consistency(from, &hash(&old["root"]), to, &hash(&new["root"]), &proof).unwrap();
    assert_eq!(old["key"], new["key"]);
    let more = format!("/api/audit/head?since={}", to + 1);
    node.get(&more).await.assert_problem(400, "query-malformed", "since");
}

#[tokio::test]
async fn entries_are_paginated_and_filtered_by_key() {
    let node = TestNode::start();
    for _ in 0..4 {
        node.put("/kv/a", "1").await;
        node.put("/kv/b", "1").await;
    }
    signed_head(&node, 10).await;
    let page = node.get("/api/audit?limit=5").await.expect(200).json();
    assert_eq!((page["entries"].as_array().unwrap().len(), &page["next"]), (5, &5.into()));
    let page = node.get("/api/audit?from=5&limit=1000").await.expect(200).json();
    assert_eq!((page["entries"].as_array().unwrap().len(), &page["next"]), (5, &Value::Null));
    let page = node.get("/api/audit?key=a").await.expect(200).json();
    let sequences =
        page["entries"].as_array().unwrap().iter().map(|entry| entry["sequence"].as_u64());
    assert_eq!(sequences.collect::<Vec<_>>(), [Some(2), Some(4), Some(6), Some(8)]);
    let page = node.get("/api/audit?key=c").await.expect(200).json();
    assert_eq!(page["entries"].as_array().unwrap().len(), 0);
    let page = node.get("/api/audit?from=9007199254740991").await.expect(200).json();
    assert_eq!(page["entries"].as_array().unwrap().len(), 0);
    for (query, name) in [
        ("from=9007199254740992", "from"),
        ("from=-1", "from"),
        ("limit=0", "limit"),
        ("limit=1001", "limit"),
        ("proofs=maybe", "proofs"),
        ("other=1", "other"),
    ] {
        let refused = node.get(&format!("/api/audit?{query}")).await;
        refused.assert_problem(400, "query-malformed", name);
    }
    let own = format!("/api/audit?node={}", page["head"]["node"].as_str().unwrap());
    assert_eq!(node.get(&own).await.expect(200).json()["members"].as_object().unwrap().len(), 1);
    node.get("/api/audit?node=other").await.assert_problem(404, "member-unknown", "other");
    node.get("/api/audit?key=_x").await.assert_problem(400, "key-malformed", "_");
}

#[tokio::test]
async fn without_auth_the_log_is_readable_only_from_the_same_machine() {
    let node = TestNode::start();
    signed_head(&node, 2).await;
    let metrics = node.get("/metrics").await.expect(200).text();
    for line in ["kvs_audit_entries 2", "kvs_audit_dropped_total 0", "kvs_audit_tampered 0"] {
        assert!(metrics.contains(line), "{line} in {metrics}");
    }
    let remote = node.client_at("10.0.0.7");
    for path in ["/api/audit", "/api/audit/head"] {
        remote.get(path).await.assert_problem(403, "not-here", "only from the machine");
    }
    signed_head(&node, 3).await;
    let page = node.get("/api/audit?from=2").await.expect(200).json();
    let denied = &page["entries"][0];
    assert_eq!(
        (&denied["event"], &denied["subject"]),
        (&"login-failures".into(), &"address:10.0.0.7".into())
    );
    let off = TestNode::with(|settings| settings.tamper_logging_enabled = false);
    off.get("/api/audit").await.assert_problem(
        404,
        "switched-off",
        "tamper_logging_enabled is off",
    );
    assert!(!off.get("/metrics").await.text().contains("kvs_audit"));
}

#[tokio::test]
async fn a_list_begins_after_the_entries_that_were_deleted() {
    let node = TestNode::with(|settings| {
        settings.audit_segment = 256;
        settings.audit_max_size = Some(kvs_config::Size::kib(64));
        settings.limits.scan_keys = 100;
    });
    let items = vec![serde_json::json!({ "op": "put", "key": "hot", "value": 1 }); 800];
    let batch = serde_json::json!({ "items": items }).to_string();
    node.call("POST /kv/_batch", &[], batch).await.expect(200);
    signed_head(&node, 802).await;
    let line = "kvs_audit_deleted_entries 256";
    wait::until(line, async || node.get("/metrics").await.text().contains(line)).await;
    let page = node.get("/api/audit?limit=1&proofs").await.expect(200).json();
    assert_eq!([&page["entries"][0]["sequence"], &page["absent"]], [256, 256]);
    node.get("/api/audit/head?since=7").await.assert_problem(404, "archive-absent", "entry 6");
}
