//! Two sites that are one store, and what happens to the link between them.

mod clients;
mod commands;
mod guards;
mod last_members;
mod refusals;
mod rejoin;
mod revocations;

use std::time::Duration;

use kvs_client::{ClusterFile, ClusterStatus, PageOptions, Value};
use kvs_load::proxy::Line;
use rand::RngExt as _;
use rand::rngs::StdRng;

use crate::support::{
    Home, LINK_PORT, Process, Seed, TwoSites, all_connected, all_linked, gateway, kvs, wait,
};

/// Each node writes a key, which all others must get.
async fn replicate(one: &[Process], other: &[Process], text: &str) {
    let key = |node: &Process| format!("from/{}", node.address().ip());
    for node in one.iter().chain(other) {
        node.put(&key(node), text).await;
    }
    for node in one.iter().chain(other) {
        for writer in one.iter().chain(other) {
            node.wait_for_value(&key(writer), text).await;
        }
    }
}

/// Waits until all nodes of a site have noticed that its link has failed.
async fn until_apart(site: &[Process]) {
    for node in site {
        node.wait_for_status("a site without a connection", |status| {
            !status.links.is_empty() && status.sites.iter().any(|site| !site.is_connected())
        })
        .await;
    }
}

async fn wait_for_link_error(node: &Process, words: &str) {
    wait::until(&format!("a link fails with '{words}'"), async || {
        let links = node.status().await.map_or_default(|status| status.links);
        let found = links.iter().flat_map(|link| &link.error).any(|error| error.contains(words));
        found.then_some(()).ok_or_else(|| format!("{links:?}"))
    })
    .await;
}

