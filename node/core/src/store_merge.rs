//! Merging another store into this one (`kvs cluster merge`): what becomes of each of its records.
//!
//! The later write wins, as between nodes. But the winners are written anew instead of being replicated: every member is
//! proven to have all versions up to its watermark, and sessions, cursors and purging rely on that.

pub mod access;
mod dates;
pub mod endings;
pub mod provenance;
pub mod replay;
pub mod revocations;

use serde::{Deserialize, Serialize};

use crate::account::AccountPath;
use crate::clock::{Timestamp, UnixMillis};
use crate::decide::{Command, Condition, Expiry};
use crate::fields::{self, Edited, Field};
use crate::id::{NodeId, VersionId};
use crate::key::{Kind, RecordId};
use crate::members::Member;
use crate::merge::Rank;
use crate::metadata::Meta;
use crate::record_kind::{InMerge, RecordKind};
use crate::version::{Body, Version};
use crate::wire::EncodedVersion;

/// Records of the other store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MergeBatch {
    /// This store has had everything that the other one has up to here.
    pub replicated_up_to: Timestamp,
    /// Members of this store whose writes reached the other one over a link. This store has had all of those.
    pub remote_members: Vec<NodeId>,
    /// The member that had the other store, for which this one may have a [receipt](Member::receipt).
    pub member: Option<Member>,
    /// When the merge began, by the clock of this node. It must have all that its members wrote before.
    pub began: UnixMillis,
    /// Whether a person has allowed that keys become open to more users.
    pub may_open: bool,
    pub offers: Vec<Offer>,
}

/// The current version of a record in the other store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    pub current: EncodedVersion,
    /// The versions that it replaced there, as far as that store has kept them.
    pub earlier: Vec<VersionId>,
    /// The metadata that governs a value there.
    pub governing: Option<EncodedVersion>,
}

#[derive(Clone, Copy, Debug)]
pub struct MergeContext {
    pub now: UnixMillis,
    /// A version with a later date was written under a wrong clock.
    pub latest_date: UnixMillis,
    /// See [`MergeBatch::replicated_up_to`].
    pub replicated_up_to: Timestamp,
    /// A record that is missing here was deleted and purged if the other store's version is no later than this.
    pub purged_up_to: Timestamp,
    /// Whether the other store has replaced the very version that this one has. That version may look later here, since
    /// an earlier merge wrote it anew.
    pub is_replaced_there: bool,
    /// Whether this store has replaced the very version that the other one has.
    pub is_replaced_here: bool,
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
    /// The record is left out until a person decides.
    Withhold(Withheld),
}

impl MergeStep {
    const fn command(&self) -> Option<&Command> {
        match self {
            Self::Add(command) | Self::Replace(command) | Self::Delete(command) => Some(command),
            Self::Unchanged | Self::Keep(_) | Self::Withhold(_) => None,
        }
    }

