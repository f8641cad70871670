//! The life of a fleet that is made from one image and one enrolment file, and is run from its hub alone.

use std::fs;

use futures_util::future::join_all;
use kvs_edge::status::Edge;
use kvs_load::proxy::{Line, Proxy};

use super::authorities::{new_authority, restart_with};
use super::losses::{back_up, restore};
use super::{AUTH, Hub, administrator, enrolment, until_value};
use crate::support::{Home, Process, json, text, wait};

const EDGES: u8 = 20;
const OFFLINE: usize = 5;

async fn until_all_follow(hub: &Hub, count: usize) {
    let have_followed = async || {
        let mut edges: Vec<Edge> = hub.root.list_route("api/edges").await.unwrap_or_default();
        let following = edges.extract_if(.., |edge| edge.state == "ok").count();
        if following == count { Ok(()) } else { Err(format!("{following}, and not {edges:?}")) }
    };
    wait::until("the edges have followed", have_followed).await;
}

async fn devices(hub: &Hub, file: &str) -> Vec<Home> {
    let image = hub.site.home(2, AUTH);
    image.start_ready().await.stop().await;
    let device = |number| {
        let name = format!("shop-{number}");
        let copy = image.copied(&name, (hub.site.ip(10 + number), 8080).into());
        copy.without_setting("node_id").with_settings(&format!("node_id: {name}\n{file}"))
    };
    (0..EDGES).map(device).collect()
}

async fn write_everywhere(homes: &[Home], name: &str) {
    for (number, home) in homes.iter().enumerate() {
        let (edge, key) = (administrator(home), format!("shops/shop-{number}/{name}"));
        wait::until("the edge accepts a write", async || edge.put(&key, json("1")).await).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn twenty_edges_follow_a_new_prefix_address_authority_and_key_and_a_restored_hub() {
    let hub = Hub::start("").await;
    let (old, new, ca) = (new_authority(&hub), new_authority(&hub), hub.site.path("ca.pem"));
    let hub = restart_with(hub, &old).await;
    hub.put("catalog/a", "1").await;
    fs::write(&ca, &old.0).unwrap();
    let route = |proxy: &Proxy| format!("--hub https://{} --hub-ca {}", proxy.address(), text(&ca));
    let file = enrolment::create(&hub, &format!("--uses {EDGES} {}", route(&hub.proxy)));
    let homes = devices(&hub, &file).await;
    let mut edges: Vec<Process> = homes.iter().map(Home::start).collect();
    until_all_follow(&hub, homes.len()).await;
    write_everywhere(&homes, "first").await;

    let online = homes.len() - OFFLINE;
    join_all(edges.drain(online..).map(Process::stop)).await;
    hub.put("promo/a", "1").await;
    hub.run("edge update shop-* --add-pull promo");
    let backup = back_up(&hub.home);
    let moved = Proxy::start(vec![hub.home.address()], Line::default()).unwrap();
    fs::write(&ca, format!("{}{}", old.0, new.0)).unwrap();
    hub.run(&format!("edge update shop-* {}", route(&moved)));
    hub.run("token rotate-key --revoke-old");
    until_all_follow(&hub, online).await;
    assert_eq!(hub.run("edge list --outdated --json").lines().count(), OFFLINE);
    edges.extend(homes[online..].iter().map(Home::start));
    until_all_follow(&hub, homes.len()).await;
    write_everywhere(&homes, "second").await;

    // The backup has the old address, the old authority, and none of the keys that have signed the edges' tokens.
    join_all(edges.drain(online..).map(Process::stop)).await;
    hub.proxy.cut();
    let mut hub = restart_with(hub, &new).await;
    hub.put("catalog/lost", "1").await;
    until_value(&administrator(&homes[0]), "catalog/lost", Some("1")).await;
    hub.process.kill();
    restore(&backup, &hub.home);
    hub.process = hub.home.start();
    hub.put("promo/a", "2").await;
    hub.run("token rotate-key --revoke-old");
    edges.extend(homes[online..].iter().map(Home::start));

    for (number, home) in homes.iter().enumerate() {
        for (key, text) in
            [("promo/a", Some("2")), ("catalog/a", Some("1")), ("catalog/lost", None)]
        {
            until_value(&administrator(home), key, text).await;
        }
        for name in ["first", "second"] {
            until_value(&hub.root, &format!("shops/shop-{number}/{name}"), Some("1")).await;
        }
    }
    until_all_follow(&hub, homes.len()).await;
}
