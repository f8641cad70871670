//! Commands in a pod that has the Secret of a `KvsUser`, as a folder or as variables.

use std::process::Stdio;

use assert_cmd::Command;
use rcgen::{CertificateParams, KeyPair};

use super::accounts::pem;
use super::programs::{Following, SHOW};
use crate::support::{Machine, namespace, one_line, stdout};

const FOLDER: &str = "KVS_SECRET_DIR";

/// A node with the user `app` and the key `app/value`, and a pod without a node.
struct Setup {
    server: Machine,
    pod: Machine,
    token: String,
}

impl Setup {
    fn new() -> Self {
        let mut setup = Self { server: Machine::new(), pod: Machine::new(), token: String::new() };
        setup.server.start_with("node1", "");
        setup.server.run(["put", "app/value", "1"]);
        setup.server.run(["user", "create", "app", "--scope", "read"]);
        setup.token = setup.server.run(["token", "create", "--user", "app"]);
        setup.pod.file("secret/url", &setup.url("http"));
        setup.pod.file("secret/token", &setup.token);
        setup
    }

    fn url(&self, scheme: &str) -> String {
        format!("{scheme}://{}", self.server.address("node1"))
    }

    /// Restarts the node with a certificate of a new authority, after the Secret has got that. Returns the authority.
    fn renew_certificate(&self) -> String {
        let key = KeyPair::generate().unwrap();
        let params = CertificateParams::new([self.server.ip("node1")]).unwrap();
        let certificate = pem("CERTIFICATE", params.self_signed(&key).unwrap().der());
        self.server.run(["stop", "node1"]);
        self.server.file("node.pem", &certificate);
        self.server.file("node.key", &pem("PRIVATE KEY", &key.serialize_der()));
        self.pod.file("secret/ca.crt", &certificate);
        self.pod.file("secret/url", &self.url("https"));
        self.server.start_with("node1", "tls: {cert_file: node.pem, key_file: node.key}");
        certificate
    }

    /// A command with the mounted Secret.
    fn kvs<const N: usize>(&self, machine: &Machine, arguments: [&str; N]) -> Command {
        let mut command = machine.kvs(arguments);
        command.env(FOLDER, self.pod.path("secret"));
        command
    }

    fn follow<const N: usize>(&self, machine: &Machine, arguments: [&str; N]) -> Following {
        let mut command = machine.std(arguments);
        command.env(FOLDER, self.pod.path("secret")).stdin(Stdio::null());
        Following::of(command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap())
    }
}

fn user(command: &mut Command) -> String {
    stdout(&command.assert().success()).lines().next().unwrap().to_owned()
}

#[test]
fn commands_that_run_for_long_follow_the_mounted_secret() {
    let setup = Setup::new();
    assert_eq!(user(&mut setup.kvs(&setup.pod, ["token", "whoami"])), "app");
    let mut env = setup.follow(&setup.pod, ["env", "app", "--", "sh", "-c", SHOW]);
    let mut watch = setup.follow(&setup.pod, ["watch", "app", "--values", "--after", "start"]);
    // This address has to follow the Secret to TLS, or it would lose the token.
    let plain = setup.url("http");
    let mut named =
        setup.follow(&setup.pod, ["env", "--server", &plain, "app", "--", "sh", "-c", SHOW]);
    let mut expect = |value: &str| {
        assert_eq!(env.line(), value);
        assert_eq!(named.line(), value);
        assert!(watch.line().ends_with(&format!("app/value  {value}")));
    };
    expect("1");
    setup.pod.file("secret/token", "");
    for value in ["2", "3"] {
        setup.renew_certificate();
        setup.server.run(["put", "app/value", value]);
        expect(value);
    }
    env.wait_for_message("using the last token");
}

