//! Values, keys and times on a terminal.

use crate::support::{Machine, OneNode, one_line, stderr, stdout, wait};

#[test]
fn a_word_is_stored_as_text_with_an_option_or_after_confirmation() {
    let node = OneNode::new();
    one_line(&node.kvs(["put", "home/lamp", "on"]).assert().code(1), ["not JSON", "--text"]);
    node.run(["put", "home/lamp", "on", "--text"]);
    assert_eq!(node.run(["get", "home/lamp"]), "\"on\"\n");
    assert_eq!(node.run(["get", "home/lamp", "--raw"]), "on", "as in a file: not a byte more");
    let (output, code) = node.on_terminal(["put", "home/lamp", "off"], "n\n");
    assert!(code == 1 && output.contains("off is not JSON. Store \"off\"? [y/N]"), "{output}");
    assert_eq!(node.run(["get", "home/lamp", "--raw"]), "on");
    let (output, code) = node.on_terminal(["put", "home/lamp", "off"], "y\n");
    assert!(code == 0 && output.contains("home/lamp = \"off\""), "{output}");
    assert_eq!(node.run(["get", "home/lamp", "--raw"]), "off");
    node.kvs(["put", "notes", "-", "--text"]).write_stdin("one\n\"two\"\n").assert().success();
    assert_eq!(node.run(["get", "notes", "--raw"]), "one\n\"two\"\n");
    assert_eq!(node.run(["get", "notes"]), "\"one\\n\\\"two\\\"\\n\"\n");
}

