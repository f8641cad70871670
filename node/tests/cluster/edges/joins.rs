//! `kvs edge join` under faults. `cli/edges.rs` has the cases that need no waiting.

use super::{AUTH, SHOP};
use crate::cli::growth::start;
use crate::support::{Home, Machine, Site, all_ready, one_line, stderr, wait};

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
    wait::until("the hub is cut off", async || hub.full().cluster().await.unwrap().cut_off).await;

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
    // The command and the node run in different folders, so only the command finds the address.
    machine.file("home/hub.url", &format!("http://{}", machine.address("hub")));
    let invite = ["edge", "invite", "shop", "--pull", "catalog", "--edge-url-file", "hub.url"];
    machine.file("home/shop.edge", &machine.run(invite));
    start(&machine, "shop", "");
    let config = || std::fs::read_to_string(machine.path("shop.yaml")).unwrap();
    let before = config();

    let mut join = machine.kvs(["edge", "join", "shop.edge", "shop"]);
    let refusal = stderr(&join.current_dir(machine.path("home")).assert().code(1));
    assert!(refusal.contains("its former settings"), "{refusal}");
    assert_eq!(config(), before);
    one_line(&machine.kvs(["edge", "status", "--local", "shop"]).assert().code(1), ["no edge"]);
    machine.run(["put", "catalog/a", "1", "--local", "shop"]);
}
