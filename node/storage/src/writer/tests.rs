use std::path::Path;

use kvs_core::version_vector::VersionVector;
use kvs_core::{
    Body, Command, Condition, ContentType, Expiry, Key, NodeId, Origin, RecordId, UnixMillis,
    Value, Version, VersionId,
};
use kvs_system::time::ManualClock;
use uuid::Uuid;

use super::worker::PURGE_STEP;
use super::*;
use crate::local;
use crate::store::rows::local::CLOCK;
use crate::store::{Column, FaultyStore, MemoryStore, Read as _};

impl Writer {
    async fn submit(&self, writes: Vec<Write>) -> Result<Vec<WriteResult>, SubmitError> {
        self.submit_for(Subject::Anonymous, writes).await
    }
}

/// How long acknowledged writes may not be on disk yet.
const SOON: Duration = Duration::from_millis(1);
const DEADLINE: Duration = Duration::from_secs(30);

fn record(key: &str) -> RecordId {
    RecordId::value(Key::client(key).unwrap())
}

fn put(key: &str) -> Write {
    put_with(key, "1", Expiry::Never)
}

fn delete(key: &str) -> Write {
    Write { record: record(key), command: Command::delete(VersionId::new(Uuid::new_v4())) }
}

/// Writes the value of [`put`] again, with an expiry.
fn expiring(key: &str, seconds: u64) -> Write {
    put_with(key, "1", Expiry::After(Duration::from_secs(seconds)))
}

/// Writes a larger value than [`put`], with an expiry.
fn larger(key: &str) -> Write {
    put_with(key, &"1".repeat(1_000), Expiry::After(Duration::from_secs(1)))
}

fn put_with(key: &str, json: &str, expiry: Expiry) -> Write {
    let body = Body::Value(Value::plain(ContentType::JSON, json.to_owned().into()));
    let (condition, uuid) = (Condition::Always, VersionId::new(Uuid::new_v4()));
    let command = Command::Put { body, expiry, condition, uuid, author: None };
    Write { record: record(key), command }
}

/// A version of another node. Without a value it is a tombstone.
fn merge(key: &str, json: Option<&str>) -> Write {
    let value = |json: &str| Body::Value(Value::plain(ContentType::JSON, json.to_owned().into()));
    let version = Version {
        timestamp: Timestamp::at(UnixMillis(900)),
        origin: Origin { node: NodeId::new(Uuid::new_v4()), first_started: UnixMillis(1) },
        uuid: VersionId::new(Uuid::new_v4()),
        created_at: UnixMillis(900),
        owner: None,
        expires_at: None,
        replaced: VersionVector::default(),
        fields: None,
        lineage: None,
        body: json.map_or(Body::Tombstone, value),
    };
    Write { record: record(key), command: Command::Merge(version) }
}

fn start_on(
    store: Arc<dyn Store>,
    durability: Durability,
    queue_bytes: usize,
) -> (Writer, WriterThread) {
    let state = local::open(&*store, Path::new("memory"), kvs_core::UnixMillis(1)).unwrap();
    let digest = Arc::new(Digest::open(Path::new("/nonexistent"), 2, 0));
    let applier = Applier::new(&state, RevisionLimits { count: 3, max_age: None });
    let new_store = kvs_core::timekeeper::Start::default();
    let clock = Arc::new(NodeClock::new(Arc::new(ManualClock::at(1_000)), new_store));
    let tail = Arc::new(RecentWrites::after(0, Timestamp::MIN));
    let parts = WriterParts {
        store,
        digest,
        tail,
        observers: Vec::new(),
        applier,
        clock,
        durability,
        queue_bytes: Pool::new(queue_bytes, queue_bytes),
    };
    start(parts).unwrap()
}

#[tokio::test]
async fn writes_accepted_before_a_stop_are_applied() {
    let store = Arc::new(MemoryStore::default());
    let (writer, thread) = start_on(store.clone(), Durability::Sync, 1 << 20);
    let keys: Vec<_> = (0..50).map(|number| format!("k/{number}")).collect();
    let writes = keys.iter().map(|key| writer.submit(vec![put(key)]));
    let answers = futures_util::future::join_all(writes).await;
    assert!(answers.iter().all(|answer| answer.as_ref().is_ok_and(|results| results[0].is_ok())));
    thread.stop().unwrap();
    assert!(matches!(writer.submit(vec![put("late")]).await, Err(SubmitError::Stopping)));
    assert_eq!(writer.metrics().versions.load(Ordering::Relaxed), 50);
    assert_eq!(writer.metrics().waiting_bytes.load(Ordering::Relaxed), 0);
}

