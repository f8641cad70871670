use std::time::Duration;

use proptest::prelude::*;
use serde_json::json;
use uuid::Uuid;

use super::*;
use crate::clock::UnixMillis;
use crate::conflict::Conflict;
use crate::decide::{Command, Condition, Decision, Expiry, WriteContext, decide};
use crate::format::Format;
use crate::id::{GroupId, NodeId, UserId};
use crate::key::Key;
use crate::metadata::{Meta, Mode};
use crate::value::{ContentType, Value};
use crate::version::Origin;
use crate::version_vector::VersionVector;

const NODES: usize = 3;

/// Nodes that each have a version of one record.
struct Replicas {
    record: RecordId,
    current: [Option<Version>; NODES],
    /// Every version that a node ever had.
    all: Vec<Version>,
    /// The wall clock of the next write.
    now: u64,
    format: Format,
}

impl Replicas {
    fn of(record: RecordId) -> Self {
        Self { record, current: Default::default(), all: Vec::new(), now: 1, format: Format::Four }
    }

    fn of_metadata() -> Self {
        Self::of(RecordId::meta(Key::client("a").unwrap()))
    }

    fn of_user() -> Self {
        Self::of(RecordId::value(Key::system("_system/users/ann").unwrap()))
    }

    fn body(&self, at: usize) -> &Body {
        self.current[at].as_ref().map_or(&Body::Tombstone, |version| &version.body)
    }

    /// Writes on a node, as a user with the node's number. Returns the rank of the write, unless it was rejected.
    fn write(&mut self, at: usize, body: Body, edited: Option<Edited>) -> Option<Rank> {
        let number = u8::try_from(at).unwrap();
        let uuid = VersionId::new(Uuid::from_u128(self.all.len() as u128));
        let (condition, author) = (Condition::Always, Some(UserId::from_bytes([number; 16])));
        let command = match body {
            Body::Tombstone => Command::delete(uuid),
            body => Command::Put { body, expiry: Expiry::Never, condition, uuid, author },
        };
        // Earlier formats list no fields.
        let edited = edited.filter(|_| self.format == Format::Four);
        let command = edited.into_iter().fold(command, Command::editing);
        let head = self.current[at].as_ref().map(Version::head);
        let after = head.as_ref().map_or(Timestamp::MIN, |head| head.timestamp.next());
        let context = WriteContext {
            user: None,
            now: UnixMillis(self.now),
            safe_time: UnixMillis(self.now),
            timestamp: after.max(Timestamp::at(UnixMillis(self.now))),
            origin: Origin { node: NodeId::from_bytes([number; 16]), first_started: UnixMillis(0) },
            purge_horizon: Timestamp::MIN,
            known: &VersionVector::new(),
        };
        self.now += 1;
        let Decision::Commit { version, .. } = decide(head.as_ref(), command, &context) else {
            return None;
        };
        self.all.push(version.clone());
        self.current[at] = Some(version);
        Some(Rank { timestamp: context.timestamp, origin_started: UnixMillis(0), uuid })
    }

    /// Sets a field of metadata to a value of that number; 0 clears it.
    fn set(&mut self, at: usize, field: Field, number: u8) -> Option<Rank> {
        let mut meta =
            if let Body::Meta(meta) = self.body(at) { meta.clone() } else { Meta::default() };
        let set = (number > 0).then_some(number);
        match field {
            Field::Owner => meta.owner = set.map(|id| UserId::from_bytes([id; 16])),
            Field::Group => meta.group = set.map(|id| GroupId::from_bytes([id; 16])),
            Field::Mode => meta.mode = set.map(|bits| Mode::from_bits(bits.into()).unwrap()),
            Field::Ttl => meta.ttl = set.map(|millis| Duration::from_millis(millis.into())),
            Field::Sites => meta.sites = number.try_into().ok(),
            _ => meta.acks = set.map(|count| count.to_string().parse().unwrap()),
        }
        let body = if meta.is_empty() { Body::Tombstone } else { Body::Meta(meta) };
        self.write(at, body, Some(Edited::of(vec![field])))
    }

    fn create(&mut self, at: usize, id: usize) {
        self.write(at, account(&json!({"id": id, "scopes": 0, "disabled": 0})), None);
    }

    fn change(&mut self, at: usize, field: Field, number: u8) {
        let Body::Value(value) = self.body(at) else { return };
        let mut json: Json = serde_json::from_slice(&value.bytes().unwrap()).unwrap();
        json[field.name()] = number.into();
        self.write(at, account(&json), Some(Edited::of(vec![field])));
    }

    fn delete(&mut self, at: usize) {
        self.write(at, Body::Tombstone, Some(Edited::of(vec![Field::Id])));
    }

    /// Returns the field, the lost value and the winning one of each conflict.
    fn send(&mut self, from: usize, to: usize) -> Vec<Json> {
        let Some(sent) = self.current[from].clone() else { return Vec::new() };
        let before = self.current[to].take().unwrap_or_else(|| sent.clone());
        let after = merged(&self.record, &before, &sent);
        self.all.push(after.clone());
        self.current[to] = Some(after);
        let conflicts = Conflict::find_in_fields(&self.record, [&before, &sent], Timestamp::MIN);
        let values = conflicts.into_iter().map(|conflict| conflict.field.unwrap());
        values.map(|values| json!([values.field, values.lost, values.winner])).collect()
    }

