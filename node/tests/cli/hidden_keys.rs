//! Recursive changes of subtrees with keys that their user may not read.

use assert_cmd::assert::Assert;
use serde_json::{Value, json};

use crate::support::{Machine, one_line, stderr, stdout};

const PRIVATE: &str = "cdwr--------";
const ALL: [&str; 3] = ["read", "write", "delete"];

/// A node on which all users may change `home/open/a`, and only its owner may read `home/secret/b`.
struct Shared {
    machine: Machine,
    url: String,
}

impl Shared {
    fn new() -> Self {
        let machine = Machine::new();
        let url = machine.start_with("node1", "");
        for (key, mode) in [("home/open", "cdwrcdwrcdwr"), ("home/secret", PRIVATE)] {
            machine.run(["chmod", mode, key]);
        }
        machine.run(["put", "home/open/a", "1"]);
        machine.run(["put", "home/secret/b", "1"]);
        Self { machine, url }
    }

    /// Creates a user, and returns a token.
    fn user(&self, name: &str, scopes: &[&str]) -> String {
        let scopes = scopes.iter().flat_map(|scope| ["--scope", *scope]);
        self.machine.kvs(["user", "create", name]).args(scopes).assert().success();
        self.machine.run(["token", "create", "--user", name]).trim().to_owned()
    }

    fn kvs(&self, token: &str, command: &str) -> Assert {
        let mut kvs = self.machine.kvs([]);
        kvs.args(command.split(' ')).args(["--server", &self.url, "--token", token]).assert()
    }

    fn has(&self, key: &str) -> bool {
        self.machine.kvs(["get", key]).ok().is_ok()
    }

    async fn send(&self, token: &str, method: reqwest::Method, path: &str) -> reqwest::Response {
        let client = kvs_client::http_client(&self.url, || reqwest::Client::builder().no_proxy());
        let request = client.unwrap().request(method, format!("{}{path}", self.url));
        request.bearer_auth(token).send().await.unwrap().error_for_status().unwrap()
    }
}

#[test]
fn a_recursive_delete_or_move_fails_while_hidden_keys_remain_and_does_not_name_them() {
    let node = Shared::new();
    let ann = node.user("ann", &ALL);
    for command in ["rm -r home --yes", "rm -r / --yes", "mv -r home moved"] {
        node.machine.run(["put", "home/open/a", "1"]);
        let failed = node.kvs(&ann, command).code(1);
        assert!(stderr(&failed).contains("may not read"), "{command}: {failed}");
        assert!(!stderr(&failed).contains("secret"), "{command}: {failed}");
        assert!(!node.has("home/open/a") && node.has("home/secret/b"));
    }
    one_line(&node.kvs(&ann, "rm -r home --yes").code(1), ["no key", "that you may read"]);

    node.machine.run(["put", "home/open/a", "1"]);
    node.machine.run(["rm", "home/secret/b"]);
    let summary = stdout(&node.kvs(&ann, "rm -r home --yes --json").success().stderr(""));
    let expected = json!({ "deleted": 1, "kept": [], "complete": true });
    assert_eq!(serde_json::from_str::<Value>(&summary).unwrap(), expected);
}

