//! Values: writes, reads, patches and expiry.

use std::time::Duration;

use crate::harness::{START, TestNode};

#[tokio::test]
async fn json_is_returned_byte_for_byte_with_its_version() {
    let node = TestNode::start();
    let sent = "{ \"b\": 1.00,\n \"a\": [1e400, \"\\u00e9 é\"] } ";
    let written = node.put("/kv/home/room", sent).await.expect(201);
    let uuid = written.uuid();
    assert_eq!(written.json()["timestamp"], START);
    assert_eq!(written.header("etag"), format!("\"{uuid}\""));

    let read = node.get("/kv/home/room").await.expect(200);
    let expected = format!("{{\"uuid\":\"{uuid}\",\"timestamp\":{START},\"data\":{sent}}}");
    assert_eq!(read.text(), expected);
    assert_eq!(read.header("content-type"), "application/json");
    assert_eq!(read.header("etag"), format!("\"{uuid}\""));
}

#[tokio::test]
async fn the_first_write_creates_and_the_next_overwrites() {
    let node = TestNode::start();
    node.put("/kv/a", "1").await.expect(201);
    node.put("/kv/a", "2").await.expect(200);
    node.delete("/kv/a").await.expect(204);
    node.put("/kv/a", "3").await.expect(201);
    assert_eq!(node.get("/kv/a").await.json()["data"], 3);
}

#[tokio::test]
async fn a_body_without_a_content_type_or_with_that_of_curl_is_json() {
    let node = TestNode::start();
    for kind in ["application/x-www-form-urlencoded", "APPLICATION/JSON; charset=utf-8"] {
        node.call("PUT /kv/a", &[("content-type", kind)], "{\"a\":1}").await;
        assert_eq!(node.get("/kv/a").await.json()["data"]["a"], 1, "{kind}");
        let refused = node.call("PUT /kv/a", &[("content-type", kind)], "a=1").await;
        refused.assert_problem(
            400,
            "json-malformed",
            "not JSON: expected value at line 1 column 1",
        );
        refused.assert_problem(400, "json-malformed", "send it with `content-type: text/plain`");
    }
    node.put("/kv/a", "").await.assert_problem(400, "json-malformed", "EOF while parsing");
    node.put("/kv/a", &b"\"\xff\""[..]).await.assert_problem(
        400,
        "json-malformed",
        "not UTF-8 at byte 1",
    );
}

#[tokio::test]
async fn other_content_types_are_returned_with_their_bytes() {
    let node = TestNode::start();
    let bytes = [0u8, 159, 146, 150, b'"'];
    let kind = "image/png; note=\"a\\b\"";
    node.call("PUT /kv/a", &[("content-type", kind)], bytes.to_vec()).await.expect(201);
    let read = node.get("/kv/a").await.expect(200).json();
    assert_eq!(read["content_type"], kind);
    assert_eq!(read["data_base64"], "AJ+SliI=");
    assert!(read.get("data").is_none());
    let raw = node.get("/kv/a?raw").await.expect(200);
    assert_eq!(&raw.body[..], bytes);
    assert_eq!(raw.header("content-type"), kind);
}

#[tokio::test]
async fn malformed_types_and_encoded_or_partial_bodies_are_refused() {
    let node = TestNode::start();
    let put = async |header, value| node.call("PUT /kv/a", &[(header, value)], "1").await;
    put("content-type", "nothing").await.assert_problem(
        415,
        "content-type-malformed",
        "\"nothing\"",
    );
    put("content-encoding", "gzip").await.assert_problem(415, "content-type-not-taken", "gzip");
    put("content-encoding", "identity").await.expect(201);
    put("content-range", "bytes 0-1/5").await.assert_problem(
        400,
        "header-malformed",
        "content-range",
    );
}

