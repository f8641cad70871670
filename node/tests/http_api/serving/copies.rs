//! What a stream offers to a client that keeps a copy: the ends of changes, and reloads.

use reqwest::Client;
use serde_json::json;

use super::served::{Served, serve};
use crate::events::Events;

async fn stream(served: &Served, query: &str, preferences: &str) -> Events {
    let request = Client::new().get(served.url(&format!("/kv/a/_changes?{query}")));
    Events::open(request.header("prefer", preferences)).await
}

/// Writes these keys with one commit.
async fn put_together(served: &Served, keys: impl Iterator<Item = String>) {
    let items: Vec<_> = keys.map(|key| json!({ "op": "put", "key": key, "value": 1 })).collect();
    let request = Client::new().post(served.url("/kv/_batch"));
    let response = request.body(json!({ "items": items }).to_string()).send().await.unwrap();
    assert_eq!(response.status(), 200);
}

#[tokio::test]
async fn a_stream_settles_at_its_start_and_after_all_changes_of_a_commit() {
    let served = serve().await;
    let mut settling = stream(&served, "values", "wait=1, settle=9999").await;
    assert_eq!(settling.header("preference-applied"), Some("settle=9999"));
    assert_eq!(settling.summary().await, "settled");
    // The larger commits take several chunks.
    for count in [1, 2, 300, 1_000] {
        put_together(&served, (0..count).map(|number| format!("a/{number}"))).await;
        for number in 0..count {
            assert_eq!(settling.summary().await, format!("put a/{number}"));
        }
        let end = settling.next().await.unwrap();
        assert_eq!(
            (end.name.as_str(), end.json()),
            ("settled", json!({ "whole": true, "now": served.node.database().now().0 }))
        );
    }
    served.stop().await;
}

#[tokio::test]
async fn only_a_stream_that_asks_for_it_settles() {
    let served = serve().await;
    for preferences in ["wait=1", "settle=soon", "settle=0"] {
        let mut events = stream(&served, "", preferences).await;
        assert_eq!(events.header("preference-applied"), None);
        for key in ["a/1", "a/2"] {
            served.put(key, "1").await;
            assert_eq!(events.summary().await, format!("put {key}"));
        }
    }
    served.stop().await;
}

#[tokio::test]
async fn a_reload_lists_all_keys_and_is_applied_only_with_a_valid_cursor() {
    let served = serve().await;
    served.put("a/1", "1").await;
    let mut first = stream(&served, "after=start", "settle=10").await;
    assert_eq!(first.summary().await, "put a/1");
    let cursor = first.next().await.unwrap().id;
    let other = serve().await;
    let foreign = other.get("/kv/_changes?after=now").await.json()["cursor"].clone();
    for (cursor, applied) in
        [(cursor.as_str(), Some("reload")), (foreign.as_str().unwrap(), None), ("x", None)]
    {
        let mut events = stream(&served, "after=start", &format!("reload={cursor}")).await;
        assert_eq!(events.header("preference-applied"), applied);
        assert_eq!(events.summary().await, "put a/1");
        let end = events.next().await.unwrap();
        assert_eq!((end.name.as_str(), end.json()), ("caught-up", json!({})));
    }
    other.stop().await;
    served.stop().await;
}

#[tokio::test]
async fn a_copy_learns_that_its_cursor_is_of_another_store_and_can_refuse_that() {
    let (served, other) = (serve().await, serve().await);
    let page = other.get("/kv/_changes?after=now").await.json();
    let cursor = page["cursor"].as_str().unwrap();
    for query in ["after=start".to_owned(), format!("after={cursor}")] {
        let preferences = |store| format!("settle=10, reload={cursor}, store={store}");
        let mut events = stream(&served, &query, &preferences("any")).await;
        assert_eq!(events.header("preference-applied"), Some("settle=10, store=any"));
        assert_eq!(events.next().await.unwrap().json()["cause"], "other-store");
        for (node, status) in [(&served, 409), (&other, 200)] {
            let request = Client::new().get(node.url(&format!("/kv/a/_changes?{query}")));
            let request =
                request.header("accept", "text/event-stream").header("prefer", preferences("same"));
            assert_eq!(request.send().await.unwrap().status(), status);
        }
    }
    other.stop().await;
    served.stop().await;
}
