//! A node whose disk keeps it from making progress gives up its roles, and returns when the fault ends.

use futures_util::future::join_all;
use kvs_client::Convergence;

use crate::support::{
    Disk, DiskFault, Home, Process, Site, TwoSites, all_connected, all_converged, all_linked,
    all_ready, gateway, json, problem, wait,
};

/// Gives each home a simulated disk.
pub(super) fn disks<const N: usize>(homes: &mut [Home; N]) -> [Disk; N] {
    homes.each_mut().map(|home| {
        let disk = Disk::of(home);
        *home = disk.connect(home);
        disk
    })
}

pub(super) async fn until_not_ready(node: &Process) {
    wait::until("the node is not ready", async || !node.client().readyz().await.unwrap()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lone_node_serves_reads_while_it_cannot_write_and_recovers() {
    let faults = [(DiskFault::ReadOnly, "disk-failing"), (DiskFault::Hung, "disk-hung")];
    join_all(faults.map(async |(fault, code)| {
        let home = Home::new("sync_interval: 1s\n");
        let disk = Disk::of(&home);
        let node = disk.connect(&home).start_ready().await;
        node.put("a", "1").await;
        disk.inject(fault);
        node.wait_for_problem(code).await;
        until_not_ready(&node).await;
        assert_eq!(
            problem(node.client().put("a", json("2")).await),
            Some((503, "not-ready".into()))
        );
        assert_eq!(node.text("a").await.unwrap(), "1");
        assert!(node.metrics().await.contains(code));
        disk.heal();
        node.wait_until_writable("b").await;
        node.wait_until_ready().await;
        assert_eq!(node.text("a").await.unwrap(), "1");
    }))
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_node_is_ready_only_while_no_other_has_space() {
    let site = Site::new();
    let mut homes = site.cluster::<2>("");
    let disks = disks(&mut homes);
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    first.put("old", "1").await;
    second.wait_for_value("old", "1").await;
    disks[1].inject(DiskFault::Full);
    until_not_ready(&second).await;
    first.put("new", "1").await;
    assert_eq!(second.client().health().await.unwrap().convergence, Some(Convergence::Converging));
    disks[0].inject(DiskFault::Full);
    all_ready(&[&second, &first]).await;
    first.delete("old").await;
    second.wait_for_absence("old").await;
    homes[0].run(["chmod", "cdwr--------", "new"]);
    let has_mode = async || {
        second
            .fetch("/kv/new/_metadata")
            .await
            .is_some_and(|body| String::from_utf8_lossy(&body).contains("cdwr--------"))
    };
    wait::until("the mode reaches the other full node", has_mode).await;
    disks.iter().for_each(Disk::heal);
    all_converged(&[&first, &second]).await;
}

/// The other site only reads, so nothing that it sends makes the link fail.
async fn replaces_its_gateway(
    site: &[Process; 2],
    disks: &[Disk; 2],
    far: &[Process; 1],
    fault: DiskFault,
) {
    let at = gateway(site).await;
    let (sick, healthy, key) = (&site[at], &site[1 - at], format!("{fault:?}"));
    disks[at].inject(fault);
    healthy.put(&key, "1").await;
    far[0].wait_for_value(&key, "1").await;
    until_not_ready(sick).await;
    let status = sick
        .wait_for_status("no log that arrives", |status| {
            status.peers.iter().all(|peer| peer.remote || peer.stream != "open")
        })
        .await;
    // For a few seconds, each new attempt to follow the log makes it count as arriving again.
    let shows_no_lag = async || !sick.metrics().await.contains("kvs_peer_versions_behind{");
    wait::until("the lag is unknown", shows_no_lag).await;
    assert_eq!(healthy.wait_for_problem("peer-disk").await.node, Some(status.node));
    disks[at].heal();
    all_linked(site, far).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_listening_gateway_with_a_full_or_hung_disk_is_replaced() {
    let mut sites = TwoSites::<2, 1>::new("");
    let disks = disks(&mut sites.fra);
    let (fra, iad) = sites.start().await;
    for fault in [DiskFault::Full, DiskFault::Hung] {
        replaces_its_gateway(&fra, &disks, &iad, fault).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dialling_gateway_whose_writes_fail_is_replaced() {
    let mut sites = TwoSites::<1, 2>::new("");
    let disks = disks(&mut sites.iad);
    let (fra, iad) = sites.start().await;
    for fault in [DiskFault::Exhausted, DiskFault::ReadOnly] {
        replaces_its_gateway(&iad, &disks, &fra, fault).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_a_slow_disk_stays_ready_and_reports_it() {
    let home = Home::new("");
    let disk = Disk::of(&home);
    let node = disk.connect(&home).start_ready().await;
    disk.inject(DiskFault::Slow);
    // Together, these take longer than a hung disk is tolerated.
    for _ in 0..36 {
        tokio::join!(node.put("a", "1"), async { assert!(node.client().readyz().await.unwrap()) });
    }
    node.wait_for_problem("disk-slow").await;
    disk.heal();
    node.wait_for_no_problems().await;
}
