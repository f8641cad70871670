//! Watchers share the changes, but not their permissions.

use std::time::Duration;

use kvs_api::http::server::Server;
use kvs_core::Key;
use kvs_core::access::AccessSettings;
use kvs_storage::caller::Caller;
use reqwest::Client;
use serde_json::json;
use tokio_util::sync::CancellationToken;

use crate::access::harness::SecuredNode;
use crate::events::Events;
use crate::wait;

#[tokio::test]
async fn each_stream_gets_only_the_values_that_its_caller_may_read_now() {
    let node = SecuredNode::with(|settings| settings.port = 0).await;
    let (ann, ben) = (node.user("ann", &["read"]).await, node.user("ben", &["read:a/open"]).await);
    let running = &node.running.node;
    let server = Server::bind(running.database().settings()).unwrap();
    let url = format!("http://{}/kv/a/_changes?values&after=start", server.local_addr());
    let shutdown = CancellationToken::new();
    let serving =
        running.database().lifecycle().spawn(server.serve(running.clone(), shutdown.clone()));
    let mut streams = Vec::new();
    for token in [&node.root, &ann, &ben] {
        let mut events = Events::open(Client::new().get(&url).bearer_auth(token)).await;
        assert_eq!(events.summary().await, "caught-up");
        streams.push(events);
    }
    // Which of root, ann and ben get the value of this key.
    let mut readers = async |key: &str| {
        for key in [key, "a/open"] {
            node.as_root(&format!("PUT /kv/{key}"), "1").await;
        }
        let mut have = Vec::new();
        for events in &mut streams {
            let mut keys = Vec::new();
            while keys.last() != Some(&json!("a/open")) {
                let change = events.next().await.unwrap().json();
                keys.extend(change.get("data").map(|_| change["key"].clone()));
            }
            have.push(keys.contains(&json!(key)));
        }
        have
    };
    assert_eq!(readers("a/closed/1").await, [true, true, false]);
    node.set("a/closed", json!({ "mode": "cdwr--------" })).await;
    assert_eq!(readers("a/closed/2").await, [true, false, false]);
    node.set("a/closed", json!({ "mode": "cdwr-------r" })).await;
    assert_eq!(readers("a/closed/3").await, [true, true, false]);
    drop(streams);
    shutdown.cancel();
    serving.await.unwrap();
    node.stop().await;
}

#[tokio::test]
async fn a_waiting_page_is_refused_when_its_token_is_revoked_or_has_expired() {
    let node = SecuredNode::start().await;
    node.user("ann", &["read"]).await;
    for is_revoked in [true, false] {
        let token = node.token("ann", None).await;
        let id = node.id_of(&token).await;
        let ending = async {
            let line = "kvs_streams_open 1";
            let has_line = async || node.as_root("GET /metrics", "").await.text().contains(line);
            wait::until(line, has_line).await;
            if is_revoked {
                node.as_root(&format!("DELETE /api/tokens/{id}"), "").await.expect(204);
            } else {
                node.advance(Duration::from_hours(2));
                node.by_socket("PUT /kv/a", "1").await.expect(201);
            }
        };
        let waiting = node.call(&token, "GET /kv/_changes?after=now&wait=1m", "");
        tokio::join!(waiting, ending).0.expect(401);
    }
    node.stop().await;
}

#[tokio::test]
async fn a_token_that_expires_during_a_read_does_not_make_keys_look_absent() {
    let node = SecuredNode::start().await;
    let token = node.user("ann", &["read"]).await;
    node.as_root("PUT /kv/a", "1").await.expect(201);
    let database = node.running.node.database();
    let user = database.authenticator().authenticate(&token, database.now()).unwrap();
    let settings = AccessSettings::DEFAULT;
    let caller = Caller::of_user(user, settings);
    node.advance(Duration::from_hours(2));
    assert!(database.newest(&caller, &Key::client("a").unwrap()).await.unwrap().is_some());
    node.call(&token, "GET /kv/a", "").await.expect(401);
    node.stop().await;
}

#[tokio::test]
async fn a_stream_ends_with_the_scope_for_its_prefix_and_a_strict_one_is_then_refused() {
    let node = SecuredNode::with(|settings| settings.port = 0).await;
    let ann = node.user("ann", &["read:a/open", "read:b"]).await;
    let running = &node.running.node;
    let server = Server::bind(running.database().settings()).unwrap();
    let url = format!("http://{}/kv/_changes?after=start", server.local_addr());
    let shutdown = CancellationToken::new();
    let serving =
        running.database().lifecycle().spawn(server.serve(running.clone(), shutdown.clone()));
    let request = |query: &str, handling: &str| {
        let request = Client::new().get(format!("{url}&{query}")).bearer_auth(&ann);
        request.header("prefer", format!("handling={handling}"))
    };
    let mut events = Events::open(request("prefix=a", "strict")).await;
    assert_eq!(events.summary().await, "caught-up");
    node.as_root("PATCH /api/users/ann", r#"{"scopes":["read:b"]}"#).await.expect(200);
    assert!(events.next().await.is_none());
    let strict = request("prefix=a", "strict").header("accept", "text/event-stream");
    let refusal = strict.send().await.unwrap();
    assert_eq!(refusal.status(), 403);
    assert!(refusal.text().await.unwrap().contains("the scope read on a is missing"));
    for (query, handling) in [("prefix=a", "lenient"), ("prefix=a&prefix=b", "strict")] {
        assert_eq!(Events::open(request(query, handling)).await.summary().await, "caught-up");
    }
    shutdown.cancel();
    serving.await.unwrap();
    node.stop().await;
}
