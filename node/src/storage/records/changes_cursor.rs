//! The cursor of `_changes`, which every node of the cluster understands.

use std::sync::Arc;

use kvs_core::id::NodeTag;
use kvs_core::seen::Seen;
use kvs_core::{NodeId, Prefix, Timestamp};

use super::page::number;
use super::{Change, Cursor, LocalPosition, Page, View};
use crate::storage::store::{Column, StoreError, rows};

/// The position in one node's log, and what the reader has seen. Another node sends what is not among that, then goes
/// on from its own position. So nothing is missed, and nothing sent twice but what was on its way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangesCursor {
    pub position: LocalPosition,
    /// See [`encode_seen`]. Nothing before format 3: nodes of earlier releases would refuse it.
    pub seen: Option<Arc<[u8]>>,
    /// Set until the reader has caught up, if it came from another node or began with nothing.
    pub scan: Option<Scan>,
}

/// How far a node has sent, in the order of time, what a reader lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scan {
    /// Versions from here on were not sent yet.
    next: Timestamp,
    /// What the node had seen when it began. The reader has the part of it that lies before `next`.
    node_seen: Arc<[u8]>,
    /// The reader has not missed earlier deletes.
    since: Timestamp,
}

/// Where a node starts to read for a new reader. It had `seen` this much before it was at this position.
#[derive(Clone, Debug)]
pub struct Present {
    pub node: NodeId,
    pub seen: Arc<[u8]>,
    pub position: LocalPosition,
    /// Every member of the cluster there ever was.
    pub members: Arc<[NodeId]>,
}

/// What a node or reader has seen, with the node that says so. Nodes of another cluster do not know that one, nor do
/// those of a cluster that was restored from a backup.
pub fn encode_seen(node: NodeId, seen: &Seen) -> Arc<[u8]> {
    [&NodeTag::of(node).0[..], &seen.encode()].concat().into()
}

fn decode_seen(bytes: &[u8]) -> Option<(NodeTag, Seen)> {
    let (node, seen) = bytes.split_first_chunk()?;
    Some((NodeTag(*node), Seen::decode(seen)?))
}

impl From<LocalPosition> for ChangesCursor {
    fn from(position: LocalPosition) -> Self {
        Self { position, seen: None, scan: None }
    }
}

impl Cursor for ChangesCursor {
    const TAG: u8 = LocalPosition::TAG;

    fn parts(&self) -> Vec<Vec<u8>> {
        let mut parts = self.position.parts();
        parts.extend(self.seen.iter().map(|seen| seen.to_vec()));
        if let Some(Scan { next, node_seen, since }) = &self.scan {
            let [next, since] = [next, since].map(|at| at.bits().to_be_bytes().to_vec());
            parts.extend([next, node_seen.to_vec(), since]);
        }
        parts
    }

    fn from_parts(parts: &[&[u8]]) -> Option<Self> {
        let (position, rest) = parts.split_at_checked(3)?;
        let position = LocalPosition::from_parts(position)?;
        let (seen, scan) = match rest {
            [] => return Some(position.into()),
            [seen] => (*seen, None),
            [seen, next, node_seen, since] => {
                decode_seen(node_seen)?;
                let [next, since] = [number(next)?, number(since)?].map(Timestamp::from_bits);
                (*seen, Some(Scan { next, node_seen: (*node_seen).into(), since }))
            }
            _ => return None,
        };
        decode_seen(seen)?;
        Some(Self { position, seen: Some(seen.into()), scan })
    }
}

impl ChangesCursor {
    /// The position of a reader that has seen nothing.
    pub fn beginning(present: Present) -> Self {
        // A delete that the node has not received may be older than the present.
        let node_seen = decode_seen(&present.seen);
        let since = node_seen.map_or(Timestamp::MIN, |(_, seen)| seen.complete_up_to());
        Self::scan(present, &Seen::default(), Timestamp::MIN, since)
    }

    fn scan(present: Present, seen: &Seen, expired: Timestamp, since: Timestamp) -> Self {
        let Present { node, seen: node_seen, position, .. } = present;
        let scan = Scan { next: seen.complete_up_to().next(), node_seen, since };
        let position = LocalPosition { expired, ..position };
        Self { position, seen: Some(encode_seen(node, seen)), scan: Some(scan) }
    }

    /// Notes that the reader has everything that its node has `seen`.
    pub fn catch_up(&mut self, seen: Option<Arc<[u8]>>) {
        (self.seen, self.scan) = (seen, None);
    }

    /// Where a node goes on for this reader; nothing if the reader may have missed deletes, whose tombstones were purged
    /// up to `purged`, or is of another cluster. `own` is the same position in this node's log, if it is of this node.
    pub fn resume(
        self,
        own: Option<LocalPosition>,
        purged: Timestamp,
        present: impl FnOnce() -> Option<Present>,
    ) -> Option<Self> {
        let expired = self.position.expired;
        let is_missing_deletes = match &self.scan {
            Some(scan) => scan.since < purged,
            // A reader that has seen nothing cannot miss a delete.
            None => expired < purged && expired != Timestamp::MIN,
        };
        if let Some(position) = own.filter(|_| !is_missing_deletes) {
            return Some(Self { position, ..self });
        }
        let (node, mut seen) = decode_seen(self.seen.as_ref()?)?;
        let since = match &self.scan {
            None => seen.complete_up_to().min(expired),
            Some(scan) => {
                seen.merge(&scan.sent()?);
                scan.since
            }
        };
        let present = present().filter(|_| since >= purged)?;
        let is_of_cluster = present.members.iter().any(|member| NodeTag::of(*member) == node);
        is_of_cluster.then(|| Self::scan(present, &seen, expired, since))
    }
}

