//! The cursor of `_changes`, which every node of the cluster understands.

use std::ops::Range;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kvs_core::id::NodeTag;
use kvs_core::seen::Seen;
use kvs_core::{NodeId, Timestamp, UnixMillis};
use serde::Serialize;

use super::changes_received::Received;
use super::page::{join, number};
use super::{Cursor, LocalPosition, Present};

/// The position in one node's log, and what the reader has seen. Another node sends what is not among that, then goes
/// on from its own position. So nothing is missed, and nothing sent twice but what was on its way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangesCursor {
    pub position: LocalPosition,
    /// See [`encode_seen`]. Nothing if the cursor is valid on its own node only.
    pub(super) seen: Option<Arc<[u8]>>,
    /// Set until the reader has caught up, if it came from another node or began with nothing.
    pub(super) scan: Option<Scan>,
    pub(super) received: Arc<Received>,
    /// The reader has a value whose expiry it will not be sent, and starts over at this time.
    pub(super) valid_until: Option<UnixMillis>,
}

/// Why a reader has to start over, which decides what an absent key means to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ResetCause {
    /// The node has all that the reader had, so absent keys were deleted.
    Purged,
    /// The node may lack writes that the reader had.
    Lost,
    /// The cursor is not from a present or former member. A new or restored store knows none, even with the same cluster file.
    OtherStore,
}

/// How far a node has sent, in the order of time, what a reader lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Scan {
    /// Versions from here on were not sent yet.
    pub(super) next: Timestamp,
    /// What the node had seen when it began. The reader has the part of it that lies before `next`.
    node_seen: Arc<[u8]>,
    /// The reader has not missed earlier deletes.
    since: Timestamp,
}

/// What a node or reader has seen, with the node that says so. Nodes of another cluster do not know that one, nor do
/// those of a cluster that was restored from a backup.
fn encode_seen(node: NodeId, seen: &Seen) -> Arc<[u8]> {
    [&NodeTag::of(node).0[..], &seen.encode()].concat().into()
}

fn decode_seen(bytes: &[u8]) -> Option<(NodeTag, Seen)> {
    let (node, seen) = bytes.split_first_chunk()?;
    Some((NodeTag(*node), Seen::decode(seen)?))
}

impl From<LocalPosition> for ChangesCursor {
    fn from(position: LocalPosition) -> Self {
        Self { position, seen: None, scan: None, received: Arc::default(), valid_until: None }
    }
}

impl Cursor for ChangesCursor {
    const TAG: u8 = LocalPosition::TAG;

    fn parts(&self) -> Vec<Vec<u8>> {
        // No position begins with an empty part.
        let limit = self.valid_until.map(|time| [Vec::new(), time.0.to_be_bytes().to_vec()]);
        let mut parts: Vec<_> = limit.into_iter().flatten().chain(self.position.parts()).collect();
        let Some(seen) = &self.seen else { return parts };
        parts.push(seen.to_vec());
        if let Some(Scan { next, node_seen, since }) = &self.scan {
            let [next, since] = [next, since].map(|at| at.bits().to_be_bytes().to_vec());
            parts.extend([next, node_seen.to_vec(), since]);
        }
        parts.extend(self.received.parts());
        parts
    }

    fn from_parts(parts: &[&[u8]]) -> Option<Self> {
        let (valid_until, parts) = match parts {
            [[], time, rest @ ..] => (Some(UnixMillis(number(time)?)), rest),
            _ => (None, parts),
        };
        let (position, rest) = parts.split_at_checked(3)?;
        let position = LocalPosition::from_parts(position)?;
        let (seen, scan, received) = match rest {
            [] => return Some(Self { valid_until, ..position.into() }),
            [seen, next, node_seen, since, received @ ..] => {
                decode_seen(node_seen)?;
                let [next, since] = [number(next)?, number(since)?].map(Timestamp::from_bits);
                (*seen, Some(Scan { next, node_seen: (*node_seen).into(), since }), received)
            }
            [seen, received @ ..] => (*seen, None, received),
        };
        decode_seen(seen)?;
        let received = Received::from_parts(received)?.into();
        Some(Self { position, seen: Some(seen.into()), scan, received, valid_until })
    }
}

