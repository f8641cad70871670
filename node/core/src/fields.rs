//! Records whose fields merge separately: metadata, users and groups. From format 4 on, a version of such a record
//! lists the last write of each field ([`FieldWrites`]), and two versions merge field by field.
//!
//! - A version without that list is a write of all fields. Earlier formats have only those, and so does a new account.
//! - Of two writes of a field, the later one wins.
//! - An account is more than its name: fields merge only between versions that descend from the same write of all
//!   fields. Otherwise the later of these two wins as a whole, so nothing that is done to a former account touches a
//!   new one of the same name.
//! - Deleting an account is a write of [`Field::Id`], which no write of another field takes back.
//! - Metadata is deleted once no field is set, and that of the prefix above applies. If a concurrent write keeps it
//!   alive, the other fields have the values from above: their defaults could open what both writers saw as private.
//!
//! A merged version has the timestamp of its latest write, and an id that is derived from its writes. Nodes that have
//! merged the same writes therefore have the same version, and equal digests.
//!
//! Laws, each a property test: [`merged`] is commutative, associative and idempotent; its result is never older than
//! either version; a field of metadata has the value of its last write.

mod values;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::account::AccountPath;
use crate::clock::Timestamp;
use crate::id::VersionId;
use crate::key::{Kind, RecordId};
use crate::merge::Rank;
use crate::metadata::Meta;
use crate::version::{Body, Head, Version};

/// The numbers are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[repr(u8)]
pub enum Field {
    Owner = 1,
    Group = 2,
    Mode = 3,
    Ttl = 4,
    Acks = 5,
    /// Which user or group has the name; none after a delete.
    Id = 6,
    Scopes = 7,
    Disabled = 8,
    /// Whether a user is in a group: the only field of a membership.
    Member = 9,
    Sites = 10,
}

impl Field {
    pub const OF_METADATA: [Self; 6] =
        [Self::Owner, Self::Group, Self::Mode, Self::Ttl, Self::Acks, Self::Sites];

    pub fn from_byte(byte: u8) -> Option<Self> {
        let of_accounts = [Self::Id, Self::Scopes, Self::Disabled, Self::Member];
        Self::OF_METADATA.into_iter().chain(of_accounts).find(|field| *field as u8 == byte)
    }

    /// As in the API, and in the JSON of accounts.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Owner => "owner",
            Self::Group => "group",
            Self::Mode => "mode",
            Self::Ttl => "ttl",
            Self::Acks => "acks",
            Self::Sites => "sites",
            Self::Id => "id",
            Self::Scopes => "scopes",
            Self::Disabled => "disabled",
            Self::Member => "member",
        }
    }

    /// The fields of a record. Values, tokens and all other records have none.
    pub fn of(record: &RecordId) -> &'static [Self] {
        if record.kind == Kind::Meta {
            return &Self::OF_METADATA;
        }
        match record.key.is_system().then(|| AccountPath::parse(&record.key)).flatten() {
            Some(AccountPath::User(_)) => &[Self::Id, Self::Scopes, Self::Disabled],
            Some(AccountPath::Group(_)) => &[Self::Id, Self::Scopes],
            Some(AccountPath::Membership(..)) => &[Self::Member],
            _ => &[],
        }
    }
}

/// The fields that a command writes. Its body has the others as they were.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Edited {
    pub written: Vec<Field>,
    /// Fields that new metadata takes over from the prefix above. No client asked for their values, so they lose
    /// against every concurrent write.
    pub inherited: Vec<Field>,
    /// If the command deletes metadata: what applies instead.
    pub above: Meta,
}

impl Edited {
    pub fn of(written: Vec<Field>) -> Self {
        Self { written, ..Self::default() }
    }

    /// A write of the fields that differ.
    pub fn between(record: &RecordId, before: &Body, after: &Body) -> Self {
        let differs = |field: &Field| value(before, *field) != value(after, *field);
        Self::of(Field::of(record).iter().copied().filter(differs).collect())
    }
}

/// The writes that a version consists of. None of these heads has such a list itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldWrites {
    /// The latest write of all, also if none of its values is left.
    pub latest: Head,
    /// The last write of all fields.
    pub whole: Option<Head>,
    /// Writes of single fields since then.
    pub edits: BTreeMap<Field, Edit>,
}

