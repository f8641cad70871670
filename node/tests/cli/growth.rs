//! `kvs cluster invite` and `kvs cluster join`: one node becomes a cluster.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::net::UnixListener;
use std::process::Stdio;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::Router;
use axum::routing::get;
use http::StatusCode;
use http::header::CONTENT_TYPE;
use kvs_cli::cluster::joining::until_joined;
use kvs_client::{Client, ErrorCode};
use rcgen::{CertificateParams, KeyPair, SanType};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use uuid::Uuid;

use super::accounts::pem;
use crate::support::{Machine, NO_AUTH, http, one_line, stderr, stdout, terminal, wait};

/// Starts a node with authentication and without seeds, as the package does. Returns its URL.
pub(crate) fn start(machine: &Machine, name: &str, settings: &str) -> String {
    machine.start_with(name, &format!("node_id: {name}\nsync_interval: 1s\n{settings}"))
}

/// With this address, the node stays on loopback.
pub(super) fn invite(machine: &Machine, name: &str) -> String {
    machine.run(["cluster", "invite", name, "--address", &machine.ip(name)])
}

fn join(machine: &Machine, invitation: &str, name: &str) -> assert_cmd::Command {
    let mut join = machine.kvs(["cluster", "join", "-", name]);
    join.write_stdin(invitation);
    join
}

#[test]
fn one_node_becomes_a_cluster_with_its_keys_users_and_tokens() {
    for settings in ["", "clustering_enabled: false\n"] {
        let machine = Machine::new();
        start(&machine, "node1", settings);
        machine.run(["put", "shop/db", "1"]);
        machine.run(["user", "create", "ann", "--scope", "read"]);
        let token = machine.run(["token", "create", "--user", "ann"]);
        let invitation = invite(&machine, "node1");

        let second = start(&machine, "node2", "");
        let joined = stdout(&join(&machine, &invitation, "node2").assert().success());
        assert!(joined.ends_with("which has 2 members\n"), "{joined}");
        assert_eq!(
            machine.run(["get", "shop/db", "--server", &second, "--token", token.trim()]),
            "1\n"
        );
    }
}

#[test]
fn nodes_that_joined_by_one_invitation_find_each_other_without_the_first() {
    let machine = Machine::new();
    start(&machine, "node1", "");
    let invitation = invite(&machine, "node1");
    machine.config_with_seeds("node2", &[]);
    assert!(
        stdout(&join(&machine, &invitation, "node2").assert().success()).contains("when it starts")
    );
    let second = machine.start_configured("node2");
    machine.config_with_seeds("node3", &[]);
    join(&machine, &invitation, "node3").assert().success();
    let third = machine.start_configured("node3");
    for url in [&second, &third] {
        machine.wait_for_members(url, 3);
    }
    for name in ["node1", "node2", "node3"] {
        machine.run(["stop", name]);
    }
    let mut starting = machine.spawn(["start", "node2"]);
    machine.run(["start", "node3"]);
    assert!(starting.wait().unwrap().success());
    wait::block_until("node3 serves", || machine.cluster_status(&third)["life"] == "serving");
    machine.put(&third, "a", "1");
    machine.wait_for(&second, "a", "1");

    start(&machine, "node4", "");
    one_line(
        &join(&machine, &invitation, "node4").assert().code(1),
        ["cannot reach", "nothing was changed"],
    );

    // The disk of the first node is lost, and with it the cluster file.
    std::fs::remove_dir_all(machine.path("data-node1")).unwrap();
    let refused = machine.kvs(["start", "node1"]).assert().code(1);
    assert!(stderr(&refused).contains("`join_only`, but no cluster file"), "{}", stderr(&refused));
}

