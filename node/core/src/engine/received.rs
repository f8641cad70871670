//! Decodes, checks and applies the versions that peers send.

use std::time::Duration;

use super::partial_sync::apply_on_full_disk;
use super::{Engine, Host, Now, origins};
use crate::clock::Timestamp;
use crate::id::NodeId;
use crate::key::RecordId;
use crate::members;
use crate::timekeeper::MAX_LEAD;
use crate::version::Version;
use crate::wire::{EncodedVersion, Refusal, VersionBatch};

impl Engine {
    /// Decodes versions that a peer has sent to this member.
    pub(super) fn decode_from(
        &self,
        peer: NodeId,
        batch: &VersionBatch,
        now: Now,
    ) -> Result<Vec<(RecordId, Version)>, Refusal> {
        let versions = decode_versions(batch, now)?;
        if self.is_remote(peer) && contains_members(&versions) {
            self.check_remote_versions(&versions)?;
        }
        Ok(versions)
    }

    /// Applies versions that a sync has brought, unless they are refused. Returns whether all of them were written, which
    /// they are not on a full disk.
    pub(super) fn apply_repaired<H: Host>(
        &mut self,
        peer: NodeId,
        batch: &VersionBatch,
        now: Now,
        host: &mut H,
    ) -> Result<Result<bool, Refusal>, H::Error> {
        let versions = match self.decode_from(peer, batch, now) {
            Ok(versions) => versions,
            Err(refusal) => return Ok(Err(refusal)),
        };
        let concerns_members = contains_members(&versions);
        self.note_arrivals(origins(&versions));
        let is_complete = if self.is_full() {
            apply_on_full_disk(versions, |part| host.apply(part, &[]))?
        } else {
            host.apply(versions, &[]).map(|()| true)?
        };
        if self.is_remote(peer) {
            self.forward_repaired(batch);
        }
        if concerns_members {
            self.reload_members(now, host)?;
        }
        Ok(Ok(is_complete))
    }
}

/// Decodes versions from a peer: all of them, or none if one is malformed or dated too far ahead.
pub(super) fn decode_versions(
    batch: &VersionBatch,
    now: Now,
) -> Result<Vec<(RecordId, Version)>, Refusal> {
    let unreadable = |why: String| Refusal::Unreadable(why);
    let sent = batch.unpack().map_err(|error| unreadable(error.to_string()))?;
    let open = |sent: &EncodedVersion| {
        let (record, version) = sent.decode().map_err(|error| unreadable(error.to_string()))?;
        check_timestamp(version.timestamp, now)?;
        Ok((record, version))
    };
    sent.iter().map(open).collect()
}

/// Refuses a leap, which would disturb the dates of all nodes for months or years.
pub(super) fn check_timestamp(timestamp: Timestamp, now: Now) -> Result<(), Refusal> {
    if now.is_leap(timestamp) {
        Err(clock_ahead(timestamp.millis().since(now.time), MAX_LEAD))
    } else {
        Ok(())
    }
}

pub(super) fn clock_ahead(ahead: Duration, limit: Duration) -> Refusal {
    let millis = |span: Duration| u64::try_from(span.as_millis()).unwrap_or(u64::MAX);
    Refusal::ClockAhead { ahead_millis: millis(ahead), limit_millis: millis(limit) }
}

pub(super) fn contains_members(versions: &[(RecordId, Version)]) -> bool {
    versions.iter().any(|(record, _)| members::is_about_member(&record.key))
}
