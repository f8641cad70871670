use axum::body::BodyDataStream;
use bytes::Bytes;
use futures_util::{FutureExt as _, StreamExt as _};
use http::HeaderMap;
use kvs_core::audit::Subject;
use kvs_core::conflict::Conflict;
use kvs_core::{
    Body, Command, ContentType, Format, Meta, NodeId, Origin, Superseded, Timestamp, UnixMillis,
    Value, Version,
};
use kvs_runtime::node::running::Running;
use kvs_storage::caller::Caller;
use kvs_storage::records::ChangesCursor;
use kvs_storage::store::MemoryStore;
use kvs_storage::writer::Write;
use tempfile::TempDir;

use crate::http::handler::query::Query;
use crate::http::routes::changes::{Batch, Bounds, ValueFormat, Watcher, sse};
use crate::http::{App, Call};
use crate::operations::session::SessionState;
use crate::operations::values::new_version_id;
use crate::operations::{ClientAddress, Context};

use super::*;

const PATIENCE: std::time::Duration = std::time::Duration::from_secs(10);
const BOUNDS: Bounds = Bounds { items: 100, bytes: 1 << 20 };

/// A node without a server.
pub(crate) struct Fixture {
    app: App,
    running: Running,
    _dir: TempDir,
}

impl Fixture {
    pub(crate) fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let running = Running::for_test(dir.path(), Arc::new(MemoryStore::default()));
        Self { app: App::new(running.node.clone()), running, _dir: dir }
    }

    pub(crate) const fn node(&self) -> &Arc<Node> {
        self.app.node()
    }

    pub(crate) fn watchers(&self) -> &Arc<Watchers> {
        &self.app.shared.watchers
    }

    /// Checks that the watchers have left nothing behind.
    pub(crate) async fn stop(self) {
        assert!(self.watchers().lock().is_empty());
        assert!(self.watchers().lock().topics.is_empty());
        drop(self.app);
        self.running.stop().await.unwrap();
    }

    fn call(&self) -> Call {
        let context = Context {
            node: self.node().clone(),
            caller: Caller::local_admin(),
            client: ClientAddress::default(),
            session: SessionState::default(),
            body_room: None,
        };
        let (query, headers, body) = (Query::default(), HeaderMap::new(), Bytes::new());
        Call { context, query, headers, body, shared: self.app.shared.clone() }
    }

    /// A watcher that has caught up.
    async fn watch(&self, prefixes: &[&str]) -> Watcher {
        let cursor = ChangesCursor::end(&self.node().present());
        let mut watcher = Watcher::new(&self.call(), selection(prefixes), cursor).unwrap();
        assert!(read(&mut watcher).await.items.is_empty());
        watcher
    }

    /// A stream of all keys of `a`, after its first `id`.
    async fn load(&self) -> BodyDataStream {
        self.load_with(None).await
    }

    async fn load_with(&self, heartbeat: Option<u32>) -> BodyDataStream {
        let response =
            sse::open(&self.call(), selection(&["a"]), Some("start"), heartbeat).unwrap();
        let mut chunks = response.into_body().into_data_stream();
        assert!(next(&mut chunks).await.starts_with(b"id: "));
        chunks
    }

    async fn put(&self, key: &str, bytes: usize) {
        let body = Body::Value(Value::plain(ContentType::bytes(), vec![0; bytes].into()));
        self.commit(value(key), Command::put(body, new_version_id())).await;
    }

    /// Returns once the watchers were given the commit.
    async fn commit(&self, record: RecordId, command: Command) {
        apply(self.node(), record, command).await;
        self.watchers().watch_rows(self.node(), vec![u8::MAX]).catch_up(self.node()).await;
    }
}

fn value(key: &str) -> RecordId {
    RecordId::value(Key::client(key).unwrap())
}

fn selection(prefixes: &[&str]) -> Selection {
    let prefixes = prefixes.iter().map(|key| Prefix::Under(Key::client(key).unwrap())).collect();
    Selection { prefixes, values: Some(ValueFormat::Json) }
}

async fn apply(node: &Node, record: RecordId, command: Command) {
    node.database().write(vec![Write { record, command }]).await.unwrap()[0].unwrap();
}

pub(crate) async fn write(node: &Node, record: RecordId) {
    let body = match record.kind {
        Kind::Value => Body::Value(Value::plain(ContentType::JSON, "1".into())),
        Kind::Meta => Body::Meta(Meta::default()),
    };
    apply(node, record, Command::put(body, new_version_id())).await;
}