#[test]
fn a_node_with_data_of_its_own_asks_first_and_its_keys_modes_and_users_can_be_merged() {
    let machine = Machine::new();
    let first = start(&machine, "node1", "");
    let invitation = invite(&machine, "node1");
    start(&machine, "node2", "");
    for arguments in [
        &["put", "hr/salary", "1"][..],
        &["put", "open", "2", "--ttl", "1h"],
        &["chmod", "cdwr--------", "hr"],
        &["user", "create", "bob", "--scope", "read"],
    ] {
        machine.kvs([]).args(arguments).args(["--local", "node2"]).assert().success();
    }
    one_line(&join(&machine, &invitation, "node2").assert().code(2), ["data of its own", "--yes"]);
    assert_eq!(machine.run(["get", "open", "--local", "node2"]), "2\n");
    join(&machine, &invitation, "node2").arg("--yes").assert().success();

    let merged = machine.run(["cluster", "merge", "--local", "node2"]);
    assert_eq!(merged, "4 added, 0 replaced, 0 deleted, 0 kept, 0 unchanged\n");
    let token = machine.run(["token", "create", "--user", "bob", "--local", "node2"]);
    let read = |key| {
        machine.kvs(["get", key, "--server", &first, "--token", token.trim()]).output().unwrap()
    };
    machine.run(["cluster", "sync", "--wait", "--local", "node2"]);
    wait::block_until("node1 accepts the token", || read("open").status.success());
    assert!(!read("hr/salary").status.success());
    assert!(machine.run(["stat", "open", "--json", "--local", "node1"]).contains("\"expires\":"));
}

#[test]
fn a_node_without_authentication_is_not_opened_to_the_network_without_a_question() {
    let machine = Machine::new();
    start(&machine, "node1", "auth_enabled: false\n");
    let config = std::fs::read_to_string(machine.path("node1.yaml")).unwrap();
    let asked =
        machine.kvs(["cluster", "invite", "node1", "--address", "192.0.2.1"]).assert().code(2);
    one_line(&asked, ["anyone who reaches it", "--yes"]);
    assert_eq!(std::fs::read_to_string(machine.path("node1.yaml")).unwrap(), config);
}

#[test]
fn an_invitation_brings_back_a_node_that_has_left_whether_it_runs_or_not() {
    let machine = Machine::new();
    start(&machine, "node1", "");
    machine.run(["put", "a", "1"]);
    let invitation = invite(&machine, "node1");
    start(&machine, "node2", "");
    join(&machine, &invitation, "node2").assert().success();
    for is_stopped in [false, true] {
        machine.run(["cluster", "remove", "node2", "--yes", "--local", "node2"]);
        if is_stopped {
            machine.run(["stop", "node2"]);
        }
        join(&machine, &invitation, "node2").assert().success();
        if is_stopped {
            let greeting = machine.run(["start", "node2"]);
            assert!(!greeting.contains("kvs cluster rejoin"), "{greeting}");
        }
        let get = || machine.kvs(["get", "a", "--local", "node2"]).output().unwrap();
        wait::block_until("node2 serves", || get().status.success());
        assert_eq!(
            machine.run(["cluster", "kept", "--local", "node2"]),
            "this node keeps no earlier store\n"
        );
    }
}

#[test]
fn a_node_without_room_for_its_store_joins_once_its_data_is_given_up() {
    let machine = Machine::new();
    start(&machine, "node1", "");
    let invitation = invite(&machine, "node1");
    start(&machine, "node2", "");
    machine.run(["put", "own", "1", "--local", "node2"]);
    machine.run(["stop", "node2"]);
    machine.file("data-node2/kept", "");
    join(&machine, &invitation, "node2").arg("--yes").assert().success();
    assert!(stderr(&machine.kvs(["start", "node2"]).assert().code(1)).contains("--discard"));
    machine.run(["cluster", "rejoin", "node2", "--discard", "--yes"]);
    machine.start_configured("node2");
}

#[test]
fn an_invitation_has_the_advertised_name_and_port() {
    let machine = Machine::new();
    // The node takes this for a name, and the system resolves it to the address that has this number.
    let name = format!("{:#x}", machine.ip("node1").parse::<Ipv4Addr>().unwrap().to_bits());
    start(&machine, "node1", &format!("advertise_address: {name}:19080\n"));
    let invitation = machine.run(["cluster", "invite", "node1"]);
    assert!(invitation.contains(&format!("peer://{name}:19080")), "it has another seed");
}

