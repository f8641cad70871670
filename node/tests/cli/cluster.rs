//! `kvs cluster` and `kvs member`, with and without running nodes.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Stdio;

use kvs_client::ClusterFile;
use rustix::process::Signal;
use serde_json::Value;

use crate::support::{Machine, kvs, one_line, signal, stderr, stdout, text, wait};

fn mode(path: &Path) -> u32 {
    std::fs::metadata(path).unwrap().permissions().mode() & 0o7777
}

fn new(machine: &Machine, name: &str) -> ClusterFile {
    machine.run(["cluster", "new", "--out", name]);
    ClusterFile::load(&machine.path(name)).unwrap()
}

#[test]
fn a_new_cluster_file_is_unique_and_readable_only_by_its_owner() {
    let machine = Machine::new();
    let first = new(&machine, "first.kvs");
    assert_ne!(first, new(&machine, "second.kvs"));
    assert_eq!(mode(&machine.path("first.kvs")), 0o600);
    let again = machine.kvs(["cluster", "new", "--out", "first.kvs"]).assert().code(1);
    one_line(&again, ["first.kvs already exists"]);
    assert_eq!(ClusterFile::load(&machine.path("first.kvs")).unwrap(), first, "left alone");
}

#[test]
fn a_new_cluster_file_can_be_printed_and_redirected() {
    let machine = Machine::new();
    let printed = machine.run(["cluster", "new"]);
    ClusterFile::parse(&printed).unwrap();

    let path = machine.file("cluster.kvs", "");
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).unwrap();
    let out = std::fs::File::create(&path).unwrap();
    let status = kvs().args(["cluster", "new"]).stdout(Stdio::from(out)).status();
    assert!(status.unwrap().success());
    assert_eq!(mode(&path), 0o600);
    ClusterFile::load(&path).unwrap();
}

#[test]
fn an_empty_node_joins() {
    let machine = Machine::new();
    let file = new(&machine, "cluster.kvs");
    machine.config("node1");
    let output = machine.run(["cluster", "join", "cluster.kvs", "node1"]);
    assert!(
        output.contains(&file.cluster().to_string()) && output.contains("seed_nodes"),
        "{output}"
    );
    let own = machine.path("data-node1/cluster.kvs");
    assert_eq!(ClusterFile::load(&own).unwrap(), file);
    assert_eq!(mode(&own), 0o600);
}

#[test]
fn a_node_that_ran_and_has_no_data_joins() {
    let machine = Machine::new();
    new(&machine, "cluster.kvs");
    machine.start("node1");
    let refused = machine.kvs(["cluster", "join", "cluster.kvs", "node1"]).assert().code(1);
    one_line(&refused, ["in use by process"]);
    machine.run(["stop", "node1"]);
    machine.run(["cluster", "join", "cluster.kvs", "node1"]);
    machine.start("node1");
}

#[test]
fn a_node_with_data_does_not_join_and_the_error_has_the_next_steps() {
    let machine = Machine::new();
    new(&machine, "cluster.kvs");
    let url = machine.start("node1");
    machine.put(&url, "a", "1");
    machine.run(["stop", "node1"]);
    let own = std::fs::read_to_string(machine.path("data-node1/cluster.kvs")).unwrap();
    let refused = machine.kvs(["cluster", "join", "cluster.kvs", "node1"]).assert().code(1);
    one_line(&refused, ["data-node1 has data", "kvs cluster invite"]);
    let still = std::fs::read_to_string(machine.path("data-node1/cluster.kvs")).unwrap();
    assert_eq!(still, own, "left alone");
}

