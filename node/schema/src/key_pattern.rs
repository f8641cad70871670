//! Which keys a schema is for.

use kvs_types::{Key, Prefix};

/// Without a wildcard, a key and all keys below it. Otherwise the keys that match as a whole, where `*` stands for any
/// characters within a segment, and the segment `**` for any number of segments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyPattern(pub Key);

impl KeyPattern {
    /// The segments before the first wildcard. All keys that match are at or below them.
    pub fn prefix(&self) -> Prefix {
        self.0.lineage_where(|path| !path.contains('*')).next().map_or(Prefix::Root, Prefix::Under)
    }

    pub fn matches(&self, key: &Key) -> bool {
        let pattern = self.0.as_str();
        if !pattern.contains('*') {
            return key.lineage().any(|path| path == pattern);
        }
        matches(pattern.split('/'), key.as_str().split('/'), "**", |pattern, segment| {
            matches(pattern.chars(), segment.chars(), '*', |expected, found| expected == found)
        })
    }
}

/// Only the last wildcard ever takes more items, so the time is at most the product of both lengths.
fn matches<T: Copy + PartialEq>(
    mut pattern: impl Iterator<Item = T> + Clone,
    mut items: impl Iterator<Item = T> + Clone,
    wildcard: T,
    fits: impl Fn(T, T) -> bool,
) -> bool {
    let mut after_wildcard = None;
    loop {
        let expected = pattern.next();
        if expected == Some(wildcard) {
            after_wildcard = Some((pattern.clone(), items.clone()));
            continue;
        }
        let Some(item) = items.next() else { return expected.is_none() };
        if !expected.is_some_and(|expected| fits(expected, item)) {
            let Some((rest, taken)) = &mut after_wildcard else { return false };
            taken.next();
            (pattern, items) = (rest.clone(), taken.clone());
        }
    }
}
