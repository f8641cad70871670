//! Encrypted backups, through the command line and with the program `age`.

use std::fs;

use assert_cmd::Command;
use kvs_testing::age::{PRIVATE_KEY, RECIPIENT, WRONG_KEY};

use super::growth::start;
use crate::support::{Machine, OneNode, last_release, one_line, stderr, stdout};

/// Returns the name of a backup in `backups` that has the key `a`.
fn backed_up(machine: Machine, recipients: &str) -> (OneNode, String) {
    let settings =
        format!("auth_enabled: false\nbackup_target: backups\nbackup_recipients: [{recipients}]\n");
    let node = OneNode { url: start(&machine, "node1", &settings), machine };
    node.run(["put", "a", "7"]);
    let name = node.json(["backup", "create", "--json"])["name"].as_str().unwrap().to_owned();
    (node, name)
}

#[test]
fn each_command_needs_the_right_key_and_finds_the_archive_under_any_name() {
    let (node, name) = backed_up(Machine::new(), RECIPIENT);
    let file = format!("backups/{name}.tar.zst.age");
    assert!(node.run(["backup", "list"]).contains("ok (encrypted)"));
    for (key, reason) in
        [("", "no key"), (WRONG_KEY, "other keys"), (&PRIVATE_KEY[..70], "not a private key")]
    {
        for mut command in [
            node.kvs(["backup", "verify", &file]),
            node.kvs(["backup", "restore", &file, "--data-dir", "data-node2"]),
            node.kvs(["cluster", "merge", &file]),
        ] {
            let refused = command.env("KVS_BACKUP_KEY", key).assert().code(1).stdout("");
            one_line(&refused, [reason, "--key-file"]);
            assert!(!stderr(&refused).contains("KEY-1"));
        }
    }
    assert!(!node.machine.path("data-node2").exists());
    one_line(
        &node.kvs(["rollback", "a", "--from-backup", &name, "--yes"]).assert().code(1),
        ["encrypted", "kvs export"],
    );

    node.machine.file("key", &format!("\u{feff}# Both keys\r\n{WRONG_KEY} \r\n{PRIVATE_KEY}\r\n"));
    node.run(["backup", "download", &name]);
    fs::rename(node.machine.path(&format!("{name}.tar.zst.age")), node.machine.path("monday"))
        .unwrap();
    for given in [&file, &format!("backups/{name}.tar.zst"), &name, "monday"] {
        assert!(node.run(["backup", "verify", given, "--key-file", "key"]).contains("is valid"));
    }
    node.run(["backup", "restore", &file, "--key-file", "key", "--data-dir", "data-node2"]);
    let [restored, other] = ["node2", "node3"].map(|name| node.machine.start(name));
    node.machine.run(["cluster", "merge", &file, "--key-file", "key", "--server", &other]);
    assert_eq!([restored, other].map(|url| node.machine.get(&url, "a")), ["7", "7"]);
    node.run(["backup", "delete", &name]);
    assert_eq!(node.machine.files("backups", "kvs"), [""; 0]);
}

#[test]
fn an_invalid_recipient_is_refused_and_not_printed() {
    let machine = Machine::new();
    for wrong in [PRIVATE_KEY, &RECIPIENT[..61]] {
        machine.configure("a", &format!("backup_recipients: [{RECIPIENT}, {wrong}]"));
        let refused = machine.kvs(["run", "a.yaml"]).assert().failure();
        one_line(&refused, ["backup_recipients", "entry 2"]);
        assert!(!stderr(&refused).contains(wrong));
    }
}

#[test]
#[ignore = "needs age, and the last release in KVS_RELEASED"]
fn age_decrypts_a_backup_for_the_last_release() {
    for kind in ["", "-pq"] {
        let machine = Machine::new();
        let folder = machine.path("");
        let shell = |script: String| {
            Command::new("sh")
                .args(["-ec", &script])
                .current_dir(&folder)
                .env("HOME", &folder)
                .env("OLD", last_release())
                .assert()
        };
        let keys = shell(format!(
            "for key in one two; do age-keygen {kind} -o $key; age-keygen -y $key; done"
        ));
        let (node, name) = backed_up(machine, &stdout(&keys.success()).replace('\n', ","));
        let file = format!("backups/{name}.tar.zst");
        node.run(["backup", "verify", &file, "--key-file", "one"]);
        shell(format!("age -d -i two -o {file} {file}.age; $OLD backup verify {file}")).success();
    }
}
