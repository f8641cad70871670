//! Metadata and accounts during partitions, restarts and purges: a field changes only by a write to that field, and
//! what was deleted or revoked stays so.
//!
//! The model knows writes of fields, and nothing of versions. In the end, each field has the value of its last write,
//! and each name belongs to the last account that was created with it, unless that one was deleted.

use std::collections::BTreeMap;
use std::time::Duration;

use kvs_core::account::{
    self, AccountPath, AccountRecord, Group, GroupMembership, Revocation, User,
};
use kvs_core::engine::Phase;
use kvs_core::fields::{self, Edited, Field};
use kvs_core::{
    Body, Command, ContentType, Format, GroupId, Key, Meta, Mode, Rank, RecordId, ScopeSet,
    UnixMillis, UserId, Value, VersionId, codec,
};
use kvs_storage::{
    store::{Column, Read as _},
    writer::{Applied, Write},
};
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use serde_json::Value as Json;
use uuid::Uuid;

use crate::seeds::each_seed;
use crate::world::World;

/// Short, so that many tombstones are purged during a trial.
pub(crate) const TOMBSTONE_RETENTION: Duration = Duration::from_millis(500);
/// Few, so that writes meet.
const NAMES: [&str; 3] = ["a", "b", "c"];

/// The last acknowledged write of each field, by record and by the id of the account.
#[derive(Default)]
struct Model {
    last: BTreeMap<(Vec<u8>, String, Field), (Rank, Json)>,
    /// The account that was created last under each name.
    accounts: BTreeMap<Vec<u8>, (Rank, String)>,
    revoked: Vec<RecordId>,
}

impl Model {
    fn note(&mut self, record: &RecordId, bodies: [&Body; 2], written: &[Field], rank: Rank) {
        let [before, after] = bodies.map(|body| fields::value(body, Field::Id));
        let id = if after.is_null() { &before } else { &after }.to_string();
        if before.is_null() {
            keep_later(
                self.accounts.entry(record.encode()).or_insert((rank, id.clone())),
                rank,
                &id,
            );
        }
        for field in written {
            let value = fields::value(bodies[1], *field);
            let last = self.last.entry((record.encode(), id.clone(), *field));
            keep_later(last.or_insert((rank, value.clone())), rank, &value);
        }
    }

    fn expected(&self, row: &[u8], field: Field) -> Json {
        let (_, id) = &self.accounts[row];
        let last = |field| self.last.get(&(row.to_vec(), id.clone(), field)).map(|(_, last)| last);
        let is_deleted = last(Field::Id).is_some_and(Json::is_null);
        last(field).filter(|_| !is_deleted).cloned().unwrap_or_default()
    }

    /// The first thing that a node has otherwise than the model.
    fn fault(&self, world: &World, at: usize) -> Option<String> {
        let wrong_field = |row: &Vec<u8>| {
            let record = RecordId::decode(row).unwrap();
            let body = world.body(at, &record);
            Field::of(&record).iter().find_map(|field| {
                let (found, expected) = (fields::value(&body, *field), self.expected(row, *field));
                let key = &record.key;
                (found != expected)
                    .then(|| format!("{field:?} of {key} is {found}, not {expected}"))
            })
        };
        let gone = self.revoked.iter().find(|record| world.body(at, record) == Body::Tombstone);
        let gone = gone.map(|record| format!("{} is gone", record.key));
        gone.or_else(|| self.accounts.keys().find_map(wrong_field))
    }
}

fn keep_later<T: Clone>(last: &mut (Rank, T), rank: Rank, value: &T) {
    if rank > last.0 {
        *last = (rank, value.clone());
    }
}

fn record_of(path: &AccountPath) -> RecordId {
    RecordId::value(path.key().unwrap())
}

fn body_of(record: &AccountRecord) -> Body {
    Body::Value(Value::plain(ContentType::JSON, account::encode(record).unwrap().1.into()))
}

impl World {
    /// A record that does not exist reads like a deleted one.
    pub(crate) fn body(&self, at: usize, record: &RecordId) -> Body {
        let row = self.machines[at].disk.get(Column::Data, &record.encode()).unwrap();
        row.map_or(Body::Tombstone, |row| codec::decode_row_version(&row.into()).unwrap().body)
    }