#[test]
fn a_user_with_scopes_for_a_part_gets_the_same_answer_whatever_the_rest_has() {
    let node = Shared::new();
    let ann = node.user("ann", &["read:home/open", "delete:home/open"]);
    let with_secret = node.kvs(&ann, "rm -r home --yes --json").success();
    one_line(&with_secret, ["may have keys", "your scopes"]);
    assert!(stdout(&with_secret).contains(r#""complete":null"#), "{with_secret}");
    assert!(!node.has("home/open/a") && node.has("home/secret/b"));
    node.machine.run(["put", "home/open/a", "1"]);
    node.kvs(&ann, "rm -r home/open --yes").success();
    node.machine.run(["put", "home/open/a", "1"]);
    node.machine.run(["rm", "home/secret/b"]);
    node.kvs(&ann, "rm -r home --yes").success().stderr(stderr(&with_secret));
}

#[test]
fn hidden_keys_within_the_scopes_fail_a_delete_of_a_prefix_above_them() {
    let node = Shared::new();
    let ann = node.user("ann", &["read:home", "delete:home"]);
    one_line(&node.kvs(&ann, "rm -r / --yes").code(1), ["may not read", "not deleted"]);
    assert!(!node.has("home/open/a") && node.has("home/secret/b"));
}

#[test]
fn a_recursive_change_of_metadata_fails_only_if_it_misses_keys() {
    let node = Shared::new();
    let ann = node.user("ann", &["read", "write", "admin:resources:update"]);
    for command in ["chown -R -:- home", "chmod -R cdwrcdwrcdwr home", "chmod -R cdw--------- home"]
    {
        one_line(&node.kvs(&ann, command).code(1), ["may not read", "not changed"]);
    }
    assert!(node.machine.run(["stat", "home/secret/b"]).contains(PRIVATE));

    // The change itself reveals the key of another user, or hides it.
    let bob = node.user("bob", &ALL);
    node.kvs(&bob, "put desk/b 1").success();
    node.kvs(&ann, "chmod cdwrcdwrcdwr desk").success();
    node.kvs(&ann, "chmod -R cdwr-------- desk").success();
    node.kvs(&ann, "get desk/b").code(1);
    node.kvs(&ann, "chmod -R cdwr---r---r desk").success();
}

#[tokio::test]
async fn the_api_reports_hidden_keys_only_to_callers_who_may_change_their_subtree() {
    let node = Shared::new();
    let (ann, reader) = (node.user("ann", &ALL), node.user("reader", &["read"]));
    let cleaner = node.user("cleaner", &["read", "delete"]);
    let narrow = node.user("narrow", &["read:home/open", "delete:home/open"]);
    for (token, prefix, expected) in [
        (&ann, "home", json!(true)),
        (&ann, "home/open", json!(false)),
        // Guessing a name tells nothing.
        (&ann, "home/secret", json!(false)),
        (&ann, "home/secret/b", json!(false)),
        (&ann, "home/sec", json!(false)),
        (&cleaner, "home", json!(true)),
        (&cleaner, "home/secret", json!(false)),
        (&reader, "home", json!(false)),
        (&narrow, "home", Value::Null),
    ] {
        let list =
            node.send(token, reqwest::Method::GET, &format!("/kv/{prefix}/_ls?hidden=true")).await;
        let list: Value = serde_json::from_slice(&list.bytes().await.unwrap()).unwrap();
        assert_eq!(list["hidden"], expected, "{prefix}");
    }
    for (prefix, is_reported) in [("home/sec", false), ("home/open/", false), ("home/", true)] {
        let deleted =
            node.send(&ann, reqwest::Method::DELETE, &format!("/v1/kv/{prefix}?recurse")).await;
        assert_eq!(deleted.headers().contains_key("kvs-hidden"), is_reported, "{prefix}");
    }
    assert!(!node.has("home/open/a") && node.has("home/secret/b"));
}

#[test]
fn a_rollback_fails_if_it_leaves_out_hidden_keys() {
    let node = Shared::new();
    let last = node.machine.run(["history", "-r", "/", "--limit", "1", "--json"]);
    let time = serde_json::from_str::<Value>(&last).unwrap()["timestamp"].to_string();
    let ann = node.user("ann", &ALL);
    let narrow = node.user("narrow", &["read:home/open", "write:home/open", "delete:home/open"]);
    node.machine.run(["put", "home/open/new", "1"]);
    node.machine.run(["put", "home/secret/new", "1"]);
    let rollback =
        |token, prefix, option| node.kvs(token, &format!("rollback {prefix} --to {time} {option}"));
    for option in ["--dry-run", "--yes"] {
        let failed = rollback(&ann, "home", option).code(1);
        one_line(&failed, ["may not read", "not rolled back"]);
        assert!(!format!("{failed}").contains("secret"), "{failed}");
    }
    assert!(!node.has("home/open/new") && node.has("home/secret/new"));
    one_line(&rollback(&narrow, "home", "--yes").success(), ["may have keys", "your scopes"]);
    rollback(&ann, "home/open", "--yes").success().stderr("");
}

#[test]
fn a_recursive_copy_reports_that_it_leaves_out_hidden_keys() {
    let node = Shared::new();
    let ann = node.user("ann", &ALL);
    node.kvs(&ann, "cp -r home/open part").success().stderr("");
    let copied = stderr(&node.kvs(&ann, "cp -r home copy").success());
    assert!(
        copied.contains("home has keys that you may not read; those were not copied"),
        "{copied}"
    );
    assert!(node.has("copy/open/a") && !node.has("copy/secret/b"));
}
