//! Lists of children and trees of values.

use futures_util::TryStreamExt as _;
use kvs_client::{ListOptions, PageOptions, TreeOptions, Value};

use super::served::{NOW, Served, serve, serve_with};

#[tokio::test]
async fn children_are_sorted_and_have_flags() {
    let served = serve().await;
    for key in ["b", "a/x/y", "a/x", "c/d/e"] {
        served.put(key, "1").await;
    }
    let all = served.get("/kv/_ls").await.json();
    let names: Vec<_> = all["items"].as_array().unwrap().iter().collect();
    let expected = serde_json::json!([
        {"name": "a", "key": "a", "value": false, "children": true},
        {"name": "b", "key": "b", "value": true, "children": false},
        {"name": "c", "key": "c", "value": false, "children": true},
    ]);
    assert_eq!(serde_json::json!(names), expected);
    assert_eq!(all["next"], serde_json::Value::Null);
    let below = served.get("/kv/a/_ls").await.json();
    assert_eq!(below["items"][0]["key"], "a/x");
    assert_eq!(
        (&below["items"][0]["value"], &below["items"][0]["children"]),
        (&true.into(), &true.into())
    );
    served.stop().await;
}

#[tokio::test]
async fn listed_values_have_metadata_on_request() {
    let served = serve().await;
    served.put("a", "[1, 2]").await;
    served.put("b/c", "1").await;
    let listed = served.get("/kv/_ls?metadata").await.json();
    let a = &listed["items"][0];
    assert_eq!((&a["timestamp"], &a["created"], &a["size"]), (&NOW.into(), &NOW.into(), &6.into()));
    assert_eq!(
        (&a["content_type"], &a["expires"]),
        (&"application/json".into(), &serde_json::Value::Null)
    );
    assert!(listed["items"][1].get("uuid").is_none());
    served.stop().await;
}

#[tokio::test]
async fn pages_of_any_size_are_complete() {
    let served = serve().await;
    for at in 0..25 {
        served.put(&format!("k{at:02}/v"), "1").await;
    }
    for limit in [1, 7, 25, 26] {
        let page = PageOptions { limit: Some(limit), after: None };
        let options = ListOptions { page, metadata: false };
        let all: Vec<_> = served.client.ls_all("", options).try_collect().await.unwrap();
        assert_eq!(all.len(), 25, "limit {limit}");
        assert!(all.windows(2).all(|pair| pair[0].key < pair[1].key));
    }
    served.stop().await;
}

#[tokio::test]
async fn the_size_of_a_list_page_is_limited() {
    let served = serve_with(|settings| {
        settings.limits.answer_size = kvs_config::Size::kib(64);
    })
    .await;
    let long = "x".repeat(900);
    for at in 0..100 {
        served.put(&format!("{long}{at:03}"), "1").await;
    }
    let first = served.get("/kv/_ls").await;
    assert!(first.text().len() <= 64 << 10, "{} bytes", first.text().len());
    let options = ListOptions::default();
    let all: Vec<_> = served.client.ls_all("", options).try_collect().await.unwrap();
    assert_eq!(all.len(), 100);
    served.stop().await;
}

#[tokio::test]
async fn limits_are_checked_and_unknown_parameters_refused() {
    let served = serve().await;
    for path in ["/kv/_ls?limit=1", "/kv/_ls?limit=1000", "/kv/a/_changes?limit=1000"] {
        assert_eq!(served.get(path).await.status, 200, "{path}");
    }
    for path in [
        "/kv/_ls?limit=0",
        "/kv/_ls?limit=1001",
        "/kv/_ls?limit=x",
        "/kv/_ls?limt=1",
        "/kv/_ls?limit=1&limit=2",
        "/kv/_ls?metadata=yes",
        "/kv/_changes?limit=1001",
        "/kv/_changes?depth=1",
    ] {
        assert_eq!(served.refused(path, 400).await, "query-malformed", "{path}");
    }
    served.stop().await;
}

