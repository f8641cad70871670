//! Nodes that stop, are killed, lose their disk or are upgraded. All converge after they restart.

use std::net::SocketAddr;

use kvs_client::{ClusterStatus, Drained, MetadataPatch};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::reachability::json_noise;
use super::sessions::SLOW_DETECTION;
use crate::support::{Home, Process, Seed, Site, all_connected, all_converged, wait};

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_node_restarts_at_another_address_and_catches_up() {
    let site = Site::new();
    let homes = site.cluster::<3>("");
    let [first, second, third] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second, &third]).await;
    first.fill("old", 200, |at| at.to_string()).await;
    third.wait_for_value("old/000199", "199").await;
    all_converged(&[&first, &second, &third]).await;
    let id = third.status().await.unwrap().node;
    third.stop().await;

    second.fill("new", 500, |at| at.to_string()).await;
    first.put("old/000001", "\"changed\"").await;
    second.delete("old/000002").await;
    all_converged(&[&first, &second]).await;
    let third = homes[2].at_address(SocketAddr::new(site.ip(33), 8123)).start();
    third.wait_until_ready().await;
    // It becomes ready only after it has synced.
    assert_eq!(third.text("new/000499").await.as_deref(), Some("499"));
    assert_eq!(third.text("old/000001").await.as_deref(), Some("\"changed\""));
    assert_eq!(third.text("old/000002").await, None);
    assert_eq!(third.status().await.unwrap().node, id);
    all_converged(&[&first, &second, &third]).await;
    third.put("back", "1").await;
    first.wait_for_value("back", "1").await;
    second.wait_for_value("back", "1").await;
    all_connected(&[&first, &second, &third]).await;
}

/// Begins to write a key. Returns the connection once the node waits for the value, which is one byte.
async fn begin_put(node: &Process, path: &str) -> TcpStream {
    let mut connection = TcpStream::connect(node.address()).await.unwrap();
    let head = format!(
        "PUT {path} HTTP/1.1\r\nhost: kvs\r\ncontent-type: application/json\r\ncontent-length: 1\r\n\
         expect: 100-continue\r\n\r\n"
    );
    connection.write_all(head.as_bytes()).await.unwrap();
    let mut interim = [0; b"HTTP/1.1 100 Continue\r\n\r\n".len()];
    connection.read_exact(&mut interim).await.unwrap();
    assert!(interim.starts_with(b"HTTP/1.1 100"), "{interim:?}");
    connection
}

