//! `kvs cluster merge`: what it must not open or bring back.

use kvs_core::Timestamp;
use kvs_core::engine::{BootstrapProgress, Cause, StartOver};
use kvs_storage::{
    local::start_over,
    store::{Batch, Column, Flush, RocksOptions, RocksStore, Store as _, rows::local::BOOTSTRAP},
};

use crate::cli::growth::start;
use crate::support::{Machine, stderr, stdout, wait};

fn on<const N: usize>(machine: &Machine, node: &str, arguments: [&str; N]) -> String {
    stdout(&machine.kvs(arguments).args(["--local", node]).assert().success())
}

/// Returns the path of the archive.
fn backup(machine: &Machine, node: &str) -> String {
    on(machine, node, ["backup", "create"]);
    let folder = format!("backups-{node}");
    let mut files = machine.files(&folder, "kvs-").into_iter();
    format!("{folder}/{}", files.find(|name| name.ends_with(".tar.zst")).unwrap())
}

#[test]
fn what_would_open_keys_of_either_store_is_withheld_until_a_person_allows_it() {
    let machine = Machine::new();
    let url = start(&machine, "here", "");
    start(&machine, "there", "backup_target: backups-there\n");
    for (node, mode, prefix) in [
        ("here", "cdwr--------", "hr"),
        ("there", "cdwr--wr---r", "hr/pay"),
        ("there", "cdwr--------", "vault"),
        ("here", "cdwr--wr---r", "vault/app"),
    ] {
        on(&machine, node, ["chmod", mode, prefix]);
    }
    on(&machine, "here", ["put", "hr/pay/ceo", "1"]);
    for key in ["vault/app/secret", "vault/other"] {
        on(&machine, "there", ["put", key, "1"]);
    }
    on(&machine, "here", ["user", "create", "bob", "--scope", "read"]);
    let token = on(&machine, "here", ["token", "create", "--user", "bob"]);
    let readable = || {
        let read =
            |key| machine.kvs(["get", key, "--server", &url, "--token", token.trim()]).output();
        ["hr/pay/ceo", "vault/app/secret", "vault/other"]
            .map(|key| read(key).unwrap().status.success())
    };
    let archive = backup(&machine, "there");
    let merge = |options: &[&str]| {
        machine.kvs(["cluster", "merge", &archive, "--local", "here"]).args(options).assert()
    };

    for options in [&["--dry-run"][..], &[], &[]] {
        let merged = merge(options).code(1);
        let output = stdout(&merged);
        let withheld: Vec<&str> =
            output.lines().filter(|line| line.starts_with("withhold")).collect();
        let expected = [
            "withhold metadata hr/pay: it would open keys of this store",
            "withhold key vault/app/secret: more users could read it here",
        ];
        assert_eq!(withheld, expected, "{output}");
        assert!(stderr(&merged).contains("--allow-wider-access"));
        assert_eq!(readable(), [false; 3]);
    }
    assert_eq!(on(&machine, "here", ["get", "vault/other"]), "1\n");
    merge(&["--allow-wider-access"]).success();
    assert_eq!(readable(), [true, true, false]);
}

#[test]
fn the_only_node_gets_nothing_back_from_its_own_backup_that_it_has_deleted_and_purged() {
    let machine = Machine::new();
    let settings = "backup_target: backups-here\ntombstone_retention: 1s\n";
    start(&machine, "here", settings);
    machine.run(["put", "gone", "1"]);
    machine.run(["user", "create", "bob"]);
    machine.run(["group", "add", "admin", "bob"]);
    let archive = backup(&machine, "here");
    machine.run(["group", "remove", "admin", "bob"]);
    machine.run(["rm", "gone"]);
    let status = || machine.run(["cluster", "status", "--json"]);
    wait::block_until("the tombstones are purged", || status().contains("\"dead_waiting\":0"));
    let output = machine.run(["cluster", "merge", &archive]);
    assert!(output.contains("keep membership admin/bob: it was deleted later here"), "{output}");
    assert!(output.contains("0 added, 0 replaced"), "{output}");
}

#[test]
fn a_part_of_an_initial_sync_is_merged_only_on_request_since_it_may_lack_modes() {
    let machine = Machine::new();
    start(&machine, "here", "");
    start(&machine, "there", "");
    on(&machine, "there", ["put", "vault/secret", "1"]);
    machine.run(["stop", "there"]);
    let mut unfinished = Batch::default();
    let progress = serde_json::to_vec(&BootstrapProgress::default()).unwrap();
    unfinished.put(Column::Local, BOOTSTRAP, &progress);
    let store = RocksStore::open(&machine.path("data-there"), &RocksOptions::SMALL).unwrap();
    store.write(&unfinished, Flush::Synced).unwrap();
    let mut reset = StartOver::new(Cause::NewIdentity, Timestamp::MIN);
    reset.rejoining.knows_cluster = false;
    start_over::schedule(&store, &reset).unwrap();
    drop(store);
    machine.run(["start", "there"]);

    assert_eq!(machine.files("data-there", "rescue-"), [""; 0]);
    let mut kept = machine.files("data-there/kept", "kvs-").into_iter();
    let kept = format!("data-there/kept/{}", kept.find(|name| name.ends_with(".tar.zst")).unwrap());
    let refused = machine.kvs(["cluster", "merge", &kept, "--local", "here"]).assert().code(1);
    assert!(stderr(&refused).contains("only a part of an initial sync"));
    machine.kvs(["get", "vault/secret", "--local", "here"]).assert().code(1);
    on(&machine, "here", ["cluster", "merge", &kept, "--allow-wider-access"]);
    assert_eq!(on(&machine, "here", ["get", "vault/secret"]), "1\n");
}
