//! A node that is open to other machines, with the store's own CA. Each test has a network of its own, in which requests to
//! [`ADDRESS`] come from that address too, and so not from loopback.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::Command;
use std::time::Duration;

use kvs_testing::releases;

use crate::support::{Machine, namespace, one_line, stderr, stdout, wait};

const ADDRESS: &str = "10.77.0.1";
const PLAIN: &str = "http://10.77.0.1:8080";
const SECURE: &str = "https://10.77.0.1:8080";
const KEY: &str = "catalog/password";

fn with_network(body: impl FnOnce(&Hub)) {
    namespace::run(&["--net"], |_folder| {
        for change in ["link set lo up", "address add 10.77.0.1/32 dev lo"] {
            assert!(Command::new("ip").args(change.split(' ')).status().unwrap().success());
        }
        body(&Hub { machine: Machine::new(), shop: Machine::new() });
    });
}

/// The machine of the node `hub`, and that of its edge.
struct Hub {
    machine: Machine,
    shop: Machine,
}

impl Hub {
    /// Starts the node, gives it a value, and saves `token` and `ca.crt`.
    fn start(&self, settings: &str) {
        self.machine.start_with("hub", settings);
        self.machine.run(["put", KEY, "1"]);
        self.machine.file("token", &self.machine.run(["token", "create", "--root"]));
        self.machine.file("ca.crt", &self.machine.run(["ca"]));
    }

    fn get(&self, server: &str) -> assert_cmd::assert::Assert {
        let options = ["--token-file=token", "--ca=ca.crt"];
        self.machine.kvs(["get", KEY, "--server", server]).args(options).assert()
    }

    fn allow_plain_http(&self, is_allowed: bool) {
        let config = fs::read_to_string(self.machine.path("hub.yaml")).unwrap();
        let others = config.lines().filter(|line| !line.starts_with("allow_plain_http"));
        let others = others.collect::<Vec<_>>().join("\n");
        self.machine.file("hub.yaml", &format!("{others}\nallow_plain_http: {is_allowed}\n"));
        self.machine.run(["reload", "hub"]);
        let is_applied = || self.get(PLAIN).get_output().status.success() == is_allowed;
        wait::block_until("the setting applies", is_applied);
    }

    /// Makes a new node the edge, and returns its invitation and its address.
    fn enrol(&self, options: &[&str]) -> (String, String) {
        let mut invite = self.machine.kvs(["edge", "invite", "shop", "--pull", "catalog"]);
        let invitation = stdout(&invite.args(options).assert().success());
        self.shop.file("shop.edge", &invitation);
        let url = self.shop.start_with("shop", "auth_enabled: false\nport: 8081");
        self.shop.run(["edge", "join", "shop.edge", "shop"]);
        self.shop.wait_for(&url, KEY, "1");
        (invitation, url)
    }

    /// Moves the edge to TLS with these options, and then ends plain HTTP.
    fn move_edge(&self, edge: &str, options: [&str; 2]) {
        self.machine.kvs(["edge", "update", "*"]).args(options).assert().success();
        // The command fails while the mirror restarts.
        let has_moved =
            || stdout(&self.shop.kvs(["edge", "status", "--json"]).assert()).contains(SECURE);
        wait::block_until("the edge uses TLS", has_moved);
        let mut open = TcpStream::connect((ADDRESS, 8080)).unwrap();
        open.set_read_timeout(Some(Duration::from_mins(1))).unwrap();
        open.write_all(b"GET /members/ HTTP/1.1\r\nhost: hub\r\n\r\n").unwrap();
        open.read_exact(&mut [0]).unwrap();
        self.allow_plain_http(false);
        open.read_to_end(&mut Vec::new()).expect("the node closes its plain connections");
        self.machine.run(["put", KEY, "2"]);
        self.shop.wait_for(edge, KEY, "2");
    }
}

#[test]
#[ignore = "needs a network namespace: root, or unprivileged user namespaces"]
fn tokens_and_values_cross_the_network_only_encrypted() {
    with_network(|hub| {
        hub.start("bind_address: 127.0.0.1");
        hub.machine.run(["cluster", "invite", "hub", "--address", ADDRESS, "--yes"]);
        let refusal = stderr(&hub.get(PLAIN).failure());
        assert!(refusal.contains("https://") && refusal.contains("`kvs ca`"), "{refusal}");
        for server in [SECURE, ADDRESS, "http://127.0.0.1:8080"] {
            assert_eq!(stdout(&hub.get(server).success()), "1\n");
        }
        let (invitation, _) = hub.enrol(&[]);
        assert!(invitation.contains(SECURE) && !invitation.contains("http://"), "{invitation}");

        // Only a leak calls for a new CA, and clients must then stop trusting the old one.
        for step in ["add", "promote 2", "drop 2"] {
            let mut rotate = hub.machine.kvs(["cluster", "rotate", "data-hub/cluster.kvs", "--ca"]);
            rotate.args(step.split(' ')).assert().success();
        }
        hub.machine.run(["reload", "hub"]);
        let new = hub.machine.run(["ca", "--cluster-file", "data-hub/cluster.kvs"]);
        wait::block_until("the node has the new CA", || hub.machine.run(["ca"]) == new);
        one_line(&hub.get(SECURE).code(3), ["not signed by a trusted authority"]);
        hub.machine.file("ca.crt", &new);
        hub.get(SECURE).success();
    });
}