#[tokio::test]
async fn raw_responses_cannot_run_scripts_as_this_origin() {
    let node = TestNode::start();
    for (kind, disposition) in [
        ("application/json", ""),
        ("text/plain; charset=utf-8", ""),
        ("text/html", "attachment"),
        ("image/svg+xml", "attachment"),
    ] {
        node.call("PUT /kv/a", &[("content-type", kind)], "{}").await;
        let raw = node.get("/kv/a?raw").await.expect(200);
        assert_eq!(raw.text(), "{}");
        assert_eq!(raw.header("content-type"), kind);
        assert_eq!(raw.header("x-content-type-options"), "nosniff");
        assert_eq!(raw.header("content-security-policy"), "sandbox");
        assert_eq!(raw.header("content-disposition"), disposition, "{kind}");
    }
}

#[tokio::test]
async fn head_returns_the_headers_of_get_without_a_body() {
    let node = TestNode::start();
    node.put("/kv/a", "[1, 2]").await;
    for path in ["/kv/a", "/kv/a?raw"] {
        let got = node.get(path).await.expect(200);
        let head = node.call(&format!("HEAD {path}"), &[], "").await.expect(200);
        assert!(head.body.is_empty());
        assert_eq!(head.header("content-length"), got.body.len().to_string());
        for name in ["content-type", "etag", "last-modified"] {
            assert_eq!(head.header(name), got.header(name));
        }
    }
    assert!(node.call("HEAD /kv/b", &[], "").await.expect(404).body.is_empty());
}

#[tokio::test]
async fn large_values_survive_compression() {
    let node = TestNode::start();
    let large = format!("\"{}\"", "tick tock ".repeat(50_000));
    node.put("/kv/a", large.clone()).await.expect(201);
    assert_eq!(node.get("/kv/a?raw").await.text(), large);
    let node = TestNode::with(|settings| settings.compression_enabled = false);
    node.put("/kv/a", large.clone()).await.expect(201);
    assert_eq!(node.get("/kv/a?raw").await.text(), large);
}

#[tokio::test]
async fn a_missing_key_returns_the_reason() {
    let node = TestNode::start();
    let never = node.get("/kv/a").await;
    never.assert_problem(404, "key-absent", "never written");
    assert_eq!(never.json()["absence"], "never-written");
    assert!(never.json().get("since").is_none());

    node.put("/kv/a", "1").await;
    node.delete("/kv/a").await.expect(204);
    for path in ["/kv/a", "/kv/a?raw"] {
        let deleted = node.get(path).await;
        deleted.assert_problem(404, "key-absent", &format!("deleted at {START}"));
        assert_eq!(deleted.json()["absence"], "deleted");
        assert_eq!(deleted.json()["since"], START);
    }
    node.delete("/kv/a").await.assert_problem(404, "key-absent", "deleted at");
    node.delete("/kv/b").await.assert_problem(404, "key-absent", "never written");
}

#[tokio::test]
async fn unknown_and_malformed_parameters_are_refused() {
    let node = TestNode::start();
    node.get("/kv/a?rw").await.assert_problem(
        400,
        "query-malformed",
        "rw: is unknown; this route takes raw",
    );
    node.get("/kv/a?raw=maybe").await.assert_problem(
        400,
        "query-malformed",
        "raw: must be true or false",
    );
    node.get("/kv/a?raw&raw").await.assert_problem(400, "query-malformed", "more than once");
    node.get("/kv/a?revision=x").await.assert_problem(
        400,
        "query-malformed",
        "revision: must be the UUID",
    );
    node.put("/kv/a?raw", "1").await.assert_problem(400, "query-malformed", "raw: is unknown");
    node.delete("/kv/a?raw").await.assert_problem(400, "query-malformed", "takes acks");
}

#[tokio::test]
async fn other_methods_are_refused_with_the_allowed_ones() {
    let node = TestNode::start();
    let refused = node.call("POST /kv/a", &[], "1").await;
    refused.assert_problem(405, "method-not-allowed", "GET, HEAD, PUT, PATCH, DELETE");
    assert_eq!(refused.header("allow"), "GET, HEAD, PUT, PATCH, DELETE");
}

