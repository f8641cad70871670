//! `kvs edge join` under faults. `cli/edges.rs` has the cases that need no waiting.

use std::io::{BufRead as _, BufReader, Write as _};

use super::{AUTH, SHOP};
use crate::cli::growth::start;
use crate::support::{Home, Machine, Site, all_ready, one_line, stderr, terminal, wait};

#[tokio::test(flavor = "multi_thread")]
async fn a_join_succeeds_with_a_warning_while_one_of_two_nodes_of_the_hub_is_down() {
    let (site, machine) = (Site::new(), Machine::new());
    let homes = site.cluster::<2>(AUTH);
    let [kept, lost] = homes.each_ref().map(Home::start);
    all_ready(&[&kept, &lost]).await;
    kept.wait_for_members(2).await;
    homes[0].run(["put", "catalog/a", "1"]);
    machine.file("shop.edge", &homes[0].run(format!("edge invite {SHOP}").split(' ')));
    lost.kill();
    let hub = super::administrator(&homes[0]);
    wait::until("the hub is cut off", async || hub.cluster().await.unwrap().cut_off).await;

    start(&machine, "shop", "");
    let joined = stderr(&machine.kvs(["edge", "join", "shop.edge", "shop"]).assert().success());
    assert!(joined.contains("has joined, but"), "{joined}");
    assert_eq!(machine.run(["get", "catalog/a", "--local", "shop"]), "1\n");
}

#[test]
#[ignore = "takes more than half a minute"]
fn slow_test_a_node_that_does_not_reach_the_hub_after_its_restart_is_as_before() {
    let machine = Machine::new();
    start(&machine, "hub", "");
    machine.file("shop.edge", &machine.run(["edge", "invite", "shop", "--pull", "catalog"]));
    start(&machine, "shop", "");
    // The command asks before it renews a copy, and the hub goes away meanwhile.
    machine.run(["stop", "shop"]);
    let folders = ["data-shop", "copy"].map(|name| machine.path(name));
    assert!(std::process::Command::new("cp").arg("-a").args(folders).status().unwrap().success());
    start(&machine, "shop", "data_dir: copy\n");
    let config = || std::fs::read_to_string(machine.path("shop.yaml")).unwrap();
    let before = config();

    let (mut ours, theirs) = terminal();
    let mut join = machine.std(["edge", "join", "shop.edge", "shop"]);
    let mut child = join.stdin(theirs.try_clone().unwrap()).stderr(theirs).spawn().unwrap();
    drop(join);
    let mut shown = BufReader::new(ours.try_clone().unwrap());
    shown.skip_until(b'?').unwrap();
    machine.run(["stop", "hub"]);
    ours.write_all(b"y\n").unwrap();
    let refusal = shown.lines().map_while(Result::ok).last().unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(1), "{refusal}");
    assert!(refusal.contains("former settings; its earlier tokens stay invalid"), "{refusal}");
    assert_eq!(config(), before);
    one_line(&machine.kvs(["edge", "status", "--local", "shop"]).assert().code(1), ["no edge"]);
    machine.run(["put", "catalog/a", "1", "--local", "shop"]);
}
