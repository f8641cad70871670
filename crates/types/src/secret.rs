//! The mark of a secret is its name. Unlike metadata, a name reaches edges, the history and the lists of conflicts.

/// The segment that makes a key secret, and all keys below it.
pub const SEGMENT: &str = "secrets";

/// Whether a key or pattern has that segment.
pub fn is_marked(key: &str) -> bool {
    key.split('/').any(|segment| segment == SEGMENT)
}

/// A key for the log of a subscriber. Its segments below `secrets` may be the keys of a map.
pub fn masked(key: &str) -> String {
    let segments: Vec<_> = key.split('/').collect();
    match segments.iter().position(|segment| *segment == SEGMENT) {
        Some(at) if at + 1 < segments.len() => segments[..=at].join("/") + "/*",
        _ => key.to_owned(),
    }
}