#[test]
fn each_machine_of_a_new_site_joins_with_one_command() {
    let machine = Machine::new();
    let first = start(&machine, "fra1", NO_AUTH);
    machine.put(&first, "a", "1");
    let ip = machine.ip("fra1");
    let invite_site =
        |name| machine.kvs(["cluster", "invite", "fra1", "--address", &ip, "--site", name]);
    one_line(&invite_site("iad").assert().code(1), ["--own-site"]);
    let invitation = stdout(&invite_site("iad").args(["--own-site", "fra"]).assert().success());
    one_line(&invite_site("fra").assert().code(1), ["the site of this node"]);
    one_line(&join(&machine, &invitation, "fra1").assert().code(1), ["a member at site fra"]);

    let join_site = |invitation: &str, name: &str, options: &[&str]| {
        join(&machine, invitation, name).args(["--link-port", "0"]).args(options).assert()
    };
    let urls = ["iad1", "iad2", "iad3"].map(|name| start(&machine, name, NO_AUTH));
    let nowhere = machine.address("nowhere").to_string();
    one_line(&join_site(&invitation, "iad1", &["--links", &nowhere]).code(1), ["cannot reach"]);
    join_site(&invitation, "iad1", &[]).success();
    let local = invite(&machine, "iad1");
    one_line(&join_site(&local, "iad2", &["--site", "ams"]).code(1), ["for a new site"]);
    join_site(&local, "iad2", &[]).success();
    // The third machine learns of the others from the first site.
    for name in ["iad1", "iad2"] {
        machine.wait_for_peer(&first, name, "standing", "joined");
    }
    assert!(stderr(&join_site(&invitation, "iad3", &[]).code(1)).contains("--seed-nodes"));
    let seed = urls[0].trim_start_matches("http://");
    let joined = stdout(&join_site(&invitation, "iad3", &["--seed-nodes", seed]).success());
    assert!(joined.ends_with("which has 4 members\n"), "{joined}");

    // The second machine got the links with its invitation.
    for name in ["iad1", "iad3"] {
        machine.run(["stop", name]);
    }
    machine.wait_for(&urls[1], "a", "1");
    machine.put(&urls[1], "b", "2");
    machine.wait_for(&first, "b", "2");
}

#[test]
fn an_invitation_is_of_the_only_running_node_and_creates_no_other() {
    let machine = Machine::new();
    let invite = || machine.kvs(["cluster", "invite", "--address", &machine.ip("one")]).assert();
    let refused = invite().code(1);
    assert!(!machine.path("config.yaml").exists());
    one_line(&refused, ["name its configuration file"]);

    start(&machine, "one", "");
    invite().success();
    start(&machine, "two", "");
    one_line(&invite().code(1), ["several nodes", "one", "two"]);
}

#[test]
fn the_only_running_node_joins_and_a_new_one_only_if_none_runs() {
    let (first, second, empty) = (Machine::new(), Machine::new(), Machine::new());
    start(&first, "one", "");
    let invitation = invite(&first, "one");
    let join = |machine: &Machine| {
        machine.kvs(["cluster", "join", "-"]).write_stdin(&*invitation).assert()
    };

    start(&second, "two", "");
    let joined = stdout(&join(&second).success());
    assert!(joined.ends_with("which has 2 members\n"), "{joined}");
    start(&second, "three", "");
    one_line(&join(&second).code(1), ["several nodes", "two", "three"]);
    assert!(!second.path("config.yaml").exists());

    // This machine gets it on a terminal, with more on one line than a terminal edits.
    let (mut keyboard, input) = terminal();
    let mut pasted = empty.std(["cluster", "join", "-"]);
    let mut pasted = pasted.stdin(input).stderr(Stdio::piped()).spawn().unwrap();
    let mut messages = BufReader::new(pasted.stderr.take().unwrap());
    messages.skip_until(b':').unwrap();
    let long = invitation.replace("format:", &format!("format:{}", " ".repeat(5_000)));
    write!(keyboard, "{long}\x04").unwrap();
    assert!(pasted.wait().unwrap().success(), "{:?}", std::io::read_to_string(messages));
    assert!(empty.path("config.yaml").exists());
}

