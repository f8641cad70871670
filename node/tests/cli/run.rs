//! A node in the foreground, and errors that prevent its start.

use std::process::Stdio;

use kvs_storage::store::{Batch, Column, Flush, RocksOptions, RocksStore, Store as _, rows};
use rustix::process::Signal;

use crate::support::{
    Foreground, LOCALHOST, Machine, NO_AUTH, closed_pipe, one_line, stdout, text,
};

fn url(line: &str) -> String {
    line.rsplit(' ').next().unwrap().to_owned()
}

#[test]
fn a_ready_node_prints_its_actual_port_and_both_signals_stop_it_cleanly() {
    let machine = Machine::new();
    machine.configure("node1", &format!("{LOCALHOST}{NO_AUTH}"));
    for by in [Signal::INT, Signal::TERM] {
        let mut node = Foreground::new(machine.spawn(["node1.yaml"]));
        let url = url(&node.line_with("is ready at"));
        assert!(!url.ends_with(":0"), "{url}");
        let peers = node.line_with("Address for other nodes: 127.0.0.1:");
        assert!(!peers.contains(":0;") && peers.contains("cluster "), "{peers}");
        machine.run(["put", "a/b", "1", "--server", &url]);
        assert_eq!(node.stop(by), Some(0));
    }
}

