//! An edge of two nodes, of which only one can use the hub.

use std::fs;

use super::{Hub, SHOP, until_error, until_mirrored, until_value};
use crate::support::{Site, all_connected};

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_a_damaged_token_loses_the_mirror_and_says_why() {
    let (hub, shop) = (Hub::start("").await, Site::new());
    // The second node would take the mirror over too early if it missed the first one for a moment.
    let patience = "seed_timeout: 1m\ngossip_interval: 1s\n";
    let [first, second] = shop.cluster(&(hub.invite(SHOP) + patience));
    let invitation = fs::read_to_string(hub.home.folder().join("invitation")).unwrap();
    let copy = first.folder().join("invitation");
    fs::write(&copy, &invitation).unwrap();
    let first = first
        .without_setting("edge_file")
        .with_settings(&format!("edge_file: {}\n", copy.display()));
    let (faulty, uninvited) = (first.start(), second.without_setting("edge_file").start());
    all_connected(&[&faulty, &uninvited]).await;
    until_mirrored(&faulty.client()).await;
    uninvited.stop().await;
    let healthy = second.start_ready().await;
    all_connected(&[&faulty, &healthy]).await;

    fs::write(&copy, invitation.replace(".ey", ".fy")).unwrap();
    until_error(&healthy, "the hub answers").await;
    healthy.put("state/a", "1").await;
    until_value(&hub.root, "state/a", Some("1")).await;
    until_error(&faulty, "could not take over").await;
    fs::write(&copy, invitation).unwrap();
    until_mirrored(&faulty.client()).await;
}