#[test]
fn a_node_keeps_serving_if_the_cluster_does_not_accept_its_invitation() {
    let machine = Machine::new();
    start(&machine, "node1", "site: fra\n");
    let ip = machine.ip("node1");
    let of_site = machine.run(["cluster", "invite", "node1", "--address", &ip, "--site", "iad"]);
    let of_node = invite(&machine, "node1");
    machine.run(["stop", "node1"]);
    std::fs::remove_dir_all(machine.path("data-node1")).unwrap();
    start(&machine, "node1", "site: fra\n");

    let url = start(&machine, "node2", NO_AUTH);
    machine.put(&url, "own", "1");
    for invitation in [of_node, of_site] {
        let refused = join(&machine, &invitation, "node2").arg("--yes").assert().code(1);
        one_line(&refused, ["cluster file", "nothing was changed"]);
        assert_eq!(machine.get(&url, "own"), "1");
    }
}

#[test]
fn a_node_keeps_serving_if_it_lacks_the_room_or_a_port_to_join() {
    let machine = Machine::new();
    start(&machine, "node1", "");
    let taken = TcpListener::bind((machine.address("node2").ip(), 0)).unwrap();
    let port = taken.local_addr().unwrap().port().to_string();
    let standalone = format!("{NO_AUTH}clustering_enabled: false\npeer_port: {port}\n");
    let url = start(&machine, "node2", &standalone);
    machine.put(&url, "own", "1");
    let assert_refused = |invitation: &str, options: &[&str], cause: &str| {
        let refused = join(&machine, invitation, "node2").arg("--yes").args(options).assert();
        one_line(&refused.code(1), [cause, "nothing was changed"]);
        assert_eq!(machine.get(&url, "own"), "1");
    };
    let invitation = invite(&machine, "node1");
    assert_refused(&invitation, &[], "`peer_port`");

    machine.run(["stop", "node2"]);
    start(&machine, "node2", NO_AUTH);
    let ip = machine.ip("node1");
    let of_site =
        machine.run(["cluster", "invite", "node1", "--address", &ip, "--own-site", "fra"]);
    assert_refused(&of_site, &["--link-port", &port], "`link_port`");

    // A sparse file makes the store larger than any disk of a test.
    let padding = std::fs::File::create(machine.path("data-node2/store/padding")).unwrap();
    padding.set_len(1 << 43).unwrap();
    assert_refused(&of_site, &[], "no room");
}

/// Restarts nodes with `peer_tls`. Each has signed its own certificate, and trusts those of all.
fn certify(machine: &Machine, names: &[&str]) {
    let mut authorities = String::new();
    for name in names {
        let status = machine.cluster_status(&format!("http://{}", machine.address(name)));
        let uri = format!("kvs:node:{}", status["node"].as_str().unwrap());
        let (key, mut params) = (KeyPair::generate().unwrap(), CertificateParams::default());
        params.distinguished_name.push(rcgen::DnType::CommonName, *name);
        params.subject_alt_names.push(SanType::URI(uri.try_into().unwrap()));
        let certificate = pem("CERTIFICATE", params.self_signed(&key).unwrap().der());
        machine.file(&format!("{name}.pem"), &certificate);
        machine.file(&format!("{name}.key"), &pem("PRIVATE KEY", key.serialized_der()));
        authorities += &certificate;
    }
    machine.file("ca.pem", &authorities);
    for name in names {
        machine.run(["stop", name]);
        let files = format!("ca_file: ca.pem, cert_file: {name}.pem, key_file: {name}.key");
        machine.change_config(name, &format!("peer_tls: {{{files}}}\n"));
        machine.run(["start", name]);
    }
}

