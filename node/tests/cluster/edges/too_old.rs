//! Edges and hubs whose release is too old for the other side.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::extract::State;
use bytes::Bytes;
use http::{HeaderMap, StatusCode, header};
use kvs_client::Client;
use kvs_edge::invitation::Invitation;
use kvs_edge::status::Edge;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::{Hub, SHOP, invite, start_edge, until_error, until_mirrored, until_value};

/// A text in the messages of both sides, and what replaces it.
type Disguise = (&'static str, &'static str);

#[derive(Clone)]
struct Relay {
    hub: String,
    disguise: Disguise,
    is_old: Arc<AtomicBool>,
}

impl Relay {
    fn pass(&self, body: &[u8]) -> String {
        let (text, (from, to)) = (String::from_utf8_lossy(body), self.disguise);
        if self.is_old.load(Ordering::SeqCst) { text.replace(from, to) } else { text.into_owned() }
    }
}

async fn forward(
    State(relay): State<Relay>,
    mut headers: HeaderMap,
    body: Bytes,
) -> Result<(StatusCode, HeaderMap, String), StatusCode> {
    let closed = |_closed| StatusCode::BAD_GATEWAY;
    headers.remove(header::CONTENT_LENGTH);
    let request = crate::support::http().post(format!("{}/api/mirror", relay.hub)).headers(headers);
    let response = request.body(relay.pass(&body)).send().await.map_err(closed)?;
    let (status, mut headers) = (response.status(), response.headers().clone());
    headers.remove(header::CONTENT_LENGTH);
    Ok((status, headers, relay.pass(&response.bytes().await.map_err(closed)?)))
}

/// Lets one side seem old, and then upgrades it. Returns how the hub has listed the edge meanwhile.
async fn refuse_and_upgrade(disguise: Disguise, advice: &str) -> Edge {
    let hub = Hub::start("").await;
    let is_old = Arc::new(AtomicBool::new(false));
    let relay = Relay { hub: hub.process.url(), disguise, is_old: is_old.clone() };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let arguments = format!("{SHOP} --hub {}", listener.local_addr().unwrap());
    let serving = axum::serve(listener, axum::Router::new().fallback(forward).with_state(relay));
    let _relay: JoinSet<_> = [serving.into_future()].into_iter().collect();

    hub.put("catalog/a", "1").await;
    let home = hub.site.home(2, &invite(&hub.home, &arguments));
    let edge = start_edge(&home).await;
    edge.put("state/sent", "1").await;
    until_value(&hub.root, "state/sent", Some("1")).await;
    until_mirrored(&edge.client()).await;
    edge.stop().await;

    is_old.store(true, Ordering::SeqCst);
    hub.put("catalog/a", "2").await;
    let edge = home.start_ready().await;
    edge.put("state/pending", "1").await;
    let status = until_error(&edge, advice).await;
    assert_eq!(status.pending_writes, 1, "the edge takes the refusal for no loss at its hub");
    assert_eq!(status.events, []);
    assert_eq!(edge.text("catalog/a").await.unwrap(), "1");
    let listed = hub.root.list_route("api/edges").await.unwrap().remove(0);
    edge.stop().await;

    is_old.store(false, Ordering::SeqCst);
    let edge = start_edge(&home).await;
    until_value(&hub.root, "state/pending", Some("1")).await;
    edge.wait_for_value("catalog/a", "2").await;
    hub.until_listed(|edge| edge.state == "ok" && edge.events.is_empty()).await;
    listed
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_that_is_too_old_is_refused_and_listed_and_loses_nothing() {
    let version = concat!(r#""version":""#, env!("CARGO_PKG_VERSION"));
    let advice = "upgrade the edge to 0.5 or later";
    let listed = refuse_and_upgrade((version, r#""version":"0.4.0"#), advice).await;
    assert_eq!((listed.state.as_str(), listed.version.as_deref()), ("failing", Some("0.4.0")));
    assert!(listed.error.unwrap().contains(advice));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_waits_for_the_upgrade_of_a_hub_that_keeps_no_receipts() {
    refuse_and_upgrade((r#""received":"#, r#""unknown":"#), "upgrade the hub to 0.5 or later")
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hub_refuses_only_reports_that_are_known_to_be_of_an_old_release() {
    let hub = Hub::start("").await;
    let invitation = Invitation::parse(&hub.run(&format!("edge invite {SHOP} --hub hub"))).unwrap();
    let edge = Client::new(&hub.process.url(), invitation.token.as_deref()).unwrap();
    let refusal = async |store: &str, known: Value, version: Option<&str>| {
        let profile = version.map(|version| {
            let grant = json!({ "pull": ["catalog"], "push": ["state"], "shared": false });
            json!({ "version": version, "grant": grant, "paused": [], "hub": [], "revision": 0 })
        });
        let report = json!({ "report": {
            "store": store, "machine": "m", "pending_writes": 3, "events": [], "known": known, "profile": profile,
        } });
        edge.call_route::<Value>(Method::POST, "api/mirror", &report).await.err()?.status()
    };
    let is_listed = async |version: &str, state: &str| {
        let edge: Edge = hub.root.list_route("api/edges").await.unwrap().remove(0);
        (edge.version.as_deref(), edge.state.as_str(), edge.pending_writes)
            == (Some(version), state, 3)
    };
    assert_eq!(refusal("a", Value::Null, None).await, Some(400));
    assert!(is_listed("0.2", "failing").await);
    // After a failure, releases 0.3 and 0.4 send only the stamp of their profile.
    for version in [Some("0.3.0"), None] {
        assert_eq!(refusal("a", json!([0, 3, 0]), version).await, Some(400));
        assert!(is_listed("0.3.0", "failing").await);
    }
    // The upgraded edge may have sent its new profile to another node of the hub.
    for version in [None, Some("0.5.0"), None] {
        assert_eq!(refusal("a", json!([0, 5, 0]), version).await, None);
    }
    assert_eq!(refusal("b", json!([0, 4, 0]), Some("0.4.0")).await, Some(400));
    assert!(
        is_listed("0.5.0", "updating").await || is_listed("0.5.0", "ok").await,
        "a refused store takes no name"
    );
}
