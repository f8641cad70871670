//! Lists and streams of changes.

use std::time::Duration;

use futures_util::TryStreamExt as _;
use kvs_client::{
    Change, ChangeOp, ChangesOptions, ClientError, Field, MetadataPatch, PageOptions, Watch,
    WatchEvent,
};

use super::served::{NOW, Served, serve, serve_with};
use super::watching::summaries;
use crate::wait::{self, DEADLINE};

#[tokio::test]
async fn changes_are_in_commit_order_and_can_be_polled() {
    let served = serve().await;
    served.put("a/1", "1").await;
    served.put("b/1", "1").await;
    served.put("a/2", "1").await;
    served.client.delete("a/1").await.unwrap();
    served
        .client
        .patch_metadata(
            "a",
            &MetadataPatch { ttl: kvs_client::Field::Set("1h".into()), ..MetadataPatch::default() },
        )
        .await
        .unwrap();
    let page = served.get("/kv/a/_changes").await.json();
    assert_eq!(summaries(&page), ["put a/2", "delete a/1", "metadata a"]);
    assert_eq!(page["next"], serde_json::Value::Null);

    let cursor = page["cursor"].as_str().unwrap();
    let poll = format!("/kv/a/_changes?after={cursor}");
    assert_eq!(summaries(&served.get(&poll).await.json()), [""; 0]);
    served.put("a/3", "1").await;
    assert_eq!(summaries(&served.get(&poll).await.json()), ["put a/3"]);
    served.stop().await;
}

#[tokio::test]
async fn pages_of_changes_are_complete_and_include_expiries() {
    let served = serve().await;
    for at in 0..10 {
        served.put_for(&format!("k{at}"), "5s").await;
    }
    served.clock.advance(Duration::from_secs(6));
    for (limit, since) in [(1, None), (3, None), (1_000, None), (1, Some("0")), (3, Some("0"))] {
        let page = PageOptions { limit: Some(limit), after: None };
        let options = ChangesOptions { page, since: since.map(str::to_owned), until: None };
        let all: Vec<_> = served.client.changes_all("", options).try_collect().await.unwrap();
        let of = |op| all.iter().filter(|change| change.op == op).count();
        // A period has the writes too. Otherwise, the expiry is the last change of each key.
        let puts = if since.is_some() { 10 } else { 0 };
        assert_eq!((of(ChangeOp::Put), of(ChangeOp::Expire)), (puts, 10), "{limit} {since:?}");
    }
    served.stop().await;
}

#[tokio::test]
async fn a_time_range_includes_its_start_and_not_its_end() {
    let served = serve().await;
    served.put("a", "1").await;
    served.clock.advance(Duration::from_secs(1));
    served.put("b", "1").await;
    served.clock.advance(Duration::from_secs(1));
    served.put("c", "1").await;
    let (second, third) = (NOW + 1_000, NOW + 2_000);
    let span = served.get(&format!("/kv/_changes?since={second}&until={third}")).await.json();
    assert_eq!(summaries(&span), ["put b"]);
    let from = served.get("/kv/_changes?since=2023-11-14T22:13:21Z").await.json();
    assert_eq!(summaries(&from), ["put b", "put c"], "{NOW} is 2023-11-14T22:13:20Z");
    let until = served.get("/kv/_changes?until=2023-11-14T23:13:21+01:00").await.json();
    assert_eq!(summaries(&until), ["put a"]);
    served.stop().await;
}

#[tokio::test]
async fn cursors_of_another_order_are_refused_and_those_of_another_store_restart() {
    let (served, other) = (serve().await, serve().await);
    for key in ["a", "b"] {
        served.put(key, "1").await;
        other.put(key, "1").await;
    }
    let next = async |served: &Served, query: &str| {
        let page = served.get(&format!("/kv/_changes?limit=1{query}")).await.json();
        page["next"].as_str().unwrap().to_owned()
    };
    let (commit, time) = (next(&served, "").await, next(&served, "&since=0").await);
    let path = format!("/kv/_changes?since=0&after={commit}");
    assert_eq!(served.refused(&path, 400).await, "cursor-malformed");
    assert_eq!(
        served.refused(&format!("/kv/_changes?after={time}"), 400).await,
        "cursor-malformed"
    );
    let foreign = next(&other, "").await;
    let path = format!("/kv/_changes?after={foreign}");
    assert_eq!(served.refused(&path, 409).await, "cursor-unknown");
    served.stop().await;
    other.stop().await;
}

async fn next(watch: &mut Watch) -> Option<WatchEvent> {
    let event = tokio::time::timeout(DEADLINE, watch.next()).await.unwrap();
    event.map(Result::unwrap)
}

async fn change(watch: &mut Watch) -> Change {
    match next(watch).await {
        Some(WatchEvent::Change(change)) => change,
        other => panic!("no change, but {other:?}"),
    }
}

async fn next_text(watch: &mut Watch) -> String {
    let change = change(watch).await;
    format!("{} {}", change.op, change.key)
}

async fn places(served: &Served) -> String {
    let text = served.get("/metrics").await.text();
    let line = text.lines().find(|line| line.starts_with("kvs_streams_open "));
    line.unwrap().trim_start_matches("kvs_streams_open ").to_owned()
}

#[tokio::test]
async fn a_stream_has_the_changes_below_its_prefix() {
    let served = serve().await;
    served.put("a/before", "1").await;
    let mut watch = served.client.watch("a", None).await.unwrap();
    served.put("b/1", "1").await;
    served.put("a/1", "1").await;
    assert_eq!(next_text(&mut watch).await, "put a/1");
    served.client.delete("a/1").await.unwrap();
    assert_eq!(next_text(&mut watch).await, "delete a/1");
    let patch = MetadataPatch { ttl: Field::Set("1h".to_owned()), ..MetadataPatch::default() };
    served.client.patch_metadata("a", &patch).await.unwrap();
    assert_eq!(next_text(&mut watch).await, "metadata a");
    served.stop().await;
}