#[test]
#[ignore = "needs a network namespace: root, or unprivileged user namespaces"]
fn a_join_sends_no_token_to_a_hub_that_refuses_plain_http() {
    with_network(|hub| {
        hub.start("bind_address: 0.0.0.0\nclustering_enabled: false");
        let relay = TcpListener::bind((ADDRESS, 8082)).unwrap();
        let address = format!("http://{ADDRESS}:8082");
        let invitation =
            hub.machine.run(["edge", "invite", "shop", "--pull", "a", "--hub", &address]);
        hub.shop.file("shop.edge", &invitation);
        hub.shop.start_with("shop", "port: 8081");
        let first_request = std::thread::spawn(move || {
            let (mut edge, _) = relay.accept().unwrap();
            let lines = BufReader::new(&edge).lines().map(Result::unwrap);
            let head = Vec::from_iter(lines.take_while(|line| !line.is_empty())).join("\r\n");
            assert!(!head.to_lowercase().contains("authorization"), "{head}");
            let mut node = TcpStream::connect((ADDRESS, 8080)).unwrap();
            write!(node, "{head}\r\nconnection: close\r\n\r\n").unwrap();
            std::io::copy(&mut node, &mut edge).unwrap();
        });
        let joined = hub.shop.kvs(["edge", "join", "shop.edge", "shop"]).assert();
        first_request.join().unwrap();
        one_line(&joined.code(1), ["refuses plain HTTP", "nothing was changed"]);
    });
}

#[test]
#[ignore = "needs a network namespace: root, or unprivileged user namespaces"]
fn a_login_trusts_the_ca_only_by_its_fingerprint() {
    with_network(|hub| {
        hub.start(&format!("bind_address: {ADDRESS}\nstore_name: prod"));
        // The owner needs no CA, although the node does not listen on loopback.
        assert_eq!(hub.machine.run(["get", KEY, "--token-file=token"]), "1\n");
        let fingerprint = hub.machine.run(["ca", "--fingerprint"]);
        let token = fs::read_to_string(hub.machine.path("token")).unwrap();
        let laptop = Machine::new();
        let login = |options: &[&str]| {
            laptop.kvs(["login", ADDRESS]).args(options).write_stdin(token.clone()).assert()
        };
        one_line(&login(&[]).code(2), ["--ca-fingerprint", "kvs ca --fingerprint"]);
        one_line(&login(&["--ca-fingerprint", &"0".repeat(64)]).code(1), ["another fingerprint"]);
        let (shown, code) = laptop.typing(["login", ADDRESS], "n\n", "");
        assert!(code == 1 && shown.contains(fingerprint.trim()), "{shown}");
        assert!(!laptop.path("home/.kvs/stores").exists());

        let (shown, code) = laptop.typing(["login", ADDRESS], &format!("y\n{token}"), "");
        assert!(code == 0 && shown.contains(SECURE), "{shown}");
        login(&["--ca-fingerprint", fingerprint.trim(), "--name", "pinned"]).success();
        for store in ["prod", "pinned"] {
            assert_eq!(laptop.run(["get", KEY, "--store", store]), "1\n");
        }
    });
}

#[test]
#[ignore = "needs a network namespace: root, or unprivileged user namespaces"]
fn an_edge_that_follows_the_members_moves_to_tls_when_it_is_given_the_ca() {
    with_network(|hub| {
        hub.start("bind_address: 127.0.0.1\nallow_plain_http: true");
        hub.machine.run(["cluster", "invite", "hub", "--address", ADDRESS, "--yes"]);
        let (invitation, edge) = hub.enrol(&["--server", PLAIN, "--token-file=token"]);
        assert!(invitation.contains(PLAIN), "{invitation}");
        hub.move_edge(&edge, ["--hub-ca", "ca.crt"]);
    });
}

#[test]
#[ignore = "needs a network namespace: root, or unprivileged user namespaces"]
fn a_store_of_0_5_keeps_plain_http_and_reports_that_until_its_owner_decides() {
    with_network(|hub| {
        let release = releases::folder("0.5.0-b29d5cd");
        let archive = File::open(release.join("data-clean.tar")).unwrap();
        tar::Archive::new(archive).unpack(hub.machine.path("")).unwrap();
        fs::rename(hub.machine.path("data"), hub.machine.path("data-hub")).unwrap();
        hub.start("bind_address: 0.0.0.0\nclustering_enabled: false");
        let is_reported = || hub.machine.status("hub").to_string().contains("plain-http");
        assert!(is_reported());
        hub.get(PLAIN).success();
        hub.get(SECURE).success();
        let (_, edge) = hub.enrol(&["--hub", PLAIN]);
        hub.move_edge(&edge, ["--hub", ADDRESS]);
        assert!(!is_reported());
    });
}
