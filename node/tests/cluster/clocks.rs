//! Nodes with wrong clocks. `edges/clocks.rs` has hubs and edges, and the simulation has the laws.

use kvs_client::{ChangeOp, Client, PutOptions, WatchEvent};
use kvs_system::time::{Clock as _, SystemClock};
use serde_json::Value;

use super::accounts::AUTH;
use super::edges::administrator;
use crate::support::{
    Home, Process, Site, TestClock, TwoSites, all_connected, all_converged, json, kvs, problem,
    wait,
};

/// In milliseconds.
pub(super) const HOUR: i64 = 3_600_000;
pub(super) const DAY: i64 = 24 * HOUR;

/// Waits until these are all of a node's problems with clocks, and returns their causes.
pub(super) async fn until_clock_problems(node: &Client, codes: &[&str]) -> String {
    wait::until(&format!("the problems are {codes:?}"), async || {
        let all = node.health().await.unwrap().problems;
        let all = all.iter().flatten().map(|one| (one.code.as_str(), one.cause.as_str()));
        let (found, causes): (Vec<_>, String) = all
            .filter(|(code, _)| code.starts_with("clock") || code.starts_with("timestamps"))
            .unzip();
        if found == codes { Ok(causes) } else { Err(format!("{found:?}: {causes}")) }
    })
    .await
}

pub(super) async fn put_lease(client: &Client, key: &str, ttl: &str) {
    let options = PutOptions { ttl: Some(ttl.to_owned()), ..PutOptions::default() };
    client.put_with(key, json("1"), &options).await.unwrap();
}

/// A client with a new token, and the id of that token.
pub(super) fn token(home: &Home, ttl: &str) -> (Client, String) {
    let created = home.run(["token", "create", "--user", "root", "--ttl", ttl, "--json"]);
    let created: Value = serde_json::from_str(&created).unwrap();
    let url = format!("http://{}", home.address());
    let client = Client::with_http(&url, created["token"].as_str(), crate::support::http());
    (client.unwrap(), created["id"].as_str().unwrap().to_owned())
}

async fn is_dated_correctly(node: &Process) -> bool {
    let before = SystemClock.now().0;
    let written = node.client().put("dated", json("1")).await.unwrap();
    (before - 5_000..SystemClock.now().0 + 5_000).contains(&written.timestamp)
}