/// Sends the value. Returns the response once the node has closed the connection.
async fn finish_put(mut connection: TcpStream, value: u8) -> String {
    connection.write_all(&[value]).await.unwrap();
    let mut response = String::new();
    connection.read_to_string(&mut response).await.unwrap();
    response
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_writes_of_a_node_that_stops_reach_another_one() {
    let site = Site::new();
    let homes = site.cluster::<2>("");
    let [mut stopping, other] = homes.each_ref().map(Home::start);
    all_connected(&[&stopping, &other]).await;
    let on_both = begin_put(&stopping, "/kv/on-both?acks=2").await;
    let last = begin_put(&stopping, "/kv/last").await;
    stopping.terminate();
    let refused = async || TcpStream::connect(stopping.address()).await.err();
    wait::until("only requests in flight are served", refused).await;

    let response = finish_put(on_both, b'1').await;
    assert!(response.contains("\r\nkvs-acks: 2\r\n"), "{response}");
    let response = finish_put(last, b'2').await;
    assert!(response.starts_with("HTTP/1.1 201"), "{response}");
    assert!(stopping.wait_for_exit().await.success());
    other.wait_for_value("last", "2").await;
    assert_eq!(other.text("on-both").await.as_deref(), Some("1"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drain_counts_only_writes_that_another_node_has_confirmed() {
    let site = Site::new();
    let homes = site.cluster::<2>("");
    let [draining, other] = homes.each_ref().map(Home::start);
    all_connected(&[&draining, &other]).await;
    let only_sent = other.frozen(async {
        draining.put("last", "1").await;
        draining.client().drain().await.unwrap()
    });
    assert_eq!(only_sent.await, Drained { flushed: false, to: None });

    let confirmed = async || draining.client().drain().await.unwrap().to;
    let member = wait::until("the other node confirms", confirmed).await;
    assert_eq!(Some(member), other.client().health().await.unwrap().node_id);
    assert_eq!(other.text("last").await.as_deref(), Some("1"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drain_and_acks_count_the_writes_from_before_a_restart() {
    let site = Site::new();
    let homes = site.cluster::<2>(&format!("{SLOW_DETECTION}serve_while_syncing: true\n"));
    let [draining, other] = homes.each_ref().map(Home::start);
    all_connected(&[&draining, &other]).await;
    other.kill();
    draining.put("last", "1").await;
    draining.kill();
    let [draining, other] = homes.each_ref().map(Home::start);
    all_connected(&[&draining, &other]).await;
    // Whatever was sent to the other node by now, it has confirmed nothing.
    let client = draining.client().with_acks("2");
    let nothing = MetadataPatch::default();
    let unconfirmed = async { tokio::join!(client.patch_metadata("a", &nothing), client.drain()) };
    let (unchanged, drained) = other.frozen(unconfirmed).await;
    assert_eq!(unchanged.unwrap_err().status(), Some(202));
    assert_eq!(drained.unwrap(), Drained { flushed: false, to: None });

    wait::until("the other node confirms", async || client.drain().await.unwrap().to).await;
    draining.kill();
    assert_eq!(other.text("last").await.as_deref(), Some("1"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_node_restarts_and_catches_up() {
    let site = Site::new();
    let homes = site.cluster::<3>("");
    let [first, second, third] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second, &third]).await;
    third.fill("mine", 300, |at| at.to_string()).await;
    // It keeps all acknowledged writes, also those that it had not replicated yet.
    third.kill();
    first.put("mine/000000", "\"theirs\"").await;
    second.fill("new", 300, |at| at.to_string()).await;
    // The node that restarts may meet only one of the others before it is ready.
    first.wait_for_value("new/000299", "299").await;
    let third = homes[2].start();
    third.wait_until_ready().await;
    assert_eq!(third.text("new/000299").await.as_deref(), Some("299"));
    all_converged(&[&first, &second, &third]).await;
    for node in [&first, &second, &third] {
        node.wait_for_value("mine/000000", "\"theirs\"").await;
        node.wait_for_value("mine/000299", "299").await;
    }
    all_connected(&[&first, &second, &third]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn all_nodes_restart_as_the_same_cluster_after_all_were_killed() {
    let site = Site::new();
    let homes = site.cluster::<3>("");
    let nodes = homes.each_ref().map(Home::start);
    all_connected(&nodes.each_ref()).await;
    for (index, node) in nodes.iter().enumerate() {
        node.fill(&format!("from{index}"), 100, |at| at.to_string()).await;
    }
    nodes.into_iter().for_each(Process::kill);
    let nodes = homes.each_ref().map(Home::start);
    all_connected(&nodes.each_ref()).await;
    all_converged(&nodes.each_ref()).await;
    for index in 0..nodes.len() {
        nodes[0].wait_for_value(&format!("from{index}/000099"), "99").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_lost_its_disk_bootstraps_as_a_new_one() {
    let site = Site::new();
    let homes = site.cluster::<2>("");
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    first.fill("a", 1_000, |at| at.to_string()).await;
    first.delete("a/000007").await;
    let before = second.status().await.unwrap();
    second.stop().await;
    homes[1].wipe();
    let second = homes[1].start();
    second.wait_until_ready().await;
    assert_eq!(second.text("a/000999").await.as_deref(), Some("999"));
    assert_eq!(second.text("a/000007").await, None);
    let after = second.status().await.unwrap();
    assert_eq!(after.cluster, before.cluster);
    assert_ne!(after.node, before.node, "a node with an empty disk has a new id");
    all_converged(&[&first, &second]).await;
    second.put("b", "1").await;
    first.wait_for_value("b", "1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bootstrap_continues_where_it_was_after_a_kill() {
    let site = Site::new();
    let [first, second] = site.cluster::<2>("");
    let source = first.start();
    // The first start of a cluster needs both nodes.
    let empty = second.start();
    all_connected(&[&source, &empty]).await;
    empty.stop().await;
    second.wipe();
    let mut random = Seed::choose().part(0);
    let text = |at: usize| {
        if at.is_multiple_of(2) { json_noise(&mut random, 4_000) } else { at.to_string() }
    };
    source.fill("many", 4_000, text).await;
    source.delete("many/000001").await;

    // The copy must not end while the test is held up for a moment.
    let slow = second.with_settings("bootstrap_rate: 1MiB\n");
    let mut reached = 0.0;
    for _ in 0..2 {
        let node = slow.start();
        let progressed =
            |status: &ClusterStatus| status.filled.is_some_and(|filled| filled > reached + 0.15);
        let status = node.wait_for_status("bootstrap progress", progressed).await;
        assert_eq!(status.life, "filling");
        assert!(!node.client().readyz().await.unwrap());
        reached = status.filled.unwrap();
        node.kill();
        source.put("many/000003", &format!("\"{reached}\"")).await;
    }
    let node = slow.start();
    let continued =
        wait::until("the bootstrap continues", async || node.status().await?.filled).await;
    assert!(continued >= reached - 0.1, "continued at {continued} after {reached}");
    node.kill();
    let node = second.start();
    node.wait_until_ready().await;
    assert_eq!(node.text("many/000001").await, None);
    assert_eq!(node.text("many/003999").await.as_deref(), Some("3999"));
    node.wait_for_value("many/000003", &format!("\"{reached}\"")).await;
    all_converged(&[&source, &node]).await;
}