impl ChangesCursor {
    /// The position of a reader that has seen nothing.
    ///
    /// Values that have expired are sent as expired at once. If their writes were sent first, they could be purged before
    /// the reader gets to their expiries.
    pub fn beginning(present: &Present) -> Self {
        let expired = present.end().expired;
        // A delete that the node has not received may be older than the present.
        let since = present.seen().map_or(expired, |seen| seen.complete_up_to());
        Self::scan(present, &Seen::default(), expired, since.max(present.purge_horizon))
    }

    /// The position of a reader that wants only later changes. It gets the present content in another way.
    pub fn end(present: &Present) -> Self {
        let mut received = Received::default();
        received.add(present.last_writes(), present);
        let mut end = Self { received: received.into(), ..present.end().into() };
        end.catch_up(present);
        end
    }

    fn scan(present: &Present, seen: &Seen, expired: Timestamp, since: Timestamp) -> Self {
        let node_seen = encode_seen(present.node, &present.seen().unwrap_or_default());
        Self {
            position: LocalPosition { expired, ..present.position },
            seen: Some(encode_seen(present.node, seen)),
            scan: Some(Scan { next: seen.complete_up_to().next(), node_seen, since }),
            received: Arc::default(),
            valid_until: None,
        }
    }

    /// Notes that a reader that gets the content again keeps what it had at an earlier cursor, which this node has resumed.
    /// It thus stays [ahead](Self::is_ahead) until its writes arrive here, and starts over if they are lost.
    pub fn keep_writes_of(&mut self, earlier: &Self) {
        self.received.clone_from(&earlier.received);
    }

    /// Notes writes that the reader was shown in another way, so that no page is whole without the rest of their batches.
    pub fn add_writes(
        &mut self,
        writes: impl Iterator<Item = (NodeTag, Timestamp)>,
        present: &Present,
    ) {
        Arc::make_mut(&mut self.received).add(writes, present);
    }

    /// Notes that the reader has everything that its node has.
    pub(super) fn catch_up(&mut self, present: &Present) {
        self.seen = present.seen().map(|seen| encode_seen(present.node, &seen));
        self.scan = None;
    }

    /// Where a node goes on for this reader; nothing if the reader has to start over. `own` is the same position in this
    /// node's log, if the log has it.
    pub fn resume(mut self, own: Option<LocalPosition>, present: &Present) -> Option<Self> {
        if self.needs_absences_from() < present.purge_horizon {
            return None;
        }
        if self.position.log_epoch != present.position.log_epoch {
            let seen = self.seen().unwrap_or_default();
            Arc::make_mut(&mut self.received).doubt(&seen, present);
        }
        if let Some(position) = own {
            return Some(Self { position, ..self });
        }
        let expired = self.position.expired;
        let (node, mut seen) = decode_seen(self.seen.as_ref()?)?;
        let since = match &self.scan {
            None => seen.complete_up_to().min(expired),
            // After its scan, the reader may have passed the expiry of a value that its node did not have.
            Some(scan) if scan.next == Timestamp::MAX => {
                seen = scan.sent()?;
                scan.since
            }
            Some(scan) => {
                seen.merge(&scan.sent()?);
                scan.since
            }
        };
        (since >= present.purge_horizon && present.continues_from(node)).then(|| Self {
            received: self.received,
            valid_until: self.valid_until,
            ..Self::scan(present, &seen, expired, since)
        })
    }

    /// Why this reader cannot go on. `is_own` is whether this node's log has its position.
    pub fn reset_cause(&self, is_own: bool, present: &Present) -> ResetCause {
        let source = self.seen.as_deref().and_then(decode_seen).map(|(node, _)| node);
        if !is_own && !source.is_some_and(|node| present.knows(node)) {
            return ResetCause::OtherStore;
        }
        let is_of_peer =
            present.tracks_writes() && source.is_some_and(|node| node != NodeTag::of(present.node));
        if (is_own || is_of_peer) && self.received.are_here(present) {
            ResetCause::Purged
        } else {
            ResetCause::Lost
        }
    }

