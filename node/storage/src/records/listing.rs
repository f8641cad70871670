//! Lists the direct children of a prefix, or everything below it.
//!
//! One call reads a limited number of rows, and the next one continues at a row. So even a subtree of tombstones only
//! is listed page by page.

use bytes::BytesMut;
use kvs_core::{Body, ContentType, Head, Key, Kind, Prefix, RecordId, Version};

use super::acl::ListAccess;
use super::{Cursor, Page, View, decode, record_of, record_reusing, version_of};
use crate::store::{Column, RowIterator, StoreError};

/// `/` as it is stored, see [`kvs_core::key`].
const SEPARATOR: u8 = 0x01;
/// Sorts right after every row below a prefix that ends in [`SEPARATOR`].
const AFTER_SUBTREE: u8 = 0x02;

/// A direct child of a prefix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Child {
    pub key: Key,
    /// Its value, if it has one.
    pub value: Option<Summary>,
    /// Whether there are values below it.
    pub children: bool,
}

/// A value without its content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    pub head: Head,
    /// Bytes as the client sent them.
    pub size: usize,
    pub content_type: ContentType,
}

impl Summary {
    /// `None` if the version is no value.
    pub fn of(version: &Version) -> Option<Self> {
        match &version.body {
            Body::Value(value) => Some(Self {
                head: version.head(),
                size: value.len(),
                content_type: value.content_type.clone(),
            }),
            _ => None,
        }
    }
}

impl Child {
    /// The last segment of the key.
    pub fn name(&self) -> &str {
        self.key.segments().next_back().unwrap_or_default()
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub key: Key,
    pub version: Version,
}

/// Where a list continues.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListPosition {
    /// The least row that can come next.
    row_key: Vec<u8>,
    /// Whether `row` is below a child whose value was read already.
    value_seen: bool,
}

impl ListPosition {
    /// After the value of `key`, before everything below it.
    pub fn after_value(key: &Key) -> Self {
        after_row(&RecordId::value(key.clone()).encode())
    }

    /// After `key` and everything below it.
    pub fn past(key: &Key) -> Self {
        Self { row_key: after_subtree(key), value_seen: false }
    }

    /// Whether a list of `prefix` can continue here. A client may send the cursor of another list.
    pub fn lies_in(&self, prefix: &Prefix) -> bool {
        own_row(prefix) <= self.row_key && self.row_key <= prefix.range(Kind::Value).1
    }
}

impl Cursor for ListPosition {
    const TAG: u8 = b'l';

    fn parts(&self) -> Vec<Vec<u8>> {
        vec![self.row_key.clone(), vec![u8::from(self.value_seen)]]
    }

    fn from_parts(parts: &[&[u8]]) -> Option<Self> {
        match parts {
            [row_key, [seen]] => Some(Self { row_key: row_key.to_vec(), value_seen: *seen == 1 }),
            _ => None,
        }
    }
}

/// Limits for one page of a subtree.
#[derive(Clone, Copy, Debug)]
pub struct TreeBounds {
    /// Number of values.
    pub limit: usize,
    /// Number of segments below the prefix.
    pub depth: usize,
    /// Whether the value of the prefix itself comes first.
    pub own: bool,
    /// The page ends with the value that makes their total size reach this.
    pub bytes: usize,
}

