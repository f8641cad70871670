//! Copies of a site's disks, and seeds at another site.

use std::net::SocketAddr;

use kvs_client::ClusterStatus;

use super::{replicate, until_apart};
use crate::support::{
    Home, PORT, Process, Site, TwoSites, all_connected, all_linked, all_settled, json, problem,
    wait,
};

async fn reports_twin(node: &Process, code: &str) {
    node.wait_for_problem(code).await;
    // That may have been the report about another node.
    wait::until("`kvs_twin` is 1", async || node.metrics().await.contains("\nkvs_twin 1\n")).await;
    let problems = node.problems().await.unwrap();
    assert!(problems.iter().any(|one| one.code == code && one.node.is_none()), "{problems:?}");
}

async fn copy_is_kept_out<const N: usize>() {
    let (sites, drill) = (TwoSites::<2, N>::new(""), Site::new());
    let (fra, iad) = sites.start().await;
    fra[0].put("live", "1").await;
    for node in iad {
        node.wait_for_value("live", "1").await;
        node.stop().await;
    }
    let addresses = (1..).map(|number| SocketAddr::new(drill.ip(number), PORT));
    let seeds: Vec<String> = addresses.clone().take(N).map(|at| at.to_string()).collect();
    let copy = |(home, at): (&Home, SocketAddr)| {
        home.copied(&format!("copy{}", at.ip()), at)
            .with_settings(&format!("seed_nodes: {seeds:?}\n"))
    };
    let homes: Vec<Home> = sites.iad.iter().zip(addresses).map(copy).collect();
    let iad = sites.iad.each_ref().map(Home::start);
    all_settled(&fra, &iad).await;

    let copies: Vec<Process> = homes.iter().map(Home::start).collect();
    for (original, copy) in iad.iter().zip(&copies) {
        reports_twin(copy, "twin").await;
        reports_twin(original, "twin-elsewhere").await;
        copy.wait_until_ready().await;
        let written = copy.client().put("live", json("2")).await;
        assert_eq!(problem(written), Some((503, "twin".to_owned())));
    }
    for node in &fra {
        assert!(node.wait_for_problem("twin-elsewhere").await.cause.contains("iad"));
    }
    replicate(&fra, &iad, "1").await;
    assert_eq!(copies[0].text(&format!("from/{}", fra[0].address().ip())).await, None);

    drop(copies);
    for node in fra.iter().chain(&iad) {
        node.wait_for_no_problems().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn copies_of_the_disks_of_a_site_are_kept_out_and_reported() {
    copy_is_kept_out::<2>().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_a_site_of_one_node_is_kept_out_and_reported() {
    copy_is_kept_out::<1>().await;
}

fn with_wrong_seed(sites: &TwoSites<2, 2>) -> Home {
    let seeds = [&sites.iad[1], &sites.fra[0]].map(|home| home.address().to_string());
    sites.iad[0].with_settings(&format!("seed_nodes: {seeds:?}\n"))
}

async fn are_two_sites(fra: &[Process], iad: &[Process]) {
    let is_separate = |status: &ClusterStatus| {
        status.peers.iter().filter(|peer| peer.remote && peer.reachable).count() == 2
    };
    for node in fra.iter().chain(iad) {
        node.wait_for_status("two members at another site", is_separate).await;
    }
    replicate(fra, iad, "1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_seed_at_another_site_is_reported_and_ignored() {
    let sites = TwoSites::<2, 2>::new("");
    let (fra, [first, second]) = sites.start().await;
    first.stop().await;
    let iad = [with_wrong_seed(&sites).start(), second];
    let reported = iad[0].wait_for_problem("seed-at-other-site").await;
    assert!(reported.cause.contains(&fra[0].address().ip().to_string()), "{reported:?}");
    are_two_sites(&fra, &iad).await;
    for node in fra.iter().chain(&iad) {
        node.wait_for_members(2).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sites_that_have_met_directly_part_once_a_link_opens_and_do_not_meet_again() {
    let sites = TwoSites::<2, 2>::new("");
    let (fra, iad) = sites.start().await;
    for node in fra.into_iter().chain(iad) {
        node.stop().await;
    }
    sites.proxy.cut();
    let fra = sites.fra.each_ref().map(Home::start);
    let iad = [with_wrong_seed(&sites).start(), sites.iad[1].start()];
    all_connected(&fra.iter().chain(&iad).collect::<Vec<_>>()).await;
    sites.proxy.repair();
    are_two_sites(&fra, &iad).await;
    iad[0].wait_for_problem("seed-at-other-site").await;
    fra[0].wait_for_members(2).await;

    for node in fra.into_iter().chain(iad) {
        node.stop().await;
    }
    sites.proxy.cut();
    let (fra, iad) = (sites.fra.each_ref().map(Home::start), sites.iad.each_ref().map(Home::start));
    for node in fra.iter().chain(&iad) {
        node.wait_until_ready().await;
        node.wait_for_members(2).await;
    }
    until_apart(&iad).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_a_misspelt_site_stays_with_the_nodes_that_it_reaches() {
    let mut sites = TwoSites::<1, 2>::new("");
    sites.iad[1] = sites.iad[1].with_settings("site: aid\n");
    let (fra, iad) = (sites.fra.each_ref().map(Home::start), sites.iad.each_ref().map(Home::start));
    all_linked(&fra, &iad).await;
    replicate(&fra, &iad, "1").await;
    for node in &iad {
        let peers = node.status().await.unwrap().peers;
        assert_eq!(peers.iter().filter(|peer| !peer.remote && peer.reachable).count(), 1);
    }
}