/// Otherwise a process that exits right after could abort in RocksDB: `pthread lock: Invalid argument`.
#[test]
fn the_thread_releases_the_store_before_it_is_dropped() {
    let store = Arc::new(MemoryStore::default());
    let (writer, thread) = start_on(store.clone(), Durability::Sync, 1 << 20);
    let written = writer.enqueue_from_client(Subject::Anonymous, vec![put("k")], Request::Write);
    drop(thread);
    assert!(written.unwrap().blocking_recv().is_ok(), "accepted writes are applied");
    assert!(matches!(writer.raise_clock(Timestamp::MIN), Err(SubmitError::Stopping)));
    assert_eq!(Arc::strong_count(&store), 1);
}

#[tokio::test]
async fn a_write_is_applied_even_if_its_future_is_dropped() {
    let store = Arc::new(MemoryStore::default());
    let (writer, thread) = start_on(store.clone(), Durability::Sync, 1 << 20);
    {
        let mut abandoned = Box::pin(writer.submit(vec![put("k")]));
        let _ = futures_util::poll!(&mut abandoned);
    }
    thread.stop().unwrap();
    assert!(store.get(Column::Data, &record("k").encode()).unwrap().is_some());
}

#[tokio::test]
async fn watchers_see_a_commit_before_it_is_acknowledged() {
    let (writer, thread) = start_on(Arc::new(MemoryStore::default()), Durability::Sync, 1 << 20);
    let committed = writer.committed();
    let before = *committed.borrow();
    writer.submit(vec![put("k")]).await.unwrap();
    assert_eq!(*committed.borrow(), before + 1);
    thread.stop().unwrap();
}