fn offline(home: &Home, command: &str) -> std::process::Output {
    let mut kvs = kvs();
    kvs.args(command.split(' ')).arg(home.write_config()).current_dir(home.folder());
    kvs.env("HOME", home.folder()).output().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn one_wrong_clock_of_three_causes_only_a_warning_that_names_its_node() {
    let site = Site::new();
    let [first, second, third] = site.pair_and_newcomer("");
    let clock = TestClock::new(third);
    let (first, second) = (first.start(), second.start());
    all_connected(&[&first, &second]).await;
    put_lease(&first.client(), "lease", "30m").await;
    clock.set(HOUR);
    let third = clock.home.start();
    all_connected(&[&first, &second, &third]).await;
    for error in [HOUR, -20_000, -300_000, 3_000 * DAY] {
        clock.set(error);
        until_clock_problems(&third.client(), &["clock-wrong"]).await;
        assert!(until_clock_problems(&first.client(), &["clocks-differ"]).await.contains("node3"));
        for node in [&third, &first, &second] {
            assert!(is_dated_correctly(node).await && node.get("lease").await.is_some(), "{error}");
        }
        assert!(first.status().await.unwrap().clock_ahead.abs() < 5_000);
        all_converged(&[&first, &second, &third]).await;
        clock.set(0);
        for node in [&first, &third] {
            until_clock_problems(&node.client(), &[]).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_correction_leases_end_on_time_and_the_past_is_not_guessed() {
    for settings in ["", "clustering_enabled: false\n"] {
        let site = Site::new();
        let clock = TestClock::new(site.home(1, settings));
        let node = clock.home.start_ready().await;
        let client = node.client();
        let first = client.put("lamp", json("1")).await.unwrap().timestamp;
        clock.set(2 * HOUR);
        node.put("lamp", "2").await;
        clock.set(0);
        node.put("lamp", "3").await;
        until_clock_problems(&client, &["timestamps-ahead"]).await;

        let mut watch = client.watch("lease", None).await.unwrap();
        put_lease(&client, "lease", "1s").await;
        let expiry = async {
            while !matches!(watch.next().await.unwrap().unwrap(), WatchEvent::Change(change) if change.op == ChangeOp::Expire)
            {
            }
        };
        tokio::time::timeout(wait::DEADLINE, expiry).await.unwrap();
        assert_eq!(node.text("lease").await, None);

        let lately = client.at(SystemClock.now().0).get("lamp").await;
        assert_eq!(
            problem(lately).unwrap().0,
            409,
            "by its timestamp, the first value would be current"
        );
        clock.home.run(["rollback", "lamp", "--to", &first.to_string(), "--by-timestamp", "--yes"]);
        assert_eq!(node.text("lamp").await.unwrap(), "1");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_joins_after_a_wrong_clock_does_not_guess_the_past() {
    let site = Site::new();
    let [first, second] = site.cluster::<2>("");
    let clock = TestClock::new(first.without_setting("seed_nodes"));
    let first = clock.home.start_ready().await;
    first.put("lamp", "1").await;
    clock.set(HOUR);
    first.put("lamp", "2").await;
    clock.set(0);
    until_clock_problems(&first.client(), &["timestamps-ahead"]).await;
    let misdated = SystemClock.now().0;
    clock.pass(3 * HOUR);
    until_clock_problems(&first.client(), &[]).await;

    let clock = TestClock::new(second);
    clock.set(3 * HOUR);
    let second = clock.home.start_ready().await;
    let is_refused = async || {
        let read = second.client().at(misdated).get("lamp").await;
        read.is_err_and(|error| error.to_string().contains("wrong dates"))
    };
    wait::until("the new member knows of the wrong clock", is_refused).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_can_be_undone_right_after_a_stop_of_months() {
    let site = Site::new();
    let clock = TestClock::new(site.home(1, ""));
    let node = clock.home.start_ready().await;
    let first = node.client().put("lamp", json("1")).await.unwrap().timestamp;
    clock.pass(HOUR);
    node.put("lamp", "2").await;
    node.stop().await;
    clock.set(90 * DAY);
    let node = clock.home.start_ready().await;
    let printed = clock.home.run(["rollback", "lamp", "--to", &first.to_string(), "--yes"]);
    assert_eq!(node.text("lamp").await.unwrap(), "1");
    let undo = printed.lines().find_map(|line| line.strip_prefix("To undo: kvs ")).unwrap();
    clock
        .home
        .run(undo.split(' ').take_while(|word| !word.starts_with("--server")).chain(["--yes"]));
    assert_eq!(node.text("lamp").await.unwrap(), "2");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_write_of_a_member_that_is_cut_off_after_a_weekend_wins_against_an_earlier_one() {
    let site = Site::new();
    let clocks = site.cluster::<2>("").map(TestClock::new);
    let [shop, office] = clocks.each_ref().map(|clock| clock.home.start());
    all_connected(&[&shop, &office]).await;
    shop.stop().await;
    clocks[1].pass(20 * HOUR);
    office.put("price", "1").await;
    office.stop().await;
    for clock in &clocks {
        clock.set(62 * HOUR);
    }
    let shop = clocks[0].home.start_ready().await;
    shop.put("price", "2").await;
    let office = clocks[1].home.start();
    all_converged(&[&shop, &office]).await;
    assert_eq!(office.text("price").await.unwrap(), "2");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_that_was_ahead_replicates_after_a_clock_repair() {
    let site = Site::new();
    let clocks = site.cluster::<3>("").map(TestClock::new);
    for (error, value) in [(2 * HOUR, "1"), (0, "2")] {
        let nodes = clocks.each_ref().map(|clock| {
            clock.set(error);
            clock.home.start()
        });
        all_connected(&nodes.each_ref()).await;
        nodes[0].put("lamp", value).await;
        clocks[0].home.run(["cluster", "sync", "--wait"]);
        let status = nodes[0].status().await.unwrap();
        assert!(status.peers.iter().all(|peer| peer.agreed <= Some(status.now)), "{status:?}");
        for (node, clock) in nodes.into_iter().zip(&clocks) {
            assert_eq!(node.text("lamp").await.unwrap(), value);
            node.stop().await;
            assert!(offline(&clock.home, "clock repair").status.success());
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_site_replicates_while_its_clocks_are_ahead_and_after_their_correction() {
    let mut sites = TwoSites::<1, 2>::new("");
    let clocks = sites.iad.clone().map(TestClock::new);
    sites.iad = clocks.each_ref().map(|clock| clock.home.clone());
    let ([fra], iad) = sites.start().await;
    for (error, problems) in [
        (20 * DAY, &["clocks-differ"][..]),
        (0, &[]),
        (2 * HOUR, &["clocks-differ", "timestamps-ahead"]),
        (0, &["timestamps-ahead"]),
    ] {
        for clock in &clocks {
            clock.set(error);
        }
        until_clock_problems(&fra.client(), problems).await;
        for (from, value) in [(&iad[0], "1"), (&fra, "2")] {
            from.put("lamp", value).await;
            // Once the clocks are set back, a write wins only if its node has seen the one before it.
            for to in iad.iter().chain([&fra]) {
                to.wait_for_value("lamp", value).await;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_jump_of_forty_days_erases_nothing_and_revives_nothing() {
    for settings in ["", "clustering_enabled: false\n"] {
        let site = Site::new();
        let home = site.home(1, AUTH).with_settings("tombstone_retention: 1s\n");
        let clock = TestClock::new(home.with_settings(settings));
        let (home, node) = (&clock.home, clock.home.start_ready().await);
        node.wait_until_ready().await;
        let root = administrator(home);
        for key in ["lease", "released", "marker"] {
            put_lease(&root, key, "30d").await;
        }
        let backups = [(); 2].map(|()| home.run(["backup", "create"]));
        let [(valid, _), (revoked, id)] = [(); 2].map(|()| token(home, "30d"));
        home.run(["token", "revoke", &id]);

        clock.set(40 * DAY);
        until_clock_problems(&root, &["clock-jumped"]).await;
        assert_eq!(root.delete("released").await.unwrap_err().status(), Some(404));
        home.run(["backup", "create"]);
        root.put("marker", json("1")).await.unwrap();
        root.delete("marker").await.unwrap();
        let is_purged =
            async || root.get("marker").await.unwrap_err().to_string().contains("never");
        wait::until("a purge has run", is_purged).await;
        node.stop().await;

        clock.set(0);
        let node = home.start_ready().await;
        node.wait_until_ready().await;
        valid.get("lease").await.unwrap();
        assert_eq!(valid.get("released").await.unwrap_err().status(), Some(404));
        assert_eq!(revoked.get("lease").await.unwrap_err().status(), Some(401));
        let listed = home.run(["backup", "list"]);
        for backup in backups {
            assert!(listed.contains(backup.split(':').next().unwrap()), "{backup}: {listed}");
        }
        until_clock_problems(&administrator(home), &[]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_with_timestamps_years_ahead_harms_no_other_and_can_join_again_with_its_writes() {
    let site = Site::new();
    let [home, other] = site.cluster::<2>("");
    let clock = TestClock::new(other);
    let (first, second) = (home.start(), clock.home.start());
    all_connected(&[&first, &second]).await;
    first.put("shared", "0").await;
    second.wait_for_value("shared", "0").await;
    second.stop().await;
    // Release 0.2 left such stores. This one does only if the years seem to have passed.
    let second = clock.home.with_settings("clustering_enabled: false\n").start_ready().await;
    clock.pass(1_000 * DAY);
    for key in ["ahead", "shared", "contested"] {
        second.put(key, "1").await;
    }
    second.stop().await;
    clock.set(0);

    let second = clock.home.start();
    let refuses = |status: &kvs_client::ClusterStatus| {
        status
            .peers
            .iter()
            .filter_map(|peer| peer.refusal.as_ref())
            .any(|why| why.contains("ahead"))
    };
    first.wait_for_status("that the peer's versions are refused", refuses).await;
    assert!(is_dated_correctly(&first).await && first.get("ahead").await.is_none());
    first.put("contested", "2").await;
    second.stop().await;
    let repair = offline(&clock.home, "clock repair");
    assert!(
        !repair.status.success()
            && String::from_utf8_lossy(&repair.stderr).contains("cluster rejoin")
    );

    assert!(offline(&clock.home, "cluster rejoin --yes").status.success());
    let second = clock.home.start_ready().await;
    let old = first.status().await.unwrap().peers.into_iter().map(|peer| peer.id);
    let new = second.status().await.unwrap().node;
    for id in old.filter(|id| *id != new) {
        let forget =
            async || home.attempt(["cluster", "remove", &id.to_string(), "--yes"]).status.success();
        wait::until("the old identity is forgotten", forget).await;
    }
    let merge = ["cluster", "merge"];
    let output = clock.home.attempt(merge);
    assert!(
        String::from_utf8_lossy(&output.stdout).contains("withhold key contested"),
        "{output:?}"
    );
    assert!(!output.status.success());
    for (key, value) in [("ahead", "1"), ("shared", "1"), ("contested", "2")] {
        first.wait_for_value(key, value).await;
    }
    second.put("contested", "1").await;
    second.put("ahead", "3").await;
    assert!(clock.home.run(merge).contains("keep key ahead: it was written later here"));
    assert!(is_dated_correctly(&second).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_merge_does_not_take_the_write_of_a_much_earlier_merge_for_a_later_one() {
    let site = Site::new();
    let mut backups = Vec::new();
    for (number, value) in [(1, "1"), (2, "2")] {
        let home = site.home(number, "clustering_enabled: false\n");
        let node = home.start_ready().await;
        node.put("lamp", value).await;
        let created = home.run(["backup", "create"]);
        let file = home.data().join("backups").join(created.split(':').next().unwrap());
        backups.push(file.display().to_string());
    }
    let clock =
        TestClock::new(site.home(3, "clustering_enabled: false\ntombstone_retention: 1s\n"));
    let node = clock.home.start_ready().await;
    clock.home.run(["cluster", "merge", &backups[0]]);
    clock.pass(31 * DAY);
    let is_forgotten = async || {
        let planned = clock.home.attempt(["cluster", "merge", &backups[1], "--dry-run"]);
        String::from_utf8_lossy(&planned.stdout).contains("0 to replace")
    };
    wait::until("the original date is purged", is_forgotten).await;
    let merged = clock.home.attempt(["cluster", "merge", &backups[1]]);
    let printed = String::from_utf8(merged.stdout).unwrap();
    assert!(printed.contains("withhold key lamp: a merge may have written it"), "{printed}");
    assert_eq!((merged.status.code(), node.text("lamp").await), (Some(1), Some("1".to_owned())));
}
