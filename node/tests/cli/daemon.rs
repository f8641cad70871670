//! Nodes in the background.

use rustix::process::Signal;

use crate::support::{Machine, one_line, signal, stderr, stdout, text, wait};

#[test]
fn a_node_is_found_stopped_and_restarted_from_any_folder() {
    let machine = Machine::new();
    let config = machine.config("node1");
    let started = machine.kvs(["start", text(&config)]).current_dir("/").assert().success();
    let output = stdout(&started);
    let ready = format!("ready at http://{}", machine.address("node1"));
    assert!(output.contains(&ready) && output.contains("kvs stop node1"), "{output}");

    let listed = stdout(&machine.kvs(["status"]).current_dir("/").assert().success());
    assert!(listed.contains("node1") && listed.contains("normal"), "{listed}");
    let first = machine.pid("node1");
    machine.kvs(["restart", "node1"]).current_dir("/").assert().success();
    assert_ne!(machine.pid("node1"), first);
    assert!(machine.path("data-node1").is_dir(), "data lies beside the configuration");

    machine.kvs(["stop", "node1.yaml"]).current_dir("/").assert().success();
    machine.kvs(["status", "node1"]).assert().code(3);
    let again = machine.kvs(["stop", "node1"]).assert().code(3);
    one_line(&again, ["node1 is not running"]);
    assert!(machine.log("node1").contains("stopped"));
}

#[test]
fn another_path_to_the_same_configuration_names_the_same_node() {
    let machine = Machine::new();
    let (config, below) = (machine.config("node1"), machine.path("below"));
    std::fs::create_dir(&below).unwrap();
    machine.kvs(["start", "../node1.yaml"]).current_dir(below).assert().success();

    let again = machine.kvs(["start", text(&config)]).assert().failure();
    one_line(&again, ["node1 is running already"]);
    machine.kvs(["stop", text(&config)]).assert().success();
}

#[test]
fn three_nodes_are_listed_by_name_with_pid_and_address() {
    let machine = Machine::new();
    let addresses = ["b", "a", "c"].map(|name| machine.start(name));
    let listed = machine.run(["status", "--json"]);
    let listed: serde_json::Value = serde_json::from_str(&listed).unwrap();
    let names: Vec<_> = listed.as_array().unwrap().iter().map(|line| &line["name"]).collect();
    assert_eq!(names, ["a", "b", "c"]);
    assert_eq!(listed[1]["address"], addresses[0]);
    assert!(listed[1]["pid"].is_u64() && listed[1]["uptime_seconds"].is_u64());
    assert_eq!(listed[1]["mode"], "normal");
}

#[test]
fn a_killed_process_is_reported_as_not_running_and_cleaned_up() {
    let machine = Machine::new();
    machine.start("node1");
    signal(machine.pid("node1"), Signal::KILL);
    wait::block_until("the killed node is not running", || {
        machine.status("node1")["running"] == false
    });
    let listed = machine.run(["status"]);
    assert!(listed.contains("not running"), "{listed}");
    let stopped = machine.kvs(["stop", "node1"]).assert().code(3);
    one_line(&stopped, ["crashed or was killed", "kvs_node1.yaml.log"]);
    assert!(!machine.path("home/.kvs/pids/node1.pid").exists());
}

#[test]
fn a_node_is_found_again_after_its_pid_file_was_deleted() {
    let machine = Machine::new();
    let address = machine.start("node1");
    for deleted in ["node1.pid", "node1.json"] {
        std::fs::remove_file(machine.path("home/.kvs/pids").join(deleted)).unwrap();
        wait::block_until("the node is listed with its address", || {
            machine.run(["status"]).contains(&address)
        });
    }
    machine.run(["stop", "node1"]);
}

#[test]
fn a_node_starts_again_after_it_was_killed() {
    let machine = Machine::new();
    machine.start("node1");
    let first = machine.pid("node1");
    signal(first, Signal::KILL);
    wait::block_until("the killed node is not running", || {
        machine.status("node1")["running"] == false
    });
    machine.run(["start", "node1"]);
    assert_ne!(machine.pid("node1"), first);
}

#[test]
fn starting_a_running_node_fails_with_its_pid() {
    let machine = Machine::new();
    let address = machine.start("node1");
    let again = machine.kvs(["start", "node1"]).assert().code(1);
    one_line(&again, ["running already", &machine.pid("node1").to_string(), &address]);
}

