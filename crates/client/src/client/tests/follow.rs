//! Which node a follower or a request changes to.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::BoxFuture;
use reqwest::Method;
use serde_json::json;
use wiremock::{
    Mock, MockServer, ResponseTemplate,
    matchers::{any, header, header_exists, path},
};

use super::{change, event, events, paths, problem_of_kind, server};
use crate::client::follow::listing::Listing;
use crate::client::retry::backoff;
use crate::{
    ChangesQuery, Client, Endpoint, Endpoints, ErrorClass, Follow, FollowEvent, Readiness,
    SESSION_BEHIND, SESSION_INVALID, Selection, Subscriber, SubscriberEvent, WatchUpdate,
};

const TIMEOUT: Duration = Duration::from_secs(30);

/// Nodes that a test can replace.
struct Listed(Mutex<Vec<Endpoint>>);

impl Endpoints for Listed {
    fn list(&self) -> BoxFuture<'_, Result<Vec<Endpoint>, String>> {
        Box::pin(std::future::ready(Ok(self.0.lock().expect("not poisoned").clone())))
    }
}

/// A node with one response to all requests.
async fn node(name: &str, response: ResponseTemplate) -> (MockServer, Endpoint) {
    let (server, client) = server().await;
    Mock::given(any()).respond_with(response).mount(&server).await;
    (server, Endpoint::new(name, client))
}

async fn refuse_sessions(server: &MockServer, kind: &str, status: u16) {
    let refusal = problem_of_kind(kind, status, None);
    let mock = Mock::given(header_exists("kvs-session")).respond_with(refusal);
    mock.with_priority(1).mount(server).await;
}

/// A stream that ends after a change of this key.
fn stream_of(key: &str) -> ResponseTemplate {
    events(event(&change(key, key)))
}

/// Begins at the first node, in a session.
async fn follow(first: &Endpoint, second: &Endpoint) -> Follow {
    first.client.join_session("seen");
    let client = first.client.with_failover(vec![second.clone()], TIMEOUT);
    client.follow(ChangesQuery::new([""])).await.expect("open")
}

