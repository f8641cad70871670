use std::path::Path;

use kvs_core::{Body, Command, ContentType, Key, RecordId, Timestamp, Value, VersionId, engine};
use kvs_storage::caller::Caller;
use kvs_storage::digest;
use kvs_storage::records::LocalPosition;
use kvs_storage::store::{Batch, Column, Flush, rows};
use kvs_storage::writer::Write;
use kvs_system::time::ManualClock;
use uuid::Uuid;

use super::testing::settings;
use super::*;
use crate::node::HealthMode;

fn start(dir: &Path) -> Running {
    Running::start(settings(dir), Arc::new(ManualClock::at(1_000_000))).unwrap()
}

fn record(key: &str) -> RecordId {
    RecordId::value(Key::client(key).unwrap())
}

async fn put(node: &Node, key: &str) {
    let body = Body::Value(Value::plain(ContentType::JSON, "1".into()));
    let command = Command::put(body, VersionId::new(Uuid::new_v4()));
    let results =
        node.database().write(vec![Write { record: record(key), command }]).await.unwrap();
    results[0].unwrap();
}

/// The root of the digest tree, computed from the rows on disk.
fn derived(node: &Node) -> kvs_core::digest::Summary {
    digest::derive(node.database().store(), &node.database().identity().digest_key).unwrap()
}

async fn ready_root(node: &Node) -> kvs_core::digest::Summary {
    let deadline = std::time::Duration::from_secs(20);
    let ready = async {
        while node.database().digest().root().is_none() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(deadline, ready).await.unwrap();
    node.database().digest().root().unwrap()
}

#[tokio::test]
async fn writes_and_the_digest_tree_survive_a_clean_restart() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(dir.path());
    put(&running.node, "a/b").await;
    let before = running.node.database().present_position();
    let identity = running.node.database().identity().node;
    running.stop().await.unwrap();
    assert!(dir.path().join("digest.tree").exists());

    let running = start(dir.path());
    let node = &running.node;
    assert!(node.database().digest().is_ready());
    assert_eq!(node.database().digest().root(), Some(derived(node)));
    assert_eq!(node.database().identity().node, identity);
    assert_eq!(node.resume(before.into()).unwrap().unwrap().position.sequence, before.sequence);
    let newest = node.database().newest(&Caller::without_auth(), &record("a/b").key).await.unwrap();
    assert!(newest.is_some());
    put(node, "c").await;
    assert!(node.database().present_position().sequence > before.sequence);
    running.stop().await.unwrap();
}

/// Starts a node that was the only member of its cluster, with clustering switched off.
#[tokio::test]
async fn the_only_member_purges_with_clustering_switched_off_too() {
    let dir = tempfile::tempdir().unwrap();
    let clock = Arc::new(ManualClock::at(1_000_000));
    let clustered =
        Settings { clustering_enabled: true, peer_port: Some(0), ..settings(dir.path()) };
    let running = Running::start(clustered, clock.clone()).unwrap();
    let serves = async {
        while running.node.health_mode() != HealthMode::Normal {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), serves).await.unwrap();
    put(&running.node, "gone").await;
    let delete = Command::delete(VersionId::new(Uuid::new_v4()));
    running
        .node
        .database()
        .write(vec![Write { record: record("gone"), command: delete }])
        .await
        .unwrap();
    running.stop().await.unwrap();

    let standalone = settings(dir.path());
    let retention = Duration::from(standalone.tombstone_retention);
    let running = Running::start(standalone, clock.clone()).unwrap();
    clock.advance(2 * retention);
    let purged = async {
        while running
            .node
            .database()
            .store()
            .get(Column::Data, &record("gone").encode())
            .unwrap()
            .is_some()
        {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), purged).await.unwrap();
    running.stop().await.unwrap();
}

#[tokio::test]
async fn the_saved_tree_of_a_small_store_is_small() {
    let dir = tempfile::tempdir().unwrap();
    let running = Running::start(
        Settings { clustering_enabled: false, ..settings(dir.path()) },
        Arc::new(ManualClock::at(1_000_000)),
    );
    let running = running.unwrap();
    put(&running.node, "a/b").await;
    running.stop().await.unwrap();
    let length = std::fs::metadata(dir.path().join("digest.tree")).unwrap().len();
    assert!(length < 100, "{length} bytes for one key");
}

#[tokio::test]
async fn a_position_is_known_as_soon_as_its_commit_can_be_read() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(dir.path());
    let node = &running.node;
    put(node, "a").await;
    // Like the writer, before it publishes the commit.
    let LocalPosition { sequence, .. } = node.database().present_position();
    let mut batch = Batch::default();
    batch.put(Column::Log, &rows::log(sequence + 1), &record("b").encode());
    node.database().store().write(&batch, Flush::Later).unwrap();
    let at = |sequence| LocalPosition { sequence, ..node.database().present_position() };
    assert_eq!(node.resume(at(sequence + 1).into()).unwrap(), Some(at(sequence + 1).into()));
    assert_eq!(node.resume(at(sequence + 2).into()).unwrap(), None);
}

