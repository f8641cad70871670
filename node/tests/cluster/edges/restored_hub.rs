//! The hub loses writes that its edge has pulled or pushed.

use serde_json::Value;

use super::losses::{back_up, restore, take_backup};
use super::privacy::reader;
use super::{Hub, administrator, start_edge, until_mirrored, until_value};
use crate::support::{Home, Process};

/// Each with its key and the value that lost, which can be read by its version.
fn conflicts(edge: &Home) -> Vec<String> {
    let describe = |line: &str| {
        let conflict: Value = serde_json::from_str(line).unwrap();
        let [key, version] =
            [&conflict["key"], &conflict["lost"]["uuid"]].map(|it| it.as_str().unwrap());
        format!("{key} {}", edge.run(["get", key, "--revision", version]).trim())
    };
    let mut listed: Vec<_> = edge.run(["conflicts", "--json"]).lines().map(describe).collect();
    listed.sort();
    listed
}

async fn write_later(hub: &Hub, edge: &Process) {
    for key in ["catalog/a", "catalog/new"] {
        hub.put(key, "2").await;
        edge.wait_for_value(key, "2").await;
    }
}

async fn until_given_up(hub: &Hub, home: &Home, edge: &Process) {
    edge.wait_for_value("catalog/a", "1").await;
    edge.wait_for_absence("catalog/new").await;
    assert_eq!(conflicts(home), ["catalog/a 2", "catalog/new 2"]);
    hub.until_listed(|edge| edge.events.iter().any(|it| it.text.contains("`kvs conflicts`"))).await;
    let problems = hub.root.health().await.unwrap().problems.unwrap();
    let found = problems.iter().find(|one| one.code == "edges-keep-lost-values");
    assert!(found.is_some_and(|one| one.cause.ends_with(": shop")), "{problems:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_keeps_what_a_backup_of_its_hub_lacks_as_conflicts() {
    let mut hub = Hub::start("").await;
    let (home, edge) = hub.shop("").await;
    let backup = back_up(&hub.home);
    write_later(&hub, &edge).await;
    hub.process.kill();
    restore(&backup, &hub.home);
    (hub.process, hub.root) = (hub.home.start_ready().await, administrator(&hub.home));
    until_given_up(&hub, &home, &edge).await;

    // After new metadata, the edge asks again for its deleted keys, of which the hub knows nothing.
    until_mirrored(&edge.client()).await;
    hub.run("chmod cdwr---r---r catalog");
    for text in ["3", "4"] {
        hub.put("catalog/a", text).await;
        edge.wait_for_value("catalog/a", text).await;
    }
    edge.stop().await;
    let _edge = start_edge(&home).await;
    assert_eq!(conflicts(&home), ["catalog/a 2", "catalog/new 2"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_keeps_what_a_snapshot_of_its_hub_lacks_as_conflicts() {
    let mut hub = Hub::start("").await;
    let (home, edge) = hub.shop("").await;
    hub.process.stop().await;
    let snapshot = hub.home.copied("snapshot", hub.home.address());
    (hub.process, hub.root) = (hub.home.start_ready().await, administrator(&hub.home));
    write_later(&hub, &edge).await;
    edge.stop().await;
    hub.process.stop().await;
    hub.home.restore(&snapshot);
    (hub.process, hub.root) = (hub.home.start_ready().await, administrator(&hub.home));
    until_given_up(&hub, &home, &start_edge(&home).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_keeps_a_rotated_password_at_the_edge_and_a_pushed_copy_private() {
    let mut hub = Hub::start("").await;
    let (home, edge) = hub.shop("").await;
    let display = reader(&hub.home, &hub.process);
    hub.run("backup create");
    hub.put("catalog/a", "2").await;
    hub.run("erase catalog/a --keep-current --yes");
    edge.wait_for_value("catalog/a", "2").await;
    home.run("chmod cdwr-------- state".split(' '));
    until_value(&display, "state/a", None).await;
    edge.stop().await;
    hub.process.stop().await;

    restore(&take_backup(&hub.home), &hub.home);
    (hub.process, hub.root) = (hub.home.start_ready().await, administrator(&hub.home));
    until_value(&hub.root, "state/a", Some("1")).await;
    assert_eq!(display.get("state/a").await.unwrap_err().status(), Some(404));
    let edge = start_edge(&home).await;
    hub.put("catalog/b", "1").await;
    edge.wait_for_value("catalog/b", "1").await;
    assert_eq!(edge.text("catalog/a").await.as_deref(), Some("2"));
    assert_eq!(conflicts(&home), [""; 0]);
}
