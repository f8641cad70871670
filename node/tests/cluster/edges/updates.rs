//! The hub changes the prefixes, groups and addresses of its edges, and nobody touches their files.

use kvs_client::UserPatch;
use kvs_load::proxy::{Line, Proxy};

use super::{AUTH, Hub, start_edge, until_error, until_mirrored, until_status, until_value};
use crate::support::{json, problem, wait};

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_follows_new_and_wider_prefixes_and_keeps_them_without_its_hub() {
    let hub = Hub::start("").await;
    let (home, edge) = hub.shop("").await;
    hub.put("promo/eu/a", "1").await;
    hub.put("promo/us/a", "1").await;
    hub.run("edge invite shop --pull promo/eu --push state");
    until_value(&edge.client(), "promo/eu/a", Some("1")).await;

    let update = "edge update sh* --add-pull promo --add-push logs/{name}";
    for options in [" --dry-run", ""] {
        let shown = hub.run(&format!("{update}{options}"));
        assert!(shown.contains("-pull promo/eu, +pull promo, +push logs/shop"), "{shown}");
    }
    assert!(hub.run(update).contains("none"));
    hub.until_listed(|edge| edge.state == "ok" && edge.pull == ["promo"]).await;
    edge.put("logs/shop/a", "1").await;
    until_value(&hub.root, "logs/shop/a", Some("1")).await;

    edge.stop().await;
    hub.proxy.cut();
    let edge = home.start_ready().await;
    for key in ["promo/us/a", "catalog/a"] {
        assert_eq!(edge.text(key).await.unwrap(), "1");
    }
    hub.run("edge update shop --add-pull later");
    let listed = hub.run("edge list s* --outdated --state updating --prefix later/x");
    assert!(listed.contains(env!("CARGO_PKG_VERSION")) && listed.contains(" promo "), "{listed}");
    for filter in ["x*", "--state ok", "--release 0.2", "--prefix catalog"] {
        assert_eq!(hub.run(&format!("edge list --json {filter}")), "", "{filter}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_update_that_is_invalid_for_one_edge_changes_none() {
    let hub = Hub::start("").await;
    hub.run("edge invite a --pull catalog");
    hub.run("edge invite b --push state");
    let before = hub.run("edge list --json");
    for (options, cause) in [
        ("* --add-push logs", "the edge a pushes logs"),
        ("* --add-pull state", "b: the prefixes state and state overlap"),
        ("* --remove state", "b: an edge needs 1 to 20"),
        ("a --remove catalog/eu", "the mirrored prefix is catalog"),
        ("a --add-push logs/{Name}", "the only placeholder"),
        ("c* --add-pull x", "no edge matches"),
    ] {
        let refusal = hub.refusal(&format!("edge update {options}"));
        assert!(refusal.contains(cause), "{refusal}");
    }
    assert_eq!(hub.run("edge list --json"), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn local_keys_are_neither_deleted_nor_uploaded_until_the_edge_joins_again() {
    let hub = Hub::start("").await;
    let (_, edge) = hub.shop("").await;
    edge.put("private/a", "1").await;
    edge.put("promo/own", "1").await;
    hub.run("edge update shop --add-push private --add-pull promo");
    until_error(&edge, "would upload keys that are local").await;
    edge.put("state/a", "2").await;
    until_value(&hub.root, "state/a", Some("2")).await;
    assert_eq!(hub.root.get("private/a").await.unwrap_err().status(), Some(404));
    hub.until_listed(|edge| edge.state == "failing" && edge.is_outdated).await;

    hub.invite("shop --pull catalog --pull promo --push state --push private");
    until_value(&hub.root, "private/a", Some("1")).await;
    until_error(&edge, "promo: it is not pulled").await;
    assert_eq!(edge.text("promo/own").await.unwrap(), "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pushed_prefix_goes_to_the_hub_only_after_its_last_writes() {
    let hub = Hub::start("").await;
    let (_, edge) = hub.shop("").await;
    hub.proxy.cut();
    edge.put("state/b", "2").await;
    hub.run("edge update shop --remove state --add-pull state");
    assert_eq!(
        problem(hub.root.put("state/a", json("3")).await),
        Some((403, "mirrored".to_owned()))
    );
    hub.proxy.repair();
    hub.put("state/a", "3").await;
    assert_eq!(hub.run("get state/b"), "2\n");
    until_value(&edge.client(), "state/a", Some("3")).await;

    // On the way back, the edge's copies are outdated.
    hub.proxy.cut();
    hub.put("state/a", "4").await;
    hub.run("edge update shop --remove state --add-push state");
    hub.proxy.repair();
    until_value(&edge.client(), "state/a", Some("4")).await;
    hub.until_listed(|edge| edge.state == "ok").await;
    assert_eq!(hub.run("get state/a"), "4\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_to_a_prefix_that_an_invitation_takes_away_stay_pending() {
    let hub = Hub::start("").await;
    let (_, edge) = hub.shop("").await;
    until_mirrored(&edge.client()).await;
    hub.proxy.cut();
    edge.put("state/b", "2").await;
    hub.run("edge invite shop --pull catalog");
    hub.put("state/a", "99").await;
    hub.proxy.repair();
    let advice = "edge update shop --remove state --add-push state";
    assert!(until_error(&edge, advice).await.pending_writes > 0);
    hub.run(advice);
    until_value(&hub.root, "state/b", Some("2")).await;
    until_mirrored(&edge.client()).await;
    assert_eq!(edge.text("state/a").await.unwrap(), "99", "the hub owned it meanwhile");
}

#[tokio::test(flavor = "multi_thread")]
async fn scopes_that_a_person_has_removed_stay_removed() {
    let hub = Hub::start("").await;
    let (_, edge) = hub.shop("").await;
    let patch = UserPatch { scopes: Some(vec!["read:catalog".to_owned()]), ..UserPatch::default() };
    hub.root.update_user("shop", &patch).await.unwrap();
    edge.put("state/a", "2").await;
    hub.run("edge invite shop");
    hub.run("edge update shop --remove state");
    until_error(&edge, "no longer assigned").await;
    assert_eq!(hub.run("get state/a"), "1\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_pulls_no_prefix_that_its_own_edges_push() {
    let hub = Hub::start("").await;
    let home = hub.site.home(2, &hub.invite("region --pull catalog")).with_settings(AUTH);
    let _region = start_edge(&home).await;
    home.run("edge invite till --push tills/1".split(' '));
    hub.run("edge update region --add-pull tills");
    hub.until_listed(|edge| {
        edge.error.iter().any(|error| error.contains("an edge of this store pushes"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_keeps_its_address_until_the_new_one_leads_to_its_hub() {
    let (hub, other) = tokio::join!(Hub::start(""), Hub::start(""));
    let (home, edge) = hub.shop("").await;
    hub.run(&format!("edge update * --hub {},{}", hub.proxy.address(), other.proxy.address()));
    until_error(&edge, "the new ones do not work yet").await;
    hub.put("catalog/a", "2").await;
    edge.wait_for_value("catalog/a", "2").await;

    let new = Proxy::start(vec![hub.home.address()], Line::default()).unwrap();
    new.cut();
    hub.run(&format!("edge update * --hub {}", new.address()));
    until_error(&edge, &new.address().to_string()).await;
    edge.stop().await;
    hub.proxy.cut();
    new.repair();
    let edge = start_edge(&home).await;
    let url = format!("http://{}", new.address());
    until_status(&edge.client(), |status| status.hub == [url.as_str()]).await;
    hub.until_listed(|edge| edge.state == "ok" && edge.hub == [url.as_str()]).await;
    assert!(hub.run("edge invite shop").contains(&url));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_that_moves_to_another_group_gets_the_keys_of_that_one() {
    let hub = Hub::start("").await;
    for group in ["north", "south"] {
        hub.run(&format!("group create {group}"));
        hub.put(&format!("catalog/{group}/a"), "1").await;
        hub.run(&format!("chown root:{group} catalog/{group}"));
        hub.run(&format!("chmod cdwr---r---- catalog/{group}"));
    }
    let home = hub.site.home(2, &hub.invite("shop --pull catalog"));
    hub.run("group add north shop");
    let edge = start_edge(&home).await;
    assert_eq!(edge.text("catalog/north/a").await.unwrap(), "1");
    hub.run("group remove north shop");
    hub.run("group add south shop");
    let has_moved = async || {
        edge.text("catalog/north/a").await.is_none() && edge.text("catalog/south/a").await.is_some()
    };
    wait::until("the edge has only the keys of its group", has_moved).await;
}
