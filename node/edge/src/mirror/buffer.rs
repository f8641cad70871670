//! Pulled changes that are not written yet.

use std::collections::BTreeMap;

use crate::digest::Fingerprints;
use crate::is_within;
use crate::message::{Entry, Range};

/// About how much memory an entry takes besides its key and value.
const ENTRY_BYTES: usize = 100;

/// The last change of each key.
#[derive(Debug, Default)]
pub(super) struct Buffer {
    entries: BTreeMap<String, Entry>,
    bytes: usize,
    /// The bytes of the changes that later ones have replaced.
    replaced: usize,
}

impl Buffer {
    pub(super) fn insert(&mut self, entry: Entry) {
        self.remove(&entry.key);
        self.bytes += cost(&entry);
        self.entries.insert(entry.key.clone(), entry);
    }

    pub(super) fn remove(&mut self, key: &str) {
        let bytes = self.entries.remove(key).as_ref().map_or(0, cost);
        self.bytes -= bytes;
        self.replaced += bytes;
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.entries.values()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether most of what has arrived is outdated already, so that the keys change faster than the link carries them.
    pub(super) const fn is_outpaced(&self) -> bool {
        self.replaced > self.bytes
    }

    /// Turns the store's fingerprints of a range into those that it will have once the buffer is written.
    pub(super) fn overlay(&self, range: &Range, stored: &mut Fingerprints) {
        let last = stored.cut_at.as_ref().or(range.last.as_ref());
        let is_inside = |entry: &&Entry| {
            is_within(&entry.key, &range.prefix)
                && range.after.as_ref().is_none_or(|after| precedes(after, &entry.key))
                && last.is_none_or(|last| !precedes(last, &entry.key))
        };
        for entry in self.entries().filter(is_inside) {
            match entry.fingerprint() {
                Some(hash) => stored.hashes.insert(entry.key.clone(), hash),
                None => stored.hashes.remove(&entry.key),
            };
        }
    }
}

fn cost(entry: &Entry) -> usize {
    ENTRY_BYTES + entry.key.len() + entry.size()
}

/// The order of the store, in which the slash comes before all other characters.
fn precedes(one: &str, other: &str) -> bool {
    one.split('/').lt(other.split('/'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::Content;

    #[test]
    fn only_the_keys_of_the_page_are_laid_over_it_in_the_order_of_the_store() {
        let mut buffer = Buffer::default();
        for key in ["a/b", "a/b/c", "a/b-c", "a/c", "a/c/d", "ab"] {
            let content = Some(Content::default());
            buffer.insert(Entry { key: key.to_owned(), content, ..Entry::default() });
        }
        buffer.insert(Entry { key: "a/b/deleted".to_owned(), ..Entry::default() });
        let page = |after: &str, cut_at: Option<&str>| {
            let hashes = [("a/b/deleted".to_owned(), 1)].into();
            let mut stored = Fingerprints { hashes, cut_at: cut_at.map(str::to_owned) };
            let range = Range { after: Some(after.to_owned()), ..Range::whole("a") };
            buffer.overlay(&range, &mut stored);
            stored.hashes.into_keys().collect::<Vec<_>>()
        };
        assert_eq!(page("a/b", Some("a/b/z")), ["a/b/c"]);
        assert_eq!(page("a/b/c", Some("a/c")), ["a/b-c", "a/c"]);
        assert_eq!(page("a/b/c", None), ["a/b-c", "a/c", "a/c/d"]);
    }
}