#[test]
fn a_node_of_another_cluster_does_not_join_and_a_member_accepts_a_newer_file() {
    let machine = Machine::new();
    let (first, second) = (new(&machine, "first.kvs"), new(&machine, "second.kvs"));
    machine.config("node1");
    machine.run(["cluster", "join", "first.kvs", "node1"]);
    let refused = machine.kvs(["cluster", "join", "second.kvs", "node1"]).assert().code(1);
    one_line(&refused, [&first.cluster().to_string(), &second.cluster().to_string(), "invite"]);

    machine.run(["cluster", "rotate", "first.kvs", "add"]);
    machine.run(["cluster", "join", "first.kvs", "node1"]);
    let own = ClusterFile::load(&machine.path("data-node1/cluster.kvs")).unwrap();
    assert_eq!(own.secrets().len(), 2);
}

#[test]
fn a_secret_is_replaced_step_by_step() {
    let machine = Machine::new();
    let before = new(&machine, "c.kvs");
    let step =
        |arguments: &[&str]| machine.kvs(["cluster", "rotate", "c.kvs"]).args(arguments).assert();
    let done = |arguments: &[&str]| stdout(&step(arguments).success());
    assert!(done(&["add"]).contains("Then run: kvs cluster rotate c.kvs promote 2"));
    assert!(done(&["promote", "2"]).contains("Then run: kvs cluster rotate c.kvs drop 2"));
    let listed = done(&["list", "--json"]);
    let numbers = listed.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let numbers = numbers.map(|line| (line["number"].clone(), line["used"].clone()));
    assert_eq!(numbers.collect::<Vec<_>>(), [(1.into(), true.into()), (2.into(), false.into())]);
    assert!(done(&["drop", "2"]).contains("is then invalid"));
    let after = ClusterFile::load(&machine.path("c.kvs")).unwrap();
    assert_eq!((after.cluster(), after.secrets().len()), (before.cluster(), 1));
    assert_ne!(after.secrets(), before.secrets());
    assert_eq!(mode(&machine.path("c.kvs")), 0o600);
    for wrong in [["drop", "1"], ["drop", "0"], ["promote", "2"]] {
        let refused = step(&wrong).code(1);
        one_line(&refused, []);
        let output = stderr(&refused);
        assert!(output.contains("first") || output.contains("there is no secret"), "{output}");
    }
}

#[test]
fn a_cluster_file_readable_by_others_is_refused_with_the_command_to_fix_it() {
    let machine = Machine::new();
    new(&machine, "cluster.kvs");
    let path = machine.path("cluster.kvs");
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).unwrap();
    for arguments in [&["join", text(&path)][..], &["rotate", text(&path), "list"]] {
        let refused = machine.kvs(["cluster"]).args(arguments).assert().code(1);
        one_line(&refused, ["chmod 600", "0644"]);
    }
}

#[test]
fn a_node_that_cannot_join_fails_with_the_reason() {
    let machine = Machine::new();
    let seed = machine.config_with_seeds("node1", &[]);
    machine.start_configured("node1");
    machine.config_with_seeds("node2", &[&seed]);
    let tls = "peer_tls:\n  ca_file: a.pem\n  cert_file: a.pem\n  key_file: a.pem\n";
    machine.file("a.pem", "not a certificate");
    machine.change_config("node2", tls);
    let ended = machine.kvs(["run", "node2"]).assert().code(1);
    one_line(&ended, ["cannot join", "a.pem"]);
}

