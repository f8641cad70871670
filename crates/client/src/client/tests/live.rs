//! What a live copy requests, and what it does when its node or its runtime goes away.

use std::sync::{Barrier, LazyLock};
use std::time::Duration;

use serde::Deserialize;
use serde_json::json;
use tokio::runtime::Runtime;
use tokio::time::{sleep, timeout};
use wiremock::{
    Mock, MockServer, Request, ResponseTemplate,
    matchers::{any, header, path, query_param},
};

use super::{UUID, events, problem_of_kind, server};
use crate::{
    BindError, Client, Endpoint, Follow, FollowEvent, Selection, Subscriber, SubscriberEvent,
    VersionDigest,
};

const DEADLINE: Duration = Duration::from_secs(30);

/// A stream that ends after these events.
fn stream(text: &str) -> ResponseTemplate {
    events(text.to_owned()).append_header("preference-applied", "settle=10, reload")
}

fn put(key: &str, number: u8) -> String {
    let data = json!({ "op": "put", "key": key, "uuid": uuid::Uuid::from_u128(number.into()), "timestamp": 1,
        "origin": UUID, "expires": null, "cursor": "c", "order": number.to_string(), "data": number });
    format!("event: put\ndata: {data}\n\n")
}

fn caught_up(id: &str) -> String {
    format!("event: caught-up\nid: {id}\ndata: {{}}\n\n")
}

/// A node whose streams begin with the content, and are empty when they are resumed.
async fn node(content: &str) -> (MockServer, Client) {
    let (server, client) = server().await;
    let load = stream(&format!("{content}{}", caught_up("loaded")));
    Mock::given(query_param("after", "start")).respond_with(load).mount(&server).await;
    Mock::given(any()).respond_with(stream("")).with_priority(9).mount(&server).await;
    (server, client)
}

