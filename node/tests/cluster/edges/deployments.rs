//! Deployments arrive at edges whole, and the hub lists the edges that have confirmed them.

use std::fs;
use std::time::Duration;

use kvs_client::{BatchItem, Client, DeploymentRequest, EdgeDelivery};
use kvs_load::proxy::{Line, Proxy};
use tokio::time::timeout;

use super::losses::{back_up, restore};
use super::{
    AUTH, Hub, SHOP, administrator, invite, start_edge, until_error, until_mirrored, until_value,
};
use crate::support::{Disk, DiskFault, Home, Site, all_ready, http, json, wait};

const PREFIX: &str = "catalog";

async fn deploy(hub: &Client, id: &str, items: Vec<BatchItem>) {
    let previous = hub.delivery(PREFIX, None, false).await.unwrap().current;
    let request = DeploymentRequest { id: id.to_owned(), previous, items, ..Default::default() };
    hub.deploy(PREFIX, &request).await.unwrap();
}

fn put(key: &str, text: &str) -> BatchItem {
    BatchItem::put(format!("{PREFIX}/{key}"), json(text))
}

/// Waits until the delivery of the current deployment lists these edges, each with its last confirmation.
async fn until_confirmed(hub: &Client, expected: &[(&str, Option<&str>)]) -> Vec<EdgeDelivery> {
    let listed = async || {
        let delivery =
            hub.delivery(PREFIX, None, false).await.map_err(|error| error.to_string())?;
        let edges = delivery.edges;
        assert!(edges.iter().all(|it| it.delivered == (it.confirmed == delivery.current)));
        let found = edges.iter().map(|edge| (edge.name.as_str(), edge.confirmed.as_deref()));
        if found.eq(expected.iter().copied()) { Ok(edges) } else { Err(format!("{edges:?}")) }
    };
    wait::until("the edges have confirmed", listed).await
}

