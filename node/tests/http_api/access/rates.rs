//! Rate limits, with a manual clock.

use std::time::Duration;

use axum::body::Body;
use http::Request;
use kvs_api::http::{App, router};
use kvs_config::Settings;
use serde_json::json;
use tower::ServiceExt as _;

use crate::access::harness::SecuredNode;
use crate::harness::Response;

/// Starts a node with limits per minute.
async fn limited(rate_limit: u32, failed_login_limit: u32) -> SecuredNode {
    limited_with(rate_limit, failed_login_limit, |_settings| {}).await
}

async fn limited_with(
    rate_limit: u32,
    failed_login_limit: u32,
    change: impl FnOnce(&mut Settings),
) -> SecuredNode {
    SecuredNode::with(|settings| {
        settings.rate_limit = rate_limit;
        settings.failed_login_limit = failed_login_limit;
        change(settings);
    })
    .await
}

/// Asserts the limit, the remaining requests, and the seconds until all are available again.
#[track_caller]
fn assert_headers(answer: &Response, wanted: [&str; 3]) {
    let names = ["ratelimit-limit", "ratelimit-remaining", "ratelimit-reset"];
    assert_eq!(names.map(|name| answer.header(name)), wanted, "{}", answer.text());
}

#[track_caller]
fn assert_refused(answer: &Response, retry_after: &str) {
    answer.assert_kind(429, "too-many-requests");
    assert_eq!(answer.header("content-type"), "application/problem+json");
    assert_eq!(answer.header("retry-after"), retry_after, "{}", answer.text());
}

#[tokio::test]
async fn reads_and_writes_have_separate_limits() {
    let node = limited(3, 9).await;
    for (left, reset) in [("2", "20"), ("1", "40"), ("0", "60")] {
        let read = node.as_root("GET /kv/x", "").await.expect(404);
        assert_headers(&read, ["3", left, reset]);
    }
    for _ in 0..2 {
        let read = node.as_root("GET /kv/x", "").await;
        assert_refused(&read, "20");
        assert_headers(&read, ["3", "0", "60"]);
        assert!(read.text().contains("more than 3 reads in 60s"), "{}", read.text());
    }
    assert_headers(&node.as_root("PUT /kv/x", "1").await.expect(201), ["3", "2", "20"]);
    node.advance(Duration::from_millis(19_999));
    assert_refused(&node.as_root("GET /kv/x", "").await, "1");
    node.advance(Duration::from_millis(1));
    node.as_root("GET /kv/x", "").await.expect(200);
    let head = node.as_root("HEAD /kv/x", "").await.expect(429);
    assert_eq!((head.header("retry-after"), head.text().as_str()), ("20", ""));
    node.stop().await;
}

#[tokio::test]
async fn limits_apply_per_user_and_for_anonymous_callers_per_address() {
    let node = limited_with(4, 9, |settings| settings.allow_anonymous_read = true).await;
    let ann = node.user("ann", &["read"]).await;
    let another = node.token("ann", None).await;
    for token in [&ann, &another, &ann, &another] {
        node.call(token, "GET /kv/x", "").await.expect(404);
    }
    assert_refused(&node.call(&ann, "GET /kv/x", "").await, "15");
    assert_refused(&node.call_from("192.0.2.1", "", &another, "GET /kv/x").await, "15");
    for (address, last) in [("192.0.2.1", 404), ("192.0.2.2", 404), ("2001:db8::1", 404)] {
        for _ in 0..4 {
            node.call_from(address, "", "", "GET /kv/x").await.expect(last);
        }
        assert_refused(&node.call_from(address, "", "", "GET /kv/x").await, "15");
    }
    // All addresses of a /64 network count as one client.
    assert_refused(&node.call_from("2001:db8::2", "", "", "GET /kv/x").await, "15");
    node.call_from("2001:db8:0:1::1", "", "", "GET /kv/x").await.expect(404);
    node.stop().await;
}

