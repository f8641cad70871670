//! A list that is repeated is read from memory, and still follows every change of values and permissions.

use serde_json::json;

use crate::access::harness::SecuredNode;

const KEYS: [&str; 3] = ["app/first", "app/second", "app/third"];

/// Asserts that every kind of list has these keys, before and after the node has cached it.
async fn expect_listed(node: &SecuredNode, token: &str, expected: &[&str]) {
    for path in ["/kv/app/_tree", "/kv/app/_ls", "/v1/kv/app/?recurse", "/v1/kv/app/?keys"] {
        for _ in 0..3 {
            let response = node.call(token, &format!("GET {path}"), "").await.expect(200);
            let listed = KEYS.into_iter().filter(|key| response.text().contains(key));
            assert_eq!(listed.collect::<Vec<_>>(), expected, "{path}");
        }
    }
}

#[tokio::test]
async fn a_repeated_list_follows_writes_deletes_and_modes() {
    let node = SecuredNode::start().await;
    let ann = node.user("ann", &["read"]).await;
    let [first, second, third] = KEYS;
    for key in [first, second] {
        node.as_root(&format!("PUT /kv/{key}"), "1").await.expect(201);
    }
    node.set("app", json!({ "mode": "cdwr-------r" })).await;
    expect_listed(&node, &ann, &[first, second]).await;
    node.as_root(&format!("PUT /kv/{third}"), "1").await.expect(201);
    node.as_root(&format!("DELETE /kv/{first}"), "").await.expect(204);
    expect_listed(&node, &ann, &[second, third]).await;
    node.set(third, json!({ "mode": "cdwr-------r" })).await;
    node.set("app", json!({ "mode": "cdwr--------" })).await;
    expect_listed(&node, &ann, &[third]).await;
    node.stop().await;
}
