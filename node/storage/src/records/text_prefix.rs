//! Reads for clients of Consul's API, where a prefix can end within a segment.

use kvs_core::codec::RowHead;
use kvs_core::{Key, Kind};

use super::acl::ListAccess;
use super::{View, record_reusing, row_head};
use crate::store::{Column, StoreError};

/// The range of the rows that begin with `prefix`.
pub fn range_of_prefix(prefix: Vec<u8>) -> (Vec<u8>, Vec<u8>) {
    // Rows are UTF-8 and separators, so none has this byte.
    let end = [&prefix[..], &[u8::MAX]].concat();
    (prefix, end)
}

impl View<'_> {
    /// Calls `visit` with each value whose row begins with `prefix`, and with its row, until that returns false. Deleted
    /// and expired values are included, values that the caller may not read are not.
    pub fn visit_prefix(
        &self,
        prefix: Vec<u8>,
        visit: impl FnMut(&Key, &RowHead<'_>, (&[u8], &[u8])) -> Result<bool, StoreError>,
    ) -> Result<(), StoreError> {
        self.visit_range(range_of_prefix(prefix), visit)
    }

    /// Whether a range of rows has a value that the caller may read.
    pub fn has_value(&self, rows: (Vec<u8>, Vec<u8>)) -> Result<bool, StoreError> {
        let mut is_found = false;
        self.visit_range(rows, |_, row, _| {
            is_found = row.head.absence(self.now).is_none();
            Ok(!is_found)
        })?;
        Ok(is_found)
    }

    pub(super) fn visit_range(
        &self,
        (start, end): (Vec<u8>, Vec<u8>),
        mut visit: impl FnMut(&Key, &RowHead<'_>, (&[u8], &[u8])) -> Result<bool, StoreError>,
    ) -> Result<(), StoreError> {
        let mut values = self.read.scan(Column::Data, &start, &end);
        let mut access = ListAccess::new(self);
        let mut last_key = None;
        while let Some((row_key, value)) = values.next()? {
            let key = record_reusing(row_key, last_key.take())?.key;
            let key = &*last_key.insert(key);
            if key.is_system() {
                // No key of a client begins with `_`.
                values.seek(&[Kind::Value as u8, b'_' + 1]);
                continue;
            }
            let row = row_head(row_key, value)?;
            if !access.may_read(key, &row.head)? {
                continue;
            }
            self.note(&row.head);
            if !visit(key, &row, (row_key, value))? {
                break;
            }
        }
        Ok(())
    }
}