#[test]
fn two_configurations_with_the_same_name_are_refused() {
    let machine = Machine::new();
    machine.start("node1");
    let (first, other) = (machine.path("node1.yaml"), machine.file("b/node1.yaml", "port: 0\n"));
    let paths = [text(&first), text(&other)];
    one_line(&machine.kvs(["start", paths[1]]).assert().code(1), paths);
    one_line(&machine.kvs(["stop", paths[1]]).assert().code(3), paths);
    assert_eq!(machine.status("node1")["running"], true);
}

#[test]
fn a_failed_start_has_the_error_and_exit_code_of_the_node() {
    let machine = Machine::new();
    machine.file("bad.yaml", "prot: 8080\n");
    let refused = machine.kvs(["start", "bad"]).assert().code(64);
    one_line(&refused, ["bad did not start", "prot", "port"]);
    assert_eq!(stdout(&refused), "");

    machine.start("node1");
    machine.configure("node2", &format!("bind_address: {}\n", machine.ip("node1")));
    let refused = machine.kvs(["start", "node2"]).assert().code(1);
    one_line(&refused, ["node2 did not start", &machine.address("node1").to_string()]);
    assert!(machine.log("node2").contains("ERROR"));
    machine.kvs(["status", "node2"]).assert().code(3);
}

#[test]
fn start_reports_a_missing_configuration() {
    let machine = Machine::new();
    let refused = machine.kvs(["start", "nosuch.yaml"]).assert().code(64);
    one_line(&refused, ["nosuch.yaml", "kvs config default"]);
    assert!(!machine.path("nosuch.yaml").exists());
    let refused = machine.kvs(["restart", "nosuch"]).assert().code(64);
    assert!(stderr(&refused).contains("nosuch"));
}

#[test]
fn a_reload_applies_the_log_level_and_reports_other_changes() {
    let machine = Machine::new();
    machine.start("node1");
    machine.change_config("node1", "log_level: debug\nrevisions: 5\n");
    signal(machine.pid("node1"), Signal::HUP);
    wait::block_until("the log has it", || {
        let log = machine.log("node1");
        log.contains("changed=\"log_level\"") && log.contains("revisions")
    });
    machine.change_config("node1", "log_level: loud\n");
    machine.wait_for_log("node1", "loud");
    assert_eq!(machine.status("node1")["running"], true);
}

#[test]
fn a_reload_reopens_a_rotated_log() {
    let machine = Machine::new();
    machine.start("node1");
    let log = machine.path("home/.kvs/logs/kvs_node1.yaml.log");
    let moved = machine.path("moved.log");
    std::fs::rename(&log, &moved).unwrap();
    machine.run(["reload", "node1"]);
    wait::block_until("there is a new log file", || log.exists());
    machine.wait_for_log("node1", "reloaded the configuration");
    let before = std::fs::read_to_string(&moved).unwrap();
    machine.run(["stop", "node1"]);
    assert_eq!(std::fs::read_to_string(&moved).unwrap(), before);
    assert!(machine.log("node1").contains("stopped"));
    machine.kvs(["reload", "node1"]).assert().code(3);
}

#[test]
fn the_first_token_is_only_printed_on_a_terminal() {
    let machine = Machine::new();
    let started = |name: &str, on_terminal: bool| {
        machine.configure(name, "");
        let output = if on_terminal {
            machine.on_terminal(["start", name])
        } else {
            machine.run(["start", name])
        };
        let token = machine.path(&format!("data-{name}/root-token"));
        assert!(output.contains(token.to_str().unwrap()), "{output}");
        (std::fs::read_to_string(&token).unwrap().trim().to_owned(), output)
    };
    let (token, output) = started("shown", true);
    assert!(output.contains(&token), "{output}");
    let (token, output) = started("kept", false);
    assert!(!output.contains(&token), "{output}");
}

#[test]
fn a_restart_with_an_invalid_configuration_leaves_the_node_running() {
    let machine = Machine::new();
    let url = machine.start("node1");
    machine.file("node1.yaml", "backup_recipient: []");
    one_line(
        &machine.kvs(["restart", "node1"]).assert().failure(),
        ["backup_recipient", "keeps running"],
    );
    machine.put(&url, "a", "1");
}
