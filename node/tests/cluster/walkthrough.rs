//! The walkthrough of the documentation: two configurations on one machine, PUT on one node, GET on the
//! other.

use kvs_client::Client;
use rustix::process::Signal;

use crate::support::{Machine, Site, json, signal, wait};

/// A machine with the configurations of two nodes, and a client for each. No periodic sync hides a write that the streams
/// do not deliver.
fn two_nodes() -> (Machine, [Client; 2]) {
    // Other programs may use these ports on 127.0.0.1.
    let (machine, ip) = (Machine::new(), Site::new().ip(1));
    let common = format!(
        "bind_address: {ip}\nallow_anonymous_read: true\nallow_anonymous_write: true\n\
         auth_enabled: false\ndigest_leaves: 65536\nsync_interval: 1h\n"
    );
    machine.file("node1.yaml", &format!("{common}port: 8081\ndata_dir: data1\n"));
    let second = format!("{common}port: 8082\ndata_dir: data2\nseed_nodes: [\"{ip}:8081\"]\n");
    machine.file("node2.yaml", &second);
    (machine, [8081, 8082].map(|port| Client::new(&format!("http://{ip}:{port}"), None).unwrap()))
}

async fn wait_for_value(client: &Client, key: &str, text: &str) {
    let is_same = async || {
        client.get(key).await.is_ok_and(|stored| stored.value.as_bytes() == text.as_bytes())
    };
    wait::until(&format!("{key} is replicated"), is_same).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_nodes_on_one_machine_form_a_cluster() {
    let (machine, [first, second]) = two_nodes();
    machine.run(["start", "node1.yaml"]);
    assert!(machine.run(["start", "node2.yaml"]).contains(":8082"));
    let listed = machine.run(["status"]);
    assert!(listed.contains("node1") && listed.contains("node2"), "{listed}");

    first.put("test/data", json(r#"{"test":"data"}"#)).await.unwrap();
    wait_for_value(&second, "test/data", r#"{"test":"data"}"#).await;
    second.put("back", json("1")).await.unwrap();
    wait_for_value(&first, "back", "1").await;
    first.delete("test/data").await.unwrap();
    let gone = async || second.get("test/data").await.err()?.absence();
    wait::until("the delete is replicated", gone).await;

    machine.run(["stop", "node1"]);
    let log = machine.log("node2");
    assert!(log.contains("the cluster file was read in the data directory"), "{log}");
    machine.run(["stop", "node2.yaml"]);
    assert!(machine.log("node1").contains("stopped") && machine.log("node2").contains("stopped"));
    for name in ["node1", "node2"] {
        machine.kvs(["status", name]).assert().code(3);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_node_that_starts_first_waits_for_its_seed() {
    let (machine, [first, second]) = two_nodes();
    // `kvs start` returns after a while although the node still waits.
    let mut waiting = machine.spawn(["start", "node2"]);
    machine.run(["start", "node1"]);
    assert!(waiting.wait().unwrap().success());
    first.put("a", json("1")).await.unwrap();
    wait_for_value(&second, "a", "1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_node_restarts_despite_its_stale_pid_file() {
    let (machine, [first, second]) = two_nodes();
    machine.run(["start", "node1"]);
    machine.run(["start", "node2"]);
    signal(machine.pid("node2"), Signal::KILL);
    first.put("meanwhile", json("1")).await.unwrap();
    let gone = async || machine.status("node2")["running"] == false;
    wait::until("the killed node is reported as stopped", gone).await;
    machine.run(["start", "node2"]);
    wait_for_value(&second, "meanwhile", "1").await;
}
