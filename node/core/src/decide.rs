//! What a command does to a record: a pure function of the current version, the command and the
//! timestamp that the new version would get.

use std::time::Duration;

use thiserror::Error;

use crate::clock::{Timestamp, UnixMillis};
use crate::fields::{self, Edited, FieldWrites};
use crate::id::{NodeTag, UserId, VersionId};
use crate::key::RecordId;
use crate::merge::{MergeOutcome, Superseded, merge};
use crate::version::{Absence, Body, Head, Lineage, Origin, Version};
use crate::version_vector::VersionVector;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Write a body, if the condition holds.
    Put {
        body: Body,
        expiry: Expiry,
        condition: Condition,
        uuid: VersionId,
        /// Becomes the owner of a new key.
        author: Option<UserId>,
    },
    /// Write a tombstone, if the record exists and the condition holds.
    Delete { condition: Condition, uuid: VersionId },
    /// The command writes only these fields of the record. Its condition must ensure that the others are unchanged.
    /// Before format 4, it writes all of them.
    Edit(Edited, Box<Self>),
    /// Take over a version that another node accepted, if it wins. See [`merge_fields`] for versions with fields.
    Merge(Version),
    /// Run the command with a causal context: the client knows these versions, which the node may lack, and the new
    /// version replaces them too. The caller puts them into the [`WriteContext`].
    WithContext(VersionVector, Box<Self>),
    /// Run the command only if the record is still as it was when access was granted.
    Guarded(PermissionGuard, Box<Self>),
    /// Takes a key of an edge back from its hub, if this is still its newest version, which may be a tombstone, or if there is
    /// none: the tombstone may have been purged. The key has a past that this store lacks, so its version gets no lineage.
    Return(Option<VersionId>, Box<Self>),
    /// The command is a step of a rollback, and its version gets this owner. The earlier value must not become that of a
    /// user who has created the key anew since.
    Rollback(Option<UserId>, Box<Self>),
    /// The version of the command gets this owner, which is how a copy gains or loses its [`Privacy`](crate::Privacy).
    OwnedBy(Option<UserId>, Box<Self>),
}

/// The facts that access was granted on. Write access to a key depends on whether it exists and on
/// who first wrote it; both can change before the write runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PermissionGuard {
    /// Whether the record existed.
    pub present: bool,
    /// Who first wrote it.
    pub owner: Option<UserId>,
}

impl PermissionGuard {
    /// The facts for the record whose newest version is `head`.
    pub fn of(head: Option<&Head>, now: UnixMillis) -> Self {
        let live = live(head, now);
        Self { present: live.is_some(), owner: live.and_then(|head| head.owner) }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expiry {
    Never,
    /// This long after the write.
    After(Duration),
    /// At this time, as the value that it is a copy of.
    At(UnixMillis),
    /// When the version that it replaces does; if there is none, after this long.
    Keep(Option<Duration>),
}

/// A condition on the current version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Condition {
    Always,
    /// The record exists.
    Present,
    /// The record is absent.
    Absent,
    /// The record exists, and its version is one of these.
    Is(Vec<VersionId>),
    /// The record is absent, or its version is none of these.
    IsNot(Vec<VersionId>),
    /// The record is absent, or was written before this time.
    WrittenBefore(UnixMillis),
    All(Vec<Self>),
}

#[derive(Clone, Copy, Debug)]
pub struct WriteContext<'a> {
    /// One time for a whole group of writes.
    pub now: UnixMillis,
    /// A value that expired after this time may return, if the clock turns out to be ahead.
    pub safe_time: UnixMillis,
    /// For the new version.
    pub timestamp: Timestamp,
    /// This node.
    pub origin: Origin,
    /// The user who makes the request.
    pub user: Option<UserId>,
    /// Every node has everything up to here.
    pub purge_horizon: Timestamp,
    /// What the client knows and this node may lack: the write replaces that too.
    pub known: &'a VersionVector,
}

