//! The copies of private keys, at an edge and at its hub.

use kvs_client::Client;
use reqwest::Method;
use serde_json::{Value, json};

use super::{AUTH, Hub, SHOP, administrator, invite, start_edge, until_mirrored, until_value};
use crate::support::{Home, Process, wait};

const PIN: &str = "catalog/secrets/pin";
const SECRET_FOR_SHOP: [&str; 5] = [
    "group create tills",
    "group add tills shop",
    "chown root:tills catalog/secrets",
    "chmod cdwr---r---- catalog/secrets",
    "put catalog/secrets/pin 7",
];

fn run_all(home: &Home, lines: &[&str]) {
    for line in lines {
        home.run(line.split(' '));
    }
}

/// The user `display`, who has the scopes to read and write all keys.
pub(super) fn reader(home: &Home, node: &Process) -> Client {
    home.run("user create display --scope read --scope write".split(' '));
    let token = home.run("token create --user display".split(' '));
    Client::new(&node.url(), Some(token.trim())).unwrap()
}

async fn has_history(client: &Client, key: &str) -> bool {
    let path = format!("kv/{key}/_history");
    match client.call_route::<Value>(Method::GET, &path, &()).await {
        Ok(history) => history["items"].as_array().is_some_and(|items| !items.is_empty()),
        Err(error) if error.status() == Some(404) => false,
        Err(error) => panic!("{error}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_private_key_is_copied_only_for_administrators_and_a_group_of_the_same_name() {
    let hub = Hub::start("").await;
    let home = hub.site.home(2, &hub.invite(SHOP)).with_settings(AUTH);
    run_all(&hub.home, &SECRET_FOR_SHOP);
    hub.run("put catalog/tea 1");
    let edge = start_edge(&home).await;
    run_all(
        &home,
        &["chmod cdwr-------- state/wages", "put state/wages/ann 3", "put state/stock 2"],
    );
    until_value(&hub.root, "state/wages/ann", Some("3")).await;
    let (at_hub, at_edge) = (reader(&hub.home, &hub.process), reader(&home, &edge));
    until_value(&at_hub, "state/stock", Some("2")).await;
    until_value(&at_edge, "catalog/tea", Some("1")).await;
    assert_eq!(at_hub.get("state/wages/ann").await.unwrap_err().status(), Some(404));
    assert_eq!(at_edge.get(PIN).await.unwrap_err().status(), Some(404));
    for (client, key) in [(&at_edge, "catalog/secrets/later"), (&at_hub, "state/later")] {
        let (path, open) = (format!("kv/{key}/_metadata"), json!({"mode": "cdwr---r---r"}));
        let opening = client.call_route::<Value>(Method::PUT, &path, &open).await;
        assert!(matches!(opening.unwrap_err().status(), Some(403 | 404)), "{key}");
    }
    hub.until_listed(|edge| edge.events.iter().any(|it| it.text.contains("group add tills"))).await;

    run_all(&home, &["group create tills", "group add tills display"]);
    until_value(&at_edge, PIN, Some("7")).await;

    // An edge of this edge passes the privacy on.
    let lower = hub.site.home(3, &invite(&home, "till --pull catalog")).with_settings(AUTH);
    home.run("group add tills till".split(' '));
    let till = start_edge(&lower).await;
    until_value(&administrator(&lower), PIN, Some("7")).await;
    assert_eq!(reader(&lower, &till).get(PIN).await.unwrap_err().status(), Some(404));

    hub.run("cp state/wages/ann archive/ann");
    assert_eq!(at_hub.get("archive/ann").await.unwrap_err().status(), Some(404));
    // Further metadata below a mode inherits it, and does not undo it.
    hub.run("chmod cdwr---r---r state/wages");
    hub.run("chown root state/wages/ann");
    home.run("chown root state/wages/bob".split(' '));
    home.run("put state/wages/bob 4".split(' '));
    until_value(&at_hub, "state/wages/bob", Some("4")).await;
    until_value(&at_hub, "state/wages/ann", Some("3")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn copies_and_their_past_follow_a_later_mode_above_the_mirrored_prefixes() {
    let hub = Hub::start("").await;
    let invitation = hub.invite("shop --pull catalog/north --push state/north");
    let home = hub.site.home(2, &invitation).with_settings(AUTH);
    run_all(&hub.home, &["group create tills", "group add tills shop", "chown root:tills catalog"]);
    let edge = start_edge(&home).await;
    let (at_hub, at_edge) = (reader(&hub.home, &hub.process), reader(&home, &edge));
    let sides = [(&hub.home, &at_edge, "catalog"), (&home, &at_hub, "state")];
    for (owner, other, top) in sides {
        let [kept, deleted] = ["kept", "deleted"].map(|name| format!("{top}/north/{name}"));
        for key in [&kept, &deleted] {
            owner.run(["put", key, "1"]);
            until_value(other, key, Some("1")).await;
        }
        owner.run(["rm", &deleted]);
        until_value(other, &deleted, None).await;
        assert!(has_history(other, &deleted).await);
        // The edge checks its deleted keys after a new assignment, which must not put off the next check.
        hub.run(&format!("edge update shop --add-pull more/{top}"));
        hub.put(&format!("more/{top}/a"), "1").await;
        until_value(&at_edge, &format!("more/{top}/a"), Some("1")).await;

        owner.run(["chmod", "cdwr---r----", top]);
        until_value(other, &kept, None).await;
        wait::until("the past is private", async || !has_history(other, &deleted).await).await;
        assert!(!has_history(other, &kept).await);
    }

    // A start compares at once, whereas a second change of modes would take up to a minute.
    until_mirrored(&administrator(&home)).await;
    edge.stop().await;
    hub.run("chmod cdwr---r---r catalog");
    let _edge = start_edge(&home).await;
    until_value(&at_edge, "catalog/north/kept", Some("1")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shared_edge_fails_until_its_anonymous_readers_may_read_its_private_keys() {
    let hub = Hub::start("").await;
    let home = hub.site.home(2, &hub.invite("shop --pull catalog --shared"));
    let home = home.with_settings(AUTH).with_settings("allow_anonymous_read: true\n");
    run_all(&hub.home, &SECRET_FOR_SHOP);
    let edge = start_edge(&home).await;
    assert_eq!(edge.client().get(PIN).await.unwrap_err().status(), Some(404));
    hub.until_listed(|edge| edge.error.iter().any(|it| it.contains("sharePrivateKeys"))).await;
    edge.stop().await;

    let edge = start_edge(&home.with_settings("share_private_copies: true\n")).await;
    until_value(&edge.client(), PIN, Some("7")).await;
    hub.until_listed(|edge| edge.state == "ok").await;
}
