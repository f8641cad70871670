//! Links that are refused with their reason, and erase nothing.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpStream};

use super::{replicate, until_apart, wait_for_link_error};
use crate::support::{
    Home, LINK_PORT, PEER_PORT, PORT, Process, Site, TwoSites, all_linked, kvs, wait,
};

async fn assert_apart(fra: &Process, iad: &Process) {
    for (node, own, other) in [(fra, "fra", "iad"), (iad, "iad", "fra")] {
        assert!(node.get(own).await.is_some() && node.get(other).await.is_none(), "{own}");
        node.put("later", "1").await;
    }
}

/// Takes the steps of the manual, after which both sites have the writes of both.
/// Returns the node that joined.
async fn join_again(fra: &[Process], [iad]: [Process; 1], home: &Home) -> [Process; 1] {
    iad.stop().await;
    let mut reset = kvs();
    reset
        .args(["cluster", "rejoin", "config.yaml", "--yes"])
        .current_dir(home.folder())
        .env("HOME", home.folder());
    assert!(reset.output().unwrap().status.success());
    let iad = [home.start_ready().await];
    iad[0].wait_for_value("fra", "1").await;
    home.run(["cluster", "merge"]);
    fra[0].wait_for_value("iad", "1").await;
    replicate(fra, &iad, "1").await;
    iad
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_address_is_explained_until_it_is_corrected() {
    let (sites, elsewhere) = (TwoSites::<1, 1>::new(""), Site::new());
    let foreign = elsewhere.home(1, "site: ams\n").start_ready().await;
    let fra = [sites.fra[0].start_ready().await];
    let (there, here) = (fra[0].address().ip(), sites.iad[0].address().ip());
    let cases = [
        (format!("{}:{LINK_PORT}", elsewhere.ip(2)), "connection refused"),
        // No name server is asked for a name with an empty label.
        (format!("fra..invalid:{LINK_PORT}"), "the name cannot be resolved"),
        (format!("{there}:{PORT}"), "a client port or some other server"),
        (format!("{there}:{PEER_PORT}"), "this is the peer port"),
        (format!("{here}:{LINK_PORT}"), "a node of this node's own site"),
        (format!("{}:{LINK_PORT}", elsewhere.ip(1)), "it belongs to another cluster"),
    ];
    let links = cases.each_ref().map(|(address, _)| address);
    let iad = [sites.iad[0].with_settings(&format!("links: {links:?}\n")).start()];
    for (address, reason) in &cases {
        let text = format!("no link to {address}: {reason}");
        iad[0]
            .wait_for_status(&text, |status| status.waiting.iter().any(|all| all.contains(&text)))
            .await;
    }
    foreign.logs(["refused on the link port", "another cluster file"]).await;
    assert!(foreign.status().await.unwrap().peers.is_empty());

    sites.iad[0].write_config();
    all_linked(&fra, &iad).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_links_creates_no_cluster_file() {
    let site = Site::new();
    let home = site.home(1, &format!("site: iad\nlinks: ['{}:{LINK_PORT}']\n", site.ip(2)));
    let (code, log) = home.failed_start().await;
    assert!(code == Some(1) && log.contains("`links`, but no cluster file"), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn health_checks_of_the_link_port_are_not_logged() {
    let site = Site::new();
    let node = site.home(1, "site: fra\n").start_ready().await;
    for request in ["", "GET /health HTTP/1.1\r\n\r\n"] {
        let mut check = TcpStream::connect((site.ip(1), LINK_PORT)).unwrap();
        check.write_all(request.as_bytes()).unwrap();
        let _closed = check.shutdown(Shutdown::Write).and(check.read_to_end(&mut Vec::new()));
    }
    let log = node.stop().await;
    assert!(!log.contains("refused") && !log.contains("caller"), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_site_that_was_founded_apart_keeps_its_data_until_it_is_asked_to_join() {
    let sites = TwoSites::<1, 1>::new("");
    let (fra, iad) = ([sites.fra[0].start()], [sites.iad[0].without_setting("links").start()]);
    fra[0].wait_until_writable("fra").await;
    iad[0].wait_until_writable("iad").await;
    sites.iad[0].write_config();
    wait_for_link_error(&iad[0], "founded").await;
    wait_for_link_error(&fra[0], "founded").await;
    assert_apart(&fra[0], &iad[0]).await;
    join_again(&fra, iad, &sites.iad[0]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_joined_a_forgotten_site_unnoticed_keeps_its_writes_for_a_merge() {
    let sites = TwoSites::<1, 2>::new("");
    let (fra, known) = ([sites.fra[0].start()], [sites.iad[0].start()]);
    all_linked(&fra, &known).await;
    sites.proxy.cut();
    let unknown = [sites.iad[1].start_ready().await];
    drop(known);
    until_apart(&fra).await;
    fra[0].client().forget_site("iad").await.unwrap();
    fra[0].put("fra", "1").await;
    unknown[0].put("iad", "1").await;
    let client = unknown[0].client();
    client.get("iad").await.unwrap();
    let moved = fra[0].client().with_session_of(&client);
    assert_eq!(moved.get("iad").await.unwrap_err().status(), Some(404));
    let id = unknown[0].status().await.unwrap().node.to_string();
    let lost = moved.take_lost_members();
    assert!(lost.as_ref().is_some_and(|lost| lost.contains(&id[..13])), "{lost:?}");
    sites.proxy.repair();
    wait_for_link_error(&unknown[0], "this site was removed from the cluster").await;
    assert_apart(&fra[0], &unknown[0]).await;
    join_again(&fra, unknown, &sites.iad[1]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_write_that_arrived_from_a_forgotten_site_stays_deleted_when_that_is_merged() {
    let sites = TwoSites::<1, 1>::new("tombstone_retention: 1s\n");
    let (fra, iad) = sites.start().await;
    iad[0].put("last", "1").await;
    fra[0].wait_for_value("last", "1").await;
    sites.proxy.cut();
    until_apart(&fra).await;
    iad[0].put("iad", "1").await;
    fra[0].put("fra", "1").await;
    fra[0].delete("last").await;
    fra[0].client().forget_site("iad").await.unwrap();
    let now = fra[0].status().await.unwrap().now;
    fra[0].wait_for_status("the purge", |status| status.horizon > now).await;
    sites.proxy.repair();
    join_again(&fra, iad, &sites.iad[0]).await;
    assert_eq!(fra[0].text("last").await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forgotten_site_keeps_its_data_until_it_is_asked_to_join() {
    let sites = TwoSites::<1, 1>::new("");
    let (fra, iad) = sites.start().await;
    sites.proxy.cut();
    wait::until("the site is forgotten", async || {
        let output = kvs()
            .args(["cluster", "remove", "--site", "iad", "--yes", "--server", &fra[0].url()])
            .output();
        output.as_ref().unwrap().status.success().then_some(()).ok_or_else(|| format!("{output:?}"))
    })
    .await;
    fra[0].put("fra", "1").await;
    iad[0].put("iad", "1").await;
    sites.proxy.repair();
    wait_for_link_error(&iad[0], "this site was removed from the cluster").await;
    assert_apart(&fra[0], &iad[0]).await;
    join_again(&fra, iad, &sites.iad[0]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_site_that_forgot_the_other_has_its_writes_in_the_backup_and_in_no_rescue_file() {
    let sites = TwoSites::<1, 1>::new("");
    let (fra, iad) = sites.start().await;
    sites.proxy.cut();
    for (site, own, other) in [(&fra, "fra", "iad"), (&iad, "iad", "fra")] {
        until_apart(site).await;
        site[0].client().forget_site(other).await.unwrap();
        site[0].put(own, "1").await;
    }
    let now = iad[0].status().await.unwrap().now;
    iad[0].wait_for_status("its watermark", |status| status.held > now).await;
    iad[0].put("last", "1").await;
    sites.proxy.repair();
    let [iad] = join_again(&fra, iad, &sites.iad[0]).await;
    iad.logs(["no rescue file is written"]).await;
    fra[0].wait_for_value("last", "1").await;
    assert_eq!(sites.iad[0].rescue_files().len(), 0);
}
