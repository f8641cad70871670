use kvs_core::fields::{Edited, Field};
use kvs_core::version_vector::VersionVector;
use kvs_core::{Body, Command, ContentType, Key, Meta, Mode, Origin, Value, VersionId};
use uuid::Uuid;

use super::*;
use crate::storage::local::LocalState;
use crate::storage::store::MemoryStore;
use crate::storage::writer::{Applier, RevisionLimits, Write};

const NOW: UnixMillis = UnixMillis(1_700_000_000_000);
const DRIFT: Duration = Duration::from_mins(1);
const AHEAD: UnixMillis = UnixMillis(NOW.0 + 3_600_000);

struct Fixture {
    store: MemoryStore,
    applier: Applier,
    state: LocalState,
}

fn fixture() -> Fixture {
    let store = MemoryStore::default();
    let state = local::open(&store, Path::new("memory"), NOW).unwrap();
    let applier = Applier::new(&state, RevisionLimits { count: 8, max_age: None });
    Fixture { store, applier, state }
}

fn record(key: &str) -> RecordId {
    RecordId::value(Key::client(key).unwrap())
}

fn value(text: &str) -> Body {
    Body::Value(Value::plain(ContentType::JSON, text.to_owned().into()))
}

impl Fixture {
    fn put(&mut self, key: &str, text: &str, at: UnixMillis) {
        let command = Command::put(value(text), VersionId::new(Uuid::new_v4()));
        let write = Write { record: record(key), command };
        self.applier.apply(&self.store, [write], &[], at, Flush::Synced).unwrap();
    }

    fn restamp(&mut self) -> Restamped {
        local::close(&self.store, self.applier.last_sequence() + 1, self.applier.last_timestamp())
            .unwrap();
        let done = restamp(&self.store, Path::new("memory"), NOW, DRIFT).unwrap();
        self.state = local::open(&self.store, Path::new("memory"), NOW).unwrap();
        self.applier = Applier::new(&self.state, RevisionLimits { count: 8, max_age: None });
        done
    }

    fn read(&self, key: &str) -> (LocalFields, Version) {
        let row = record(key).encode();
        let value = self.store.get(Column::Data, &row).unwrap().unwrap();
        records::decode(&row, value).unwrap()
    }

    fn count(&self, column: Column) -> usize {
        let mut rows = self.store.scan(column, &[], &[0xff; 40]);
        let mut count = 0;
        while rows.next().unwrap().is_some() {
            count += 1;
        }
        count
    }
}

#[test]
fn versions_and_clock_from_the_future_get_the_current_time_in_the_same_order() {
    let mut fixture = fixture();
    fixture.put("before", "0", NOW);
    for (key, text) in [("a", "1"), ("b", "2"), ("a", "3")] {
        fixture.put(key, text, AHEAD);
    }
    let uuid = fixture.read("a").1.uuid;
    assert_eq!(fixture.restamp(), Restamped { own: 2, foreign: 0 });
    let (before, (local, a), (_, b)) =
        (fixture.read("before").1, fixture.read("a"), fixture.read("b"));
    assert!(before.timestamp < b.timestamp && b.timestamp < a.timestamp, "{before:?} {a:?} {b:?}");
    assert_eq!((a.timestamp.millis(), a.uuid, a.body.clone()), (NOW, uuid, value("3")));
    let [older] = local.revisions.as_slice() else { panic!("{local:?}") };
    assert!(older.timestamp < a.timestamp && older.timestamp.millis() == NOW);
    let kept = rows::revision(&record("a"), older.timestamp, older.uuid);
    assert!(fixture.store.get(Column::Revisions, &kept).unwrap().is_some());
    assert_eq!(fixture.count(Column::Revisions), 1);
    assert_eq!((fixture.count(Column::ByTime), fixture.count(Column::Log)), (3, 3));

    fixture.put("a", "4", NOW);
    assert_eq!(fixture.read("a").1.timestamp.millis(), NOW, "the next write is of now as well");
}

