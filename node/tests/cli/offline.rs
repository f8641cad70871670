//! Commands that need no node.

use kvs_core::{Key, Superseded};
use kvs_storage::planted_conflict;
use serde_json::Value;

use crate::support::{Machine, NO_AUTH, one_line, stdout, text, wait};

#[test]
fn settings_are_listed_with_their_origin() {
    let machine = Machine::new();
    machine.file("node1.yaml", "port: 0\n");
    let show = ["config", "node1", "--revisions", "7"];
    let listed = stdout(&machine.kvs(show).env("KVS__LOG_LEVEL", "warn").assert().success());
    for (setting, origin) in [
        ("port: 0", "node1.yaml:1"),
        ("log_level: warn", "KVS__LOG_LEVEL"),
        ("revisions: 7", "--revisions"),
        ("durability: sync", "default"),
    ] {
        let line = listed.lines().find(|line| line.starts_with(setting)).unwrap();
        assert!(line.ends_with(origin), "{line}");
    }
    let json = machine.run(["config", "node1", "--json"]);
    assert!(serde_json::from_str::<Value>(&json).unwrap().is_array());
}

#[test]
fn a_configuration_is_checked() {
    let machine = Machine::new();
    let written = machine.run(["config", "default"]);
    machine.file("new.yaml", &written);
    machine.run(["config", "check", "new.yaml"]);
    machine.file("bad.yaml", "sync_interval: 300\n");
    let refused = machine.kvs(["config", "check", "bad"]).assert().code(64);
    one_line(&refused, ["bad.yaml:1", "300s"]);
    let schema = machine.run(["config", "schema"]);
    let schema: Value = serde_json::from_str(&schema).unwrap();
    assert!(schema["properties"]["port"].is_object());
}

#[test]
fn a_unit_runs_this_program_with_this_configuration() {
    let machine = Machine::new();
    let config = machine.config("node1");
    let mut print = machine.kvs(["systemd", "node1", "--user", "me"]);
    let printed =
        print.env("KVS__BACKUP_TARGET", "my backups").env("KVS__REVISIONS", "5\r").assert();
    let unit = stdout(&printed.success());
    let (data, backups) = (machine.path("data-node1"), machine.path("my backups"));
    for line in [
        format!("ExecStart={} run {}", env!("CARGO_BIN_EXE_kvs"), text(&config)),
        format!("ReadWritePaths=-{} \"-{}\"", text(&data), text(&backups)),
        format!("RequiresMountsFor={} {}", text(&data), text(&config)),
        format!("Environment=\"KVS__BACKUP_TARGET={}\"", text(&backups)),
        "Environment=KVS__REVISIONS=5".to_owned(),
        "User=me".to_owned(),
    ] {
        assert!(unit.lines().any(|found| found == line), "{line} in {unit}");
    }
    assert!(!unit.contains("HOME="), "{unit}");
}

#[test]
fn a_unit_sets_home_if_the_configuration_uses_a_tilde() {
    let machine = Machine::new();
    machine.file("node1.yaml", "data_dir: ~/data\n");
    let unit = machine.run(["systemd", "node1"]);
    let home = format!("Environment=HOME={}", text(&machine.path("home")));
    assert!(unit.lines().any(|found| found == home), "{unit}");
}

#[test]
fn a_unit_contains_no_secrets() {
    let machine = Machine::new();
    machine.file("node1.yaml", "backup_target: s3://bucket\n");
    let print = |secret| {
        let mut print = machine.kvs(["systemd", "node1"]);
        print.env("AWS_REGION", "eu-central-1").env(secret, "hush").assert()
    };
    for secret in ["AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"] {
        let refused = print(secret).code(1);
        one_line(&refused, [secret, "secret_access_key_file"]);
        assert!(!stdout(&refused).contains("hush"));
    }
    let unit = stdout(&print("AWS_PROFILE").success());
    assert!(unit.contains("\nEnvironment=AWS_REGION=eu-central-1\n"), "{unit}");
}

