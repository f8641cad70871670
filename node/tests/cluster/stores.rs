//! No node gives up its data because of what a peer says: clusters that grow, stores that were founded apart, nodes that
//! lose their disk, and nodes that have left.

use kvs_client::ClusterStatus;

use crate::support::{
    Home, PORT, Process, Site, all_connected, all_converged, all_ready, kvs, problem, wait,
};

/// A node with the file of the cluster and without seeds.
const SEEDLESS: &str = "cluster_file: ../cluster.kvs\n";

fn sees_apart(count: usize) -> impl Fn(&ClusterStatus) -> bool {
    move |status| status.peers.iter().filter(|peer| peer.founded_apart).count() == count
}

async fn read_fails_with(node: &Process, key: &str) -> String {
    let (status, kind) = problem(node.client().get(key).await).unwrap();
    format!("{status} {kind}")
}

/// Starts a node without seeds, writes `shop/db` and stops it. Returns the homes of three nodes that name each other.
async fn stopped_first_of_three(site: &Site, settings: &str) -> [Home; 3] {
    let homes = site.cluster::<3>(settings);
    let first = homes[0].with_settings("seed_nodes: []\n").start();
    first.wait_until_ready().await;
    homes[0].run(["put", "shop/db", "1"]);
    first.stop().await;
    homes
}

/// The last two of three homes, with only each other as seeds.
fn without_first_seed([_, second, third]: &[Home; 3]) -> [Home; 2] {
    let seeds = format!("seed_nodes: ['{}', '{}']\n", second.address(), third.address());
    [second, third].map(|home| home.with_settings(&seeds))
}

