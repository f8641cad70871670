//! Plans for pull requests and the logs of pipelines, and `kvs grep`.

use super::{Shop, json_lines, prints};
use crate::support::{stderr, stdout};

#[test]
fn no_name_value_or_message_becomes_a_command_of_a_pipeline() {
    let shop = Shop::new();
    let manifest = "stages: [{prefix: '::error::a'}]";
    shop.write([
        ("kvs-apply.yaml", manifest),
        ("##[error]b", "##[error]c\n ::error::d"),
        (".##[error]e", ""),
    ]);
    let lines = [
        "plan config",
        "plan config --json",
        "plan config --markdown",
        "plan config --full",
        "plan config --full --markdown",
        "plan config --offline",
        "apply config --yes -m ##[error]f",
    ];
    for line in
        lines.into_iter().chain(["deployment list", "deployment show ::error::a", "grep error"])
    {
        let result = shop.kvs(line).success();
        let printed = stdout(&result) + &stderr(&result);
        let is_command = |line: &str| line.contains("##[") || line.trim_start().starts_with("::");
        assert!(
            printed.contains("error]") && !printed.lines().any(is_command),
            "{line}: {printed}"
        );
    }
    assert_eq!(shop.listed("", "message"), ["##[error]f"]);
}

#[test]
fn a_plan_in_markdown_has_its_changes_and_its_refusal() {
    let shop = Shop::applied();
    shop.write([("tax", "7"), ("note", "``` @ann")]);
    let changes = "**1 to create, 1 to change.**\n\n````diff\n@@ shop @@\n+ note  ``` @ann\n! tax  19 -> 7\n````\n\n";
    shop.plan("--markdown --exit-code").code(4).stdout(changes);
    shop.write([(".env", "")]);
    assert!(
        stdout(&shop.plan("--markdown"))
            .contains("**Notices**\n\n```text\nfile config/.env: left out")
    );
    shop.write([("broken.json", "{")]);
    assert!(
        stdout(&shop.plan("--markdown").code(1))
            .starts_with("**The plan has failed.**\n\n```text\nfile config/broken.json")
    );
}

#[test]
fn a_text_is_found_in_fields_names_comments_and_secrets() {
    let shop = Shop::new();
    shop.write([
        ("a.json", r#"{"hosts": ["x", "\u0064b1.lan"], "db1.lan": 5, "url": "pg://ann:pw@db1.lan", "near": "db1-lan"}"#),
        ("b.yaml", "port: 1\n# Moved from DB1.lan\n"),
        ("c.conf", "server db1.lan;\n"),
        ("private", "db1.lan"),
        ("kvs-apply.yaml", "modes: {private: cdwr--------}"),
    ]);
    shop.apply("").success();
    shop.run("put shopping db1.lan --text");
    let expected = r#"shop/a.json  ."db1.lan"  5
shop/a.json  .hosts[1]  "db1.lan"
shop/a.json  .url  (hidden)
shop/b.yaml  line 2  # Moved from DB1.lan
shop/c.conf  line 1  server db1.lan;
shop/private  line 1  (hidden)
"#;
    assert_eq!(shop.run("grep -i db1.LAN shop"), expected);
    assert_eq!(json_lines(&shop.kvs("grep DB1 --json").success()).len(), 1);
    prints(&shop.kvs("grep db2 shop").code(1), ["found nothing in 4 values"]);
}

#[test]
fn a_large_value_in_another_order_is_compared_within_a_limit_of_processor_time() {
    let shop = Shop::new();
    for step in [7_919, 10_007] {
        let list: Vec<u64> = (0..60_000).map(|at| at * step % 60_000).collect();
        shop.write([("blocked", &format!("{list:?}"))]);
        shop.apply("").success();
    }
    let mut limited = assert_cmd::Command::new("sh");
    limited.args([
        "-c",
        r#"ulimit -c 0; ulimit -t 20; exec "$0" diff shop/blocked"#,
        crate::support::KVS,
    ]);
    limited.env("HOME", shop.machine.path("home")).env("KVS_SERVER", &shop.url).assert().success();
}
