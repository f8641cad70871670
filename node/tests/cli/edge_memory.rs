//! The memory of a node that has just become an edge.

use std::fs;

use rustix::process::Signal;

use super::growth::start;
use crate::support::{Foreground, Machine};

/// Of the 64 MiB of an edge, the rest is for the code of an optimized program.
const ALLOCATED_KIB: u64 = 40 << 10;

fn allocated_kib(pid: i32) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let mut words = status.split_whitespace().skip_while(|word| *word != "RssAnon:");
    words.nth(1).unwrap().parse().unwrap()
}

#[test]
fn a_running_node_is_small_right_after_it_has_joined() {
    let machine = Machine::new();
    start(&machine, "hub", "");
    let line = |at| format!(r#"{{"key": "catalog/{at}", "data": "{at:0254}"}}"#);
    machine.file("catalog.ndjson", &(0..10_000).map(line).collect::<Vec<_>>().join("\n"));
    machine.run(["import", "catalog.ndjson"]);
    machine.file("shop.edge", &machine.run(["edge", "invite", "shop", "--pull", "catalog"]));
    // All sizes have their defaults, and the node must keep the port that the system has chosen.
    let settings = format!("bind_address: {}\nport: 0\ndata_dir: shop-data\n", machine.ip("shop"));
    machine.file("shop.yaml", &settings);
    let (url, pid) = (machine.start_configured("shop"), machine.pid("shop"));

    machine.run(["edge", "join", "shop.edge", "shop"]);
    let allocated = allocated_kib(pid);
    assert!(allocated < ALLOCATED_KIB, "{allocated} KiB");
    assert_eq!(machine.status("shop")["address"], url);
}

#[test]
fn commands_and_signals_still_reach_a_node_in_the_foreground_after_it_has_joined() {
    let (hub, shop) = (Machine::new(), Machine::new());
    start(&hub, "hub", "");
    shop.file("shop.edge", &hub.run(["edge", "invite", "shop", "--pull", "catalog"]));
    shop.config("shop");
    let mut node = Foreground::new(shop.spawn(["shop.yaml"]));
    node.line_with("is ready at");
    shop.run(["edge", "join", "shop.edge", "shop"]);
    shop.run(["edge", "status"]);
    assert_eq!(node.stop(Signal::TERM), Some(0));
}