impl WriteContext<'_> {
    fn lineage(&self, current: Option<&Head>) -> Lineage {
        Lineage { previous: current.map(|head| head.timestamp), author: self.user }
    }

    /// What a new version replaces.
    fn replaced(&self, current: Option<&Head>) -> VersionVector {
        let mut replaced = self.known.clone();
        let fields = current.and_then(|head| head.fields.as_deref());
        for write in current.into_iter().chain(fields.into_iter().flat_map(FieldWrites::iter)) {
            replaced.merge(&write.replaced);
            replaced.add(write.origin.node, write.timestamp);
        }
        let me = NodeTag::of(self.origin.node);
        replaced.retain(|node, timestamp| node != me && timestamp > self.purge_horizon);
        replaced
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub enum Decision {
    /// The version becomes the current one.
    Commit {
        version: Version,
        /// Why the previous version lost; nothing if there was none.
        superseded: Option<Superseded>,
    },
    /// The version to be merged lost, and the current one stays.
    Lost { version: Version, reason: Superseded },
    /// The version to be merged is the current one already.
    Known,
    /// Nothing is written.
    Reject(Rejection),
}

impl Decision {
    /// Changes the version that is committed.
    fn map(self, change: impl FnOnce(Version) -> Version) -> Self {
        match self {
            Self::Commit { version, superseded } => {
                Self::Commit { version: change(version), superseded }
            }
            other => other,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Rejection {
    /// There is nothing to delete.
    #[error("{0}")]
    Absent(Absence),
    #[error("the condition does not hold")]
    Condition {
        /// The current version, if the record exists.
        current: Option<VersionId>,
    },
    /// The record changed since access was granted: authorize again.
    #[error("the record changed after access was granted")]
    Changed,
}

impl Command {
    /// A write without a condition.
    pub const fn put(body: Body, uuid: VersionId) -> Self {
        Self::Put { body, expiry: Expiry::Never, condition: Condition::Always, uuid, author: None }
    }

    /// A delete without a condition.
    pub const fn delete(uuid: VersionId) -> Self {
        Self::Delete { condition: Condition::Always, uuid }
    }

    /// Makes it a write of only these fields.
    #[must_use]
    pub fn editing(self, edited: Edited) -> Self {
        Self::Edit(edited, Box::new(self))
    }

    pub fn is_rollback(&self) -> bool {
        match self {
            Self::WithContext(_, command) => command.is_rollback(),
            command => matches!(command, Self::Rollback(..)),
        }
    }

    /// Adds a guard, if there is one.
    #[must_use]
    pub fn guarded(self, guard: Option<PermissionGuard>) -> Self {
        match guard {
            Some(guard) => Self::Guarded(guard, Box::new(self)),
            None => self,
        }
    }
}

impl Condition {
    /// Checks the condition against the current version, if the record exists.
    pub fn holds(&self, current: Option<&Head>) -> bool {
        match self {
            Self::Always => true,
            Self::Present => current.is_some(),
            Self::Absent => current.is_none(),
            Self::Is(allowed) => current.is_some_and(|head| allowed.contains(&head.uuid)),
            Self::IsNot(denied) => current.is_none_or(|head| !denied.contains(&head.uuid)),
            Self::WrittenBefore(time) => current.is_none_or(|head| head.timestamp.millis() < *time),
            Self::All(conditions) => conditions.iter().all(|condition| condition.holds(current)),
        }
    }
}

/// `current` is the newest version of the record.
pub fn decide(current: Option<&Head>, command: Command, context: &WriteContext<'_>) -> Decision {
    match command {
        Command::Put { body, expiry, condition, uuid, author } => {
            let live = live(current, context.now);
            match check(&condition, live) {
                Err(rejection) => Decision::Reject(rejection),
                Ok(()) => put(current, body, expiry, uuid, author, context),
            }
        }
        Command::Delete { condition, uuid } => delete(current, &condition, uuid, context),
        Command::Edit(edited, command) => decide(current, *command, context)
            .map(|version| fields::edit(current, version, &edited, context.purge_horizon)),
        Command::Rollback(owner, command) | Command::OwnedBy(owner, command) => {
            decide(current, *command, context).map(|version| Version { owner, ..version })
        }
        Command::Merge(version) => merge_in(current, version),
        Command::Guarded(guard, command) if guard == PermissionGuard::of(current, context.now) => {
            decide(current, *command, context)
        }
        Command::Return(newest, command)
            if current.is_none_or(|head| Some(head.uuid) == newest) =>
        {
            decide(current, *command, context).map(|version| Version { lineage: None, ..version })
        }
        Command::Guarded(..) | Command::Return(..) => Decision::Reject(Rejection::Changed),
        Command::WithContext(_, command) => decide(current, *command, context),
    }
}

/// Decides [`Command::Merge`] if either version lists the writes of its fields, for which heads are not enough.
pub fn merge_fields(record: &RecordId, current: &Version, version: Version) -> Decision {
    let merged = fields::merged(record, current, &version);
    if merged.rank() != current.rank() {
        Decision::Commit { version: merged, superseded: Some(Superseded::Older) }
    } else if version.rank() == current.rank() {
        Decision::Known
    } else {
        Decision::Lost { version, reason: Superseded::Older }
    }
}

fn absence(current: Option<&Head>, now: UnixMillis) -> Option<Absence> {
    current.map_or(Some(Absence::NeverWritten), |head| head.absence(now))
}

fn live(current: Option<&Head>, now: UnixMillis) -> Option<&Head> {
    current.filter(|head| head.absence(now).is_none())
}

fn check(condition: &Condition, live: Option<&Head>) -> Result<(), Rejection> {
    if condition.holds(live) {
        return Ok(());
    }
    Err(Rejection::Condition { current: live.map(|head| head.uuid) })
}

fn put(
    current: Option<&Head>,
    body: Body,
    expiry: Expiry,
    uuid: VersionId,
    author: Option<UserId>,
    context: &WriteContext<'_>,
) -> Decision {
    let live = live(current, context.now);
    let after = |duration| context.now.after(duration);
    let expires_at = match (expiry, live) {
        (Expiry::Never, _) => None,
        (Expiry::After(duration), _) => Some(after(duration)),
        (Expiry::At(time), _) => Some(time),
        (Expiry::Keep(_), Some(head)) => head.expires_at,
        (Expiry::Keep(duration), None) => duration.map(after),
    };
    let version = Version {
        timestamp: context.timestamp,
        origin: context.origin,
        uuid,
        created_at: live.map_or(context.timestamp.millis(), |head| head.created_at),
        owner: live.map_or(author, |head| head.owner),
        expires_at,
        replaced: context.replaced(current),
        fields: None,
        lineage: Some(context.lineage(current)),
        body,
    };
    commit(current, version)
}

fn delete(
    current: Option<&Head>,
    condition: &Condition,
    uuid: VersionId,
    context: &WriteContext<'_>,
) -> Decision {
    // A value that may return gets a tombstone, although it reads as expired.
    let live = live(current, context.safe_time);
    // Conditions do not apply if the request would fail without them (RFC 9110, 13.2.1).
    if let Some(absence) = absence(current, context.now)
        && (live.is_none() || !condition.holds(live))
    {
        return Decision::Reject(Rejection::Absent(absence));
    }
    if let Err(rejection) = check(condition, live) {
        return Decision::Reject(rejection);
    }
    let tombstone = Version {
        timestamp: context.timestamp,
        origin: context.origin,
        uuid,
        created_at: context.timestamp.millis(),
        // Everyone who could see the value may see that it was deleted.
        owner: current.and_then(|head| head.owner),
        expires_at: None,
        replaced: context.replaced(current),
        fields: None,
        lineage: Some(context.lineage(current)),
        body: Body::Tombstone,
    };
    commit(current, tombstone)
}

fn commit(current: Option<&Head>, version: Version) -> Decision {
    Decision::Commit { version, superseded: current.map(|_| Superseded::Older) }
}

fn merge_in(current: Option<&Head>, version: Version) -> Decision {
    match current.map(|head| merge(&head.rank(), &version.rank())) {
        None => Decision::Commit { version, superseded: None },
        Some(MergeOutcome::Same) => Decision::Known,
        Some(MergeOutcome::FirstWins(reason)) => Decision::Lost { version, reason },
        Some(MergeOutcome::SecondWins(reason)) => {
            Decision::Commit { version, superseded: Some(reason) }
        }
    }
}

#[cfg(test)]
mod tests;
