//! Network partitions, and a network without IPv4.

use std::net::SocketAddr;

use kvs_client::ClusterStatus;

use crate::support::{
    Network, PORT, PartitionedSite, Process, Site, all_connected, all_converged, wait,
};

async fn wait_for_reachable(node: &Process, count: usize) {
    let reachable =
        |status: &ClusterStatus| status.peers.iter().filter(|peer| peer.reachable).count() == count;
    node.wait_for_status(&format!("{count} reachable peers"), reachable).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, iproute2 and iptables"]
async fn both_sides_of_a_partition_accept_writes_and_the_last_write_wins_after_it() {
    let site = PartitionedSite::new("");
    let nodes = site.start();
    let [first, second, third] = &nodes;
    all_connected(&nodes.each_ref()).await;
    for key in ["both", "first/deleted", "third/deleted", "changed/deleted"] {
        first.put(key, "0").await;
        third.wait_for_value(key, "0").await;
    }
    all_converged(&nodes.each_ref()).await;
    site.network.isolate(3);
    wait_for_reachable(first, 1).await;
    wait_for_reachable(third, 0).await;

    first.put("by first", "1").await;
    second.wait_for_value("by first", "1").await;
    third.put("by third", "1").await;
    third.put("both", "\"third\"").await;
    first.put("both", "\"first\"").await;
    third.put("third last", "\"first\"").await;
    first.put("third last", "\"first\"").await;
    third.put("third last", "\"third\"").await;
    first.delete("first/deleted").await;
    third.delete("third/deleted").await;
    third.put("changed/deleted", "\"changed\"").await;
    first.delete("changed/deleted").await;
    assert_eq!(first.text("by third").await, None);
    assert_eq!(third.text("by first").await, None);

    site.network.heal();
    let started = kvs_system::time::monotonic();
    all_connected(&nodes.each_ref()).await;
    all_converged(&nodes.each_ref()).await;
    println!("converged {:?} after the partition", started.elapsed());
    for node in &nodes {
        node.wait_for_value("by first", "1").await;
        node.wait_for_value("by third", "1").await;
        // The later write wins, on whichever side it was made.
        node.wait_for_value("both", "\"first\"").await;
        node.wait_for_value("third last", "\"third\"").await;
        for key in ["first/deleted", "third/deleted", "changed/deleted"] {
            assert_eq!(node.text(key).await, None, "{key} is back on {}", node.address());
        }
    }
    let history =
        third.client().history("both", &kvs_client::PageOptions::default()).await.unwrap();
    let lost = history.items.iter().find(|revision| !revision.current).unwrap();
    assert!(lost.superseded.is_some(), "the superseded version is kept in the history");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, iproute2 and iptables"]
async fn two_nodes_that_cannot_reach_each_other_replicate_through_a_third() {
    let site = PartitionedSite::new("");
    let nodes = site.start();
    let [first, second, third] = &nodes;
    all_connected(&nodes.each_ref()).await;
    site.network.cut(1, 3);
    // Independent of whether gossip through the second node keeps them alive for each other.
    first.put("from first", "1").await;
    third.put("from third", "1").await;
    second.wait_for_value("from first", "1").await;
    second.wait_for_value("from third", "1").await;
    third.wait_for_value("from first", "1").await;
    first.wait_for_value("from third", "1").await;
    site.network.heal();
    all_connected(&nodes.each_ref()).await;
    all_converged(&nodes.each_ref()).await;
}

/// A sync leaves out writes of the last 2 s, because log streams deliver them. Between these two
/// nodes there is no stream.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, iproute2 and iptables"]
async fn a_key_that_changes_all_the_time_reaches_a_node_without_a_stream_from_the_writer() {
    let site = PartitionedSite::new("");
    let nodes = site.start();
    let [first, _, third] = &nodes;
    all_connected(&nodes.each_ref()).await;
    site.network.cut(1, 3);
    let mut count = 0;
    let write = async || {
        count += 1;
        first.put("heartbeat", &count.to_string()).await;
        third.text("heartbeat").await
    };
    wait::until("the key arrives through the second node", write).await;
    site.network.heal();
    all_converged(&nodes.each_ref()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, iproute2 and iptables"]
async fn a_link_that_drops_packets_in_one_direction_loses_no_write() {
    let site = PartitionedSite::new("");
    let nodes = site.start();
    let [first, _, third] = &nodes;
    all_connected(&nodes.each_ref()).await;
    site.network.cut_one_way(1, 3);
    for index in 0..50 {
        first.put(&format!("first/{index}"), "1").await;
        third.put(&format!("third/{index}"), "1").await;
    }
    site.network.heal();
    all_converged(&nodes.each_ref()).await;
    for node in &nodes {
        node.wait_for_value("first/49", "1").await;
        node.wait_for_value("third/49", "1").await;
    }
    all_connected(&nodes.each_ref()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, iproute2 and iptables"]
async fn a_node_that_restarts_during_a_partition_rejoins_after_it() {
    let site = PartitionedSite::new("serve_while_syncing: true\n");
    let nodes = site.start();
    all_connected(&nodes.each_ref()).await;
    site.network.isolate(3);
    let [first, second, third] = nodes;
    third.kill();
    first.put("meanwhile", "1").await;
    let third = site.homes[2].start();
    third.wait_until_writable("isolated").await;
    site.network.heal();
    let nodes = [&first, &second, &third];
    all_connected(&nodes).await;
    all_converged(&nodes).await;
    for node in nodes {
        node.wait_for_value("meanwhile", "1").await;
        node.wait_for_value("isolated", "1").await;
    }
}

/// Configured like pods of the operator.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, iproute2 and IPv6"]
async fn nodes_that_bind_all_addresses_connect_over_ipv6_where_there_is_no_ipv4() {
    let network = Network::of_ipv6(2);
    let site = Site::of(network.prefix);
    site.cluster_file("cluster.kvs");
    let address = |number| SocketAddr::new(network.address(number), PORT);
    let nodes = [1, 2].map(|number| {
        let home = site.member(number, 2, "").at_address(address(number));
        let home = home
            .in_namespace(&network.namespace(number))
            .with_argument("--bind-address=0.0.0.0".to_owned())
            .with_argument(format!("--advertise-address={}", network.address(number)))
            .with_argument(format!("--seed-nodes={},{}", address(1), address(2)));
        home.start()
    });
    all_connected(&nodes.each_ref()).await;
    nodes[0].put("lamp", "1").await;
    nodes[1].wait_for_value("lamp", "1").await;
    all_converged(&nodes.each_ref()).await;
    let members = nodes[0].client().members().await.unwrap().members;
    let listed: Vec<_> = members.into_iter().map(|member| member.address).collect();
    assert_eq!(listed, [1, 2].map(|number| address(number).to_string()));
}