    /// The reader may lack deletes and expiries from this time on, apart from those that follow its position in the log.
    pub(super) fn needs_absences_from(&self) -> Timestamp {
        // Earlier releases began with this time, at which a reader has seen nothing.
        let expired = Some(self.position.expired).filter(|expired| *expired != Timestamp::MIN);
        let since = self.scan.as_ref().map(|scan| scan.since);
        expired.into_iter().chain(since).min().unwrap_or(Timestamp::MAX)
    }

    /// What the reader has seen before its scan.
    pub(super) fn seen(&self) -> Option<Seen> {
        Some(decode_seen(self.seen.as_ref()?)?.1)
    }

    /// Notes that the log has no changes for the reader up to `position`.
    pub fn pass(&mut self, position: LocalPosition) {
        self.position = self.position.joined(position);
    }

    /// Whether the reader is still getting the content that was there before it came.
    pub const fn is_scanning(&self) -> bool {
        self.scan.is_some()
    }

    /// Whether it is getting all of that content, and not only what it lacked on another node.
    pub fn is_loading(&self) -> bool {
        self.is_scanning() && self.seen().is_some_and(|seen| seen == Seen::default())
    }

    /// The same position, but before the end of the scan that `earlier` is in. Nothing is sent twice for that.
    #[must_use]
    pub fn still_scanning(&self, earlier: &Self) -> Self {
        let scan = earlier.scan.clone().map(|scan| Scan { next: Timestamp::MAX, ..scan });
        Self { seen: earlier.seen.clone(), scan, ..self.clone() }
    }

    /// Whether the reader has writes that its node lacks. They arrive later, or turn out to be lost.
    pub fn is_ahead(&self) -> bool {
        !self.received.is_confirmed()
    }

    /// The first and the last time of those writes, for a reader that has caught up. The node has the reader's other versions,
    /// so a listing omits their keys only if they are hidden.
    pub fn lacking(&self) -> Option<[UnixMillis; 2]> {
        Some(self.received.lacking(&self.seen()?)?.map(Timestamp::millis))
    }
}

impl Scan {
    /// What the reader has by this scan.
    fn sent(&self) -> Option<Seen> {
        let (_, node_seen) = decode_seen(&self.node_seen)?;
        Some(node_seen.up_to(self.next.before()))
    }
}

/// The texts of a cursor within a scan at any [`Scan::next`]. Only the characters with that time are encoded anew.
pub(super) struct ScanTexts {
    bytes: Vec<u8>,
    text: Vec<u8>,
    /// Where the time is in `bytes`.
    time: Range<usize>,
}

impl ScanTexts {
    pub(super) fn of(cursor: &ChangesCursor) -> Self {
        let parts = cursor.parts();
        // The rest of the scan and the received writes follow it.
        let later = 2 + cursor.received.parts().len();
        let end = join(ChangesCursor::TAG, &parts[..parts.len() - later]).len();
        let bytes = join(ChangesCursor::TAG, &parts);
        let text = URL_SAFE_NO_PAD.encode(&bytes).into_bytes();
        Self { bytes, text, time: end - size_of::<u64>()..end }
    }

    pub(super) const fn len(&self) -> usize {
        self.text.len()
    }

    pub(super) fn at(&mut self, next: Timestamp) -> &[u8] {
        self.bytes[self.time.clone()].copy_from_slice(&next.bits().to_be_bytes());
        // Base64 turns each three bytes into four characters.
        let (first, end) = (self.time.start / 3, self.time.end.div_ceil(3));
        let groups = &self.bytes[3 * first..3 * end];
        // The text has room for them.
        let _ = URL_SAFE_NO_PAD.encode_slice(groups, &mut self.text[4 * first..]);
        &self.text
    }
}

#[cfg(test)]
mod tests;
