//! Every preview of the command line, with every example of a secret.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::PermissionsExt as _;

use serde::Deserialize;
use serde_json::json;

use crate::support::{Machine, OneNode, stderr, terminal, wait};

const SECRET: &str = "plum7";
const OPEN: &str = "pear3";

#[derive(Deserialize)]
struct Example {
    key: String,
    r#type: String,
    value: String,
}

/// Each has a folder of its own, and its number follows its marks, so that one output can be judged for all of them.
fn examples(version: &str) -> Vec<Example> {
    let mut file: serde_json::Value = include_str!("../secret-examples.json").parse().unwrap();
    let mut all: Vec<Example> = serde_json::from_value(file["examples"].take()).unwrap();
    for (at, example) in all.iter_mut().enumerate() {
        example.key = format!("{at:02}/{}", example.key);
        for mark in [SECRET, OPEN] {
            example.value = example.value.replace(mark, &format!("{mark}-{at:02}{version}"));
        }
    }
    all
}

fn write_records(machine: &Machine, version: &str) {
    let line = |it: &Example| {
        json!({"key": it.key, "content_type": it.r#type, "text": it.value}).to_string()
    };
    machine.file(
        &format!("{version}.ndjson"),
        &examples(version).iter().map(line).collect::<Vec<_>>().join("\n"),
    );
}

/// A list shows only the beginning of a value, which may end before its open part.
fn faults(preview: &str, shown: &str, is_by_field: bool) -> Vec<String> {
    let wrong = examples("").into_iter().enumerate().filter(|(at, Example { value, .. })| {
        let shows = |mark| shown.contains(&format!("{mark}-{at:02}"));
        shows(SECRET)
            || value.contains(OPEN) && !shows(OPEN) && (is_by_field || !value.contains(SECRET))
    });
    wrong.map(|(_, it)| format!("{preview}: {} = {}", it.key, it.value)).collect()
}

fn watched(node: &OneNode) -> String {
    let (ours, theirs) = terminal();
    let mut child = node
        .machine
        .spawn_into(["watch", "shop", "--after", "start", "--server", &node.url], theirs.into());
    let shown = BufReader::new(ours).lines().take(examples("").len()).map(Result::unwrap).collect();
    child.kill().and_then(|()| child.wait()).unwrap();
    shown
}

#[test]
fn every_preview_hides_each_secret_and_nothing_else() {
    let node = OneNode::new();
    for version in ["a", "b"] {
        write_records(&node.machine, version);
    }
    let first = node.run(["apply", "a.ndjson", "--under", "shop", "--yes"]);
    let deployed = || node.json(["deployment", "list", "shop", "--json"]);
    let (old, time) =
        (deployed(), node.json(["put", "later", "1", "--json"])["timestamp"].to_string());
    let each = |show: &dyn Fn(&Example) -> (String, i32)| -> String {
        examples("a").iter().map(|it| show(it).0).collect()
    };
    let key = |prefix: &str, it: &Example| format!("{prefix}/{}", it.key);
    let lists = [
        ("apply", first),
        ("tree", node.run(["tree", "shop"])),
        ("watch", watched(&node)),
        ("import of new keys", node.run(["import", "a.ndjson", "--under", "new", "--dry-run"])),
        (
            "put",
            each(&|it| {
                node.on_terminal(
                    ["put", &key("other", it), "--content-type", &it.r#type, "--", &it.value],
                    "",
                )
            }),
        ),
        ("history", each(&|it| node.on_terminal(["history", &key("shop", it)], ""))),
    ];
    let by_field = [
        ("grep", node.run(["grep", "p", "shop"])),
        ("import", node.run(["import", "b.ndjson", "--under", "shop", "--dry-run"])),
        ("plan", node.run(["plan", "b.ndjson", "--under", "shop", "--json"])),
        ("offline", node.run(["plan", "b.ndjson", "--under", "shop", "--offline"])),
        ("apply", node.run(["apply", "b.ndjson", "--under", "shop", "--yes"])),
        ("show", node.run(["deployment", "show", "shop", deployed()["id"].as_str().unwrap()])),
        (
            "rollback",
            node.run(["rollback", "shop", "--to", old["id"].as_str().unwrap(), "--dry-run"]),
        ),
        ("diff of prefixes", node.run(["diff", "other", "shop"])),
        ("diff --at", node.run(["diff", "shop", "--at", &time])),
        ("diff", each(&|it| node.on_terminal(["diff", &key("shop", it)], ""))),
        (
            "diff of keys",
            each(&|it| node.on_terminal(["diff", &key("other", it), &key("shop", it)], "")),
        ),
    ];
    let mut found: Vec<_> =
        lists.iter().flat_map(|(name, shown)| faults(name, shown, false)).collect();
    found.extend(by_field.iter().flat_map(|(name, shown)| faults(name, shown, true)));
    assert!(found.is_empty(), "{found:#?}");

    for asked in [
        node.run(["tree", "shop", "--show-secrets"]),
        node.run(["tree", "shop", "--json"]),
        node.run(["diff", "shop/00/secrets/db"]),
        node.run(["diff", "shop", "--at", &time, "--json"]),
        node.run(["import", "a.ndjson", "--dry-run", "--show-secrets"]),
        node.on_terminal(["history", "shop/00/secrets/db", "--values"], "").0,
    ] {
        assert!(asked.contains("plum7-00"), "{asked}");
    }
}

#[test]
fn the_echo_of_an_edit_hides_a_secret() {
    let node = OneNode::new();
    node.machine.file("edited", &json!({"host": OPEN, "password": SECRET}).to_string());
    for (key, shows_host) in [("db", true), ("secrets/db", false)] {
        let (ours, theirs) = terminal();
        let mut edit = node.machine.std(["edit", key, "--server", &node.url]);
        edit.env_remove("VISUAL").env("EDITOR", "cp edited").stdout(theirs);
        assert!(edit.status().unwrap().success());
        drop(edit);
        let shown = BufReader::new(ours).lines().next().unwrap().unwrap();
        assert!(shown.contains("(hidden)") && !shown.contains(SECRET), "{shown}");
        assert_eq!(shown.contains(OPEN), shows_host, "{shown}");
        assert!(node.run(["get", key]).contains(SECRET));
    }
}

#[test]
fn the_list_of_conflicts_hides_the_same() {
    let machine = Machine::new();
    let [url, _] = machine.cluster(["a", "b"]);
    machine.run(["stop", "b"]);
    for version in ["a", "b"] {
        write_records(&machine, version);
    }
    machine.run(["import", "a.ndjson", "--server", &url]);
    machine.run(["stop", "a"]);
    machine.run(["start", "b"]);
    wait::block_until("the node serves alone", || {
        machine.kvs(["import", "b.ndjson", "--local", "b"]).ok().is_ok()
    });
    machine.run(["start", "a"]);
    let list = || machine.run(["conflicts", "--local", "b"]);
    wait::block_until("all conflicts are listed", || list().lines().count() > examples("").len());
    assert_eq!(faults("conflicts", &list(), false), [""; 0]);
    assert!(machine.run(["conflicts", "--local", "b", "--show-secrets"]).contains(SECRET));
}

#[test]
fn a_file_gets_a_warning_only_if_it_has_a_secret_and_everyone_can_read_it() {
    let node = OneNode::new();
    for (key, mode, warns) in
        [("secrets/a", 0o644, true), ("secrets/a", 0o640, false), ("a", 0o644, false)]
    {
        node.run(["put", key, "1"]);
        node.machine.file("template", &format!("{{{{ get('{key}') }}}}"));
        fs::set_permissions(node.machine.file("out", ""), fs::Permissions::from_mode(mode))
            .unwrap();
        for mut command in
            [node.kvs(["export", key, "-o", "out"]), node.kvs(["render", "template:out", "--once"])]
        {
            assert_eq!(
                stderr(&command.assert().success()).contains("readable for all"),
                warns,
                "{command:?}"
            );
        }
    }
}

#[test]
fn a_piped_tree_has_the_numbers_about_secrets_and_reports_what_it_hides() {
    let node = OneNode::new();
    let tree = || node.machine.kvs(["tree", "app", "--server", &node.url]).assert().success();
    node.run(["put", "app/max_tokens", "512"]);
    tree().stdout("app\n  max_tokens  512\n").stderr("");
    node.run(["put", "app/password", "123456"]);
    let hiding = tree().stdout("app\n  max_tokens  512\n  password  (hidden)\n");
    assert!(stderr(&hiding).contains("--show-secrets"));
}
