//! What clients can rely on at each site, with and without a link.

use std::time::Duration;

use kvs_client::{ChangesOptions, Client, NewToken, PageOptions, RotateKeys};
use kvs_load::proxy::Line;
use tokio::time::timeout;

use super::until_apart;
use crate::cluster::accounts::{AUTH, root_token};
use crate::cluster::consul;
use crate::support::{
    DEADLINE, Home, Process, TwoSites, all_converged, gateway, json, problem, wait,
};

/// Long enough for a client to reach the other site before its write.
const DISTANT: Line = Line { round_trip: Duration::from_millis(200), bytes_per_second: None };

#[tokio::test(flavor = "multi_thread")]
async fn a_write_for_two_sites_is_at_the_far_gateway_when_it_is_acknowledged() {
    let sites = TwoSites::<2, 2>::over(DISTANT, "");
    let (fra, iad) = sites.start().await;
    for (near, far) in [(&fra, &iad), (&iad, &fra)] {
        let far = &far[gateway(far).await];
        for node in near {
            for client in [node.client().with_sites(2), node.client().with_acks("3")] {
                let written = client.put("a", json("1")).await.unwrap();
                assert_eq!(far.get("a").await.unwrap().uuid, written.uuid);
            }
        }
    }
    let refused = fra[0].client().with_sites(3).put("b", json("1")).await;
    assert_eq!(problem(refused), Some((503, "too-few-sites".to_owned())));
    let refused = fra[0].client().with_acks("4").put("b", json("1")).await;
    assert_eq!(problem(refused), Some((503, "too-few-nodes".to_owned())));
}

#[tokio::test(flavor = "multi_thread")]
async fn in_a_partition_only_writes_that_ask_for_another_site_fail() {
    let sites = TwoSites::<2, 2>::new("");
    let (fra, iad) = sites.start().await;
    sites.proxy.black_hole();
    let late = fra[0]
        .client()
        .with_sites(2)
        .with_session_wait(1)
        .put("late", json("1"))
        .await
        .unwrap_err();
    assert_eq!(late.status(), Some(202));
    assert!(late.to_string().contains("at 1 of the sites"), "{late}");
    sites.proxy.cut();
    for site in [&fra, &iad] {
        until_apart(site).await;
        for acks in ["2", "majority", "all"] {
            site[0].client().with_acks(acks).put("a", json("1")).await.unwrap();
        }
        let refused = site[0].client().with_sites(2).put("b", json("1")).await;
        assert_eq!(problem(refused), Some((503, "too-few-sites".to_owned())));
        assert_eq!(site[0].text("b").await, None);
    }
    assert!(fra[0].client().drain().await.unwrap().flushed);
    sites.proxy.repair();
    let client = iad[0].client().with_sites(2);
    wait::until("the other site confirms again", async || client.put("b", json("1")).await).await;
    iad[0].wait_for_value("late", "1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_follows_its_client_to_another_site_and_survives_a_partition_at_its_own() {
    let sites = TwoSites::<2, 2>::over(DISTANT, "");
    let (fra, iad) = sites.start().await;
    let first = fra[0].client();
    let at = |node: &Process| node.client().with_session_of(&first).with_strict_session();
    let mut written = first.put("a", json("1")).await.unwrap();
    for node in [&iad[0], &fra[1], &iad[1], &fra[0], &fra[1]] {
        assert_eq!(at(node).get("a").await.unwrap().uuid, written.uuid);
        written = at(node).put("a", json("1")).await.unwrap();
    }
    sites.proxy.cut();
    until_apart(&fra).await;
    let written = at(&fra[0]).put("a", json("2")).await.unwrap();
    assert_eq!(at(&fra[1]).get("a").await.unwrap().uuid, written.uuid);
    let refused = at(&iad[0]).with_session_wait(0).get("a").await;
    assert_eq!(problem(refused), Some((503, "session-behind".to_owned())));
    sites.proxy.repair();
    for node in &iad {
        let read = wait::until("the session is served", async || at(node).get("a").await).await;
        assert_eq!(read.uuid, written.uuid);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cursor_of_one_site_continues_at_another_and_misses_no_write_of_a_partition() {
    let sites = TwoSites::<1, 2>::new("");
    let ([fra], iad) = sites.start().await;
    let changes = async |node: &Process, after| {
        let options = ChangesOptions {
            page: PageOptions { limit: None, after },
            ..ChangesOptions::default()
        };
        node.client().changes("", &options).await.unwrap().items
    };
    sites.proxy.cut();
    until_apart(&iad).await;
    iad[0].put("earlier", "1").await;
    fra.put("read", "1").await;
    let cursor = changes(&fra, None).await.pop().unwrap().cursor;
    fra.put("later", "1").await;
    sites.proxy.repair();
    all_converged(&[&fra, &iad[0], &iad[1]]).await;
    for node in &iad {
        let changes = changes(node, Some(cursor.clone())).await;
        for key in ["earlier", "later"] {
            assert!(changes.iter().any(|change| change.key == key), "{key} in {changes:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_are_valid_at_every_site_and_a_new_key_signs_only_once_all_have_it() {
    let sites = TwoSites::<1, 2>::new(AUTH);
    let fra = sites.fra[0].start();
    let iad = sites.iad.each_ref().map(Home::start);
    let root_token = root_token(&sites.fra).await;
    let client = |node: &Process, token: &str| Client::new(&node.url(), Some(token)).unwrap();
    let root = client(&fra, &root_token);
    for node in &iad {
        node.wait_until_ready().await;
        wait::until("the first key arrives", async || client(node, &root_token).whoami().await)
            .await;
    }
    let valid_token = async || {
        let created = root.create_token(&NewToken::default()).await.unwrap();
        for node in &iad {
            client(node, &created.token).whoami().await.unwrap();
        }
        created
    };
    sites.proxy.cut();
    let key = root.rotate_keys(RotateKeys::default()).await.unwrap().kid;
    let old = valid_token().await;
    assert_ne!(old.about.kid, key);
    root.revoke_token(old.about.id).await.unwrap();
    sites.proxy.repair();
    wait::until("the new key signs", async || valid_token().await.about.kid == key).await;
    for node in &iad {
        let is_refused = async || {
            client(node, &old.token).whoami().await.is_err_and(|error| error.status() == Some(401))
        };
        wait::until("the token is revoked", is_refused).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn blocking_queries_of_consul_reach_their_final_index_in_a_partition() {
    let sites = TwoSites::<2, 1>::new("");
    let (fra, iad) = sites.start().await;
    let index = async |node, known: u64| {
        consul::index(&consul::get(node, &format!("a?recurse&index={known}")).await)
    };
    assert_eq!(consul::put(&iad[0], "a/1", "far").await, 200);
    all_converged(&[&fra[0], &fra[1], &iad[0]]).await;
    let mut known = index(&iad[0], 0).await;
    assert_eq!(index(&fra[0], 0).await, known);
    sites.proxy.cut();
    assert_eq!(consul::put(&fra[1], "a/2", "near").await, 200);
    let last = index(&fra[1], 0).await;
    assert_ne!(last, known);
    while known != last {
        known = timeout(DEADLINE, index(&fra[0], known)).await.unwrap();
    }
}