async fn eventually(mut condition: impl AsyncFnMut() -> bool) {
    let wait = async {
        while !condition().await {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(DEADLINE, wait).await.expect("the condition holds in time");
}

async fn preferences(server: &MockServer) -> Vec<String> {
    let requests = server.received_requests().await.expect("recorded");
    let streams = requests.iter().filter(|request| request.url.path().ends_with("_changes"));
    let headers = streams.flat_map(|request| request.headers.get_all("prefer"));
    let mut texts: Vec<_> = headers.map(|text| text.to_str().expect("text").to_owned()).collect();
    texts.dedup();
    texts
}

#[tokio::test]
async fn an_empty_copy_is_strict_once_it_has_loaded_and_reloads_from_its_cursor() {
    let (server, client) = node("").await;
    let _live = client.live("shop/").await.expect("loaded");
    eventually(async || preferences(&server).await.len() >= 4).await;
    let strict = "settle=10, handling=strict, store=same, instance, wait=1";
    let reload = format!("10, reload=loaded, digest={},", VersionDigest::of([]));
    assert_eq!(
        preferences(&server).await[..4],
        ["settle=10, instance, wait=1", strict, &strict.replace("10,", &reload), strict]
    );
}

#[tokio::test]
async fn a_digest_is_not_repeated_after_a_connection_has_begun_to_replace_the_content() {
    let (server, client) = server().await;
    let load = stream(&format!("{}event: rights\ndata: {{}}\n\n", caught_up("loaded")));
    Mock::given(any()).respond_with(load).up_to_n_times(1).mount(&server).await;
    let broken = events(String::new()).append_header("preference-applied", "settle=10");
    Mock::given(any()).respond_with(broken).mount(&server).await;
    let _live = client.live("shop").await.expect("loaded");
    let have_digests = async || -> Vec<_> {
        let reloads = preferences(&server).await.into_iter().filter(|it| it.contains("reload="));
        reloads.map(|it| it.contains("digest=")).collect()
    };
    eventually(async || have_digests().await == [true, false]).await;
}

#[tokio::test]
async fn a_copy_of_a_client_without_a_session_does_not_change_to_another_store() {
    let (_own, client) = node(&put("shop/a", 1)).await;
    let (other, other_client) = server().await;
    let keeps_store = |request: &Request| {
        let prefer = request.headers.get("prefer").and_then(|text| text.to_str().ok());
        prefer.is_some_and(|text| text.contains("store=same"))
    };
    let refusal = problem_of_kind("urn:kvs:problem:cursor-unknown", 409, None);
    Mock::given(keeps_store).respond_with(refusal).mount(&other).await;
    let reset = "event: reset\ndata: {\"reason\":\"unknown\",\"cursor\":\"c\"}\n\n";
    let replacement = stream(&format!("{reset}{}", caught_up("other")));
    Mock::given(any()).respond_with(replacement).mount(&other).await;
    let client = client.with_failover(vec![Endpoint::new("other", other_client)], DEADLINE);
    let live = client.live("shop").await.expect("loaded");
    eventually(async || preferences(&other).await.len() == 1).await;
    other.reset().await;
    eventually(async || preferences(&other).await.len() == 1).await;
    assert_eq!(live.json("a").ok(), Some(Some(1)));
}

#[tokio::test]
async fn a_slow_type_delays_neither_the_stream_nor_the_runtime() {
    static RELEASE: LazyLock<Barrier> = LazyLock::new(|| Barrier::new(2));
    #[derive(Deserialize)]
    #[serde(from = "u8")]
    struct Slow(u8);
    impl From<u8> for Slow {
        fn from(number: u8) -> Self {
            if number == 2 {
                RELEASE.wait();
            }
            Self(number)
        }
    }
    let (server, client) = node(&put("n", 1)).await;
    let config = client.bind::<Slow>("n").await.expect("valid");
    let change = stream(&format!("{}event: settled\ndata: {{\"whole\":true}}\n\n", put("n", 2)));
    Mock::given(header("last-event-id", "loaded")).respond_with(change).mount(&server).await;
    let refusal = problem_of_kind("token", 401, None);
    Mock::given(header("last-event-id", "c")).respond_with(refusal).mount(&server).await;
    eventually(async || matches!(config.error(), Some(BindError::Refused(_)))).await;
    assert_eq!(config.value().0, 1);
    RELEASE.wait();
    assert_eq!(config.changed().await.map(|value| value.0), Some(2));
}

#[test]
fn a_copy_reports_that_its_runtime_has_shut_down() {
    let runtime = Runtime::new().expect("a runtime");
    let (_server, client) = runtime.block_on(node(&put("shop/a", 1)));
    let (live, config) = runtime.block_on(async {
        let config = client.bind::<serde_json::Value>("shop").await.expect("valid");
        (client.live("shop").await.expect("loaded"), config)
    });
    drop(runtime);
    assert!(live.error().is_some_and(|error| error.contains("runtime has shut down")));
    assert!(matches!(config.error(), Some(BindError::Stopped(_))));
    assert_eq!(*config.value(), json!({ "a": 1 }));
}

#[tokio::test]
async fn a_copy_ignores_the_own_value_in_the_cache_file_of_a_binding() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("new/cache");
    let (server, client) = node(&put("n", 1)).await;
    client.bind::<u8>("n").cache_file(&file).await.expect("valid").close().await;
    server.reset().await;
    Mock::given(any()).respond_with(ResponseTemplate::new(503)).mount(&server).await;
    let client = client.with_failover(Vec::new(), Duration::ZERO);
    let config = client.bind::<u8>("n/").cache_file(&file).await.expect("saved");
    assert!(matches!(config.error(), Some(BindError::Unavailable(_))));
    let live = client.live_with_cache("n", &file).await.expect("saved");
    assert_eq!((*config.value(), live.snapshot().len()), (1, 0));
}

#[tokio::test]
async fn a_subscriber_reads_its_keys_if_the_stream_lists_too_many_others() {
    let others: String = (0..=10_000).map(|number| put(&format!("other/{number}"), 1)).collect();
    let (server, client) = server().await;
    let unknown = problem_of_kind("urn:kvs:problem:cursor-unknown", 409, None);
    Mock::given(query_param("limit", "1000")).respond_with(unknown).mount(&server).await;
    Mock::given(query_param("after", "start")).respond_with(stream(&others)).mount(&server).await;
    let item = json!({ "key": "shop/a", "uuid": UUID, "timestamp": 1, "expires": null, "data": 1 });
    let tree = ResponseTemplate::new(200)
        .set_body_json(json!({ "items": [item], "next": null, "total": 1 }));
    Mock::given(path("/kv/shop/_tree")).respond_with(tree).mount(&server).await;
    let change = stream(&(put("shop/b", 2) + "event: settled\ndata: {\"whole\":true}\n\n"));
    Mock::given(any()).respond_with(change).mount(&server).await;
    let (mut follow, mut subscriber, mut keys) =
        (Follow::of(&client), Subscriber::default(), Selection::default());
    keys.add_below("shop");
    subscriber.select(keys.clone());
    let following = async {
        while !subscriber.values(&keys).keys().eq(["shop/a", "shop/b"]) {
            subscriber.next(&mut follow).await;
        }
    };
    timeout(DEADLINE, following).await.expect("the read and the change arrive");
}

#[tokio::test]
async fn a_subscriber_without_changes_refuses_a_page_that_lacks_the_proof() {
    let (server, client) = server().await;
    let page = ResponseTemplate::new(200).set_body_json(json!({ "items": [], "cursor": "c" }));
    Mock::given(any()).respond_with(page).mount(&server).await;
    let (mut follow, mut subscriber, mut keys) =
        (Follow::of(&client), Subscriber::without_changes(), Selection::default());
    keys.add_below("shop");
    subscriber.select(keys.clone());
    let error = loop {
        let event = subscriber.next(&mut follow).await;
        assert!(!subscriber.has_loaded(&keys));
        if let SubscriberEvent::Stream(FollowEvent::Failed(error)) = event {
            break error;
        }
    };
    assert!(error.to_string().contains("let the proxy pass the headers Prefer"), "{error}");
}
