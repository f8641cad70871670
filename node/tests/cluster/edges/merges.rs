//! Changes of edges that two sides of a hub have made apart.

use super::losses::{back_up, restore};
use super::{AUTH, Hub, SHOP, invite, root_token};
use crate::support::{Home, Site, wait};

#[tokio::test(flavor = "multi_thread")]
async fn a_merge_narrows_edges_and_admits_new_ones_only_on_request() {
    let hub = Hub::start("").await;
    hub.invite("shop --pull catalog --pull prices");
    let earlier = back_up(&hub.home);
    hub.run("edge update shop --remove prices");
    hub.invite("kiosk --pull catalog");
    let created = hub.run("backup create");
    let later = hub.home.folder().join("later");
    std::fs::rename(hub.home.data().join("backups"), &later).unwrap();
    let later = later.join(created.split(':').next().unwrap());
    hub.process.stop().await;
    restore(&earlier, &hub.home);
    let node = hub.home.start_ready().await;
    node.wait_until_ready().await;

    let merge = ["cluster", "merge", later.to_str().unwrap()];
    let output = hub.home.attempt(merge);
    assert!(!output.status.success());
    assert!(String::from_utf8_lossy(&output.stdout).contains("withhold edge kiosk"), "{output:?}");
    let listed = hub.home.run(["edge", "list", "--json"]);
    assert!(!listed.contains("kiosk") && !listed.contains("prices"), "{listed}");
    hub.home.run(merge.into_iter().chain(["--allow-wider-access"]));
    assert!(hub.home.run(["edge", "list"]).contains("kiosk"));
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_changes_of_an_edge_are_a_conflict_that_shows_no_secret() {
    let site = Site::new();
    let homes = site.cluster::<2>(AUTH);
    let [first, second] = homes.each_ref().map(Home::start);
    root_token(&homes).await;
    first.wait_until_ready().await;
    second.wait_until_ready().await;
    invite(&homes[0], SHOP);
    wait::until("both have the edge", async || homes[1].run(["edge", "list"]).contains("shop"))
        .await;
    second.stop().await;
    homes[0].run("edge update shop --add-pull prices".split(' '));
    first.stop().await;
    let second = homes[1].start();
    second.wait_until_ready().await;
    homes[1].run("edge update shop --add-pull offers".split(' '));
    let _first = homes[0].start();
    let listed = wait::until("the conflict is listed", async || {
        let all = homes[1].run(["conflicts", "--json"]);
        all.lines().find(|line| line.contains("/api/edges/shop")).map(str::to_owned)
    })
    .await;
    assert!(
        listed.contains("prices") && listed.contains("offers") && !listed.contains("hash"),
        "{listed}"
    );
}
