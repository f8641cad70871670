//! The past, rollbacks and schemas in a cluster.

use kvs_client::{PageOptions, RollbackAction, RollbackOptions, RollbackTarget, Value};
use serde_json::value::RawValue;

use crate::support::{
    Home, Process, Site, TestClock, all_connected, all_converged, json, problem, wait,
};

/// A time after all writes of the node so far, and before all further ones.
async fn now(node: &Process) -> u64 {
    let options = RollbackOptions::preview(RollbackTarget::Time(0));
    node.client().rollback("none", &options).await.unwrap().until
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_was_away_names_what_it_missed_and_a_new_one_copies_the_history() {
    let site = Site::new();
    let homes = site.cluster::<2>("");
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    // It sorts before the record of its rule.
    first.client().set_retention("A", "1d").await.unwrap();
    first.put("A/x", "0").await;
    second.wait_for_value("A/x", "0").await;
    second.stop().await;
    first.put("A/x", "1").await;
    let time = now(&first).await;
    for number in 2..10 {
        first.put("A/x", &number.to_string()).await;
    }
    // After a restart, its log has only the last write of each key.
    first.stop().await;
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    second.wait_for_value("A/x", "9").await;
    assert_eq!(
        problem(second.client().at(time).get("A/x").await),
        Some((409, "past-unknown".into()))
    );
    second.stop().await;
    homes[1].wipe();
    let new = homes[1].start_ready().await;
    assert_eq!(new.client().at(time).get("A/x").await.unwrap().value.as_bytes(), b"1");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_value_before_repeated_writes_is_kept_on_every_node_and_on_a_new_one() {
    let site = Site::new();
    let homes = site.cluster::<2>("");
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    first.put("a", "0").await;
    let time = now(&first).await;
    for value in ["1", "1", "1", "1", "1", "1", "2", "2"] {
        first.put("a", value).await;
        all_converged(&[&first, &second]).await;
    }
    for node in [&first, &second] {
        assert_eq!(node.client().at(time).get("a").await.unwrap().value.as_bytes(), b"0");
    }
    second.stop().await;
    homes[1].wipe();
    let new = homes[1].start_ready().await;
    assert_eq!(new.client().at(time).get("a").await.unwrap().value.as_bytes(), b"0");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_node_copies_an_old_value_that_was_replaced_lately() {
    let site = Site::new();
    site.cluster_file("cluster.kvs");
    let settings = "bootstrap_max_age: 1h\n";
    let clock = TestClock::new(site.home(1, "cluster_file: ../cluster.kvs\n"));
    clock.set(-2 * 3_600_000);
    let first = clock.home.start_ready().await;
    first.put("a", "0").await;
    first.put("a", "1").await;
    first.stop().await;
    clock.set(0);
    let first = clock.home.start_ready().await;
    first.put("a", "2").await;
    let new = site.member(2, 1, settings).start_ready().await;
    let mut values = Vec::new();
    for version in new.client().history("a", &PageOptions::default()).await.unwrap().items {
        values.push(new.client().get_revision("a", version.uuid).await.unwrap().value);
    }
    assert_eq!(values.iter().map(Value::as_bytes).collect::<Vec<_>>(), [b"2", b"1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_whose_node_is_killed_is_finished_by_repeating_it() {
    let site = Site::new();
    let homes = site.cluster::<2>("");
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    first.fill("many", 1_500, |at| at.to_string()).await;
    let mut options = RollbackOptions::preview(RollbackTarget::Time(now(&first).await));
    options.preview = false;
    first.fill("many", 1_600, |_| "false".to_owned()).await;
    assert_eq!(first.client().rollback("many", &options).await.unwrap().items.len(), 1_000);
    first.kill();
    let first = homes[0].start_ready().await;
    let rest = first.client().rollback("many", &options).await.unwrap();
    let count = |action| rest.items.iter().filter(|item| item.action == action).count();
    assert_eq!([RollbackAction::Change, RollbackAction::Delete].map(count), [500, 100]);
    second.wait_for_absence("many/001599").await;
    all_converged(&[&first, &second]).await;
    assert_eq!(second.text("many/000007").await.as_deref(), Some("7"));
    assert_eq!(second.text("many/001499").await.as_deref(), Some("1499"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_violation_that_another_node_has_accepted_is_replicated_and_listed() {
    let site = Site::new();
    let homes = site.cluster::<2>("");
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    second.stop().await;
    let schema = RawValue::from_string(r#"{"type":"integer"}"#.to_owned()).unwrap();
    first.client().set_schema("a", &schema).await.unwrap();
    first.kill();
    let second = homes[1].start_ready().await;
    second.put("a/x", "true").await;
    let preview = RollbackOptions::preview(RollbackTarget::Time(0));
    let notes = second.client().rollback("a", &preview).await.unwrap().notes;
    assert!(notes[0].contains("does not reach 1 of the members"), "{notes:?}");
    let first = homes[0].start_ready().await;
    for node in [&first, &second] {
        node.wait_for_value("a/x", "true").await;
        let listed = async || node.client().violations("", None).await.ok()?.items.pop();
        assert_eq!(wait::until("the violation is listed", listed).await.key, "a/x");
        assert_eq!(
            problem(node.client().put("a/y", json("true")).await),
            Some((422, "schema-violated".into()))
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_quota_reaches_every_node_and_never_refuses_replication() {
    let site = Site::new();
    let homes = site.cluster::<2>("");
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    first.put("shop/a", "1").await;
    second.wait_for_value("shop/a", "1").await;
    homes[0].run("quota set shop --keys 1".split(' '));
    second.wait_for_problem("quota-nearly-reached").await;
    assert_eq!(
        problem(second.client().put("shop/b", json("1")).await),
        Some((409, "quota-exceeded".into()))
    );
    second.stop().await;

    homes[0].run("quota set shop --keys 2".split(' '));
    first.put("shop/b", "2").await;
    homes[0].run("quota set shop --keys 1".split(' '));
    let second = homes[1].start_ready().await;
    second.wait_for_value("shop/b", "2").await;
    let is_counted = async || second.client().quotas("shop").await.unwrap()[0].keys == 2;
    wait::until("the quota counts both keys", is_counted).await;
}
