//! How a manifest makes stages of files. Most of this needs no node.

use assert_cmd::assert::Assert;
use serde_json::{Value, json};

use super::{Shop, json_lines, prints};
use crate::support::{Machine, stderr};

pub(super) const LAYERS: &str = "stages: [{prefix: shop, from: [base, prod]}]\n";
pub(super) const MERGED: &str = "merge: true\n";
pub(super) const SPLIT: &str = "read: {split: true}\n";

impl Shop {
    /// Its address is invalid, so any request would fail.
    pub(super) fn without_node<const N: usize>(
        manifest: &[&str],
        files: [(&str, &str); N],
    ) -> Self {
        let shop = Self { machine: Machine::new(), url: "::".to_owned() };
        shop.write([("kvs-apply.yaml", &manifest.concat())]);
        shop.write(files);
        shop
    }

    pub(super) fn offline(&self) -> Assert {
        self.kvs("plan config --offline --json")
    }

    /// The values by their keys.
    pub(super) fn values(&self) -> Value {
        let entry = |line: &Value| {
            (
                line["key"].as_str().unwrap().to_owned(),
                line.get("data").unwrap_or(&line["text"]).clone(),
            )
        };
        json_lines(&self.offline().success()).iter().map(entry).collect()
    }
}

const OVERRIDE: [(&str, &str); 2] = [
    ("base/app.yaml", "name: shop\ndebug: {enabled: true}\nproxy: {host: dev}\ntls: false\n"),
    ("prod/app.json", r#"{"debug": false, "proxy": null, "tls": {"port": 1}}"#),
];

#[test]
fn a_later_layer_overrides_fields_if_the_manifest_asks_for_that() {
    let values = |fields| Shop::without_node(&[LAYERS, fields], OVERRIDE).values();
    assert_eq!(
        values(MERGED),
        json!({"shop/app": {"name": "shop", "debug": false, "tls": {"port": 1}}})
    );
    assert_eq!(
        values("read: {parse: true}"),
        json!({"shop/app": {"debug": false, "proxy": null, "tls": {"port": 1}}})
    );
    let mut split =
        json!({"shop/app/name": "shop", "shop/app/debug": false, "shop/app/tls/port": 1});
    assert_eq!(values("merge: true\nread: {split: true}"), split);
    split["shop/app/proxy"] = Value::Null;
    assert_eq!(values(SPLIT), split);
}

#[test]
fn an_empty_file_overrides_nothing_and_only_an_explicit_null_removes_a_key() {
    let base = [
        ("base/a.yaml", "[1]"),
        ("base/b.yaml", "x: 1"),
        ("base/c.yaml", "x: 1"),
        ("base/d.env", "X=1\nY=1"),
    ];
    let shop = Shop::without_node(&[LAYERS, MERGED], base);
    shop.write([
        ("prod/a.yaml", ""),
        ("prod/b.yaml", "--- # Later\r\n# x: 2\r\n"),
        ("prod/c.yaml", "null"),
        ("prod/d.env", "Y=2"),
    ]);
    assert_eq!(
        shop.values(),
        json!({"shop/a": [1], "shop/b": {"x": 1}, "shop/d/X": 1, "shop/d/Y": 2})
    );
}

#[test]
fn a_layer_can_have_another_name() {
    let files = [("values.yaml", "a: 1\nb: 1"), ("values-prod.yaml", "b: 2"), ("more/c.yaml", "3")];
    let with = |from: &str| {
        Shop::without_node(&[MERGED, &format!("stages: [{{prefix: shop, from: [{from}]}}]")], files)
    };
    for name in ["values", "values.yaml"] {
        let shop = with(&format!(
            "values.yaml, {{path: values-prod.yaml, as: {name}}}, {{path: more, as: x}}"
        ));
        assert_eq!(shop.values(), json!({"shop/values": {"a": 1, "b": 2}, "shop/x/c": 3}));
    }
    assert_eq!(with("{path: values.yaml, as: .}").values(), json!({"shop": {"a": 1, "b": 1}}));
    prints(
        &with("values.yaml, values-prod.yaml").offline(),
        ["values-prod.yaml overrides nothing"],
    );
}

#[test]
fn a_layer_can_select_sections_or_the_documents_of_profiles() {
    let toml = "[default]\nport = 1\nhost = 'a'\n[production]\nport = 2\n[test]\nport = 'x'\n";
    let yaml = "port: 1\nhost: a\n---\nspring.config.activate.on-profile: production\nport: 2\n\
                ---\nspring.config.activate.on-profile: test\nport: x\n";
    let json = "{ // All\n\"default\": {\"port\": 1, \"host\": \"a\"},\n\"production\": {\"port\": 2},\n\"test\": {\"port\": \"x\"}}";
    for (file, text, line) in [("app.toml", toml, 7), ("app.yaml", yaml, 8), ("app.json", json, 4)]
    {
        let with = |name: &str| {
            let stages = format!(
                "stages: [{{prefix: shop, from: [{{path: {file}, select: [default, {name}]}}]}}]"
            );
            let schema = ("schema.yaml", "properties: {port: {type: integer}}");
            Shop::without_node(
                &[MERGED, "schemas: {app: schema.yaml}\n", &stages],
                [(file, text), schema],
            )
        };
        assert_eq!(with("production").values(), json!({"shop/app": {"port": 2, "host": "a"}}));
        with("production").offline().stderr("");
        prints(
            &with("test").offline().code(1),
            [&format!("{file}: line {line}: shop/app violates")],
        );
        prints(&with("prod").offline().code(1), [file, "prod"]);
    }
    let shop = Shop::without_node(&[MERGED, "stages: [{prefix: shop}]"], [("app.yaml", yaml)]);
    prints(&shop.offline().code(1), ["line 3: another document", "`select`"]);
}

#[test]
fn a_reference_is_replaced_only_on_request_and_never_by_a_variable_of_the_machine() {
    let with = |read: &str, text| {
        Shop::without_node(&[MERGED, "stages: [{prefix: shop}]\n", read], [("a.env", text)])
    };
    let text = "NAME=Shop\nFROM=\"${NAME}\"";
    prints(&with("", text).offline().success(), ["a.env: line 2: a reference", "`read.expand`"]);
    for (read, value) in [("read: {expand: true}", "Shop"), ("read: {expand: false}", "${NAME}")] {
        assert_eq!(with(read, text).values()["shop/a/FROM"], value);
        with(read, text).offline().stderr("");
    }
    let of_machine = with("read: {expand: true}", "A=${KVS_SERVER}").offline().code(1);
    prints(&of_machine, ["line 1: it refers to a variable that no earlier line sets"]);
}

#[test]
fn an_override_that_would_have_no_effect_is_reported() {
    let files = [("base/app/debug.yaml", "enabled: true"), ("prod/app.yaml", "debug: false")];
    for (fields, code) in [(MERGED, 1), ("read: {parse: true}", 0), (SPLIT, 0)] {
        let shop = Shop::without_node(&[LAYERS, fields], files);
        prints(&shop.offline().code(code), ["prod/app.yaml: it cannot override shop/app/debug"]);
    }
    let shop = Shop::without_node(
        &[LAYERS, MERGED],
        [("base/a.yaml", "'on': true"), ("prod/a.yaml", "\n'on': no")],
    );
    assert!(
        stderr(&shop.offline())
            .starts_with("kvs: file config/prod/a.yaml: line 2: yes, no, on and off are text")
    );
}

#[test]
fn a_schema_checks_the_merged_document_and_names_the_line_that_has_set_the_field() {
    let schema = r#"{"type": "object", "required": ["a", "b"], "additionalProperties": false,
        "properties": {"a": {"type": "integer"}, "b": {"type": "integer"}}}"#;
    for fields in [MERGED, "merge: true\nread: {split: true}", SPLIT] {
        let shop = Shop::without_node(
            &[LAYERS, "schemas: {app: app.json}\n", fields],
            [("app.json", schema)],
        );
        for (base, prod, place) in [
            ("a: 1\nb: 1", "\n\nb: x", "prod/app.yaml: line 3: shop/app violates"),
            ("b: 1\na: x", "b: 2", "base/app.yaml: line 2"),
            ("a: 1\nb: 1\ntypo: 1", "b: 2", "base/app.yaml: line 3"),
            ("a: 1\nb: 1", "a: 2\nb: null", "prod/app.yaml: line 2"),
        ] {
            shop.write([("base/app.yaml", base), ("prod/app.yaml", prod)]);
            prints(&shop.offline().code(1), [place]);
        }
        shop.write([("base/app.yaml", "a: 1\nb: x"), ("prod/app.yaml", "b: 2")]);
        shop.offline().success();
    }
}

