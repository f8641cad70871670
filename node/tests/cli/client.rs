//! Commands for keys.

use std::io::{BufRead as _, BufReader};

use crate::support::{
    KVS, Machine, NO_AUTH, OneNode, closed_pipe, fetch, one_line, stderr, stdout,
};

#[test]
fn values_come_from_the_argument_a_file_or_standard_input() {
    let node = OneNode::new();
    node.machine.file("plan.json", r#"{"from": "file"}"#);
    node.run(["put", "a/argument", r#"{ "b":1,"a":2 }"#]);
    node.run(["put", "a/file", "@plan.json"]);
    node.kvs(["put", "a/input", "-"]).write_stdin("-7").assert().success();
    node.run(["put", "a/negative", "-7"]);
    assert_eq!(node.run(["get", "a/argument"]), "{ \"b\":1,\"a\":2 }\n", "byte for byte");
    assert_eq!(node.run(["get", "a/file"]), "{\"from\": \"file\"}\n");
    assert_eq!(node.run(["get", "a/input"]), "-7\n");
    assert_eq!(node.run(["get", "a/negative"]), "-7\n");
}

#[test]
fn bytes_come_back_as_they_were() {
    let node = OneNode::new();
    let bytes: Vec<u8> = (0..=255).collect();
    let put = ["put", "photo", "-", "--content-type", "image/png"];
    node.kvs(put).write_stdin(bytes.clone()).assert().success();
    let read = node.kvs(["get", "photo"]).assert().success();
    assert_eq!(read.get_output().stdout, bytes);
}

#[test]
fn a_value_that_is_not_json_is_refused_with_the_option_for_text() {
    let node = OneNode::new();
    let refused = node.kvs(["put", "a", "red"]).assert().code(1);
    one_line(&refused, ["not JSON", "--content-type"]);
    one_line(&node.kvs(["put", "a", "@nosuch"]).assert().code(1), ["nosuch"]);
    one_line(&node.kvs(["put", "a//b", "1"]).assert().code(1), ["a//b"]);
    one_line(&node.kvs(["get", "a"]).assert().code(1), ["404", "never written"]);
}

#[test]
fn writes_can_be_conditional() {
    let node = OneNode::new();
    let uuid = node.run(["put", "a", "1", "--if-absent"]);
    let uuid = uuid.trim();
    one_line(&node.kvs(["put", "a", "2", "--if-absent"]).assert().code(1), ["412"]);
    let next = node.run(["put", "a", "2", "--if-match", uuid]);
    one_line(&node.kvs(["delete", "a", "--if-match", uuid]).assert().code(1), ["412"]);
    node.run(["delete", "a", "--if-match", next.trim()]);
    one_line(&node.kvs(["get", "a"]).assert().code(1), ["404", "deleted"]);
}

#[test]
fn children_and_trees_are_listed_as_text_and_json() {
    let node = OneNode::new();
    for (key, value) in [("home/a", "1"), ("home/a/b", "[2]"), ("home/c", "3"), ("other", "4")] {
        node.run(["put", key, value]);
    }
    assert_eq!(node.run(["ls"]), "home/\nother\n");
    assert_eq!(node.run(["ls", "home"]), "a/\nc\n");
    let long = node.run(["ls", "home", "-l"]);
    assert!(long.starts_with("SIZE") && long.contains("application/json"), "{long}");
    assert_eq!(node.run(["tree", "home"]), "home\n  a  1\n    b  [2]\n  c  3\n");
    let lines = node.run(["tree", "home", "--depth", "1", "--json"]);
    let keys: Vec<serde_json::Value> =
        lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!((keys.len(), &keys[1]["key"], &keys[1]["data"]), (2, &"home/c".into(), &3.into()));
}

#[test]
fn an_older_version_is_listed_read_and_restored() {
    let node = OneNode::new();
    let first = node.run(["put", "a", "1"]);
    node.run(["put", "a", "2"]);
    let history = node.run(["history", "a"]);
    assert!(history.contains("current") && history.contains("by a later one"), "{history}");
    assert_eq!(node.run(["get", "a", "--revision", first.trim()]), "1\n");
    node.run(["restore", "a", first.trim()]);
    assert_eq!(node.run(["get", "a"]), "1\n");
    assert_eq!(node.run(["history", "a", "--json"]).lines().count(), 3);
}

#[test]
fn modes_and_owners_are_set_on_a_key_and_its_subtree() {
    let node = OneNode::new();
    node.run(["put", "home/room/socks", "1"]);
    assert!(node.run(["chmod", "cdwr--wr----", "home/room"]).contains("cdwr--wr----"));
    let below = node.run(["chmod", "-R", "0xF31", "home"]);
    assert!(below.contains("cdwr--wr---r  -:-  home/room\n"), "its own mode too: {below}");
    assert!(below.contains("home/room/socks\n"), "{below}");
    let user = "0190b6f2-4c1e-4c7e-9d0a-0a8a3c1f2b11";
    assert!(node.run(["chown", user, "home"]).contains(user));
    assert!(node.run(["chown", "-:-", "home"]).contains("-:-"));
    node.kvs(["chmod", "rwx", "home"]).assert().code(2);
    node.kvs(["chown", ":", "home"]).assert().code(2);
}

#[tokio::test]
async fn a_mode_of_files_is_refused_with_the_corresponding_mode() {
    let node = OneNode::new();
    node.run(["put", "diary/c", "1"]);
    node.run(["chmod", "cdwr--------", "diary/c"]);
    for typed in [
        "700",
        "0700",
        "600",
        "644",
        "755",
        "777",
        "0",
        "7",
        "3889",
        "+r",
        "-r",
        "u+rw",
        "a+rwx",
        "o=r",
        "rwxr-xr-x",
        "0o700",
        "0xg",
    ] {
        let refused = node.kvs(["chmod", typed, "diary/c"]).assert().code(2);
        assert!(stderr(&refused).contains("cdwr--wr---r"), "{typed}: {}", stderr(&refused));
    }
    let refused = node.kvs(["chmod", "700", "diary/c"]).assert().code(2);
    assert!(stderr(&refused).contains("700 corresponds to cdwr--------"), "{}", stderr(&refused));
    let metadata = get_json(&format!("{}/kv/diary/c/_metadata", node.url)).await;
    assert_eq!(metadata["mode"]["text"], "cdwr--------");
}

#[tokio::test]
async fn a_watch_prints_changes_after_its_cursor() {
    let node = OneNode::new();
    let cursor = {
        node.run(["put", "home/before", "1"]);
        let all = get_json(&format!("{}/kv/_changes", node.url)).await;
        all["items"][0]["cursor"].as_str().unwrap().to_owned()
    };
    node.run(["put", "home/after", "[\n  1\n]"]);
    let arguments =
        ["watch", "home", "--json", "--values", "--after", &cursor, "--server", &node.url];
    let mut watch = node.machine.spawn(arguments);
    let mut line = String::new();
    BufReader::new(watch.stdout.take().unwrap()).read_line(&mut line).unwrap();
    watch.kill().unwrap();
    watch.wait().unwrap();
    let change: serde_json::Value = serde_json::from_str(&line).unwrap();
    assert_eq!((&change["op"], &change["key"]), (&"put".into(), &"home/after".into()));
    assert_eq!(change["value"]["data"], serde_json::json!([1]));
    assert!(change["order"].is_string(), "{line}");
}

async fn get_json(url: &str) -> serde_json::Value {
    serde_json::from_slice(&fetch(url).await.unwrap()).unwrap()
}

#[test]
fn an_unreachable_node_is_reported() {
    let machine = Machine::new();
    let url = format!("http://{}", machine.address("absent"));
    let refused = machine.kvs(["get", "a", "--server", &url]).assert().code(3);
    one_line(&refused, [&url, "Connection refused", "kvs status"]);
    let ftp = url.replace("http", "ftp");
    one_line(&machine.kvs(["get", "a", "--server", &ftp]).assert().code(1), [&ftp]);
}

#[test]
fn of_several_addresses_the_first_that_can_be_reached_is_used() {
    let node = OneNode::new();
    let closed = node.machine.address("absent");
    let servers = format!("{closed}, {}", node.url);
    node.machine.run(["put", "a", "1", "--server", &servers]);
    assert_eq!(node.run(["get", "a"]), "1\n");
    let closed = format!("{closed},{closed}");
    let refused = node.machine.kvs(["get", "a", "--server", &closed]).assert().code(3);
    one_line(&refused, ["Connection refused"]);
}

#[test]
fn a_benchmark_reports_latencies_and_deletes_its_keys() {
    let node = OneNode::new();
    let arguments = ["bench", "-c", "2", "-s", "1", "--keys", "10", "--json"];
    let report: serde_json::Value = serde_json::from_str(&node.run(arguments)).unwrap();
    assert!(report["reads"]["count"].as_u64().unwrap() > 0, "{report}");
    assert!(report["writes"]["p99"].as_u64().unwrap() > 0, "{report}");
    assert_eq!(node.run(["ls"]), "");
    node.run(["put", "kvs-bench/mine", "1"]);
    one_line(&node.kvs(arguments).assert().code(1), ["kvs-bench", "--prefix"]);
}

#[test]
fn the_version_and_a_benchmark_name_a_build_that_is_not_a_release() {
    // Cargo puts the program into the folder of its profile.
    let profile = env!("CARGO_BIN_EXE_kvs").rsplit('/').nth(1).unwrap();
    let build = format!("{profile} build, not a release");
    let is_named = profile != "release";
    let node = OneNode::new();
    let version = node.machine.run(["--version"]);
    assert_eq!(version.split_whitespace().nth(1), Some(env!("CARGO_PKG_VERSION")));
    assert_eq!(version.contains(&build), is_named, "{version}");
    let bench = node.kvs(["bench", "-c", "1", "-s", "1", "--keys", "1"]).assert().success();
    let notices = stderr(&bench);
    for program in ["the node", "this program"] {
        assert_eq!(notices.contains(&format!("{program} is a {build}")), is_named, "{notices}");
    }
}

#[test]
fn a_subtree_is_deleted_after_confirmation_or_with_yes() {
    let node = OneNode::new();
    for key in ["home", "home/a", "home/b/c", "homes/d", "other"] {
        node.run(["put", key, "1"]);
    }
    one_line(&node.kvs(["delete", "-r", "home"]).assert().code(2), ["Delete 3 keys", "--yes"]);
    let (output, code) = node.on_terminal(["rm", "-r", "home"], "n\n");
    assert_eq!(code, 1, "{output}");
    assert!(output.contains("Delete 3 keys at and below home? [y/N]"), "{output}");
    assert_eq!(node.run(["ls"]), "home/\nhomes/\nother\n", "nothing was deleted yet");
    let (output, code) = node.on_terminal(["rm", "-r", "home/b/"], "y\n");
    assert!(code == 0 && output.contains("deleted 1 key"), "{output}");
    node.run(["rm", "-rf", "home"]);
    assert_eq!(node.run(["ls"]), "homes/\nother\n");
    // This may be an empty variable of a script.
    one_line(&node.kvs(["rm", "-rf", ""]).assert().code(2), ["empty"]);
    one_line(&node.kvs(["rm", "-rf", "nosuch"]).assert().code(1), ["no key at or below nosuch"]);
    node.run(["rm", "homes/d", "other"]);
    assert_eq!(node.run(["ls"]), "");
}

#[test]
fn keys_are_copied_and_moved_with_their_expiry_and_replace_others_only_after_confirmation() {
    let node = OneNode::new();
    node.run(["put", "home/a", "1", "--ttl", "1h"]);
    node.machine.file("text", "some text");
    node.run(["put", "home/a/b", "@text", "--content-type", "text/plain"]);
    node.run(["cp", "home/a", "copy"]);
    assert_eq!(node.run(["tree", "copy"]), "copy  1\n", "without -r the key alone");
    let expires = |key: &str| node.json(["ls", "-l", "--json", key])["expires"].as_u64();
    node.run(["cp", "-r", "home", "backup/"]);
    assert_eq!(node.run(["tree", "backup"]), "backup\n  home\n    a  1\n      b  some text\n");
    assert!(expires("backup/home").unwrap().abs_diff(expires("home").unwrap()) < 60_000);
    node.run(["put", "home/c", "2"]);
    one_line(&node.kvs(["mv", "home/c", "copy"]).assert().code(2), ["Replace", "copy", "--yes"]);
    assert_eq!(
        (node.run(["get", "copy"]), node.run(["get", "home/c"])),
        ("1\n".into(), "2\n".into())
    );
    node.run(["mv", "home/c", "copy", "--yes"]);
    assert_eq!(node.run(["get", "copy"]), "2\n");
    node.run(["mv", "-r", "home", "house"]);
    assert_eq!(node.run(["ls"]), "backup/\ncopy\nhouse/\n");
    one_line(&node.kvs(["mv", "-r", "house", "house/attic"]).assert().code(2), ["below"]);
    one_line(&node.kvs(["cp", "nosuch", "x"]).assert().code(1), ["404"]);
}

#[test]
fn a_move_of_many_keys_is_whole_or_changes_nothing() {
    let node = OneNode::new();
    let keys =
        (0..1_100).map(|at| format!("a/b/f{at:04}")).chain(["a/b/b/x", "a/b/x"].map(String::from));
    let lines: Vec<String> =
        keys.map(|key| format!(r#"{{"key":"{key}","data":"{key}"}}"#)).collect();
    node.machine.file("keys.ndjson", &lines.join("\n"));
    node.run(["import", "keys.ndjson"]);
    node.run(["put", "c/x", "1"]);
    let before = node.run(["export"]);
    one_line(
        &node.kvs(["mv", "-r", "--yes", "a/b", "a"]).assert().code(1),
        ["a/b/b/x", "unused key"],
    );
    one_line(&node.kvs(["mv", "-r", "a/b", "c"]).assert().code(2), ["c/x", "nothing was changed"]);
    assert_eq!(node.run(["export"]), before);
    assert_eq!(node.json(["mv", "-r", "--yes", "--json", "a/b", "c"])["moved"], 1_102);
    assert_eq!(node.run(["ls"]), "c/\n");
    assert_eq!(node.run(["get", "c/b/x"]), "\"a/b/b/x\"\n");
}

#[test]
fn a_copy_waits_for_the_rate_limit() {
    let machine = Machine::new();
    let limits = "rate_limit: 2\nrate_limit_window: 1s\nlimits: {batch_items: 2}\n";
    let url = machine.start_with("node1", &format!("{NO_AUTH}{limits}"));
    for key in ["a/1", "a/2", "a/3"] {
        machine.run(["put", key, "1", "--local", "node1"]);
    }
    machine.run(["cp", "-r", "a", "b", "--server", &url]);
    assert_eq!(machine.run(["ls", "b", "--local", "node1"]), "1\n2\n3\n");
}

#[test]
fn a_closed_output_neither_ends_changes_early_nor_hides_a_failure() {
    let node = OneNode::new();
    let unread = |command: [&str; 4]| {
        let [name, first, second, third] = command;
        let arguments = [name, first, second, third, "--server", &node.url];
        node.machine.spawn_into(arguments, closed_pipe().into()).wait().unwrap().code()
    };
    node.run(["put", "home/lamp", "1"]);
    node.run(["chmod", "cdwrcdwrcdwr", "home/lamp"]);
    assert_eq!(unread(["chmod", "-R", "cdwr--------", "home"]), Some(0));
    assert_eq!(node.json(["stat", "home/lamp", "--json"])["mode"]["text"], "cdwr--------");
    node.machine.file("bad.env", "_A=1\n");
    assert_eq!(unread(["import", "bad.env", "--under", "home"]), Some(1));
}

#[test]
fn a_copy_keeps_the_mode_of_a_private_key() {
    let node = OneNode::new();
    node.run(["put", "diary/today", "1"]);
    node.run(["chmod", "cdwr--------", "diary"]);
    node.run(["put", "home/lamp", "1"]);
    node.run(["cp", "diary/today", "home/today"]);
    node.run(["mv", "-r", "diary", "home/diary"]);
    let mode = |key: &str| node.json(["stat", key, "--json"])["mode"]["text"].clone();
    for key in ["home/today", "home/diary", "home/diary/today"] {
        assert_eq!(mode(key), "cdwr--------", "{key}");
    }
    // A copy into a private prefix becomes private.
    node.run(["chmod", "cdwrcdwrcdwr", "home/lamp"]);
    node.run(["cp", "home/lamp", "home/diary/"]);
    assert_eq!(mode("home/diary/lamp"), "cdwr--------");
}

#[test]
fn restore_and_diff_use_the_previous_value_by_default() {
    let node = OneNode::new();
    let first = node.run(["put", "a", r#"{"on":true,"level":1}"#]);
    node.run(["put", "a", r#"{"on":true,"level":2}"#]);
    let diff = node.run(["diff", "a"]);
    assert!(diff.contains("\n-  \"level\": 1\n+  \"level\": 2\n"), "{diff}");
    assert_eq!(node.run(["diff", "a", "a"]), "");
    let short = &first[..8];
    assert!(node.run(["get", "a", "--revision", short]).contains("\"level\":1"));
    assert_eq!(node.run(["diff", "a", "--revision", short]), diff);
    one_line(&node.kvs(["put", "a", "3", "--if-match", short]).assert().code(1), ["412"]);
    one_line(
        &node.kvs(["restore", "a", "ffff0000"]).assert().code(1),
        ["ffff0000", "kvs history a"],
    );
    node.run(["restore", "a"]);
    assert_eq!(node.run(["get", "a"]), "{\"on\":true,\"level\":1}\n");
    node.run(["rm", "a"]);
    node.run(["undo", "a"]);
    assert_eq!(node.run(["get", "a"]), "{\"on\":true,\"level\":1}\n");
    node.run(["put", "new", "1"]);
    one_line(&node.kvs(["restore", "new"]).assert().code(1), ["no earlier value of new"]);
}

#[test]
fn a_history_has_values_on_a_terminal_and_otherwise_on_request() {
    let node = OneNode::new();
    node.run(["put", "a", "on", "--text"]);
    node.run(["put", "a", "-", "--content-type", "image/png"]);
    let (output, code) = node.on_terminal(["history", "a"], "");
    assert!(
        code == 0 && output.contains("\"on\"") && output.contains("ago")
            || output.contains("just now"),
        "{output}"
    );
    assert!(!node.run(["history", "a"]).contains("\"on\""));
    assert!(node.run(["history", "a", "--values"]).contains("\"on\""));
    let lines = node.run(["history", "a", "--values", "-o", "json"]);
    let last: serde_json::Value = serde_json::from_str(lines.lines().last().unwrap()).unwrap();
    assert_eq!(last["value"]["data"], "on");
}

#[test]
fn a_value_is_changed_in_an_editor_unless_it_was_written_meanwhile() {
    let node = OneNode::new();
    // A new file cannot be executed while a child that another test is just starting has it open for writing.
    let editor = |name, script: &str| format!("sh {}", node.machine.file(name, script).display());
    let edit = |key: &str, editor: &str| {
        let mut edit = node.kvs(["edit", key]);
        edit.env("EDITOR", editor).env("TMPDIR", node.machine.path("home")).assert()
    };
    let left = || node.machine.files("home", "kvs-");
    node.run(["put", "a", r#"{"on":true,"level":1.50}"#, "--ttl", "1h"]);
    let louder = editor("louder", r#"sed -i 's/"level": 1.50/"level": 2/' "$1""#);
    edit("a", &louder).success();
    assert_eq!(node.run(["get", "a"]), "{\"on\":true,\"level\":2}\n", "one line, as before");
    assert!(node.json(["ls", "-l", "--json"])["expires"].is_u64(), "it still expires");
    let before = node.run(["history", "a"]);
    assert!(stderr(&edit("a", "true").success()).contains("nothing was changed"));
    assert_eq!(node.run(["history", "a"]), before);
    assert_eq!(left(), Vec::<String>::new());

    let meanwhile = editor("meanwhile", &format!("{KVS} put a 7 && echo 8 > \"$1\""));
    one_line(&edit("a", &meanwhile).code(1), ["412", "your text is in", "kvs-a-"]);
    assert_eq!(node.run(["get", "a"]), "7\n");
    let wrong = editor("wrong", r#"echo '{"on":' > "$1""#);
    one_line(&edit("a", &wrong).code(1), ["not JSON", "your text is in"]);
    one_line(&edit("a", "false").code(1), ["the editor failed"]);
    assert_eq!(left().len(), 3, "{:?}", left());

    let new = editor("new", r#"echo '"new"' > "$1""#);
    edit("b/c", &new).success();
    assert_eq!(node.run(["get", "b/c", "--raw"]), "new");
    node.run(["put", "notes", "one\ntwo", "--text"]);
    edit("notes", &editor("append", r#"grep -q ^two "$1" && echo three >> "$1""#)).success();
    assert_eq!(node.run(["get", "notes", "--raw"]), "one\ntwothree");
    let photo = node
        .kvs(["put", "photo", "-", "--content-type", "image/png"])
        .write_stdin([0x89, 0, 1])
        .assert();
    stdout(&photo.success());
    one_line(&edit("photo", &new).code(1), ["not text", "3 bytes, image/png"]);
}
