//! A hub or an edge is restored, replaced or cloned: nothing is deleted by mistake, and the status says what happened.

use std::fs;
use std::path::{Path, PathBuf};

use kvs_client::Convergence;

use super::{
    Hub, SHOP, administrator, start_edge, until_error, until_mirrored, until_status, until_value,
};
use crate::cluster::backups;
use crate::support::{Home, Site, TestClock, all_connected, all_converged, wait};

pub(super) fn back_up(home: &Home) -> PathBuf {
    home.run(["backup", "create"]);
    take_backup(home)
}

/// Moves the only backup, the record of ended access and the cluster file out of the data directory.
pub(super) fn take_backup(home: &Home) -> PathBuf {
    let folder = home.folder().join("backups");
    fs::rename(home.data().join("backups"), &folder).unwrap();
    let names = ["cluster.kvs", "accounts.kvs"].map(|name| home.data().join(name));
    fs::copy(names.iter().find(|path| path.exists()).unwrap(), folder.join("cluster.kvs")).unwrap();
    let mut files = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    files.find(|path| path.extension().is_some_and(|end| end == "zst")).unwrap()
}

pub(super) fn restore(backup: &Path, home: &Home) {
    home.wipe();
    backups::restore(backup, home, Some(&backup.with_file_name("cluster.kvs")));
}

