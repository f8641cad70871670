//! A reader of `_changes` ends with the content of the store, or has to start over.

use std::collections::BTreeSet;

use kvs_client::{ChangeOp, ChangesOptions, PageOptions, PutOptions, Watch, WatchEvent};

use crate::support::{Home, Process, Site, TestClock, all_connected, all_converged, json, wait};

/// A node that starts while the other one is down must serve at once.
const ALONE: &str = "serve_while_syncing: true\n";

/// Applies changes, and starts over when it has to.
#[derive(Clone, Debug, Default)]
struct Reader {
    cursor: Option<String>,
    keys: BTreeSet<String>,
    resets: u32,
}

impl Reader {
    async fn at(node: &Process) -> Self {
        let mut reader = Self::default();
        reader.poll(node).await;
        reader
    }

    fn apply(&mut self, event: WatchEvent) {
        let WatchEvent::Change(change) = event else { return self.reset() };
        if change.op == ChangeOp::Put {
            self.keys.insert(change.key);
        } else {
            self.keys.remove(&change.key);
        }
        self.cursor = Some(change.cursor);
    }

    fn reset(&mut self) {
        *self = Self { resets: self.resets + 1, ..Self::default() };
    }

    async fn poll(&mut self, node: &Process) {
        loop {
            let page = PageOptions { limit: Some(1_000), after: self.cursor.clone() };
            let options = ChangesOptions { page, ..ChangesOptions::default() };
            match node.client().changes("", &options).await {
                Err(error) if error.status() == Some(409) => self.reset(),
                page => {
                    for change in page.unwrap().items {
                        self.apply(WatchEvent::Change(change));
                    }
                    return;
                }
            }
        }
    }

    async fn watch(&self, node: &Process) -> Watch {
        node.client().watch("", self.cursor.as_deref()).await.unwrap()
    }

    /// Reads a stream until it has exactly these keys.
    async fn follow(&mut self, watch: &mut Watch, keys: &[&str]) {
        while !self.has(keys) {
            self.apply(watch.next().await.unwrap().unwrap());
        }
    }

    fn has(&self, keys: &[&str]) -> bool {
        self.keys.iter().eq(keys)
    }
}

/// Starts a node whose peer is down.
async fn start_alone(home: &Home) -> Process {
    let node = home.start();
    wait::until("the node serves", async || node.fetch("/kv/_ls").await).await;
    node
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delete_and_an_expiry_that_are_purged_on_arrival_reach_polls_and_streams() {
    let site = Site::new();
    let clocks =
        site.cluster::<2>(&format!("{ALONE}tombstone_retention: 10m\n")).map(TestClock::new);
    for clock in &clocks {
        clock.set(0);
    }
    let [first, second] = clocks.each_ref().map(|clock| clock.home.start());
    all_connected(&[&first, &second]).await;
    for key in ["deleted", "expired", "kept"] {
        first.put(key, "1").await;
    }
    all_converged(&[&first, &second]).await;
    first.stop().await;
    second.delete("deleted").await;
    let brief = PutOptions { ttl: Some("1m".to_owned()), ..PutOptions::default() };
    second.client().put_with("expired", json("2"), &brief).await.unwrap();
    second.stop().await;

    let first = start_alone(&clocks[0].home).await;
    for clock in &clocks {
        clock.pass(3_600_000);
    }
    let mut polling = Reader::at(&first).await;
    assert!(polling.has(&["deleted", "expired", "kept"]), "{polling:?}");
    let (mut streaming, mut watch) = (polling.clone(), polling.watch(&first).await);
    let _second = clocks[1].home.start();
    wait::until("the late changes are purged", async || {
        let changes = first.client().changes("", &ChangesOptions::default()).await.unwrap();
        changes.items.len() == 1
    })
    .await;
    polling.poll(&first).await;
    assert!(polling.has(&["kept"]), "{polling:?}");
    streaming.follow(&mut watch, &["kept"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cursor_from_after_an_old_image_is_refused_even_if_the_log_has_passed_it() {
    for settings in ["", "clustering_enabled: false\n"] {
        let site = Site::new();
        let home = site.home(1, settings);
        let node = home.start_ready().await;
        node.put("old", "1").await;
        let mut earlier = Reader::at(&node).await;
        node.stop().await;
        let image = home.copied("image", home.address());
        let node = home.start_ready().await;
        node.put("lost", "1").await;
        let later = Reader::at(&node).await;
        node.stop().await;

        home.restore(&image);
        let node = home.start_ready().await;
        for writes in [1, 20] {
            for _ in 0..writes {
                node.put("new", "1").await;
            }
            let (mut polling, mut streaming) = (later.clone(), later.clone());
            polling.poll(&node).await;
            assert!(polling.has(&["new", "old"]), "{polling:?}");
            streaming.follow(&mut later.watch(&node).await, &["new", "old"]).await;
        }
        earlier.poll(&node).await;
        assert!(earlier.has(&["new", "old"]) && earlier.resets == 0, "{earlier:?}");
    }
}

/// A reader has a write that only the second of two nodes has, and changes to the first. The second node comes back after
/// `damage` to its disk, which gets an earlier image. Returns how often the reader started over to end with `keys`.
async fn change_nodes_with_a_write(damage: impl FnOnce(&Home, &Home), keys: &[&str]) -> u32 {
    let site = Site::new();
    let homes = site.cluster::<2>(ALONE);
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    second.put("shared", "1").await;
    all_converged(&[&first, &second]).await;
    first.stop().await;
    second.stop().await;
    let image = homes[1].copied("image", homes[1].address());
    let second = start_alone(&homes[1]).await;
    second.put("single", "1").await;
    let mut polling = Reader::at(&second).await;
    second.kill();

    let first = start_alone(&homes[0]).await;
    first.put("first", "1").await;
    polling.poll(&first).await;
    assert!(polling.has(&["first", "shared", "single"]), "the write may still arrive: {polling:?}");
    let (mut streaming, mut watch) = (polling.clone(), polling.watch(&first).await);
    damage(&homes[1], &image);
    let second = homes[1].start();
    all_converged(&[&first, &second]).await;
    if streaming.has(keys) {
        // A write counts as lost no earlier than this.
        let written = first.get("first").await.unwrap().timestamp;
        first.wait_for_status("that it has all writes", |status| status.held > written).await;
    }
    streaming.follow(&mut watch, keys).await;
    wait::until("a poll has the content", async || {
        polling.poll(&first).await;
        polling.has(keys)
    })
    .await;
    polling.resets
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_goes_on_at_another_node_while_one_of_its_writes_is_on_its_way() {
    assert_eq!(change_nodes_with_a_write(|_, _| (), &["first", "shared", "single"]).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_starts_over_at_another_node_if_one_of_its_writes_was_lost_with_a_restored_disk() {
    assert_eq!(change_nodes_with_a_write(Home::restore, &["first", "shared"]).await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_starts_over_at_another_node_if_one_of_its_writes_was_lost_with_an_emptied_disk() {
    assert_eq!(change_nodes_with_a_write(|home, _| home.wipe(), &["first", "shared"]).await, 1);
}