#[test]
fn json_without_its_quotation_marks_is_corrected_after_confirmation() {
    let node = OneNode::new();
    let (output, code) = node.on_terminal(["put", "socks", "[red,blue]"], "y\n");
    assert!(code == 0 && output.contains(r#"Store ["red","blue"]?"#), "{output}");
    assert_eq!(node.run(["get", "socks"]), "[\"red\",\"blue\"]\n");
    let refused = node.kvs(["put", "lamp", "{on:", "true}"]).assert().code(2);
    one_line(&refused, [r#"kvs put lamp '{"on":true}'"#]);
    let refused = node.kvs(["put", "lamp", "it's", "on"]).assert().code(2);
    one_line(&refused, [r"kvs put lamp 'it'\''s on' --text"]);
    let refused = node.kvs(["put", r#"{"on":true}"#, "home/lamp"]).assert().code(2);
    one_line(&refused, [r#"kvs put home/lamp '{"on":true}'"#]);
    assert_eq!(node.run(["ls"]), "socks\n");
}

#[test]
fn text_is_printed_and_control_characters_are_escaped() {
    let node = OneNode::new();
    let put = |key: &str, content_type: &str, data: &[u8]| {
        let put = ["put", key, "-", "--content-type", content_type];
        node.kvs(put).write_stdin(data.to_vec()).assert().success();
    };
    put("a/note", "text/plain", b"buy milk\nand tea");
    put("a/photo", "image/png", b"\x89PNG\r\n\x1a\n");
    put("a/trap", "text/plain", b"\x1b]0;owned\x07");
    node.run(["put", "a/json", "\"\u{9b}2J\u{202e}\""]);
    let wanted = "a\n  json  \"\\u{9b}2J\\u{202e}\"\n  note  buy milk\\nand tea\n  photo  <8 bytes, image/png>\n  \
                  trap  <10 bytes, text/plain>\n";
    assert_eq!(node.run(["tree", "a"]), wanted);
    for key in ["a/json", "a/trap", "a/photo"] {
        let (output, _) = node.on_terminal(["get", key], "");
        assert!(!output.contains(['\u{1b}', '\u{9b}', '\u{202e}', '\u{7}']), "{output:?}");
        assert!(
            !node.kvs(["get", key]).assert().get_output().stdout.contains(&b'<'),
            "bytes as they are"
        );
    }
    let (output, _) = node.on_terminal(["export", "a"], "");
    assert!(
        output.contains(r#""content_type":"text/plain","text":"buy milk\nand tea"}"#),
        "{output}"
    );
    assert!(
        output.contains(r#""data":"\u009b2J\u202e""#) && output.contains(r#""size":8}"#),
        "{output}"
    );
    let line = r#"{"key":"b","content_type":"text/plain","text":"tea"}"#;
    node.kvs(["import"]).write_stdin(line).assert().success();
    assert_eq!(node.run(["get", "b"]), "tea");
    let (output, _) = node.on_terminal(["get", "a/note"], "");
    assert_eq!(output, "buy milk\r\nand tea\r\n");
}

#[test]
fn a_tree_starts_with_the_key_and_marks_subtrees_below_its_depth() {
    let node = OneNode::new();
    for key in ["home", "home/a", "home/b/c/d", "home/b-/x", "home/e/f", "home/e"] {
        node.run(["put", key, "1"]);
    }
    assert_eq!(
        node.run(["tree", "home", "--depth", "1"]),
        "home  1\n  a  1\n  b/\n  b-/\n  e/  1\n"
    );
    assert_eq!(node.run(["tree", "-d", "1"]), "home/  1\n");
    assert_eq!(
        node.run(["tree", "home/", "-d", "2"]),
        "home  1\n  a  1\n  b\n    c/\n  b-\n    x  1\n  e  1\n    f  1\n"
    );
    assert_eq!(node.run(["tree", "home/a"]), "home\n  a  1\n");
    assert_eq!(node.run(["tree", "home/e", "--json"]).lines().count(), 2);
    assert_eq!(node.run(["ls", "home/"]), node.run(["ls", "home"]));
    let (output, _) = node.on_terminal(["get", "home/b"], "");
    assert!(output.contains("404") && output.contains("kvs ls home/b"), "{output}");
    let (output, _) = node.on_terminal(["rm", "hmoe"], "");
    assert!(output.contains("hmoe: 404") && output.contains("did you mean home?"), "{output}");
}

#[test]
fn the_error_for_a_deleted_key_has_the_time_and_the_command_to_restore_it() {
    let node = OneNode::new();
    node.run(["put", "home/lamp", "1"]);
    node.run(["delete", "home/lamp"]);
    let (output, code) = node.on_terminal(["get", "home/lamp"], "");
    assert_eq!(code, 1);
    assert!(
        output.contains("home/lamp: deleted ") && output.contains("kvs restore home/lamp"),
        "{output}"
    );
    let (output, _) = node.on_terminal(["get", "home/lamp", "--local", "node1"], "");
    assert!(output.contains("kvs restore home/lamp --local node1"), "{output}");
    let missing = node.kvs(["get", "home/lamp"]).assert().code(1);
    assert!(stderr(&missing).contains("404") && stderr(&missing).contains("deleted at"));
}

#[test]
fn suggested_commands_go_to_the_same_store() {
    let node = OneNode::new();
    node.run(["put", "home/red lamp", "1"]);
    for ([command, first, second, third], suggestion) in [
        (["get", "home/red lamp", "--revision", "0000-"], "kvs history 'home/red lamp'"),
        (["put", "home/lamp", "[1,", "2]"], "kvs put home/lamp '[1,2]'"),
        (["put", "[1]", "home/lamp", "--json"], "kvs put home/lamp '[1]' --json"),
        (["put", "home/lamp", "@my", "lamp.json"], "kvs put home/lamp '@my lamp.json'"),
    ] {
        let (output, _) = node.on_terminal([command, "--local", "node1", first, second, third], "");
        assert!(output.contains(&format!("{suggestion} --local node1")), "{output}");
    }
    let (output, _) = node.on_terminal(["get", "home", "--local", "node1"], "");
    assert!(output.contains("kvs ls home --local node1"), "{output}");
}

#[test]
fn suggested_commands_keep_the_options_of_a_write() {
    let node = OneNode::new();
    let put = |arguments: &str| node.kvs(["put"]).args(arguments.split(' ')).assert().code(2);
    for options in [
        "--text --if-absent --json --ttl 1h",
        "--content-type text/plain --if-match 1234 --acks all --sites 2",
    ] {
        // Only JSON gets its quotation marks back.
        one_line(&put(&format!("a [b, c] {options}")), [&format!("kvs put a '[b, c]' {options}")]);
        one_line(&put(&format!("[1] a {options}")), [&format!("kvs put a '[1]' {options}")]);
    }
    let backup = node.run(["backup", "create"]);
    node.run(["put", "a", "1"]);
    let backup = backup.split(':').next().unwrap();
    let printed = node.run(["rollback", "a", "--from-backup", backup, "--acks", "all", "--yes"]);
    assert_eq!(printed.matches(" --acks all").count(), 2, "{printed}");
}

#[test]
fn a_terminal_shows_short_ids_and_relative_times() {
    let node = OneNode::new();
    let id = node.json(["member", "list", "--json"])["id"].as_str().unwrap().to_owned();
    assert!(node.run(["member", "list"]).contains(&id));
    let (output, _) = node.on_terminal(["member", "list"], "");
    assert!(output.contains(&id[..8]) && !output.contains(&id), "{output}");
    assert!(output.contains(" ago") || output.contains("just now"), "{output}");
}

#[test]
fn a_missing_key_and_an_unreachable_node_have_different_exit_codes() {
    let node = OneNode::new();
    node.kvs(["get", "a"]).assert().code(1);
    node.machine.run(["stop", "node1"]);
    one_line(&node.kvs(["get", "a"]).assert().code(3), ["Connection refused"]);
    // Without `http://`.
    let address = node.url.strip_prefix("http://").unwrap();
    let refused = node.machine.kvs(["get", "a", "--server", address]).assert().code(3);
    assert!(stderr(&refused).contains(&node.url), "{}", stderr(&refused));
}

#[test]
fn commands_have_common_aliases() {
    let node = OneNode::new();
    node.run(["set", "a/b", "1"]);
    assert_eq!(node.run(["cat", "a/b"]), "1\n");
    assert_eq!(node.run(["list", "a"]), "b\n");
    assert_eq!(node.run(["log", "a/b", "-o", "json"]).lines().count(), 1);
    let json = node.json(["get", "a/b", "-o", "json"]);
    assert_eq!(json["data"], 1);
    assert_eq!(json, node.json(["get", "a/b", "--json"]));
    node.run(["rm", "a/b"]);
    node.run(["undo", "a/b"]);
    let help = node.run(["help"]);
    assert!(help.contains("rm") && help.contains("Try it"), "{help}");
    // `export -o` still names a file.
    node.run(["export", "-o", "all.ndjson"]);
    assert!(node.machine.path("all.ndjson").exists());
}

#[test]
fn plans_statuses_and_errors_have_colour_only_on_a_terminal_that_wants_it() {
    let node = OneNode::new();
    node.run(["put", "shop/old", "1"]);
    node.run(["put", "shop/old", "\"\u{9b}31m\""]);
    std::fs::create_dir(node.machine.path("files")).unwrap();
    std::fs::write(node.machine.path("files/new"), "\x1b[5m").unwrap();
    let plan = "plan files --under shop --allow-mass-delete";
    for (line, wanted) in [
        (plan, "\x1b[32m  + new"),
        (plan, "\x1b[31m  - old"),
        ("diff shop/old", "\x1b[31m-1\x1b[0m"),
        ("status", "\x1b[32mnormal\x1b[0m"),
        ("get absent", "\x1b[31mkvs:\x1b[0m "),
    ] {
        let shown = node.machine.in_colour(line, &[]);
        assert!(shown.contains(wanted), "{shown:?}");
        assert!(!shown.contains("\x1b[5m") && !shown.contains('\u{9b}'), "{shown:?}");
        for variable in [("NO_COLOR", "1"), ("TERM", "dumb")] {
            assert!(!node.machine.in_colour(line, &[variable]).contains('\x1b'), "{line}");
        }
        let mut piped = node.kvs([]);
        piped.args(line.split(' ')).env_remove("NO_COLOR").env("CLICOLOR_FORCE", "1");
        let piped = piped.output().unwrap();
        assert!(!piped.stdout.contains(&0x1b) && !piped.stderr.contains(&0x1b), "{piped:?}");
    }
    for form in ["--json", "--markdown"] {
        let shown = node.machine.in_colour(&format!("{plan} {form}"), &[]);
        assert!(shown.contains("new") && !shown.contains('\x1b'), "{shown:?}");
    }
}

#[test]
fn only_commands_that_read_accept_a_key_as_ls_prints_it() {
    let node = OneNode::new();
    for (key, value) in [("shop", "1"), ("shop", "2"), ("shop/a", "3"), ("home/a", "4")] {
        node.run(["put", key, value]);
    }
    assert_eq!(node.run(["ls"]), "home/\nshop/\n");
    for command in ["get", "history", "diff", "stat"] {
        assert!(!node.run([command, "shop/", "--json"]).is_empty());
    }
    one_line(&node.kvs(["get", "home/"]).assert().code(1), ["kvs ls home"]);
    node.kvs(["put", "shop/", "5"]).assert().failure();
    node.kvs(["rm", "shop/"]).assert().failure();
    for prefix in ["home", "home/", "shop/"] {
        let advice = format!("`kvs deployment undo {}", prefix.trim_end_matches('/'));
        one_line(&node.kvs(["undo", prefix]).assert().code(1), [&advice, "kvs rollback"]);
    }
    let mistyped = node.kvs(["restore", "shop", "deadbeef"]).assert().code(1);
    assert!(!stderr(&mistyped).contains("kvs rollback"), "{}", stderr(&mistyped));
    assert_eq!(node.run(["--server", &node.url, "get", "shop/"]), "2\n");
    let (shown, _) = node.on_terminal(["history", "shop"], "");
    assert!(shown.contains("not recorded"), "{shown}");
}

#[test]
fn a_taken_name_comes_with_the_command_that_frees_it() {
    let node = OneNode::new();
    std::fs::create_dir(node.machine.path("next")).unwrap();
    std::fs::write(node.machine.path("next/node1.yaml"), "port: 0").unwrap();
    let refused = node.machine.kvs(["start", "next/node1.yaml"]).assert().code(1);
    one_line(&refused, ["`kvs stop node1`"]);
    for command in ["status", "stop"] {
        let other = node.machine.kvs([command, "next/node1.yaml"]).assert().failure();
        one_line(&other, ["next/node1.yaml is not running"]);
        assert!(!stderr(&other).contains("kvs stop"), "{}", stderr(&other));
    }
}

#[test]
fn the_lifetime_of_a_token_is_readable() {
    let machine = Machine::new();
    let url = machine.start_with("node1", "");
    machine.run(["user", "create", "till", "--scope", "read"]);
    let create = |ttl| machine.kvs(["token", "create", "--user", "till", "--ttl", ttl]).assert();
    let whoami = |token: &str| {
        machine.kvs(["token", "whoami", "--server", &url, "--token", token.trim()]).assert()
    };
    one_line(&create("nevr").code(1), ["--ttl never"]);
    let lasting = stdout(&create("never"));
    let line = format!("token whoami --server {url} --token {}", lasting.trim());
    assert!(machine.in_colour(&line, &[]).contains("until   never"));
    assert!(stdout(&whoami(&lasting)).ends_with("Z\n"), "a script always gets a time");
    assert!(stdout(&whoami(&stdout(&create("1h")))).ends_with("Z\n"));
    let brief = stdout(&create("1s"));
    wait::block_until("the token expires", || whoami(&brief).try_success().is_err());
    one_line(&whoami(&brief), ["the token expired at 20", ".000Z"]);
    let explained = machine.kvs(["explain", "write", "a/", "--user", "till"]).assert().success();
    assert_eq!(stdout(&explained), "denied: the scope write on this key is missing\n");
    assert_eq!(stderr(&explained), "", "a store without an identity provider needs no caveat");
}
