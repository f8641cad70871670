//! An edge has some keys of a prefix, and its hub may have others: it serves what exists, and calls no key absent.

use serde_json::Value;

use super::{
    AUTH, Hub, administrator, invite, start_edge, until_error, until_mirrored, until_value,
};
use crate::support::{Home, Process, http};

/// Sends `METHOD PATH [BODY] [HEADER:VALUE]`. Of a batch, it returns the status of the first item.
async fn status(edge: &Process, line: &str) -> u64 {
    let words: Vec<&str> = line.split(' ').collect();
    let mut request = http()
        .request(words[0].parse().unwrap(), edge.url() + words[1])
        .header("content-type", "application/json")
        .body(words.get(2).copied().unwrap_or_default().to_owned());
    if let Some((name, value)) = words.get(3).and_then(|header| header.split_once(':')) {
        request = request.header(name, value);
    }
    let response = request.send().await.unwrap();
    let (status, text) = (response.status().as_u16(), response.text().await.unwrap());
    let body: Value = serde_json::from_str(&text).unwrap_or_default();
    let status = body["items"][0]["status"].as_u64().unwrap_or(status.into());
    assert!(status != 503 || text.contains("this edge has"), "{line}: {text}");
    status
}

async fn check(edge: &Process, requests: &[(u64, &str)]) {
    let mut wrong = Vec::new();
    for (expected, line) in requests {
        let found = status(edge, line).await;
        wrong.extend((found != *expected).then(|| format!("{line}: {found}, not {expected}")));
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

/// An empty edge without a connection to its hub, which has `state/a`.
async fn spare(hub: &Hub) -> Home {
    hub.put("state/a", "4711").await;
    hub.proxy.cut();
    hub.site.home(2, &hub.invite("shop --push state --push fresh"))
}

const AT_OCCUPIED: &[(u64, &str)] = &[
    (200, "GET /kv/config/own/a"),
    (200, "GET /kv/config/own/_ls"),
    (200, "GET /kv/config/own/a/_changes"),
    (200, "GET /kv/config/_export"),
    (200, "GET /kv/_tree"),
    (200, "GET /v1/kv/config/own/a"),
    (200, "GET /v1/kv/config/o?recurse"),
    (200, r#"POST /kv/_batch {"items":[{"op":"get","key":"config/own/a"}]}"#),
    (201, "PUT /kv/config/own/b 1 If-None-Match:*"),
    (503, "GET /kv/config/hub/a"),
    (503, "GET /kv/config/hub/_ls"),
    (503, "GET /kv/config/o/_tree"),
    (503, "GET /v1/kv/config/hub/a"),
    (503, "GET /v1/kv/config/hub?keys"),
    (503, r#"POST /kv/_batch {"items":[{"op":"get","key":"config/hub/a"}]}"#),
    (503, r#"POST /kv/_copy {"from":"config/hub","to":"b","recursive":true}"#),
];

#[tokio::test(flavor = "multi_thread")]
async fn every_read_serves_the_keys_that_hold_up_a_prefix_of_a_shared_edge() {
    let hub = Hub::start("").await;
    hub.put("config/hub/a", "1").await;
    let home = hub.site.home(2, &hub.invite("cache --pull flags --shared"));
    let edge = start_edge(&home).await;
    edge.put("config/own/a", "1").await;
    hub.invite("cache --pull config --shared");
    until_error(&edge, "move or delete them").await;
    check(&edge, AT_OCCUPIED).await;
    assert_eq!(administrator(&home).get("config/hub/a").await.unwrap_err().status(), Some(503));
    home.run(["rm", "-r", "--yes", "config/own"]);
    until_value(&edge.client(), "config/hub/a", Some("1")).await;
}

const AT_SPARE: &[(u64, &str)] = &[
    (503, "GET /kv/state/a"),
    (201, "PUT /kv/state/new 1"),
    (200, "GET /kv/state/new"),
    (200, "GET /v1/kv/state/new"),
    (200, r#"POST /kv/_batch {"items":[{"op":"get","key":"state/new"}]}"#),
    (412, "PUT /kv/state/new 2 If-None-Match:*"),
    (200, "PATCH /kv/state/new 2"),
    (200, r#"POST /kv/_copy {"from":"state/new","to":"state/copy","replace":true}"#),
    (204, "DELETE /kv/state/copy"),
    (200, "GET /kv/_ls"),
    (200, "GET /kv/state/_schemas"),
    (404, "GET /v1/kv/sta"),
    (404, "GET /kv/fresh/a"),
    (201, "PUT /kv/fresh/a 1 If-None-Match:*"),
    (200, "GET /kv/fresh/_tree"),
    (503, "GET /kv/state/a/_history"),
    (503, "GET /kv/state/_ls"),
    (503, "GET /kv/_ls?recurse"),
    (503, "GET /kv/_tree"),
    (503, "GET /kv/state/_export"),
    (503, "GET /kv/state/_changes"),
    (503, "GET /v1/kv/state/a"),
    (503, "GET /v1/kv/sta?keys"),
    (503, r#"POST /kv/_batch {"items":[{"op":"get","key":"state/a"}]}"#),
    (503, r#"POST /kv/_batch {"items":[{"op":"delete","key":"state/a"}]}"#),
    (503, "PUT /kv/state/a 0 If-Match:*"),
    (503, "PATCH /kv/state/a 0"),
    (503, "DELETE /kv/state/a"),
    (503, "PUT /kv/state/a 0 If-None-Match:*"),
    (503, "PUT /v1/kv/state/a?cas=0 0"),
    (503, "PUT /v1/kv/state/a?cas=7 0"),
    (503, "DELETE /v1/kv/state/a?cas=7"),
    (503, "DELETE /v1/kv/state/a"),
    (503, r#"POST /kv/_copy {"from":"state/a","to":"b"}"#),
    (503, r#"POST /kv/_copy {"from":"fresh/a","to":"state/a"}"#),
    (503, r#"POST /kv/_move {"from":"state","to":"b","recursive":true}"#),
    (503, "POST /kv/state/_rollback?to=2020-01-01T00:00:00Z"),
    (503, "DELETE /v1/kv/sta?recurse"),
];

#[tokio::test(flavor = "multi_thread")]
async fn a_spare_takes_no_key_for_absent_until_its_keys_have_returned() {
    let hub = Hub::start("").await;
    let home = spare(&hub).await;
    let edge = home.start_ready().await;
    edge.wait_until_ready().await;
    check(&edge, AT_SPARE).await;

    hub.proxy.repair();
    until_mirrored(&edge.client()).await;
    until_value(&hub.root, "state/new", Some("2")).await;
    assert_eq!(edge.text("state/a").await.unwrap(), "4711");

    hub.proxy.cut();
    edge.stop().await;
    let edge = home.start_ready().await;
    edge.wait_until_ready().await;
    check(&edge, &[(404, "GET /kv/state/b"), (200, "GET /kv/state/_tree")]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_edges_of_a_spare_wait_until_its_keys_have_returned() {
    let hub = Hub::start("").await;
    let home = spare(&hub).await.with_settings(AUTH);
    let region = home.start_ready().await;
    region.wait_until_ready().await;
    let till = hub.site.home(3, &invite(&home, "till --push state/a")).start_ready().await;
    until_error(&till, "has not received").await;
    hub.proxy.repair();
    till.wait_for_value("state/a", "4711").await;
}
