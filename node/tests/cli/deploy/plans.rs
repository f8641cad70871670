//! What a plan shows and refuses, manifests, and plan files.

use std::os::unix::fs::PermissionsExt as _;

use serde_json::json;

use super::{STAGES, Shop, json_lines, prints};
use crate::support::{stderr, stdout};

const SCHEMA: &str = r#"{"properties": {"limit": {"maximum": 100}}}"#;

#[test]
fn an_apply_makes_the_prefix_equal_to_the_folder_and_a_second_one_does_nothing() {
    let shop = Shop::applied();
    shop.run("put shop/stray 1");
    shop.write([("cart", r#"{"limit": 50}"#), ("a/banner", "Sale"), ("_", "0")]);
    let plan = "shop\n  + .  0\n  + a/banner  Sale\n  ~ cart  .limit: 20 -> 50\n  - stray\n      ! reverts a manual change, or that of a concurrent deployment\n2 to create, 1 to change, 1 to delete.\n";
    shop.plan("").success().stdout(plan).stderr("");
    shop.plan("--exit-code").code(4);
    prints(&shop.kvs("apply config --under shop").code(2), ["--yes"]);
    let (shown, code) =
        shop.machine.typing(["apply", "config", "--under", "shop"], "n\n", &shop.url);
    assert!(code == 1 && shown.contains("Apply? [y/N]"), "{shown}");
    assert_eq!(shop.get("shop/stray"), "1");

    prints(&shop.apply("").success(), [plan, " written\n"]);
    assert_eq!(
        ["shop", "shop/cart", "shop/stray"].map(|key| shop.get(key)),
        ["0", r#"{"limit": 50}"#, ""]
    );
    shop.plan("--exit-code").success();
    shop.kvs("apply config --under shop").success().stdout("No changes.\n").stderr("");
    assert_eq!(shop.listed("shop", "id").len(), 2);
}

#[test]
fn wrong_usage_and_a_missing_node_have_their_exit_codes() {
    let shop = Shop::applied();
    for options in [
        "",
        "--under /",
        "--under shop --for 1m",
        "--under shop --wait=0%",
        "--under shop --commit main",
    ] {
        shop.kvs(&format!("apply config --yes {options}")).code(2);
    }
    shop.command("apply config --under shop --yes").args(["--check", " "]).assert().code(2);
    shop.machine.run(["stop", "node1"]);
    shop.plan("").code(3);
    shop.apply("").code(3);
}

#[test]
fn an_invalid_file_stops_everything() {
    let shop = Shop::applied();
    shop.write([("tax", "7"), ("new.json", "{\n\"a\": 1,\n}")]);
    prints(&shop.apply("").code(1), ["config/new.json: line 2: JSON has no trailing commas"]);
    assert_eq!(shop.get("shop/tax"), "19");
}

#[test]
fn a_wrong_path_deletes_nothing_and_more_than_half_needs_an_option() {
    let shop = Shop::applied();
    shop.machine.file("empty/.gitkeep", "");
    prints(&shop.kvs("apply empty --under shop --yes").code(1), ["no file with a value"]);
    prints(&shop.kvs("apply cnofig --under shop --yes").code(1), ["cnofig", "No such file"]);
    shop.run("put shop/third 1");
    shop.remove("tax");
    for refused in [shop.plan(""), shop.apply("")] {
        prints(&refused.code(1), ["deletes 2 of 3 keys", "--allow-mass-delete"]);
    }
    shop.run("rm shop/third");
    shop.plan("").success();
    shop.kvs("apply empty --under shop --yes --allow-mass-delete").success();
    assert_eq!(shop.get("shop/cart"), "");
}

#[test]
fn only_exact_keys_are_deleted_and_prefixes_cannot_nest() {
    let shop = Shop::applied();
    shop.write([("foo", "1"), ("foo_v2", "2")]);
    shop.run("put shop_v2/foo 3");
    shop.apply("").success();
    shop.remove("foo");
    shop.apply("").success();
    assert_eq!(["shop/foo", "shop/foo_v2", "shop_v2/foo"].map(|key| shop.get(key)), ["", "2", "3"]);

    prints(
        &shop.kvs("plan config --under shop/eu").code(1),
        ["overlaps shop", "kvs deployment release shop"],
    );
    shop.kvs("deployment release shop").code(2);
    shop.run("deployment release shop --yes");
    shop.run("apply config --under shop/eu --yes");
    prints(&shop.apply("").code(1), ["overlaps shop/eu"]);
    assert_eq!(["shop/tax", "shop/eu/tax"].map(|key| shop.get(key)), ["19", "19"]);
}

#[test]
fn a_checkout_on_windows_has_the_same_values() {
    let shop = Shop::new();
    let files =
        [("a.json", "{\n\"a\": 1\n}\n"), ("b.yaml", "a: 1\nb: 2\n"), ("c.sh", "one\ntwo\n")];
    shop.write(files);
    shop.apply("").success();
    for (name, text) in files {
        shop.write([(name, &format!("\u{feff}{}", text.replace('\n', "\r\n")))]);
    }
    shop.plan("--exit-code").success();
    shop.write([("kvs-apply.yaml", "read: {keep_crlf: true}")]);
    prints(&shop.plan("--exit-code").code(4), ["c.sh  the same lines; line endings differ"]);
}

#[test]
fn a_key_that_would_expire_is_written_again() {
    let shop = Shop::applied();
    shop.run("put shop/tax 19 --ttl 1h");
    prints(&shop.apply("").success(), ["~ tax  the same value, written again"]);
    shop.plan("--exit-code").success();
}

#[test]
fn secrets_are_hidden_unless_they_are_asked_for() {
    let shop = Shop::applied();
    shop.write([("cart", r#"{"limit": 50, "apiKey": "s3cr3t"}"#), ("db/password", "s3cr3t")]);
    for format in ["", "--json"] {
        for (option, expected) in
            [("", (0, true)), ("--no-values", (0, false)), ("--show-secrets", (2, true))]
        {
            let shown = stdout(&shop.plan(&format!("{option} {format}")).success());
            assert_eq!(
                (shown.matches("s3cr3t").count(), shown.contains("50")),
                expected,
                "{shown}"
            );
            assert!(shown.contains(".limit"), "{shown}");
        }
    }
}

#[test]
fn programs_get_a_line_of_json_for_each_change_and_step() {
    let shop = Shop::applied();
    shop.write([("cart", r#"{"limit": 50}"#)]);
    let lines = json_lines(
        &shop
            .command("apply config --under shop --yes --json")
            .args(["--check", "echo noise"])
            .assert()
            .success(),
    );
    let events: Vec<_> = lines.iter().map(|line| line["event"].as_str().unwrap()).collect();
    assert_eq!(events, ["key", "plan", "written", "delivered", "check-passed"]);
    assert_eq!(
        (&lines[0]["key"], &lines[0]["changes"][0]["path"]),
        (&json!("shop/cart"), &json!(".limit"))
    );
    assert_eq!(
        lines[1],
        json!({"event": "plan", "create": 0, "change": 1, "delete": 0, "settings": 0})
    );
    assert_eq!(lines[2]["id"], shop.current());
}

#[test]
fn a_deployment_changes_up_to_a_thousand_keys() {
    let shop = Shop::new();
    (0..=1_000).for_each(|number| shop.write([(&format!("k{number}"), "1")]));
    prints(&shop.plan("").code(1), ["changes 1001 keys"]);
    shop.remove("k0");
    prints(&shop.apply("").success(), ["1000 to create"]);
    shop.write([("k0", "1")]);
    prints(&shop.apply("").success(), ["\n1 to create."]);
}

#[test]
fn later_folders_replace_the_keys_of_earlier_ones() {
    let shop = Shop::staged();
    shop.write([("base/cart", "2")]);
    shop.kvs("plan config")
        .success()
        .stdout("shop/canary, shop/main\n  ~ cart  1 -> 2\n2 to change.\n");
    shop.write([("canary/cart", "3")]);
    shop.run("apply config --yes");
    let keys = ["shop/canary/cart", "shop/canary/banner", "shop/main/cart", "shop/main/banner"];
    assert_eq!(keys.map(|key| shop.get(key)), ["3", "true", "2", ""]);
    let rollouts = shop.listed("shop", "rollout");
    assert!(rollouts[0] == rollouts[1] && rollouts[1] != rollouts[2], "{rollouts:?}");

    prints(&shop.plan("").code(2), ["omit --under"]);
    shop.write([("kvs-apply.yaml", &format!("{STAGES}retension: 1d\n"))]);
    prints(&shop.kvs("plan config").code(1), ["kvs-apply.yaml: line 4", "retension"]);
    shop.write([("kvs-apply.yaml", &STAGES.replace("canary]", "canray]"))]);
    prints(&shop.kvs("plan config").code(1), ["config/canray"]);
}

#[test]
fn no_stage_is_written_if_a_later_one_violates_a_schema() {
    let shop = Shop::staged();
    shop.command("schema set shop/main/cart -").write_stdin(r#"{"maximum": 1}"#).assert().success();
    shop.write([("base/cart", "2")]);
    for command in ["plan config", "apply config --yes"] {
        let refused = stderr(&shop.kvs(command).code(1));
        assert_eq!(
            refused.matches("config/base/cart: shop/main/cart violates").count(),
            1,
            "{refused}"
        );
    }
    assert_eq!(shop.get("shop/canary/cart"), "1");
}

#[test]
fn values_must_meet_the_proposed_schemas_whose_files_are_no_values() {
    let shop = Shop::applied();
    let manifest = "schemas: {cart: cart.schema.json}\nretention: 60d\n";
    shop.write([
        ("kvs-apply.yaml", manifest),
        ("cart.schema.json", r#"{"$ref": "limit.json"}"#),
        ("limit.json", SCHEMA),
    ]);
    prints(&shop.apply("").success(), ["+ (schema of cart)", "30d -> 60d", "\n2 settings to set."]);
    shop.plan("--exit-code").success();

    shop.write([("limit.json", &SCHEMA.replace("100", "10"))]);
    prints(&shop.apply("").code(1), ["file config/cart: shop/cart violates", "/limit"]);
    shop.write([("limit.json", &SCHEMA.replace("100", "500")), ("cart", r#"{"limit": 200}"#)]);
    prints(&shop.apply("").success(), ["100 -> 500", "20 -> 200"]);
    shop.kvs(r#"put shop/cart {"limit":501}"#).code(1);
}

#[test]
fn the_default_retention_period_replaces_none() {
    let shop = Shop::new();
    shop.write([("tax", "19")]);
    shop.run("retention set own 7d");
    prints(&shop.apply("").success(), ["+ (retention)  30d"]);
    shop.run("apply config --under own/a --yes");
    shop.write([("kvs-apply.yaml", "retention: unchanged")]);
    shop.run("apply config --under bare --yes");
    assert_eq!(shop.run("retention list"), "PERIOD  PREFIX\n7d      own\n30d     shop\n");
    shop.write([("kvs-apply.yaml", "retention: 1d")]);
    prints(&shop.apply("").success(), ["30d -> 1d: this deletes older versions"]);
    shop.plan("--exit-code").success();
}

#[test]
fn a_plan_file_applies_what_was_reviewed_unless_the_prefix_has_changed() {
    let shop = Shop::applied();
    shop.write([("cart", "{\"limit\": 50}\n"), ("logo", "\0\u{1}")]);
    shop.plan("--out reviewed --commit abcdef0").success();
    assert_eq!(
        shop.machine.path("reviewed").metadata().unwrap().permissions().mode() & 0o777,
        0o600
    );
    shop.run("put shop/tax 7");
    prints(&shop.kvs("apply reviewed --yes").code(1), ["shop has changed since the plan was made"]);
    assert_eq!(shop.get("shop/logo"), "");

    shop.plan("--out reviewed --commit abcdef0").success();
    std::fs::rename(shop.machine.path("config"), shop.machine.path("moved")).unwrap();
    shop.kvs("apply reviewed --yes --under other").code(2);
    prints(&shop.kvs("apply reviewed --yes").success(), [".limit: 20 -> 50", "7 -> 19"]);
    assert_eq!(shop.listed("shop", "commit")[0], "abcdef0");
    shop.run("plan moved --under shop --exit-code");
    shop.kvs("apply reviewed --yes").success().stdout("No changes.\n");

    shop.machine.file("reviewed", r#"{"kvs_plan":1,"fingerpr"#);
    prints(&shop.kvs("apply reviewed --yes").code(1), ["cannot use the plan"]);
}

#[test]
fn errors_name_the_file_and_line_but_no_value() {
    let shop = Shop::new();
    shop.write([
        ("a.yaml", "password: !s3cr3t"),
        ("b.yaml", "password: *s3cr3t"),
        ("c.properties", r"password=\us3cr3t"),
        ("d.ndjson", r#"{"key":"a","data":1,"timestamp":"s3cr3t"}"#),
        ("e.csv", "key;pin\na;7.319\n"),
    ]);
    std::fs::write(shop.machine.path("config/f.properties"), b"password=s3cr\xfcnkohl\n").unwrap();
    let refused = shop.plan("--parse").code(1);
    prints(&refused, ["a.yaml: line 1", "c.properties: line 1", "f.properties: line 1", "iconv"]);
    let refused = stderr(&refused);
    assert!(!refused.contains("s3cr") && !refused.contains("319"), "{refused}");
}

#[test]
fn secrets_in_markup_directives_and_arguments_are_hidden() {
    let shop = Shop::applied();
    for secret in ["s3cr3t", "s3cr3t2"] {
        shop.write([
            ("a.xml", &format!("<db><password>{secret}</password></db>")),
            ("b.conf", &format!("user ann\npassword {secret}\n")),
            ("c.conf", &format!("requirepass {secret}\n")),
            ("d.json", &format!(r#"{{"args": ["--password", "{secret}"]}}"#)),
            ("e.sh", &format!("run --password {secret}\n")),
        ]);
        let shown = stdout(&shop.apply("").success());
        assert!(shown.contains("e.sh") && !shown.contains("s3cr3t"), "{shown}");
    }
}

#[test]
fn a_file_of_a_stage_has_the_key_that_it_has_in_its_folder() {
    let shop = Shop::new();
    let stages = "stages: [{prefix: shop, from: [base, canary/log.yaml]}]\n";
    shop.write([
        ("base/log.yaml", "level: warn"),
        ("canary/log.yaml", "level: debug"),
        ("canary/other", "1"),
    ]);
    for (read, key) in [("", "shop/log.yaml"), ("read: {parse: true}", "shop/log")] {
        shop.write([("kvs-apply.yaml", &format!("{stages}{read}"))]);
        prints(&shop.kvs("apply config --yes --allow-mass-delete").success(), ["\n1 to create"]);
        prints(&shop.kvs(&format!("get {key}")).success(), ["debug"]);
    }
}

#[test]
fn a_comparison_names_the_side_that_is_missing() {
    let shop = Shop::staged();
    for sides in ["shop/mian shop/canary", "shop/canary shop/mian", "shop/canary/cart shop/mian"] {
        prints(&shop.kvs(&format!("diff {sides}")).code(1), ["shop/mian"]);
    }
}

#[test]
fn a_manifest_leads_to_no_file_outside_the_folder() {
    let shop = Shop::new();
    shop.machine.file("private/login.json", r#"{"title": "hunter2"}"#);
    shop.write([("base/cart", "1"), ("refers.json", r#"{"$ref": "../private/login.json"}"#)]);
    std::os::unix::fs::symlink("../private", shop.machine.path("config/link")).unwrap();
    for manifest in [
        "stages: [{prefix: shop, from: [link]}]",
        "stages: [{prefix: shop, from: [link/login.json]}]",
        "stages: [{prefix: shop, from: [base]}]\nschemas: {cart: link/login.json}",
        "stages: [{prefix: shop, from: [base]}]\nschemas: {cart: refers.json}",
    ] {
        shop.write([("kvs-apply.yaml", manifest)]);
        prints(&shop.kvs("plan config").code(1), ["outside the folder", "--follow-links"]);
        shop.run("plan config --follow-links");
    }
}

#[test]
fn a_misplaced_manifest_is_no_value() {
    let shop = Shop::applied();
    for name in ["team/kvs-apply.yaml", "KVS-Apply.yaml", "kvs-apply.yaml.txt"] {
        shop.write([(name, "retention: 1d")]);
        prints(&shop.plan("").code(1), [name, "looks like a manifest"]);
        shop.remove(name);
    }
}

#[test]
fn records_hide_private_keys_and_the_secrets_of_embedded_files() {
    let shop = Shop::new();
    shop.write([("kvs-apply.yaml", "modes: {db: cdwr--------}")]);
    let [first, second] = ["hunter1", "hunter2"].map(|secret| {
        let cache = format!("redis.conf: |\n  requirepass {secret}\n");
        shop.write([("db", secret), ("cache.yaml", &cache)]);
        shop.apply("").success();
        shop.current()
    });
    for line in
        [format!("deployment show shop {second}"), format!("rollback shop --to {first} --dry-run")]
    {
        let shown = shop.run(&line);
        assert!(!shown.contains("hunter"), "{shown}");
        assert!(shop.run(&format!("{line} --show-secrets")).contains("hunter"));
    }
}

#[test]
fn a_folder_that_moves_to_a_deployment_of_its_own_is_safe_from_the_earlier_one() {
    let shop = Shop::applied();
    shop.write([("pay/fee", "1")]);
    shop.apply("").success();
    shop.run("deployment release shop --yes");
    shop.run("apply config/pay --under shop/pay --yes");
    shop.remove("pay/fee");
    prints(&shop.apply("").code(1), ["overlaps shop/pay"]);
}

#[test]
fn a_plan_file_is_only_for_its_own_store() {
    let (staging, production) = (Shop::new(), Shop::new());
    staging.write([("db", "1")]);
    staging.plan("--out saved").success();
    prints(
        &staging.kvs(&format!("apply saved --yes --server {}", production.url)).code(1),
        ["another store"],
    );
    staging.run("apply saved --yes");
}