async fn next_key(follow: &mut Follow) -> String {
    match follow.next().await {
        Ok(WatchUpdate::Change(change)) => change.key,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn another_store_is_followed_only_once_all_nodes_have_one() {
    let (own_server, own) = node("own", stream_of("own")).await;
    let (other_server, other) = node("other", stream_of("other")).await;
    refuse_sessions(&other_server, SESSION_INVALID, 400).await;
    let mut follow = follow(&own, &other).await;
    for _ in 0..3 {
        assert_eq!(next_key(&mut follow).await, "own");
    }
    assert!(paths(&other_server).await.contains(&"/kv/_changes".to_owned()));

    refuse_sessions(&own_server, SESSION_INVALID, 400).await;
    while !matches!(follow.next_event().await, FollowEvent::StoreReplaced) {}
    assert_eq!([next_key(&mut follow).await, next_key(&mut follow).await], ["own", "other"]);
    assert_eq!(own.client.session().as_deref(), Some("seen"));
}

/// Lets two minutes pass. Returns whether the store counts as replaced within the next rounds over two nodes.
async fn is_replaced_later(follow: &mut Follow) -> bool {
    tokio::time::pause();
    tokio::time::advance(Duration::from_mins(2)).await;
    tokio::time::resume();
    is_replaced(follow).await
}

async fn is_replaced(follow: &mut Follow) -> bool {
    for _ in 0..5 {
        if matches!(follow.next_event().await, FollowEvent::StoreReplaced) {
            return true;
        }
    }
    false
}

#[tokio::test]
async fn another_store_is_followed_after_a_wait_if_the_own_node_stays_dead() {
    for (status, is_dead) in [(502, true), (429, false)] {
        let (own_server, own) = node("own", stream_of("own")).await;
        let (other_server, other) = node("other", stream_of("other")).await;
        refuse_sessions(&other_server, SESSION_INVALID, 400).await;
        let mut follow = follow(&own, &other).await;
        assert_eq!(next_key(&mut follow).await, "own");

        let failing = Mock::given(any()).respond_with(ResponseTemplate::new(status));
        failing.with_priority(1).mount(&own_server).await;
        assert!(!is_replaced(&mut follow).await);
        assert_eq!(is_replaced_later(&mut follow).await, is_dead);
        if is_dead {
            assert_eq!(next_key(&mut follow).await, "other");
        }
    }
}

#[tokio::test]
async fn the_wait_for_the_own_store_begins_anew_with_each_connection() {
    let (_own_server, own) = node("own", stream_of("own")).await;
    let (other_server, other) = node("other", stream_of("other")).await;
    refuse_sessions(&other_server, SESSION_INVALID, 400).await;
    let mut follow = follow(&own, &other).await;
    assert!(!is_replaced(&mut follow).await);
    assert!(!is_replaced_later(&mut follow).await);
}

#[tokio::test]
async fn a_follower_of_a_source_waits_for_a_dead_node_without_a_limit() {
    let (_own_server, own) = node("own", ResponseTemplate::new(502)).await;
    let (other_server, other) = node("other", stream_of("other")).await;
    refuse_sessions(&other_server, SESSION_INVALID, 400).await;
    own.client.join_session("seen");
    let mut follow =
        Follow::new(Arc::new(Listed(Mutex::new(vec![own.clone(), other]))), &own.client);
    follow.watch(ChangesQuery::new([""]));
    follow.finish_start();
    assert!(!is_replaced(&mut follow).await);
    assert!(!is_replaced_later(&mut follow).await);
}

#[tokio::test]
async fn a_node_that_lacks_the_session_is_followed_only_if_it_knows_the_cursor() {
    for (status, expected) in [(200, "behind"), (409, "own")] {
        let (_own_server, own) = node("own", stream_of("own")).await;
        let (server, behind) = node("behind", ResponseTemplate::new(status)).await;
        refuse_sessions(&server, SESSION_BEHIND, 503).await;
        let stream = Mock::given(header("last-event-id", "own")).respond_with(stream_of("behind"));
        stream.with_priority(2).mount(&server).await;
        let mut follow = follow(&own, &behind).await;
        assert_eq!([next_key(&mut follow).await, next_key(&mut follow).await], ["own", expected]);
    }
}

#[tokio::test]
async fn a_node_that_is_cut_off_is_left_for_one_that_the_source_lists_later() {
    let page = json!({ "items": [], "cursor": "c", "whole": true });
    let empty = ResponseTemplate::new(200).set_body_json(page);
    let (_first, cut_off) = node("cut off", empty.clone().append_header("kvs-cut-off", "9")).await;
    let (_second, better) = node("better", empty).await;
    let source = Arc::new(Listed(Mutex::new(vec![cut_off.clone()])));
    let mut follow = Follow::new(source.clone(), &cut_off.client);
    let mut selection = Selection::default();
    selection.add_below("a");
    assert!(matches!(follow.next_event().await, FollowEvent::Connected(_)));
    follow.read_selection(Listing::of(selection, Duration::ZERO)).await.expect("read");
    assert!(follow.cut_off() >= Some(Duration::from_secs(9)));

    source.0.lock().expect("not poisoned").push(better);
    assert!(matches!(follow.next_event().await, FollowEvent::Leaving));
    let event = follow.next_event().await;
    assert!(matches!(event, FollowEvent::Connected(node) if node.name == "better"));
    assert_eq!((follow.cut_off(), follow.failures()), (None, 0));
}

#[tokio::test]
async fn a_node_that_is_cut_off_is_fitter_than_one_that_lacks_the_session() {
    let ready = ResponseTemplate::new(200);
    let (_first, empty) = node("empty", ResponseTemplate::new(503)).await;
    let (second, cut_off) = node("cut off", ready.clone().append_header("kvs-cut-off", "9")).await;
    let (third, behind) = node("behind", ready).await;
    refuse_sessions(&third, SESSION_BEHIND, 503).await;
    let results = ResponseTemplate::new(200).set_body_json(json!({ "items": [] }));
    Mock::given(path("/kv/_batch"))
        .respond_with(results.append_header("kvs-cut-off", "9"))
        .with_priority(1)
        .mount(&second)
        .await;
    let nodes = [empty, cut_off, behind];
    assert_eq!(Endpoint::fittest(&nodes, "").await, Some((Readiness::Ready, 2)));
    assert_eq!(Endpoint::fittest(&nodes, "seen").await, Some((Readiness::CutOff, 1)));
}

#[tokio::test]
async fn only_requests_about_keys_are_repeated_at_another_node() {
    let (_first, stopping) = node("stopping", problem_of_kind("not-ready", 503, None)).await;
    let (second, ready) = node("ready", ResponseTemplate::new(204)).await;
    let client = stopping.client.with_failover(vec![ready.clone()], TIMEOUT);
    let leave = async |client: &Client| {
        let result = client.call_route::<()>(Method::POST, "api/cluster/leave", &()).await;
        assert_eq!(result.expect_err("refused").status(), Some(503));
    };
    leave(&client).await;
    client.delete("a").await.expect("deleted");
    assert_eq!(client.current_node().base_url(), ready.client.base_url());
    leave(&client).await;
    assert_eq!(paths(&second).await, ["/livez", "/kv/a"]);
}

#[test]
fn attempts_to_reach_a_node_are_rarer_after_each_failure() {
    let pause = |failures| backoff(failures, 1, ErrorClass::Unavailable).expect("a pause");
    for (failures, least) in [(1, 50), (2, 100), (3, 200), (6, 1_600), (40, 1_600)] {
        assert!((least..least * 2).contains(&pause(failures).as_millis()), "{failures}");
    }
    assert_eq!(backoff(1, 2, ErrorClass::Unavailable), None);
}

#[tokio::test]
async fn a_subscriber_without_changes_learns_from_a_page_that_its_edge_is_stale() {
    for stale in [None, Some(9)] {
        let page = json!({ "items": [], "cursor": "c", "whole": true, "stale": stale });
        let (_server, edge) = node("edge", ResponseTemplate::new(200).set_body_json(page)).await;
        let mut follow = Follow::new(Arc::new(Listed(vec![edge.clone()].into())), &edge.client);
        let (mut subscriber, mut selection) = (Subscriber::without_changes(), Selection::default());
        selection.add_below("shop");
        subscriber.select(selection);
        while !matches!(subscriber.next(&mut follow).await, SubscriberEvent::Loaded) {}
        assert_eq!(subscriber.is_stale(), stale.is_some());
    }
}