#[test]
fn every_shell_has_completions() {
    let machine = Machine::new();
    for shell in ["bash", "zsh", "fish", "elvish", "powershell"] {
        let script = machine.run(["completions", shell]);
        assert!(script.contains("history"), "{shell}");
    }
}

#[test]
fn a_conflict_has_one_key_and_timestamp_and_several_versions() {
    let machine = Machine::new();
    let make = ["conflict", "one", "two", "three", "--key", "home/room", "--json"];
    for _ in 0..2 {
        machine.run(make);
    }
    let key = Key::client("home/room").unwrap();
    let read = |dir| planted_conflict::read(&key, &machine.path(dir)).unwrap().unwrap();
    let [one, two, three] = ["one", "two", "three"].map(read);
    assert_eq!((one.timestamp, two.timestamp), (two.timestamp, three.timestamp));
    assert_ne!(one.uuid, two.uuid);
    assert_ne!(two.uuid, three.uuid);
    let outcome = kvs_core::merge(&one.rank(), &two.rank());
    assert_eq!(
        outcome,
        kvs_core::MergeOutcome::FirstWins(Superseded::YoungerOrigin),
        "the oldest wins"
    );
}

#[test]
fn a_conflict_is_not_created_while_a_node_runs() {
    let machine = Machine::new();
    machine.start("node1");
    let refused = machine.kvs(["conflict", "data-node1", "other"]).assert().code(1);
    one_line(&refused, [&format!("process {}", machine.pid("node1"))]);
    let few = machine.kvs(["conflict", "a", "b", "--value", "1"]).assert().code(2);
    one_line(&few, ["1 values for 2 directories"]);
}

#[test]
fn nodes_resolve_a_conflict_to_the_value_of_the_oldest_node() {
    for names in [&["node1", "node2"][..], &["node1", "node2", "node3"]] {
        let machine = Machine::new();
        let dirs: Vec<String> = names.iter().map(|name| format!("data-{name}")).collect();
        let made = machine.kvs(["conflict"]).args(&dirs).args(["--key", "a"]).assert().success();
        let output = stdout(&made);
        assert!(output.contains("all nodes have the value of data-node1"), "{output}");
        let mut seeds: Vec<String> = Vec::new();
        for name in names {
            let known: Vec<&str> = seeds.iter().map(String::as_str).collect();
            let address = machine.config_with_seeds(name, &known);
            seeds.push(address);
        }
        let urls: Vec<String> = names.iter().map(|name| machine.start_configured(name)).collect();
        for url in &urls {
            machine.wait_for_members(url, names.len());
            machine.wait_for(url, "a", r#"{"directory":1}"#);
        }
        let sync = ["cluster", "sync", "--wait", "--server", &urls[0]];
        // The history may still differ after the values have become equal.
        wait::block_until("no comparison finds a difference", || {
            let synced = machine.run(sync);
            if synced.matches(": equal").count() == names.len() - 1 { Ok(()) } else { Err(synced) }
        });
    }
}

#[test]
fn a_conflict_needs_directories_of_one_cluster() {
    let machine = Machine::new();
    machine.run(["conflict", "a", "b"]);
    machine.run(["conflict", "c", "d"]);
    let refused = machine.kvs(["conflict", "a", "c"]).assert().code(1);
    one_line(&refused, ["a is of cluster", "c of cluster"]);
    machine.run(["conflict", "a", "b", "new"]);
}

#[test]
fn a_conflict_keeps_the_history_of_a_key() {
    let machine = Machine::new();
    let settings = format!("{NO_AUTH}data_dir: one\nrevisions: 6\nserve_while_syncing: true\n");
    let url = machine.start_with("node1", &settings);
    for value in ["1", "2", "3", "4", "5", "6"] {
        machine.run(["put", "a", value, "--server", &url]);
    }
    machine.run(["stop", "node1"]);
    machine.run(["conflict", "one", "two", "--key", "a"]);
    machine.run(["start", "node1"]);
    let versions = machine.run(["history", "a", "--json", "--server", &url]);
    // Six older ones, one more than the default keeps, beside the one that was made.
    assert_eq!(versions.lines().count(), 7, "{versions}");
}
