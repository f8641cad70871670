//! Nodes of a hub and of its edge whose disks are full.

use super::{AUTH, SHOP, administrator, invite, root_token, until_mirrored, until_value};
use crate::cluster::disks::{disks, until_not_ready};
use crate::support::{DiskFault, Home, Site, all_connected, all_ready, json};

#[tokio::test(flavor = "multi_thread")]
async fn mirroring_goes_on_while_disks_of_both_stores_are_full_in_turn() {
    let (center, shop) = (Site::new(), Site::new());
    let mut hub_homes = center.cluster::<2>(AUTH);
    let hub_disks = disks(&mut hub_homes);
    let hubs = hub_homes.each_ref().map(Home::start);
    for node in &hubs {
        node.wait_until_ready().await;
        node.wait_for_members(2).await;
    }
    root_token(&hub_homes).await;
    let mut homes = shop.cluster::<2>(&invite(&hub_homes[0], SHOP));
    let edge_disks = disks(&mut homes);
    let edges = homes.each_ref().map(Home::start);
    for (sick, healthy) in [(0, 1), (1, 0)] {
        all_ready(&hubs.each_ref()).await;
        all_connected(&edges.each_ref()).await;
        until_mirrored(&edges[healthy].client()).await;
        for (disks, nodes) in [(&hub_disks, &hubs), (&edge_disks, &edges)] {
            disks[sick].inject(DiskFault::Full);
            until_not_ready(&nodes[sick]).await;
        }
        let (root, text) = (administrator(&hub_homes[healthy]), sick.to_string());
        root.put("catalog/a", json(&text)).await.unwrap();
        edges[healthy].put("state/a", &text).await;
        edges[healthy].wait_for_value("catalog/a", &text).await;
        until_value(&root, "state/a", Some(&text)).await;
        hub_disks[sick].heal();
        edge_disks[sick].heal();
    }
}
