//! The last two members, or sites, leave at the same time.

use crate::support::{DEADLINE, Home, Process, Site, TwoSites, all_connected};

/// Runs `kvs cluster remove` at two nodes at once. Exactly one must succeed, and the other node must keep all data.
async fn one_stays(homes: [&Home; 2], nodes: [&Process; 2], removed: [String; 2]) {
    nodes[0].put("first", "1").await;
    nodes[1].put("second", "2").await;
    let [first, second] = [0, 1].map(|at| {
        let (home, removed) = (homes[at].clone(), removed[at].clone());
        kvs_system::task::spawn_blocking(move || {
            home.attempt(["cluster", "remove", &removed, "--yes"])
        })
    });
    let both = async { [first.await.unwrap(), second.await.unwrap()] };
    let outputs = tokio::time::timeout(DEADLINE, both).await.unwrap();
    assert_ne!(outputs[0].status.success(), outputs[1].status.success(), "{outputs:?}");
    let stays = nodes[usize::from(outputs[0].status.success())];
    assert!(stays.get("first").await.is_some() && stays.get("second").await.is_some());
    stays.put("later", "3").await;
    stays.wait_until_ready().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_of_the_last_two_members_stays_if_both_leave() {
    let site = Site::new();
    let homes = site.cluster::<2>("");
    let nodes = homes.each_ref().map(Home::start);
    all_connected(&nodes.each_ref()).await;
    let names = [nodes[0].status().await.unwrap().name, nodes[1].status().await.unwrap().name];
    one_stays(homes.each_ref(), nodes.each_ref(), names).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_of_the_last_two_sites_stays_if_both_leave() {
    let sites = TwoSites::<1, 1>::new("");
    let ([fra], [iad]) = sites.start().await;
    let removed = ["--site=fra", "--site=iad"].map(str::to_owned);
    one_stays([&sites.fra[0], &sites.iad[0]], [&fra, &iad], removed).await;
}