#[test]
fn the_digest_index_follows_the_new_timestamps() {
    let mut fixture = fixture();
    fixture.put("a", "1", AHEAD);
    fixture.restamp();
    let head = fixture.read("a").1.head();
    let row = record("a").encode();
    let position = fixture.state.identity.digest_key.position(&row);
    let entry = fixture
        .store
        .get(Column::DigestIndex, &rows::digest_index(position, &row))
        .unwrap()
        .unwrap();
    assert_eq!(entry, VersionRef::from(&head).to_bytes());
    assert_eq!(fixture.count(Column::DigestIndex), 1);
}
#[test]
fn versions_within_the_allowed_drift_are_not_changed() {
    let mut fixture = fixture();
    let limit = NOW.after(DRIFT);
    fixture.put("at", "1", limit);
    fixture.put("over", "2", UnixMillis(limit.0 + 1));
    assert_eq!(fixture.restamp(), Restamped { own: 1, foreign: 0 });
    let (at, over) = (fixture.read("at").1.timestamp, fixture.read("over").1.timestamp);
    assert_eq!(at.millis(), limit);
    assert!(over > at && over.millis() == limit, "the order stays");
}
#[test]
fn the_lifetime_of_a_value_does_not_change() {
    let mut fixture = fixture();
    let expiry = kvs_core::decide::Expiry::After(Duration::from_secs(90));
    let uuid = VersionId::new(Uuid::new_v4());
    let condition = kvs_core::decide::Condition::Always;
    let command = Command::Put { body: value("1"), expiry, condition, uuid, author: None };
    let write = Write { record: record("a"), command };
    fixture.applier.apply(&fixture.store, [write], &[], AHEAD, Flush::Synced).unwrap();
    fixture.restamp();
    assert_eq!(fixture.read("a").1.expires_at, Some(NOW.after(Duration::from_secs(90))));
    assert_eq!(fixture.count(Column::ByAbsenceTime), 1);
}
#[test]
fn a_field_that_was_written_in_the_future_loses_against_the_next_write() {
    let mut fixture = fixture();
    let record = RecordId::meta(Key::client("a").unwrap());
    let mut chmod = |bits, at, restamps: bool| {
        let meta = Meta { mode: Mode::from_bits(bits).ok(), ..Meta::default() };
        let command = Command::put(Body::Meta(meta), VersionId::new(Uuid::new_v4()));
        let command = command.editing(Edited::of(vec![Field::Mode]));
        let write = Write { record: record.clone(), command };
        fixture.applier.apply(&fixture.store, [write], &[], at, Flush::Synced).unwrap();
        if restamps {
            fixture.restamp();
        }
        let value = fixture.store.get(Column::Data, &record.encode()).unwrap().unwrap();
        records::decode(&[], value).unwrap().1
    };
    let (repaired, next) = (chmod(0xFFF, AHEAD, true), chmod(0xF00, NOW, false));
    assert_eq!(kvs_core::merged(&record, &repaired, &next), next);
}

#[test]
fn versions_of_other_nodes_are_not_changed() {
    let mut fixture = fixture();
    let origin = Origin { node: NodeId::from_bytes([9; 16]), first_started: NOW };
    let uuid = VersionId::new(Uuid::new_v4());
    let version = Version {
        timestamp: Timestamp::at(AHEAD),
        origin,
        uuid,
        created_at: AHEAD,
        owner: None,
        expires_at: None,
        replaced: VersionVector::default(),
        fields: None,
        lineage: None,
        body: value("1"),
    };
    let write = Write { record: record("a"), command: Command::Merge(version) };
    fixture.applier.apply(&fixture.store, [write], &[], NOW, Flush::Synced).unwrap();
    assert_eq!(fixture.restamp(), Restamped { own: 0, foreign: 1 });
    assert_eq!(fixture.read("a").1.timestamp, Timestamp::at(AHEAD));
}

#[test]
fn readers_of_changes_start_over_only_if_a_version_got_a_new_timestamp() {
    let mut fixture = fixture();
    for (at, starts_over) in [(NOW, false), (NOW.after(DRIFT * 9), true)] {
        fixture.put("a", "1", at);
        let position = fixture.applier.last_sequence();
        fixture.restamp();
        assert_eq!(position < LogFloor::read(&fixture.store).unwrap().sequence, starts_over);
    }
}