/// Writes values that cannot be compressed, and returns their size.
async fn put_random(nodes: &[Process], folder: &str, random: &mut StdRng) -> u64 {
    for (number, node) in nodes.iter().cycle().take(30).enumerate() {
        let mut bytes = vec![0_u8; 64 << 10];
        random.fill(&mut bytes[..]);
        let value = Value::bytes("application/octet-stream", bytes);
        let put = async || node.client().put(&format!("{folder}/{number}"), value.clone()).await;
        wait::until("a value is written", put).await;
    }
    30 * (64 << 10)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_data_of_a_join_and_later_writes_cross_the_link_once() {
    let sites = TwoSites::<3, 3>::new("sync_interval: 10s\n");
    let fra = sites.fra.each_ref().map(Home::start);
    all_connected(&fra.each_ref()).await;
    let random = &mut Seed::choose().part(0);
    let size = put_random(&fra, "before", random).await;
    // Nodes that have not met yet would each copy the data.
    sites.proxy.cut();
    let iad = sites.iad.each_ref().map(Home::start);
    for node in &iad {
        node.wait_for_members(iad.len()).await;
    }
    sites.proxy.repair();
    all_linked(&fra, &iad).await;
    let joined = sites.proxy.bytes();
    assert!((size..size * 3 / 2).contains(&joined), "{joined} bytes for {size}");

    let size = put_random(&fra, "fra", random).await + put_random(&iad, "iad", random).await;
    all_linked(&fra, &iad).await;
    let streamed = sites.proxy.bytes() - joined;
    assert!((size..size * 3 / 2).contains(&streamed), "{streamed} bytes for {size}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_site_that_only_dials_sends_and_receives_writes() {
    let line = Line { round_trip: Duration::from_millis(100), bytes_per_second: Some(1 << 20) };
    let mut sites = TwoSites::<2, 2>::over(line, "");
    sites.iad = sites.iad.each_ref().map(|home| home.with_settings("link_port: 0\n"));
    let (fra, iad) = sites.start().await;
    replicate(&fra, &iad, "1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sites_that_dial_each_other_keep_one_link_and_links_are_reloaded() {
    let sites = TwoSites::<2, 2>::new("");
    let (fra, iad) = sites.start().await;
    sites.proxy.cut();
    let links = sites.iad.each_ref().map(|home| format!("{}:{LINK_PORT}", home.address().ip()));
    for home in &sites.fra {
        home.with_settings(&format!("links: {links:?}\n")).write_config();
    }
    replicate(&fra, &iad, "1").await;
    sites.proxy.repair();
    gateway(&fra).await;
    gateway(&iad).await;
    replicate(&fra, &iad, "2").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn other_nodes_take_over_from_gateways_that_are_killed_or_stopped() {
    let sites = TwoSites::<3, 2>::new("");
    let (fra, iad) = sites.start().await;
    let (mut fra, mut iad) = (Vec::from(fra), Vec::from(iad));
    iad.remove(gateway(&iad).await).kill();
    replicate(&fra, &iad, "1").await;
    fra.remove(gateway(&fra).await).kill();
    replicate(&fra, &iad, "2").await;

    let stopping = fra.remove(gateway(&fra).await);
    stopping.put("last", "1").await;
    let log = stopping.stop().await;
    assert!(!log.contains("ERROR") && !log.contains("keep its disk"), "{log}");
    iad[0].wait_for_value("last", "1").await;
    replicate(&fra, &iad, "3").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_only_node_of_a_site_hands_its_last_writes_over_the_link_when_it_stops() {
    let line = Line { round_trip: Duration::from_millis(300), ..Line::default() };
    let sites = TwoSites::<1, 1>::over(line, "");
    let ([fra], [iad]) = sites.start().await;
    iad.put("last", "1").await;
    let log = iad.stop().await;
    sites.proxy.cut();
    assert!(!log.contains("keep its disk"), "{log}");
    assert_eq!(fra.text("last").await.as_deref(), Some("1"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partition_is_repaired_with_its_conflicts_and_deletes() {
    let sites = TwoSites::<2, 2>::new("");
    let (fra, iad) = sites.start().await;
    for key in ["both", "gone/fra", "gone/iad"] {
        fra[0].put(key, "0").await;
    }
    all_linked(&fra, &iad).await;
    sites.proxy.cut();
    wait_for_link_error(&iad[0], "connection").await;
    fra[0].put("both", "1").await;
    fra[1].delete("gone/fra").await;
    iad[0].delete("gone/iad").await;
    iad[1].put("both", "2").await;
    fra[1].wait_for_value("both", "1").await;

    sites.proxy.repair();
    all_linked(&fra, &iad).await;
    for node in fra.iter().chain(&iad) {
        assert_eq!(node.text("both").await.as_deref(), Some("2"));
        assert_eq!((node.text("gone/fra").await, node.text("gone/iad").await), (None, None));
        let options = PageOptions::default();
        let listed = async || node.client().conflicts("both", &options).await.ok()?.items.pop();
        let conflict = wait::until("the conflict is listed", listed).await;
        assert_eq!(conflict.lost.value().unwrap().as_bytes(), b"1");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_becomes_the_first_site_by_a_rolling_restart() {
    let sites = TwoSites::<2, 1>::new("");
    let [first, second] = sites.fra.each_ref().map(|home| home.without_setting("site").start());
    all_connected(&[&first, &second]).await;
    first.stop().await;
    second.put("during/1", "1").await;
    let first = sites.fra[0].start();
    all_connected(&[&first, &second]).await;
    let iad = [sites.iad[0].start()];
    wait_for_link_error(&iad[0], "`site`").await;

    second.stop().await;
    first.put("during/2", "1").await;
    let fra = [first, sites.fra[1].start()];
    all_linked(&fra, &iad).await;
    assert!(iad[0].get("during/1").await.is_some() && iad[0].get("during/2").await.is_some());
    replicate(&fra, &iad, "1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn both_ends_notice_a_half_open_link_and_replace_it() {
    let sites = TwoSites::<1, 1>::new("");
    let (fra, iad) = sites.start().await;
    sites.proxy.black_hole();
    // Each end names the limit that has closed the link. TCP notices nothing, since the proxy keeps the connection open.
    for node in fra.iter().chain(&iad) {
        node.logs(["link to another site is down", "nothing arrived for 8s"]).await;
    }
    sites.proxy.repair();
    replicate(&fra, &iad, "1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn secrets_are_rotated_one_site_at_a_time() {
    let sites = TwoSites::<2, 1>::new("");
    let (fra, iad) = sites.start().await;
    let mut file = ClusterFile::load(&sites.cluster_files()[0]).unwrap();
    for step in ["add", "promote", "drop"] {
        match step {
            "add" => file.add_secret([9; 32]).unwrap(),
            "promote" => file.promote(1).unwrap(),
            _ => file.drop_secret(1).unwrap(),
        }
        // Each site sees when the nodes of the other have taken a step.
        for (path, observer) in sites.cluster_files().iter().zip([&iad[0], &fra[0]]) {
            file.save(path).unwrap();
            let has_step = |status: &ClusterStatus| {
                let mut remote = status.peers.iter().filter(|peer| peer.remote).peekable();
                remote.peek().is_some() && remote.all(|peer| peer.secrets == file.fingerprints())
            };
            observer.wait_for_status(step, has_step).await;
        }
    }
    replicate(&fra, &iad, "1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_merge_of_a_stale_site_adds_its_own_writes_but_no_purged_key() {
    let sites = TwoSites::<1, 1>::new("tombstone_retention: 1s\n");
    let (fra, [iad]) = sites.start().await;
    let home = &sites.iad[0];
    fra[0].put("deleted", "1").await;
    iad.wait_for_value("deleted", "1").await;
    // The image has no proof that this write has arrived.
    iad.put("last", "1").await;
    fra[0].wait_for_value("last", "1").await;
    iad.stop().await;
    let image = home.copied("image", home.address());
    let iad = home.start();
    fra[0].delete("last").await;
    fra[0].delete("deleted").await;
    let deleted_at = fra[0].status().await.unwrap().now;
    fra[0].wait_for_status("the purge", |status| status.horizon > deleted_at).await;
    iad.stop().await;
    home.restore(&image);
    let iad = home.start();
    iad.wait_until_ready().await;
    wait_for_link_error(&iad, "this site has missed deletes").await;
    iad.put("own", "1").await;
    iad.stop().await;

    sites.fra[0].run(["cluster", "remove", "--site", "iad", "--yes"]);
    let mut reset = kvs();
    reset.args(["cluster", "rejoin", "--yes"]).arg(home.write_config()).current_dir(home.folder());
    assert!(reset.output().unwrap().status.success());
    let iad = [home.start()];
    all_linked(&fra, &iad).await;
    home.run(["cluster", "merge"]);
    fra[0].wait_for_value("own", "1").await;
    assert_eq!((iad[0].text("deleted").await, iad[0].text("last").await), (None, None));
}

#[tokio::test(flavor = "multi_thread")]
async fn no_node_of_a_restarted_site_is_ready_before_its_backlog_has_arrived() {
    // The backlog takes longer than a dead link is waited for.
    let line = Line { bytes_per_second: Some(200_000), ..Line::default() };
    let sites = TwoSites::<1, 2>::over(line, "");
    let (fra, iad) = sites.start().await;
    for node in iad {
        node.stop().await;
    }
    put_random(&fra, "missed", &mut Seed::choose().part(0)).await;
    let records = fra[0].status().await.unwrap().records;
    let iad = sites.iad.each_ref().map(Home::start);
    let has_all = async |node: &Process| {
        node.wait_until_ready().await;
        assert_eq!(node.status().await.unwrap().records, records);
    };
    tokio::join!(has_all(&iad[0]), has_all(&iad[1]));
}