async fn until_event(hub: &Hub, words: &str) {
    hub.until_listed(|edge| edge.events.iter().any(|event| event.text.contains(words))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_hub_gets_pushed_keys_again_and_an_empty_one_changes_nothing() {
    let mut hub = Hub::start("sync_interval: 1s\n").await;
    let (_, edge) = hub.shop("").await;
    let backup = back_up(&hub.home);
    hub.put("catalog/a", "2").await;
    edge.put("state/b", "2").await;
    edge.delete("state/a").await;
    edge.wait_for_value("catalog/a", "2").await;
    until_value(&hub.root, "state/a", None).await;
    hub.process.kill();
    restore(&backup, &hub.home);
    (hub.process, hub.root) = (hub.home.start_ready().await, administrator(&hub.home));
    edge.wait_for_value("catalog/a", "1").await;
    until_value(&hub.root, "state/b", Some("2")).await;
    until_value(&hub.root, "state/a", None).await;
    until_event(&hub, "the hub was restored").await;
    hub.until_listed(|edge| edge.state == "ok" && edge.pending_writes == 0).await;

    // The cluster file stays.
    hub.process.kill();
    hub.home.wipe();
    fs::copy(backup.with_file_name("cluster.kvs"), hub.home.data().join("cluster.kvs")).unwrap();
    hub.process = hub.home.start_ready().await;
    hub.process.wait_until_ready().await;
    hub.invite(SHOP);
    assert_eq!(until_error(&edge, "another store").await.pending_writes, 2);
    assert_eq!(edge.text("catalog/a").await.unwrap(), "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_or_empty_edge_gets_its_last_values_back() {
    let hub = Hub::start("").await;
    let (home, edge) = hub.shop("").await;
    let backup = back_up(&home);
    edge.put("state/a", "2").await;
    until_value(&hub.root, "state/a", Some("2")).await;
    let lost_at = edge.status().await.unwrap().now;
    edge.kill();
    restore(&backup, &home);
    for event in ["this edge was restored", "took the place of another"] {
        let edge = start_edge(&home).await;
        let rollback = home.attempt(["rollback", "state", "--to", &lost_at.to_string(), "--yes"]);
        assert!(
            String::from_utf8_lossy(&rollback.stdout).contains("unknown  state/a"),
            "{rollback:?}"
        );
        assert_eq!(edge.text("state/a").await.unwrap(), "2");
        until_event(&hub, event).await;
        let events = until_mirrored(&edge.client()).await.events;
        assert!(events.iter().all(|event| !event.text.contains("clients wrote")), "{events:?}");
        edge.kill();
        home.wipe();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cloned_edge_is_reported_and_both_keep_their_values() {
    let hub = Hub::start("").await;
    let (home, edge) = hub.shop("clustering_enabled: false\n").await;
    edge.stop().await;
    let clone = start_edge(&home.copied("clone", (hub.site.ip(3), 8080).into())).await;
    let edge = start_edge(&home).await;
    clone.delete("state/a").await;
    until_event(&hub, "a second writer").await;
    assert_eq!(
        (edge.text("state/a").await, clone.text("state/a").await),
        (Some("1".to_owned()), None)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replaced_edge_that_starts_again_only_pulls() {
    let hub = Hub::start("").await;
    let (home, old) = hub.shop("").await;
    old.stop().await;
    let new = start_edge(&hub.site.home(3, &hub.invite(SHOP))).await;
    new.put("state/a", "2").await;
    until_value(&hub.root, "state/a", Some("2")).await;
    new.stop().await;
    let old = home.start_ready().await;
    assert_eq!(until_error(&old, "another store has joined").await.pending_writes, 1);
    hub.put("catalog/a", "2").await;
    old.wait_for_value("catalog/a", "2").await;
    assert_eq!(hub.root.get("state/a").await.unwrap().value.as_bytes(), b"2");
}

#[tokio::test(flavor = "multi_thread")]
async fn old_keys_of_a_new_pushed_prefix_are_pending_until_the_hub_has_them() {
    let hub = Hub::start("").await;
    let home = hub.site.home(2, &hub.invite(SHOP));
    let edge = start_edge(&home).await;
    edge.put("orders/a", "1").await;
    edge.put("state/a", "1").await;
    until_mirrored(&edge.client()).await;
    hub.proxy.cut();
    hub.invite("shop --push orders");
    let status = until_status(&edge.client(), |status| status.prefixes[0].prefix == "orders").await;
    assert_eq!(status.pending_writes, 1);
    hub.proxy.repair();
    until_mirrored(&edge.client()).await;
    assert_eq!(hub.root.get("orders/a").await.unwrap().value.as_bytes(), b"1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_key_stays_pending_after_a_restart_without_the_hub() {
    let hub = Hub::start("limits: { value_size: 1KiB }\n").await;
    let (home, edge) = hub.shop("").await;
    edge.put("state/a", &"1".repeat(2_000)).await;
    until_status(&edge.client(), |status| !status.refused.is_empty() && status.pending_writes == 1)
        .await;
    edge.stop().await;
    hub.proxy.cut();
    let edge = home.start_ready().await;
    assert_eq!(until_error(&edge, "/api/mirror").await.pending_writes, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn leaving_warns_of_the_writes_of_a_node_that_is_away() {
    let (hub, shop) = (Hub::start("").await, Site::new());
    let homes = shop.cluster::<2>(&hub.invite(SHOP));
    let [edge, lost] = homes.each_ref().map(Home::start);
    all_connected(&[&edge, &lost]).await;
    all_converged(&[&edge, &lost]).await;
    lost.kill();
    edge.put("state/a", "1").await;
    until_mirrored(&edge.client()).await;
    let convergence = async || edge.client().health().await.unwrap().convergence;
    wait::until("the node is missed", async || {
        convergence().await == Some(Convergence::Converging)
    })
    .await;
    let asked = homes[0].attempt(["edge", "leave"]);
    assert!(String::from_utf8_lossy(&asked.stderr).contains("writes of other nodes"), "{asked:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_whose_invitation_is_empty_starts_and_mirrors_once_that_is_back() {
    let hub = Hub::start("").await;
    let (home, edge) = hub.shop("").await;
    edge.kill();
    let path = hub.home.folder().join("invitation");
    let invitation = fs::read(&path).unwrap();
    fs::write(&path, "").unwrap();
    let edge = home.start_ready().await;
    assert_eq!(edge.text("catalog/a").await.unwrap(), "1");
    edge.delete("state/a").await;
    let cause = edge.wait_for_problem("mirror-failing").await.cause;
    assert!(cause.contains(path.to_str().unwrap()), "{cause}");
    fs::write(&path, invitation).unwrap();
    until_value(&hub.root, "state/a", None).await;
    until_mirrored(&edge.client()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_that_goes_back_to_a_snapshot_undoes_nothing_and_keeps_its_new_writes() {
    let hub = Hub::start("").await;
    let (home, edge) = hub.shop("").await;
    for key in ["state/deleted", "state/created"] {
        edge.put(key, "1").await;
    }
    edge.delete("state/created").await;
    edge.stop().await;
    let snapshot = home.copied("snapshot", home.address());
    let edge = start_edge(&home).await;
    edge.delete("state/deleted").await;
    for key in ["state/a", "state/created", "state/again"] {
        edge.put(key, "2").await;
    }
    until_mirrored(&edge.client()).await;
    edge.stop().await;

    // It boots twice without its line, and with a clock that is behind.
    home.restore(&snapshot);
    let clock = TestClock::new(home);
    clock.set(-120_000);
    hub.proxy.cut();
    let edge = clock.home.start_ready().await;
    edge.put("state/again", "3").await;
    until_error(&edge, "/api/mirror").await;
    edge.stop().await;
    hub.proxy.repair();
    let edge = start_edge(&clock.home).await;
    until_event(&hub, "went back to an earlier state").await;
    for (key, text) in
        [("a", Some("2")), ("created", Some("2")), ("again", Some("3")), ("deleted", None)]
    {
        until_value(&edge.client(), &format!("state/{key}"), text).await;
        until_value(&hub.root, &format!("state/{key}"), text).await;
    }
    assert!(conflicts(&clock.home).contains(&"state/again 2 3".to_owned()));
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_write_after_a_snapshot_replaces_is_listed_although_the_key_had_that_before() {
    let hub = Hub::start("").await;
    let (home, edge) = hub.shop("").await;
    edge.put("state/b", "1").await;
    edge.delete("state/b").await;
    for key in ["state/a", "state/b"] {
        edge.put(key, "2").await;
    }
    until_mirrored(&edge.client()).await;
    edge.stop().await;
    let snapshot = home.copied("snapshot", home.address());
    let edge = start_edge(&home).await;
    edge.put("state/c", "1").await;
    until_value(&hub.root, "state/c", Some("1")).await;
    edge.put("state/a", "1").await;
    edge.delete("state/b").await;
    edge.delete("state/c").await;
    until_mirrored(&edge.client()).await;
    edge.stop().await;

    home.restore(&snapshot);
    hub.proxy.cut();
    let edge = home.start_ready().await;
    // The client finds the last one absent, as it is at the hub.
    for key in ["state/a", "state/b", "state/c"] {
        edge.put(key, "3").await;
    }
    hub.proxy.repair();
    until_mirrored(&edge.client()).await;
    let mut listed = conflicts(&home);
    listed.sort();
    assert_eq!(listed, ["state/a 1 3", "state/b null 3"]);
}

/// Each with its key, the value that lost, and the one that won.
fn conflicts(edge: &Home) -> Vec<String> {
    let describe = |line: &str| {
        let one: serde_json::Value = serde_json::from_str(line).unwrap();
        format!(
            "{} {} {}",
            one["key"].as_str().unwrap(),
            one["lost"]["data"],
            one["winner"]["data"]
        )
    };
    edge.run(["conflicts", "--json"]).lines().map(describe).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_spare_with_the_first_invitation_of_its_shop_resets_no_key() {
    let hub = Hub::start("").await;
    let (home, broken) = hub.shop("").await;
    broken.kill();
    home.wipe();
    hub.proxy.cut();
    let spare = home.start_ready().await;
    spare.put("state/a", "4242").await;
    spare.put("state/b", "2").await;
    hub.proxy.repair();
    spare.wait_for_value("state/a", "1").await;
    until_value(&hub.root, "state/b", Some("2")).await;
    until_event(&hub, "`kvs conflicts` at the edge lists theirs").await;
    until_mirrored(&spare.client()).await;
    assert_eq!(conflicts(&home), ["state/a 4242 1"]);
    assert_eq!(hub.run("get state/a"), "1\n");
    assert_eq!(home.run(["history", "state/a", "--json"]).lines().count(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_outlasts_revoked_keys_but_not_a_revoked_invitation() {
    let hub = Hub::start("").await;
    let (_, edge) = hub.shop("").await;
    let first = hub.root.tokens(Some("shop")).await.unwrap()[0].id;
    hub.run("token rotate-key --revoke-old");
    hub.put("catalog/a", "2").await;
    edge.wait_for_value("catalog/a", "2").await;
    hub.run(&format!("token revoke {first}"));
    hub.run("token rotate-key --revoke-old");
    until_error(&edge, "invite the edge again").await;
    hub.invite("shop");
    until_mirrored(&edge.client()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_defaults_that_a_spare_had_before_it_joined_reset_no_key() {
    let hub = Hub::start("").await;
    hub.shop("").await.1.kill();
    let home = hub.site.home(3, "");
    let spare = home.start_ready().await;
    spare.put("state/a", "0").await;
    spare.stop().await;
    let spare = start_edge(&home.with_settings(&hub.invite("shop"))).await;
    assert_eq!(spare.text("state/a").await.unwrap(), "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_that_has_left_and_joins_again_offline_keeps_its_writes() {
    let hub = Hub::start("").await;
    let (home, edge) = hub.shop("").await;
    edge.stop().await;
    let edge = home.without_setting("edge_file").start_ready().await;
    home.without_setting("edge_file").run(["edge", "leave", "--yes"]);
    edge.stop().await;
    hub.proxy.cut();
    let edge = home.start_ready().await;
    edge.put("state/a", "2").await;
    hub.proxy.repair();
    until_value(&hub.root, "state/a", Some("2")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_secret_of_an_earlier_invitation_ends_for_good_and_logins_share_a_token() {
    let hub = Hub::start("").await;
    let mut edges = Vec::new();
    let files = [2, 3].map(|number| {
        let path = hub.site.path(&format!("{number}.edge"));
        fs::write(&path, hub.run("edge invite cache --shared --pull catalog")).unwrap();
        format!("edge_file: {}\n", path.display())
    });
    for (number, file) in [(2, &files[1]), (3, &files[0])] {
        edges.push(start_edge(&hub.site.home(number, file)).await);
    }
    hub.run("token rotate-key --revoke-old");
    until_error(&edges[1], "invite the edge again").await;
    hub.put("catalog/a", "1").await;
    edges[0].wait_for_value("catalog/a", "1").await;
    let tokens = hub.root.tokens(Some("cache")).await.unwrap().len();
    let _third = start_edge(&hub.site.home(4, &files[1])).await;
    assert_eq!(hub.root.tokens(Some("cache")).await.unwrap().len(), tokens);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_gets_its_name_back_once_the_device_that_took_it_has_its_own() {
    let hub = Hub::start("").await;
    let (home, shop) = hub.shop("").await;
    shop.stop().await;
    let file = hub.site.path("other.edge");
    fs::copy(hub.home.folder().join("invitation"), &file).unwrap();
    let _other = start_edge(&hub.site.home(3, &format!("edge_file: {}\n", file.display()))).await;
    let shop = home.start_ready().await;
    shop.put("state/a", "2").await;
    hub.until_listed(|edge| {
        edge.state == "failing"
            && edge.error.as_ref().is_some_and(|error| error.contains("cannot push"))
    })
    .await;

    fs::write(&file, hub.run("edge invite other --pull catalog")).unwrap();
    hub.until_listed(|edge| edge.name == "other" && edge.state != "invited").await;
    shop.stop().await;
    let _shop = home.start();
    until_value(&hub.root, "state/a", Some("2")).await;
    hub.until_listed(|edge| edge.name == "shop" && edge.state == "ok").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delete_that_a_join_undoes_is_listed_as_a_conflict() {
    for error in [0, -120_000] {
        let hub = Hub::start("").await;
        hub.shop("").await.1.stop().await;
        let clock = TestClock::new(hub.site.home(3, ""));
        clock.set(error);
        let store = clock.home.start_ready().await;
        store.put("state/a", "1").await;
        store.delete("state/a").await;
        store.stop().await;
        let home = clock.home.with_settings(&hub.invite(SHOP));
        let _edge = start_edge(&home).await;
        assert_eq!(conflicts(&home), ["state/a null 1"], "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_below_an_offline_one_has_no_error_and_knows_what_is_stale() {
    let hub = Hub::start("").await;
    let clock = TestClock::new(hub.site.home(2, &hub.invite(SHOP)).with_settings(super::AUTH));
    let (region, _process) = (clock.home.clone(), start_edge(&clock.home).await);
    hub.proxy.cut();
    let above = administrator(&region);
    until_status(&above, |status| !status.stale.is_empty()).await;
    let home = hub.site.home(3, &super::invite(&region, "till --pull catalog --pull state"));
    clock.pass(20_000);
    let till = start_edge(&home).await;
    until_status(&till.client(), |it| it.error.is_none() && it.stale.keys().eq(["catalog"])).await;
    assert!(home.run(["edge", "status"]).contains("catalog may lack the changes"));
    wait::until("the region does not call the till current", async || {
        let edges: Vec<super::Edge> = above.list_route("api/edges").await.unwrap();
        edges[0].current_at.is_some_and(|at| Some(at + 10_000) < edges[0].last_contact)
    })
    .await;
    let user = crate::cluster::followers::User::of(&[&till]);
    let render = user.render_with("{{ keys('catalog') }}", &[]);
    render.reports("not in sync with its hub").await;
    let warns_once = || {
        let output = user.run(&["render", "app.j2", "--once"]);
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stderr).contains("not in sync with its hub")
    };
    assert!(warns_once());
    hub.proxy.repair();
    until_status(&till.client(), |status| status.stale.is_empty()).await;
    render.reports("in sync with its hub again").await;
    assert!(!warns_once());
}