async fn read(watcher: &mut Watcher) -> Batch {
    watcher.read(BOUNDS).await.unwrap().expect("no reset")
}

async fn next(chunks: &mut BodyDataStream) -> Bytes {
    chunks.next().await.unwrap().unwrap()
}

async fn skip_to_heartbeat(chunks: &mut BodyDataStream) {
    tokio::time::pause();
    assert_eq!(next(chunks).await, ":\n\n");
    tokio::time::resume();
}

fn count(chunk: &[u8], event: &str) -> usize {
    str::from_utf8(chunk).unwrap().matches(&format!("event: {event}\n")).count()
}

fn keys(batch: &Batch) -> Vec<&str> {
    batch.items.iter().map(|item| item.change.key.as_str()).collect()
}

#[tokio::test]
async fn a_commit_reaches_only_the_mailboxes_of_its_key() {
    let fixture = Fixture::start();
    let subscribe =
        |key: &str| fixture.watchers().subscribe(fixture.node(), selection(&[key]).into());
    let subscriptions = ["a", "a/b", "a/b/c", "a/bb", "b"].map(subscribe);
    fixture.put("a/b", 1).await;
    let has_mail = subscriptions.map(|mailbox| mailbox.delivered().now_or_never().is_some());
    assert_eq!(has_mail, [true, true, false, false, false]);
    fixture.stop().await;
}

#[tokio::test]
async fn a_change_is_encoded_once_and_reaches_each_watcher_once() {
    let fixture = Fixture::start();
    let mut one = fixture.watch(&["a/b"]).await;
    let mut other = fixture.watch(&["c", "a", "a/b", "a"]).await;
    for key in ["a/b", "c", "a/b", "a/x"] {
        fixture.put(key, 1).await;
    }
    let (first, second) = (read(&mut one).await, read(&mut other).await);
    assert_eq!((keys(&first), keys(&second)), (vec!["a/b"], vec!["c", "a/b", "a/x"]));
    assert!(Arc::ptr_eq(&first.items[0].encoded, &second.items[1].encoded));
    assert!(read(&mut other).await.items.is_empty());
    drop((one, other));
    fixture.stop().await;
}

#[tokio::test]
async fn the_cursor_of_an_idle_watcher_passes_the_commits_and_purges_of_other_keys() {
    let fixture = Fixture::start();
    let mut idle = fixture.watch(&["idle"]).await;
    let mut unread =
        Watcher::new(&fixture.call(), selection(&["other"]), idle.cursor().clone()).unwrap();
    fixture.put("other", 1).await;
    fixture.commit(value("other"), Command::delete(new_version_id())).await;
    let (database, present) = (fixture.node().database(), fixture.node().present());
    assert_eq!(database.writer().purge(present.position.expired).await.unwrap(), 1);
    let batch = read(&mut idle).await;
    assert_eq!((batch.items.len(), batch.next.position), (0, present.position));
    assert!(unread.read(BOUNDS).await.unwrap().is_none(), "it has missed the delete");
    drop((idle, unread));
    fixture.stop().await;
}

#[tokio::test]
async fn a_watcher_that_falls_behind_keeps_nothing_and_misses_nothing() {
    let fixture = Fixture::start();
    let mut slow = fixture.watch(&["a"]).await;
    let mut fast = fixture.watch(&["a"]).await;
    let half = fixture.node().database().settings().limits.stream_backlog.as_len() / 2;
    let written = ["a/1", "a/2", "a/3", "a/4"];
    let mut events = Vec::new();
    for key in written {
        fixture.put(key, half).await;
        events.push(Arc::downgrade(&read(&mut fast).await.items[0].encoded));
    }
    assert!(events[..3].iter().all(|event| event.strong_count() == 0));
    let batches = [read(&mut slow).await, read(&mut slow).await];
    assert_eq!(batches.iter().flat_map(keys).collect::<Vec<_>>(), written);
    assert_eq!(batches.map(|batch| batch.more), [true, false]);

    fixture.put("a/5", 1).await;
    let (first, second) = (read(&mut slow).await, read(&mut fast).await);
    assert!(Arc::ptr_eq(&first.items[0].encoded, &second.items[0].encoded));
    drop((slow, fast));
    fixture.stop().await;
}

