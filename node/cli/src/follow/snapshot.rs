//! The values that a command needs, at one moment.

use std::collections::BTreeMap;

use kvs_client::{Selection, Stored, Value};

use super::scopes::Readable;

/// The rest of a key after a prefix that it is below.
fn relative<'a>(key: &'a str, prefix: &str) -> Option<&'a str> {
    if prefix.is_empty() { Some(key) } else { key.strip_prefix(prefix)?.strip_prefix('/') }
}

/// The values of a selection at one moment.
#[derive(Clone, Debug, Default)]
pub(crate) struct Snapshot {
    selection: Selection,
    values: BTreeMap<String, Stored>,
    readable: Readable,
}

impl Snapshot {
    pub(super) fn new(
        selection: Selection,
        values: BTreeMap<String, Stored>,
        readable: Readable,
    ) -> Self {
        Self { selection, values, readable }
    }

    /// Adds the values of an earlier snapshot that are still selected, and are now outside the scopes.
    pub(super) fn keep_unreadable(&mut self, earlier: &Self) {
        for (key, stored) in &earlier.values {
            if !self.readable.has(key) && self.selection.has_key(key) {
                self.values.entry(key.clone()).or_insert_with(|| stored.clone());
            }
        }
    }

    /// Whether it has values that no longer follow their keys.
    pub(super) fn has_unreadable(&self) -> bool {
        self.values.keys().any(|key| !self.readable.has(key))
    }

    /// The keys of an earlier snapshot that are still selected, and have no value any more.
    pub(super) fn lost_since<'a>(&'a self, earlier: &'a Self) -> impl Iterator<Item = &'a String> {
        let is_lost =
            |key: &&String| self.selection.has_key(key) && !self.values.contains_key(*key);
        earlier.values.keys().filter(is_lost)
    }

    /// Whether the scopes include none of these keys.
    pub(crate) fn hides(&self, keys: &Selection) -> bool {
        !self.readable.has_any(keys)
    }

    /// Whether each selected key and prefix has a value.
    pub(super) fn is_filled(&self) -> bool {
        self.selection.single_keys().all(|key| self.get(key).is_some())
            && self.selection.outer_prefixes().all(|prefix| self.below(prefix).next().is_some())
    }

    /// Whether both have the same versions of the same keys.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        let is_same = |(own, other): ((&String, &Stored), (&String, &Stored))| {
            own.0 == other.0 && own.1.uuid == other.1.uuid
        };
        self.selection == other.selection
            && self.readable == other.readable
            && self.values.len() == other.values.len()
            && self.values.iter().zip(&other.values).all(is_same)
    }

    /// What was read. Other keys may have values too.
    pub(crate) fn selection(&self) -> &Selection {
        &self.selection
    }

    pub(crate) fn get(&self, key: &str) -> Option<&Value> {
        self.values.get(key).map(|stored| &stored.value)
    }

    /// The keys below a prefix, in the order of their bytes, with their values.
    pub(crate) fn below<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = Entry<'a>> + 'a {
        let start = if prefix.is_empty() { String::new() } else { format!("{prefix}/") };
        self.values.range(start..).map_while(move |(key, stored)| {
            Some(Entry { key, relative: relative(key, prefix)?, value: &stored.value })
        })
    }

    /// All keys of a test, with JSON values.
    #[cfg(test)]
    pub(crate) fn of<const N: usize>(values: [(&str, Value); N]) -> Self {
        let mut selection = Selection::default();
        selection.add_below("");
        let stored = |value| Stored { uuid: uuid::Uuid::nil(), timestamp: 0, value };
        let values = values.map(|(key, value)| (key.to_owned(), stored(value)));
        Self::new(selection, values.into(), Readable::default())
    }
}

/// A key below a prefix.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Entry<'a> {
    pub(crate) key: &'a str,
    /// The key without the prefix.
    pub(crate) relative: &'a str,
    pub(crate) value: &'a Value,
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn is_below(key: &str, prefix: &str) -> bool {
        relative(key, prefix).is_some_and(|rest| !rest.is_empty())
    }

    proptest! {
        #[test]
        fn every_selected_key_is_read(
            keys in prop::collection::vec("[ab](/[a-c]){0,3}", 0..8),
            prefixes in prop::collection::vec("([ab](/[a-c]){0,2})?", 0..3),
            key in "[ab](/[a-c]){0,4}",
        ) {
            let mut selection = Selection::default();
            for key in &keys {
                selection.add_key(key);
            }
            for prefix in &prefixes {
                selection.add_below(prefix);
            }
            let selected = keys.contains(&key) || prefixes.iter().any(|prefix| is_below(&key, prefix));
            prop_assert_eq!(selection.has_key(&key), selected);
            let is_read = selection.single_keys().any(|single| single == key)
                || selection.outer_prefixes().any(|prefix| is_below(&key, prefix));
            prop_assert_eq!(is_read, selected);
        }
    }
}
