//! With `log_format: json`, each line of a node is JSON.

use std::fs;
use std::net::TcpListener;

use rustix::process::Signal;
use serde_json::Value;

use crate::support::{Foreground, Machine, one_line, signal, stderr, stdout, wait};

const SETTINGS: &str = "log_format: json\n";

fn entries(text: &str) -> Vec<Value> {
    let parse = |line| {
        let entry: Value = serde_json::from_str(line).unwrap_or_else(|_| panic!("{line}"));
        assert!(["timestamp", "level", "message"].iter().all(|name| entry[name].is_string()));
        entry
    };
    text.lines().map(parse).collect()
}

/// The reasons of all entries about the end of the node.
fn failures(text: &str) -> Vec<String> {
    let failures = entries(text).into_iter().filter(|entry| entry["message"] == "the node failed");
    failures.map(|entry| entry["reason"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn the_greeting_is_json_at_any_level_and_has_no_token() {
    let machine = Machine::new();
    let run = ["run", "--port", "0", "--log-format", "json", "--log-level", "error"];
    let mut node = Foreground::new(machine.spawn(run));
    let text = node.lines_until("is ready at").join("\n");
    let [created, greeting] = entries(&text).try_into().unwrap();
    assert_eq!(created["message"], "Created config.yaml with the defaults.");
    let token = fs::read_to_string(greeting["root_token_file"].as_str().unwrap()).unwrap();
    assert!(!text.contains(token.trim()));
    machine.run(["ls", "--server", greeting["url"].as_str().unwrap(), "--token", token.trim()]);
    assert_eq!(node.stop(Signal::TERM), Some(0));
}

#[test]
fn the_reason_why_a_node_cannot_start_is_json_even_if_its_settings_are_invalid() {
    let machine = Machine::new();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port().to_string();
    for (settings, variable, code, word) in [
        (format!("{SETTINGS}port: {port}"), "json", 1, port.as_str()),
        (format!("{SETTINGS}prot: 1\nport: many"), "", 64, "prot"),
        (format!("{SETTINGS}seed_nodes: ["), "", 64, "node.yaml"),
        ("{port: many, log_format: json}".to_owned(), "", 64, "port"),
        ("log_format: text\nport: many".to_owned(), "json", 64, "port"),
    ] {
        machine.file("node.yaml", &settings);
        let mut run = machine.kvs(["run", "node"]);
        run.envs((!variable.is_empty()).then_some(("KVS__LOG_FORMAT", variable)));
        let ended = run.assert().code(code);
        let [reason] = failures(&(stdout(&ended) + &stderr(&ended))).try_into().unwrap();
        assert!(reason.contains(word), "{reason}");
    }
    let absent = machine.kvs(["run", "absent", "--log-format", "json"]).assert().code(64);
    assert!(failures(&stderr(&absent))[0].starts_with("there is no configuration"));
}

#[test]
fn a_start_in_the_background_shows_text_and_logs_json() {
    let machine = Machine::new();
    machine.configure("node", SETTINGS);
    let _taken = TcpListener::bind(machine.address("node")).unwrap();
    let failed = machine.kvs(["start", "node"]).assert().code(1);
    let [reason] = failures(&machine.log("node")).try_into().unwrap();
    one_line(&failed, [&format!("node did not start: {reason}")]);

    machine.change_config("node", "port: 0");
    assert!(machine.run(["start", "node"]).contains("\nTry it:\n"));
    // Without its registry, the node fails at the end of its stop.
    let pid = machine.pid("node");
    let registry = machine.path("home/.kvs/pids");
    // The node may restore the folder between the two steps.
    wait::block_until("a file has replaced the registry", || {
        fs::remove_dir_all(&registry).and_then(|()| fs::write(&registry, ""))
    });
    signal(pid, Signal::TERM);
    wait::block_until("the failure is logged", || {
        let log = machine.log("node");
        log.contains(".kvs/pids") && log.ends_with('\n')
    });
    assert_eq!(failures(&machine.log("node")).len(), 2);
}