#[tokio::test]
async fn a_follower_beyond_the_end_of_the_log_resumes_at_its_end() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(dir.path());
    let node = &running.node;
    put(node, "a").await;
    let LocalPosition { log_epoch, sequence, .. } = node.database().present_position();
    let at = |position| node.database().log_position(engine::LogPosition { log_epoch, position });
    assert_eq!(
        (at(sequence - 1), at(sequence), at(sequence + 9)),
        (sequence - 1, sequence, sequence)
    );
    running.stop().await.unwrap();
}

#[tokio::test]
async fn a_tree_that_was_not_saved_is_rebuilt_while_writes_go_on() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(dir.path());
    for number in 0..3_000 {
        put(&running.node, &format!("k/{number}")).await;
    }
    running.stop().await.unwrap();
    std::fs::remove_file(dir.path().join("digest.tree")).unwrap();

    let running = start(dir.path());
    for number in 2_900..3_100 {
        put(&running.node, &format!("k/{number}")).await;
    }
    assert_eq!(ready_root(&running.node).await, derived(&running.node));
    running.stop().await.unwrap();
}

#[tokio::test]
async fn an_outdated_saved_tree_is_rebuilt() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(dir.path());
    put(&running.node, "a").await;
    running.stop().await.unwrap();
    let saved = std::fs::read(dir.path().join("digest.tree")).unwrap();

    let running = start(dir.path());
    put(&running.node, "b").await;
    running.stop().await.unwrap();
    std::fs::write(dir.path().join("digest.tree"), saved).unwrap();

    let running = start(dir.path());
    assert_eq!(ready_root(&running.node).await, derived(&running.node));
    running.stop().await.unwrap();
}

#[tokio::test]
async fn a_second_node_on_one_directory_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(dir.path());
    let second = Running::start(settings(dir.path()), Arc::new(ManualClock::at(1)));
    let error = second.unwrap_err().to_string();
    assert!(error.contains(&std::process::id().to_string()), "{error}");
    running.stop().await.unwrap();
}

#[tokio::test]
async fn a_start_that_is_refused_leaves_the_saved_tree() {
    let dir = tempfile::tempdir().unwrap();
    let tree = dir.path().join("digest.tree");
    start(dir.path()).stop().await.unwrap();
    let refused = || Running::start(settings(dir.path()), Arc::new(ManualClock::at(1)));

    let lock = DataLock::take(dir.path()).unwrap();
    assert!(matches!(refused(), Err(StartError::Open(OpenError::Locked(_)))));
    assert!(tree.exists());
    drop(lock);

    let store = RocksStore::open(dir.path(), &rocks_options(&settings(dir.path()))).unwrap();
    let mut batch = Batch::default();
    batch.put(Column::Local, rows::local::FORMAT, &9u64.to_be_bytes());
    store.write(&batch, Flush::Synced).unwrap();
    drop(store);
    assert!(matches!(refused(), Err(StartError::Open(OpenError::Newer { .. }))));
    assert!(tree.exists());
}

#[tokio::test]
async fn a_position_before_purged_tombstones_is_unknown() {
    let dir = tempfile::tempdir().unwrap();
    let clock = Arc::new(ManualClock::at(1_000_000));
    let running = Running::start(settings(dir.path()), clock.clone()).unwrap();
    let node = &running.node;
    put(node, "a").await;
    let old = node.database().present_position();
    let first = LocalPosition { sequence: 0, expired: Timestamp::MIN, ..old };
    clock.advance(Duration::from_secs(1));
    let recent = node.database().present_position();
    node.database().advance_purge_horizon(Timestamp::at(node.database().now()));
    assert_eq!(node.resume(old.into()).unwrap(), None);
    assert_eq!(node.resume(recent.into()).unwrap(), Some(recent.into()));
    assert_eq!(node.resume(first.into()).unwrap(), Some(first.into()));
    running.stop().await.unwrap();
}

#[tokio::test]
async fn the_default_ttl_is_that_of_the_governing_metadata() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(dir.path());
    let node = &running.node;
    let key = Key::client("a/b").unwrap();
    assert_eq!(node.database().default_ttl(&key).await.unwrap(), None);
    let meta = kvs_core::Meta { ttl: Some(Duration::from_secs(9)), ..Default::default() };
    let command = Command::put(Body::Meta(meta), VersionId::new(Uuid::new_v4()));
    let record = RecordId::meta(Key::client("a").unwrap());
    node.database().write(vec![Write { record, command }]).await.unwrap()[0].unwrap();
    assert_eq!(node.database().default_ttl(&key).await.unwrap(), Some(Duration::from_secs(9)));
    running.stop().await.unwrap();

    let running = start(dir.path());
    assert_eq!(
        running.node.database().default_ttl(&key).await.unwrap(),
        Some(Duration::from_secs(9))
    );
    running.stop().await.unwrap();
}
