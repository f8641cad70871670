//! The files of the web console, and the routes that only it needs. Tests of the console itself are in `node/console/tests`.

use kvs_config::Size;
use serde_json::json;

use crate::harness::TestNode;

#[tokio::test]
async fn the_root_leads_to_the_console_also_below_a_path() {
    let node = TestNode::start();
    for path in ["/", "/console"] {
        assert_eq!(node.get(path).await.expect(302).header("location"), "console/");
    }
    let page = node.get("/console/").await.expect(200);
    assert!(page.header("content-type").starts_with("text/html"));
    assert!(page.header("content-security-policy").contains("default-src 'none'"));
    node.get("/console/nothing.js").await.expect(404);
}

#[tokio::test]
async fn files_are_compressed_and_sent_once() {
    let node = TestNode::start();
    let get =
        async |headers: &[(&str, &str)]| node.call("GET /console/console.js", headers, "").await;
    let plain = get(&[]).await.expect(200);
    let compressed = get(&[("accept-encoding", "gzip, br")]).await.expect(200);
    assert_eq!(compressed.header("content-encoding"), "gzip");
    assert!(2 * compressed.body.len() < plain.body.len());
    let known = get(&[("if-none-match", plain.header("etag"))]).await.expect(304);
    assert!(known.body.is_empty());
}

#[tokio::test]
async fn each_store_has_its_own_fingerprint() {
    let (one, other) = (TestNode::start(), TestNode::start());
    let first = one.get("/console/store.json").await.expect(200).json();
    assert_eq!(first["fingerprint"].as_str().map(str::len), Some(8));
    assert_eq!(one.get("/console/store.json").await.expect(200).json(), first);
    assert_ne!(other.get("/console/store.json").await.expect(200).json(), first);
}

#[tokio::test]
async fn the_console_can_be_turned_off() {
    let node = TestNode::with(|settings| settings.console_enabled = false);
    for path in ["/", "/console/", "/console/console.js", "/console/store.json"] {
        node.get(path).await.expect(404);
    }
}

#[tokio::test]
async fn a_file_becomes_a_batch_that_keeps_its_digits() {
    let node = TestNode::start();
    let parse = async |query: &str, file: &'static str| {
        node.call(&format!("POST /api/import?{query}"), &[], file).await
    };
    let yaml = "price: 1.10\nname: tea\n";
    let parsed = parse("name=shop.yaml&under=shop&split", yaml).await.expect(200).json();
    assert_eq!(parsed["format"], "yaml");
    let batch = json!({ "items": parsed["items"] }).to_string();
    node.call("POST /kv/_batch", &[], batch).await.expect(200);
    assert_eq!(node.get("/kv/shop/price?raw").await.expect(200).text(), "1.10");
    assert_eq!(node.get("/kv/shop/name?raw").await.expect(200).text(), "\"tea\"");

    let expired = r#"{"key":"a","data":1,"expires":1}"#;
    let parsed = parse("from=kvs", expired).await.expect(200).json();
    assert_eq!(parsed["left_out"], json!({ "expired value": 1 }));
    let parsed = parse("from=env", "A=1\n_B=2\n").await.expect(200).json();
    assert_eq!(parsed["items"].as_array().unwrap().len(), 1);
    assert!(parsed["invalid"][0].as_str().unwrap().contains("_B"), "{parsed}");
    let renamed = "from=env&rename=_B%3Db%0AA%3Da/b%0A";
    let parsed = parse(renamed, "A=1\n_B=2\n").await.expect(200).json();
    assert_eq!([&parsed["items"][0]["key"], &parsed["items"][1]["key"]], ["a/b", "b"], "{parsed}");
    let refused = parse("from=env&rename=_B", "A=1\n").await.expect(400).text();
    assert!(refused.contains("write OLD=NEW"), "{refused}");
    let parsed = parse("from=env", "A=1\nA=2\nB\nC\n").await.expect(200).json();
    assert_eq!(parsed["items"][0]["data_base64"], "Mg==", "{parsed}");
    assert_eq!(parsed["left_out"], json!({ "repeated key": 1 }));
    assert_eq!(parsed["invalid"][1], "the message about line 3 applies to 1 more: line 4");
    let parsed = parse("from=etcd", "{}").await.expect(200).json();
    assert_eq!(parsed["invalid"], json!(["this is not an export of etcd: it has no `\"header\"`"]));
    let unknown = parse("name=x", "?").await.expect(422);
    assert!(unknown.text().contains("not recognised"), "{}", unknown.text());
}