impl View<'_> {
    /// The direct children of `prefix` whose names contain `part`, in upper or lower case, sorted by key.
    pub fn children(
        &self,
        prefix: &Prefix,
        part: &str,
        after: Option<&ListPosition>,
        limit: usize,
    ) -> Result<Page<Child, ListPosition>, StoreError> {
        let (start, end) = prefix.range(Kind::Value);
        let from = after.map_or(&start, |position| &position.row_key).max(&start);
        let mut walk = ChildWalk {
            view: self,
            access: ListAccess::new(self),
            part: part.to_lowercase(),
            depth: prefix.depth() + 1,
            rows: self.read.scan(Column::Data, from, &end),
            child: None,
            items: Vec::new(),
        };
        if let Some(position) = after.filter(|position| position.value_seen) {
            walk.resume(position)?;
        }
        let next = walk.run(limit)?;
        Ok(Page { items: walk.items, next })
    }

    /// The values below `prefix`, sorted by key.
    pub fn tree(
        &self,
        prefix: &Prefix,
        after: Option<&ListPosition>,
        bounds: TreeBounds,
    ) -> Result<Page<Entry, ListPosition>, StoreError> {
        let mut items = Vec::new();
        let next = self.visit_tree(prefix, after, bounds, |entry| {
            items.push(entry.clone());
            Ok(true)
        })?;
        Ok(Page { items, next })
    }

    /// Calls `visit` with the values of [`Self::tree`], until it refuses one. Returns where the next page begins.
    pub fn visit_tree(
        &self,
        prefix: &Prefix,
        after: Option<&ListPosition>,
        bounds: TreeBounds,
        mut visit: impl FnMut(&Entry) -> Result<bool, StoreError>,
    ) -> Result<Option<ListPosition>, StoreError> {
        let (start, end) =
            if bounds.own { prefix.range_with_own(Kind::Value) } else { prefix.range(Kind::Value) };
        let from = after.map_or(&start, |position| &position.row_key).max(&start);
        let mut rows = self.read.scan(Column::Data, from, &end);
        let deepest = prefix.depth() + bounds.depth;
        let (mut count, mut bytes) = (0, 0);
        let mut access = ListAccess::new(self);
        // Each entry takes over the memory of the one before it.
        let (mut spare_key, mut buffer) = (None, BytesMut::new());
        for _ in 0..self.scan_keys {
            let Some((row_key, value)) = rows.next()? else { return Ok(None) };
            let key = record_reusing(row_key, spare_key.take())?.key;
            let skip = self.skip_forbidden(&key, row_key).or_else(|| skip_deeper(row_key, deepest));
            if let Some(skip) = skip {
                rows.seek(&skip);
                continue;
            }
            if !access.shows(&key, row_key, value)? {
                continue;
            }
            buffer.extend_from_slice(value);
            let entry = Entry { key, version: version_of(row_key, &buffer.split().freeze())? };
            if !visit(&entry)? {
                return Ok(Some(at_row(row_key)));
            }
            count += 1;
            bytes += size(&entry.version);
            if count >= bounds.limit || bytes >= bounds.bytes {
                return Ok(Some(after_row(row_key)));
            }
            spare_key = Some(entry.key);
        }
        Ok(rows.next()?.map(|(row_key, _)| at_row(row_key)))
    }

    /// The next row that the caller's scopes include, if they exclude this one. Without this, somebody who may read little
    /// would wait for all the rest.
    pub(super) fn skip_forbidden(&self, key: &Key, row_key: &[u8]) -> Option<Vec<u8>> {
        let prefixes = self.caller.prefixes_without(key)?.filter_map(|text| Key::client(text).ok());
        let rows = prefixes.map(|prefix| RecordId::value(prefix).encode());
        Some(rows.filter(|row| row.as_slice() > row_key).min().unwrap_or_else(|| vec![u8::MAX]))
    }
}

/// The row of the prefix's own value, which sorts right before everything below it.
pub(super) fn own_row(prefix: &Prefix) -> Vec<u8> {
    prefix.range_with_own(Kind::Value).0
}

fn size(version: &Version) -> usize {
    match &version.body {
        Body::Value(value) => value.len(),
        _ => 0,
    }
}

/// The row after the subtree that `row` belongs to, if that has more than `deepest` segments.
fn skip_deeper(row_key: &[u8], deepest: usize) -> Option<Vec<u8>> {
    // Each segment takes at least two bytes.
    if row_key.len() / 2 <= deepest {
        return None;
    }
    let separator = row_key.iter().enumerate().filter(|(_, byte)| **byte == SEPARATOR);
    // The first byte of a row is its kind, not a separator.
    let (at, _) = separator.filter(|(at, _)| *at > 0).nth(deepest.checked_sub(1)?)?;
    let mut after = row_key[..at].to_vec();
    after.push(AFTER_SUBTREE);
    Some(after)
}

fn after_row(row_key: &[u8]) -> ListPosition {
    let mut row_key = row_key.to_vec();
    row_key.push(0);
    ListPosition { row_key, value_seen: false }
}

fn at_row(row_key: &[u8]) -> ListPosition {
    ListPosition { row_key: row_key.to_vec(), value_seen: false }
}

