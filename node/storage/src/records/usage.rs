//! Adds up what the children of a prefix take. It keeps only the largest, since a prefix can have millions.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use kvs_core::quota::Usage;
use kvs_core::{Key, Prefix};
use tokio_util::sync::CancellationToken;

use super::View;
use super::acl::ListAccess;
use crate::store::{Column, RowIterator, StoreError, rows};
use crate::usage::{self, CountedRow, SEPARATOR};

#[derive(Debug, Default)]
pub struct UsageByChild {
    pub total: Usage,
    /// By their keys, largest first.
    pub largest: Vec<(String, Usage)>,
    pub omitted: u64,
}

impl View<'_> {
    /// Counts what the caller may read: even the size of a hidden value would tell something about it.
    pub fn usage(
        &self,
        prefix: &Prefix,
        limit: usize,
        stop: &CancellationToken,
    ) -> Result<UsageByChild, StoreError> {
        let scans = usage::scans(self.read, prefix).into_iter();
        let mut walks =
            scans.map(|scan| Walk::start(self, prefix, scan)).collect::<Result<Vec<_>, _>>()?;
        let (mut found, mut largest) = (UsageByChild::default(), BTreeMap::new());
        while let Some(child) =
            walks.iter().filter(|walk| walk.usage.is_some()).map(|walk| &walk.child).min().cloned()
        {
            let mut usage = Usage::default();
            for walk in &mut walks {
                while let Some(row) = walk.usage.filter(|_| walk.child == child) {
                    usage::check_wanted(stop)?;
                    usage += row;
                    walk.advance()?;
                }
            }
            found.total += usage;
            if child.len() > prefix.as_str().len() {
                largest.insert((Reverse(usage.all_bytes()), child), usage);
            }
            if largest.len() > limit {
                largest.pop_last();
                found.omitted += 1;
            }
        }
        let text = |path: &[u8]| String::from_utf8_lossy(path).replace(char::from(SEPARATOR), "/");
        found.largest =
            largest.into_iter().map(|((_, path), usage)| (text(&path), usage)).collect();
        Ok(found)
    }
}

/// The readable rows of one range. All ranges have the children in the same order.
struct Walk<'a> {
    view: &'a View<'a>,
    access: ListAccess<'a>,
    column: Column,
    rows: Box<dyn RowIterator + 'a>,
    prefix_length: usize,
    /// The stored path of the child with the present row, or that of the prefix for a row of its own.
    child: Vec<u8>,
    /// What that row takes; `None` after the last one.
    usage: Option<Usage>,
}

impl<'a> Walk<'a> {
    fn start(
        view: &'a View<'a>,
        prefix: &Prefix,
        (column, rows): (Column, Box<dyn RowIterator + 'a>),
    ) -> Result<Self, StoreError> {
        let (access, prefix_length) = (ListAccess::new(view), prefix.as_str().len());
        let mut walk =
            Self { view, access, column, rows, prefix_length, child: Vec::new(), usage: None };
        walk.advance().map(|()| walk)
    }

    fn advance(&mut self) -> Result<(), StoreError> {
        self.usage = None;
        while self.usage.is_none()
            && let Some((row_key, value)) = self.rows.next()?
        {
            if let Some(row) = CountedRow::new(self.column, row_key)
                && (self.view.caller.is_unrestricted()
                    || may_read(self.view, &mut self.access, row, value)?)
            {
                row.lineage()
                    .find(|path| path.len() > self.prefix_length)
                    .unwrap_or(row.path)
                    .clone_into(&mut self.child);
                self.usage = Some(row.footprint(value).usage(self.view.now));
            }
        }
        Ok(())
    }
}

/// An older version is judged with the owner that it had.
fn may_read(
    view: &View<'_>,
    access: &mut ListAccess<'_>,
    row: CountedRow<'_>,
    value: &[u8],
) -> Result<bool, StoreError> {
    let Ok((key, _)) = Key::decode(&[row.path, &[0]].concat()) else { return Ok(false) };
    if view.caller.prefixes_without(&key).is_some() {
        return Ok(false);
    }
    if row.is_metadata() {
        return view.may_read_metadata(&key);
    }
    let head = match row.column {
        Column::Data => super::head_of(row.key, value)?,
        _ => rows::read_revision(row.key, value.to_vec())?.1.head(),
    };
    access.may_read(&key, &head)
}
