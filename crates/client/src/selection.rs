//! Which keys a program needs.

use std::collections::BTreeSet;

use crate::ChangesQuery;

/// Single keys, and prefixes with all keys below them. None has a leading or trailing slash.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    keys: BTreeSet<String>,
    /// The root is empty.
    prefixes: BTreeSet<String>,
}

impl Selection {
    /// Adds a key, without those below it.
    pub fn add_key(&mut self, key: &str) {
        self.keys.insert(key.to_owned());
    }

    /// Adds all keys below a prefix, without the prefix itself. An empty prefix is the root.
    pub fn add_below(&mut self, prefix: &str) {
        self.prefixes.insert(prefix.to_owned());
    }

    /// Adds everything in `other`.
    pub fn merge(&mut self, other: Self) {
        self.keys.extend(other.keys);
        self.prefixes.extend(other.prefixes);
    }

    /// Whether everything in `other` is in this selection too.
    pub fn covers(&self, other: &Self) -> bool {
        other.keys.iter().all(|key| self.has_key(key))
            && other.prefixes.iter().all(|prefix| self.has_below(prefix))
    }

    /// Whether a key is selected, by itself or by a prefix.
    pub fn has_key(&self, key: &str) -> bool {
        self.keys.contains(key) || self.is_below_prefix(key)
    }

    /// Whether all keys below a prefix are selected.
    pub fn has_below(&self, prefix: &str) -> bool {
        self.prefixes.contains(prefix) || self.is_below_prefix(prefix)
    }

    /// The keys that are not below one of the prefixes.
    pub fn single_keys(&self) -> impl Iterator<Item = &str> {
        self.keys.iter().map(String::as_str).filter(|key| !self.is_below_prefix(key))
    }

    /// The prefixes that are not below another one.
    pub fn outer_prefixes(&self) -> impl Iterator<Item = &str> {
        self.prefixes.iter().map(String::as_str).filter(|inner| !self.is_below_prefix(inner))
    }

    /// The keys that are in both.
    pub(crate) fn intersection(&self, other: &Self) -> Self {
        let keys =
            self.keys.union(&other.keys).filter(|key| self.has_key(key) && other.has_key(key));
        let prefixes = self
            .prefixes
            .union(&other.prefixes)
            .filter(|at| self.has_below(at) && other.has_below(at));
        Self { keys: keys.cloned().collect(), prefixes: prefixes.cloned().collect() }
    }

    /// The query for the changes of these keys, with their values.
    pub(crate) fn changes(&self) -> ChangesQuery {
        ChangesQuery::new(self.single_keys().chain(self.outer_prefixes())).with_values(true)
    }

    fn is_below_prefix(&self, key: &str) -> bool {
        let mut above = key.match_indices('/').map(|(at, _)| &key[..at]).chain([""]);
        !key.is_empty() && above.any(|prefix| self.prefixes.contains(prefix))
    }
}