#[tokio::test(flavor = "multi_thread")]
async fn new_nodes_wait_for_a_seed_of_either_and_join_it_when_it_is_back() {
    let site = Site::new();
    let homes = stopped_first_of_three(&site, "serve_while_syncing: true\n").await;
    let (second, third) = (homes[1].start(), without_first_seed(&homes)[1].start());
    let silent = format!("no answer from {}:{PORT} (peer port", site.ip(1));
    second.logs(["waits for all its seeds", &silent, "remove them from `seed_nodes`"]).await;
    third.logs(["waits for the empty node node2"]).await;
    for node in [&second, &third] {
        assert_eq!(read_fails_with(node, "shop/db").await, "503 syncing");
    }
    let waiting = second.wait_for_problem("waiting").await;
    assert!(waiting.cause.contains(&silent), "{waiting:?}");
    assert!(waiting.next_step.contains("`seed_nodes`"), "{waiting:?}");
    let first = homes[0].start();
    all_connected(&[&first, &second, &third]).await;
    third.wait_for_value("shop/db", "1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_larger_store_without_writes_gives_way_to_the_node_with_the_data() {
    let site = Site::new();
    let homes = stopped_first_of_three(&site, "auth_enabled: true\n").await;
    let [second, third] = without_first_seed(&homes).each_ref().map(Home::start);
    all_ready(&[&second, &third]).await;
    let _first = homes[0].start();
    for home in &homes {
        let has_key = async || home.attempt(["get", "shop/db"]).status.success().then_some(());
        wait::until("the node has the key", has_key).await;
        assert_eq!(home.run(["cluster", "kept"]), "this node keeps no earlier store\n");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn two_stores_with_writes_both_remain_until_a_person_makes_them_one() {
    let site = Site::new();
    let homes = stopped_first_of_three(&site, "").await;
    let [second, third] = without_first_seed(&homes).each_ref().map(Home::start);
    all_connected(&[&second, &third]).await;
    for key in ["only/there", "both/later", "both/earlier"] {
        second.put(key, "\"there\"").await;
    }
    let first = homes[0].start();
    first.wait_for_status("the other store", sees_apart(2)).await;
    second.wait_for_status("the other store", sees_apart(1)).await;
    first.logs(["founded apart", "kvs cluster rejoin"]).await;
    assert!(homes[0].run(["cluster", "status"]).contains("! the store of node"));
    let metrics = first.metrics().await;
    assert!(metrics.contains("\nkvs_peers_founded_apart 2\n"), "{metrics}");
    for key in ["both/later", "both/earlier"] {
        first.put(key, "\"here\"").await;
    }
    second.put("both/later", "\"there, later\"").await;
    all_converged(&[&second, &third]).await;
    assert_eq!((first.text("only/there").await, second.text("shop/db").await), (None, None));

    assert_eq!(homes[1].attempt(["cluster", "rejoin"]).status.code(), Some(2), "it asks first");
    assert!(homes[1].run(["cluster", "rejoin", "--yes"]).contains("its earlier store is kept"));
    third.put("only/there", "\"there, last\"").await;
    homes[2].run(["cluster", "rejoin", "--yes"]);
    let early = homes[1].attempt(["cluster", "merge"]);
    assert!(String::from_utf8_lossy(&early.stderr).contains("later writes on node3"), "{early:?}");
    first.wait_for_status("one store", sees_apart(0)).await;
    let changes = "keep key both/earlier: it was written later here\nreplace key both/later\nadd key only/there\n";
    let summary = "1 to add, 1 to replace, 0 to delete, 1 kept, 0 unchanged\n";
    assert!(
        homes[2].run(["cluster", "merge", "--dry-run"]).ends_with(&format!("{changes}{summary}"))
    );
    assert_eq!(second.text("only/there").await, None);
    let early = homes[2].attempt(["cluster", "kept", "--delete", "--yes"]);
    assert!(String::from_utf8_lossy(&early.stderr).contains("lacks 2 of the records"), "{early:?}");
    assert!(homes[2].run(["cluster", "merge"]).contains("1 added, 1 replaced"));
    for (key, text) in [
        ("shop/db", "1"),
        ("only/there", "\"there, last\""),
        ("both/later", "\"there, later\""),
        ("both/earlier", "\"here\""),
    ] {
        first.wait_for_value(key, text).await;
    }
    all_converged(&[&first, &second, &third]).await;
    assert!(homes[1].run(["cluster", "merge"]).contains("0 to add, 0 to replace"));
    homes[1].run(["cluster", "kept", "--delete", "--yes"]);
    assert_eq!(second.status().await.unwrap().kept_stores, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_node_has_no_seeds_and_joins_after_losing_its_disk() {
    let site = Site::new();
    let [first_home, others @ ..] = site.cluster::<3>("");
    let first_home = first_home.with_settings("seed_nodes: []\n");
    let first = first_home.start();
    first.wait_until_ready().await;
    first.put("shop/db", "1").await;
    let [second, third] = others.each_ref().map(Home::start);
    all_connected(&[&first, &second, &third]).await;
    first.kill();
    first_home.wipe();
    // It now gives the others a minute to find it.
    let first = first_home.with_settings("gossip_interval: 10s\nseed_timeout: 1m\n").start();
    first.wait_until_ready().await;
    assert_eq!(first.text("shop/db").await.as_deref(), Some("1"));
    assert!(!first.log().contains("starts over"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_seeds_obeys_join_only() {
    let site = Site::new();
    site.cluster_file("cluster.kvs");
    let node = site.home(1, &format!("{SEEDLESS}join_only: true\n")).start();
    node.logs(["waits for a member to join through, since `join_only` is set"]).await;
    assert_eq!(read_fails_with(&node, "a").await, "503 syncing");
    let mut without_file = site.home(2, "join_only: true\n").start();
    assert_eq!(without_file.wait_for_exit().await.code(), Some(1));
    without_file.logs(["`join_only`, but no cluster file"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_has_left_serves_nothing_and_stays_out_until_it_is_asked_to_join() {
    let site = Site::new();
    let homes = site.cluster::<2>("serve_while_syncing: true\n");
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    second.put("a", "1").await;
    let mut watch = second.client().watch("", None).await.unwrap();
    homes[1].run(["cluster", "remove", &second.status().await.unwrap().name, "--yes"]);
    assert!(!matches!(watch.next().await, Some(Ok(_))), "its streams end");
    first.put("a", "2").await;
    assert_eq!(read_fails_with(&second, "a").await, "503 departing");
    let id = second.status().await.unwrap().node;
    second.stop().await;

    let second = homes[1].start();
    second.logs(["has left its cluster, and stays out"]).await;
    let is_met = |status: &ClusterStatus| status.peers[0].life.as_deref() == Some("serving");
    let status = second.wait_for_status("the member", is_met).await;
    assert_eq!((status.node, status.departure.as_deref()), (id, Some("left")));
    assert_eq!(read_fails_with(&second, "a").await, "503 departing");
    assert!(!second.client().readyz().await.unwrap());
    assert_eq!(first.status().await.unwrap().peers.len(), 1);

    assert!(homes[1].run(["cluster", "rejoin"]).starts_with("node2 has joined cluster"));
    assert_eq!(second.text("a").await.as_deref(), Some("2"));
    assert_eq!(second.status().await.unwrap().kept_stores, []);
    let again = homes[1].attempt(["cluster", "rejoin"]);
    assert!(String::from_utf8_lossy(&again.stderr).contains("nothing for it to join"), "{again:?}");
}

/// A node that was forgotten while it had writes of its own, and the member that remained, with later writes.
async fn forgotten_with_writes(site: &Site) -> ([Home; 2], Process) {
    let homes = site.cluster::<2>("serve_while_syncing: true\n");
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    first.put("deleted", "1").await;
    second.wait_for_value("deleted", "1").await;
    first.stop().await;
    second.put("price", "\"older\"").await;
    second.put("only there", "1").await;
    second.delete("deleted").await;
    second.stop().await;
    let first = homes[0].start();
    first.wait_until_writable("price").await;
    first.put("price", "\"newer\"").await;
    first.client().forget("node2").await.unwrap();
    (homes, first)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forgotten_node_keeps_its_whole_store_and_its_rescue_file_replaces_nothing_newer() {
    let site = Site::new();
    let (homes, first) = forgotten_with_writes(&site).await;
    let second = homes[1].start();
    let status =
        second.wait_for_status("what it kept", |status| status.kept_stores.len() == 2).await;
    let [backup, rescue] = [0, 1].map(|at| status.kept_stores[at].path.clone());

    let mut import = kvs();
    import.args(["import", "--server", &first.url()]).stdin(std::fs::File::open(rescue).unwrap());
    let output = String::from_utf8(import.output().unwrap().stdout).unwrap();
    assert_eq!(output, "3 keys: 2 written, 1 kept\n");
    assert_eq!(first.text("price").await.as_deref(), Some("\"newer\""));
    assert_eq!(
        (first.text("only there").await.as_deref(), first.text("deleted").await),
        (Some("1"), None)
    );

    let home = site.home(3, "");
    let restored =
        kvs().args(["backup", "restore", &backup, "--data-dir"]).arg(home.data()).output().unwrap();
    assert!(restored.status.success(), "{restored:?}");
    let third = home.start();
    third.wait_until_ready().await;
    assert_eq!(third.text("price").await.as_deref(), Some("\"older\""));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rescue_file_does_not_publish_what_its_node_had_made_private() {
    let site = Site::new();
    let (homes, first) = forgotten_with_writes(&site).await;
    first.stop().await;
    let second = homes[1].start();
    second.wait_until_writable("hr/salary").await;
    homes[1].run(["chmod", "cdwr--------", "hr"]);
    let first = homes[0].start();
    let status =
        second.wait_for_status("what it kept", |status| status.kept_stores.len() == 2).await;
    first.wait_until_ready().await;
    let import = homes[0].attempt(["import", &status.kept_stores[1].path]);
    assert!(
        String::from_utf8_lossy(&import.stderr).contains("hr/salary: it was private"),
        "{import:?}"
    );
    assert_eq!((import.status.code(), first.text("hr/salary").await), (Some(1), None));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_merge_waits_for_what_a_member_wrote_just_before_it_went_away() {
    let site = Site::new();
    let (homes, first) = forgotten_with_writes(&site).await;
    let second = homes[1].start();
    second.wait_for_status("what it kept", |status| !status.kept_stores.is_empty()).await;
    all_converged(&[&first, &second]).await;
    // Frozen, it still counts as reachable for a while.
    let merge = first.frozen(async { homes[1].attempt(["cluster", "merge"]) }).await;
    assert_eq!(
        (merge.status.code(), second.text("only there").await),
        (Some(1), None),
        "{merge:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_room_to_keep_its_store_stops_with_all_its_data() {
    let site = Site::new();
    let (homes, _first) = forgotten_with_writes(&site).await;
    let blocker = homes[1].data().join("kept");
    std::fs::write(&blocker, "").unwrap();
    let mut second = homes[1].start();
    assert_eq!(second.wait_for_exit().await.code(), Some(1));
    second.logs(["cannot keep its store", "stops with all its data"]).await;

    std::fs::remove_file(blocker).unwrap();
    let second = homes[1].start();
    second.wait_until_ready().await;
    homes[1].run(["cluster", "merge"]);
    assert_eq!(second.text("only there").await.as_deref(), Some("1"));
    assert_eq!(second.text("price").await.as_deref(), Some("\"newer\""));
}