    /// What the record is afterwards, if it changes.
    pub fn body(&self) -> Option<Body> {
        let command = self.command()?;
        let command = if let Command::Edit(_, edited) = command { edited } else { command };
        Some(if let Command::Put { body, .. } = command { body.clone() } else { Body::Tombstone })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Kept {
    #[error("it was written later here")]
    Newer,
    #[error("it was deleted later here")]
    Deleted,
    #[error("it was erased here")]
    Erased,
    #[error("the two stores have different records for this name")]
    OtherAccount,
    #[error("it came with an earlier merge, and it is not known which store has the later fields")]
    MergedBefore,
    #[error("the user is disabled here")]
    Disabled,
    #[error("only its values are merged; repeat `kvs apply` to record it here")]
    Deployment,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Withheld {
    #[error("it would open keys of this store")]
    OpensKeys,
    #[error("more users could read it here")]
    Revealed,
    #[error("it is dated in the future, and may have been changed here since")]
    OrderUnknown,
    #[error("a merge may have written it here more than 30 days ago, so its true date is unknown")]
    DateExpired,
    #[error("it would give devices access that they do not have here")]
    AdmitsDevices,
}

impl MergeBatch {
    pub fn encode(&self) -> Vec<u8> {
        crate::wire::encode(self)
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, crate::wire::WireError> {
        crate::wire::decode("batch of versions", bytes)
    }
}

/// Whether a merge considers a record at all. The first accounts are left out, since every store creates its own.
pub fn is_merged(record: &RecordId, version: &Version, has_same_cluster_file: bool) -> bool {
    let is_initial =
        version.timestamp <= Timestamp::MIN.next() && AccountPath::parse(&record.key).is_some();
    match RecordKind::of(record).policies().merge {
        InMerge::Merged | InMerge::Listed => !is_initial,
        InMerge::WithClusterFile => has_same_cluster_file && !is_initial,
        InMerge::Omitted => false,
    }
}

/// `theirs` is the other store's version of the record.
pub fn merge_record(
    record: &RecordId,
    ours: Option<&Version>,
    theirs: &Version,
    context: &MergeContext,
) -> MergeStep {
    let step = merge_by_dates(record, ours, theirs, context);
    if RecordKind::of(record).policies().merge == InMerge::Listed {
        return step.body().map_or(MergeStep::Unchanged, |_| MergeStep::Keep(Kept::Deployment));
    }
    match ours.filter(|_| step.body().is_some()) {
        Some(ours) if context.is_replaced_here && !context.is_replaced_there => {
            MergeStep::Keep(if ours.body == Body::Tombstone { Kept::Deleted } else { Kept::Newer })
        }
        Some(ours) if dates::is_order_unknown(ours, theirs, context) => {
            MergeStep::Withhold(Withheld::OrderUnknown)
        }
        _ => step,
    }
}

fn merge_by_dates(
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
        Some(ours) if ours.rank() > theirs.rank() && !context.is_replaced_there => {
            MergeStep::Keep(Kept::Newer)
        }
        Some(ours) if is_live(theirs) => MergeStep::Replace(put(theirs, Some(ours), context)),
        Some(ours) => MergeStep::Delete(delete(ours, theirs.uuid)),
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
    let is_later = |tombstone: &Version| tombstone.rank() > written && !context.is_replaced_there;
    if tombstone.map_or(written.timestamp <= context.purged_up_to, is_later) {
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
    let body = match (&ours.body, &theirs.body) {
        _ if is_account(record) && creation(ours) != creation(theirs) => {
            if fields::value(&ours.body, Field::Id) != fields::value(&theirs.body, Field::Id) {
                return MergeStep::Keep(Kept::OtherAccount);
            }
            // An earlier merge wrote the account anew, so the times of its fields are lost. Disabling cannot do harm.
            let changed_here =
                ours.fields.as_ref().and_then(|writes| writes.edits.get(&Field::Disabled));
            if changed_here.is_some() || fields::value(&theirs.body, Field::Disabled) != true {
                return MergeStep::Keep(Kept::MergedBefore);
            }
            fields::with_field_of(record, &ours.body, &theirs.body, Field::Disabled)
        }
        // Before format 4, a write does not say which of its fields a client changed. So it only adds those that are not
        // set, and takes permissions away.
        (Body::Meta(set), Body::Meta(other)) if theirs.fields.is_none() => {
            let later = other.mode.filter(|_| theirs.rank() > ours.rank());
            Body::Meta(Meta {
                owner: set.owner.or(other.owner),
                group: set.group.or(other.group),
                mode: set
                    .mode
                    .map(|mode| later.map_or(mode, |later| mode.and(later)))
                    .or(other.mode),
                ttl: set.ttl.or(other.ttl),
                acks: set.acks.or(other.acks),
                sites: set.sites.or(other.sites),
            })
        }
        _ => fields::merged(record, ours, theirs).body,
    };
    let edited = Edited::between(record, &ours.body, &body);
    if edited.written.is_empty() {
        MergeStep::Keep(Kept::Newer)
    } else if body == Body::Tombstone {
        let edited = if is_account(record) { Edited::of(vec![Field::Id]) } else { edited };
        MergeStep::Delete(delete(ours, context.new_id).editing(edited))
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
    ours.uuid == theirs.uuid || ours.has_content_of(theirs)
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

fn delete(ours: &Version, uuid: VersionId) -> Command {
    Command::Delete { condition: Condition::Is(vec![ours.uuid]), uuid }
}

#[cfg(test)]
mod tests;
