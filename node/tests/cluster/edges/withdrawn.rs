//! The hub hides a key that an edge has copied.

use kvs_client::Client;
use kvs_edge::invitation::Invitation;
use kvs_edge::message::{Changes, Follow, Request, Response};
use kvs_edge::status::EdgeStatus;
use reqwest::Method;

use super::{AUTH, Hub, invite, start_edge, until_status};
use crate::support::{Process, http, json, wait};

const KEY: &str = "catalog/cost";
const SHOP: &str = "shop --pull catalog";
const PRIVATE: [&str; 3] = ["chmod", "cdwr--------", KEY];

/// A time at which an edge had a value, and the version of that value.
#[derive(Clone, Copy)]
struct Past(u64, uuid::Uuid);

async fn copy(hub: &Hub, edge: &Process, text: &str) -> Past {
    hub.put(KEY, text).await;
    edge.wait_for_value(KEY, text).await;
    let stored = edge.get(KEY).await.unwrap();
    Past(stored.timestamp, stored.uuid)
}

/// How many of five reads show that version.
async fn reads(edge: &Process, Past(time, version): Past) -> usize {
    let mut count = 0;
    for path in [
        format!("/kv/{KEY}/_history"),
        format!("/kv/{KEY}?revision={version}"),
        format!("/kv/{KEY}?at={time}"),
        format!("/kv/_tree?at={time}&skip_unknown"),
        "/kv/_recent".to_owned(),
    ] {
        let body = edge.fetch(&path).await.unwrap_or_default();
        count += usize::from(String::from_utf8_lossy(&body).contains(&version.to_string()));
    }
    count
}

async fn write_back(edge: &Process, Past(time, version): Past) {
    let post = |path: &str| http().post(format!("{}/kv/{path}", edge.url()));
    let restore = post(&format!("{KEY}/_restore")).header("content-type", "application/json");
    let restore = restore.body(format!(r#"{{"uuid": "{version}"}}"#));
    assert_eq!(restore.send().await.unwrap().status(), 404);
    assert_eq!(post(&format!("catalog/_rollback?to={time}")).send().await.unwrap().status(), 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn hidden_values_stay_hidden_when_their_key_returns_and_its_prefix_is_dropped() {
    let hub = Hub::start("").await;
    let home = hub.site.home(2, &hub.invite(SHOP)).with_settings("revisions: 10\n");
    let edge = start_edge(&home).await;
    let (first, second) = (copy(&hub, &edge, "1").await, copy(&hub, &edge, "2").await);
    assert_eq!(reads(&edge, first).await, 5);
    edge.stop().await;
    hub.home.run(PRIVATE);
    let edge = start_edge(&home).await;
    assert_eq!((reads(&edge, first).await, reads(&edge, second).await), (0, 0));

    hub.put(KEY, "3").await;
    hub.home.run(["chmod", "cdwr-------r", KEY]);
    let public = copy(&hub, &edge, "3").await;
    copy(&hub, &edge, "4").await;
    hub.invite("shop --pull other");
    let is_dropped = |status: &EdgeStatus| status.prefixes[0].prefix == "other";
    until_status(&edge.client(), |status| is_dropped(status) && status.error.is_none()).await;
    assert_eq!((reads(&edge, second).await, reads(&edge, public).await), (0, 5));
    write_back(&edge, second).await;
    assert_eq!(edge.text(KEY).await.unwrap(), "4");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_key_keeps_its_history_until_the_hub_hides_it() {
    let hub = Hub::start("").await;
    let edge = start_edge(&hub.site.home(2, &hub.invite(SHOP))).await;
    let past = copy(&hub, &edge, "1").await;
    hub.root.delete(KEY).await.unwrap();
    edge.wait_for_absence(KEY).await;
    assert_eq!(reads(&edge, past).await, 5);
    hub.home.run(PRIVATE);
    wait::until("the history is hidden", async || reads(&edge, past).await == 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_hides_from_its_own_edges_what_its_hub_hides() {
    let hub = Hub::start("").await;
    let home = hub.site.home(2, &hub.invite(SHOP)).with_settings(AUTH);
    let region = start_edge(&home).await;
    let till = start_edge(&hub.site.home(3, &invite(&home, "till --pull catalog"))).await;
    let past = copy(&hub, &till, "1").await;
    region.stop().await;
    hub.home.run(PRIVATE);
    let _region = start_edge(&home).await;
    till.wait_for_absence(KEY).await;
    assert_eq!(reads(&till, past).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_key_loses_its_history_if_the_hub_has_hidden_it_while_the_edge_was_off() {
    let hub = Hub::start("").await;
    let home = hub.site.home(2, &hub.invite(SHOP));
    let mut edge = start_edge(&home).await;
    let past = copy(&hub, &edge, "1").await;
    hub.root.delete(KEY).await.unwrap();
    edge.wait_for_absence(KEY).await;
    for (mode, expected) in [("cdwr---r---r", 5), ("cdwr--------", 0)] {
        edge.stop().await;
        hub.home.run(["chmod", mode, KEY]);
        edge = start_edge(&home).await;
        assert_eq!(reads(&edge, past).await, expected, "{mode}");
    }
}

async fn changes_after(edge: &Client, after: Option<String>) -> Changes {
    let follow = Follow { prefixes: vec!["catalog".to_owned()], after, ..Follow::default() };
    let answer = edge.call_route(Method::POST, "api/mirror", &Request::Changes(follow)).await;
    let Ok(Response::Changes(changes)) = answer else { panic!("{answer:?}") };
    changes
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_is_told_to_compare_if_a_new_owner_hides_a_key_but_not_for_other_hidden_writes() {
    let hub = Hub::start("").await;
    let token = Invitation::parse(&hub.run(&format!("edge invite {SHOP}"))).unwrap().token;
    hub.run("user update shop --scope read:catalog --scope write:catalog");
    let edge = Client::new(&hub.process.url(), token.as_deref()).unwrap();
    for name in ["quiet", "busy"] {
        edge.put(&format!("catalog/own/{name}"), json("0")).await.unwrap();
    }
    hub.run("chmod cdwr-------- catalog/own");
    hub.put("catalog/own/foreign", "0").await;
    // With eight writes, the history no longer has the earlier owner.
    for (name, writes, is_taken) in
        [("foreign", 8, false), ("new", 2, false), ("quiet", 1, true), ("busy", 8, true)]
    {
        let key = format!("catalog/own/{name}");
        let cursor = changes_after(&edge, None).await.cursor;
        if is_taken {
            edge.get(&key).await.unwrap();
            hub.root.delete(&key).await.unwrap();
        }
        for number in 1..=writes {
            hub.put(&key, &number.to_string()).await;
        }
        let changes = changes_after(&edge, Some(cursor)).await;
        assert_eq!(changes.metadata, is_taken.then_some("catalog").as_slice(), "{name}");
        assert_eq!(changes.entries, []);
    }
}
