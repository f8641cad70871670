//! Changes with values and of several prefixes.

use serde_json::json;
use wiremock::{Mock, ResponseTemplate, matchers::query_param};

use super::{UUID, change, events, server};
use crate::{ChangesQuery, Value, Watch, WatchUpdate};

/// The JSON of a put with these further fields.
fn put(key: &str, fields: &str) -> String {
    let change = serde_json::to_string(&change(key, key)).expect("serialises");
    format!("{},{fields}}}", change.trim_end_matches('}'))
}

async fn next_value(watch: &mut Watch) -> (String, Option<Value>) {
    match watch.next_update().await {
        Some(Ok(WatchUpdate::Change(change))) => (change.key, change.value),
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn a_watch_gets_the_content_with_values_of_any_size_and_kind() {
    let (server, client) = server().await;
    let large = "x".repeat(2 << 20);
    let puts = [
        put("a", "\"data\":[1.0,\ndata: null]"),
        put("b", "\"data\":null"),
        put("c", r#""content_type":"text/plain","data_base64":"aGk=""#),
        put("d", &format!("\"data\":\"{large}\"")),
    ];
    let text = puts.map(|put| format!("event: put\ndata: {put}\n\n")).concat();
    Mock::given(query_param("values", "true"))
        .and(query_param("after", "start"))
        .respond_with(events(format!("{text}event: caught-up\nid: end\ndata: {{}}\n\n")))
        .mount(&server)
        .await;
    let query = ChangesQuery::new([""]).with_values(true).after(Some(ChangesQuery::START));
    let mut watch = client.watch_with(query).await.expect("open");
    for expected in ["[1.0,\nnull]", "null", "hi", &format!("\"{large}\"")] {
        let (key, value) = next_value(&mut watch).await;
        assert!(value.is_some_and(|value| value.as_bytes() == expected.as_bytes()), "{key}");
    }
    assert!(matches!(watch.next_update().await, Some(Ok(WatchUpdate::CaughtUp))));
    assert_eq!(watch.cursor(), Some("end"));
}

#[tokio::test]
async fn a_poll_waits_and_returns_the_next_cursor() {
    let (server, client) = server().await;
    let item = json!({ "op": "put", "key": "a", "uuid": UUID, "timestamp": 1, "origin": UUID,
        "expires": null, "cursor": "c1", "data": true });
    let page = json!({ "items": [item], "next": null, "cursor": "c2" });
    Mock::given(query_param("after", "now"))
        .and(query_param("wait", "55s"))
        .respond_with(ResponseTemplate::new(200).set_body_json(page))
        .mount(&server)
        .await;
    let query = ChangesQuery::new(["a"]).with_values(true).after(Some(ChangesQuery::NOW));
    let page = client.poll_changes(&query, None, 55).await.expect("a page");
    assert_eq!((page.cursor.as_str(), &page.items[0].value), ("c2", &Value::json(&true).ok()));
}
