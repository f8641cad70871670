//! Networks that are broken in part: replication goes on where it can, and the status names the cause.

use kvs_client::ClusterStatus;
use rand::rngs::StdRng;

use crate::support::{Home, Network, PEER_PORT, Process, Seed, Site, all_connected, noise};

/// Two homes in network namespaces.
fn two_homes(settings: &str) -> (Network, Site, [Home; 2]) {
    let network = Network::new(2);
    let site = Site::of(network.prefix);
    let [first, second] = site.cluster::<2>(settings);
    let homes =
        [first.in_namespace(&network.namespace(1)), second.in_namespace(&network.namespace(2))];
    (network, site, homes)
}

async fn wait_for_note(node: &Process, words: &str) -> ClusterStatus {
    let is_noted = |status: &ClusterStatus| {
        status.peers.iter().filter_map(|peer| peer.note.as_ref()).any(|note| note.contains(words))
    };
    node.wait_for_status(&format!("a note with {words:?}"), is_noted).await
}

async fn wait_until_healthy(node: &Process) {
    let is_healthy = |status: &ClusterStatus| {
        !status.cut_off
            && status.peers.iter().all(|peer| peer.note.is_none() && peer.stream == "open")
    };
    node.wait_for_status("no note", is_healthy).await;
}

/// A JSON string that compresses to about 60 % of its length.
pub(super) fn json_noise(random: &mut StdRng, length: usize) -> String {
    format!("{:?}", noise(random, length))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, iproute2 and iptables"]
async fn nodes_replicate_without_udp_and_say_so() {
    let (network, _site, homes) = two_homes("");
    for number in [1, 2] {
        network.drop_incoming(number, &["-p", "udp"]);
    }
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    for node in [&first, &second] {
        let status = wait_for_note(node, "not over UDP").await;
        assert!(status.peers[0].reachable && !status.cut_off, "{status:?}");
        node.logs(["WARN", "not over UDP"]).await;
    }
    first.put("late", "1").await;
    second.wait_for_value("late", "1").await;

    second.kill();
    assert!(wait_for_note(&first, "connection refused").await.cut_off);
    first.wait_for_status("no reachable peer", |status| !status.peers[0].reachable).await;
    let second = homes[1].start_ready().await;
    second.put("back", "1").await;
    first.wait_for_value("back", "1").await;
    network.heal();
    wait_until_healthy(&first).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, iproute2 and iptables"]
async fn the_lag_is_unknown_while_large_packets_are_dropped() {
    let (network, _site, homes) = two_homes("");
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    network.drop_incoming(2, &["-m", "length", "--length", "1421:65535"]);
    first.put("large", &json_noise(&mut Seed::choose().part(0), 100_000)).await;
    first.put("small", "1").await;
    let status = wait_for_note(&second, "MTU").await;
    assert!(status.peers[0].reachable && status.peers[0].stream == "off", "{status:?}");
    network.heal();
    second.wait_for_value("small", "1").await;
    wait_until_healthy(&second).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, iproute2 and iptables"]
async fn a_node_that_cannot_connect_to_its_peer_names_tcp_and_still_gets_writes() {
    let (network, _site, homes) = two_homes("");
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    second.kill();
    network.drop_incoming(1, &["-s", &network.address(2).to_string(), "-p", "tcp", "--syn"]);
    first.put("meanwhile", "1").await;
    let second = homes[1].start_ready().await;
    second.wait_for_value("meanwhile", "1").await;
    wait_for_note(&second, &format!("{}:{PEER_PORT}: no TCP connection", network.address(1))).await;
}

/// While the value fills the link, datagrams are too late for the failure detector.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, iproute2 and iptables"]
async fn an_initial_sync_completes_over_a_slow_link() {
    let (network, _site, [first, second]) = two_homes("");
    let first = first.without_setting("seed_nodes").start_ready().await;
    let large = json_noise(&mut Seed::choose().part(0), 900_000);
    first.put("large", &large).await;
    network.slow_down(2, "1mbit");
    // After ten seconds, a node no longer prints the line that `start_ready` waits for.
    let second = second.start();
    second.wait_until_ready().await;
    assert_eq!(second.text("large").await, Some(large));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_restarts_alone_serves_within_seconds_and_shows_that_it_is_cut_off() {
    let site = Site::new();
    let homes = site.cluster::<2>("");
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    second.put("lamp", "1").await;
    second.stop().await;
    first.kill();

    let second = homes[1].start();
    // A node that waited for its peer as for one that answers would first greet with "is up at …, but not ready".
    let greeting = second.logs(["KVS ", " at http://"]).await;
    assert!(greeting.contains(" is ready at "), "{greeting}");
    assert_eq!(second.text("lamp").await.as_deref(), Some("1"));
    assert!(wait_for_note(&second, "connection refused").await.cut_off);
    let _first = homes[0].start();
    wait_until_healthy(&second).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_whose_address_a_new_node_has_taken_is_shown_with_the_way_out() {
    let site = Site::new();
    let homes = site.cluster::<2>("");
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    second.kill();
    homes[1].wipe();
    let _second = homes[1].start();
    wait_for_note(&first, "if it has replaced this member, run `kvs cluster remove`").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stalled_initial_sync_is_shown() {
    let site = Site::new();
    let [first, second] = site.cluster::<2>("bootstrap_rate: 64KiB\n");
    let first = first.without_setting("seed_nodes").start_ready().await;
    let mut random = Seed::choose().part(0);
    first.fill("large", 30, |_| json_noise(&mut random, 100_000)).await;
    let second = second.start();
    second.wait_for_status("an initial sync", |status| status.filled.is_some()).await;
    first.kill();
    let status = second.wait_for_status("a stall", |status| status.waiting.is_some()).await;
    assert!(status.waiting.unwrap().contains("its initial sync has stalled"));
    assert_eq!(status.held, 0);
}