#[test]
fn the_secret_comes_after_options_and_local_nodes_and_before_its_variables() {
    let setup = Setup::new();
    let (authority, url) = (setup.renew_certificate(), setup.url("https"));
    let (server, pod, whoami) = (&setup.server, &setup.pod, ["token", "whoami"]);
    let owner = user(&mut server.kvs(whoami));
    assert_ne!(owner, "app");
    assert_eq!(user(&mut setup.kvs(server, whoami)), owner);
    assert_eq!(user(setup.kvs(server, whoami).args(["--server", &url])), "app");
    let root = server.run(["token", "create", "--root"]);
    assert_eq!(
        user(setup.kvs(pod, whoami).args(["--token-file", "/dev/stdin"]).write_stdin(root)),
        "root"
    );

    let with_variables = |token: &str| {
        let mut command = setup.kvs(pod, whoami);
        command.env("KVS_SECRET_URL", &url).env("KVS_SECRET_CA", &authority);
        command.env("KVS_SECRET_TOKEN", token);
        command
    };
    assert_eq!(user(&mut with_variables("outdated")), "app");
    assert_eq!(user(with_variables(&setup.token).env(FOLDER, "none")), "app");
    let rejected = with_variables("outdated").env(FOLDER, "none").assert().code(1);
    one_line(&rejected, ["KVS_SECRET_TOKEN", "mount the Secret"]);

    let mut invite = setup.kvs(pod, ["edge", "invite", "shop", "--pull", "app"]);
    invite.env(FOLDER, "none").env("KVS_SECRET_URL", &url).env("KVS_SECRET_CA", &authority);
    invite.env("KVS_SECRET_TOKEN", server.run(["token", "create", "--root"]));
    assert!(stdout(&invite.assert().success()).contains("BEGIN CERTIFICATE"));

    // Commands for a node of this machine do not even read the Secret.
    pod.file("secret/token", "no token");
    one_line(&setup.kvs(pod, whoami).assert().code(1), ["secret/token"]);
    let socket = format!("unix:{}", server.path("data-node1/admin.sock").display());
    assert_eq!(user(setup.kvs(pod, whoami).args(["--server", &socket])), owner);
    assert_eq!(user(setup.kvs(server, whoami).args(["--local", "node1"])), owner);
}

#[test]
fn the_token_of_the_secret_goes_only_to_the_address_that_it_came_with() {
    let (setup, whoami) = (Setup::new(), ["token", "whoami"]);
    let (pod, own) = (&setup.pod, setup.url("http"));
    let other = setup.server.start_with("node2", "");
    // The other store would report the key of a token that it got as unknown.
    let gets_none = |command: &mut Command| {
        let refused = command.args(["--server", &other]).assert().code(1);
        one_line(&refused, ["credentials", "token was not sent", "KVS_TOKEN_FILE"]);
    };
    for command in [["token", "whoami"], ["watch", "app"], ["ui", "--no-browser"]] {
        gets_none(&mut setup.kvs(pod, command));
    }
    let mut with_variables = pod.kvs(whoami);
    with_variables.env(FOLDER, "none").env("KVS_SECRET_URL", &own);
    gets_none(with_variables.env("KVS_SECRET_TOKEN", &setup.token));
    let respelled = format!("{}/", setup.server.address("node1"));
    assert_eq!(user(setup.kvs(pod, whoami).args(["--server", &respelled])), "app");

    // The token of a ServiceAccount comes with the address in the variable.
    std::fs::remove_file(pod.path("secret/url")).unwrap();
    assert_eq!(user(setup.kvs(pod, whoami).env("KVS_SERVER", &own)), "app");
    gets_none(setup.kvs(pod, whoami).env("KVS_SERVER", &own));
}

#[test]
#[ignore = "needs a mount namespace: root, or unprivileged user namespaces"]
fn a_command_stays_with_its_local_node_while_that_restarts() {
    // Without its node, the command tries the default address, which must not be that of another program.
    namespace::run(&["--net"], |_folder| {
        let loopback = std::process::Command::new("ip").args(["link", "set", "lo", "up"]).status();
        assert!(loopback.unwrap().success());
        let (setup, machine) = (Setup::new(), Machine::new());
        machine.start("own");
        machine.run(["put", "app/value", "5"]);
        let mut env = setup.follow(&machine, ["env", "app", "--", "sh", "-c", SHOW]);
        assert_eq!(env.line(), "5");
        machine.run(["stop", "own"]);
        env.wait_for_message("keeping the last values");
        machine.run(["start", "own"]);
        machine.run(["put", "app/value", "6"]);
        assert_eq!(env.line(), "6");
    });
}
