//! One store to its clients: they change nodes and read what they wrote, follow changes, have writes on several
//! disks, and find what lost a conflict.

use std::time::Duration;

use kvs_client::{
    BatchItem, ChangesOptions, Client, Condition, Field, MetadataPatch, PageOptions, PutOptions,
    TransferRequest, Value, WatchEvent,
};
use kvs_system::time::monotonic;
use tokio::task::JoinSet;

use crate::support::{
    Home, PartitionedSite, Process, Site, TestClock, all_connected, all_converged, json, kvs,
    problem, wait,
};

/// A client of this node, with the session of another one.
pub(super) fn continue_at(node: &Process, client: &Client) -> Client {
    let next = node.client();
    next.join_session(&client.session().expect("a session"));
    next
}

/// Concurrent requests of one client leave that many tokens.
#[tokio::test(flavor = "multi_thread")]
async fn a_session_with_more_tokens_than_fit_into_a_request_is_served() {
    let home = Home::new("");
    let node = home.start_ready().await;
    let (writer, reader) = (node.client(), node.client());
    for round in 0..150 {
        writer.put("counter", Value::json(&round).unwrap()).await.unwrap();
        reader.join_session(&writer.session().unwrap());
    }
    reader.health().await.unwrap();
    assert_eq!(reader.session(), writer.session());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_reads_its_last_write_on_every_other_node() {
    let site = Site::new();
    let nodes = site.cluster::<3>("").map(|home| home.start());
    all_connected(&nodes.each_ref()).await;
    let mut client = nodes[0].client();
    client.put("counter", Value::json(&0).unwrap()).await.unwrap();
    let mut slowest = Duration::ZERO;
    for round in 0..300 {
        client = continue_at(&nodes[round % 3], &client);
        client.put("counter", Value::json(&round).unwrap()).await.unwrap();
        client = continue_at(&nodes[(round + 1 + round / 3 % 2) % 3], &client);
        let started = monotonic();
        let read = client.get("counter").await.unwrap();
        slowest = slowest.max(started.elapsed());
        assert_eq!(read.value.as_bytes(), round.to_string().as_bytes());
    }
    println!("the slowest read of a write on another node took {slowest:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, iproute2 and iptables"]
async fn a_node_that_lacks_a_write_says_so_and_answers_once_it_has_it() {
    let site = PartitionedSite::new("session_wait: 300ms\n");
    let nodes = site.start();
    let [first, _, third] = &nodes;
    all_connected(&nodes.each_ref()).await;
    first.put("a", "0").await;
    all_converged(&nodes.each_ref()).await;
    site.network.isolate(3);
    let client = first.client();
    client.put("a", Value::json(&1).unwrap()).await.unwrap();
    let elsewhere = continue_at(third, &client);
    let (status, kind) = problem(elsewhere.get("a").await).expect("a refusal");
    assert_eq!((status, kind.as_str()), (503, "session-behind"));
    assert_eq!(third.text("a").await.as_deref(), Some("0"), "without a session it answers");
    // A write needs nothing but a later date.
    elsewhere.put("a", Value::json(&2).unwrap()).await.unwrap();
    site.network.heal();
    all_connected(&nodes.each_ref()).await;
    all_converged(&nodes.each_ref()).await;
    // The proof that a node has a write can arrive later than the write.
    let read = continue_at(first, &elsewhere).with_session_wait(30).get("a").await.unwrap();
    assert_eq!(read.value.as_bytes(), b"2");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, iproute2 and iptables"]
async fn every_write_waits_for_the_defaults_that_its_session_knows() {
    let site = PartitionedSite::new("session_wait: 300ms\n");
    let nodes = site.start();
    let [first, _, third] = &nodes;
    all_connected(&nodes.each_ref()).await;
    first.put("billing/old", "{}").await;
    all_converged(&nodes.each_ref()).await;
    site.network.isolate(3);
    let (author, reader) = (first.client(), first.client());
    let ttl = MetadataPatch { ttl: Field::Set("1h".to_owned()), ..MetadataPatch::default() };
    author.patch_metadata("billing", &ttl).await.unwrap();
    // Other responses keep what the session knows of metadata.
    author.put("other", json("1")).await.unwrap();
    reader.metadata("billing/invoice").await.unwrap();
    let behind = Some((503, "session-behind".to_owned()));
    for client in [&author, &reader].map(|client| continue_at(third, client)) {
        assert_eq!(problem(client.put("billing/invoice", json("1")).await), behind);
    }
    let client = continue_at(third, &author);
    assert_eq!(problem(client.patch("billing/old", &1).await), behind);
    assert_eq!(problem(client.delete("billing/old").await), behind);
    assert_eq!(problem(client.batch(vec![BatchItem::put("billing/a", json("1"))]).await), behind);
    let consul_put = reqwest::Client::new().put(format!("{}/v1/kv/billing/a", third.url()));
    let consul_put = consul_put.header("kvs-session", author.session().unwrap()).body("1");
    assert_eq!(consul_put.send().await.unwrap().status(), 503);

    site.network.heal();
    all_connected(&nodes.each_ref()).await;
    let is_served = async || continue_at(third, &author).get("other").await;
    wait::until("the node has all that the session knows", is_served).await;
    site.network.isolate(3);
    // The node lacks this value, but has the defaults.
    author.put("other", json("2")).await.unwrap();
    continue_at(third, &author).put("billing/invoice", json("1")).await.unwrap();
    assert!(third.client().metadata("billing/invoice").await.unwrap().expires.is_some());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, iproute2 and iptables"]
async fn rejected_writes_and_inherited_metadata_are_a_part_of_the_session() {
    let site = PartitionedSite::new("session_wait: 300ms\n");
    let nodes = site.start();
    let [first, second, third] = &nodes;
    all_connected(&nodes.each_ref()).await;
    second.put("deleted", "0").await;
    all_converged(&nodes.each_ref()).await;
    site.network.isolate(3);
    second.delete("deleted").await;
    let ttl = MetadataPatch { ttl: Field::Set("1h".to_owned()), ..MetadataPatch::default() };
    second.client().patch_metadata("folder", &ttl).await.unwrap();
    second.put("taken", "0").await;
    first.wait_for_value("taken", "0").await;

    let clients = [(); 4].map(|()| first.client());
    assert_eq!(clients[0].delete("deleted").await.unwrap_err().status(), Some(404));
    let if_absent = PutOptions { condition: Condition::Absent, ..PutOptions::default() };
    let taken = clients[1].put_with("taken", Value::json(&1).unwrap(), &if_absent).await;
    assert_eq!(taken.unwrap_err().status(), Some(412));
    clients[2].batch(vec![BatchItem::delete("deleted")]).await.unwrap();
    assert_eq!(clients[3].metadata("folder/a").await.unwrap().ttl.as_deref(), Some("1h"));
    for client in &clients {
        let read = continue_at(third, client).get("deleted").await;
        assert_eq!(problem(read), Some((503, "session-behind".to_owned())));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_node_still_has_what_its_clients_wrote() {
    let site = Site::new();
    let homes = site.cluster::<3>("");
    let nodes = homes.each_ref().map(Home::start);
    all_connected(&nodes.each_ref()).await;
    let client = nodes[1].client();
    client.put("a", Value::json(&1).unwrap()).await.unwrap();
    let [first, second, third] = nodes;
    second.kill();
    let second = homes[1].start();
    second.wait_until_ready().await;
    for node in [&first, &second, &third] {
        let read = continue_at(node, &client).get("a").await.unwrap();
        assert_eq!(read.value.as_bytes(), b"1");
    }
}

/// The node looks such writes up in the state of its engine, which goes on meanwhile.
#[tokio::test(flavor = "multi_thread")]
async fn many_requests_that_know_writes_from_before_a_restart_do_not_block_a_node() {
    let site = Site::new();
    let homes = site.cluster::<2>("");
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    let client = first.client();
    client.put("a", Value::json(&1).unwrap()).await.unwrap();
    let session = client.session().unwrap();
    first.stop().await;
    let first = homes[0].start();
    all_connected(&[&first, &second]).await;
    let mut readers = JoinSet::new();
    for _ in 0..8 {
        let (client, session) = (first.client(), session.clone());
        readers.spawn(async move {
            for _ in 0..1000 {
                client.join_session(&session);
                client.get("a").await.unwrap();
            }
        });
    }
    while !readers.is_empty() {
        second.put("b", "1").await;
        if let Some(ended) = readers.try_join_next() {
            ended.unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_only_member_does_not_wait_for_writes_that_its_disk_lost() {
    let site = Site::new();
    site.cluster_file("cluster.kvs");
    let clock = TestClock::new(site.home(1, "cluster_file: ../cluster.kvs\n"));
    let node = clock.home.start();
    node.wait_until_ready().await;
    node.put("a", "0").await;
    node.stop().await;
    let copy = clock.home.copied("copy", clock.home.address());
    let node = clock.home.start();
    node.wait_until_ready().await;
    let client = node.client();
    client.put("a", Value::json(&1).unwrap()).await.unwrap();
    node.kill();
    clock.home.restore(&copy);
    // Otherwise the lost write is older than the start, and known to be no longer awaited.
    clock.set(-30_000);
    let node = clock.home.start();
    node.wait_until_ready().await;
    let read = continue_at(&node, &client).get("a").await.unwrap();
    assert_eq!(read.value.as_bytes(), b"0");
}

/// The keys of the next `count` changes.
async fn changes(watch: &mut kvs_client::Watch, count: usize) -> Vec<String> {
    let mut keys = Vec::new();
    while keys.len() < count {
        match watch.next().await.expect("the stream goes on").unwrap() {
            WatchEvent::Change(change) => keys.push(change.key),
            WatchEvent::Reset(reset) => panic!("{reset:?}"),
        }
    }
    keys
}

/// Waits for a change of `key`. Writes that were on their way to the node are sent again whenever they arrive there.
async fn expect_change(watch: &mut kvs_client::Watch, key: &str) {
    let mut keys = changes(watch, 1).await;
    while keys.last().is_some_and(|last| last != key) {
        keys.extend(changes(watch, 1).await);
    }
    assert!(keys.len() <= 3, "{keys:?} were sent again");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_goes_on_at_another_node() {
    let site = Site::new();
    let nodes = site.cluster::<3>("").map(|home| home.start());
    all_connected(&nodes.each_ref()).await;
    let mut watch = nodes[0].client().watch("", None).await.unwrap();
    for round in 0..30 {
        let (here, elsewhere) = (&nodes[round % 3], &nodes[(round + 1) % 3]);
        // Only the writes of this round and the last may be on their way, however far a node has fallen behind.
        all_converged(&nodes.each_ref()).await;
        let key = format!("k/{round}");
        here.put(&key, "1").await;
        expect_change(&mut watch, &key).await;
        // The node tells what it has seen after the change.
        let cursor = watch.cursor().unwrap().to_owned();
        let missed = format!("missed/{round}");
        elsewhere.put(&missed, "1").await;
        watch = elsewhere.client().watch("", Some(&cursor)).await.unwrap();
        expect_change(&mut watch, &missed).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_list_of_all_changes_goes_on_at_the_next_node() {
    let site = Site::new();
    let nodes = site.cluster::<3>("").map(|home| home.start());
    all_connected(&nodes.each_ref()).await;
    for (node, folder) in nodes.iter().zip(["a", "b", "c"]) {
        node.fill(folder, 100, |at| at.to_string()).await;
    }
    all_converged(&nodes.each_ref()).await;
    let (mut keys, mut after) = (Vec::new(), None);
    for node in nodes.iter().cycle() {
        let page = PageOptions { limit: Some(7), after };
        let options = ChangesOptions { page, ..ChangesOptions::default() };
        let page = node.client().changes("", &options).await.unwrap();
        keys.extend(page.items.into_iter().map(|change| change.key));
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    let count = keys.len();
    keys.sort();
    keys.dedup();
    assert_eq!((keys.len(), count), (300, 300), "none is missing, none was sent twice");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_starts_over_in_another_cluster() {
    let [(_site, node), (_other_site, other)] = [(); 2].map(|()| {
        let site = Site::new();
        site.cluster_file("cluster.kvs");
        let node = site.home(1, "cluster_file: ../cluster.kvs\n").start();
        (site, node)
    });
    node.wait_until_ready().await;
    other.wait_until_ready().await;
    other.put("a", "1").await;
    node.put("b", "1").await;
    let mut watch = node.client().watch("", None).await.unwrap();
    node.put("b", "2").await;
    changes(&mut watch, 1).await;
    let mut watch = other.client().watch("", watch.cursor()).await.unwrap();
    assert!(matches!(watch.next().await, Some(Ok(WatchEvent::Reset(_)))));
    assert_eq!(changes(&mut watch, 1).await, ["a"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_is_on_as_many_disks_as_it_asks_for() {
    let site = Site::new();
    let [first, second, third] = site.cluster("session_wait: 20s\n").map(|home| home.start());
    all_connected(&[&first, &second, &third]).await;
    let nothing = MetadataPatch::default();
    second.client().with_acks("all").patch_metadata("a", &nothing).await.unwrap();
    for acks in ["1", "2", "majority", "all"] {
        let client = first.client().with_acks(acks);
        client.put("a", Value::json(&acks).unwrap()).await.unwrap();
        client.delete("a").await.unwrap();
    }
    let all = first.client().with_acks("all");
    all.put("a", Value::json(&1).unwrap()).await.unwrap();
    second.kill();
    third.kill();
    assert_eq!(first.text("a").await.as_deref(), Some("1"));
    first
        .wait_for_status("no peer", |status| status.peers.iter().all(|peer| !peer.reachable))
        .await;
    let refused = all.put("a", Value::json(&2).unwrap()).await;
    assert_eq!(problem(refused), Some((503, "too-few-nodes".to_owned())));
    assert_eq!(first.text("a").await.as_deref(), Some("1"));
    first.client().with_acks("1").put("a", Value::json(&3).unwrap()).await.unwrap();
}

/// A frozen node must still count as reachable when a request arrives, which would otherwise be refused at once.
pub(super) const SLOW_DETECTION: &str = "session_wait: 300ms\ngossip_interval: 1s\n";

#[tokio::test(flavor = "multi_thread")]
async fn too_few_acknowledgements_fail_a_move_and_a_strict_request() {
    let site = Site::new();
    let [first, second] = site.cluster::<2>(SLOW_DETECTION).map(|home| home.start());
    all_connected(&[&first, &second]).await;
    first.put("old", "1").await;
    let (from, to) = ("old".to_owned(), "new".to_owned());
    let request = TransferRequest { from, to, ..TransferRequest::default() };
    let client = first.client().with_acks("2");
    let strict = reqwest::Client::new().put(format!("{}/kv/a?acks=2", first.url()));
    let strict = strict.header("prefer", "handling=strict").body("1");
    let requests = async { tokio::join!(client.move_keys(&request, None), strict.send()) };
    let (moved, strict) = second.frozen(requests).await;
    assert_eq!(problem(moved), Some((409, "incomplete".to_owned())));
    assert_eq!(first.text("old").await.as_deref(), Some("1"), "its copy is not safe");
    assert_eq!(strict.unwrap().status(), 409);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_import_succeeds_only_with_the_acknowledgements_that_the_first_one_lacked() {
    let site = Site::new();
    let [first, second] = site.cluster::<2>(SLOW_DETECTION).map(|home| home.start());
    all_connected(&[&first, &second]).await;
    let patch = reqwest::Client::new().patch(format!("{}/kv/bill/_metadata", first.url()));
    let patch = patch.header("content-type", "application/json").body(r#"{"acks":"all"}"#);
    assert_eq!(patch.send().await.unwrap().status(), 200);
    let home = tempfile::tempdir().unwrap();
    let file = home.path().join("bill.ndjson");
    std::fs::write(&file, r#"{"key":"bill/a","data":1}"#).unwrap();
    let import = || {
        kvs()
            .env("HOME", home.path())
            .arg("import")
            .arg(&file)
            .args(["--server", &first.url()])
            .output()
            .unwrap()
            .status
            .code()
    };
    assert_eq!(second.frozen(async { [import(), import()] }).await, [Some(1); 2]);
    wait::until("the import succeeds", async || (import() == Some(0)).then_some(())).await;
    assert_eq!(second.text("bill/a").await.as_deref(), Some("1"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, iproute2 and iptables"]
async fn what_lost_a_conflict_is_listed_on_every_node_and_can_be_put_back() {
    let site = PartitionedSite::new("revision_history_enabled: false\n");
    let nodes = site.start();
    let [first, _, third] = &nodes;
    all_connected(&nodes.each_ref()).await;
    first.put("home/lamp", "0").await;
    third.wait_for_value("home/lamp", "0").await;
    site.network.isolate(3);
    first.put("home/lamp", "\"first\"").await;
    third.put("home/lamp", "\"third\"").await;
    site.network.heal();
    all_connected(&nodes.each_ref()).await;
    all_converged(&nodes.each_ref()).await;
    for node in &nodes {
        let found = node.client().conflicts("home", &PageOptions::default()).await.unwrap();
        let [conflict] = &found.items[..] else { panic!("{found:?}") };
        let values = [&conflict.lost, &conflict.winner].map(|side| side.value().unwrap());
        assert_eq!(values.each_ref().map(Value::as_bytes), [&b"\"first\""[..], b"\"third\""]);
        assert_eq!(conflict.key, "home/lamp");
    }
    let client = third.client();
    let lost = client.conflicts("", &PageOptions::default()).await.unwrap().items.remove(0);
    client.restore("home/lamp", lost.lost.uuid).await.unwrap();
    first.wait_for_value("home/lamp", "\"first\"").await;
}