fn has_reason(edge: &EdgeDelivery, words: &str) -> bool {
    edge.reason.as_ref().is_some_and(|reason| reason.contains(words))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deployment_of_many_answers_is_one_commit_at_an_edge_and_at_the_edge_below() {
    let mut hub = Hub::start("").await;
    let slow = Line { bytes_per_second: Some(1_000_000), ..Line::default() };
    hub.proxy = Proxy::start(vec![hub.home.address()], slow).unwrap();
    let items =
        |digit: &str| (0..12).map(|at| put(&format!("{at:02}"), &digit.repeat(90_000))).collect();
    deploy(&hub.root, "d-1", items("1")).await;
    let region = hub.site.home(2, &hub.invite(SHOP)).with_settings(AUTH);
    let _region = start_edge(&region).await;
    let till = start_edge(&hub.site.home(3, &invite(&region, "till --pull catalog"))).await;
    deploy(&hub.root, "d-2", items("2")).await;
    let arrives_whole = async |edge: Client| {
        let has_it = async |key| edge.get(key).await.unwrap().value.as_bytes()[0] == b'2';
        wait::until("the first key arrives", async || has_it("catalog/00").await).await;
        assert!(has_it("catalog/11").await, "the edge has half of the deployment");
    };
    tokio::join!(arrives_whole(administrator(&region)), arrives_whole(till.client()));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_that_is_far_behind_warns_and_marks_nothing_as_whole_until_it_has_caught_up() {
    let mut hub = Hub::start("").await;
    let slow = Line { bytes_per_second: Some(4_000_000), ..Line::default() };
    hub.proxy = Proxy::start(vec![hub.home.address()], slow).unwrap();
    let (home, edge) = hub.shop("").await;
    edge.stop().await;
    let large = "1".repeat(500_000);
    for at in 0..40 {
        hub.put(&format!("catalog/{at}"), &large).await;
    }
    let edge = home.start_ready().await;
    let status = until_error(&edge, "only a part of a deployment").await;
    hub.proxy.cut();
    assert!(status.events.iter().any(|event| event.text.contains("8 MiB")), "{status:?}");
    for (prefix, whole) in [("catalog/a", false), ("state", true)] {
        let request = http().get(format!("{}/kv/{prefix}/_changes?after=start", edge.url()));
        let request = request.header("accept", "text/event-stream").header("prefer", "settle=1");
        let (mut stream, mut text) = (request.send().await.unwrap(), String::new());
        while !text.contains("\"whole\":") {
            text += str::from_utf8(&stream.chunk().await.unwrap().unwrap()).unwrap();
        }
        assert!(text.contains(&format!("\"whole\":{whole}")), "{text}");
        for wait in ["", "&wait=1s"] {
            let url = format!("{}/kv/{prefix}/_changes?after=start{wait}", edge.url());
            let page = http().get(url).header("prefer", "settle=1").send().await.unwrap();
            let page = page.text().await.unwrap();
            assert!(page.contains(&format!("\"whole\":{whole}")), "{wait}: {page}");
        }
    }
    // No key of this stream changes, and neither its patience nor its next keep-alive may be what ends its wait.
    let request = http().get(format!("{}/kv/catalog/a/_changes?after=start", edge.url()));
    let request = request.header("accept", "text/event-stream").header("prefer", "settle=9999");
    let (mut stream, mut text) = (request.send().await.unwrap(), String::new());
    hub.proxy.repair();
    until_mirrored(&edge.client()).await;
    let settled = async {
        while !text.contains("\"whole\":true") {
            text += str::from_utf8(&stream.chunk().await.unwrap().unwrap()).unwrap();
        }
    };
    timeout(Duration::from_secs(3), settled).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_held_change_does_not_wait_a_round_trip_for_each_page_of_other_keys() {
    let mut hub = Hub::start("limits: {scan_keys: 100}\n").await;
    let far = Line { round_trip: Duration::from_millis(500), ..Line::default() };
    hub.proxy = Proxy::start(vec![hub.home.address()], far).unwrap();
    let (_home, edge) = hub.shop("").await;
    hub.proxy.cut();
    hub.put("catalog/a", "2").await;
    for batch in 0..15 {
        let other = |at| BatchItem::put(format!("other/{batch}/{at}"), json("1"));
        hub.root.batch((0..1_000).map(other).collect()).await.unwrap();
    }
    hub.proxy.repair();
    edge.wait_for_value("catalog/a", "2").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_with_a_full_disk_stays_whole_and_claims_no_write() {
    let hub = Hub::start("").await;
    deploy(&hub.root, "d-1", vec![put("a", "1"), put("b", "1")]).await;
    let home = hub.site.home(2, &hub.invite(SHOP));
    let disk = Disk::of(&home);
    let edge = start_edge(&disk.connect(&home)).await;
    disk.inject(DiskFault::Full);
    edge.wait_for_problem("disk-full").await;
    deploy(&hub.root, "d-2", vec![put("a", "2"), put("b", "2")]).await;
    until_error(&edge, "at the edge").await;
    assert_eq!(edge.text("catalog/a").await.unwrap(), "1");
    disk.heal();
    until_confirmed(&hub.root, &[("shop", Some("d-2"))]).await;
    let events = until_mirrored(&edge.client()).await.events;
    assert!(events.iter().all(|event| !event.text.contains("only a part")), "{events:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn confirmations_in_a_backup_do_not_count_at_the_restored_hub() {
    for settings in ["", "clustering_enabled: false\n"] {
        let mut hub = Hub::start(settings).await;
        let (_, edge) = hub.shop("").await;
        deploy(&hub.root, "d-1", vec![put("a", "2")]).await;
        until_confirmed(&hub.root, &[("shop", Some("d-1"))]).await;
        // A node without a cluster saves its first receipt at once, so at least that backup has it.
        let backup = back_up(&hub.home);
        deploy(&hub.root, "d-2", vec![put("a", "3")]).await;
        edge.wait_for_value("catalog/a", "3").await;
        hub.proxy.cut();
        hub.process.kill();
        restore(&backup, &hub.home);
        (hub.process, hub.root) = (hub.home.start_ready().await, administrator(&hub.home));
        until_confirmed(&hub.root, &[("shop", None)]).await;
        hub.proxy.repair();
        until_confirmed(&hub.root, &[("shop", Some("d-1"))]).await;
        assert_eq!(edge.text("catalog/a").await.unwrap(), "2");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn edges_confirm_even_what_changes_none_of_their_keys_and_silence_confirms_nothing() {
    for settings in ["", "clustering_enabled: false\n"] {
        let mut hub = Hub::start(settings).await;
        hub.invite("absent --pull catalog/a");
        hub.invite("other --pull promo");
        let _edge = start_edge(&hub.site.home(2, &hub.invite("shop --pull catalog/a"))).await;
        for (id, items) in
            [("d-1", vec![]), ("d-2", vec![put("b", "1")]), ("d-3", vec![put("a", "1")])]
        {
            deploy(&hub.root, id, items).await;
            let edges = until_confirmed(&hub.root, &[("absent", None), ("shop", Some(id))]).await;
            assert!(has_reason(&edges[0], "never connected") && edges[1].reason.is_none());
        }
        assert!(hub.root.delivery(PREFIX, Some("d-1"), false).await.unwrap().edges[1].delivered);

        hub.proxy.cut();
        hub.root.delete_user("absent").await.unwrap();
        deploy(&hub.root, "d-4", vec![put("a", "2")]).await;
        until_confirmed(&hub.root, &[("shop", Some("d-3"))]).await;
        // Whether or not the last confirmation was saved, the edge repeats what the hub lacks.
        hub.process.kill();
        hub.process = hub.home.start_ready().await;
        hub.proxy.repair();
        until_confirmed(&hub.root, &[("shop", Some("d-4"))]).await;
        hub.process.kill();
        hub.process = hub.home.start_ready().await;
        until_confirmed(&hub.root, &[("shop", Some("d-4"))]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_has_to_confirm_only_while_its_user_is_enabled() {
    let hub = Hub::start("").await;
    hub.invite(SHOP);
    deploy(&hub.root, "d-1", vec![put("a", "1")]).await;
    for (command, listed) in [("disable", 0), ("enable", 1)] {
        hub.run(&format!("user {command} shop"));
        assert_eq!(hub.root.delivery(PREFIX, None, false).await.unwrap().edges.len(), listed);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_machine_confirms_for_itself_and_an_emptied_one_has_confirmed_nothing() {
    let hub = Hub::start("").await;
    let invitation = hub.invite("cache --pull catalog --shared");
    let homes = [2, 3].map(|number| hub.site.home(number, &invitation));
    let (_first, second) = (start_edge(&homes[0]).await, start_edge(&homes[1]).await);
    deploy(&hub.root, "d-1", vec![put("a", "1")]).await;
    let edges = until_confirmed(&hub.root, &[("cache", Some("d-1")); 2]).await;
    assert_ne!(edges[0].machine, edges[1].machine);

    second.kill();
    fs::remove_dir_all(homes[1].data()).unwrap();
    hub.run("chmod cdwr-------- catalog");
    let second = homes[1].start_ready().await;
    until_error(&second, "mode").await;
    let edges = until_confirmed(&hub.root, &[("cache", Some("d-1")), ("cache", None)]).await;
    assert!(has_reason(&edges[1], "paused"), "{edges:?}");

    hub.run("chmod cdwr---r---r catalog");
    until_confirmed(&hub.root, &[("cache", Some("d-1")); 2]).await;
    assert_eq!(second.text("catalog/a").await.unwrap(), "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silent_machine_still_has_to_confirm_after_the_clock_of_the_hub_has_jumped() {
    let hub = Hub::start("").await;
    let invitation = hub.invite("cache --pull catalog --shared");
    let homes = [2, 3].map(|number| hub.site.home(number, &invitation));
    let (_first, second) = (start_edge(&homes[0]).await, start_edge(&homes[1]).await);
    deploy(&hub.root, "d-1", vec![put("a", "1")]).await;
    until_confirmed(&hub.root, &[("cache", Some("d-1")); 2]).await;
    second.kill();
    hub.clock.set(2 * 3_600_000);
    let root = administrator(&hub.home);
    deploy(&root, "d-2", vec![put("a", "2")]).await;
    until_confirmed(&root, &[("cache", Some("d-2")), ("cache", Some("d-1"))]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_is_silent_only_for_the_time_in_which_its_hub_has_run() {
    let hub = Hub::start("").await;
    hub.shop("").await.1.kill();
    let is_silent = || hub.home.run(["edge", "list"]).contains("silent");
    hub.process.stop().await;
    hub.clock.set(3_600_000);
    let _process = hub.home.start_ready().await;
    assert!(!is_silent());
    hub.clock.pass(2 * 3_600_000);
    assert!(is_silent());
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_of_the_hub_lists_an_edge_that_moves_between_them() {
    let site = Site::new();
    let homes = site.cluster::<2>(AUTH);
    let nodes = homes.each_ref().map(Home::start);
    all_ready(&nodes.each_ref()).await;
    nodes[0].wait_for_members(2).await;
    let roots = homes.each_ref().map(administrator);
    let proxies =
        homes.each_ref().map(|it| Proxy::start(vec![it.address()], Line::default()).unwrap());
    let [one, other] = proxies.each_ref().map(Proxy::address);
    let invitation = invite(&homes[0], &format!("{SHOP} --hub {one} --hub {other}"));
    let shop = Site::new();
    let home = shop.home(1, &invitation);
    let edge = start_edge(&home).await;
    for (away, id) in [(0, "d-1"), (1, "d-2")] {
        proxies[away].cut();
        deploy(&roots[away], id, vec![put("a", &away.to_string())]).await;
        for root in &roots {
            until_confirmed(root, &[("shop", Some(id))]).await;
        }
        assert_eq!(edge.text("catalog/a").await.unwrap(), away.to_string());
        proxies[away].repair();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clone_that_only_pulls_is_reported_and_does_not_confirm_for_its_original() {
    let hub = Hub::start("").await;
    let home = hub.site.home(2, &hub.invite("shop --pull catalog"));
    start_edge(&home).await.stop().await;
    let copy = home.copied("copy", hub.site.home(3, "").address());
    let (original, clone) = (start_edge(&home).await, start_edge(&copy).await);
    // A change makes both report, which they otherwise do every five minutes.
    for prefix in ["a", "b", "c"] {
        hub.put(prefix, "1").await;
        hub.run(&format!("edge update shop --add-pull {prefix}"));
        for edge in [&original, &clone] {
            until_value(&edge.client(), prefix, Some("1")).await;
        }
    }
    hub.until_listed(|edge| edge.error.as_ref().is_some_and(|it| it.contains("clones"))).await;
    original.stop().await;
    deploy(&hub.root, "d-1", vec![put("a", "1")]).await;
    clone.wait_for_value("catalog/a", "1").await;
    assert!(has_reason(&until_confirmed(&hub.root, &[("shop", None)]).await[0], "clones"));
    hub.clock.pass(12 * 60_000);
    until_confirmed(&hub.root, &[("shop", Some("d-1"))]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_that_went_back_to_a_snapshot_loses_its_confirmation_while_it_cannot_catch_up() {
    let hub = Hub::start("").await;
    let (home, edge) = hub.shop("").await;
    edge.stop().await;
    let (data, snapshot) = (home.data(), home.data().with_extension("snapshot"));
    assert!(
        std::process::Command::new("cp")
            .arg("-a")
            .args([&data, &snapshot])
            .status()
            .unwrap()
            .success()
    );
    let edge = home.start_ready().await;
    deploy(&hub.root, "d-1", vec![put("a", "2")]).await;
    until_confirmed(&hub.root, &[("shop", Some("d-1"))]).await;
    edge.stop().await;
    fs::remove_dir_all(&data).unwrap();
    fs::rename(&snapshot, &data).unwrap();

    hub.proxy.cut();
    let disk = Disk::of(&home);
    let edge = disk.connect(&home).start_ready().await;
    disk.inject(DiskFault::Full);
    edge.wait_for_problem("disk-full").await;
    hub.proxy.repair();
    until_confirmed(&hub.root, &[("shop", None)]).await;
    disk.heal();
    until_confirmed(&hub.root, &[("shop", Some("d-1"))]).await;
    edge.wait_for_value("catalog/a", "2").await;
}