#[test]
fn splitting_keeps_the_meaning_of_names_and_of_schemas_for_single_fields() {
    let files =
        [("base/app.yaml", "n: 1\nlabels: {example.org/tier: web}"), ("prod/app.yaml", "n: 2")];
    let merged = Shop::without_node(&[LAYERS, MERGED, SPLIT], files);
    assert_eq!(
        merged.values(),
        json!({"shop/app/n": 2, "shop/app/labels": {"example.org/tier": "web"}})
    );
    prints(
        &Shop::without_node(&[LAYERS, SPLIT], files).offline().success(),
        ["\"example.org/tier\" has a slash"],
    );

    let shop = Shop::new();
    let manifest = format!("{SPLIT}schemas: {{flags: flag.json, db: db.json}}");
    shop.write([
        ("kvs-apply.yaml", &manifest),
        ("flag.json", r#"{"type": "boolean"}"#),
        ("flags.yaml", "a: true"),
    ]);
    shop.write([
        ("db.json", r#"{"$ref": "map.json"}"#),
        ("map.json", r#"{"type": "object"}"#),
        ("db.yaml", "port: 1"),
    ]);
    prints(&shop.apply("").success(), ["shop/db is split into keys"]);
    shop.kvs("put shop/flags/a 1").code(1);
}

#[test]
fn files_are_left_out_or_stay_text_by_patterns() {
    let both = "a: 1\n---\na: 2\n";
    let files = [
        ("README.md", "#"),
        ("docs/_x.yaml", "{"),
        ("keep.md", "#"),
        ("k8s/all.yaml", both),
        ("a.yaml", "x: 1"),
        ("prod/a.yaml", "x: 2"),
    ];
    let manifest = "merge: true\nstages: [{prefix: shop, from: [., prod]}]\nignore: ['*.md', '!keep.md', docs/, /prod]\n";
    prints(
        &Shop::without_node(&[manifest], files).offline().code(1),
        ["k8s/all.yaml: line 2", "`read.verbatim`"],
    );
    let shop = Shop::without_node(&[manifest, "read: {verbatim: [k8s/]}"], files);
    assert_eq!(
        shop.values(),
        json!({"shop/a": {"x": 2}, "shop/k8s/all.yaml": both, "shop/keep.md": "#"})
    );
}

#[test]
fn a_file_that_git_ignores_is_reported_until_the_manifest_ignores_it_too() {
    let shop = Shop::new();
    shop.write([(".gitignore", "*.dec"), ("app/tax", "19"), ("app/prod.yaml.dec", "x")]);
    shop.git("init");
    prints(
        &shop.kvs("plan config/app --under shop").success(),
        ["Git ignores config/app/prod.yaml.dec"],
    );
    shop.write([("app/kvs-apply.yaml", "ignore: ['*.dec']")]);
    shop.git("add .");
    shop.git("commit -m First");
    shop.kvs("apply config/app --under shop --yes").success().stderr("");
    assert_eq!(shop.listed("shop", "commit"), [shop.git("rev-parse HEAD")]);
}

#[test]
fn one_stage_is_applied_alone_even_to_a_prefix_that_another_has_in_its_store() {
    let shop = Shop::staged();
    shop.write([("base/cart", "2")]);
    shop.run("apply config --yes --stage shop/canary");
    assert_eq!(shop.carts(), ["2", "1"]);
    prints(
        &shop.kvs("plan config --stage prod").code(2),
        ["the stages are shop/canary, shop/main"],
    );

    let stages = "stages: [{name: test, prefix: shop/main, from: [missing]}, {name: prod, prefix: shop/main, from: [base]}]";
    shop.write([("kvs-apply.yaml", stages)]);
    prints(&shop.kvs("apply config --yes").code(2), ["test and prod overlap"]);
    shop.run("apply config --yes --stage prod");
    assert_eq!(shop.carts(), ["2", "2"]);
}

#[test]
fn offline_values_hide_the_same_secrets_as_a_plan() {
    let files = [
        ("base/db.yaml", "host: a\npassword: b"),
        ("prod/pin", "1"),
        ("prod/my.cnf", "password=c"),
    ];
    let shop = Shop::without_node(&[LAYERS, MERGED, "modes: {pin: cdwr--------}"], files);
    let hidden = json!({"shop/db": {"host": "a", "password": "(hidden)"}, "shop/pin": "(hidden)", "shop/my.cnf": "(hidden)"});
    assert_eq!(shop.values(), hidden);
    prints(
        &shop.kvs("plan config --offline --show-secrets"),
        ["\"password\": \"b\"", "password=c"],
    );
}

#[test]
fn a_stage_is_refused_in_the_store_of_another_one_with_its_prefix() {
    let shop = Shop::new();
    let stages = "stages: [{name: test, prefix: shop, from: [test]}, {name: prod, prefix: shop, from: [prod]}]";
    shop.write([("kvs-apply.yaml", stages), ("test/db", "1"), ("prod/db", "2")]);
    shop.run("apply config --yes --stage prod");
    shop.write([("prod/db", "3")]);
    shop.check("false", "--stage prod").code(6);
    prints(
        &shop.kvs("apply config --yes --stage test").code(1),
        ["has the stage prod", "kvs deployment release shop"],
    );
    shop.run("deployment release shop --yes");
    shop.run("apply config --yes --stage test");
}

#[test]
fn a_field_does_not_lose_its_mode_or_schema_when_its_map_stays_whole() {
    for rule in ["modes: {db/login: cdwr--------}", "schemas: {db/login: any.json}"] {
        let files =
            [("base/db.yaml", "login: plum"), ("prod/db.yaml", "port: 1"), ("any.json", "{}")];
        let shop = Shop::without_node(&[LAYERS, MERGED, SPLIT, rule], files);
        shop.offline().success();
        shop.write([("prod/db.yaml", "_comment: 1")]);
        prints(
            &shop.offline().code(1).stdout(""),
            ["the name \"_comment\" cannot be", "a field within the key shop/db"],
        );
    }
}

#[test]
fn a_file_of_secrets_stays_hidden_under_another_name() {
    let stages = "stages: [{prefix: shop, from: [values.yaml, {path: secrets.yaml, as: values}]}]";
    let shop = Shop::without_node(
        &[MERGED, stages],
        [("values.yaml", "a: 1"), ("secrets.yaml", "stripe: plum")],
    );
    assert_eq!(shop.values(), json!({"shop/values": "(hidden)"}));
}