#[tokio::test]
async fn a_route_of_a_disabled_feature_returns_its_setting() {
    let node = TestNode::with(|settings| {
        settings.tamper_logging_enabled = false;
        settings.clustering_enabled = false;
    });
    let table = [
        ("/api/users", "auth_enabled is off"),
        ("/api/tokens/x", "auth_enabled is off"),
        ("/api/audit/head", "tamper_logging_enabled is off"),
        ("/cluster", "clustering_enabled is off"),
    ];
    for (path, reason) in table {
        node.get(path).await.assert_problem(404, "switched-off", reason);
    }
    node.get("/api/usersx").await.assert_problem(404, "no-route", "no such route");
}

#[tokio::test]
async fn a_read_only_node_refuses_writes() {
    let node = TestNode::with(|settings| settings.read_only = true);
    for line in ["PUT /kv/a", "PATCH /kv/a", "DELETE /kv/a", "PUT /kv/a/_metadata"] {
        node.call(line, &[], "{}").await.assert_problem(403, "read-only", "read-only mode");
    }
    node.get("/kv/a").await.assert_problem(404, "key-absent", "never written");
}

const MERGE_PATCH: &[(&str, &str)] = &[("content-type", "application/merge-patch+json")];

#[tokio::test]
async fn a_patch_replaces_members_removes_nulls_and_keeps_other_bytes() {
    let node = TestNode::start();
    node.put("/kv/a", "{\"x\": 1.00, \"y\": {\"z\": true, \"w\": 2}}").await;
    let patch = "{\"y\":{\"z\":null},\"n\":3}";
    let patched = node.call("PATCH /kv/a", MERGE_PATCH, patch).await.expect(200);
    let read = node.get("/kv/a").await;
    assert_eq!(read.uuid(), patched.uuid());
    assert_eq!(node.get("/kv/a?raw").await.text(), "{\"x\":1.00,\"y\":{\"w\":2},\"n\":3}");
}

#[tokio::test]
async fn a_patch_does_not_create_a_key() {
    let node = TestNode::start();
    let patch = async || node.call("PATCH /kv/a", MERGE_PATCH, "{\"a\":1}").await;
    patch().await.assert_problem(404, "key-absent", "never written");
    node.put("/kv/a", "1").await;
    node.delete("/kv/a").await;
    patch().await.assert_problem(404, "key-absent", "deleted at");
}

#[tokio::test]
async fn patch_and_value_must_be_json() {
    let node = TestNode::start();
    node.call("PUT /kv/a", &[("content-type", "text/plain")], "{}").await;
    let patch = async |kind, body| node.call("PATCH /kv/a", &[("content-type", kind)], body).await;
    patch("application/json", "{}").await.assert_problem(
        422,
        "content-wrong",
        "the value is text/plain",
    );
    patch("application/json", "{").await.assert_problem(400, "json-malformed", "EOF");
    let refused = patch("application/json-patch+json", "[]").await;
    refused.assert_problem(415, "content-type-not-taken", "application/merge-patch+json");
}

#[tokio::test]
async fn a_patch_that_makes_a_value_too_large_or_too_deep_is_refused() {
    let node = TestNode::with(|settings| {
        settings.limits.value_size = kvs_config::Size::kib(1);
        settings.limits.json_depth = 3;
    });
    let patch = async |body: String| node.call("PATCH /kv/a", MERGE_PATCH, body).await;
    node.put("/kv/a", "{\"a\":\"\"}").await.expect(201);
    // {"a":"","b":"…"} has 15 bytes beside the text.
    patch(format!("{{\"b\":\"{}\"}}", "x".repeat(1024 - 15))).await.expect(200);
    assert_eq!(node.get("/kv/a?raw").await.body.len(), 1024);
    patch("{\"a\":\"x\"}".to_owned()).await.assert_problem(413, "too-large", "1024 bytes");
    node.put("/kv/a", "{}").await.expect(200);
    patch("{\"a\":[[1]]}".to_owned()).await.expect(200);
    patch("{\"a\":[[[1]]]}".to_owned()).await.assert_problem(
        400,
        "json-malformed",
        "more than 3 deep",
    );
}

