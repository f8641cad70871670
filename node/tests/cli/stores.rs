//! Stores that `kvs login` has saved: which commands use them, and where their tokens go.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Stdio;

use assert_cmd::Command;
use serde_json::json;

use super::pipelines::issuer::MockServer;
use super::programs::{Following, SHOW};
use crate::support::{KVS, LOCALHOST, Machine, namespace, one_line, stderr, stdout};

const WHOAMI: [&str; 2] = ["token", "whoami"];

/// Starts a node with the key `app/value`. Returns its address, and a token of a new user.
fn store(machine: &Machine, settings: &str, user: &str) -> (String, String) {
    let url = machine.start_with("node", settings);
    machine.run(["put", "app/value", "1"]);
    machine.run(["user", "create", user, "--scope", "*"]);
    (url, machine.run(["token", "create", "--user", user]))
}

fn login(machine: &Machine, address: &str, token: &str) -> Command {
    let mut command = machine.kvs(["login", address]);
    command.write_stdin(format!("{}\n", token.trim()));
    command
}

fn user(command: &mut Command) -> String {
    stdout(&command.assert().success()).lines().next().unwrap().to_owned()
}

#[test]
fn a_saved_store_is_private_and_keeps_its_address_and_authority() {
    let (server, laptop) = (Machine::new(), Machine::new());
    super::tls::self_signed(&server, "own", |_| ());
    let tls = "tls: {cert_file: own.pem, key_file: own.key}";
    let (url, token) = store(&server, &format!("{LOCALHOST}store_name: prod\n{tls}"), "ann");
    let ca = server.path("own.pem");
    let refused = login(&laptop, &url, "wrong").env("KVS_CA", &ca).assert().code(1);
    assert!(stderr(&refused).contains("nothing was saved"));
    assert!(!laptop.path("home/.kvs/stores").exists());
    login(&laptop, &url, &token).env("KVS_CA", &ca).assert().success();
    for (name, mode) in [("", 0o700), ("url", 0o600), ("token", 0o600), ("ca.crt", 0o600)] {
        let file = laptop.path("home/.kvs/stores/prod").join(name);
        assert_eq!(fs::metadata(file).unwrap().permissions().mode() & 0o777, mode, "{name}");
    }
    login(&laptop, "prod", &token).env("KVS_CA", "missing").assert().success();
    assert_eq!(user(laptop.kvs(WHOAMI).args(["--store", "prod"]).env("KVS_CA", "missing")), "ann");
    let invitation = laptop.run(["edge", "invite", "shop", "--pull", "app", "--store", "prod"]);
    assert!(invitation.contains("BEGIN CERTIFICATE") && !invitation.contains(token.trim()));
    fs::remove_file(laptop.path("home/.kvs/stores/prod/ca.crt")).unwrap();
    let untrusted = laptop.kvs(WHOAMI).args(["--store", "prod"]).assert().code(3);
    one_line(&untrusted, ["kvs login prod --ca"]);

    let open = laptop.start_with("open", "auth_enabled: false\nstore_name: prod");
    one_line(&login(&laptop, &open, "").assert().code(1), [&url, "kvs logout prod"]);
    login(&laptop, &open, "").args(["--name", "../up"]).assert().code(2);
    login(&laptop, &open, "").args(["--name", "open"]).assert().success();
    laptop.run(["put", "a", "1", "--store", "open"]);
    let listed = laptop.run(["login", "--list"]);
    let words: Vec<_> = listed.split_whitespace().collect();
    assert_eq!(words, ["NAME", "ADDRESS", "open", open.as_str(), "prod", url.as_str()]);

    // An entered token may be in use elsewhere.
    laptop.run(["logout", "prod"]);
    assert_eq!(
        user(
            laptop.kvs(WHOAMI).args(["--server", &url, "--token", token.trim()]).env("KVS_CA", &ca)
        ),
        "ann"
    );
    one_line(&laptop.kvs(WHOAMI).env("KVS_STORE", "prod").assert().code(2), ["--store open"]);
}

