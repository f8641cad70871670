//! Random values for the property tests of several modules.

use proptest::prelude::*;
use proptest::sample::select;

use crate::scope::{Right, ScopeSet};

pub(crate) fn any_right() -> impl Strategy<Value = Right> {
    select(Right::all().collect::<Vec<_>>())
}

/// With few prefixes on few branches, so that scopes often cover each other.
pub(crate) fn any_set() -> impl Strategy<Value = ScopeSet> {
    let prefix = select(["", "", "", ":a", ":a/b", ":a/bc", ":a/b/c", ":ab"].to_vec());
    let limited = (any_right(), prefix).prop_map(|(right, prefix)| format!("{right}{prefix}"));
    let mut areas = Vec::new();
    for right in Right::all().map(|right| right.to_string()) {
        areas.extend(right.match_indices(':').map(|(at, _)| format!("{}:*", &right[..at])));
    }
    let texts = prop_oneof![1 => Just("*".to_owned()), 3 => select(areas), 12 => limited];
    prop::collection::vec(texts, 0..12)
        .prop_map(|texts| texts.iter().filter_map(|text| text.parse().ok()).collect())
}
