//! What each row counts for. Reports of usage and [quotas](crate::quotas) both use this, so their numbers agree.

use kvs_core::codec::RowHead;
use kvs_core::quota::Usage;
use kvs_core::{Head, Kind, Prefix, UnixMillis, key};
use tokio_util::sync::CancellationToken;

use crate::store::{Column, Read, RowIterator, StoreError, rows};

/// `/` as it is stored.
pub(crate) const SEPARATOR: u8 = 0x01;

/// A row of [`Column::Data`] or [`Column::Revisions`].
#[derive(Clone, Copy)]
pub(crate) struct CountedRow<'a> {
    pub(crate) column: Column,
    pub(crate) key: &'a [u8],
    /// Its key as it is stored, without kind and version.
    pub(crate) path: &'a [u8],
}

impl<'a> CountedRow<'a> {
    /// `None` for records of the system.
    pub(crate) fn new(column: Column, key: &'a [u8]) -> Option<Self> {
        let has_kind = Kind::from_byte(*key.first()?).is_some();
        let path = key[usize::from(has_kind)..].split(|byte| *byte == 0).next()?;
        (!path.starts_with(key::SYSTEM.as_bytes())).then_some(Self { column, key, path })
    }

    pub(crate) fn is_metadata(self) -> bool {
        self.key.starts_with(&[Kind::Meta as u8])
    }

    /// The stored paths of the root, of its ancestors, and of itself.
    pub(crate) fn lineage(self) -> impl Iterator<Item = &'a [u8]> {
        let ends = (0..=self.path.len())
            .filter(move |at| *at == 0 || self.path.get(*at).is_none_or(|byte| *byte == SEPARATOR));
        ends.map(move |end| &self.path[..end])
    }

    /// `None` for an older version, and for a damaged row.
    pub(crate) fn head(self, value: &[u8]) -> Option<Head> {
        if self.column == Column::Data {
            RowHead::decode(value).ok().map(|row| row.head)
        } else {
            None
        }
    }

    /// What the row takes at a time, and when an expiry changes that.
    pub(crate) fn usage(self, value: &[u8], now: UnixMillis) -> (Usage, Option<UnixMillis>) {
        let bytes = i64::try_from(self.key.len() + value.len()).unwrap_or(0);
        match self.head(value).filter(|head| head.absence(now).is_none()) {
            Some(head) => {
                (Usage { keys: i64::from(!self.is_metadata()), bytes, history: 0 }, head.expires_at)
            }
            None => (Usage { history: bytes, ..Usage::default() }, None),
        }
    }
}

/// The current and the older versions of the values and the metadata at and below a prefix.
pub(crate) fn scans<'a>(
    store: &'a dyn Read,
    prefix: &Prefix,
) -> Vec<(Column, Box<dyn RowIterator + 'a>)> {
    let of_kind = |kind| {
        let (start, end) = prefix.range_with_own(kind);
        let [from, to] = [&start, &end].map(|row| rows::revisions_from(kind, row));
        [
            (Column::Data, store.scan(Column::Data, &start, &end)),
            (Column::Revisions, store.scan(Column::Revisions, from, to)),
        ]
    };
    [Kind::Value, Kind::Meta].into_iter().flat_map(of_kind).collect()
}

/// A scan of a large store takes minutes, for which neither a client that is gone nor a stop should wait.
pub(crate) fn check_wanted(stop: &CancellationToken) -> Result<(), StoreError> {
    if stop.is_cancelled() {
        Err(StoreError::Failed("the count was stopped".to_owned()))
    } else {
        Ok(())
    }
}
