//! A cluster in format 3 is partitioned during its upgrade. The upgraded side switches to format 4, while a member of the last
//! release on the other side goes on writing format 3.

use kvs_core::Format;

use super::{found, until_format};
use crate::support::{
    Home, PartitionedSite, Process, TwoSites, all_converged, all_ready, last_release, wait,
};

const PRIVATE: &str = "cdwr--------";
const FOR_GROUP: &str = "cdwr---r----";
const PUBLIC: &str = "cdwr---r---r";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, iproute2, iptables, and the program of the last release in KVS_RELEASED"]
async fn a_member_that_is_cut_off_during_the_upgrade_converges_in_format_4() {
    let site = PartitionedSite::new("");
    upgrade_apart(&site.homes, || site.network.isolate(3), || site.network.heal()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the program of the last release in KVS_RELEASED"]
async fn a_site_that_is_cut_off_during_the_upgrade_converges_in_format_4() {
    let sites = TwoSites::<2, 1>::new("");
    let ([first, second], [third]) = (sites.fra.clone(), sites.iad.clone());
    upgrade_apart(&[first, second, third], || sites.proxy.cut(), || sites.proxy.repair()).await;
}

/// `cut` separates the last of the homes from the others.
async fn upgrade_apart(homes: &[Home; 3], cut: impl FnOnce(), heal: impl FnOnce()) {
    let earlier = homes.each_ref().map(|home| home.with_program(&last_release()));
    let [first, second, third] = found(&earlier, Format::Three).await;
    for folder in ["untouched", "near", "far", "both"] {
        for key in ["kept", "changed", "deleted"] {
            first.put(&format!("{folder}/{key}"), "1").await;
        }
        homes[0].run(["chmod", FOR_GROUP, folder]);
    }
    all_converged(&[&first, &second, &third]).await;

    cut();
    let first = restart(first, &homes[0]).await;
    let second = restart(second, &homes[1]).await;
    until_format(&[&first, &second], Format::Four).await;
    change(&first, &homes[0], "near", "2").await;
    homes[1].run(["chmod", PUBLIC, "both"]);
    second.put("both/changed", "2").await;
    change(&third, &homes[2], "far", "3").await;
    change(&third, &homes[2], "both", "3").await;
    assert_eq!(third.status().await.unwrap().format, Format::Three.number());

    heal();
    check(&[&first, &second, &third]).await;
    let third = restart(third, &homes[2]).await;
    check(&[&first, &second, &third]).await;
}

async fn restart(node: Process, home: &Home) -> Process {
    node.stop().await;
    let node = home.start();
    node.wait_until_ready().await;
    node.wait_until_writable("up").await;
    node
}

/// Creates, changes and deletes a key in the folder, changes the mode of the folder, and gives the new key a mode of its own.
async fn change(node: &Process, home: &Home, folder: &str, text: &str) {
    for key in ["new", "changed"] {
        node.put(&format!("{folder}/{key}"), text).await;
    }
    node.delete(&format!("{folder}/deleted")).await;
    home.run(["chmod", PRIVATE, folder]);
    home.run(["chmod", FOR_GROUP, &format!("{folder}/new")]);
}

async fn check(nodes: &[&Process]) {
    all_ready(nodes).await;
    until_format(nodes, Format::Four).await;
    all_converged(nodes).await;
    let mut expected = vec![
        ("untouched/kept".to_owned(), Some("1"), FOR_GROUP),
        ("untouched/changed".to_owned(), Some("1"), FOR_GROUP),
        ("untouched/deleted".to_owned(), Some("1"), FOR_GROUP),
    ];
    // In `both`, the later writes win, although they have the earlier format.
    for (folder, text) in [("near", "2"), ("far", "3"), ("both", "3")] {
        expected.extend([
            (format!("{folder}/kept"), Some("1"), PRIVATE),
            (format!("{folder}/changed"), Some(text), PRIVATE),
            (format!("{folder}/deleted"), None, PRIVATE),
            (format!("{folder}/new"), Some(text), FOR_GROUP),
        ]);
    }
    for node in nodes {
        for (key, text, mode) in &expected {
            let at = format!("{key} at {}", node.address());
            assert_eq!(node.text(key).await.as_deref(), *text, "{at}");
            let read = async || node.client().metadata(key).await;
            assert_eq!(wait::until(&at, read).await.mode.text, *mode, "{at}");
        }
    }
}