#[tokio::test]
async fn a_small_file_cannot_become_a_large_result() {
    let node = TestNode::with(|settings| settings.limits.answer_size = Size::kib(64));
    let under = "x".repeat(1_000);
    let file = "A=1\n".repeat(2_000);
    let refused = node.call(&format!("POST /api/import?from=env&under={under}"), &[], file).await;
    refused.assert_problem(413, "too-large", "the result has more than 65536 bytes");

    let compressed = node.call("POST /api/import?from=env", &[], vec![0x1f, 0x8b, 8]).await;
    let text = compressed.expect(422).text();
    assert!(text.contains("the file is compressed"), "{text}");

    let aliases = format!("a: &a {}\nb: [{}]\n", "x".repeat(100_000), "*a, ".repeat(1_000));
    let parsed = node.call("POST /api/import?from=yaml", &[], aliases).await.expect(200).json();
    let reason = parsed["invalid"][0].as_str().unwrap();
    assert!(reason.contains("the aliases expand to much more than the file"), "{reason}");
}

#[tokio::test]
async fn a_subtree_becomes_one_file() {
    let node = TestNode::with(|settings| settings.limits.answer_size = Size::kib(64));
    for (key, value) in [("shop", "0"), ("shop/price", "1.10"), ("shop/tea/name", r#""Earl""#)] {
        node.put(&format!("/kv/{key}"), value).await.expect(201);
    }
    node.call("PUT /kv/shop/logo", &[("content-type", "image/png")], vec![0xff, 0]).await;
    let export = async |format: &str| node.get(&format!("/kv/shop/_export?as={format}")).await;

    let yaml = export("yaml").await.expect(200);
    assert_eq!(yaml.text(), "\"\": 0\nprice: 1.10\ntea:\n  name: Earl\n");
    assert_eq!(yaml.header("kvs-left-out"), "1");
    assert_eq!(
        yaml.header("kvs-left-out-reasons"),
        "shop%2Flogo%3A%20its%20value%20is%20not%20text"
    );
    let env = export("env").await.expect(200).text();
    assert_eq!(env, "PRICE=1.10\nTEA_NAME=Earl\n");
    assert!(export("json").await.expect(200).text().contains("\"price\": 1.10,\n"));
    assert!(export("consul").await.expect(200).text().contains("\"key\": \"shop/tea/name\""));
    let zip = export("zip").await.expect(200);
    assert!(zip.body.starts_with(b"PK") && zip.header("kvs-left-out") == "0");
    node.put("/kv/shop/C:x", r#""it's $5""#).await.expect(201);
    assert!(export("zip").await.header("kvs-left-out-reasons").starts_with("shop%2FC%3Ax%3A"));
    node.put("/kv/shop/tea/name", r#""it's $5""#).await.expect(200);
    assert!(export("env&dialect=node").await.text().ends_with("TEA_NAME=\"it's $5\"\n"));
    assert!(export("env").await.text().ends_with("TEA_NAME=\"it's \\$5\"\n"));
    assert_eq!(export("json&dialect=sh").await.expect(200).text(), export("json").await.text());
    export("env&dialect=perl").await.assert_problem(400, "query-malformed", "sh, compose");
    export("xml").await.assert_problem(400, "query-malformed", "query parameter as");

    // Each element would get a line of its own, which is indented.
    let nested = format!("{}{}{}", "[".repeat(100), "1,".repeat(500) + "1", "]".repeat(100));
    node.put("/kv/shop/nested", nested).await.expect(201);
    export("json").await.assert_problem(413, "too-large", "the export has more than 65536 bytes");
}

#[tokio::test]
async fn children_are_found_by_a_part_of_their_names() {
    let node = TestNode::start();
    for key in ["a/Tea", "a/coffee", "a/steam/x"] {
        node.put(&format!("/kv/{key}"), "1").await.expect(201);
    }
    let found = node.get("/kv/a/_ls?match=tea").await.expect(200).json();
    let names: Vec<_> =
        found["items"].as_array().unwrap().iter().map(|item| &item["name"]).collect();
    assert_eq!(names, ["Tea", "steam"]);

    let mut found = Vec::new();
    let mut after = String::new();
    loop {
        let path = format!("/kv/_ls?match=X&recurse&limit=1{after}");
        let page = node.get(&path).await.expect(200).json();
        found.extend(page["items"].as_array().unwrap().iter().map(|item| item["key"].clone()));
        let Some(next) = page["next"].as_str() else { break };
        after = format!("&after={next}");
    }
    assert_eq!(found, ["a/steam/x"]);
    let other = node.get("/kv/b/_ls?recurse&after=bAAAAAEB").await;
    other.assert_problem(400, "cursor-malformed", "not a cursor of this list");
}
