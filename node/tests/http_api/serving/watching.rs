//! Changes with their values, several prefixes, the whole content first, and pages that wait.

use std::time::Duration;

use kvs_client::Value as Stored;
use kvs_config::Size;
use reqwest::Client;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::served::{Served, serve, serve_with};
use crate::events::Events;
use crate::wait::DEADLINE;

async fn stream(served: &Served, path: &str) -> Events {
    Events::open(Client::new().get(served.url(path))).await
}

pub(super) fn summaries(page: &Value) -> Vec<String> {
    let text = |item: &Value| {
        format!("{} {}", item["op"].as_str().unwrap(), item["key"].as_str().unwrap())
    };
    page["items"].as_array().unwrap().iter().map(text).collect()
}

/// The version and the value in an item of `_tree` or `_changes`.
fn content(item: &Value) -> Value {
    json!(["key", "uuid", "data", "content_type", "data_base64"].map(|name| item.get(name)))
}

async fn contents(served: &Served, path: &str) -> Vec<Value> {
    served.get(path).await.json()["items"].as_array().unwrap().iter().map(content).collect()
}

async fn cursor_of_now(served: &Served) -> String {
    let page = served.get("/kv/_changes?after=now").await.json();
    assert_eq!((&page["items"], &page["next"]), (&json!([]), &Value::Null));
    page["cursor"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn puts_have_their_values_as_a_tree_has_them() {
    let served = serve().await;
    let mut streams = Vec::new();
    for format in ["json", "bytes"] {
        streams
            .push((format, stream(&served, &format!("/kv/_changes?values&format={format}")).await));
    }
    served.put("a", "{\n\n  \"text\": \"x\"\n}").await;
    served.put("b", "null").await;
    served.client.put("c", Stored::bytes("image/png", vec![7; 5_000])).await.unwrap();
    for (format, events) in &mut streams {
        let tree = contents(&served, &format!("/kv/_tree?format={format}")).await;
        assert_eq!(tree.len(), 3);
        for range in ["", "&since=0"] {
            let path = format!("/kv/_changes?values=true&format={format}{range}");
            assert_eq!(contents(&served, &path).await, tree, "{path}");
        }
        for item in tree {
            assert_eq!(content(&events.next().await.unwrap().json()), item, "{format}");
        }
    }
    assert!(!served.get("/kv/_changes").await.text().contains("\"data"));
    served.stop().await;
}

#[tokio::test]
async fn json_with_line_breaks_keeps_its_bytes_in_a_stream() {
    let served = serve().await;
    let mut events = stream(&served, "/kv/_changes?values").await;
    served.put("a", "[1,\n\n 2]").await;
    assert!(events.next().await.unwrap().data.contains("\"data\":[1,\n\n 2],"));
    served.put("a", "[\r\n]").await;
    let change = events.next().await.unwrap().json();
    let found = (&change["content_type"], &change["data_base64"]);
    assert_eq!(found, (&json!("application/json"), &json!("Ww0KXQ==")));
    served.stop().await;
}

#[tokio::test]
async fn a_value_that_has_expired_is_not_shown_to_an_old_cursor() {
    let served = serve().await;
    let cursor = cursor_of_now(&served).await;
    served.put_for("a", "5s").await;
    served.clock.advance(Duration::from_secs(6));
    for from in [format!("after={cursor}"), "since=0".to_owned()] {
        let page = served.get(&format!("/kv/_changes?values&{from}")).await;
        assert_eq!(summaries(&page.json()), ["expire a"]);
        assert!(!page.text().contains("\"data"), "{page:?}");
    }
    served.stop().await;
}

#[tokio::test]
async fn pages_with_values_stay_within_the_answer_size_and_miss_nothing() {
    let served = serve_with(|settings| settings.limits.answer_size = Size::kib(64)).await;
    let cursor = cursor_of_now(&served).await;
    let keys: Vec<_> = (0..40).map(|at| format!("k{at:02}")).collect();
    for key in &keys {
        served.client.put(key, Stored::bytes("image/png", vec![7; 3_000])).await.unwrap();
    }
    let expected: Vec<_> = keys.iter().map(|key| format!("put {key}")).collect();
    let (polled, waiting) = (format!("&after={cursor}"), "&wait=1m");
    for (options, first) in [("", ""), ("&since=0", ""), ("", &*polled), (waiting, &*polled)] {
        let (mut found, mut after) = (Vec::new(), Some(first.to_owned()));
        while let Some(position) = after {
            let page = served.get(&format!("/kv/_changes?values{options}{position}")).await;
            assert!(page.text().len() <= 64 << 10, "{} bytes", page.text().len());
            found.extend(summaries(&page.json()));
            after = page.json()["next"].as_str().map(|next| format!("&after={next}"));
        }
        assert_eq!(found, expected, "{options}{first}");
    }
    served.stop().await;
}

#[tokio::test]
async fn several_prefixes_give_each_change_once() {
    let served = serve().await;
    let path = "/kv/app/_changes?prefix=a&prefix=a/b&prefix=c&prefix=a";
    let mut events = stream(&served, path).await;
    for key in ["a", "app/a/b/1", "app/b", "app/ab", "app/c", "app", "app/a/2"] {
        served.put(key, "1").await;
    }
    let expected = ["put app/a/b/1", "put app/c", "put app/a/2"];
    for change in expected {
        assert_eq!(events.summary().await, change);
    }
    for range in ["", "&since=0"] {
        assert_eq!(summaries(&served.get(&format!("{path}{range}")).await.json()), expected);
    }
    served.stop().await;
}

#[tokio::test]
async fn a_stream_sends_the_content_and_then_caught_up_wherever_it_resumes() {
    let served = serve().await;
    served.put("a", "1").await;
    served.put("b", "1").await;
    let path = "/kv/_changes?after=start";
    let resume = async |id: &str| {
        Events::open(Client::new().get(served.url(path)).header("last-event-id", id)).await
    };
    let mut events = stream(&served, path).await;
    let expected = ["put a", "put b", "caught-up"];
    let mut ids = Vec::new();
    for summary in expected {
        let event = events.next().await.unwrap();
        assert_eq!(event.summary(), summary);
        ids.push(event.id);
    }
    let mut streams = vec![events];
    let after_reset = ["reset", "put a", "put b", "caught-up"];
    let resumed = ids.iter().enumerate().map(|(at, id)| (id.as_str(), &expected[at + 1..]));
    for (id, rest) in resumed.chain([("unknown", &after_reset[..])]) {
        let mut events = resume(id).await;
        for summary in rest {
            assert_eq!(events.summary().await, *summary);
        }
        streams.push(events);
    }
    served.put("c", "1").await;
    for events in &mut streams {
        assert_eq!(events.summary().await, "put c");
    }
    assert_eq!(summaries(&served.get(path).await.json()), ["put a", "put b", "put c"]);
    served.stop().await;
}

#[tokio::test]
async fn a_page_waits_for_a_change_of_its_keys_and_its_session_has_that() {
    let served = serve_with(|settings| settings.limits.streams_total = 1).await;
    let path = "/kv/a/_changes?after=now&wait=10m&values";
    let writing = async {
        served.wait_for_metric("kvs_streams_open 1").await;
        assert_eq!(served.refused(path, 503).await, "too-many-streams");
        served.put("b", "1").await;
        Client::new().put(served.url("/kv/a")).body("2").send().await.unwrap()
    };
    let (polled, written) = tokio::join!(Client::new().get(served.url(path)).send(), writing);
    let polled = polled.unwrap();
    assert_eq!(polled.headers()["kvs-session"], written.headers()["kvs-session"]);
    let page: Value = polled.json().await.unwrap();
    assert_eq!(summaries(&page), ["put a"]);
    assert_eq!(page["items"][0]["data"], 2);
    served.wait_for_metric("kvs_streams_open 0").await;
    served.stop().await;
}

#[tokio::test]
async fn a_page_that_waits_in_vain_is_empty_and_has_a_later_cursor() {
    for is_member in [true, false] {
        let served = serve_with(|settings| settings.clustering_enabled = is_member).await;
        let cursor = cursor_of_now(&served).await;
        served.put("b", "1").await;
        let page = served.get(&format!("/kv/a/_changes?after={cursor}&wait=20ms")).await.json();
        let later = page["cursor"].as_str().unwrap();
        assert_ne!(later, cursor);
        assert_eq!(page, json!({"items": [], "next": null, "cursor": later}));
        // The cursor of a member also lists the writes that its reader has received, so it differs between readers.
        if !is_member {
            assert_eq!(later, cursor_of_now(&served).await);
        }
        served.put("c", "1").await;
        let rest = served.get(&format!("/kv/_changes?after={later}")).await.json();
        assert_eq!(summaries(&rest), ["put c"]);
        served.stop().await;
    }
}

#[tokio::test]
async fn a_page_stops_waiting_for_an_expiry_and_when_the_node_stops() {
    let served = serve().await;
    served.put_for("a", "5s").await;
    let path = "/kv/_changes?after=now&wait=10m";
    let expiring = async {
        served.wait_for_metric("kvs_streams_open 1").await;
        served.clock.advance(Duration::from_secs(6));
    };
    let (page, ()) = tokio::join!(served.get(path), expiring);
    assert_eq!(summaries(&page.json()), ["expire a"]);
    let stopping = async {
        served.wait_for_metric("kvs_streams_open 1").await;
        served.shutdown.cancel();
    };
    let (page, ()) = tokio::join!(served.get(path), stopping);
    assert_eq!(page.json()["items"], json!([]));
    served.stop().await;
}

#[tokio::test]
async fn malformed_parameters_and_heartbeats_are_refused_for_pages_and_streams() {
    let served = serve().await;
    let queries = ["wait=5", "wait=601s", "wait=1s&since=0", "prefix=a/", "values=1", "format=x"];
    for accept in ["application/json", "text/event-stream"] {
        for query in queries {
            let refused = served.get_as(&format!("/kv/_changes?{query}"), accept).await;
            assert_eq!(refused.status, 400, "{query} as {accept}");
        }
        for seconds in ["0", "+1", "10000", "soon"] {
            let request = Client::new().get(served.url("/kv/_changes")).header("accept", accept);
            let refused = request.header("kvs-heartbeat", seconds).send().await.unwrap();
            assert_eq!(refused.status(), 400, "{seconds} as {accept}");
        }
    }
    assert_eq!(served.get_as("/kv/_changes?wait=1s", "text/event-stream").await.status, 400);
    served.stop().await;
}

#[tokio::test]
async fn a_stream_follows_an_earlier_response_and_ends_properly_in_every_version_of_http() {
    let served = serve().await;
    let open = "GET /kv/_changes HTTP/1.1\r\nhost: k\r\naccept: text/event-stream\r\n\r\n";
    let pipelined = format!("GET /livez HTTP/1.1\r\nhost: k\r\n\r\n{open}");
    let mut connections = Vec::new();
    for (request, end) in [(pipelined, "\n\n\r\n0\r\n\r\n"), (open.replace("1.1", "1.0"), "\n\n")] {
        let mut connection = TcpStream::connect(served.address).await.unwrap();
        connection.write_all(request.as_bytes()).await.unwrap();
        connections.push((connection, request.matches("GET").count(), end));
    }
    let http2 = Client::builder().http2_prior_knowledge().build().unwrap();
    let mut events = Events::open(http2.get(served.url("/kv/_changes"))).await;
    served.wait_for_metric("kvs_streams_open 3").await;
    served.put("a", "1").await;
    assert_eq!(events.summary().await, "put a");
    served.shutdown.cancel();
    assert!(events.next().await.is_none());
    for (mut connection, responses, end) in connections {
        let mut text = String::new();
        tokio::time::timeout(DEADLINE, connection.read_to_string(&mut text))
            .await
            .unwrap()
            .unwrap();
        assert_eq!(text.matches(" 200 OK\r\n").count(), responses, "{text:?}");
        assert!(text.ends_with(end), "{text:?}");
    }
    drop((events, http2));
    served.stop().await;
}

#[tokio::test]
async fn an_empty_cursor_is_the_default_for_pages_and_streams() {
    let served = serve().await;
    served.put("earlier", "1").await;
    for path in ["/kv/_changes?after=", "/kv/_changes?after=&since=0"] {
        assert_eq!(summaries(&served.get(path).await.json()), ["put earlier"], "{path}");
    }
    let mut events = stream(&served, "/kv/_changes?after=").await;
    served.put("later", "1").await;
    assert_eq!(events.summary().await, "put later");
    drop(events);
    served.stop().await;
}

#[tokio::test]
async fn start_and_now_are_refused_with_a_time_range() {
    let served = serve().await;
    for (word, range) in [("now", "since=0"), ("start", "until=1")] {
        let problem = served.get(&format!("/kv/_changes?after={word}&{range}")).await;
        let reason = format!("cannot be {word} together with since or until");
        assert_eq!(problem.status, 400);
        assert!(problem.text().contains(&reason), "{}", problem.text());
    }
    served.stop().await;
}

#[tokio::test]
async fn an_http2_connection_announces_a_limit_of_200_streams() {
    // RFC 9113 defines the frame in section 4.1, and its settings in section 6.5.
    const MAX_CONCURRENT_STREAMS: u8 = 3;
    let served = serve().await;
    let mut connection = TcpStream::connect(served.address).await.unwrap();
    connection.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
    let mut header = [0; 9];
    tokio::time::timeout(DEADLINE, connection.read_exact(&mut header)).await.unwrap().unwrap();
    let mut settings = vec![0; header[2].into()];
    connection.read_exact(&mut settings).await.unwrap();
    let limit = [0, MAX_CONCURRENT_STREAMS, 0, 0, 0, 200];
    assert!(settings.as_chunks().0.contains(&limit), "{settings:?}");
    drop(connection);
    served.stop().await;
}