#[test]
fn a_running_node_does_not_give_up_the_id_of_its_certificate() {
    let machine = Machine::new();
    let [first, _] = machine.cluster(["node1", "node2"]);
    let lone = start(&machine, "lone", NO_AUTH);
    machine.put(&lone, "own", "1");
    certify(&machine, &["node1", "node2", "lone"]);
    machine.wait_for_members(&first, 2);
    let invitation = invite(&machine, "node1");

    let refused = join(&machine, &invitation, "lone").arg("--yes").assert().code(1);
    one_line(&refused, ["`peer_tls`", "nothing was changed"]);
    assert_eq!(machine.get(&lone, "own"), "1");
    machine.run(["stop", "lone"]);
    let notices = stderr(&join(&machine, &invitation, "lone").arg("--yes").assert().success());
    assert!(notices.contains("a certificate for its new id"), "{notices}");

    // A member keeps its id, and probes with its certificate.
    let at_client_port = ["--seed-nodes", &format!("peer://{}", machine.address("node1"))];
    let refused = join(&machine, &invitation, "node2").args(at_client_port).assert().code(1);
    one_line(&refused, ["other than a peer port", "nothing was changed"]);
    join(&machine, &invitation, "node2").assert().success();

    machine.run(["cluster", "remove", "node2", "--yes", "--local", "node2"]);
    let refused = machine.kvs(["cluster", "rejoin", "--local", "node2"]).assert().code(1);
    one_line(&refused, ["`peer_tls`"]);
}

#[test]
#[ignore = "takes more than a minute"]
fn slow_test_a_join_that_fails_after_the_restart_names_a_way_back() {
    for settings in ["", "clustering_enabled: false\n"] {
        let machine = Machine::new();
        start(&machine, "node1", "");
        let invitation = invite(&machine, "node1");
        let url = start(&machine, "node2", settings);
        machine.run(["put", "own", "1", "--local", "node2"]);
        let token = machine.run(["token", "create", "--root", "--local", "node2"]);
        let before = std::fs::read_to_string(machine.path("node2.yaml")).unwrap();

        // The only member goes away between the probe and the restart, while the command waits for an answer.
        let (mut terminal, theirs) = crate::support::terminal();
        let file = machine.file("db.invite", &invitation);
        std::fs::set_permissions(file, std::os::unix::fs::PermissionsExt::from_mode(0o600))
            .unwrap();
        let mut join = machine.std(["cluster", "join", "db.invite", "node2"]);
        let mut child = join.stdin(theirs.try_clone().unwrap()).stderr(theirs).spawn().unwrap();
        drop(join);
        let mut shown = BufReader::new(terminal.try_clone().unwrap());
        shown.skip_until(b'?').unwrap();
        machine.run(["stop", "node1"]);
        terminal.write_all(b"y\n").unwrap();
        let error = shown.lines().map_while(Result::ok).last().unwrap();
        assert_eq!(child.wait().unwrap().code(), Some(1), "{error}");

        let restore = error.split('`').find_map(|part| part.strip_prefix("kvs backup ")).unwrap();
        machine.run(["stop", "node2"]);
        machine.kvs(["backup"]).args(restore.split(' ')).assert().success();
        assert_eq!(std::fs::read_to_string(machine.path("node2.yaml.before")).unwrap(), before);
        machine.file("node2.yaml", &before.replace("data-node2", "NEW"));
        machine.run(["start", "node2"]);
        assert_eq!(machine.run(["get", "own", "--server", &url, "--token", token.trim()]), "1\n");
    }
}

#[test]
fn a_node_refuses_its_own_invitation() {
    let machine = Machine::new();
    start(&machine, "node1", "");
    let invitation = invite(&machine, "node1");
    let config = || std::fs::read_to_string(machine.path("node1.yaml")).unwrap();
    let before = config();
    one_line(
        &join(&machine, &invitation, "node1").assert().code(1),
        ["made the invitation itself", "nothing was changed"],
    );
    assert_eq!(config(), before);
}

/// Takes the place of a running node at its admin socket, and has one response to all requests.
fn answer_as(machine: &Machine, name: &str, body: &Value) {
    let socket = machine.path(&format!("data-{name}/admin.sock"));
    let _absent = std::fs::remove_file(&socket);
    let (listener, body) = (UnixListener::bind(socket).unwrap(), body.to_string());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            lines.take_while(|line| !line.is_empty()).for_each(drop);
            // A command also connects only to see whether a node runs.
            let _closed = write!(stream, "HTTP/1.1 200 \r\nconnection: close\r\n\r\n{body}");
        }
    });
}