/// The write of one field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Edit {
    pub write: Head,
    /// The time by which it wins or loses: that of the write, or an earlier one for an inherited value.
    pub ranks_at: Timestamp,
    /// See [`Edited::above`].
    pub above: Meta,
}

impl Edit {
    fn of(write: Head) -> Self {
        Self { ranks_at: write.timestamp, write, above: Meta::default() }
    }

    fn is_inherited(&self) -> bool {
        self.ranks_at < self.write.timestamp
    }

    const fn rank(&self) -> (Timestamp, Rank) {
        (self.ranks_at, self.write.rank())
    }
}

impl FieldWrites {
    fn of(head: &Head) -> Self {
        let whole =
            || Self { latest: head.clone(), whole: Some(head.clone()), edits: BTreeMap::new() };
        head.fields.as_deref().map_or_else(whole, Clone::clone)
    }

    pub fn iter(&self) -> impl Iterator<Item = &Head> {
        let edits = self.edits.values().map(|edit| &edit.write);
        std::iter::once(&self.latest).chain(&self.whole).chain(edits)
    }

    /// A number below 2^67 that grows whenever a field of metadata gets a later write.
    pub fn progress(&self) -> u128 {
        let last = Field::OF_METADATA.into_iter().filter_map(|field| self.last(field));
        last.map(|edit| u128::from(edit.ranks_at.bits())).sum()
    }

    /// The last write of a field.
    fn last(&self, field: Field) -> Option<Edit> {
        self.edits.get(&field).cloned().or_else(|| self.whole.clone().map(Edit::of))
    }

    /// The version that has these writes, and their values in `body`.
    fn into_version(self, body: Body) -> Version {
        if self.edits.is_empty() && self.whole.as_ref().map(Head::rank) == Some(self.latest.rank())
        {
            return self.latest.with_body(body);
        }
        // The first writer of metadata owns a prefix that has no other owner. A mode is meant for the owner that its
        // writer saw, so a concurrent write of another field must not replace that owner.
        let has_mode = matches!(&body, Body::Meta(meta) if meta.mode.is_some());
        let of_mode = self.last(Field::Mode).filter(|_| has_mode).map(|edit| edit.write);
        let Head { owner, created_at, .. } = *of_mode.as_ref().unwrap_or(&self.latest);
        let latest = self.latest.clone().with_body(body);
        Version { uuid: self.id(), owner, created_at, fields: Some(Arc::new(self)), ..latest }
    }

    fn id(&self) -> VersionId {
        let mut hasher = blake3::Hasher::new_derive_key("kvs fields 1: id of a version");
        for write in self.iter() {
            hasher.update(&write.timestamp.bits().to_le_bytes()).update(write.uuid.as_bytes());
        }
        for field in self.edits.keys() {
            hasher.update(&[*field as u8]);
        }
        let mut bytes = [0; 16];
        hasher.finalize_xof().fill(&mut bytes);
        VersionId::new(uuid::Builder::from_custom_bytes(bytes).into_uuid())
    }
}

/// What a record is after a node has received both versions, in whatever order. For records without fields, and for
/// versions of earlier formats, that is the one that [`merge`](crate::merge()) picks.
pub fn merged(record: &RecordId, first: &Version, second: &Version) -> Version {
    let fields = Field::of(record);
    if fields.is_empty() || first.fields.is_none() && second.fields.is_none() {
        return std::cmp::max_by_key(first, second, |version| version.rank()).clone();
    }
    let pair = Pair::of(record, first, second);
    let [one, other] = pair.sides.each_ref().map(|side| &side.writes);
    let winning_edit = |field: &Field| {
        let (_, winner) = pair.loser_and_winner(*field);
        Some((*field, winner.writes.edits.get(field)?.clone()))
    };
    let writes = FieldWrites {
        latest: std::cmp::max_by_key(&one.latest, &other.latest, |write| write.rank()).clone(),
        whole: one.whole.iter().chain(&other.whole).max_by_key(|write| write.rank()).cloned(),
        edits: fields.iter().filter_map(winning_edit).collect(),
    };
    let winner = |field| pair.loser_and_winner(field).1.body;
    let body = match record.kind {
        Kind::Meta => values::metadata(&writes, winner),
        Kind::Value => values::account(fields, winner),
    };
    writes.into_version(body)
}