    /// Writes `body` as the API does: as an edit of one field, or else as a whole.
    fn write_body(
        &mut self,
        at: usize,
        record: &RecordId,
        (body, field): (Body, Option<Field>),
        model: &mut Model,
    ) {
        let uuid = VersionId::new(Uuid::from_u128(self.rng.random()));
        let command = match &body {
            Body::Tombstone => Command::delete(uuid),
            body => Command::put(body.clone(), uuid),
        };
        let command =
            field.map(|field| Edited::of(vec![field])).into_iter().fold(command, Command::editing);
        let (before, now) = (self.body(at, record), self.clock(at));
        let node = self.machines[at].node.as_mut().unwrap();
        let origin_started = node.origin().first_started;
        let result = node.write(Write { record: record.clone(), command }, now);
        if let Ok(Applied::Committed(receipt)) = result {
            let rank = Rank { timestamp: receipt.timestamp, origin_started, uuid };
            let written = field.as_ref().map_or(Field::of(record), std::slice::from_ref);
            model.note(record, [&before, &body], written, rank);
            self.send_to_followers(at);
        }
    }

    fn change_something(&mut self, model: &mut Model) {
        let at = self.rng.random_range(0..self.machines.len());
        if self.phase(at) != Some(Phase::Serving) || self.refuses_writes(at) {
            return;
        }
        let name = *NAMES.choose(&mut self.rng).unwrap();
        match self.rng.random_range(0..7) {
            0..3 => self.change_metadata(at, name, model),
            3 | 4 => self.change_account(at, &AccountPath::User(name.parse().unwrap()), model),
            5 => self.change_account(at, &AccountPath::Group(name.parse().unwrap()), model),
            _ => self.change_membership(at, name, model),
        }
    }

    /// Clears more often than it sets, so that metadata is often deleted.
    fn change_metadata(&mut self, at: usize, name: &str, model: &mut Model) {
        let record = RecordId::meta(Key::client(name).unwrap());
        let mut meta =
            if let Body::Meta(meta) = self.body(at, &record) { meta } else { Meta::default() };
        let number = self.rng.random_bool(0.35).then(|| self.rng.random_range(1..=u8::MAX));
        let field = *Field::OF_METADATA.choose(&mut self.rng).unwrap();
        match field {
            Field::Owner => meta.owner = number.map(|id| UserId::from_bytes([id; 16])),
            Field::Group => meta.group = number.map(|id| GroupId::from_bytes([id; 16])),
            Field::Mode => meta.mode = number.and_then(|bits| Mode::from_bits(bits.into()).ok()),
            Field::Ttl => meta.ttl = number.map(|seconds| Duration::from_secs(seconds.into())),
            Field::Sites => meta.sites = number.and_then(|count| count.try_into().ok()),
            _ => meta.acks = number.and_then(|count| count.to_string().parse().ok()),
        }
        let body = if meta.is_empty() { Body::Tombstone } else { Body::Meta(meta) };
        self.write_body(at, &record, (body, Some(field)), model);
    }

    fn change_account(&mut self, at: usize, path: &AccountPath, model: &mut Model) {
        let record = record_of(path);
        let scopes = ScopeSet::parse([format!("read:{}", self.rng.random::<u16>())]).unwrap();
        let Body::Value(value) = self.body(at, &record) else {
            let created = self.new_account(path, scopes);
            return self.write_body(at, &record, (body_of(&created), None), model);
        };
        let mut account = account::decode(&record.key, &value.bytes().unwrap()).unwrap();
        let field = match (&mut account, self.rng.random_range(0..4)) {
            (AccountRecord::User(user), 0) => {
                let revocation = AccountRecord::Revocation(Revocation::user(user.id));
                let revoked = record_of(&revocation.path());
                self.write_body(at, &revoked, (body_of(&revocation), None), model);
                model.revoked.push(revoked);
                Field::Id
            }
            (AccountRecord::User(user), 1) => {
                user.disabled = self.rng.random();
                Field::Disabled
            }
            (
                AccountRecord::User(User { scopes: before, .. })
                | AccountRecord::Group(Group { scopes: before, .. }),
                1..,
            ) => {
                *before = scopes;
                Field::Scopes
            }
            _ => Field::Id,
        };
        let body = if field == Field::Id { Body::Tombstone } else { body_of(&account) };
        self.write_body(at, &record, (body, Some(field)), model);
    }