#[tokio::test]
async fn a_stream_has_expiries_on_time() {
    let served = serve().await;
    let mut watch = served.client.watch("", None).await.unwrap();
    served.put_for("a", "5s").await;
    served.put_for("b", "1h").await;
    let put = change(&mut watch).await;
    assert_eq!(next_text(&mut watch).await, "put b");
    served.clock.advance(Duration::from_secs(6));
    let expired = change(&mut watch).await;
    assert_eq!(
        (expired.op.as_str(), expired.key.as_str(), expired.uuid),
        ("expire", "a", put.uuid)
    );
    served.clock.advance(Duration::from_hours(1));
    assert_eq!(next_text(&mut watch).await, "expire b");
    served.stop().await;
}

#[tokio::test]
async fn a_stream_resumes_after_its_last_event() {
    let served = serve().await;
    let mut watch = served.client.watch("", None).await.unwrap();
    served.put("a", "1").await;
    assert_eq!(next_text(&mut watch).await, "put a");
    let cursor = watch.cursor().unwrap().to_owned();
    drop(watch);
    for at in 0..600 {
        served.put(&format!("missed/{at:03}"), "1").await;
    }
    let mut watch = served.client.watch("", Some(&cursor)).await.unwrap();
    for at in 0..600 {
        assert_eq!(next_text(&mut watch).await, format!("put missed/{at:03}"));
    }
    served.put("z", "1").await;
    assert_eq!(next_text(&mut watch).await, "put z");
    served.stop().await;
}

#[tokio::test]
async fn a_stream_starts_with_a_cursor() {
    let served = serve().await;
    let response = reqwest::Client::new()
        .get(served.url("/kv/_changes"))
        .header("accept", "text/event-stream")
        .send();
    let mut response = response.await.unwrap();
    assert_eq!(response.headers()["content-type"], "text/event-stream");
    assert_eq!(response.headers()["cache-control"], "no-store, no-transform");
    let chunk = tokio::time::timeout(DEADLINE, response.chunk()).await.unwrap().unwrap().unwrap();
    let text = String::from_utf8(chunk.to_vec()).unwrap();
    let cursor = text.strip_prefix("id: ").and_then(|text| text.strip_suffix("\n\n")).unwrap();
    served.put("a", "1").await;
    let page = served.get(&format!("/kv/_changes?after={cursor}")).await.json();
    assert_eq!(page["items"][0]["key"], "a");
    drop(response);
    served.stop().await;
}

#[tokio::test]
async fn a_cursor_of_another_store_resets_the_stream() {
    let (served, other) = (serve().await, serve().await);
    served.put("a", "1").await;
    other.put("b", "1").await;
    let page = other.get("/kv/_changes").await.json();
    let foreign = page["cursor"].as_str().unwrap();
    // A browser may send any ID that it stored, so a malformed one is treated as unknown.
    for unknown in [foreign, "garbage"] {
        let mut watch = served.client.watch("", Some(unknown)).await.unwrap();
        assert!(matches!(next(&mut watch).await, Some(WatchEvent::Reset(_))));
        assert_eq!(next_text(&mut watch).await, "put a");
    }
    served.stop().await;
    other.stop().await;
}

#[tokio::test]
async fn invalid_requests_for_streams_are_refused() {
    let served = serve().await;
    for query in ["since=0", "limit=5", "until=5", "after=garbage", "x"] {
        let path = format!("/kv/_changes?{query}");
        let answered = served.get_as(&path, "text/event-stream").await;
        assert_eq!(answered.status.as_u16(), 400, "{answered:?}");
    }
    served.stop().await;
}

#[tokio::test]
async fn the_number_of_streams_of_a_caller_is_limited() {
    let served = serve_with(|settings| settings.limits.streams_per_caller = 3).await;
    let mut open = Vec::new();
    for _ in 0..3 {
        open.push(served.client.watch("", None).await.unwrap());
    }
    let refused = served.client.watch("", None).await.unwrap_err();
    let ClientError::Problem(problem) = &refused else { panic!("{refused:?}") };
    assert_eq!((problem.status, problem.kind.as_str()), (503, "urn:kvs:problem:too-many-streams"));
    assert_eq!(places(&served).await, "3");
    open.pop();
    wait::until("the place of the closed stream is free", async || places(&served).await == "2")
        .await;
    assert!(served.client.watch("", None).await.is_ok());
    drop(open);
    served.stop().await;
}

#[tokio::test]
async fn streams_end_when_the_server_drains() {
    let served = serve().await;
    let mut watch = served.client.watch("", None).await.unwrap();
    served.put("a", "1").await;
    assert_eq!(next_text(&mut watch).await, "put a");
    served.shutdown.cancel();
    assert_eq!(next(&mut watch).await, None);
    served.stop().await;
}

#[tokio::test]
async fn a_client_behind_tinyproxy_learns_that_its_connection_ends_but_keeps_chunked_streams() {
    use reqwest::Version;
    let served = serve().await;
    for (via, accept, expected) in [
        ("1.1 gate (tinyproxy/1.11.1)", "application/json", Version::HTTP_10),
        ("1.1 gate (tinyproxy/1.11.1)", "text/event-stream", Version::HTTP_11),
        ("1.1 gate (squid/6.1)", "application/json", Version::HTTP_11),
    ] {
        let request = reqwest::Client::new().get(served.url("/kv/_changes")).header("via", via);
        assert_eq!(request.header("accept", accept).send().await.unwrap().version(), expected);
    }
    served.stop().await;
}
