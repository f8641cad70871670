//! Which nodes confirm a deployment.

use kvs_client::{BatchItem, Delivery, DeploymentRequest};
use kvs_storage::records::deployments::DeploymentRecords;

use super::batches::copy_version;
use crate::support::{
    Home, Process, Site, TwoSites, all_connected, all_converged, all_linked, json, wait,
};

async fn deploy(node: &Process, id: &str, values: &[(&str, &str)]) {
    let client = node.client();
    let previous = client.delivery("shop", None, false).await.unwrap().current;
    let items = values.iter().map(|(key, text)| BatchItem::put(format!("shop/{key}"), json(text)));
    let request = DeploymentRequest {
        id: id.to_owned(),
        previous,
        items: items.collect(),
        ..Default::default()
    };
    client.deploy("shop", &request).await.unwrap();
}

/// Waits until exactly these nodes lack a deployment.
async fn until_lacking(node: &Process, id: &str, names: &[&str]) -> Delivery {
    let reported = async || {
        let delivery = node
            .client()
            .delivery("shop", Some(id), true)
            .await
            .map_err(|error| error.to_string())?;
        let lacking = delivery.nodes.iter().filter(|node| !node.delivered).map(|node| &node.name);
        if lacking.eq(names) { Ok(delivery) } else { Err(format!("{delivery:?}")) }
    };
    wait::until(&format!("{names:?} lack {id}"), reported).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_or_site_that_is_away_lacks_a_deployment_until_it_confirms_it() {
    let sites = TwoSites::<2, 1>::new("");
    let ([fra1, fra2], [iad1]) = sites.start().await;
    deploy(&fra1, "d-1", &[("a", "1")]).await;
    until_lacking(&iad1, "d-1", &[]).await;
    until_lacking(&fra1, "d-1", &[]).await;

    sites.proxy.cut();
    fra2.kill();
    deploy(&fra1, "d-2", &[("a", "2")]).await;
    let delivery = until_lacking(&fra1, "d-2", &["fra2", "iad1"]).await;
    let away = &delivery.nodes[2];
    assert_eq!((away.site.as_deref(), away.confirmed.as_deref()), (Some("iad"), Some("d-1")));

    // Proofs stall while a member is away, and receipts must not.
    sites.proxy.repair();
    until_lacking(&fra1, "d-2", &["fra2"]).await;
    let _fra2 = sites.fra[1].start_ready().await;
    assert_eq!(until_lacking(&iad1, "d-2", &[]).await.drifted, Some(false));
    until_lacking(&iad1, "d-1", &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deployments_of_separated_sites_merge_by_key_and_the_status_reports_that() {
    let sites = TwoSites::<1, 1>::new("");
    let (fra, iad) = sites.start().await;
    deploy(&fra[0], "both", &[("a", "1"), ("b", "1")]).await;
    until_lacking(&fra[0], "both", &[]).await;
    sites.proxy.cut();
    deploy(&fra[0], "of-fra", &[("a", "2")]).await;
    deploy(&iad[0], "of-iad", &[("b", "2")]).await;
    sites.proxy.repair();
    all_linked(&fra, &iad).await;
    for node in [&fra[0], &iad[0]] {
        node.wait_for_value("shop/a", "2").await;
        node.wait_for_value("shop/b", "2").await;
        let delivery = until_lacking(node, "of-iad", &[]).await;
        assert_eq!((delivery.current.as_deref(), delivery.drifted), (Some("of-iad"), Some(true)));
        until_lacking(node, "of-fra", &["fra1", "iad1"]).await;
    }
}

/// A load balancer can give the repetition of a request to a node that has not heard of the first.
#[tokio::test(flavor = "multi_thread")]
async fn a_deployment_that_two_nodes_have_written_is_one_and_can_be_undone() {
    for undoes_apart in [false, true] {
        let sites = TwoSites::<1, 1>::new("");
        let (fra, iad) = sites.start().await;
        deploy(&fra[0], "first", &[("a", "1")]).await;
        until_lacking(&fra[0], "first", &[]).await;
        sites.proxy.cut();
        for node in [&fra[0], &iad[0]] {
            deploy(node, "twice", &[("a", "2"), ("b", "2")]).await;
        }
        let reconnect = async |id| {
            sites.proxy.repair();
            all_linked(&fra, &iad).await;
            all_converged(&[&fra[0], &iad[0]]).await;
            for node in [&fra[0], &iad[0]] {
                let delivery = until_lacking(node, id, &[]).await;
                assert_eq!(
                    (delivery.current.as_deref(), delivery.drifted),
                    (Some(id), Some(false))
                );
            }
        };
        if !undoes_apart {
            reconnect("twice").await;
        }
        let twice = Some("twice".to_owned());
        let undo = DeploymentRequest {
            id: "undo".to_owned(),
            previous: twice.clone(),
            undo: twice,
            ..Default::default()
        };
        let node = if undoes_apart { &iad[0] } else { &fra[0] };
        node.client().deploy("shop", &undo).await.unwrap();
        reconnect("undo").await;
        fra[0].wait_for_value("shop/a", "1").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn either_of_two_concurrent_deployments_can_be_restored() {
    let sites = TwoSites::<1, 1>::new("");
    let (fra, iad) = sites.start().await;
    deploy(&fra[0], "both", &[("a", "1"), ("b", "1"), ("c", "1")]).await;
    until_lacking(&fra[0], "both", &[]).await;
    sites.proxy.cut();
    deploy(&fra[0], "of-fra", &[("a", "2"), ("c", "2"), ("d", "2")]).await;
    deploy(&iad[0], "of-iad", &[("b", "3"), ("c", "3")]).await;
    sites.proxy.repair();
    all_linked(&fra, &iad).await;
    fra[0].wait_for_value("shop/b", "3").await;
    for (id, values) in [("of-iad", ["1", "3", "3", ""]), ("of-fra", ["2", "1", "2", "2"])] {
        wait::until("the records have arrived", async || {
            fra[0].client().deployment("shop", Some(id)).await.ok()
        })
        .await;
        sites.fra[0].run(["rollback", "shop", "--to", id, "--yes", "--wait"]);
        for (key, value) in ["a", "b", "c", "d"].into_iter().zip(values) {
            assert_eq!(
                iad[0].text(&format!("shop/{key}")).await.unwrap_or_default(),
                value,
                "{key} of {id}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_apply_on_a_node_with_half_of_a_deployment_outlasts_the_other_half() {
    let site = Site::new();
    let homes = site.cluster::<2>("");
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    deploy(&first, "d-1", &[("a", "1"), ("b", "1")]).await;
    until_lacking(&first, "d-1", &[]).await;
    second.stop().await;
    deploy(&first, "d-2", &[("a", "2"), ("b", "2"), ("new", "2")]).await;
    first.stop().await;
    let records = DeploymentRecords::of(&"shop".parse().unwrap());
    for record in [records.current(), records.entry("d-2"), records.changes("d-2")] {
        copy_version(record.unwrap().key.as_str(), &homes[0], &homes[1]);
    }
    copy_version("shop/a", &homes[0], &homes[1]);

    let second = homes[1].start_ready().await;
    let files = tempfile::tempdir().unwrap();
    for name in ["a", "b"] {
        std::fs::write(files.path().join(name), "1").unwrap();
    }
    homes[1].run(["apply", files.path().to_str().unwrap(), "--under", "shop", "--yes"]);
    let first = homes[0].start_ready().await;
    all_converged(&[&first, &second]).await;
    assert_eq!(
        [first.text("shop/b").await, first.text("shop/new").await],
        [Some("1".into()), None]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_on_a_node_with_half_of_a_deployment_outlasts_the_other_half() {
    let site = Site::new();
    let homes = site.cluster::<2>("");
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    deploy(&first, "d-1", &[("a", "1"), ("b", "1"), ("c", "1")]).await;
    until_lacking(&first, "d-1", &[]).await;
    let restore = |previous: &str| DeploymentRequest {
        id: "back".to_owned(),
        previous: Some(previous.to_owned()),
        restore: Some("d-1".to_owned()),
        ..Default::default()
    };
    let whole = second.client().preview_deployment("shop", &restore("d-1")).await.unwrap();
    assert!(whole.changes.is_empty(), "a node with whole batches writes only the differences");
    second.stop().await;
    deploy(&first, "d-2", &[("a", "2"), ("b", "2")]).await;
    first.client().delete("shop/c").await.unwrap();
    first.stop().await;
    copy_version("shop/a", &homes[0], &homes[1]);

    let second = homes[1].start_ready().await;
    second.client().deploy("shop", &restore("d-1")).await.unwrap();
    let first = homes[0].start_ready().await;
    all_converged(&[&first, &second]).await;
    for node in [&first, &second] {
        assert_eq!(until_lacking(node, "back", &[]).await.drifted, Some(false));
        assert_eq!(node.text("shop/b").await.unwrap(), "1");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_has_missed_deployments_restores_the_one_before_them() {
    let site = Site::new();
    let homes = site.cluster::<2>("");
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    deploy(&first, "d-1", &[("a", "1")]).await;
    until_lacking(&first, "d-1", &[]).await;
    second.stop().await;
    deploy(&first, "d-2", &[("a", "2"), ("b", "2")]).await;
    deploy(&first, "d-3", &[("a", "3"), ("b", "3")]).await;
    // Its log on disk has only the last version of each key.
    first.stop().await;
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    until_lacking(&second, "d-3", &[]).await;
    assert!(!homes[1].attempt(["rollback", "shop", "--to", "d-2", "--yes"]).status.success());
    homes[1].run(["rollback", "shop", "--to", "d-1", "--yes"]);
    assert_eq!(
        [second.text("shop/a").await, second.text("shop/b").await],
        [Some("1".into()), None]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_rollout_names_the_nodes_that_its_undo_has_not_reached() {
    let site = Site::new();
    let homes = site.cluster::<2>("");
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    let files = tempfile::tempdir().unwrap();
    std::fs::write(files.path().join("a"), "1").unwrap();
    let apply = |check: &str| {
        let folder = files.path().to_str().unwrap();
        let failed =
            homes[0].attempt(["apply", folder, "--under", "shop", "--yes", "--check", check]);
        assert_eq!(failed.status.code(), Some(6));
        String::from_utf8(failed.stderr).unwrap()
    };
    let printed = apply("false");
    assert!(printed.ends_with("The rollout was undone.\n"), "{printed}");
    let printed = apply(&format!("kill -9 {}; false", second.pid()));
    assert!(printed.contains("The undo of shop has not reached node2,"), "{printed}");
}