    fn new_account(&mut self, path: &AccountPath, scopes: ScopeSet) -> AccountRecord {
        let (id, created_at) = (Uuid::from_u128(self.rng.random()), UnixMillis(0));
        match path.clone() {
            AccountPath::User(name) => {
                let id = UserId::new(id);
                AccountRecord::User(User { id, name, scopes, disabled: false, created_at })
            }
            AccountPath::Group(name) => {
                AccountRecord::Group(Group { id: GroupId::new(id), name, scopes, created_at })
            }
            other => panic!("{other:?} has no name"),
        }
    }

    fn change_membership(&mut self, at: usize, name: &str, model: &mut Model) {
        let (group, user) =
            (GroupId::from_bytes([1; 16]), UserId::from_bytes([name.as_bytes()[0]; 16]));
        let membership = AccountRecord::Membership(GroupMembership { group, user });
        let body = if self.rng.random() { body_of(&membership) } else { Body::Tombstone };
        self.write_body(at, &record_of(&membership.path()), (body, None), model);
    }

    /// Heals the cluster, and compares every node with the model.
    fn check_fields(&mut self, model: &Model) -> Result<(), String> {
        self.heal(Duration::from_mins(2))?;
        let fault = (0..self.machines.len()).find_map(|at| Some((at, model.fault(self, at)?)));
        fault.map_or(Ok(()), |(at, fault)| Err(format!("{at}: {fault}\n{}", self.log.join("\n"))))
    }
}

/// Later writes hide a wrong merge, so rounds are short, and each ends with a check.
fn trial(seed: u64, format: Format) -> Result<String, String> {
    let count = 2 + usize::try_from(seed % 3).unwrap();
    let mut world = World::new(seed, count, TOMBSTONE_RETENTION);
    for at in 0..count {
        world.start_within(at, Duration::from_millis(500));
    }
    world.heal(Duration::from_secs(20))?;
    if format != Format::NEWEST {
        world.return_to_format(format)?;
    }
    merge_by_field(world)
}

pub(crate) fn merge_by_field(mut world: World) -> Result<String, String> {
    let count = world.machines.len();
    let mut model = Model::default();
    for _ in 0..6 {
        world.network.island = (0..count).filter(|_| world.rng.random()).collect();
        for _ in 0..60 {
            let pause = Duration::from_millis(world.rng.random_range(1..200));
            world.run(pause);
            world.change_something(&mut model);
            if world.rng.random_bool(0.05) {
                world.inject_fault();
            }
            if world.rng.random_bool(0.02) {
                world.change_cuts();
            }
        }
        world.check_fields(&model)?;
        // Purges none, some or all of the tombstones before the next round.
        let pause = Duration::from_secs(world.rng.random_range(0..20));
        world.run(pause);
    }
    world.run(Duration::from_secs(30));
    world.check_fields(&model)?;
    let mut tombstones = world.machines[0].disk.scan(Column::ByAbsenceTime, &[], &[0xff; 9]);
    while let Some((row, _)) = tombstones.next().unwrap() {
        let record = RecordId::decode(&row[8..]).unwrap();
        if !Field::of(&record).is_empty() {
            return Err(format!("the tombstone of {} was never purged", record.key));
        }
    }
    Ok(format!("{} fields were written", model.last.len()))
}

#[test]
fn a_field_changes_only_by_a_write_to_that_field() {
    each_seed("fields", 40, |seed| trial(seed, Format::NEWEST));
}

#[test]
fn the_law_finds_the_faults_of_merging_whole_records_in_format_3() {
    let fault = (0..10).find_map(|seed| trial(seed, Format::Three).err()).unwrap();
    let first_line = fault.lines().next().unwrap();
    assert!(first_line.contains(", not "), "{first_line}");
}