#[tokio::test]
async fn malformed_cursors_and_those_of_other_lists_are_refused() {
    let served = serve().await;
    for key in ["a/1", "a/2", "b/1", "b/2"] {
        served.put(key, "1").await;
    }
    let next = served.get("/kv/a/_ls?limit=1").await.json()["next"].as_str().unwrap().to_owned();
    assert_eq!(
        served.get(&format!("/kv/a/_ls?after={next}")).await.json()["items"][0]["key"],
        "a/2"
    );
    for path in [
        format!("/kv/b/_ls?after={next}"),
        format!("/kv/a/1/_tree?after={next}"),
        format!("/kv/a/_changes?after={next}"),
        format!("/kv/a/_changes?since=0&after={next}"),
        "/kv/a/_ls?after=".to_owned(),
        "/kv/a/_ls?after=%00".to_owned(),
        "/kv/a/_ls?after=bAAA".to_owned(),
    ] {
        assert_eq!(served.refused(&path, 400).await, "cursor-malformed", "{path}");
    }
    served.stop().await;
}

#[tokio::test]
async fn a_list_that_reaches_its_scan_limit_returns_an_empty_page_with_a_cursor() {
    let served = serve_with(|settings| settings.limits.scan_keys = 100).await;
    for at in 0..150 {
        let key = format!("gone/{at:03}");
        served.put(&key, "1").await;
        served.client.delete(&key).await.unwrap();
    }
    served.put("gone/z", "1").await;
    let page = served.get("/kv/gone/_ls").await.json();
    assert_eq!(page["items"], serde_json::json!([]));
    assert!(page["next"].is_string(), "{page}");
    let options = ListOptions::default();
    let all: Vec<_> = served.client.ls_all("gone", options).try_collect().await.unwrap();
    assert_eq!(all.len(), 1);
    served.stop().await;
}

const LINES: &str = "application/x-ndjson";

async fn filled() -> Served {
    let served = serve().await;
    served.put("a", "[ 1,  2 ]").await;
    served.put("a/b/c", "{\"z\": 1, \"a\": 2}").await;
    served.client.put("a/bytes", Value::bytes("image/png", b"\x89PNG".as_slice())).await.unwrap();
    served.put("d", "\"e\"").await;
    served
}

