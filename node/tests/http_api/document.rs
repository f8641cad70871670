use std::collections::BTreeSet;
use std::path::Path;

use kvs_api::http::{ROUTES, document};
use serde_json::Value;

use crate::harness::TestNode;

const COMMITTED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/openapi.json");

fn description() -> Value {
    serde_json::to_value(document()).unwrap()
}

/// Every operation with its path and method.
fn operations() -> Vec<(String, String, Value)> {
    let description = description();
    let paths = description["paths"].as_object().unwrap();
    let of_path = |(path, item): (&String, &Value)| {
        let item = item.as_object().unwrap().clone();
        let path = path.clone();
        item.into_iter().map(move |(method, operation)| (path.clone(), method, operation))
    };
    paths.iter().flat_map(of_path).collect()
}

#[test]
fn generated_description_is_committed() {
    let current = serde_json::to_string_pretty(&description()).unwrap() + "\n";
    if std::env::var_os("KVS_UPDATE").is_some() {
        std::fs::create_dir_all(Path::new(COMMITTED).parent().unwrap()).unwrap();
        std::fs::write(COMMITTED, &current).unwrap();
    }
    let committed = std::fs::read_to_string(COMMITTED).unwrap_or_default();
    assert!(
        committed == current,
        "docs/openapi.json is not what the program describes; run this test with KVS_UPDATE=1"
    );
}

#[test]
fn every_route_has_a_unique_name_and_a_description() {
    let names: BTreeSet<_> = ROUTES.iter().map(|route| route.operation).collect();
    assert_eq!(names.len(), ROUTES.len());
    let description = description();
    for route in ROUTES {
        let method = route.method.as_str().to_lowercase();
        let operation = &description["paths"][route.path][&method];
        assert_eq!(operation["operationId"], route.operation, "{method} {}", route.path);
        assert!(operation["summary"].is_string(), "{method} {}", route.path);
    }
}

#[test]
fn operations_have_unique_ids_and_describe_success_and_failure() {
    let operations = operations();
    let names: BTreeSet<_> = operations
        .iter()
        .map(|(_, _, operation)| operation["operationId"].as_str().unwrap().to_owned())
        .collect();
    assert_eq!(names.len(), operations.len());
    for (path, method, operation) in operations {
        let answers = operation["responses"].as_object().unwrap();
        assert!(answers.keys().any(|status| status.starts_with(['2', '3'])), "{method} {path}");
        for status in ["400", "500"] {
            assert!(answers.contains_key(status), "{method} {path} {status}");
        }
        for (status, answer) in answers.iter().filter(|(status, _)| status.as_str() >= "400") {
            // Clients of Consul expect texts, and nothing for a missing key.
            let is_consul = path.starts_with("/v1/");
            let kind = if is_consul { "text/plain" } else { "application/problem+json" };
            let is_empty = method == "head" || is_consul && status == "404";
            assert!(is_empty || !answer["content"][kind].is_null(), "{method} {path} {status}");
        }
    }
}

#[test]
fn every_reference_resolves() {
    let description = description();
    let text = description.to_string();
    let schemas = description["components"]["schemas"].as_object().unwrap();
    for part in text.split("\"#/components/schemas/").skip(1) {
        let name = part.split('"').next().unwrap();
        assert!(schemas.contains_key(name), "{name}");
    }
}

#[tokio::test]
async fn only_reads_that_work_at_the_root_are_described_there() {
    let (node, description) = (TestNode::start(), description());
    for path in ["/kv/_ls", "/kv/_deployments", "/kv/_deployment", "/kv/_delivery"] {
        let is_described = description["paths"][path]["get"].is_object();
        assert_eq!(is_described, node.get(path).await.status == 200, "{path}");
    }
}

#[tokio::test]
async fn the_description_is_served() {
    let node = TestNode::start();
    let served = node.get("/openapi.json").await.expect(200);
    assert_eq!(served.header("content-type"), "application/json");
    assert_eq!(served.json(), description());
}

#[tokio::test]
async fn the_documentation_page_loads_no_external_files() {
    let node = TestNode::start();
    let page = node.get("/docs").await.expect(200);
    assert_eq!(page.header("content-type"), "text/html; charset=utf-8");
    assert!(page.header("content-security-policy").starts_with("default-src 'none'"));
    assert!(!page.text().contains("//"), "an address of another host");
    let links = page.text().clone();
    let links = links.split('"').filter(|part| part.starts_with("docs/"));
    let mut count = 0;
    for link in links {
        let file = node.get(&format!("/{link}")).await.expect(200);
        assert!(!file.body.is_empty());
        assert_eq!(file.header("x-content-type-options"), "nosniff");
        count += 1;
    }
    assert_eq!(count, 3);
}
