//! What each row counts for. Reports of usage and [quotas](crate::quotas) both use this, so their numbers agree.

use kvs_core::codec::RowHead;
use kvs_core::quota::Usage;
use kvs_core::{BodyKind, Head, Kind, Prefix, UnixMillis, key};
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

    /// A damaged row counts as history.
    pub(crate) fn footprint(self, value: &[u8]) -> Footprint {
        match (self.column == Column::Data).then(|| RowHead::decode(value)) {
            Some(Ok(row)) => Footprint::of_current(self.key, value, &row.head),
            _ => Footprint { bytes: self.key.len() + value.len(), ..Footprint::default() },
        }
    }
}

/// What counts of a row. The default stands for no row.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Footprint {
    bytes: usize,
    /// `None` for an older version.
    body: Option<BodyKind>,
    expires_at: Option<UnixMillis>,
}

impl Footprint {
    pub(crate) const fn of_current(row_key: &[u8], value: &[u8], head: &Head) -> Self {
        Self {
            bytes: row_key.len() + value.len(),
            body: Some(head.body),
            expires_at: head.expires_at,
        }
    }

    pub(crate) fn usage(self, now: UnixMillis) -> Usage {
        let bytes = i64::try_from(self.bytes).unwrap_or(0);
        match self.body.filter(|_| self.expires_at.is_none_or(|expiry| now < expiry)) {
            Some(BodyKind::Tombstone) | None => Usage { history: bytes, ..Usage::default() },
            Some(body) => Usage { keys: i64::from(body == BodyKind::Value), bytes, history: 0 },
        }
    }

    /// When its usage changes next.
    pub(crate) fn next_expiry(self, now: UnixMillis) -> Option<UnixMillis> {
        self.expires_at.filter(|expiry| now < *expiry)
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
            (Column::Data, store.scan_once(Column::Data, &start, &end)),
            (Column::Revisions, store.scan_once(Column::Revisions, from, to)),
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