/// Turns `version`, which a client wrote over `current`, into a write of only the `edited` fields.
pub(crate) fn edit(
    current: Option<&Head>,
    version: Version,
    edited: &Edited,
    purge_horizon: Timestamp,
) -> Version {
    let write = version.head();
    let mut writes = match current {
        Some(current) => FieldWrites { latest: write.clone(), ..FieldWrites::of(current) },
        None => FieldWrites { latest: write.clone(), whole: None, edits: BTreeMap::new() },
    };
    // What an earlier delete left to the prefix above is now as this write has it.
    let left = writes.edits.iter().filter(|(_, edit)| !edit.above.is_empty());
    let inherited: BTreeSet<Field> =
        left.map(|(field, _)| field).chain(&edited.inherited).copied().collect();
    let edit = Edit { above: edited.above.clone(), ..Edit::of(write) };
    for field in &inherited {
        // Just after what this node knows of the field, which may be in a tombstone that only this node has purged.
        let known = writes.last(*field).map_or(Timestamp::MIN, |edit| edit.ranks_at);
        let ranks_at = known.max(purge_horizon).next();
        writes.edits.insert(*field, Edit { ranks_at, ..edit.clone() });
    }
    writes.edits.extend(edited.written.iter().map(|field| (*field, edit.clone())));
    writes.into_version(version.body)
}

/// The last write of a field in a version.
pub fn last_write(head: &Head, field: Field) -> Option<Head> {
    FieldWrites::of(head).last(field).map(|edit| edit.write)
}

/// Whether no client has set this field of metadata, so that it has the value of the prefix above at some earlier time.
pub fn is_inherited(version: &Version, field: Field) -> bool {
    let last = version.fields.as_ref().map(|writes| writes.last(field));
    last.is_some_and(|last| last.is_none_or(|edit| edit.is_inherited()))
}

/// The value of a field; `null` if it is not set. A time to live is in milliseconds.
pub fn value(body: &Body, field: Field) -> Json {
    values::of(body, field)
}

/// An account with one field as in `other`.
pub fn with_field_of(record: &RecordId, account: &Body, other: &Body, field: Field) -> Body {
    values::account(Field::of(record), |each| if each == field { other } else { account })
}

/// A write of a field that loses against one whose writer did not know it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LostWrite {
    pub(crate) field: Field,
    pub(crate) lost: (Head, Json),
    pub(crate) winner: (Head, Json),
}

/// The concurrent writes of different values to one field that merging two versions decides.
pub(crate) fn lost_writes(record: &RecordId, first: &Version, second: &Version) -> Vec<LostWrite> {
    let pair = Pair::of(record, first, second);
    let are_two_accounts = value(&first.body, Field::Id) != value(&second.body, Field::Id);
    let fields = if are_two_accounts { &[Field::Id] } else { Field::of(record) };
    let lost_write = |field: &Field| {
        let (loser, winner) = pair.loser_and_winner(*field);
        let (lost, won) = (loser.writes.last(*field)?, winner.writes.last(*field)?);
        let is_inherited = lost.is_inherited();
        // The account is gone as its deleter asked, also if another one has its name now.
        let is_deleted = loser.writes.edits.contains_key(&Field::Id);
        let is_overwrite = won.write.knew(&lost.write);
        let lost = (lost.write, value(loser.body, *field));
        let winner = (won.write, value(winner.body, *field));
        let is_lost = !is_inherited && !is_deleted && !is_overwrite && lost.1 != winner.1;
        is_lost.then_some(LostWrite { field: *field, lost, winner })
    };
    fields.iter().filter_map(lost_write).collect()
}

/// Two versions of a record.
struct Pair<'a> {
    sides: [Side<'a>; 2],
    is_account: bool,
}

struct Side<'a> {
    writes: FieldWrites,
    body: &'a Body,
}

impl<'a> Pair<'a> {
    fn of(record: &RecordId, first: &'a Version, second: &'a Version) -> Self {
        let side = |version: &'a Version| Side {
            writes: FieldWrites::of(&version.head()),
            body: &version.body,
        };
        Self { sides: [side(first), side(second)], is_account: record.kind != Kind::Meta }
    }

    fn loser_and_winner(&self, field: Field) -> (&Side<'a>, &Side<'a>) {
        let rank = |side: &Side<'_>| {
            let account = side.writes.whole.as_ref().filter(|_| self.is_account).map(Head::rank);
            (account, side.writes.last(field).map(|edit| edit.rank()))
        };
        let [first, second] = &self.sides;
        if rank(first) > rank(second) { (second, first) } else { (first, second) }
    }
}
