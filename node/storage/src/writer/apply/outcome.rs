//! Writes and their results.

use bytes::Bytes;
use kvs_core::digest::DigestItem;
use kvs_core::seen::Interval;
use kvs_core::{
    Command, Head, Key, Kind, Privacy, RecordId, Rejection, Superseded, Timestamp, UnixMillis,
    Version, VersionId,
};
use thiserror::Error;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Write {
    pub record: RecordId,
    pub command: Command,
}

impl Write {
    /// Approximate size in memory.
    pub fn bytes(&self) -> usize {
        let mut command = &self.command;
        while let Command::Guarded(_, inner)
        | Command::Return(_, inner)
        | Command::Rollback(_, inner)
        | Command::OwnedBy(_, inner)
        | Command::WithContext(_, inner)
        | Command::Edit(_, inner) = command
        {
            command = inner;
        }
        let (Command::Put { body, .. } | Command::Merge(Version { body, .. })) = command else {
            return 256;
        };
        match body {
            kvs_core::Body::Value(value) => 256 + value.stored_len(),
            _ => 256,
        }
    }
}

pub type WriteResult = Result<Applied, WriteError>;

/// Why one write failed, while others of its group may have succeeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum WriteError {
    /// The current version does not meet the command's condition.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    #[error("the current version is damaged")]
    Damaged,
    #[error("the disk is full")]
    Full,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Applied {
    /// The version is the current one now.
    Committed(Receipt),
    /// The version lost against the current one.
    Lost(Superseded),
    /// The version was the current one already.
    Known,
}

/// A committed version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Receipt {
    pub uuid: VersionId,
    pub timestamp: Timestamp,
    /// Whether the record was absent before.
    pub created: bool,
    pub expires_at: Option<UnixMillis>,
}

/// What a group of writes did.
#[derive(Debug, Default)]
pub struct Outcome {
    /// A result for each write, in their order.
    pub results: Vec<WriteResult>,
    /// Why versions were superseded, one reason for each.
    pub superseded: Vec<Superseded>,
    /// Why versions of this node lost against concurrent ones, one reason for each.
    pub conflicts: Vec<Superseded>,
    /// Items to remove from the digest tree.
    pub removed: Vec<DigestItem>,
    /// Items to add to the digest tree.
    pub added: Vec<DigestItem>,
    /// Versions that this node accepted from clients, in commit order.
    pub accepted: Vec<AcceptedVersion>,
    /// What this node has accepted since its start, with these writes.
    pub accepted_interval: Option<Interval>,
    /// New versions of system records.
    pub system: Vec<(Key, Version)>,
    /// New versions of metadata.
    pub metadata: Vec<(Key, Version)>,
    /// The versions with which copies have become private, or private for other readers.
    pub closed_copies: Vec<(Key, Head)>,
    /// The values that have taken the place of erased ones. They can be listed again.
    pub successors: Vec<(Key, Version)>,
}

impl Outcome {
    /// The versions that the writes have created.
    pub(super) fn committed(&self) -> impl Iterator<Item = VersionId> + Clone {
        self.results.iter().filter_map(|result| match result {
            Ok(Applied::Committed(receipt)) => Some(receipt.uuid),
            _ => None,
        })
    }

    /// Adds the outcome of the next part of the same group.
    pub(super) fn append(&mut self, next: Self) {
        self.results.extend(next.results);
        self.superseded.extend(next.superseded);
        self.conflicts.extend(next.conflicts);
        self.removed.extend(next.removed);
        self.added.extend(next.added);
        self.accepted.extend(next.accepted);
        self.accepted_interval = next.accepted_interval;
        self.system.extend(next.system);
        self.metadata.extend(next.metadata);
        self.closed_copies.extend(next.closed_copies);
        self.successors.extend(next.successors);
    }

    /// Lists the version if it influences permissions.
    pub(super) fn list_permission_change(
        &mut self,
        record: &RecordId,
        version: &Version,
        replaced: Option<&Head>,
    ) {
        if record.kind == Kind::Meta {
            self.metadata.push((record.key.clone(), version.clone()));
        } else if record.key.is_system() {
            self.system.push((record.key.clone(), version.clone()));
        } else if replaced.is_some_and(|old| old.owner != version.owner)
            && version.owner.and_then(Privacy::of_owner).is_some()
        {
            self.closed_copies.push((record.key.clone(), version.head()));
        }
    }
}

/// A version that this node accepted from a client, encoded for other nodes.
#[derive(Clone, Debug)]
pub struct AcceptedVersion {
    /// Its position in [`Column::Log`](crate::store::Column::Log).
    pub sequence: u64,
    pub record: Bytes,
    pub version: Bytes,
    /// Nothing if the node had lost the version and got it back from a peer: only those that a client wrote now are in
    /// the order of their timestamps.
    pub timestamp: Option<Timestamp>,
    /// Whether it was written atomically with the next one.
    pub is_continued: bool,
}
