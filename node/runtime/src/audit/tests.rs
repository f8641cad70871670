//! Tests on the logs of real nodes.

mod archives;
mod peers;
mod retention;
mod tampering;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use kvs_config::{Settings, Size};
use kvs_core::Timestamp;
use kvs_core::audit::{Entry, Event, KeyHasher, Outcome, SignedTreeHead, Subject};
use kvs_core::engine::{Cause, StartOver};
use kvs_core::scope::Right;
use kvs_core::{Body, Command, ContentType, Key, Meta, NodeId, RecordId, UserId, Value, VersionId};
use kvs_storage::audit_log::{
    Appender, EntryContent, LogReader, NodeKey, ProofError, ResumePoint, Sizes, is_signed,
    last_head, layout,
};
use kvs_storage::caller::Caller;
use kvs_storage::local;
use kvs_storage::store::{Batch, Column, Flush, Read as _, RocksOptions, RocksStore, Store as _};
use kvs_storage::writer::Write;
use kvs_system::time::ManualClock;
use tempfile::TempDir;
use uuid::Uuid;

use super::verify::{self, Report, VerifyError, VerifyOptions};
use super::*;
use crate::node::Node;
use crate::node::running::Running;

const NOW: u64 = 1_700_000_000_000;
const SEGMENT: u32 = 256;

/// A data directory for a node.
struct Site {
    dir: TempDir,
}

impl Site {
    fn new() -> Self {
        Self { dir: tempfile::tempdir().unwrap() }
    }

    /// A site whose log has this many entries. The first one is the start of the node.
    async fn with(entries: u64) -> Self {
        let site = Self::new();
        let running = site.start();
        fill(&running.node, entries - 1).await;
        running.stop().await.unwrap();
        site
    }

    fn path(&self) -> PathBuf {
        self.dir.path().join("data")
    }

    fn settings(&self) -> Settings {
        Settings {
            data_dir: self.path(),
            digest_leaves: 65_536,
            clustering_enabled: false,
            // Accounts are entries of their own.
            auth_enabled: false,
            tamper_logging_enabled: true,
            audit_segment: SEGMENT,
            ..Settings::default()
        }
    }

    fn start(&self) -> Running {
        start(self.settings())
    }

    fn store(&self) -> RocksStore {
        open(&self.path())
    }

    /// Changes rows while the node is stopped.
    fn change(&self, change: impl FnOnce(&RocksStore, &mut Batch)) {
        let store = self.store();
        let mut batch = Batch::default();
        change(&store, &mut batch);
        store.write(&batch, Flush::Synced).unwrap();
    }

    fn verify(&self) -> Result<Report, VerifyError> {
        verify::directory(&self.path(), &VerifyOptions::default())
    }

    fn entries(&self) -> Vec<Entry> {
        let store = self.store();
        let log = LogReader::open(&store, &self.path()).unwrap();
        (0..log.sizes().size).map(|sequence| log.entry(sequence).unwrap().unwrap()).collect()
    }
}

fn start(settings: Settings) -> Running {
    start_with(settings, Arc::new(ManualClock::at(NOW)))
}

/// Starts a node whose log only the test maintains. Which heads are signed would otherwise depend on timing.
fn start_with(settings: Settings, clock: Arc<ManualClock>) -> Running {
    let running = Running::start(settings, clock).unwrap();
    running.node.database().lifecycle().ending_tasks().cancel();
    running
}

fn open(data_dir: &Path) -> RocksStore {
    RocksStore::open(data_dir, &RocksOptions::SMALL).unwrap()
}

fn record(key: &str) -> RecordId {
    RecordId::value(Key::client(key).unwrap())
}

fn version() -> VersionId {
    VersionId::new(Uuid::new_v4())
}

fn put(key: &str, uuid: VersionId) -> Write {
    let value = Value::plain(ContentType::JSON, "1".into());
    Write { record: record(key), command: Command::put(Body::Value(value), uuid) }
}