#[test]
fn only_a_command_that_names_a_saved_store_uses_it() {
    let (server, laptop) = (Machine::new(), Machine::new());
    let (url, token) = store(&server, "store_name: prod", "ann");
    let (own_url, own_token) = store(&laptop, "", "bob");
    let (own_token, owner) = (own_token.trim(), user(&mut laptop.kvs(WHOAMI)));
    let before_login = laptop.kvs(WHOAMI).env("KVS_STORE", "shop 17").assert().success();
    one_line(&before_login, ["KVS_STORE is ignored"]);
    login(&laptop, &url, &token)
        .env("KVS_SERVER", &own_url)
        .env("KVS_TOKEN", own_token)
        .assert()
        .success();
    assert_eq!(user(&mut laptop.kvs(WHOAMI)), owner);
    let with_variable = || {
        let mut command = laptop.kvs(WHOAMI);
        command.env("KVS_STORE", "prod");
        command
    };
    assert_eq!(user(&mut with_variable()), "ann");
    assert_eq!(user(with_variable().args(["--local", "node"])), owner);
    assert_eq!(user(with_variable().args(["--token", own_token])), "bob");
    assert_eq!(user(with_variable().env("KVS_TOKEN", own_token)), "bob");
    assert_eq!(user(with_variable().env("KVS_TOKEN_FILE", laptop.file("bob", own_token))), "bob");
    // Even the saved address gets no token.
    one_line(&with_variable().args(["--server", &url]).assert().code(1), ["--store prod"]);
    let overruled = stderr(&with_variable().env("KVS_SERVER", &url).assert().code(1));
    assert!(overruled.contains("KVS_STORE is ignored") && overruled.contains("--store prod"));
    laptop.kvs(WHOAMI).args(["--store", "prod", "--server", &own_url]).assert().code(2);

    let with_option = |mut command: Command| {
        command.env("KVS_SERVER", &own_url).env("KVS_TOKEN", own_token).env("KVS_CERT", "missing");
        command
    };
    assert_eq!(user(with_option(laptop.kvs(WHOAMI)).args(["--store", "prod"])), "ann");
    laptop.file("config/a.json", "1");
    laptop.file("config/kvs-apply.yaml", "stages: [{prefix: shop}]\n");
    let check = format!("'{KVS}' token whoami >checked");
    let apply = laptop.kvs(["apply", "config", "--yes", "--store", "prod", "--check", &check]);
    with_option(apply).assert().success();
    assert!(fs::read_to_string(laptop.path("checked")).unwrap().starts_with("ann\n"));
    let mut apply = laptop.kvs(["apply", "config", "--yes", "--local", "node", "--check", &check]);
    apply.env("KVS_STORE", "prod").assert().success();
    assert!(fs::read_to_string(laptop.path("checked")).unwrap().starts_with(&owner));
    let variables = laptop.run(["env", "app", "--store", "prod", "--", "env"]);
    assert!(variables.contains("VALUE=1") && !variables.contains(token.trim()));
    laptop.run(["delete", "app/value", "--store", "prod"]);
    let (shown, _) = laptop.typing(["get", "app/value", "--store", "prod"], "", &own_url);
    assert!(shown.contains("kvs restore app/value --store prod"), "{shown}");
    let root = laptop.run(["token", "create", "--root", "--store", "prod"]);
    assert_eq!(user(laptop.kvs(WHOAMI).args(["--server", &url, "--token", root.trim()])), "root");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_saved_token_follows_no_redirect() {
    let (laptop, saved, other) =
        (Machine::new(), MockServer::start().await, MockServer::start().await);
    saved.respond_with("/api/sign-in", &json!({ "issuers": [] }));
    saved.respond_with("/api/whoami", &json!({ "user": "ann", "scopes": [], "groups": [] }));
    login(&laptop, &saved.url, "secret").args(["--name", "prod"]).assert().success();
    for path in ["/api/whoami", "/api/sign-in"] {
        saved.redirects(path, &format!("{}{path}", other.url));
    }
    one_line(&laptop.kvs(WHOAMI).args(["--store", "prod"]).assert().failure(), ["a redirect"]);
    one_line(&login(&laptop, "prod", "secret").assert().failure(), ["a redirect"]);
    assert!(saved.requests().iter().any(|request| request.authorization == "Bearer secret"));
    assert!(other.requests().is_empty());
}

#[test]
fn a_running_command_fails_over_to_saved_addresses_and_takes_no_token_of_another_store() {
    let (server, other, laptop) = (Machine::new(), Machine::new(), Machine::new());
    let (url, token) = store(&server, "store_name: prod", "ann");
    let stopped = format!("http://{}", server.address("stopped"));
    login(&laptop, &format!("{stopped},{url}"), &token).assert().success();
    let mut command = laptop.std(["env", "app", "--store", "prod", "--", "sh", "-c", SHOW]);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut env = Following::of(command.spawn().unwrap());
    assert_eq!(env.line(), "1");

    let (other_url, other_token) = store(&other, "store_name: prod", "bob");
    laptop.run(["logout", "prod"]);
    login(&laptop, &other_url, &other_token).assert().success();
    server.run(["restart", "node"]);
    env.wait_for_message("is no longer saved as prod");
}

#[test]
#[ignore = "needs a network namespace: root, or unprivileged user namespaces"]
fn a_command_that_finds_no_node_names_the_saved_stores() {
    // The command tries the default address, which must not be that of another program.
    namespace::run(&["--net"], |_folder| {
        let loopback = std::process::Command::new("ip").args(["link", "set", "lo", "up"]).status();
        assert!(loopback.unwrap().success());
        let (server, laptop) = (Machine::new(), Machine::new());
        let (url, token) = store(&server, "store_name: prod", "ann");
        login(&laptop, &url, &token).assert().success();
        for command in [["get", "app/value"], ["watch", "app"]] {
            one_line(&laptop.kvs(command).assert().code(3), [&format!("--store prod ({url})")]);
        }
    });
}
