//! Each command that looks for the node of this machine, with each way of starting that node.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use kvs_config::{POD_FILE, POD_LIVE_FILE};
use kvs_system::config::PACKAGED_FILE;

use super::growth::{invite, start};
use crate::support::{Foreground, Machine, namespace, one_line, stdout};

/// Starts a node whose configuration file exists.
type Start = fn(&Machine) -> Option<Foreground>;

const FILE_PORT: &str = "8081";
/// The port that an option or a variable gives a node instead.
const OTHER_PORT: &str = "8082";

const STARTS: [(&str, Start); 5] = [
    ("in the background", |machine| {
        machine.run(["start"]);
        None
    }),
    ("with variables", |machine| {
        let variables = [("KVS__DATA_DIR", "other"), ("KVS__PORT", OTHER_PORT)];
        machine.kvs(["start"]).envs(variables).assert().success();
        None
    }),
    ("in the foreground", |machine| Some(ready(machine.spawn(["run"])))),
    ("with options", |machine| {
        Some(ready(machine.spawn(["run", "--data-dir", "other", "--port", OTHER_PORT])))
    }),
    ("without a home", |machine| Some(ready(machine.spawn_without_home(["run"])))),
];

/// Commands, each with a part of its output. `FILE` stands for the configuration file of the node, `IP` for its
/// address, and `PEER` for its port for other nodes.
type Commands = &'static [(&'static str, &'static str)];

const REQUESTS: Commands =
    &[("put own 7", ""), ("get own --local FILE", "7"), ("token create --root", "ey")];
const BY_NAME: Commands = &[("get own --local config", "7")];
/// In a pod, the operator owns the configuration instead.
const CHANGES_OF_CONFIGURATION: Commands = &[
    ("edge join edge.json", "catalog"),
    ("edge leave --yes", "has left its hub"),
    ("cluster invite --address IP", "IP:PEER"),
    ("cluster join - --yes", ""),
    ("get of-hub", "8"),
];

fn ready(child: std::process::Child) -> Foreground {
    let mut node = Foreground::new(child);
    node.line_with("Ctrl-C");
    node
}

fn configure(machine: &Machine, file: &str) {
    // An installed node does not keep its data beside its configuration.
    let data_dir = if Path::new(file).is_absolute() {
        format!("data_dir: {}\n", machine.path("installed").display())
    } else {
        String::new()
    };
    let ip = machine.ip("own");
    machine.file(
        file,
        &format!("bind_address: {ip}\nport: {FILE_PORT}\ndigest_leaves: 65536\n{data_dir}"),
    );
}

fn check(how: &str, file: &str, start_node: Start, commands: &[Commands]) {
    let (hub, machine) = (Machine::new(), Machine::new());
    start(&hub, "hub", "");
    hub.run(["put", "of-hub", "8"]);
    machine.file("edge.json", &hub.run(["edge", "invite", "shop", "--pull", "catalog"]));
    let invitation = invite(&hub, "hub");
    configure(&machine, file);
    let _node = start_node(&machine);
    let port = if machine.path("other").exists() { OTHER_PORT } else { FILE_PORT };
    let (ip, peer_port) = (machine.ip("own"), (port.parse::<u16>().unwrap() + 1_000).to_string());
    let filled =
        |text: &str| text.replace("IP", &ip).replace("PEER", &peer_port).replace("FILE", file);
    for (command, expected) in commands.concat() {
        let mut run = machine.kvs([]);
        run.args(filled(command).split(' ')).write_stdin(&*invitation);
        let output = stdout(&run.assert().append_context("started", how.to_owned()).success());
        assert!(output.contains(&filled(expected)), "{command}, started {how}: {output}");
    }
}

#[test]
fn every_command_finds_the_node_however_it_was_started() {
    for (how, start_node) in STARTS {
        check(how, "./config.yaml", start_node, &[REQUESTS, BY_NAME, CHANGES_OF_CONFIGURATION]);
    }
}

/// Runs `body` with an empty `/etc`, and with a network of its own.
fn with_own_etc(body: impl FnOnce()) {
    namespace::run(&["--net"], |_folder| {
        assert!(Command::new("ip").args(["link", "set", "lo", "up"]).status().unwrap().success());
        namespace::mount_tmpfs(Path::new("/etc"), 1);
        body();
    });
}

#[test]
#[ignore = "needs a mount namespace: root, or unprivileged user namespaces"]
fn every_command_finds_the_service_of_the_package() {
    // The service has another user, so it is not in the registry of the one who types commands.
    let service: Start = |machine| Some(ready(machine.spawn_without_home(["run", PACKAGED_FILE])));
    let commands = [REQUESTS, CHANGES_OF_CONFIGURATION];
    with_own_etc(|| check("as a service", PACKAGED_FILE, service, &commands));
}

#[test]
#[ignore = "needs a mount namespace: root, or unprivileged user namespaces"]
fn requests_find_the_node_of_a_pod() {
    let pod: Start = |machine| {
        Some(ready(machine.spawn_without_home(["run", POD_FILE, "--live", POD_LIVE_FILE])))
    };
    with_own_etc(|| check("in a pod", POD_FILE, pod, &[REQUESTS]));
}

#[test]
#[ignore = "needs a mount namespace: root, or unprivileged user namespaces"]
fn commands_that_change_the_configuration_of_a_pod_name_the_way_and_write_nothing() {
    with_own_etc(|| {
        let (hub, machine) = (Machine::new(), Machine::new());
        start(&hub, "hub", "");
        machine.file("edge.json", &hub.run(["edge", "invite", "shop", "--pull", "catalog"]));
        machine.file("db.invite", &invite(&hub, "hub"));
        fs::set_permissions(machine.path("db.invite"), Permissions::from_mode(0o600)).unwrap();
        machine.run(["cluster", "new", "--out", "plain.kvs"]);
        configure(&machine, POD_FILE);
        // Kubernetes mounts a ConfigMap like this.
        let mount = Command::new("mount").args(["-o", "remount,bind,ro", "none", "/etc"]).status();
        assert!(mount.unwrap().success());
        let _node = ready(machine.spawn_without_home(["run", POD_FILE]));
        let files = || machine.files(".", "");
        let before = files();
        for command in [
            "edge join edge.json",
            "cluster join db.invite",
            "cluster join plain.kvs",
            "cluster invite",
        ] {
            let refused = machine.kvs([]).args(command.split(' ')).assert().code(1);
            one_line(&refused, [POD_FILE, "spec.hub", "kubectl kvs invite"]);
            assert_eq!(files(), before, "{command}");
        }
        assert!(!machine.path("installed/edge.json").exists());
    });
}
