//! How much of its cluster's data a new node has copied, and which page it asks for next.
//!
//! It copies in the order of the keys: the source then reads its files from front to back, and the node's own need
//! hardly any compaction. If writes outrun that scan, it changes to the order of the digest tree. Each order has its
//! own position, and the copy is complete when either reaches the end.

use serde::{Deserialize, Serialize};

use crate::clock::UnixMillis;
use crate::digest::TreePosition;
use crate::id::NodeId;
use crate::members::MembershipSummary;
use crate::watermarks::Watermarks;
use crate::wire::{FetchAllStart, PeerRequest, ScanRest, ScanStart};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BootstrapProgress {
    /// Everything before this position of the digest tree is here.
    pub position: u64,
    /// Versions received.
    pub versions: u64,
    /// The members when this node joined. Until their records are here, nothing else names them.
    #[serde(default)]
    pub members: Vec<NodeId>,
    /// Their admissions, in the same order. Earlier releases saved none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    admissions: Vec<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    scan: Option<Scan>,
}

/// The progress in the order of the keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Scan {
    /// Everything before this record is here.
    next: Vec<u8>,
    /// Records received.
    records: u64,
    /// The number of records that a source reported first.
    total: Option<u32>,
}

/// Where the next page begins.
#[derive(Debug)]
pub(super) enum NextPage {
    InTree(TreePosition),
    ByKey(ScanRest),
}

impl BootstrapProgress {
    pub(super) fn new(cluster: &MembershipSummary) -> Self {
        let (members, admissions) = cluster.members.iter().copied().unzip();
        Self { members, admissions, ..Self::default() }
    }

    /// Whether a node with these members is of the cluster that this node joined.
    pub(super) fn is_of_cluster(&self, theirs: &MembershipSummary) -> bool {
        let mut members = self.members.iter().copied().zip(self.admissions.iter().copied());
        self.admissions.is_empty() || members.any(|member| theirs.members.contains(&member))
    }

    /// The request for the next page.
    pub(super) fn request(
        &self,
        watermarks: Watermarks,
        revisions_since: UnixMillis,
    ) -> PeerRequest {
        if !self.scan.as_ref().is_some_and(Scan::is_outrun) {
            let record = self.scan.as_ref().map_or_default(|scan| scan.next.clone());
            return PeerRequest::Scan(watermarks, ScanStart { record, revisions_since });
        }
        let position = TreePosition(self.position);
        PeerRequest::FetchAll(watermarks, FetchAllStart { position, revisions_since })
    }

    /// Notes a page with this many records, which was not the last.
    pub(super) fn advance(&mut self, next: NextPage, records: usize) {
        match next {
            NextPage::InTree(position) => self.position = position.0,
            NextPage::ByKey(ScanRest { record, total }) => {
                let scan = self.scan.get_or_insert_default();
                scan.next = record;
                scan.records += records as u64;
                scan.total = scan.total.or(total);
            }
        }
    }

    /// The share of the data that is here, from 0 to below 1.
    #[expect(clippy::cast_precision_loss, reason = "a share for people needs no 64 bits")]
    pub(super) fn share(&self) -> f64 {
        let scanned = |scan: &Scan| Some(scan.records as f64 / f64::from(scan.total?.max(1)));
        let by_key = self.scan.as_ref().and_then(scanned).unwrap_or_default();
        by_key.max(self.position as f64 / u64::MAX as f64).min(0.99)
    }

    /// That share in whole tenths.
    pub(super) fn tenths(&self) -> u32 {
        (1..10).rfind(|tenths| f64::from(*tenths) <= 10.0 * self.share()).unwrap_or_default()
    }
}

impl Scan {
    /// Whether clients write ascending keys about as fast as they are copied, so that the scan may never end. In the
    /// order of the tree, new keys are spread evenly, and a copy always does.
    fn is_outrun(&self) -> bool {
        self.total.is_some_and(|total| self.records > 2 * u64::from(total))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scanned(
        progress: &mut BootstrapProgress,
        record: &[u8],
        records: usize,
        total: Option<u32>,
    ) {
        progress.advance(NextPage::ByKey(ScanRest { record: record.to_vec(), total }), records);
    }

    /// Where the next request starts: at a record, or at a position of the tree.
    fn start(progress: &BootstrapProgress) -> Result<Vec<u8>, u64> {
        match progress.request([0; 32].into(), UnixMillis(0)) {
            PeerRequest::Scan(_, from) => Ok(from.record),
            PeerRequest::FetchAll(_, from) => Err(from.position.0),
            request => panic!("{request:?}"),
        }
    }

    #[test]
    fn each_order_goes_on_from_its_own_position_also_after_a_restart() {
        let mut progress = BootstrapProgress::default();
        let restarted = |progress: &BootstrapProgress| {
            serde_json::from_str(&serde_json::to_string(progress).unwrap()).unwrap()
        };
        assert_eq!(start(&progress), Ok(Vec::new()));
        scanned(&mut progress, b"m", 10, Some(100));
        assert_eq!(start(&restarted(&progress)), Ok(b"m".to_vec()));
        scanned(&mut progress, b"z", 200, Some(100));
        progress.advance(NextPage::InTree(TreePosition(7)), 10);
        assert_eq!(start(&restarted(&progress)), Err(7));
    }

    #[test]
    fn the_share_is_that_of_the_order_that_is_ahead_and_never_falls() {
        let mut progress = BootstrapProgress::default();
        scanned(&mut progress, b"b", 10, None);
        assert_eq!(progress.tenths(), 0);
        scanned(&mut progress, b"c", 15, Some(100));
        assert_eq!(progress.tenths(), 2);
        scanned(&mut progress, b"d", 10, Some(1_000));
        assert_eq!(progress.tenths(), 3);
        progress.advance(NextPage::InTree(TreePosition(u64::MAX / 4 * 3)), 1);
        assert_eq!(progress.tenths(), 7);
        scanned(&mut progress, b"e", 100, Some(1_000));
        assert_eq!(progress.tenths(), 9);
        assert!(progress.share() < 1.0);
    }

    #[test]
    fn a_scan_that_writes_outrun_is_given_up_for_the_order_of_the_tree() {
        let mut progress = BootstrapProgress::default();
        scanned(&mut progress, b"events/1", 100, Some(100));
        scanned(&mut progress, b"events/2", 100, Some(300));
        assert!(start(&progress).is_ok());
        scanned(&mut progress, b"events/3", 1, Some(400));
        assert_eq!(start(&progress), Err(0));
    }
}