#[test]
fn a_running_node_describes_its_store_itself() {
    let machine = Machine::new();
    start(&machine, "node1", "");
    let invitation = invite(&machine, "node1");
    start(&machine, "node2", "");
    machine.run(["put", "own", "1", "--local", "node2"]);
    machine.run(["stop", "node2"]);

    answer_as(&machine, "node2", &json!({ "other_members": 2, "unused": true }));
    one_line(&join(&machine, &invitation, "node2").assert().code(1), ["of another cluster"]);
}

#[test]
fn one_command_removes_a_working_node_and_a_lost_one() {
    let machine = Machine::new();
    let [first, ..] = machine.cluster(["node1", "node2", "node3"]);
    let remove =
        |node, at| machine.kvs(["cluster", "remove", node, "--yes", "--local", at]).assert();
    one_line(&remove("node3", "node1").code(1), ["node3 is reachable"]);
    assert!(stdout(&remove("node3", "node3").success()).contains("node3 has left"));
    // The command ends as soon as one member knows, which may be node2.
    machine.wait_for_peer(&first, "node3", "standing", "left");
    machine.run(["stop", "node2"]);
    wait::block_until("node2 is removed", || {
        remove("node2", "node1").get_output().status.success()
    });
    let peers = machine.cluster_status(&first)["peers"].to_string();
    assert!(!peers.contains(r#""standing":"joined""#), "{peers}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_node_is_removed_by_a_caller_who_may_not_read_the_cluster() {
    let (machine, node) = (Machine::new(), super::pipelines::issuer::MockServer::start().await);
    node.fails("/cluster", 403);
    node.respond_with("/cluster/forget", &json!(kvs_client::ClusterStatus::default()));
    let removed = machine.run(["cluster", "remove", "node2", "--yes", "--server", &node.url]);
    assert!(removed.contains("node2 is no longer a member"), "{removed}");
}

#[test]
fn a_sync_of_a_lone_node_needs_only_its_own_scope() {
    let machine = Machine::new();
    let url = start(&machine, "one", "");
    machine.run(["user", "create", "job", "--scope", "admin:cluster:update"]);
    let token = machine.run(["token", "create", "--user", "job"]);
    machine.run(["cluster", "sync", "--server", &url, "--token", token.trim()]);
}

/// A real node is in this state for only a moment, so a server plays it.
#[tokio::test]
async fn a_join_ends_only_once_the_node_accepts_tokens() {
    static PROBES: AtomicUsize = AtomicUsize::new(0);
    let status = json!({
        "cluster": Uuid::nil(), "node": Uuid::nil(), "name": "one", "life": "serving", "now": 9, "held": 8,
        "held_age": 1, "horizon": 0, "dead_waiting": 0, "clock_ahead": 0, "secrets": [],
        "peers": [{
            "id": Uuid::max(), "name": "two", "standing": "joined", "reachable": true, "stream": "open",
            "versions_behind": 0,
        }],
    });
    // A node may stay unready for a reason that does not concern the command.
    let readyz = async || {
        let is_early = PROBES.fetch_add(1, Ordering::Relaxed) < 3;
        let code = if is_early { ErrorCode::AccountsNotKnown } else { ErrorCode::NotReady };
        let problem = json!({"type": code.kind(), "title": "", "status": 503});
        let media_type = [(CONTENT_TYPE, "application/problem+json")];
        (StatusCode::SERVICE_UNAVAILABLE, media_type, problem.to_string())
    };
    let routes =
        Router::new().route("/cluster", get(status.to_string())).route("/readyz", get(readyz));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let _server = JoinSet::from_iter([axum::serve(listener, routes).into_future()]);

    until_joined(&Client::with_http(&url, None, http()).unwrap(), |_| true).await.unwrap();
    assert_eq!(PROBES.load(Ordering::Relaxed), 4);
}
