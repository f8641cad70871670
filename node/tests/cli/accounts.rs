//! Users, groups, tokens and certificates, on nodes with authentication.

use assert_cmd::Command;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
};
use rustix::process::Signal;
use serde_json::Value;

use crate::support::{LOCALHOST, Machine, one_line, signal, stderr, stdout, wait};

/// A machine with one node that has authentication enabled.
struct SecuredNode {
    machine: Machine,
    url: String,
    greeting: String,
}

impl SecuredNode {
    fn new() -> Self {
        let machine = Machine::new();
        machine.configure("node1", "");
        let greeting = machine.run(["start", "node1"]);
        let url = format!("http://{}", machine.address("node1"));
        Self { machine, url, greeting }
    }

    fn kvs<const N: usize>(&self, token: &str, arguments: [&str; N]) -> Command {
        let mut command = self.machine.kvs(arguments);
        command.env("KVS_SERVER", &self.url).env("KVS_TOKEN", token);
        command
    }

    fn run<const N: usize>(&self, token: &str, arguments: [&str; N]) -> String {
        stdout(&self.kvs(token, arguments).assert().success()).trim_end().to_owned()
    }

    fn root(&self) -> String {
        let kept = std::fs::read_to_string(self.machine.path("data-node1/root-token")).unwrap();
        kept.trim().to_owned()
    }
}