impl Scan {
    /// What the reader has by this scan.
    fn sent(&self) -> Option<Seen> {
        let (_, node_seen) = decode_seen(&self.node_seen)?;
        Some(node_seen.up_to(self.next.before()))
    }
}

impl View<'_> {
    /// Changes below `prefix` after a position, as [`Self::changes_after`].
    pub fn changes_since(
        &self,
        prefix: &Prefix,
        from: &ChangesCursor,
        limit: usize,
    ) -> Result<(Page<Change<ChangesCursor>, ChangesCursor>, bool), StoreError> {
        let mut at = from.clone();
        let mut items = Vec::new();
        if !self.unseen_changes(prefix, &mut at, limit, &mut items)? {
            return Ok((Page { items, next: Some(at) }, true));
        }
        let (page, more) = self.changes_after(prefix, at.position, limit - items.len())?;
        let at = |position| ChangesCursor { position, ..at.clone() };
        items.extend(page.items.into_iter().map(|change| change.at(at)));
        Ok((Page { items, next: page.next.map(at) }, more))
    }

    /// Adds changes that the reader lacks, in the order of time. Those with the same timestamp stay together, since they
    /// have the same position. Returns whether those were all, and there is room for more.
    fn unseen_changes(
        &self,
        prefix: &Prefix,
        at: &mut ChangesCursor,
        limit: usize,
        items: &mut Vec<Change<ChangesCursor>>,
    ) -> Result<bool, StoreError> {
        let seen = at.seen.as_ref().and_then(|seen| decode_seen(seen));
        let (Some(mut scan), Some((_, seen))) = (at.scan.clone(), seen) else { return Ok(true) };
        let start = scan.next.bits().to_be_bytes();
        let mut writes = self.read.scan(Column::ByTime, &start, &[0xff; 9]);
        let mut budget = self.scan_keys;
        while let Some((row_key, _)) = writes.next()? {
            let (timestamp, record) = rows::read_timed(Column::ByTime, row_key)?;
            if (items.len() >= limit || budget == 0) && timestamp >= scan.next {
                return Ok(false);
            }
            budget = budget.saturating_sub(1);
            scan.next = timestamp.next();
            at.scan = Some(scan.clone());
            let change = self.change(prefix, &record.encode(), at.clone(), None)?;
            let is_seen = |(node, timestamp)| seen.covers(NodeTag::of(node), timestamp);
            let is_unseen = |change: &Change<_>| !change.head.writes().all(is_seen);
            let change = change.filter(is_unseen);
            items.extend(change.map(|change| change.into_expiry_if_before(at.position.expired)));
        }
        at.scan = Some(Scan { next: Timestamp::MAX, ..scan });
        Ok(items.len() < limit)
    }
}

#[cfg(test)]
mod tests {
    use kvs_core::seen::Interval;

    use super::*;
    use crate::storage::records::BadCursor;

    const NODE: NodeId = NodeId::from_bytes([1; 16]);
    const OTHER: NodeId = NodeId::from_bytes([2; 16]);

    fn position(sequence: u64) -> LocalPosition {
        LocalPosition { log_epoch: 1, sequence, expired: Timestamp::from_bits(30) }
    }

    fn seen(up_to: u64) -> Seen {
        let mut seen = Seen::default();
        seen.add(NODE, Interval::of(Timestamp::from_bits(up_to)));
        seen.raise_complete_up_to(Timestamp::from_bits(5));
        seen
    }

    /// Another node of the cluster.
    fn elsewhere() -> Present {
        let (seen, members) = (encode_seen(OTHER, &seen(8)), [NODE, OTHER].into());
        Present { node: OTHER, seen, position: position(9), members }
    }

    #[test]
    fn cursors_of_the_first_release_are_positions_on_their_own_node() {
        let plain = ChangesCursor::from(position(2));
        assert_eq!(plain.to_text(), position(2).to_text());
        assert_eq!(ChangesCursor::from_text(&position(2).to_text()), Ok(plain.clone()));

        let with_seen = ChangesCursor { seen: Some(encode_seen(NODE, &seen(7))), ..plain };
        let resumed = with_seen.clone().resume(None, Timestamp::MIN, || Some(elsewhere())).unwrap();
        for cursor in [with_seen, resumed] {
            assert_eq!(ChangesCursor::from_text(&cursor.to_text()), Ok(cursor.clone()));
            assert_eq!(LocalPosition::from_text(&cursor.to_text()), Err(BadCursor));
        }
    }

    #[test]
    fn a_position_is_unknown_in_another_cluster_and_after_a_purge() {
        let resumes = |node, purged| {
            let seen = Some(encode_seen(node, &seen(7)));
            let reader = ChangesCursor { seen, ..position(2).into() };
            reader.resume(None, Timestamp::from_bits(purged), || Some(elsewhere())).is_some()
        };
        assert!(resumes(NODE, 5));
        assert!(!resumes(NODE, 6));
        assert!(!resumes(NodeId::from_bytes([3; 16]), 5));
    }

    #[test]
    fn a_reader_that_leaves_in_the_middle_takes_along_what_it_was_sent() {
        let mut reader = ChangesCursor::beginning(elsewhere());
        let resumed = |reader: &ChangesCursor| {
            let purged = Timestamp::from_bits(5);
            let resumed = reader.clone().resume(None, purged, || Some(elsewhere())).unwrap();
            decode_seen(&resumed.seen.unwrap()).unwrap().1
        };
        assert_eq!(resumed(&reader), Seen::default());
        reader.scan.as_mut().unwrap().next = Timestamp::from_bits(4);
        assert_eq!(resumed(&reader).complete_up_to(), Timestamp::from_bits(3));
        reader.scan.as_mut().unwrap().next = Timestamp::MAX;
        assert_eq!(resumed(&reader), seen(8));
    }
}