async fn fill(node: &Node, count: u64) {
    let writes: Vec<Write> = (0..count).map(|at| put(&format!("k/{at}"), version())).collect();
    for writes in writes.chunks(200) {
        node.database().write(writes.to_vec()).await.unwrap();
    }
}

/// Signs and archives now.
async fn maintain(node: &Arc<Node>) {
    try_to_maintain(node).await.unwrap();
}

async fn try_to_maintain(node: &Arc<Node>) -> Result<(), AuditError> {
    let node = node.clone();
    kvs_system::task::spawn_blocking(move || node.database().audit().maintain()).await.unwrap()
}

/// The row of an entry: its leaf hash, then the entry.
fn row(store: &RocksStore, sequence: u64) -> Vec<u8> {
    store.get(Column::Audit, &layout::entry(sequence)).unwrap().unwrap()
}

#[tokio::test]
async fn every_change_is_an_entry_with_its_author() {
    let site = Site::new();
    let running = site.start();
    let node = &running.node;
    let user = UserId::new(Uuid::from_u128(7));
    let [written, deleted, governed] = [version(), version(), version()];
    node.database().write(vec![put("a", written)]).await.unwrap();
    let meta = Command::put(Body::Meta(Meta::default()), governed);
    let record_of_meta = RecordId::meta(Key::client("a").unwrap());
    let writes = vec![
        Write { record: record("a"), command: Command::delete(deleted) },
        Write { record: record_of_meta.clone(), command: meta },
        // The key does not exist, so nothing is deleted.
        Write { record: record("b"), command: Command::delete(version()) },
    ];
    node.database().writer().submit_for(Subject::User(user), writes).await.unwrap();
    let denied =
        AuditEvent::refused(Event::Denial(Right::Delete), Subject::Anonymous, Some(record("a")));
    node.database().audit().record(denied);
    let right = Event::Admin(Right::UpdateCluster);
    node.database().audit().record_durably(AuditEvent::done(right, Subject::Socket)).await.unwrap();
    let secret = *node.database().identity().digest_key.bytes();
    running.stop().await.unwrap();

    let hasher = KeyHasher::new(&secret);
    let hash = |record: &RecordId| Some(hasher.hash(record));
    let entries = site.entries();
    let found: Vec<_> = entries
        .iter()
        .map(|entry| (entry.event, entry.subject, entry.key, entry.outcome))
        .collect();
    let (done, by) = (Outcome::Done, Subject::User(user));
    let expected = [
        (Event::Started, Subject::Node, None, done),
        (Event::Write(written), Subject::Node, hash(&record("a")), done),
        (Event::Delete(deleted), by, hash(&record("a")), done),
        (Event::Metadata(governed), by, hash(&record_of_meta), done),
        (Event::Denial(Right::Delete), Subject::Anonymous, hash(&record("a")), Outcome::Refused),
        (Event::Admin(Right::UpdateCluster), Subject::Socket, None, done),
    ];
    assert_eq!(found, expected);
    let report = site.verify().unwrap();
    assert_eq!((report.summary.size, report.summary.signed), (6, 6));
}

#[tokio::test]
async fn a_log_continues_after_a_restart_and_records_it() {
    let site = Site::with(10).await;
    let running = site.start();
    fill(&running.node, 5).await;
    running.stop().await.unwrap();
    let started = |(at, entry): (usize, &Entry)| (entry.event == Event::Started).then_some(at);
    let entries = site.entries();
    assert_eq!(entries.iter().enumerate().filter_map(started).collect::<Vec<_>>(), [0, 10]);
    assert_eq!(site.verify().unwrap().summary.size, 16);
}

#[tokio::test]
async fn a_disabled_log_has_no_entries() {
    let site = Site::new();
    let running = start(Settings { tamper_logging_enabled: false, ..site.settings() });
    fill(&running.node, 3).await;
    running.node.database().audit().record(AuditEvent::done(Event::Started, Subject::Node));
    assert!(
        running.node.database().audit().head().is_none()
            && running.node.database().audit().metrics().is_none()
    );
    running.stop().await.unwrap();
    assert!(matches!(site.verify(), Err(VerifyError::Nothing { .. })));
    assert_eq!(site.store().last(Column::Audit).unwrap(), None);
}

