//! A client is not refused because a member is away, as long as the nodes that it uses reach each other and have its data.

use kvs_client::Client;

use crate::cluster::sessions::continue_at;
use crate::support::{Home, PartitionedSite, Process, Site, all_connected, json, problem, wait};

/// No periodic sync hides a fault, and a node serves without first looking for the others.
const SETTINGS: &str = "sync_interval: 1m\nserve_while_syncing: true\n";

/// Starts a node, and waits until it returns this key to a client without a session.
async fn start_with(home: &Home, key: &str) -> Process {
    let node = home.start();
    wait::until(&format!("{key} is served"), async || node.client().get(key).await).await;
    node
}

async fn text(client: &Client, key: &str) -> String {
    String::from_utf8(client.get(key).await.unwrap().value.as_bytes().to_vec()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_restarts_alone_serves_the_writes_that_it_acknowledged() {
    let site = Site::new();
    let homes = site.cluster::<2>(SETTINGS);
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    let client = first.client().with_acks("2");
    for round in 0..20 {
        client.put(&format!("k/{round}"), json("1")).await.unwrap();
    }
    first.kill();
    second.kill();
    let second = start_with(&homes[1], "k/19").await;
    assert_eq!(text(&continue_at(&second, &client), "k/0").await, "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_node_shows_while_it_catches_up_does_not_depend_on_its_source() {
    let site = Site::new();
    let homes = site.cluster::<3>(SETTINGS);
    let [first, second, third] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second, &third]).await;
    first.client().with_acks("all").put("old", json("0")).await.unwrap();
    second.kill();
    third.kill();
    // More than a node keeps in memory for its followers, so its log has a gap. It also takes a while to arrive.
    first.put("new", "1").await;
    let large = format!("\"{}\"", "x".repeat(900_000));
    for number in 0..20 {
        first.put(&format!("large/{number}"), &large).await;
    }
    let second = start_with(&homes[1], "new").await;
    first.kill();

    let client = second.client();
    assert_eq!(text(&client, "new").await, "1");
    assert_eq!(text(&client, "old").await, "0");
    second.kill();
    let second = start_with(&homes[1], "new").await;
    assert_eq!(text(&continue_at(&second, &client), "old").await, "0");

    let third = start_with(&homes[2], "old").await;
    let client = continue_at(&third, &client);
    wait::until("another node serves the session", async || client.get("old").await).await;
    second.kill();
    assert_eq!([text(&client, "new").await, text(&client, "old").await], ["1", "0"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, iproute2 and iptables"]
async fn a_node_fetches_what_a_session_waits_for_from_any_peer_that_has_it() {
    let site = PartitionedSite::new(SETTINGS);
    let nodes = site.start();
    let [first, second, third] = &nodes;
    all_connected(&nodes.each_ref()).await;
    site.network.cut(1, 3);
    for value in ["1", "2", "3"] {
        first.put("a", value).await;
        second.wait_for_value("a", value).await;
        let client = second.client();
        assert_eq!(text(&client, "a").await, value);
        assert_eq!(text(&continue_at(third, &client), "a").await, value);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_has_not_joined_leaves_a_session_as_it_is() {
    let site = Site::new();
    site.cluster_file("cluster.kvs");
    let first = site.home(1, "cluster_file: ../cluster.kvs\n").start();
    first.wait_until_ready().await;
    let client = first.client();
    client.put("a", json("1")).await.unwrap();
    first.kill();
    let empty = site.member(2, 2, "join_only: true\n").start();
    wait::until("the node runs", async || empty.client().livez().await).await;
    let elsewhere = continue_at(&empty, &client);
    let syncing = Some((503, "syncing".to_owned()));
    assert_eq!(problem(elsewhere.get("a").await), syncing);
    assert_eq!(problem(elsewhere.put("a", json("2")).await), syncing);
    elsewhere.health().await.unwrap();
    assert_eq!(elsewhere.session(), client.session());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_with_a_lost_write_can_read_later_values_and_remove_the_member() {
    let site = Site::new();
    let homes = site.cluster::<2>(&format!("{SETTINGS}session_wait: 300ms\n"));
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    let lost = first.status().await.unwrap().node.to_string();
    first.put("a", "0").await;
    second.wait_for_value("a", "0").await;
    second.kill();
    let client = first.client();
    client.put("a", json("1")).await.unwrap();
    first.kill();
    let second = start_with(&homes[1], "a").await;
    let client = continue_at(&second, &client);
    assert_eq!(problem(client.get("a").await), Some((503, "session-behind".to_owned())));

    wait::until("the node accepts writes", async || client.put("b", json("2")).await).await;
    assert_eq!(text(&client, "b").await, "2");
    client.cluster().await.unwrap();
    wait::until("the member is removed", async || client.forget(&lost).await).await;
    assert_eq!(text(&client, "a").await, "0");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_does_not_name_what_others_write_while_it_waits_for_acknowledgements() {
    let site = Site::new();
    let settings = "session_wait: 1s\ngossip_interval: 1s\n";
    let [first, second] = site.cluster::<2>(settings).map(|home| home.start());
    all_connected(&[&first, &second]).await;
    let (client, other) = (first.client().with_acks("2"), first.client());
    let later_write = async {
        first.wait_for_value("a", "1").await;
        other.put("b", json("2")).await.unwrap();
    };
    let requests = async { tokio::join!(client.put("a", json("1")), later_write) };
    let (written, ()) = second.frozen(Box::pin(requests)).await;
    assert_eq!(written.unwrap_err().status(), Some(202));
    assert_ne!(client.session().unwrap(), other.session().unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn one_command_removes_the_former_ids_of_a_member_that_keeps_losing_its_data() {
    let site = Site::new();
    let [home, forgetful] = site.cluster::<2>("");
    let (first, mut second) = (home.start(), forgetful.start());
    all_connected(&[&first, &second]).await;
    for _ in 0..2 {
        second.stop().await;
        forgetful.wipe();
        second = forgetful.start();
        second.wait_until_ready().await;
    }
    first
        .wait_for_status("two lost ids", |status| {
            status.other_members().filter(|peer| !peer.reachable).count() == 2
        })
        .await;
    assert_eq!(home.run(["cluster", "remove", "node2", "--yes"]).lines().count(), 2);
    home.run(["put", "lamp", "1", "--acks", "all"]);
    assert_eq!(second.text("lamp").await.unwrap(), "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_merge_names_the_keys_whose_tombstones_the_merged_store_has_purged() {
    let site = Site::new();
    let homes = site.cluster::<2>("tombstone_retention: 1s\n");
    let (first, second) = (homes[0].start(), homes[1].start());
    all_connected(&[&first, &second]).await;
    homes[0].run(["put", "deleted", "1", "--acks", "all"]);
    second.stop().await;
    first.put("unseen", "1").await;
    first.stop().await;
    let second = homes[1].start_ready().await;
    homes[1].run(["cluster", "remove", "node1", "--yes"]);
    second.delete("deleted").await;
    let is_purged =
        async || second.client().get("deleted").await.unwrap_err().to_string().contains("never");
    wait::until("the tombstone is purged", is_purged).await;
    let created = homes[1].run(["backup", "create"]);
    let backup = homes[1].data().join("backups").join(created.split(':').next().unwrap());
    second.stop().await;

    let _first = homes[0].start_ready().await;
    let printed = homes[0].run(["cluster", "merge", backup.to_str().unwrap(), "--dry-run"]);
    assert!(
        printed.contains("keep key deleted: the merged store seems to have deleted it"),
        "{printed}"
    );
    assert!(!printed.contains("unseen"), "{printed}");
}