fn lines(text: &str) -> Vec<Value> {
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[test]
fn the_cluster_status_is_printed_as_text_and_json() {
    let machine = Machine::new();
    let [first, second] = machine.cluster(["node1", "node2"]);
    let shown = machine.run(["cluster", "status", "--server", &first]);
    for word in ["by node1", "node1 is serving", "SYNCED", "node2", "up", "serving", "none"] {
        assert!(shown.contains(word), "{word} in {shown}");
    }
    let members = machine.kvs(["member", "list", "--json", "--server", &second]).assert().success();
    let names: Vec<_> = lines(&stdout(&members)).into_iter().map(|it| it["name"].clone()).collect();
    assert_eq!(names, ["node1", "node2"]);

    wait::block_until("node1 lacks no version", || machine.status("node1")["versions_behind"] == 0);
    assert_eq!(machine.status("node1")["members"], 2);
    let all = machine.run(["status"]);
    assert!(all.contains("MEMBERS  LAG"), "{all}");

    // The first comparisons of a new cluster may still find something to repair.
    wait::block_until("node1 finds no difference", || {
        let synced = machine.run(["cluster", "sync", "--json", "--server", &first]);
        let [line] = lines(&synced).try_into().unwrap();
        assert_eq!(line["name"], "node2");
        line["outcome"] == "equal"
    });
    assert_eq!(machine.run(["cluster", "sync", "--wait", "--server", &second]), "node1: equal\n");
    machine.run(["stop", "node2"]);
    machine.wait_for_peer(&first, "node2", "reachable", false);
    let synced = machine.kvs(["cluster", "sync", "--server", &first]).assert().code(1);
    assert_eq!(stdout(&synced), "node2: cannot be reached\n");
}

#[test]
fn read_only_mode_survives_a_restart() {
    let machine = Machine::new();
    let url = machine.start("node1");
    machine.run(["cluster", "mode", "read_only", "--server", &url]);
    let refused = machine.kvs(["put", "a", "1", "--server", &url]).assert().code(1);
    one_line(&refused, ["read-only"]);
    machine.run(["stop", "node1"]);
    let url = machine.start("node1");
    assert_eq!(machine.status("node1")["mode"], "read_only");
    machine.run(["cluster", "mode", "normal", "--server", &url]);
    machine.put(&url, "a", "1");
}

#[test]
fn a_member_leaves_without_data_loss_and_an_unreachable_one_is_forgotten() {
    let machine = Machine::new();
    let [first, second, third] = machine.cluster(["node1", "node2", "node3"]);
    machine.put(&third, "a", "1");
    let asked = machine.kvs(["cluster", "remove", "node3", "--server", &third]).assert().code(2);
    one_line(&asked, ["node3 will leave", "--yes"]);
    let left =
        machine.kvs(["cluster", "remove", "node3", "--yes", "--server", &third]).assert().success();
    assert!(stdout(&left).contains("node3 has left"), "{}", stdout(&left));
    assert_eq!((machine.get(&first, "a"), machine.get(&second, "a")), ("1".into(), "1".into()));
    let refused = machine.kvs(["put", "b", "1", "--server", &third]).assert().code(1);
    one_line(&refused, ["it has left its cluster"]);
    // The command ends as soon as one member knows, which may be node2.
    machine.wait_for_peer(&first, "node3", "standing", "left");
    machine.run(["stop", "node3"]);

    let reachable = machine.kvs(["cluster", "remove", "node2", "--yes", "--server", &first]);
    one_line(&{ reachable }.assert().code(1), ["node2 is reachable", "kvs cluster remove"]);
    machine.run(["stop", "node2"]);
    let forget =
        || machine.kvs(["cluster", "remove", "node2", "--yes", "--server", &first]).output();
    wait::block_until("node2 is known to be away", || forget().unwrap().status.success());
    let standing = |name: &str| {
        let status = machine.cluster_status(&first);
        let peers = status["peers"].as_array().unwrap().clone();
        peers.iter().find(|peer| peer["name"] == name).unwrap()["standing"].clone()
    };
    assert_eq!((standing("node2"), standing("node3")), ("forgotten".into(), "left".into()));
    wait::block_until("only node1 is listed as a member", || {
        let members = machine.run(["member", "list", "--server", &first]);
        let states = members.lines().skip(1).filter_map(|row| row.split_whitespace().nth(1));
        // Former members that are down are listed as left, but only for some seconds.
        let is_alone = states.filter(|state| *state != "left").eq(["alive"]);
        if is_alone { Ok(()) } else { Err(members) }
    });
    let unknown = machine.kvs(["cluster", "remove", "nobody", "--yes", "--server", &first]);
    one_line(&{ unknown }.assert().code(1), ["nobody"]);
    let alone =
        machine.kvs(["cluster", "remove", "node1", "--yes", "--server", &first]).assert().code(1);
    one_line(&alone, ["only member"]);
}

#[test]
fn the_secret_is_replaced_while_the_cluster_runs() {
    let machine = Machine::new();
    machine.run(["cluster", "new", "--out", "cluster.kvs"]);
    let first = machine.config_with_seeds("node1", &[]);
    machine.config_with_seeds("node2", &[&first]);
    for name in ["node1", "node2"] {
        // A node without seeds that is given a file founds its cluster all the same.
        machine.change_config(name, "cluster_file: cluster.kvs\n");
    }
    let urls = ["node1", "node2"].map(|name| machine.start_configured(name));
    for url in &urls {
        machine.wait_for_members(url, 2);
    }
    let taken = |name: &str| machine.log(name).matches("reloaded the cluster file").count();
    let steps: [&[&str]; 3] = [&["add"], &["promote", "2"], &["drop", "2"]];
    for (at, step) in steps.into_iter().enumerate() {
        let rotate = ["cluster", "rotate", "cluster.kvs"];
        machine.kvs(rotate).args(step).assert().success();
        for name in ["node1", "node2"] {
            signal(machine.pid(name), Signal::HUP);
            wait::block_until(&format!("{name} has step {at}"), || taken(name) == at + 1);
        }
        for (from, to) in [(0, 1), (1, 0)] {
            let value = format!("\"{at} {from}\"");
            machine.put(&urls[from], "a", &value);
            machine.wait_for(&urls[to], "a", &value);
        }
        for url in &urls {
            machine.wait_for_members(url, 2);
        }
    }
    for name in ["node1", "node2"] {
        assert!(!machine.log(name).contains("cannot be reached any more"), "{}", machine.log(name));
    }
}

#[test]
fn a_copied_data_directory_gets_a_new_identity() {
    let machine = Machine::new();
    let [first, second] = machine.cluster(["node1", "node2"]);
    machine.put(&second, "a", "1");
    machine.wait_for(&first, "a", "1");
    let id = |url: &str| machine.cluster_status(url)["node"].clone();
    let before = id(&second);
    machine.run(["stop", "node2"]);
    let asked = machine.kvs(["cluster", "rejoin", "node2"]).assert().code(2);
    one_line(&asked, ["will be emptied", "--yes"]);
    machine.run(["cluster", "rejoin", "node2", "--yes"]);
    let second = machine.start_configured("node2");
    machine.wait_for(&second, "a", "1");
    assert_ne!(id(&second), before);

    machine.run(["stop", "node1"]);
    let refused = machine.kvs(["cluster", "rejoin", "node1", "--yes"]).assert().code(1);
    one_line(&refused, ["no `seed_nodes`"]);
}

#[test]
fn a_clock_repair_changes_nothing_after_a_correct_clock() {
    let machine = Machine::new();
    let url = machine.start("node1");
    machine.put(&url, "a", "1");
    let running = machine.kvs(["clock", "repair", "node1"]).assert().code(1);
    one_line(&running, ["in use by process"]);
    machine.run(["stop", "node1"]);
    let output = machine.run(["clock", "repair", "node1"]);
    assert!(output.contains("no repair is needed"), "{output}");
    let url = machine.start("node1");
    assert_eq!(machine.get(&url, "a"), "1");
    machine.config("node2");
    let none = machine.kvs(["clock", "repair", "node2"]).assert().code(1);
    one_line(&none, ["no data of a node"]);
}

#[test]
fn a_new_cluster_uses_the_newest_format() {
    let machine = Machine::new();
    let url = machine.start("node1");
    let upgrade = machine.kvs(["cluster", "upgrade", "--server", &url]).assert().success();
    let output = stdout(&upgrade);
    assert!(output.contains("has the newest format of this release: 4"), "{output}");
}