#[test]
#[ignore = "needs curl"]
fn the_curl_line_that_a_node_prints_works() {
    let machine = Machine::new();
    machine.configure("node1", &format!("{LOCALHOST}{NO_AUTH}"));
    let mut node = Foreground::new(machine.spawn(["run", "node1"]));
    let line = node.line_with("  curl ");
    machine.run(["put", "home/room/socks", "7"]);
    let answer = assert_cmd::Command::new("sh").args(["-c", &line]).assert().success();
    assert!(stdout(&answer).contains(r#""data":7"#), "{line}: {}", stdout(&answer));
    let line = node.line_with("uthentication");
    assert!(line.contains("auth_enabled: false"), "{line}");
    assert_eq!(node.stop(Signal::TERM), Some(0));
}

#[test]
#[ignore = "needs curl"]
fn the_curl_line_of_a_node_with_authentication_reads_the_first_token_from_its_file() {
    let machine = Machine::new();
    machine.configure("node1", LOCALHOST);
    let mut node = Foreground::new(machine.spawn(["run", "node1"]));
    let token = || std::fs::read_to_string(machine.path("data-node1/root-token")).unwrap();
    let line = node.line_with("  curl ");
    machine.run(["put", "home/room/socks", "7"]);
    let answer = assert_cmd::Command::new("sh").args(["-c", &line]).assert().success();
    assert!(stdout(&answer).contains(r#""data":7"#), "{line}: {}", stdout(&answer));
    assert!(!line.contains(token().trim()), "a pipe may be a log: {line}");
    let kept = node.line_with("root-token");
    assert!(kept.contains(machine.path("data-node1").to_str().unwrap()), "{kept}");
    assert_eq!(node.stop(Signal::TERM), Some(0));
}

#[test]
fn a_missing_configuration_is_created() {
    let machine = Machine::new();
    let mut node = Foreground::new(machine.spawn(["run", "--port", "0"]));
    assert!(node.line_with("config.yaml").contains("Created"));
    node.line_with("is ready at");
    assert_eq!(node.stop(Signal::INT), Some(0));
    assert!(machine.path("data").is_dir());
    let file = std::fs::read_to_string(machine.path("config.yaml")).unwrap();
    assert!(file.lines().count() <= 20, "{file}");
    assert_eq!(machine.run(["config"]).matches("# config.yaml:").count(), 3);
    machine.run(["config", "check", "config.yaml"]);
}

#[test]
fn the_help_lists_only_basic_settings_and_the_others_are_options_too() {
    let machine = Machine::new();
    let help = machine.run(["run", "--help"]);
    assert!(help.lines().count() <= 80, "{help}");
    assert_eq!(help.matches("<VALUE>").count(), kvs_config::BASIC_SETTINGS.len());
    assert!(machine.run(["config", "--gossip-interval", "3s"]).contains("gossip_interval: 3s"));
}

#[test]
fn a_json_log_has_one_object_per_line() {
    let machine = Machine::new();
    machine.config("node1");
    let mut node = Foreground::new(machine.spawn(["run", "node1", "--log-format", "json"]));
    let line: serde_json::Value = serde_json::from_str(&node.line_with("\"ready\"")).unwrap();
    assert_eq!(line["level"], "INFO");
    assert_eq!(node.stop(Signal::TERM), Some(0));
}

#[test]
fn data_survives_a_restart() {
    let machine = Machine::new();
    let url = machine.start("node1");
    machine.run(["put", "a/b", "[1, 2]", "--server", &url]);
    machine.run(["restart", "node1"]);
    let read = machine.kvs(["get", "a/b"]).env("KVS_SERVER", url).assert().success();
    assert_eq!(stdout(&read), "[1, 2]\n");
}

#[test]
fn a_node_that_cannot_print_its_address_stops_cleanly_and_fails() {
    let machine = Machine::new();
    machine.config("node1");
    let full = std::fs::OpenOptions::new().write(true).open("/dev/full").unwrap();
    for (stdout, why) in
        [(closed_pipe().into(), "Broken pipe"), (Stdio::from(full), "No space left")]
    {
        let run = machine.spawn_into(["run", "node1"], stdout);
        let ended = run.wait_with_output().unwrap();
        let error = String::from_utf8(ended.stderr).unwrap();
        assert_eq!(ended.status.code(), Some(1), "{error}");
        assert_eq!(error.lines().count(), 1, "{error}");
        assert!(
            error.contains("cannot print the address of the node") && error.contains(why),
            "{error}"
        );
        // Only a clean stop writes this file.
        assert!(machine.path("data-node1/digest.tree").exists());
    }
}

#[test]
fn a_fenced_node_opens_no_data_until_its_name_is_removed() {
    let machine = Machine::new();
    machine.config("node1");
    let live = machine.file("live.yaml", "fenced: [other, db-1]\n");
    let run = ["run", "node1", "--live", "live.yaml", "--node-id", "db-1"];
    let mut node = Foreground::new(machine.spawn(run));
    node.line_with("this node is fenced: it starts once its name is removed from `fenced`");
    assert!(!machine.path("data-node1").exists(), "it opened its store");
    // An invalid file is reported, and the node stays fenced.
    machine.file("live.yaml", "fenced: []\nrevisions: 5\n");
    node.line_with("live.yaml:2: revisions: this needs a restart");
    // The same for a missing file, which may be a mistake.
    std::fs::remove_file(&live).unwrap();
    assert!(node.line_with("configuration file is missing").contains("live.yaml"));
    machine.change_config("node1", "# No setting.\n");
    node.line_with("configuration file is missing");
    machine.file("live.yaml", "fenced: [other]\n");
    node.line_with("no longer fenced");
    node.line_with("is ready at");
    // A running node reports the setting and continues.
    machine.file("live.yaml", "fenced: [db-1]\nlog_level: debug\n");
    assert!(node.line_with("reloaded the configuration").contains("changed=\"log_level\""));
    node.line_with("change only after a restart");
    assert_eq!(node.stop(Signal::TERM), Some(0));
}

#[test]
fn a_fenced_node_stops_on_signals_and_does_not_start_in_the_background() {
    let machine = Machine::new();
    machine.config("node1");
    let run = ["run", "node1", "--fenced", "db-1", "--node-id", "db-1"];
    let mut node = Foreground::new(machine.spawn(run));
    node.line_with("this node is fenced");
    assert_eq!(node.stop(Signal::TERM), Some(0));
    machine.configure("held", "node_id: db-1\nfenced: [db-1]\n");
    let refused = machine.kvs(["start", "held"]).assert().failure();
    one_line(&refused, ["is fenced", "`fenced`"]);
}

#[test]
fn a_second_node_on_a_data_directory_is_refused_with_the_pid_of_the_first() {
    let machine = Machine::new();
    machine.start("node1");
    let data = machine.path("data-node1");
    machine.config("node2");
    let second = machine.kvs(["run", "node2", "--data-dir", text(&data)]).assert().code(1);
    one_line(&second, [text(&data), &format!("process {}", machine.pid("node1"))]);
}

#[test]
fn a_port_in_use_is_reported() {
    let machine = Machine::new();
    let taken = std::net::TcpListener::bind((machine.ip("node1"), 0)).unwrap();
    let address = taken.local_addr().unwrap();
    machine.config("node1");
    let mut run = machine.kvs(["run", "node1.yaml", "--port", &address.port().to_string()]);
    one_line(&run.assert().code(1), ["cannot listen", &address.to_string()]);
    assert!(!machine.path("data-node1").exists(), "nothing was touched");
}

#[test]
fn an_unknown_setting_is_reported_with_its_line_and_a_suggestion() {
    let machine = Machine::new();
    machine.file("node1.yaml", "port: 0\nlog_levle: info\n");
    let refused = machine.kvs(["node1.yaml"]).assert().code(64);
    one_line(&refused, ["node1.yaml:2", "log_levle", "log_level"]);
}

#[test]
fn an_unreadable_configuration_is_reported() {
    let machine = Machine::new();
    std::fs::write(machine.path("latin.yaml"), b"port: 0\nnode_id: caf\xe9\n").unwrap();
    one_line(&machine.kvs(["run", "latin.yaml"]).assert().code(64), ["latin.yaml", "line 2"]);
    machine.file("broken.yaml", "port: [\n");
    one_line(&machine.kvs(["run", "broken.yaml"]).assert().code(64), ["broken.yaml"]);
    one_line(&machine.kvs(["run", "absent.yaml"]).assert().code(64), ["absent.yaml"]);
}

#[test]
fn a_tilde_is_the_home_directory_and_variables_are_refused() {
    let machine = Machine::new();
    machine.start_with("node1", "data_dir: ~/data\n");
    assert!(machine.path("home/data").is_dir() && !machine.path("~").exists());
    machine.file("node2.yaml", "port: 0\ndata_dir: $HOME/data\n");
    let commands: [&[&str]; 2] = [&["config", "check", "node2.yaml"], &["run", "node2.yaml"]];
    for arguments in commands {
        let refused = machine.kvs([]).args(arguments).assert().code(64);
        one_line(&refused, ["node2.yaml:2", "data_dir", "$HOME", "~/"]);
    }
    assert!(!machine.path("$HOME").exists());
}

#[test]
fn a_configuration_in_utf_16_is_read() {
    let machine = Machine::new();
    let text = "\u{feff}port: 0\r\nlog_levle: info\r\n";
    let bytes: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    std::fs::write(machine.path("powershell.yaml"), bytes).unwrap();
    let refused = machine.kvs(["run", "powershell"]).assert().code(64);
    one_line(&refused, ["powershell.yaml:2", "log_level"]);
}

#[test]
fn an_invalid_variable_or_option_is_reported() {
    let machine = Machine::new();
    machine.config("node1");
    let refused = machine.kvs(["run", "node1", "--log-level", "loud"]).assert().code(64);
    one_line(&refused, ["--log-level", "loud"]);
    let refused = machine.kvs(["run", "node1"]).env("KVS__PORT", "x").assert().code(64);
    one_line(&refused, ["KVS__PORT"]);
}

#[test]
fn a_store_with_a_newer_format_is_refused_with_both_numbers() {
    let machine = Machine::new();
    machine.config("node1");
    let data = machine.path("data-node1");
    std::fs::create_dir(&data).unwrap();
    let store = RocksStore::open(&data, &RocksOptions::SMALL).unwrap();
    let mut batch = Batch::default();
    batch.put(Column::Local, rows::local::FORMAT, &9u64.to_be_bytes());
    store.write(&batch, Flush::Synced).unwrap();
    drop(store);
    let refused = machine.kvs(["run", "node1"]).assert().code(1);
    one_line(&refused, ["format 9", "up to 4", text(&data)]);
}

#[test]
fn wrong_usage_has_an_exit_code_of_its_own() {
    let machine = Machine::new();
    for arguments in [["get", "--nosuch"], ["nosuch", "x"], ["bench", "--reads=101"]] {
        machine.kvs(arguments).assert().code(2);
    }
    machine.run(["--help"]);
    machine.run(["--version"]);
}

#[test]
fn a_missing_home_is_reported() {
    let machine = Machine::new();
    one_line(&machine.kvs(["status"]).env_remove("HOME").assert().code(1), ["HOME"]);
}
