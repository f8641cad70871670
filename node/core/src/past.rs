//! What a record was at an earlier time, by the versions that a node has of it.
//!
//! A node lacks versions that it has dropped, and those that were overwritten before they reached it. Each version names
//! the one that it replaced ([`Lineage`]), so these gaps show, and the answer is never a guess. Of concurrent writes, the
//! latest one that has reached this node counts.

use std::collections::BTreeSet;

use crate::clock::{Timestamp, UnixMillis};
use crate::fields::merged;
use crate::key::RecordId;
use crate::version::{Lineage, Version};

/// The node cannot tell what a record was.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unknown;

/// The newest version at that time, which may have been deleted or expired.
pub type Past = Result<Option<Version>, Unknown>;

/// Finds the version of a time, which includes the writes of that millisecond.
#[derive(Debug)]
pub struct Search {
    at: UnixMillis,
    current: Option<Timestamp>,
    found: Option<Version>,
    /// What the versions after that time have replaced, apart from each other.
    replaced: BTreeSet<Timestamp>,
    /// Whether the first version after that time replaced nothing.
    is_created_later: bool,
    /// Whether a version after that time is of an earlier format, and does not say what it replaced.
    lacks_lineage: bool,
}

impl Search {
    /// `current` is the timestamp of the record's current version, unless that was purged.
    pub const fn new(at: UnixMillis, current: Option<Timestamp>) -> Self {
        Self {
            at,
            current,
            found: None,
            replaced: BTreeSet::new(),
            is_created_later: false,
            lacks_lineage: false,
        }
    }

    /// Takes the versions from the newest to the oldest. Returns whether the next one matters.
    pub fn add(&mut self, record: &RecordId, version: Version) -> bool {
        if version.timestamp.millis() > self.at {
            self.replaced.remove(&version.timestamp);
            self.replaced.extend(version.lineage.and_then(|lineage| lineage.previous));
            self.is_created_later = matches!(version.lineage, Some(Lineage { previous: None, .. }));
            self.lacks_lineage |= version.lineage.is_none();
            return true;
        }
        let is_current = self.current == Some(version.timestamp);
        self.found = match &self.found {
            None => Some(version),
            Some(found) if found.timestamp == version.timestamp => {
                Some(merged(record, found, &version))
            }
            Some(_) => return false,
        };
        !is_current
    }

    /// From `complete_from` on, the node has a trace of every record that existed. Before, one may have been written,
    /// deleted and purged without any.
    pub fn finish(self, complete_from: UnixMillis) -> Past {
        let found = self.found.as_ref().map(|found| found.timestamp);
        let first_missing = self.replaced.iter().find(|replaced| Some(**replaced) > found);
        if first_missing.is_some_and(|missing| missing.millis() <= self.at) {
            return Err(Unknown);
        }
        let has_lasted = found
            .is_some_and(|found| self.current == Some(found) || self.replaced.contains(&found));
        let was_absent = self.is_created_later
            && self.found.as_ref().is_none_or(|found| found.absence(self.at).is_some());
        let has_no_gap = first_missing.is_none() && !self.lacks_lineage;
        let is_known = has_lasted || self.at >= complete_from && (was_absent || has_no_gap);
        if is_known { Ok(self.found) } else { Err(Unknown) }
    }
}