#[tokio::test]
async fn values_are_sorted_by_key_and_byte_for_byte() {
    let served = filled().await;
    let answered = served.get("/kv/_tree").await;
    assert_eq!(answered.header("content-type"), "application/json");
    assert!(answered.text().contains(r#""data":[ 1,  2 ]}"#), "{}", answered.text());
    assert!(answered.text().contains(r#""data":{"z": 1, "a": 2}}"#), "{}", answered.text());
    let all: Vec<_> =
        served.client.tree_all("", TreeOptions::default()).try_collect().await.unwrap();
    let keys: Vec<_> = all.iter().map(|item| item.key.as_str()).collect();
    assert_eq!(keys, ["a", "a/b/c", "a/bytes", "d"]);
    assert_eq!(
        (all[2].value.content_type(), all[2].value.as_bytes()),
        ("image/png", b"\x89PNG".as_slice())
    );
    served.stop().await;
}

#[tokio::test]
async fn the_value_of_the_prefix_is_first_if_requested() {
    let served = filled().await;
    let keys = async |route: &str| {
        let answer = served.get(route).await.json();
        let keys = answer["items"].as_array().unwrap().iter().map(|item| item["key"].clone());
        (keys.collect::<Vec<_>>(), answer["next"].as_str().map(str::to_owned))
    };
    assert_eq!(keys("/kv/a/_tree").await.0, ["a/b/c", "a/bytes"]);
    assert_eq!(keys("/kv/a/_tree?self").await.0, ["a", "a/b/c", "a/bytes"]);
    let (first, next) = keys("/kv/a/_tree?self&limit=1").await;
    assert_eq!(first, ["a"]);
    let rest = format!("/kv/a/_tree?self&after={}", next.unwrap());
    assert_eq!(keys(&rest).await.0, ["a/b/c", "a/bytes"]);

    let nested = served.get("/kv/d/_tree?self&format=nested").await.json();
    assert_eq!(nested["tree"], serde_json::json!({"_value": "e"}));
    let all = served.client.subtree_all("a", TreeOptions::default());
    let all: Vec<_> = all.try_collect().await.unwrap();
    assert_eq!((all.len(), all[0].key.as_str()), (3, "a"));
    served.stop().await;
}

#[tokio::test]
async fn the_expiry_is_in_every_format_except_nested() {
    let served = serve().await;
    served.put("a", "1").await;
    served.put_for("b", "1m").await;
    let items = served.get("/kv/_tree").await.json()["items"].clone();
    assert_eq!(items[0].get("expires"), None);
    assert_eq!(items[1]["expires"], NOW + 60_000);
    let lines = served.get_as("/kv/_tree", LINES).await.text();
    assert!(!lines.lines().next().unwrap().contains("expires"), "{lines}");
    assert!(lines.contains(&format!("\"expires\":{},\"data\":1", NOW + 60_000)), "{lines}");
    served.stop().await;
}

#[tokio::test]
async fn a_nested_tree_has_an_object_for_each_segment() {
    let served = filled().await;
    let tree = served.get("/kv/_tree?format=nested").await.json();
    let expected = serde_json::json!({
        "tree": {
            "a": {
                "_value": [1, 2],
                "b": {"c": {"z": 1, "a": 2}},
                "bytes": {"content_type": "image/png", "data_base64": "iVBORw=="},
            },
            "d": "e",
        },
        "next": null,
    });
    assert_eq!(tree, expected);
    let below = served.get("/kv/a/b/_tree?format=nested").await.json();
    assert_eq!(below["tree"], serde_json::json!({"c": {"z": 1, "a": 2}}));
    served.stop().await;
}

#[tokio::test]
async fn json_lines_are_compact_and_end_with_a_cursor() {
    let served = filled().await;
    let whole = served.get_as("/kv/_tree", LINES).await;
    assert_eq!(whole.header("content-type"), LINES);
    let whole = whole.text();
    let lines: Vec<_> = whole.lines().collect();
    assert_eq!(lines.len(), 4);
    assert!(lines[1].ends_with(r#""data":{"z":1,"a":2}}"#), "{}", lines[1]);
    let part = served.get_as("/kv/_tree?limit=3", LINES).await;
    let last: serde_json::Value =
        serde_json::from_str(part.text().lines().nth(3).unwrap()).unwrap();
    let rest = format!("/kv/_tree?after={}", last["next"].as_str().unwrap());
    assert_eq!(served.get_as(&rest, LINES).await.text().lines().next(), Some(lines[3]));
    served.stop().await;
}

#[tokio::test]
async fn the_depth_of_a_tree_is_limited_on_request() {
    let served = filled().await;
    for (depth, count) in [(1, 2), (2, 3), (3, 4), (64, 4)] {
        let tree = served.get(&format!("/kv/_tree?depth={depth}")).await.json();
        assert_eq!(tree["items"].as_array().unwrap().len(), count, "depth {depth}");
    }
    for query in ["depth=0", "depth=65", "limit=5001", "format=xml", "metadata"] {
        assert_eq!(served.refused(&format!("/kv/_tree?{query}"), 400).await, "query-malformed");
    }
    assert_eq!(served.get("/kv/_tree?limit=5000").await.status, 200);
    let lines = served.get_as("/kv/_tree?format=nested", LINES).await;
    assert_eq!((lines.status.as_u16(), lines.problem().as_str()), (400, "query-malformed"));
    served.stop().await;
}

#[tokio::test]
async fn the_size_of_a_tree_page_is_limited() {
    let served = serve_with(|settings| {
        settings.limits.answer_size = kvs_config::Size::kib(64);
    })
    .await;
    let value = format!("\"{}\"", "v".repeat(9_000));
    for at in 0..20 {
        served.put(&format!("big/{at:02}"), &value).await;
    }
    for (query, accept) in
        [("", "application/json"), ("?format=nested", "application/json"), ("", LINES)]
    {
        let answered = served.get_as(&format!("/kv/_tree{query}"), accept).await;
        let length = answered.text().len();
        assert!((30_000..=64 << 10).contains(&length), "{query} {accept}: {length} bytes");
    }
    let all: Vec<_> =
        served.client.tree_all("", TreeOptions::default()).try_collect().await.unwrap();
    assert_eq!(all.len(), 20);
    served.stop().await;
}

#[tokio::test]
async fn a_value_above_the_response_limit_has_its_own_page() {
    let served = serve_with(|settings| {
        settings.limits.answer_size = kvs_config::Size::kib(64);
    })
    .await;
    let value = format!("\"{}\"", "v".repeat(100_000));
    served.put("a", &value).await;
    served.put("b", &value).await;
    let first = served.get("/kv/_tree").await.json();
    assert_eq!(first["items"].as_array().unwrap().len(), 1);
    let all: Vec<_> =
        served.client.tree_all("", TreeOptions::default()).try_collect().await.unwrap();
    assert_eq!(all.len(), 2);
    served.stop().await;
}
