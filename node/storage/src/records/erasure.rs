//! What an [erasure](kvs_core::erasure) would do, for a caller.

use kvs_core::conflict::Conflict;
use kvs_core::erasure::{Erasure, Erasures};
use kvs_core::{BodyKind, Key, RecordId};

use super::View;
use crate::erased::{conflicts, revisions, stored};
use crate::local;
use crate::store::StoreError;

/// What an erasure of a key would do on this node.
#[derive(Debug)]
pub struct ErasurePlan {
    pub erasure: Erasure,
    /// The newest version is an expired value. No erasure reaches it until a delete has replaced it.
    pub is_expired: bool,
    pub versions: usize,
    pub conflicts: usize,
}

impl View<'_> {
    /// Nothing if the caller may not read the key, or this node has no trace of it.
    pub fn plan_erasure(&self, key: &Key) -> Result<Option<ErasurePlan>, StoreError> {
        let newest = self.row(&RecordId::value(key.clone()))?.map(|(_, newest)| newest.head());
        if !self.may_read(key, newest.as_ref())? {
            return Ok(None);
        }
        let value = newest.as_ref().filter(|newest| newest.body == BodyKind::Value);
        let kept = value.filter(|value| value.absence(self.now).is_none()).map(|value| value.uuid);
        // All versions of a key that was purged are before the horizon.
        let horizon = local::purge_horizon(self.read)?.unwrap_or_default();
        let up_to = newest.as_ref().map_or(horizon, |newest| newest.timestamp);
        let erasure = Erasure { key: key.clone(), up_to, kept };
        let is_expired = value.is_some() && kept.is_none();
        let versions = revisions(self.read, &erasure)?.len() + usize::from(is_expired);
        let conflicts = self.count_conflicts(&erasure)?;
        let has_trace = newest.is_some() || versions + conflicts > 0;
        Ok(has_trace.then_some(ErasurePlan { erasure, is_expired, versions, conflicts }))
    }

    /// The erasures that are in force.
    pub fn erasures(&self) -> Result<Erasures, StoreError> {
        stored(self.read)
    }

    /// Whether this node still has values that an erasure covers.
    pub fn has_erasable(&self, erasure: &Erasure) -> Result<bool, StoreError> {
        Ok(!revisions(self.read, erasure)?.is_empty() || self.count_conflicts(erasure)? > 0)
    }

    fn count_conflicts(&self, erasure: &Erasure) -> Result<usize, StoreError> {
        let is_covered =
            |one: &Conflict| one.key == erasure.key && erasure.covers(&one.lost.head());
        Ok(conflicts(self.read, is_covered)?.len())
    }
}