    fn values<const N: usize>(&self, at: usize, fields: [Field; N]) -> Json {
        fields.into_iter().map(|field| value(self.body(at), field)).collect()
    }
}

fn account(json: &Json) -> Body {
    Body::Value(Value::plain(ContentType::JSON, json.to_string().into()))
}

/// Two nodes, what to do, a value, and a wall clock. Few distinct values, so that ties are frequent.
type Step = (usize, usize, usize, u8, u64);

fn steps() -> impl Strategy<Value = Vec<Step>> {
    prop::collection::vec((0..NODES, 0..NODES, 0usize..10, 0u8..3, 1u64..6), 1..24)
}

/// Any history of a record, in which some nodes still write format 3.
fn history(mut replicas: Replicas, steps: &[Step]) -> Replicas {
    for (index, (at, other, action, number, now)) in steps.iter().copied().enumerate() {
        replicas.now = now;
        replicas.format = if index % 7 == 3 { Format::Three } else { Format::Four };
        match (replicas.record.kind, action) {
            (Kind::Meta, 0..5) => _ = replicas.set(at, Field::OF_METADATA[action], number),
            (Kind::Meta, 5) => inherit_mode(&mut replicas, at, number),
            (Kind::Meta, 6) => delete_below(&mut replicas, at, number),
            (Kind::Value, 0 | 1) => replicas.create(at, index),
            (Kind::Value, 2) => replicas.delete(at),
            (Kind::Value, 3) => replicas.change(at, Field::Disabled, number),
            (Kind::Value, 4 | 5) => replicas.change(at, Field::Scopes, number),
            _ => _ = replicas.send(other, at),
        }
    }
    replicas
}

/// Sets the first field of metadata that is absent, below a prefix with a mode.
fn inherit_mode(replicas: &mut Replicas, at: usize, bits: u8) {
    if *replicas.body(at) == Body::Tombstone {
        let (mode, ttl) = (Mode::from_bits(bits.into()).ok(), Some(Duration::from_millis(9)));
        let edited = Edited {
            written: vec![Field::Ttl],
            inherited: vec![Field::Mode],
            above: Meta::default(),
        };
        replicas.write(at, Body::Meta(Meta { mode, ttl, ..Meta::default() }), Some(edited));
    }
}

