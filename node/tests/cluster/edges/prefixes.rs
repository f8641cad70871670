//! An edge gets an invitation with other pulled prefixes, and nobody runs a command there.

use std::fs;

use kvs_client::Client;
use kvs_edge::status::CopyState;
use kvs_testing::releases;

use super::{Hub, start_edge, until_error, until_mirrored, until_status, until_value};
use crate::support::{Disk, DiskFault, Home, Process, Scene, problem, wait};

const NARROW: &str = "cache --pull config/web --pull flags";
const WIDE: &str = "cache --pull config";
/// The values of `flags/a`, one after the other.
const FLAGS: [&str; 2] = [r#""flag-old""#, r#""flag-new""#];

/// A time at which an edge had the last value of `flags/a`, and the version of that value.
#[derive(Clone, Copy)]
struct Past(u64, uuid::Uuid);

/// An edge of [`NARROW`] that has both values of `flags/a` in its history.
async fn mirrored(hub: &Hub, home: &Home) -> (Process, Past) {
    for key in ["config/web/a", "config/api/a"] {
        hub.put(key, "1").await;
    }
    let edge = start_edge(home).await;
    for text in FLAGS {
        hub.put("flags/a", text).await;
        edge.wait_for_value("flags/a", text).await;
    }
    let past = Past(edge.status().await.unwrap().now, edge.get("flags/a").await.unwrap().uuid);
    (edge, past)
}

/// The reads that return a value of `flags/a`.
async fn leaks(edge: &Process, Past(time, version): Past) -> Vec<String> {
    let paths = [
        "/kv/flags/a".to_owned(),
        format!("/kv/flags/a?revision={version}"),
        format!("/kv/flags/a?at={time}"),
        format!("/kv/_tree?at={time}&skip_unknown"),
        "/kv/_changes?after=start&values=true".to_owned(),
        "/v1/kv/flags/a?raw".to_owned(),
    ];
    let mut found = Vec::new();
    for path in paths {
        let body = edge.fetch(&path).await.unwrap_or_default();
        if String::from_utf8_lossy(&body).contains("flag-") {
            found.push(path);
        }
    }
    found
}

async fn until_not_copied(edge: &Process, key: &str) {
    let expected = Some((503, "not-copied".to_owned()));
    let is_refused = async || problem(edge.client().get(key).await) == expected;
    wait::until(&format!("reads of {key} are refused"), is_refused).await;
}

async fn until_pulled(edge: &Client, prefixes: &[&str]) {
    until_status(edge, |status| {
        status.error.is_none() && status.prefixes.iter().map(|at| &at.prefix).eq(prefixes)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shared_edge_follows_its_prefixes_and_keeps_the_keys_of_its_clients() {
    let hub = Hub::start("").await;
    let home = hub.site.home(2, &hub.invite(&format!("{NARROW} --shared")));
    let (edge, past) = mirrored(&hub, &home).await;
    assert_eq!(leaks(&edge, past).await.len(), 6, "{:?}", leaks(&edge, past).await);
    edge.put("own", "1").await;

    hub.proxy.cut();
    hub.invite(&format!("{WIDE} --shared"));
    until_value(&edge.client(), "flags/a", None).await;
    assert_eq!(edge.text("config/web/a").await.unwrap(), "1");
    assert!(edge.fetch("/kv/config/web/_tree").await.is_some());
    let missing = problem(edge.client().get("config/api/a").await);
    assert_eq!(missing, Some((503, "not-copied".to_owned())));
    assert!(edge.client().readyz().await.unwrap());

    hub.proxy.repair();
    hub.put("config/web/a", "2").await;
    until_pulled(&edge.client(), &["config"]).await;
    edge.wait_for_value("config/web/a", "2").await;
    assert_eq!(edge.text("config/api/a").await.unwrap(), "1");
    assert_eq!(leaks(&edge, past).await, [""; 0]);

    edge.put("flags/own", "1").await;
    hub.invite("cache --pull config/web --shared");
    until_value(&edge.client(), "config/api/a", None).await;
    edge.kill();
    fs::write(hub.home.folder().join("invitation"), "").unwrap();
    let edge = home.start_ready().await;
    until_error(&edge, "cannot use the invitation").await;
    edge.wait_until_ready().await;
    for (key, text) in [("config/web/a", "2"), ("own", "1"), ("flags/own", "1")] {
        assert_eq!(edge.text(key).await.as_deref(), Some(text), "{key}");
    }
    assert_eq!(leaks(&edge, past).await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_of_a_client_does_not_make_a_new_prefix_of_a_shared_edge_look_empty() {
    let hub = Hub::start("").await;
    let home = hub.site.home(2, &hub.invite(&format!("{NARROW} --shared")));
    let (edge, _) = mirrored(&hub, &home).await;
    edge.put("config/api/own", "1").await;
    hub.invite(&format!("{WIDE} --shared"));
    until_error(&edge, "move or delete them").await;
    until_not_copied(&edge, "config/api/a").await;
    assert!(edge.fetch("/kv/config/api/a/_tree").await.is_none());
    for key in ["config/api/own", "config/web/a"] {
        assert_eq!(edge.text(key).await.as_deref(), Some("1"), "{key}");
    }

    assert!(home.run(["ls", "config/api"]).contains("own"));
    home.run(["mv", "config/api/own", "own"]);
    until_value(&edge.client(), "config/api/a", Some("1")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shared_edge_that_cannot_delete_a_dropped_prefix_does_not_serve_it() {
    let hub = Hub::start("").await;
    let home = hub.site.home(2, &hub.invite(&format!("{NARROW} --shared")));
    let disk = Disk::of(&home);
    let (edge, past) = mirrored(&hub, &disk.connect(&home)).await;
    disk.inject(DiskFault::Exhausted);
    hub.invite("cache --pull config/web --shared");
    until_not_copied(&edge, "flags/a").await;
    assert_eq!(leaks(&edge, past).await, [""; 0]);
    assert_eq!(edge.text("config/web/a").await.unwrap(), "1");
    disk.heal();
    until_pulled(&edge.client(), &["config/web"]).await;
    until_value(&edge.client(), "flags/a", None).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_that_is_not_shared_widens_a_prefix_and_keeps_a_dropped_one() {
    let hub = Hub::start("").await;
    let (edge, past) = mirrored(&hub, &hub.site.home(2, &hub.invite(NARROW))).await;
    hub.invite(WIDE);
    until_pulled(&edge.client(), &["config"]).await;
    assert_eq!(edge.text("config/api/a").await.unwrap(), "1");
    assert_eq!(leaks(&edge, past).await.len(), 6);
}

/// In the scene, each edge has mirrored [`NARROW`], has a key of its own, and has stopped pulling when it got [`WIDE`].
#[tokio::test(flavor = "multi_thread")]
async fn an_upgrade_from_release_0_2_heals_an_edge_that_took_its_copies_for_its_own_keys() {
    let hub = Hub::of_scene(Scene::of(&releases::folder("0.2.0-5841705"), "widened-edges")).await;
    hub.put("config/web/a", "2").await;
    for (number, is_shared, own) in [(2, true, "own"), (3, true, "config/own"), (4, false, "own")] {
        let home = hub.recorded_edge(number);
        let past = fs::read(home.folder().join("past.json")).unwrap();
        let (time, version) = serde_json::from_slice(&past).unwrap();
        hub.proxy.cut();
        let edge = home.start_ready().await;
        if is_shared {
            until_value(&edge.client(), "flags/a", None).await;
        }
        until_error(&edge, "/api/mirror").await;
        until_not_copied(&edge, "config/api/a").await;
        assert!(edge.fetch("/kv/config/web/_tree").await.is_some());
        hub.proxy.repair();
        until_value(&edge.client(), own, Some("1")).await;
        if own.starts_with("config") {
            let status = until_error(&edge, "move or delete them").await;
            assert_eq!(status.prefixes[0].state, CopyState::Occupied);
            edge.wait_for_value("config/web/a", "2").await;
            edge.delete(own).await;
        }
        until_mirrored(&edge.client()).await;
        edge.wait_for_value("config/web/a", "2").await;
        assert_eq!(edge.text("config/api/a").await.unwrap(), "1");
        assert_eq!(leaks(&edge, Past(time, version)).await.is_empty(), is_shared);
    }
}