#[tokio::test]
async fn denied_requests_count_and_health_checks_do_not() {
    let node = limited(2, 9).await;
    for _ in 0..2 {
        node.call("", "GET /kv/x", "").await.assert_kind(401, "credentials-missing");
    }
    assert_refused(&node.call("", "GET /kv/x", "").await, "30");
    for path in ["/livez", "/readyz", "/openapi.json", "/docs"] {
        for _ in 0..4 {
            let answer = node.call("", &format!("GET {path}"), "").await.expect(200);
            assert_headers(&answer, ["", "", ""]);
        }
    }
    for _ in 0..4 {
        node.by_socket("GET /kv/x", "").await.expect(404);
        node.by_socket("POST /kv/_batch", r#"{"items":[{"op":"get","key":"x"}]}"#)
            .await
            .expect(200);
    }
    node.stop().await;
}

fn batch(gets: usize, puts: usize) -> String {
    let get = |at| json!({ "op": "get", "key": format!("k/{at}") });
    let put = |at| json!({ "op": "put", "key": format!("k/{at}"), "value": at });
    let items: Vec<_> = (0..gets).map(get).chain((0..puts).map(put)).collect();
    json!({ "items": items }).to_string()
}

#[tokio::test]
async fn a_batch_counts_its_items_and_is_executed_completely_or_not_at_all() {
    let node = limited(6, 9).await;
    let answer = node.as_root("POST /kv/_batch", batch(2, 4)).await.expect(200);
    assert_headers(&answer, ["6", "2", "40"]);
    // Neither its reads nor its writes are counted.
    assert_refused(&node.as_root("POST /kv/_batch", batch(1, 3)).await, "10");
    assert_refused(&node.as_root("POST /kv/_batch", batch(5, 2)).await, "10");
    assert_headers(
        &node.as_root("POST /kv/_batch", batch(4, 2)).await.expect(200),
        ["6", "0", "60"],
    );
    assert_refused(&node.as_root("POST /kv/_batch", batch(1, 0)).await, "10");
    assert_refused(&node.as_root("POST /kv/_batch", batch(0, 1)).await, "10");
    assert_refused(&node.as_root("POST /kv/_batch", "no batch at all").await, "10");
    node.stop().await;
}

#[tokio::test]
async fn a_batch_without_items_counts_as_one_request() {
    for body in [r#"{"items":[]}"#, "no batch at all", r#"{"items":[{}"#] {
        let node = limited(3, 9).await;
        for _ in 0..6 {
            let status = node.as_root("POST /kv/_batch", body).await.status;
            assert_ne!(status, 429, "{body}");
        }
        assert_eq!(node.as_root("POST /kv/_batch", body).await.status, 429, "{body}");
    }
}

#[tokio::test]
async fn a_batch_above_the_limit_delays_later_requests() {
    let node = limited(6, 9).await;
    node.as_root("PUT /kv/x", "1").await.expect(201);
    assert_refused(&node.as_root("POST /kv/_batch", batch(0, 12)).await, "10");
    node.advance(Duration::from_secs(10));
    assert_headers(
        &node.as_root("POST /kv/_batch", batch(0, 12)).await.expect(200),
        ["6", "0", "120"],
    );
    assert_refused(&node.as_root("PUT /kv/x", "2").await, "70");
    node.advance(Duration::from_secs(70));
    node.as_root("PUT /kv/x", "2").await.expect(200);
    node.stop().await;
}

#[tokio::test]
async fn invalid_credentials_are_limited_per_address() {
    let node = limited(1_000, 3).await;
    let known = node.user("ann", &["read"]).await;
    node.call(&known, "GET /kv/x", "").await.expect(404);
    let unseen = node.token("ann", None).await;
    for bad in ["garbage", "a.b.c", &known[..known.len() - 4]] {
        assert_eq!(node.call(bad, "GET /kv/x", "").await.status, 401, "{bad}");
    }
    let answer = node.call("garbage", "GET /kv/x", "").await;
    assert_refused(&answer, "20");
    assert!(
        answer.text().contains("requests with invalid credentials from this address"),
        "{}",
        answer.text()
    );
    // Valid credentials that are not in the cache are refused as well.
    assert_refused(&node.call(&unseen, "GET /kv/x", "").await, "20");
    node.call(&known, "GET /kv/x", "").await.expect(404);
    node.call_from("192.0.2.1", "", &unseen, "GET /kv/x").await.expect(404);
    node.call(&unseen, "GET /kv/x", "").await.expect(404);
    node.call_from("192.0.2.1", "", "garbage", "GET /kv/x")
        .await
        .assert_kind(401, "token-malformed");

    node.advance(Duration::from_secs(20));
    node.call("garbage", "GET /kv/x", "").await.assert_kind(401, "token-malformed");
    assert_refused(&node.call("garbage", "GET /kv/x", "").await, "20");
    node.stop().await;
}

#[tokio::test]
async fn a_program_that_repeats_an_expired_token_does_not_lock_out_its_neighbours() {
    let node = limited(1_000, 3).await;
    let old = node.user("ann", &["read"]).await;
    node.advance(Duration::from_hours(2));
    for _ in 0..3 {
        node.call(&old, "GET /kv/x", "").await.assert_kind(401, "token-expired");
    }
    assert_refused(&node.call(&old, "GET /kv/x", "").await, "20");
    let created = node.by_socket("POST /api/tokens", r#"{"user":"ann"}"#).await.expect(201).json();
    node.call(created["token"].as_str().unwrap(), "GET /kv/x", "").await.expect(404);
    node.stop().await;
}

#[tokio::test]
async fn streams_are_limited_for_each_user_at_each_address() {
    let node = SecuredNode::with(|settings| settings.limits.streams_per_caller = 1).await;
    let (ann, ben) = (node.user("ann", &["read"]).await, node.user("ben", &["read"]).await);
    let app = App::new(node.running.node.clone());
    let mut open = Vec::new();
    for (token, host, status) in [(&ann, 1, 200), (&ann, 1, 503), (&ben, 1, 200), (&ann, 2, 200)] {
        let request = Request::get("/kv/_changes")
            .header("accept", "text/event-stream")
            .header("authorization", format!("Bearer {token}"));
        let connection = router(app.clone().for_connection([10, 0, 0, host].into()));
        let response = connection.oneshot(request.body(Body::empty()).unwrap()).await.unwrap();
        assert_eq!(response.status(), status, "after {} requests", open.len());
        open.push(response);
    }
    drop((open, app));
    node.stop().await;
}

#[tokio::test]
async fn only_trusted_proxies_can_forward_an_address() {
    let node = limited_with(1, 9, |settings| {
        settings.allow_anonymous_read = true;
        settings.trusted_proxies = vec!["10.0.0.0/8".to_owned()];
    })
    .await;
    let read = async |address: &str, forwarded: &str| {
        node.call_from(address, forwarded, "", "GET /kv/x").await
    };
    read("10.0.0.7", "192.0.2.1").await.expect(404);
    read("10.0.0.7", "192.0.2.2").await.expect(404);
    assert_refused(&read("10.0.0.7", "192.0.2.1").await, "60");
    assert_refused(&read("10.0.0.8", "192.0.2.1, 10.0.0.7").await, "60");
    // Addresses before the last untrusted one may be forged.
    assert_refused(&read("10.0.0.7", "192.0.2.9, 192.0.2.1").await, "60");
    assert_refused(&read("192.0.2.2", "192.0.2.8").await, "60");
    read("192.0.2.3", "192.0.2.1").await.expect(404);
    assert_refused(&read("192.0.2.3", "192.0.2.77").await, "60");
    node.stop().await;
}

#[tokio::test]
async fn new_limits_apply_at_once_and_refusals_are_in_the_metrics() {
    let node = limited(1, 1).await;
    node.as_root("GET /kv/x", "").await.expect(404);
    assert_refused(&node.as_root("GET /kv/x", "").await, "60");
    node.call("garbage", "GET /kv/x", "").await.assert_kind(401, "token-malformed");
    assert_refused(&node.call("garbage", "GET /kv/x", "").await, "60");
    let settings = node.running.node.database().settings();
    let wider = Settings { rate_limit: 1_000, ..settings.clone() };
    node.running.node.rate_limiter().update(&wider);
    node.advance(Duration::from_secs(1));
    assert_headers(&node.as_root("GET /kv/x", "").await.expect(404), ["1000", "15", "60"]);
    let metrics = node.as_root("GET /metrics", "").await.expect(200).text();
    for figure in [
        "kvs_rate_limited_total{of=\"read\"} 1",
        "kvs_rate_limited_total{of=\"write\"} 0",
        "kvs_rate_limited_total{of=\"login\"} 1",
        "kvs_rate_limit_rows 4",
    ] {
        assert!(metrics.contains(figure), "{figure} is not in {metrics}");
    }
    node.stop().await;
}

#[tokio::test]
async fn without_limits_there_are_no_headers() {
    let node = limited_with(1, 1, |settings| settings.rate_limiting_enabled = false).await;
    for _ in 0..3 {
        assert_headers(&node.as_root("GET /kv/x", "").await.expect(404), ["", "", ""]);
        node.call("garbage", "GET /kv/x", "").await.assert_kind(401, "token-malformed");
    }
    node.stop().await;
}