/// Deletes metadata below a prefix with a mode.
fn delete_below(replicas: &mut Replicas, at: usize, bits: u8) {
    let is_set = |field: &Field| !value(replicas.body(at), *field).is_null();
    let written = Field::OF_METADATA.into_iter().filter(is_set).collect();
    let above = Meta { mode: Mode::from_bits(bits.into()).ok(), ..Meta::default() };
    replicas.write(
        at,
        Body::Tombstone,
        Some(Edited { written, inherited: vec![Field::Mode], above }),
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn merging_is_commutative_associative_and_idempotent(
        of_user: bool,
        steps in steps(),
        picks: [prop::sample::Index; 3],
    ) {
        let replicas = if of_user { Replicas::of_user() } else { Replicas::of_metadata() };
        let Replicas { record, all, .. } = history(replicas, &steps);
        if all.is_empty() {
            return Ok(());
        }
        let [a, b, c] = picks.map(|pick| pick.get(&all));
        let merge = |first: &Version, second: &Version| merged(&record, first, second);
        let both = merge(a, b);
        prop_assert_eq!(&merge(a, a), a);
        prop_assert_eq!(&both, &merge(b, a));
        prop_assert_eq!(&both, &merge(&both, a));
        prop_assert_eq!(merge(&both, c), merge(a, &merge(b, c)));
        prop_assert_eq!(both.timestamp, a.timestamp.max(b.timestamp));
        prop_assert_eq!(both.uuid == a.uuid, both == *a, "digests differ exactly if versions do");
    }

    #[test]
    fn a_write_wins_against_the_version_that_it_replaces(of_user: bool, steps in steps()) {
        let start = || if of_user { Replicas::of_user() } else { Replicas::of_metadata() };
        let (before, after) = (history(start(), &steps[..steps.len() - 1]), history(start(), &steps));
        for pair in before.current.iter().zip(&after.current) {
            let (Some(before), Some(now)) = pair else { continue };
            prop_assert_eq!(&merged(&after.record, before, now), now);
        }
    }

    #[test]
    fn a_field_of_metadata_has_the_value_of_its_last_write(steps in steps()) {
        let (mut replicas, mut last) = (Replicas::of_metadata(), BTreeMap::new());
        for (at, other, action, number, now) in steps {
            replicas.now = now;
            let Some(field) = Field::OF_METADATA.get(action).copied() else {
                replicas.send(other, at);
                continue;
            };
            if let Some(rank) = replicas.set(at, field, number) {
                last.insert((field, rank), value(replicas.body(at), field));
            }
        }
        replicas.send(1, 0);
        replicas.send(2, 0);
        for field in Field::OF_METADATA {
            let written = last.iter().rfind(|((of, _), _)| *of == field).map(|(_, value)| value);
            prop_assert_eq!(&value(replicas.body(0), field), written.unwrap_or(&Json::Null));
        }
    }
}

#[test]
fn only_concurrent_writes_of_different_values_to_one_field_are_conflicts() {
    let mut replicas = Replicas::of_metadata();
    for (at, field, number) in [
        (0, Field::Ttl, 1),
        (0, Field::Acks, 2),
        (0, Field::Mode, 1),
        (1, Field::Ttl, 2),
        (1, Field::Acks, 2),
        (1, Field::Group, 1),
    ] {
        replicas.set(at, field, number);
    }
    assert_eq!(replicas.send(0, 2), [Json::Null; 0]);
    assert_eq!(replicas.send(0, 1), [json!(["ttl", 1, 2])]);
    replicas.set(1, Field::Mode, 2);
    assert_eq!(replicas.send(1, 2), [json!(["ttl", 1, 2])], "the mode was overwritten");
}

#[test]
fn a_mode_keeps_the_owner_that_its_writer_saw() {
    let mut replicas = Replicas::of_metadata();
    replicas.set(0, Field::Mode, 1);
    replicas.set(1, Field::Ttl, 1);
    replicas.send(0, 1);
    assert_eq!(replicas.current[1].as_ref().unwrap().owner, Some(UserId::from_bytes([0; 16])));
}

#[test]
fn an_inherited_mode_loses_against_an_earlier_chmod_without_a_conflict() {
    let mut replicas = Replicas::of_metadata();
    replicas.set(0, Field::Mode, 0xF0);
    inherit_mode(&mut replicas, 1, 0xFF);
    assert_eq!(replicas.send(0, 1), [Json::Null; 0]);
    assert_eq!(replicas.values(1, [Field::Mode, Field::Ttl]), json!(["----cdwr----", 9]));
}

#[test]
fn metadata_that_a_concurrent_write_keeps_from_being_deleted_has_the_mode_from_above() {
    let mut replicas = Replicas::of_metadata();
    replicas.set(0, Field::Mode, 0xFF);
    replicas.send(0, 1);
    replicas.send(0, 2);
    delete_below(&mut replicas, 0, 0xF0);
    replicas.send(0, 2);
    assert_eq!(*replicas.body(2), Body::Tombstone);
    replicas.set(1, Field::Ttl, 7);
    assert_eq!(replicas.send(1, 2), [Json::Null; 0]);
    assert_eq!(replicas.values(2, [Field::Mode, Field::Ttl]), json!(["----cdwr----", 7]));
}

/// Two nodes that have the user with the id 1.
fn user_on_two_nodes() -> Replicas {
    let mut replicas = Replicas::of_user();
    replicas.create(0, 1);
    replicas.send(0, 1);
    replicas
}

const OF_USER: [Field; 3] = [Field::Id, Field::Scopes, Field::Disabled];

#[test]
fn a_deleted_account_stays_deleted_whatever_is_edited_later() {
    let mut replicas = user_on_two_nodes();
    replicas.delete(0);
    replicas.change(1, Field::Scopes, 2);
    assert_eq!(replicas.send(0, 1), [Json::Null; 0]);
    assert_eq!(*replicas.body(1), Body::Tombstone);
}

#[test]
fn nothing_that_is_done_to_a_former_account_touches_a_new_one_of_the_same_name() {
    let mut replicas = user_on_two_nodes();
    replicas.delete(0);
    replicas.create(0, 2);
    replicas.change(1, Field::Disabled, 1);
    assert_eq!(replicas.send(1, 0), [Json::Null; 0]);
    replicas.delete(1);
    assert_eq!(replicas.send(1, 0), [Json::Null; 0]);
    assert_eq!(replicas.values(0, OF_USER), json!([2, 0, 0]));
}

#[test]
fn of_two_new_accounts_with_one_name_the_later_one_wins_whole_and_the_other_is_a_conflict() {
    let mut replicas = Replicas::of_user();
    replicas.create(0, 1);
    replicas.create(1, 2);
    replicas.change(0, Field::Scopes, 2);
    assert_eq!(replicas.send(0, 1), [json!(["id", 1, 2])]);
    assert_eq!(replicas.values(1, OF_USER), json!([2, 0, 0]));
}

#[test]
fn in_format_3_the_later_version_wins_whole_and_the_lost_field_is_a_conflict() {
    let mut replicas = Replicas { format: Format::Three, ..user_on_two_nodes() };
    replicas.change(0, Field::Disabled, 1);
    replicas.change(1, Field::Scopes, 2);
    assert!(replicas.send(0, 1).contains(&json!(["disabled", 1, 0])));
    assert!(replicas.all.iter().all(|version| version.fields.is_none()));
    assert_eq!(replicas.values(1, OF_USER), json!([1, 2, 0]));
}
