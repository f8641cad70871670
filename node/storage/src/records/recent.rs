//! The latest versions of all records of a prefix. Older versions have no index by time, so each record is read.

use std::collections::BTreeMap;

use kvs_core::{Head, Prefix, RecordId, Timestamp, UnixMillis, VersionId};

use super::timeline::Timeline;
use super::{RecordPosition, View};
use crate::local;
use crate::store::StoreError;

/// The latest versions that were found so far.
#[derive(Debug)]
pub struct Recent {
    pub before: (Timestamp, VersionId),
    /// See [`Moment::oldest`](super::Moment::oldest).
    pub oldest: UnixMillis,
    pub limit: usize,
    pub found: BTreeMap<(Timestamp, VersionId), (RecordId, Head)>,
}

impl Recent {
    fn has_room_for(&self, timestamp: Timestamp) -> bool {
        self.found.len() < self.limit
            || self.found.keys().next().is_some_and(|first| first.0 <= timestamp)
    }
}

impl View<'_> {
    /// Adds the versions of some records, and returns where to continue.
    pub fn find_recent(
        &self,
        prefix: &Prefix,
        from: &RecordPosition,
        recent: &mut Recent,
    ) -> Result<Option<RecordPosition>, StoreError> {
        let retentions = local::retentions(self.read)?;
        let (start, end) = from.rest(prefix);
        let mut timeline = Timeline::new(self.read, None, &start, &end);
        for _ in 0..self.scan_keys {
            let Some((record, current)) = timeline.next()? else { return Ok(from.after_rest()) };
            let mut next = if current.is_some() { current } else { timeline.older()? };
            let Some(newest) = next.clone() else { continue };
            let oldest =
                if retentions.retains(record.key.as_str()) { UnixMillis(0) } else { recent.oldest };
            while let Some(version) = next.filter(|version| recent.has_room_for(version.timestamp))
            {
                let id = (version.timestamp, version.uuid);
                if id < recent.before && self.may_read_version(&record, &newest, &version)? {
                    recent.found.insert(id, (record.clone(), version.head()));
                }
                if recent.found.len() > recent.limit {
                    recent.found.pop_first();
                }
                next = timeline.older()?.filter(|_| version.timestamp.millis() >= oldest);
            }
        }
        Ok(Some(RecordPosition(timeline.position().to_vec())))
    }
}
