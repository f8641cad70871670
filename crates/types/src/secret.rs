//! The mark of a secret is its name. Unlike metadata, a name reaches edges, the history and the lists of conflicts.

/// The segment that makes a key secret, and all keys below it.
pub const SEGMENT: &str = "secrets";

/// Whether a key or pattern has that segment.
pub fn is_marked(key: &str) -> bool {
    key.split('/').any(|segment| segment == SEGMENT)
}
