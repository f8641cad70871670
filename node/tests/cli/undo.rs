//! `kvs rollback`, `--at`, `kvs retention` and `kvs schema`.

use crate::support::{OneNode, stderr, stdout};

/// The time of the last write.
fn now(node: &OneNode) -> String {
    node.json(["history", "-r", "/", "--limit", "1", "--json"])["timestamp"].to_string()
}

#[test]
fn a_rollback_asks_first_and_fails_if_it_leaves_a_key_out() {
    let node = OneNode::new();
    node.run(["put", "a/busy", "0"]);
    node.run(["put", "a/calm", "0"]);
    let time = &now(&node);
    for value in ["1", "2", "3", "4"] {
        node.run(["put", "a/busy", value]);
    }
    node.run(["rm", "a/calm"]);
    for command in ["ls", "tree", "export", "diff"] {
        let partial = node.kvs([command, "a", "--at", time]).assert().code(1);
        assert!(
            stdout(&partial).contains("calm") && stderr(&partial).contains("left out a/busy"),
            "{partial}"
        );
    }
    let asked = node.kvs(["rollback", "a", "--to", time]).assert().code(2);
    assert!(stdout(&asked).contains("restore  a/calm\n"), "{asked}");
    node.kvs(["get", "a/calm"]).assert().code(1);
    let done = node.kvs(["rollback", "a", "--to", time, "--yes"]).assert().code(1);
    assert_eq!(stdout(&done).matches("unknown  a/busy").count(), 1, "{done}");
    assert_eq!(
        [node.run(["get", "a/busy"]), node.run(["get", "a/calm"])]
            .map(|text| text.trim().to_owned()),
        ["4", "0"]
    );
    node.run(["put", "a/calm", "5"]);
    let printed = stdout(&done);
    let until = printed.split_whitespace().skip_while(|word| *word != "--until").nth(1).unwrap();
    let continued =
        node.kvs(["rollback", "a", "--to", time, "--until", until, "--yes"]).assert().code(1);
    assert!(stdout(&continued).contains("keep     a/calm"), "{continued}");
    node.kvs(["rollback", "a/*", "--to", time, "--yes"]).assert().code(1);
    node.kvs(["rollback", "", "--to", time, "--yes"]).assert().code(2);
}

#[test]
fn a_retention_period_is_shortened_or_ended_only_after_a_confirmation() {
    let node = OneNode::new();
    node.run(["retention", "set", "a", "7d"]);
    node.run(["retention", "set", "a", "8d"]);
    node.kvs(["retention", "set", "a", "7m"]).assert().code(2);
    node.kvs(["retention", "delete", "a"]).assert().code(2);
    assert_eq!(node.json(["retention", "list", "--json"])["period"], "8d");
}

#[test]
fn an_import_that_violates_a_schema_fails_and_names_the_key() {
    let node = OneNode::new();
    let schema = "\u{feff}{\r\n\"type\": \"integer\"}\r\n";
    node.kvs(["schema", "set", "a", "-"]).write_stdin(schema).assert().success();
    let records = "{\"key\":\"a/x\",\"data\":true}\n";
    let refused = node.kvs(["import", "--from", "kvs"]).write_stdin(records).assert().code(1);
    assert!(stderr(&refused).contains("a/x violates the schema of a"), "{refused}");
}

#[test]
fn a_restore_says_when_the_previous_version_has_the_same_value() {
    let node = OneNode::new();
    node.run(["put", "a", "1"]);
    for (values, is_same) in [(["2", "3"], false), (["4", "4"], true)] {
        for value in values {
            node.run(["put", "a", value]);
        }
        let restored = node.kvs(["restore", "a"]).assert().success();
        assert_eq!(stderr(&restored).contains("the same value"), is_same, "{restored}");
    }
}

#[test]
fn a_schema_of_several_files_checks_an_edit_of_yaml() {
    let node = OneNode::new();
    let schema = node.machine.file("app.yaml", "properties:\n  port: {$ref: port.json}\n");
    let set = || node.kvs(["schema", "set", "a", schema.to_str().unwrap()]).assert();
    assert!(stderr(&set().code(1)).contains("port.json, to which"));
    node.machine.file("port.json", r#"{"maximum": 99}"#);
    set().success();
    node.run(["put", "a/x", "port: 1", "--content-type", "application/yaml"]);
    let edit = |text: &str| {
        let mut edit = node.kvs(["edit", "a/x"]);
        edit.env("EDITOR", format!("echo '{text}' >")).env("TMPDIR", node.machine.path("home"));
        edit.assert()
    };
    let refused = stderr(&edit("port: 100").code(1));
    assert!(refused.contains("at /port") && refused.ends_with(".yaml\n"), "{refused}");
    edit("port: 2 # Two.").success();
    assert_eq!(node.run(["get", "a/x", "--raw"]), "port: 2 # Two.");
}
