//! Finds keys below a prefix by their names, at all levels.
//!
//! One call reads a limited number of rows, and the next one continues behind them.

use kvs_core::{Key, Kind, Prefix};

use super::acl::ListAccess;
use super::listing::{Child, Summary, own_row};
use super::{Cursor, Page, View, decode, record_of};
use crate::store::{Column, StoreError};

/// Where a search continues.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SearchPosition {
    /// The least row that can come next.
    row_key: Vec<u8>,
    /// The last key whose name was compared, like those of its ancestors.
    last: Option<Key>,
    /// Whether `last` was found, and is returned once it is known whether there are keys below it.
    is_pending: bool,
}

impl SearchPosition {
    /// After `key`, before everything below it.
    pub fn after(key: &Key) -> Self {
        let mut row_key = own_row(&Prefix::Under(key.clone()));
        row_key.push(0);
        Self { row_key, last: Some(key.clone()), is_pending: false }
    }

    /// Whether a search below `prefix` can continue here. A client may send the cursor of another one.
    pub fn lies_in(&self, prefix: &Prefix) -> bool {
        let (start, end) = prefix.range(Kind::Value);
        start <= self.row_key && self.row_key <= end
    }
}

impl Cursor for SearchPosition {
    const TAG: u8 = b's';

    fn parts(&self) -> Vec<Vec<u8>> {
        let last = self.last.as_ref().map(|key| key.as_str().as_bytes().to_vec());
        vec![self.row_key.clone(), last.unwrap_or_default(), vec![u8::from(self.is_pending)]]
    }

    fn from_parts(parts: &[&[u8]]) -> Option<Self> {
        let [row_key, last, [pending]] = parts else { return None };
        let last = match last {
            [] => None,
            last => Some(Key::client(std::str::from_utf8(last).ok()?).ok()?),
        };
        Some(Self { row_key: row_key.to_vec(), last, is_pending: *pending == 1 })
    }
}

impl View<'_> {
    /// The keys at all levels below `prefix` whose last segments contain `part`, in upper or lower case, sorted by key.
    /// Keys without a value are among them if there are values below.
    pub fn search(
        &self,
        prefix: &Prefix,
        part: &str,
        after: Option<&SearchPosition>,
        limit: usize,
    ) -> Result<Page<Child, SearchPosition>, StoreError> {
        let (start, end) = prefix.range(Kind::Value);
        let from = after.map_or(&start, |position| &position.row_key).max(&start);
        let mut rows = self.read.scan(Column::Data, from, &end);
        let mut search = Search {
            part: part.to_lowercase(),
            depth: prefix.depth(),
            limit,
            last: after.and_then(|position| position.last.clone()),
            pending: None,
            items: Vec::new(),
        };
        if let Some(key) = search.last.clone().filter(|_| after.is_some_and(|at| at.is_pending)) {
            let value = self.current(&key)?.ok();
            search.pending = value.map(|value| (key, Summary::of(&value)));
        }
        let mut access = ListAccess::new(self);
        for _ in 0..self.scan_keys {
            let Some((row_key, value)) = rows.next()? else {
                search.finish_pending(None);
                return Ok(Page { items: search.items, next: None });
            };
            let key = record_of(row_key)?.key;
            if let Some(skip) = self.skip_forbidden(&key, row_key) {
                rows.seek(&skip);
            } else if access.shows(&key, row_key, value)? {
                let summary = || Ok(Summary::of(&decode(row_key, value.to_vec())?.1));
                if !search.add(&key, summary)? {
                    let row_key = row_key.to_vec();
                    let last = search.last;
                    let next = SearchPosition { row_key, last, is_pending: false };
                    return Ok(Page { items: search.items, next: Some(next) });
                }
            }
        }
        let Some((row_key, _)) = rows.next()? else {
            search.finish_pending(None);
            return Ok(Page { items: search.items, next: None });
        };
        let row_key = row_key.to_vec();
        let is_pending = search.pending.is_some();
        let next = SearchPosition { row_key, last: search.last, is_pending };
        Ok(Page { items: search.items, next: Some(next) })
    }
}

struct Search {
    /// What a name must contain, in lower case.
    part: String,
    /// The number of segments of the prefix, which are not compared.
    depth: usize,
    limit: usize,
    last: Option<Key>,
    /// A key with a value that was found. The next one tells whether there are keys below it.
    pending: Option<(Key, Option<Summary>)>,
    items: Vec<Child>,
}

impl Search {
    /// Compares the names of a key and of its ancestors that the last key did not have. Returns whether all of them were
    /// compared before the page was full.
    fn add(
        &mut self,
        key: &Key,
        summary: impl Fn() -> Result<Option<Summary>, StoreError>,
    ) -> Result<bool, StoreError> {
        self.finish_pending(Some(key));
        let depth = key.segments().count();
        let last = self.last.iter().flat_map(Key::segments);
        let shared = last.zip(key.segments()).take_while(|(left, right)| left == right).count();
        for (at, name) in key.segments().enumerate().skip(shared.max(self.depth)) {
            if self.items.len() >= self.limit {
                return Ok(false);
            }
            let is_found = name.to_lowercase().contains(&self.part);
            let above =
                (depth - at - 1).checked_sub(1).and_then(|above| key.ancestors().nth(above));
            if let Some(folder) = above {
                self.last = Some(folder.clone());
                let folder = Child { key: folder, value: None, children: true };
                self.items.extend(is_found.then_some(folder));
            } else {
                self.last = Some(key.clone());
                self.pending = if is_found { Some((key.clone(), summary()?)) } else { None };
            }
        }
        Ok(true)
    }

    fn finish_pending(&mut self, next: Option<&Key>) {
        let Some((key, value)) = self.pending.take() else { return };
        let children = next.is_some_and(|next| Prefix::Under(key.clone()).covers(next));
        self.items.push(Child { key, value, children });
    }
}