#[test]
fn the_dry_run_of_an_import_predicts_refusals_unless_its_token_can_only_read() {
    let node = SecuredNode::new();
    let root = node.root();
    let mut schema = node.kvs(&root, ["schema", "set", "db/port", "-"]);
    schema.write_stdin(r#"{"maximum": 9}"#).assert().success();
    node.machine.file("new.yaml", "db: {host: a, port: 10}\nother: 1\n");
    let preview = |scope| {
        let token = node.run(&root, ["token", "create", "--scope", "read", "--scope", scope]);
        node.kvs(&token, ["import", "new.yaml", "--split", "--dry-run"]).assert()
    };
    let refused = preview("write:db").code(1);
    assert_eq!(stdout(&refused), "db/host: new, \"a\"\n3 keys: 1 to write, 2 failed\n");
    assert!(["schema", "scope"].iter().all(|word| stderr(&refused).contains(word)), "{refused}");
    let unchecked = preview("read").success();
    assert!(stdout(&unchecked).ends_with("3 to write\n"));
    assert!(stderr(&unchecked).contains("were not checked"));
    assert_eq!(node.run(&root, ["export"]), "");
}

#[test]
fn users_groups_tokens_and_modes_decide_what_a_caller_can_do() {
    let node = SecuredNode::new();
    let root = node.root();
    assert!(!node.greeting.contains(&root), "a pipe gets only the path");
    assert!(!node.machine.log("node1").contains(&root), "and so does the log");
    let made = node.run(&root, ["user", "create", "ann", "--scope", "read", "--scope", "write"]);
    assert!(made.contains("ann") && made.contains("read write"), "{made}");
    let ann = node.run(&root, ["token", "create", "--user", "ann", "--ttl", "1h"]);
    assert_eq!(node.run(&ann, ["token", "whoami"]).lines().next(), Some("ann"));
    node.run(&ann, ["put", "home/room/socks", "1"]);
    node.run(&ann, ["chmod", "cdwr--------", "home/room/socks"]);
    node.run(&root, ["user", "create", "ben", "--scope", "read"]);
    let ben = node.run(&root, ["token", "create", "--user", "ben"]);
    one_line(&node.kvs(&ben, ["get", "home/room/socks"]).assert().code(1), ["never written"]);
    let why = node.run(&root, ["explain", "read", "home/room/socks", "--user", "ben"]);
    assert_eq!(why, "denied: mode cdwr-------- of home/room/socks does not let others read");
    node.run(&root, ["group", "create", "family"]);
    node.run(&root, ["group", "add", "family", "ben"]);
    assert_eq!(node.run(&root, ["group", "members", "family"]), "ben");
    node.run(&root, ["chown", "ann:family", "home/room/socks"]);
    node.run(&root, ["chmod", "cdwr---r----", "home/room/socks"]);
    assert_eq!(node.run(&ben, ["get", "home/room/socks"]), "1");
    one_line(&node.kvs(&ben, ["put", "home/room/socks", "2"]).assert().code(1), ["scope write"]);
    let tokens = node.run(&root, ["token", "list", "--user", "ben", "--json"]);
    let id = serde_json::from_str::<serde_json::Value>(&tokens).unwrap()["id"].clone();
    node.run(&root, ["token", "revoke", id.as_str().unwrap()]);
    one_line(&node.kvs(&ben, ["get", "home/room/socks"]).assert().code(1), ["was revoked"]);
    node.run(&root, ["user", "delete", "ann"]);
    one_line(&node.kvs(&ann, ["get", "home/room/socks"]).assert().code(1), ["deleted or disabled"]);
}

#[test]
fn changes_of_accounts_take_acks_and_revoking_an_unknown_token_warns() {
    let node = SecuredNode::new();
    let (root, id) = (node.root(), "0190b6f2-4c1e-4c7e-9d0a-0a8a3c1f2b11");
    for command in [
        "user create ann",
        "user disable ann",
        "group create staff",
        "group add staff ann",
        "token create",
        "token rotate-key",
        "group delete staff",
        "user delete ann",
    ] {
        let with_acks =
            |acks| node.kvs(&root, []).args(command.split(' ')).args(["--acks", acks]).assert();
        with_acks("2").failure();
        with_acks("all").success();
    }
    let revoked = node.kvs(&root, ["token", "revoke", id, "--acks", "1"]).assert().success();
    let warning = String::from_utf8_lossy(&revoked.get_output().stderr);
    assert!(warning.contains("had no record of such a token"), "{warning}");
    one_line(&node.kvs(&root, ["token", "revoke", id]).assert().code(1), ["been revoked"]);
}

#[test]
fn commands_accept_names_of_external_issuers() {
    let node = SecuredNode::new();
    let root = node.root();
    let (job, staff) = ("gh:repo:octo-org/octo-repo:environment:prod", "corp:/staff");
    node.run(&root, ["user", "create", job, "--scope", "read"]);
    node.run(&root, ["group", "create", staff]);
    node.run(&root, ["group", "add", staff, job]);
    assert_eq!(node.run(&root, ["group", "members", staff]), job);
    let token = node.run(&root, ["token", "create", "--user", job]);
    assert_eq!(node.run(&token, ["token", "whoami"]).lines().next(), Some(job));
    node.run(&root, ["put", "home/room", "1"]);
    node.run(&root, ["chmod", "cdwr---r----", "home/room"]);
    let read = ["explain", "read", "home/room", "--user", job];
    assert!(node.run(&root, read).starts_with("denied"));
    node.run(&root, ["chown", &format!(":{staff}"), "home/room"]);
    assert!(node.run(&root, read).starts_with("allowed"));
    node.run(&root, ["chown", &format!("{job}:{staff}"), "home/room"]);
    node.run(&root, ["chown", job, "home/room"]);
    // This can be a user, or a user and a group.
    node.run(&root, ["user", "create", "corp:ann"]);
    node.run(&root, ["chown", "corp:ann", "home/room"]);
    node.run(&root, ["user", "create", "corp"]);
    node.run(&root, ["group", "create", "ann"]);
    let unclear = node.kvs(&root, ["chown", "corp:ann", "home/room"]).assert().code(1);
    one_line(&unclear, ["corp:ann is ambiguous"]);
    let none = node.kvs(&root, ["chown", "corp:ben", "home/room"]).assert().code(1);
    one_line(&none, ["nor is there a user corp:ben"]);
    node.run(&root, ["user", "delete", job]);
}

#[test]
fn a_missing_or_malformed_token_is_reported() {
    let node = SecuredNode::new();
    let refused = node.kvs("", ["get", "a"]).env_remove("KVS_TOKEN").assert().code(1);
    one_line(&refused, ["Authorization: Bearer"]);
    let refused = node.kvs("nonsense", ["get", "a"]).assert().code(1);
    one_line(&refused, ["malformed"]);
    assert_eq!(node.machine.status("node1")["mode"], "normal", "status asks by the socket");
}

#[test]
fn the_owner_of_the_data_needs_no_token() {
    let node = SecuredNode::new();
    let made = node.machine.kvs(["token", "create", "--root", "--local", "node1"]);
    let token = stdout(&{ made }.assert().success());
    assert!(node.run(token.trim(), ["token", "whoami"]).starts_with("root"));
    let socket = node.machine.path("data-node1/admin.sock");
    let mode = std::os::unix::fs::PermissionsExt::mode(&socket.metadata().unwrap().permissions());
    assert_eq!(mode & 0o777, 0o600);
    let by_socket = format!("unix:{}", socket.display());
    let listed = node.machine.kvs(["user", "list", "--server", &by_socket]).assert().success();
    assert!(stdout(&listed).contains("root"));
    let status = node.machine.kvs(["cluster", "status", "--local", "node1"]).assert().success();
    assert!(stdout(&status).contains("is serving"));
    node.machine.run(["stop", "node1"]);
    assert!(!socket.exists());
    let refused = node.machine.kvs(["user", "list", "--local", "node1"]).assert().code(1);
    one_line(&refused, ["admin.sock", "does the node run"]);
}

#[test]
fn a_revocation_lists_and_ends_the_tokens_that_a_leaked_one_has_created() {
    let node = SecuredNode::new();
    let root = node.root();
    node.run(&root, ["user", "create", "app", "--scope", "read"]);
    let for_app = ["token", "create", "--user", "app", "--ttl", "never"];
    let unrelated = node.run(&root, for_app);
    for user in ["ann", "bob"] {
        node.run(&root, ["user", "create", user, "--scope", "*"]);
        let leaked = node.run(&root, ["token", "create", "--user", user, "--json"]);
        let leaked: kvs_client::CreatedToken = serde_json::from_str(&leaked).unwrap();
        let (created, id) = (node.run(&leaked.token, for_app), leaked.about.id.to_string());
        let target = if user == "ann" { id.as_str() } else { "--user=bob" };
        let revoked = node.kvs(&root, ["token", "revoke", target]).assert().success();
        one_line(&node.kvs(&created, ["token", "whoami"]).assert().code(1), ["was revoked"]);
        assert!(stderr(&revoked).contains("of app"), "{revoked}");
    }
    assert!(node.run(&root, ["token", "revoke", "--user", "root", "--dry-run"]).contains("of app"));
    node.run(&unrelated, ["token", "whoami"]);
}

#[test]
fn the_owner_of_the_data_gets_root_back_but_revives_none_of_its_tokens() {
    let node = SecuredNode::new();
    let mut root = node.root();
    node.run(&root, ["user", "create", "app", "--scope", "read"]);
    let app = node.run(&root, ["token", "create", "--user", "app"]);
    for mistake in ["group delete admin", "user disable root", "user delete root"] {
        node.kvs(&root, []).args(mistake.split(' ')).assert().success();
        let new = node.machine.run(["token", "create", "--root", "--local", "node1"]);
        node.kvs(&root, ["token", "whoami"]).assert().code(1);
        new.trim().clone_into(&mut root);
        assert!(node.run(&root, ["user", "list"]).contains("app"), "{mistake}");
    }
    node.run(&app, ["token", "whoami"]);
}

#[test]
fn the_audit_log_names_subjects_and_requires_a_scope() {
    let node = SecuredNode::new();
    let root = node.root();
    for (name, scope) in [("ann", "read"), ("auditor", "admin:audit:read")] {
        node.run(&root, ["user", "create", name, "--scope", scope]);
    }
    let [ann, auditor] =
        ["ann", "auditor"].map(|user| node.run(&root, ["token", "create", "--user", user]));
    node.run(&root, ["put", "home/x", "1"]);
    node.run(&root, ["chmod", "cdwr--------", "home/x"]);
    one_line(&node.kvs(&ann, ["get", "home/x"]).assert().code(1), ["never written"]);
    let about = ["audit", "list", "--key", "home/x", "--json"];
    let listed = || {
        let lines = node.run(&auditor, about);
        let entries = lines.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        entries.map(|entry| entry["event"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    wait::block_until("all is signed", || listed().len() == 3);
    assert_eq!(listed(), ["write", "metadata", "denial"]);
    one_line(&node.kvs(&ann, about).assert().code(1), ["admin:audit:read"]);
    one_line(&node.kvs("", about).assert().code(1), ["credentials"]);
    let owner = ["audit", "head", "--local", "node1"];
    let head = node.machine.run(owner);
    assert!(head.contains("root "), "{head}");
}

#[test]
fn a_restored_node_has_the_users_and_refuses_tokens_of_the_old_cluster() {
    let node = SecuredNode::new();
    let root = node.root();
    node.run(&root, ["user", "create", "ann", "--scope", "read"]);
    node.run(&root, ["put", "home/x", "1"]);
    let made = node.run(&root, ["backup", "create", "--json"]);
    let made: Value = serde_json::from_str(&made).unwrap();
    node.machine.run(["stop", "node1"]);
    let old = kvs_client::ClusterFile::load(&node.machine.path("data-node1/cluster.kvs")).unwrap();

    let file = format!("data-node1/backups/{}.tar.zst", made["name"].as_str().unwrap());
    let restore = ["backup", "restore", &file, "--data-dir", "data-node2"];
    node.machine.run(restore);
    let url = node.machine.start_with("node2", "");
    let restored = SecuredNode { url, ..node };
    one_line(&restored.kvs(&root, ["get", "home/x"]).assert().code(1), ["key"]);
    let made = restored.machine.kvs(["token", "create", "--root", "--local", "node2"]);
    let new_root = stdout(&{ made }.assert().success()).trim().to_owned();
    assert_eq!(restored.run(&new_root, ["get", "home/x"]), "1");
    assert!(restored.run(&new_root, ["user", "list"]).contains("ann"));
    // A token for the new cluster with a signature of the old one is refused as well.
    let forged = forged(&new_root, &old);
    one_line(&restored.kvs(&forged, ["get", "home/x"]).assert().code(1), ["key"]);
}

/// Signs the claims of a token with the first key of another cluster.
fn forged(token: &str, other: &kvs_client::ClusterFile) -> String {
    use base64::Engine as _;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
    let header = serde_json::json!({
        "alg": "EdDSA", "typ": "JWT", "kid": other.signing_key().id(),
    });
    let payload = token.split('.').nth(1).unwrap();
    let signed = format!("{}.{payload}", BASE64.encode(header.to_string()));
    let pair =
        aws_lc_rs::signature::Ed25519KeyPair::from_seed_unchecked(other.signing_key().seed());
    let signature = BASE64.encode(pair.unwrap().sign(signed.as_bytes()));
    format!("{signed}.{signature}")
}

const TLS: &str = "tls: {cert_file: node.pem, key_file: node.key, client_ca_file: ca.pem}";

pub(crate) fn pem(kind: &str, der: &[u8]) -> String {
    let text = STANDARD.encode(der);
    let lines: Vec<&str> =
        text.as_bytes().chunks(64).map(|line| std::str::from_utf8(line).unwrap()).collect();
    format!("-----BEGIN {kind}-----\n{}\n-----END {kind}-----\n", lines.join("\n"))
}

/// Writes a certificate for the node, a client CA, and a client certificate of `ann`.
fn certify(machine: &Machine) {
    let node = KeyPair::generate().unwrap();
    let params = CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
    machine.file("node.pem", &pem("CERTIFICATE", params.self_signed(&node).unwrap().der()));
    machine.file("node.key", &pem("PRIVATE KEY", &node.serialize_der()));

    let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    machine.file("ca.pem", &pem("CERTIFICATE", params.self_signed(&key).unwrap().der()));
    let authority = Issuer::new(params, key);
    let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
    params.distinguished_name.push(DnType::CommonName, "ann");
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    let ann = params.signed_by(&key, &authority).unwrap();
    let ann = pem("CERTIFICATE", ann.der()) + &pem("PRIVATE KEY", &key.serialize_der());
    machine.file("ann.pem", &ann);
}

#[test]
fn commands_authenticate_with_a_certificate_and_a_reload_changes_limits() {
    let machine = Machine::new();
    certify(&machine);
    let url = machine.start_with("node1", &format!("{LOCALHOST}{TLS}"));
    assert!(url.starts_with("https://"), "{url}");
    let create = ["user", "create", "ann", "--scope", "*", "--local", "node1.yaml"];
    machine.run(create);
    let kvs = |arguments: [&str; 2]| {
        let mut command = machine.kvs(arguments);
        command.env("KVS_SERVER", &url).env("KVS_CA", "node.pem").env("KVS_CERT", "ann.pem");
        command
    };
    let whoami = stdout(&kvs(["token", "whoami"]).assert().success());
    assert_eq!(whoami.lines().next(), Some("ann"));
    let without = machine.kvs(["get", "x", "--server", &url, "--ca", "node.pem"]).assert().code(1);
    one_line(&without, ["credentials"]);
    let absent = kvs(["ls", "--cert=none.pem"]).assert().code(1);
    one_line(&absent, ["none.pem"]);

    machine.change_config("node1", "rate_limit: 1\nrate_limit_window: 24h\n");
    signal(machine.pid("node1"), Signal::HUP);
    wait::block_until("the new limit holds", || {
        let asked = kvs(["get", "x"]).output().unwrap();
        String::from_utf8(asked.stderr).unwrap().contains("more than 1 reads in 86400s")
    });
    machine.wait_for_log("node1", "reloaded the TLS certificates");
}
