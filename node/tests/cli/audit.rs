//! `kvs audit`, on running nodes and on data directories.

use serde_json::Value;

use crate::support::{Machine, NO_AUTH, one_line, stdout, wait};

fn start(machine: &Machine, name: &str) -> String {
    machine.start_with(name, &format!("{NO_AUTH}audit_segment: 256\n"))
}

fn signed_size(machine: &Machine, url: &str) -> u64 {
    let output = machine.kvs(["audit", "head", "--json", "--server", url]).output().unwrap();
    let head: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    head["size"].as_u64().unwrap_or(0)
}

#[test]
fn a_log_is_listed_and_verified() {
    let machine = Machine::new();
    let url = start(&machine, "node1");
    machine.put(&url, "home/lamp", "1");
    machine.put(&url, "home/sock", "2");
    machine.kvs(["delete", "home/lamp", "--server", &url]).assert().success();
    let by_key = ["audit", "list", "--key", "home/lamp", "--json", "--server", &url];
    let listed = machine.run(by_key);
    let events: Vec<Value> =
        listed.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let events: Vec<&str> = events.iter().map(|entry| entry["event"].as_str().unwrap()).collect();
    assert_eq!(events, ["write", "delete"]);
    let table = stdout(&machine.kvs(["audit", "list", "--server", &url]).assert().success());
    assert!(table.contains("started") && !table.contains("home/lamp"), "{table}");
    let head = stdout(&machine.kvs(["audit", "head", "--server", &url]).assert().success());
    assert!(head.contains("root ") && head.contains("key "), "{head}");
    let json =
        stdout(&machine.kvs(["audit", "head", "--json", "--server", &url]).assert().success());
    machine.file("head.json", &json);

    // While the node runs, too.
    machine.kvs(["audit", "verify", "data-node1"]).assert().success();
    machine.kvs(["stop", "node1"]).assert().success();
    let verify = ["audit", "verify", "data-node1", "--heads", "head.json"];
    let output = stdout(&machine.kvs(verify).assert().success());
    assert!(output.contains("is unchanged"), "{output}");
    let output =
        stdout(&machine.kvs(["audit", "verify", "data-node1", "--json"]).assert().success());
    let report: Value = serde_json::from_str(&output).unwrap();
    assert_eq!(report["size"], report["signed"]);

    let refused = machine.kvs(["audit", "verify", "nowhere"]).assert().code(1);
    one_line(&refused, ["nowhere has no audit log"]);
    machine.start_with("node2", &format!("{NO_AUTH}tamper_logging_enabled: false\n"));
    machine.kvs(["stop", "node2"]).assert().success();
    let refused = machine.kvs(["audit", "verify", "data-node2"]).assert().code(1);
    one_line(&refused, ["no audit log"]);
    let other = ["audit", "verify", "data-node1", "--heads", "data-node2"];
    one_line(&machine.kvs(other).assert().code(1), ["no head of node"]);
    // Every `--heads` must have a head of the node, not only one of them.
    let both = ["audit", "verify", "data-node1", "--heads", "head.json", "--heads", "data-node2"];
    let refused = machine.kvs(both).assert().code(1);
    one_line(&refused, ["no head of node", "is in data-node2"]);
}

#[test]
fn a_restore_keeps_the_log_of_the_backup_as_an_archive() {
    let machine = Machine::new();
    let url = start(&machine, "node1");
    machine.put(&url, "a", "1");
    wait::block_until("every entry is signed", || signed_size(&machine, &url) >= 3);
    let made = machine.kvs(["backup", "create", "--json", "--server", &url]).assert().success();
    let made: Value = serde_json::from_str(&stdout(&made)).unwrap();
    let head =
        stdout(&machine.kvs(["audit", "head", "--json", "--server", &url]).assert().success());
    machine.file("head.json", &head);
    machine.kvs(["stop", "node1"]).assert().success();
    let file = format!("data-node1/backups/{}.tar.zst", made["name"].as_str().unwrap());
    let restore = ["backup", "restore", &file, "--data-dir", "data-node2"];
    machine.kvs(restore).assert().success();
    let folder = std::fs::read_dir(machine.path("data-node2/audit")).unwrap().next().unwrap();
    let archive =
        std::fs::read_dir(folder.unwrap().path()).unwrap().next().unwrap().unwrap().path();
    let output =
        stdout(&machine.kvs(["audit", "verify", archive.to_str().unwrap()]).assert().success());
    assert!(output.contains("is unchanged"), "{output}");
    let archive = archive.to_str().unwrap();
    machine.kvs(["audit", "verify", archive, "--heads", "head.json"]).assert().success();
    let url = start(&machine, "node2");
    wait::block_until("the restored node has a log of its own", || {
        signed_size(&machine, &url) >= 1
    });
    machine.kvs(["stop", "node2"]).assert().success();
    machine.kvs(["audit", "verify", "data-node2"]).assert().success();
    let other = ["audit", "verify", archive, "--heads", "data-node2"];
    one_line(&machine.kvs(other).assert().code(1), ["no head of node", "is in data-node2"]);
}

#[test]
fn the_status_warns_of_archives_that_are_filling_the_disk() {
    let machine = Machine::new();
    start(&machine, "node1");
    machine.kvs(["stop", "node1"]).assert().success();
    let folder = machine.path("data-node1/audit");
    std::fs::create_dir_all(&folder).unwrap();
    // It is sparse, and so takes no space.
    let archive = std::fs::File::create(folder.join(format!("{:020}.kvsaudit", 0))).unwrap();
    archive.set_len(8 << 40).unwrap();
    let url = start(&machine, "node1");
    wait::block_until("the status has the warning", || {
        let status = machine.kvs(["cluster", "status", "--server", &url]).assert().success();
        stdout(&status).contains("archives of the audit log are filling the disk")
    });
}
