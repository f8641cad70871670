//! Each command that looks for the node of this machine, with each way of starting that node.

use super::growth::start;
use crate::support::{Foreground, Machine, free_port, stdout};

/// Starts the node of `config.yaml`, which is given the port for its options.
type Start = fn(&Machine, &str) -> Option<Foreground>;

const STARTS: [(&str, Start); 5] = [
    ("in the background", |machine, _| {
        machine.run(["start"]);
        None
    }),
    ("with variables", |machine, port| {
        let variables = [("KVS__DATA_DIR", "other"), ("KVS__PORT", port)];
        machine.kvs(["start"]).envs(variables).assert().success();
        None
    }),
    ("in the foreground", |machine, _| Some(ready(machine.spawn(["run"])))),
    ("with options", |machine, port| {
        Some(ready(machine.spawn(["run", "--data-dir", "other", "--port", port])))
    }),
    ("without a home", |machine, _| Some(ready(machine.spawn_without_home(["run"])))),
];

/// Each with a part of its output. `PEER` stands for the port of the node for other nodes.
const COMMANDS: [(&str, &str); 9] = [
    ("put own 7", ""),
    ("get own --local config", "7"),
    ("get own --local ./config.yaml", "7"),
    ("token create --root", "ey"),
    ("edge join edge.json", "catalog"),
    ("edge leave --yes", "has left its hub"),
    ("cluster invite --address 127.0.0.1", "PEER"),
    ("cluster join - --yes", ""),
    ("get of-hub", "8"),
];

fn ready(child: std::process::Child) -> Foreground {
    let mut node = Foreground::new(child);
    node.line_with("Ctrl-C");
    node
}

#[test]
fn every_command_finds_the_node_however_it_was_started() {
    for (how, start_node) in STARTS {
        let (hub, machine) = (Machine::new(), Machine::new());
        start(&hub, "hub", "");
        hub.run(["put", "of-hub", "8"]);
        machine.file("edge.json", &hub.run(["edge", "invite", "shop", "--pull", "catalog"]));
        let invitation = hub.run(["cluster", "invite", "--address", "127.0.0.1"]);
        let (of_file, of_option) = (free_port(), free_port());
        machine.file("config.yaml", &format!("port: {of_file}\ndigest_leaves: 65536\n"));
        let _node = start_node(&machine, &of_option.to_string());
        let peer_port = 1_000 + if machine.path("other").exists() { of_option } else { of_file };
        for (command, expected) in COMMANDS {
            let mut run = machine.kvs([]);
            let done = run.args(command.split(' ')).write_stdin(&*invitation).assert();
            let output = stdout(&done.append_context("started", how).success());
            let expected = expected.replace("PEER", &peer_port.to_string());
            assert!(output.contains(&expected), "{command}, started {how}: {output}");
        }
    }
}