/// Groups rows by the children that they belong to.
struct ChildWalk<'a> {
    view: &'a View<'a>,
    access: ListAccess<'a>,
    /// What the name of a child must contain, in lower case.
    part: String,
    /// Number of segments of a child's key.
    depth: usize,
    rows: Box<dyn RowIterator + 'a>,
    /// The child that the last row belongs to.
    child: Option<Child>,
    items: Vec<Child>,
}

impl ChildWalk<'_> {
    /// Continues within a child whose value the last page has read.
    fn resume(&mut self, position: &ListPosition) -> Result<(), StoreError> {
        let Ok(record) = RecordId::decode(&position.row_key) else { return Ok(()) };
        let key = self.child_of(&record.key);
        let value = self.view.current(&key)?.ok();
        let value = value.as_ref().and_then(Summary::of);
        self.child = Some(Child { key, value, children: false });
        Ok(())
    }

    fn run(&mut self, limit: usize) -> Result<Option<ListPosition>, StoreError> {
        for _ in 0..self.view.scan_keys {
            let Some((row_key, value)) = self.rows.next()? else {
                self.finish_child();
                return Ok(None);
            };
            let (row_key, value) = (row_key.to_vec(), value.to_vec());
            let key = record_of(&row_key)?.key;
            let child = self.child_of(&key);
            if !self.is_wanted(&child) {
                self.finish_child();
                self.rows.seek(&after_subtree(&child));
                continue;
            }
            self.enter(&child);
            if self.items.len() >= limit {
                return Ok(Some(at_row(&row_key)));
            }
            if let Some(skip) = self.view.skip_forbidden(&key, &row_key) {
                self.rows.seek(&skip);
                continue;
            }
            self.take(&row_key, &value, &key)?;
        }
        let value_seen = self.child.as_ref().is_some_and(|child| child.value.is_some());
        let next = self.rows.next()?.map(|(row_key, _)| row_key.to_vec());
        Ok(self.stop_at(next, value_seen))
    }

    /// Where the next page begins, after the limit of rows was reached before `next`.
    fn stop_at(&mut self, next: Option<Vec<u8>>, value_seen: bool) -> Option<ListPosition> {
        let Some(row_key) = next else {
            self.finish_child();
            return None;
        };
        let within = RecordId::decode(&row_key).is_ok_and(|record| {
            self.child.as_ref().is_some_and(|child| child.key == self.child_of(&record.key))
        });
        if within {
            // The next page returns the child, since it may find something below it.
            return Some(ListPosition { row_key, value_seen });
        }
        self.finish_child();
        Some(at_row(&row_key))
    }

    /// Adds a row to its child.
    fn take(&mut self, row_key: &[u8], value: &[u8], key: &Key) -> Result<(), StoreError> {
        let shown = self.access.shows(key, row_key, value)?;
        let Some(child) = self.child.as_mut().filter(|_| shown) else {
            return Ok(());
        };
        if child.key == *key {
            child.value = Summary::of(&decode(row_key, value.to_vec())?.1);
        } else {
            child.children = true;
            let after = after_subtree(&child.key);
            self.rows.seek(&after);
        }
        Ok(())
    }

    fn is_wanted(&self, child: &Key) -> bool {
        let name = child.segments().last().unwrap_or_default();
        self.part.is_empty() || name.to_lowercase().contains(&self.part)
    }

    /// Begins a child if it is another one than the last.
    fn enter(&mut self, key: &Key) {
        if self.child.as_ref().is_none_or(|child| child.key != *key) {
            self.finish_child();
            self.child = Some(Child { key: key.clone(), value: None, children: false });
        }
    }

    fn finish_child(&mut self) {
        let exists = |child: &Child| child.value.is_some() || child.children;
        self.items.extend(self.child.take().filter(exists));
    }

    /// `key` or its ancestor, whichever is a direct child of the prefix.
    fn child_of(&self, key: &Key) -> Key {
        let above = key.segments().count() - self.depth;
        match above.checked_sub(1) {
            None => key.clone(),
            Some(index) => key.ancestors().nth(index).unwrap_or_else(|| key.clone()),
        }
    }
}

fn after_subtree(key: &Key) -> Vec<u8> {
    Prefix::Under(key.clone()).range(Kind::Value).1
}