#[tokio::test]
async fn a_failed_sync_is_repeated() {
    let store = Arc::new(FaultyStore::default());
    store.fail_syncs(2);
    let (writer, thread) = start_on(store.clone(), Durability::Async(SOON), 1 << 20);
    writer.submit(vec![put("k")]).await.unwrap();
    let synced = async {
        while store.syncs() == 0 {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(DEADLINE, synced).await.expect("the write reaches the disk in the end");
    thread.stop().unwrap();
}

const FULL: StoreError = StoreError::Full { free: 1, reserve: 2 };

fn is_full(result: &Result<Vec<WriteResult>, SubmitError>) -> bool {
    matches!(result, Err(SubmitError::Store(StoreError::Full { .. })))
}

#[tokio::test]
async fn a_disk_that_fills_between_two_parts_fails_only_the_writes_of_the_second() {
    let (store, _open, _begins) =
        FaultyStore::gated([Ok(()), Ok(()), Ok(()), Err(FULL), Ok(()), Err(FULL)]);
    let (writer, thread) = start_on(store.clone(), Durability::Sync, 1 << 20);
    let large = |key| put_with(key, &"1".repeat(8 << 20), Expiry::Never);
    writer.submit(vec![large("a"), large("b"), put("c")]).await.unwrap();
    let results = writer.submit(vec![delete("a"), delete("c")]).await.unwrap();
    assert!(matches!(results[..], [Ok(Applied::Committed(_)), Err(WriteError::Full)]));

    // The position in the log of a peer does not pass a version that is missing.
    let position = vec![(b"position".to_vec(), vec![1])];
    let versions = vec![merge("b", None), merge("c", None)];
    let merging = move || writer.merge_blocking(versions, position, Flush::Later);
    assert!(is_full(&kvs_system::task::spawn_blocking(merging).await.unwrap()));
    assert_eq!(store.get(Column::Local, b"position").unwrap(), None);
    thread.stop().unwrap();
}

#[tokio::test]
async fn clients_that_fill_the_queue_do_not_block_replication() {
    let (store, open, begins) = FaultyStore::gated([Ok(())]);
    let one = put("k").bytes();
    let (writer, thread) = start_on(store, Durability::Sync, one);
    begins.recv().unwrap();
    let mut first = Box::pin(writer.submit(vec![put("a")]));
    assert!(futures_util::poll!(&mut first).is_pending());
    begins.recv().unwrap();
    assert!(matches!(writer.submit(vec![put("b")]).await, Err(SubmitError::QueueFull)));

    let to = writer.clone();
    let replicating =
        std::thread::spawn(move || to.merge_blocking(vec![put("c")], Vec::new(), Flush::Later));
    let waiting = || writer.metrics().waiting_bytes.load(Ordering::Acquire);
    while waiting() < 2 * one && !replicating.is_finished() {
        std::thread::yield_now();
    }
    open.send(Ok(())).unwrap();
    open.send(Ok(())).unwrap();
    first.await.unwrap();
    assert_eq!(replicating.join().unwrap().unwrap().len(), 1);
    thread.stop().unwrap();
}

#[tokio::test]
async fn a_full_queue_refuses_writes_and_waiting_ones_form_one_group() {
    let (store, open, begins) = FaultyStore::gated([Ok(())]);
    let one = put("k").bytes();
    let (writer, thread) = start_on(store, Durability::Sync, 3 * one);
    begins.recv().unwrap();

    let mut first = Box::pin(writer.submit(vec![put("a")]));
    let mut second = Box::pin(writer.submit(vec![put("b")]));
    let mut third = Box::pin(writer.submit(vec![put("c")]));
    assert!(futures_util::poll!(&mut first).is_pending());
    // The first write is being applied, the others wait.
    begins.recv().unwrap();
    assert!(futures_util::poll!(&mut second).is_pending());
    assert!(futures_util::poll!(&mut third).is_pending());
    assert!(matches!(writer.submit(vec![put("d")]).await, Err(SubmitError::QueueFull)));

    open.send(Ok(())).unwrap();
    open.send(Err(FULL)).unwrap();
    first.await.unwrap();
    assert!(is_full(&second.await) && is_full(&third.await));

    open.send(Ok(())).unwrap();
    writer.submit(vec![put("e")]).await.unwrap();
    thread.stop().unwrap();
    assert_eq!(writer.metrics().groups.load(Ordering::Relaxed), 2);
}

#[tokio::test]
async fn large_writes_share_a_commit_unless_the_node_is_shared() {
    for (is_shared, commits) in [(false, 1), (true, 3)] {
        let (store, open, begins) = FaultyStore::gated([Ok(())]);
        let (writer, thread) = start_on(store, Durability::Sync, 4 << 20);
        writer.sharing().note(Subject::Anonymous);
        if is_shared {
            writer.sharing().note(Subject::User(kvs_core::UserId::new(Uuid::nil())));
        }
        let enqueue = |number| {
            let write = put_with(&format!("k{number}"), &"1".repeat(100_000), Expiry::Never);
            writer.enqueue_from_client(Subject::Anonymous, vec![write], Request::Write).unwrap()
        };
        begins.recv().unwrap();
        let _running = enqueue(0);
        begins.recv().unwrap();
        let waiting: Vec<_> = (1..=6).map(enqueue).collect();
        (0..7).for_each(|_| open.send(Ok(())).unwrap());
        futures_util::future::try_join_all(waiting).await.unwrap();
        thread.stop().unwrap();
        assert_eq!(writer.metrics().groups.load(Ordering::Relaxed), 1 + commits);
    }
}

#[tokio::test]
async fn a_failed_group_does_not_count_as_having_saved_the_clock() {
    let (store, _open, _begins) = FaultyStore::gated([Ok(()), Err(FULL), Ok(())]);
    let (writer, thread) = start_on(store.clone(), Durability::Sync, 1 << 20);
    writer.submit(vec![put("a")]).await.unwrap_err();
    let results = writer.submit(vec![put("a")]).await.unwrap();
    let Ok(Applied::Committed(receipt)) = results[0] else { panic!("{results:?}") };
    thread.stop().unwrap();
    let row = store.get(Column::Local, CLOCK).unwrap().unwrap();
    let floor = Timestamp::from_bits(u64::from_be_bytes(row.try_into().unwrap()));
    assert!(floor >= receipt.timestamp, "{floor:?} is before {:?}", receipt.timestamp);
}

#[tokio::test]
async fn a_damaged_record_fails_no_write_to_another_one() {
    let store = Arc::new(FaultyStore::default());
    store.damage(record("damaged").encode());
    let (writer, thread) = start_on(store.clone(), Durability::Sync, 1 << 20);
    let results = writer.submit(vec![put("a"), put("damaged"), put("b")]).await.unwrap();
    assert!(matches!(results[..], [Ok(_), Err(WriteError::Damaged), Ok(_)]), "{results:?}");
    thread.stop().unwrap();
    assert_eq!(writer.metrics().versions.load(Ordering::Relaxed), 2);
}

#[tokio::test]
async fn on_a_full_disk_writes_fail_and_purges_succeed() {
    let store = Arc::new(FaultyStore::default());
    let (writer, thread) = start_on(store.clone(), Durability::Sync, 1 << 20);
    writer.submit(vec![put("a")]).await.unwrap();
    writer.submit(vec![delete("a")]).await.unwrap();
    store.set_disk_full(true);
    assert!(is_full(&writer.submit(vec![put("b")]).await));
    assert_eq!(writer.purge(Timestamp::MAX).await.unwrap(), 1);
    store.set_disk_full(false);
    writer.submit(vec![put("b")]).await.unwrap();
    thread.stop().unwrap();
}

/// Half of the reserve is free here, which deletes may use.
#[tokio::test]
async fn on_a_nearly_full_disk_only_writes_that_free_space_succeed() {
    let store = Arc::new(FaultyStore::default());
    let (writer, thread) = start_on(store.clone(), Durability::Sync, 1 << 20);
    writer.submit(vec![put("a"), put("b"), put("c")]).await.unwrap();
    store.set_disk_full(true);
    let results = writer.submit(vec![delete("a"), put("b"), put("new"), expiring("b", 9)]).await;
    let results = results.unwrap();
    assert!(matches!(results[..], [Ok(_), Err(WriteError::Full), Err(WriteError::Full), Ok(_)]));
    // A later expiry, a new record, a larger value.
    for refused in [expiring("b", 10), expiring("new", 1), larger("c")] {
        assert!(is_full(&writer.submit(vec![refused]).await));
    }
    thread.stop().unwrap();
}

/// The batch has the position up to which the peer's log was read, so it must not be applied in part.
#[tokio::test]
async fn on_a_nearly_full_disk_versions_of_a_peer_are_applied_together_or_not_at_all() {
    let store = Arc::new(FaultyStore::default());
    let (writer, thread) = start_on(store.clone(), Durability::Sync, 1 << 20);
    store.set_disk_full(true);
    let replicate = |versions: Vec<Write>| {
        let (writer, row) = (writer.clone(), (b"position".to_vec(), vec![1]));
        let replicating = move || writer.merge_blocking(versions, vec![row], Flush::Synced);
        kvs_system::task::spawn_blocking(replicating)
    };
    assert!(is_full(&replicate(vec![merge("a", None), merge("b", Some("1"))]).await.unwrap()));
    assert_eq!(store.get(Column::Local, b"position").unwrap(), None);
    replicate(vec![merge("a", None)]).await.unwrap().unwrap();
    assert!(store.get(Column::Local, b"position").unwrap().is_some());
    replicate(Vec::new()).await.unwrap().unwrap();
    thread.stop().unwrap();
}

#[tokio::test]
async fn records_are_purged_in_steps() {
    let store = Arc::new(MemoryStore::default());
    let (writer, thread) = start_on(store, Durability::Async(SOON), 8 << 20);
    let keys: Vec<_> = (0..=2 * PURGE_STEP).map(|number| format!("k/{number}")).collect();
    writer.submit(keys.iter().map(|key| put(key)).collect()).await.unwrap();
    writer.submit(keys.iter().map(|key| delete(key)).collect()).await.unwrap();
    assert_eq!(writer.purge(Timestamp::MAX).await.unwrap(), keys.len() as u64);
    assert_eq!(writer.purge(Timestamp::MAX).await.unwrap(), 0);
    thread.stop().unwrap();
}
