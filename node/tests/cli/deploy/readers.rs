//! Every way of writing a setting fits every way of reading it, or says that it does not.

use kvs_client::{Client, Value};
use kvs_operator_core::config_map;
use serde::Deserialize;
use serde_json::json;

use super::Shop;
use crate::support::{http, stderr};

const YAML: &str = "host: db1\n";
const JSON: &str = r#"{"host":"db1"}"#;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Settings {
    db: Database,
}

#[derive(Default, Deserialize)]
struct Database {
    host: String,
}

enum Writing {
    /// The layers of a stage, and the other fields of its manifest.
    Files(&'static str, &'static str),
    /// The body of a PUT.
    Consul(&'static str),
}

struct Row {
    writing: Writing,
    key: &'static str,
    /// What a variable, an entry of a ConfigMap and a Consul client should get.
    text: &'static str,
    /// Gives the host in a template.
    expression: &'static str,
    /// The reader that does not get it, as the notice of the apply names it.
    misfit: Option<&'static str>,
}

const fn row(
    writing: Writing,
    [key, text, expression]: [&'static str; 3],
    misfit: Option<&'static str>,
) -> Row {
    Row { writing, key, text, expression, misfit }
}

const DOCUMENT: [&str; 3] = ["db", JSON, "value.host"];
const FIELD: [&str; 3] = ["db/host", "db1", "value"];
const TABLE: [Row; 8] = [
    row(Writing::Files("prod", ""), ["db.yaml", YAML, "(value | fromyaml).host"], Some("bind")),
    row(Writing::Files("prod", "read: {parse: true}"), DOCUMENT, None),
    row(Writing::Files("base, prod", "merge: true"), DOCUMENT, None),
    row(Writing::Files("prod", "read: {split: true}"), FIELD, Some("Consul")),
    row(Writing::Files("base, prod", "merge: true\nread: {split: true}"), FIELD, Some("Consul")),
    row(Writing::Files("properties", "merge: true"), FIELD, None),
    row(Writing::Consul("db1"), FIELD, None),
    row(Writing::Consul(JSON), DOCUMENT, None),
];

#[tokio::test(flavor = "multi_thread")]
async fn each_reader_gets_the_value_unless_the_apply_has_named_that_reader() {
    let shop = Shop::new();
    shop.write([
        ("base/db.yaml", "host: dev\n"),
        ("prod/db.yaml", YAML),
        ("properties/db.properties", "host=db1\n"),
    ]);
    let client = Client::new(&shop.url, None).unwrap();
    for (at, Row { writing, key: name, text, expression, misfit }) in TABLE.into_iter().enumerate()
    {
        let (prefix, key) = (format!("row{at}"), format!("row{at}/{name}"));
        let consul = format!("{}/v1/kv/{key}", shop.url);
        let notices = match writing {
            Writing::Files(layers, fields) => {
                shop.write([(
                    "kvs-apply.yaml",
                    &format!("stages: [{{prefix: {prefix}, from: [{layers}]}}]\n{fields}"),
                )]);
                stderr(&shop.kvs("apply config --yes").success())
            }
            Writing::Consul(body) => {
                http().put(&consul).body(body).send().await.unwrap().error_for_status().unwrap();
                String::new()
            }
        };
        shop.machine
            .file("template", &format!("{{% set value = get('{key}') %}}{{{{ {expression} }}}}"));
        shop.run("render template:rendered --once");
        let variable = name.to_uppercase().replace(['/', '.'], "_");
        let map = json!({"metadata": {}, "spec": {"cluster": "db", "prefix": prefix}});
        let value = client.get(&key).await.unwrap().value;
        let values = [(
            name.to_owned(),
            config_map::content(value.as_bytes(), matches!(value, Value::Json(_))),
        )];
        let data = config_map::data(&serde_json::from_value(map).unwrap(), &values.into()).unwrap();
        for (reader, fits) in [
            ("bind", client.bind::<Settings>(&prefix).await.unwrap().value().db.host == "db1"),
            (
                "kvs env",
                shop.run(&format!("env {prefix} -- printenv {variable}")) == format!("{text}\n"),
            ),
            ("kvs render", std::fs::read(shop.machine.path("rendered")).unwrap() == b"db1"),
            ("KvsConfigMap", data[&name.replace('/', ".")] == text.as_bytes()),
            (
                "Consul",
                http().get(consul + "?raw").send().await.unwrap().text().await.unwrap() == text,
            ),
        ] {
            let is_misfit = misfit == Some(reader);
            assert_eq!(
                [!fits, notices.contains(reader)],
                [is_misfit; 2],
                "{reader} of {key}: {notices}"
            );
        }
    }
}