const HOUR: Duration = Duration::from_hours(1);

#[tokio::test]
async fn a_value_expires_to_the_millisecond() {
    let node = TestNode::start();
    node.put("/kv/a?ttl=1h", "1").await.expect(201);
    node.advance(Duration::from_millis(3_599_999));
    node.get("/kv/a").await.expect(200);
    node.advance(Duration::from_millis(1));
    let at = START + 3_600_000;
    let expired = node.get("/kv/a").await;
    expired.assert_problem(404, "key-absent", &format!("expired at {at}"));
    assert_eq!(expired.json()["absence"], "expired");
    assert_eq!(expired.json()["since"], at);
    node.delete("/kv/a").await.assert_problem(404, "key-absent", "expired at");
    node.call("PUT /kv/a", &[("if-none-match", "*")], "2").await.expect(201);
}

#[tokio::test]
async fn header_and_parameter_must_have_the_same_time_to_live() {
    let node = TestNode::start();
    let put = async |path: &str, ttl| node.call(path, &[("kvs-ttl", ttl)], "1").await;
    put("PUT /kv/a", "1h").await.expect(201);
    put("PUT /kv/a?ttl=60m", "1h").await.expect(200);
    put("PUT /kv/a?ttl=61m", "1h").await.assert_problem(400, "header-malformed", "differs");
    node.advance(HOUR);
    node.get("/kv/a").await.expect(404);
}

#[tokio::test]
async fn the_time_to_live_is_at_least_a_second() {
    let node = TestNode::start();
    node.put("/kv/a?ttl=1s", "1").await.expect(201);
    node.put("/kv/a?ttl=999ms", "1").await.assert_problem(
        400,
        "query-malformed",
        "the least is 1s",
    );
    for garbage in ["", "1", "x", "-1s", "1.5s", "36501d"] {
        let refused = node.put(&format!("/kv/a?ttl={garbage}"), "1").await;
        refused.assert_problem(400, "query-malformed", "parameter ttl");
        let refused = node.call("PUT /kv/a", &[("kvs-ttl", garbage)], "1").await;
        refused.assert_problem(400, "header-malformed", "kvs-ttl");
    }
    node.advance(Duration::from_secs(1));
    node.get("/kv/a").await.expect(404);
}

#[tokio::test]
async fn the_default_time_to_live_is_that_of_the_prefix_then_that_of_the_node() {
    let node = TestNode::with(|settings| {
        settings.default_ttl = Some(kvs_config::Duration::hours(2));
    });
    node.put("/kv/short/_metadata", "{\"ttl\":\"1h\"}").await.expect(200);
    for path in ["/kv/short/a", "/kv/other", "/kv/short/long?ttl=3h"] {
        node.put(path, "1").await.expect(201);
    }
    node.advance(HOUR);
    node.get("/kv/short/a").await.expect(404);
    node.get("/kv/other").await.expect(200);
    node.advance(HOUR);
    node.get("/kv/other").await.expect(404);
    node.get("/kv/short/long").await.expect(200);
}

#[tokio::test]
async fn a_write_removes_the_expiry_and_a_patch_keeps_it() {
    let node = TestNode::start();
    node.put("/kv/a?ttl=1h", "{}").await;
    node.put("/kv/b?ttl=1h", "{}").await;
    node.put("/kv/a", "{}").await.expect(200);
    node.call("PATCH /kv/b", &[], "{\"x\":1}").await.expect(200);
    node.advance(HOUR);
    node.get("/kv/a").await.expect(200);
    node.get("/kv/b").await.assert_problem(404, "key-absent", "expired at");
}
