//! The store as it was at an earlier time, so that the code for lists, trees and exports also reads the past.

use std::cell::RefCell;

use kvs_core::codec::{self, LocalFields};
use kvs_core::version_vector::VersionVector;
use kvs_core::{
    Body, Format, Key, NodeId, Origin, Prefix, Timestamp, UnixMillis, Version, VersionId,
};

use super::past::PastReader;
use super::timeline::Timeline;
use super::{Comparison, Moment, Source, View};
use crate::caller::Caller;
use crate::store::{Column, OwnedRow, Read, Row, RowIterator, StoreError, rows};

/// What a read of the past may lack.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Gaps {
    /// The keys whose version of that time the node does not have.
    pub keys: Vec<Key>,
    /// Keys that were deleted before this time cannot even be named. Nothing if the read is of a later time.
    pub complete_from: Option<UnixMillis>,
}

impl View<'_> {
    /// Lets `read` list the values of a prefix at an earlier time. Unknown keys are absent for it.
    pub fn at<T>(
        &self,
        prefix: &Prefix,
        moment: Moment,
        read: impl FnOnce(&View<'_>) -> Result<T, StoreError>,
    ) -> Result<(T, Gaps), StoreError> {
        let source = Source::History(moment);
        let store =
            PastStore { reader: PastReader::new(*self, &source)?, unknown: RefCell::default() };
        // The reader has checked the permissions, and noted the current versions for the session.
        let (caller, shown) = (&Caller::local_admin(), &RefCell::default());
        let found = read(&View { read: &store, caller, now: moment.at, shown, ..*self })?;
        let complete_from = Some(self.complete_from(prefix)?).filter(|from| moment.at < *from);
        Ok((found, Gaps { keys: store.unknown.into_inner(), complete_from }))
    }
}

/// Has only [`Column::Data`].
struct PastStore<'a> {
    reader: PastReader<'a>,
    unknown: RefCell<Vec<Key>>,
}

impl Read for PastStore<'_> {
    fn get(&self, column: Column, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let mut rows = self.scan(column, key, &rows::after_record(key.to_vec()));
        Ok(rows.next()?.map(|(_, value)| value.to_vec()))
    }

    fn scan<'a>(&'a self, column: Column, start: &[u8], end: &[u8]) -> Box<dyn RowIterator + 'a> {
        debug_assert_eq!(column, Column::Data);
        let timeline = self.reader.timeline(start, end);
        Box::new(PastRows { store: self, timeline, row: OwnedRow::default() })
    }

    fn last(&self, _: Column) -> Result<Option<OwnedRow>, StoreError> {
        Err(StoreError::Failed("the past is only read forwards".to_owned()))
    }
}

struct PastRows<'a> {
    store: &'a PastStore<'a>,
    timeline: Timeline<'a>,
    row: OwnedRow,
}

impl RowIterator for PastRows<'_> {
    fn next(&mut self) -> Result<Option<Row<'_>>, StoreError> {
        let Some(Comparison { record, past, .. }) = self.store.reader.next(&mut self.timeline)?
        else {
            return Ok(None);
        };
        if past.is_err() {
            self.store.unknown.borrow_mut().push(record.key.clone());
        }
        let version = past.ok().flatten().unwrap_or_else(absent);
        self.row = (
            record.encode(),
            codec::encode_row_value(&LocalFields::default(), &version, Format::NEWEST),
        );
        Ok(Some((&self.row.0, &self.row.1)))
    }

    fn seek(&mut self, key: &[u8]) {
        self.timeline.skip_to(key);
    }
}

/// Stands for a key that is not shown. It still has a row, so that it counts for the limit of a page.
fn absent() -> Version {
    Version {
        timestamp: Timestamp::MIN,
        origin: Origin { node: NodeId::from_bytes([0; 16]), first_started: UnixMillis(0) },
        uuid: VersionId::from_bytes([0; 16]),
        created_at: UnixMillis(0),
        owner: None,
        expires_at: None,
        replaced: VersionVector::new(),
        fields: None,
        lineage: None,
        body: Body::Tombstone,
    }
}
