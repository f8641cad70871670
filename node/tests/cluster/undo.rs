//! The past, rollbacks and schemas in a cluster.

use kvs_client::{RollbackAction, RollbackOptions, RollbackTarget};
use serde_json::value::RawValue;

use crate::support::{Home, Process, Site, all_connected, all_converged, json, problem, wait};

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
