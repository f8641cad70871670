//! Syncs between two nodes of which one cannot store everything, because its disk is full or damaged.
//!
//! A sync that ended at the first such version would also hold up revocations, in both directions. So nothing is pushed to
//! that node, and it takes what fits of the versions that it fetches itself. A sync that has left anything out is not
//! confirmed and proves nothing, but a starting node has then got all that it can.

use std::time::Duration;

use super::readiness::cannot_serve;
use super::{Engine, Now};
use crate::id::NodeId;
use crate::key::RecordId;
use crate::record_kind::{OnFullDisk, RecordKind};
use crate::version::{Body, Version};

/// Each such sync finds the same differences, so the pause after it is this many times as long as it took.
const PAUSE_FACTOR: u32 = 20;
/// A sync can also be long because this node was frozen, and revocations wait for the next one.
const MAX_PAUSE: Duration = Duration::from_hours(1);

/// Which node lacks versions that a sync has left out. The worst for this node is last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Lacking {
    Peer,
    ThisNode,
}

/// Writes what a full disk still takes, and returns whether that was all. A batch is refused as a whole, so those versions
/// that may not fit get one of their own, which holds up no revocation.
pub(super) fn apply_on_full_disk<E>(
    versions: Vec<(RecordId, Version)>,
    mut apply: impl FnMut(Vec<(RecordId, Version)>) -> Result<(), E>,
) -> Result<bool, E> {
    let (mut accepted, mut limited, mut is_complete) = (Vec::new(), Vec::new(), true);
    for (record, version) in versions {
        match RecordKind::of(&record).policies().full_disk {
            OnFullDisk::Accepted => accepted.push((record, version)),
            OnFullDisk::Refused if version.body != Body::Tombstone => is_complete = false,
            OnFullDisk::Limited | OnFullDisk::Refused => limited.push((record, version)),
        }
    }
    apply(accepted)?;
    Ok((limited.is_empty() || apply(limited).is_ok()) && is_complete)
}

impl Engine {
    /// `backlog` is what the peer had announced at `began`.
    pub(super) fn end_partial_sync(
        &mut self,
        id: NodeId,
        lacking: Lacking,
        (began, backlog): (Duration, u8),
        now: Now,
    ) {
        // A node that lacks values begins to serve only if its site has no better one.
        let may_serve = lacking == Lacking::Peer || self.local_hellos().all(cannot_serve);
        let Some(peer) = self.peers.get_mut(&id) else { return };
        if may_serve {
            peer.mark_synced();
            peer.backlog = backlog.max(peer.announced_backlog());
        }
        // The peer needs its turn as well.
        let least = self.config.sync_interval.max(3 * self.config.catchup_interval);
        let pause = (now.uptime.saturating_sub(began) * PAUSE_FACTOR).min(MAX_PAUSE);
        peer.next_sync_at = now.uptime + least.max(pause);
    }
}
