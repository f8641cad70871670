//! Whether a reader that asks for all keys again has them already.
//!
//! The law, tested in `tests/permissions.rs`: the digest matches exactly if the reader has the values that it may read now, and no
//! others. Hidden keys never enter the digest, so it reveals nothing about them.
//!
//! Each step has its own snapshot. As with a listing, the log then brings what was written since the reader began.

use kvs_client::VersionDigest;
use kvs_core::id::NodeTag;
use kvs_core::{Kind, Prefix, Timestamp};

use super::acl::ListAccess;
use super::changes_lists::BYTES_PER_ROW;
use super::{ChangesCursor, Present, View, head_of, record_reusing};
use crate::store::{Column, StoreError};

/// A comparison of the reader's digest with that of the store.
#[derive(Debug)]
pub struct DigestCheck {
    expected: String,
    digest: VersionDigest,
    /// The ranges of [`Column::Data`] that are left, with the first one at the end.
    ranges: Vec<(Vec<u8>, Vec<u8>)>,
    cursor: ChangesCursor,
}

/// The result of one step of a [`DigestCheck`].
#[derive(Debug)]
#[must_use]
pub enum DigestOutcome {
    Unfinished(Box<DigestCheck>),
    /// The reader continues from this cursor, as if it had been sent all keys.
    Same(ChangesCursor),
    Different,
}

impl DigestCheck {
    /// For a reader at the [beginning](ChangesCursor::beginning), whose values have the digest `expected`.
    pub fn new(prefixes: &[Prefix], expected: String, cursor: ChangesCursor) -> Self {
        let mut ranges: Vec<_> = prefixes.iter().map(|it| it.range_with_own(Kind::Value)).collect();
        ranges.sort_unstable();
        ranges.dedup_by(|(inner_start, _), (_, outer_end)| inner_start < outer_end);
        ranges.reverse();
        Self { expected, digest: VersionDigest::default(), ranges, cursor }
    }
}

impl View<'_> {
    /// Continues a check with as many rows as one request may read. It decodes no value.
    pub fn check_digest(
        &self,
        mut check: Box<DigestCheck>,
        present: &Present,
    ) -> Result<DigestOutcome, StoreError> {
        let (mut access, mut budget) = (ListAccess::new(self), self.scan_keys);
        let (mut writes, mut spare_key) = (Vec::new(), None);
        while budget > 0
            && let Some((start, end)) = check.ranges.pop()
        {
            let mut rows = self.read.scan(Column::Data, &start, &end);
            while let Some((row_key, value)) = rows.next()? {
                if budget == 0 {
                    check.ranges.push((row_key.to_vec(), end));
                    break;
                }
                budget = budget.saturating_sub(1 + value.len() / BYTES_PER_ROW);
                let record = record_reusing(row_key, spare_key.take())?;
                let (key, head) = (spare_key.insert(record.key), head_of(row_key, value)?);
                if !access.may_read(key, &head)? {
                    continue;
                }
                writes.extend(head.writes().map(|(node, at)| (NodeTag::of(node), at)));
                if head.absence(self.now).is_some() {
                    continue;
                }
                // The reader will not be sent this expiry, which only a listing makes up for.
                let expiry = head.early_expiry().or_else(|| head.absent_from());
                if expiry.is_some_and(|at| at < check.cursor.position.expired) {
                    return Ok(DigestOutcome::Different);
                }
                check.digest.add(key.as_str(), head.uuid.uuid(), head.timestamp.millis().0);
            }
        }
        let present = self.with_intervals(present, writes.iter().copied())?;
        check.cursor.add_writes(writes.into_iter(), &present);
        if !check.ranges.is_empty() {
            return Ok(DigestOutcome::Unfinished(check));
        }
        let DigestCheck { expected, digest, mut cursor, .. } = *check;
        if let Some(scan) = &mut cursor.scan {
            scan.next = Timestamp::MAX;
        }
        let is_same = digest.finish() == expected;
        Ok(if is_same { DigestOutcome::Same(cursor) } else { DigestOutcome::Different })
    }
}