#[tokio::test]
async fn a_head_is_only_signed_after_new_entries() {
    let site = Site::new();
    let running = site.start();
    let node = running.node.clone();
    fill(&node, 3).await;
    maintain(&node).await;
    let (head, key) = node.database().audit().head().unwrap();
    assert!(is_signed(&key, &head) && head.head.size == 4);
    assert!(!is_signed(&[1; 32], &head));
    maintain(&node).await;
    assert_eq!(node.database().audit().head().unwrap().0, head);
    fill(&node, 1).await;
    maintain(&node).await;
    assert_eq!(node.database().audit().head().unwrap().0.head.size, 5);
    drop(node);
    running.stop().await.unwrap();
}

fn schedule_start_over(site: &Site, cause: Cause) {
    local::start_over::schedule(&site.store(), &StartOver::new(cause, Timestamp::MAX)).unwrap();
}

#[tokio::test]
async fn a_reset_node_keeps_its_log_and_a_new_identity_begins_another() {
    let site = Site::with(300).await;
    let node = local::identity(&site.store()).unwrap().unwrap().node;
    schedule_start_over(&site, Cause::Stale);
    site.start().stop().await.unwrap();
    assert_eq!(site.verify().unwrap().summary.size, 301);

    schedule_start_over(&site, Cause::NewIdentity);
    site.start().stop().await.unwrap();
    let report = site.verify().unwrap();
    assert_eq!(report.summary.size, 1);
    assert_ne!(report.node, node);
    let aside = site.path().join("audit").join(node.to_string());
    let archives = std::fs::read_dir(&aside).unwrap().map(|file| file.unwrap().path());
    let old: Vec<_> =
        archives.map(|path| verify::archive(&path, &VerifyOptions::default()).unwrap()).collect();
    assert_eq!(old.len(), 1);
    assert_eq!((old[0].node, old[0].summary.size, old[0].summary.signed), (node, 301, 301));
}

#[tokio::test]
async fn a_node_with_a_full_disk_can_get_a_new_identity() {
    let site = Site::with(300).await;
    let node = local::identity(&site.store()).unwrap().unwrap().node;
    schedule_start_over(&site, Cause::NewIdentity);
    let full = Settings { disk_reserve: Size::gib(u16::MAX), ..site.settings() };
    start(full).stop().await.unwrap();
    let aside = site.path().join("audit").join(node.to_string());
    assert_eq!(std::fs::read_dir(&aside).unwrap().count(), 1);
}

#[tokio::test]
async fn an_entry_whose_group_failed_is_not_in_the_log() {
    let store = kvs_storage::store::MemoryStore::default();
    let mut appender = Appender::open(&store).unwrap();
    let (event, subject) = (Event::Started, Subject::Node);
    let content = EntryContent { event, subject, key: None, outcome: Outcome::Done };
    let time = kvs_core::UnixMillis(1);
    let mut failed = Batch::default();
    appender.clone().append(&mut failed, time, content);
    let mut batch = Batch::default();
    appender.append(&mut batch, time, content);
    appender.finish(&mut batch);
    store.write(&batch, Flush::Synced).unwrap();
    assert_eq!(Appender::open(&store).unwrap().size(), 1);
}

#[test]
fn callers_without_a_name_are_anonymous() {
    assert_eq!(Caller::without_auth().subject(), Subject::Anonymous);
}

#[tokio::test]
async fn dropped_events_are_counted() {
    let site = Site::new();
    let running = site.start();
    let node = running.node.clone();
    running.stop().await.unwrap();
    for address in ["10.0.0.1", "10.0.0.2", "10.0.0.3"] {
        node.database().audit().login_failed(address.parse().unwrap());
    }
    try_to_maintain(&node).await.unwrap_err();
    assert_eq!(node.database().audit().metrics().unwrap().dropped, 3);
}