#[tokio::test]
async fn the_oldest_load_goes_first_and_other_watchers_do_not_wait_for_loads() {
    let fixture = Fixture::start();
    let turns = fixture.node().database().pools().loads.clone();
    let mut taken: Vec<_> = std::iter::from_fn(|| turns.try_take(Subject::Socket, 1)).collect();
    let (mut older, mut newer) = (fixture.load().await, fixture.load().await);
    assert!(newer.next().now_or_never().is_none() && older.next().now_or_never().is_none());
    drop(fixture.watch(&["a"]).await);
    fixture.put("a/1", 1).await;
    taken.pop();
    for chunks in [&mut older, &mut newer] {
        let chunk = next(chunks).await;
        assert_eq!(["put", "caught-up"].map(|event| count(&chunk, event)), [1, 1]);
    }
    assert!(fixture.watchers().loads.bytes() > 0);
    drop((older, newer));
    fixture.stop().await;
}

#[tokio::test]
async fn a_load_whose_connection_stalls_at_a_heartbeat_keeps_no_turn() {
    let fixture = Fixture::start();
    fixture.put("a/1", 1).await;
    let turns = fixture.node().database().pools().loads.clone();
    let taken: Vec<_> = std::iter::from_fn(|| turns.try_take(Subject::Socket, 1)).collect();
    let mut chunks = fixture.load_with(Some(1)).await;
    skip_to_heartbeat(&mut chunks).await;
    drop(taken);
    let all = turns.take_within(Subject::Socket, turns.capacity(), PATIENCE).await;
    assert!(all.is_some(), "the stream has kept its turn");
    let chunk = next(&mut chunks).await;
    assert_eq!(["put", "caught-up"].map(|event| count(&chunk, event)), [1, 1]);

    // An idle stream gets no task, so it is gone as soon as it is dropped.
    skip_to_heartbeat(&mut chunks).await;
    drop(chunks);
    fixture.stop().await;
}

#[tokio::test]
async fn without_memory_a_load_goes_on_in_small_pages() {
    let fixture = Fixture::start();
    for number in 0..20 {
        fixture.put(&format!("a/{number}"), 4 << 10).await;
    }
    let memory = fixture.node().database().pools().responses.clone();
    let _taken: Vec<_> = std::iter::from_fn(|| memory.try_take(Subject::Socket, 1 << 20)).collect();
    let (mut chunks, mut text) = (fixture.load().await, Vec::new());
    while count(&text, "caught-up") == 0 {
        text.extend(tokio::time::timeout(PATIENCE, next(&mut chunks)).await.expect("it stalls"));
    }
    assert_eq!(count(&text, "put"), 20);
    drop(chunks);
    fixture.stop().await;
}

#[tokio::test]
async fn a_later_page_of_a_load_holds_its_memory_however_small_it_is() {
    let fixture = Fixture::start();
    fixture.put("a/large", 300 << 10).await;
    fixture.put("a/small", 1).await;
    let mut chunks = fixture.load().await;
    assert_eq!(count(&next(&mut chunks).await, "put"), 1);
    let second = next(&mut chunks).await;
    assert_eq!(fixture.node().database().pools().responses.used(), second.len());
    drop(chunks);
    fixture.stop().await;
}

#[tokio::test]
async fn a_conflict_that_two_nodes_have_recorded_is_sent_once() {
    let fixture = Fixture::start();
    fixture.put("a", 1).await;
    let lost = fixture.node().database().version(&value("a")).await.unwrap().unwrap();
    let origin = |node| Origin { node: NodeId::from_bytes([node; 16]), ..lost.origin };
    let winner = Version { origin: origin(1), ..lost.head() };
    let key = Key::client("a").unwrap();
    let conflict = Conflict::find(&key, &lost, &winner, Superseded::Older, Timestamp::MIN).unwrap();
    let response = sse::open(&fixture.call(), selection(&["a"]), None, None).unwrap();
    let mut chunks = response.into_body().into_data_stream();
    let mut text = String::new();
    for node in [1, 2] {
        let timestamp = Timestamp::at(UnixMillis(lost.timestamp.millis().0 + u64::from(node)));
        let version = conflict.version(timestamp, origin(node), Format::NEWEST);
        fixture.commit(conflict.record().unwrap(), Command::Merge(version)).await;
        let marker = format!("a/{node}");
        fixture.put(&marker, 1).await;
        while !text.contains(&marker) {
            text += str::from_utf8(&chunks.next().await.unwrap().unwrap()).unwrap();
        }
    }
    assert_eq!(text.matches("event: conflict").count(), 1, "{text}");
    drop(chunks);
    fixture.stop().await;
}
