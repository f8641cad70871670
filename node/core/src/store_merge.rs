//! Merging another store into this one (`kvs cluster merge`): what becomes of each of its records.
//!
//! The later write wins, as between nodes. But the winners are written anew instead of being replicated: every member is
//! proven to have all versions up to its watermark, and sessions, cursors and purging rely on that.

use serde::{Deserialize, Serialize};

use crate::account::AccountPath;
use crate::clock::{Timestamp, UnixMillis};
use crate::decide::{Command, Condition, Expiry};
use crate::fields::{self, Edited, Field};
use crate::flags::flags;
use crate::id::VersionId;
use crate::key::{Kind, RecordId};
use crate::merge::Rank;
use crate::metadata::Meta;
use crate::version::{Body, Version};
use crate::wire::VersionBatch;

/// Current versions of the other store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MergeBatch {
    /// This store has had everything that the other one has up to here.
    pub replicated_up_to: Timestamp,
    pub versions: VersionBatch,
}

#[derive(Clone, Copy, Debug)]
pub struct MergeContext {
    pub now: UnixMillis,
    /// A record that is missing here was deleted and purged if the other store's version is no later than this.
    pub purged_up_to: Timestamp,
    /// For a version that combines fields. Others keep their ids, which have the flags of a value.
    pub new_id: VersionId,
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub enum MergeStep {
    Unchanged,
    Add(Command),
    Replace(Command),
    Delete(Command),
    /// This store's version stays, although the other one differs.
    Keep(Kept),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Kept {
    #[error("it was written later here")]
    Newer,
    #[error("it was deleted later here")]
    Deleted,
    #[error("the two stores have different records for this name")]
    OtherAccount,
    #[error("the user is disabled here")]
    Disabled,
}

impl MergeBatch {
    pub fn encode(&self) -> Vec<u8> {
        crate::wire::encode(self)
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, crate::wire::WireError> {
        crate::wire::decode("batch of versions", bytes)
    }
}

/// Whether a record is merged at all: keys, metadata and accounts are, but not what nodes write by themselves. Tokens and
/// their signing keys are only valid with the cluster file that they were made with.
pub fn is_merged(record: &RecordId, version: &Version, has_same_cluster_file: bool) -> bool {
    match AccountPath::parse(&record.key) {
        Some(AccountPath::Token(_) | AccountPath::SigningKey(_)) if !has_same_cluster_file => false,
        Some(_) => version.timestamp > Timestamp::MIN.next(),
        None => !record.key.is_system(),
    }
}

/// `theirs` is the other store's version of the record.
pub fn merge_record(
    record: &RecordId,
    ours: Option<&Version>,
    theirs: &Version,
    context: &MergeContext,
) -> MergeStep {
    let is_live = |version: &Version| version.absence(context.now).is_none();
    match ours.filter(|ours| is_live(ours)) {
        None if !is_live(theirs) => MergeStep::Unchanged,
        None => add(record, ours, theirs, context),
        Some(ours) if is_live(theirs) && is_equal(ours, theirs) => MergeStep::Unchanged,
        Some(ours) if has_fields(record) => merge_fields(record, ours, theirs, context),
        Some(ours) if ours.rank() > theirs.rank() => MergeStep::Keep(Kept::Newer),
        Some(ours) if is_live(theirs) => MergeStep::Replace(put(theirs, Some(ours), context)),
        Some(ours) => MergeStep::Delete(delete(ours, context)),
    }
}

fn add(
    record: &RecordId,
    tombstone: Option<&Version>,
    theirs: &Version,
    context: &MergeContext,
) -> MergeStep {
    // No later change of a field takes back that an account was deleted.
    let written = creation(theirs).filter(|_| is_account(record)).unwrap_or(theirs.rank());
    if tombstone
        .map_or(written.timestamp <= context.purged_up_to, |tombstone| tombstone.rank() > written)
    {
        return MergeStep::Keep(Kept::Deleted);
    }
    let command = put(theirs, None, context);
    MergeStep::Add(match record.kind {
        Kind::Meta => command.editing(Edited::between(record, &Body::Tombstone, &theirs.body)),
        Kind::Value => command,
    })
}

fn merge_fields(
    record: &RecordId,
    ours: &Version,
    theirs: &Version,
    context: &MergeContext,
) -> MergeStep {
    if is_account(record) && creation(ours) != creation(theirs) {
        return MergeStep::Keep(Kept::OtherAccount);
    }
    let body = match (&ours.body, &theirs.body) {
        // Before format 4, a write does not say which of its fields a client changed. So it only adds those that are not set.
        (Body::Meta(set), Body::Meta(other)) if theirs.fields.is_none() => Body::Meta(Meta {
            owner: set.owner.or(other.owner),
            group: set.group.or(other.group),
            mode: set.mode.or(other.mode),
            ttl: set.ttl.or(other.ttl),
            acks: set.acks.or(other.acks),
        }),
        _ => fields::merged(record, ours, theirs).body,
    };
    let edited = Edited::between(record, &ours.body, &body);
    if edited.written.is_empty() {
        MergeStep::Keep(Kept::Newer)
    } else if body == Body::Tombstone {
        let edited = if is_account(record) { Edited::of(vec![Field::Id]) } else { edited };
        MergeStep::Delete(delete(ours, context).editing(edited))
    } else if edited.written.contains(&Field::Disabled)
        && fields::value(&ours.body, Field::Disabled) == true
    {
        MergeStep::Keep(Kept::Disabled)
    } else {
        let merged = Version { uuid: context.new_id, body, ..ours.clone() };
        MergeStep::Replace(put(&merged, Some(ours), context).editing(edited))
    }
}

fn has_fields(record: &RecordId) -> bool {
    record.kind == Kind::Meta || is_account(record)
}

/// Whether it is a user or a group.
fn is_account(record: &RecordId) -> bool {
    Field::of(record).contains(&Field::Id)
}

/// The last write of all fields, which for an account is the one that created it.
fn creation(version: &Version) -> Option<Rank> {
    match &version.fields {
        Some(writes) => writes.whole.as_ref().map(Version::rank),
        None => Some(version.rank()),
    }
}

/// A version that an earlier merge wrote has the id of the original, and expires a moment later.
fn is_equal(ours: &Version, theirs: &Version) -> bool {
    let has_same_body = match (&ours.body, &theirs.body) {
        (Body::Value(one), Body::Value(other)) => {
            one.content_type == other.content_type
                && flags(ours.uuid) == flags(theirs.uuid)
                && one.bytes().ok() == other.bytes().ok()
        }
        (one, other) => one == other,
    };
    ours.uuid == theirs.uuid || has_same_body && ours.expires_at == theirs.expires_at
}

/// Writes a version anew, unless another one than `replaced` is there by then.
fn put(version: &Version, replaced: Option<&Version>, context: &MergeContext) -> Command {
    let remaining =
        |at: UnixMillis| std::time::Duration::from_millis(at.0.saturating_sub(context.now.0));
    Command::Put {
        body: version.body.clone(),
        expiry: version.expires_at.map(remaining).map_or(Expiry::Never, Expiry::After),
        condition: replaced
            .map_or(Condition::Absent, |replaced| Condition::Is(vec![replaced.uuid])),
        uuid: version.uuid,
        author: version.owner,
    }
}

fn delete(ours: &Version, context: &MergeContext) -> Command {
    Command::Delete { condition: Condition::Is(vec![ours.uuid]), uuid: context.new_id }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::id::NodeId;
    use crate::key::Key;
    use crate::value::{ContentType, Value};
    use crate::version::Origin;
    use crate::version_vector::VersionVector;

    fn version(millis: u64, body: Body) -> Version {
        Version {
            timestamp: Timestamp::at(UnixMillis(millis)),
            origin: Origin { node: NodeId::from_bytes([1; 16]), first_started: UnixMillis(1) },
            uuid: VersionId::new(Uuid::new_v4()),
            created_at: UnixMillis(millis),
            owner: None,
            expires_at: None,
            replaced: VersionVector::default(),
            fields: None,
            body,
        }
    }

    fn value(millis: u64, json: &'static str) -> Version {
        version(millis, Body::Value(Value::plain(ContentType::JSON, json.into())))
    }

    fn step(record: &RecordId, ours: Option<&Version>, theirs: &Version) -> MergeStep {
        let (now, purged_up_to) = (UnixMillis(100), Timestamp::at(UnixMillis(10)));
        merge_record(
            record,
            ours,
            theirs,
            &MergeContext { now, purged_up_to, new_id: VersionId::new(Uuid::nil()) },
        )
    }

    #[test]
    fn the_later_write_of_a_value_wins_and_a_purged_delete_stays() {
        let deleted = |millis| version(millis, Body::Tombstone);
        let expired = Version { expires_at: Some(UnixMillis(50)), ..value(40, "2") };
        for (ours, theirs, expected) in [
            (None, value(20, "1"), "Add"),
            (None, value(10, "1"), "Keep(Deleted)"),
            (None, deleted(20), "Unchanged"),
            (None, expired, "Unchanged"),
            (Some(value(20, "1")), value(30, "2"), "Replace"),
            (Some(value(30, "1")), value(20, "2"), "Keep(Newer)"),
            (Some(value(20, "1")), value(30, "1"), "Unchanged"),
            (Some(value(20, "1")), deleted(30), "Delete"),
            (Some(value(30, "1")), deleted(20), "Keep(Newer)"),
            (Some(deleted(30)), value(20, "1"), "Keep(Deleted)"),
            (Some(deleted(20)), value(30, "1"), "Add"),
        ] {
            let found = step(&RecordId::value(Key::client("a").unwrap()), ours.as_ref(), &theirs);
            assert!(
                format!("{found:?}").starts_with(expected),
                "{ours:?} and {theirs:?}: {found:?}"
            );
        }
    }

    #[test]
    fn later_metadata_of_an_earlier_format_takes_no_mode_away() {
        let private = Meta { mode: Some("cdwr--------".parse().unwrap()), ..Meta::default() };
        let expiring = Meta { ttl: Some(std::time::Duration::from_secs(9)), ..Meta::default() };
        let both = Body::Meta(Meta { ttl: expiring.ttl, ..private.clone() });
        let (ours, theirs) = (version(20, Body::Meta(private)), version(30, Body::Meta(expiring)));
        let found = step(&RecordId::meta(Key::client("hr").unwrap()), Some(&ours), &theirs);
        let MergeStep::Replace(Command::Edit(edited, command)) = found else { panic!("{found:?}") };
        assert_eq!(edited.written, [Field::Ttl]);
        assert!(matches!(*command, Command::Put { body, .. } if body == both));
    }

    #[test]
    fn an_account_of_the_same_name_is_neither_replaced_nor_deleted() {
        let record = RecordId::value(AccountPath::User("ann".parse().unwrap()).key().unwrap());
        for theirs in [value(30, r#"{"id":2}"#), version(30, Body::Tombstone)] {
            let found = step(&record, Some(&value(20, r#"{"id":1}"#)), &theirs);
            assert_eq!(found, MergeStep::Keep(Kept::OtherAccount));
        }
    }
}
