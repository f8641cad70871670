//! The hash by which a node can tell that a copy has exactly the values that it would send.

use std::fmt::{self, Write as _};

use aws_lc_rs::digest::{Context, SHA256};
use uuid::Uuid;

/// The value of the preference `digest`. Every library computes it, so the text that is hashed must never change.
#[doc(hidden)]
pub struct VersionDigest {
    hash: Context,
    line: String,
}

impl VersionDigest {
    /// The digest of these keys, each with the id and the timestamp of its version, in any order.
    pub fn of<'a>(versions: impl IntoIterator<Item = (&'a str, Uuid, u64)>) -> String {
        let mut versions: Vec<_> = versions.into_iter().collect();
        versions.sort_by_cached_key(|(key, ..)| key.replace('/', "\u{1}"));
        let mut digest = Self::default();
        for (key, uuid, timestamp) in versions {
            digest.add(key, uuid, timestamp);
        }
        digest.finish()
    }

    /// Keys must be added in the order of the store, which compares them segment by segment.
    ///
    /// The id alone would not identify a version, since a writer can choose it.
    pub fn add(&mut self, key: &str, uuid: Uuid, timestamp: u64) {
        self.line.clear();
        // Writing to a string cannot fail.
        let _ = writeln!(self.line, "{uuid} {timestamp} {key}");
        self.hash.update(self.line.as_bytes());
    }

    /// The hash in hexadecimal digits.
    pub fn finish(self) -> String {
        self.hash.finish().as_ref().iter().fold(String::new(), |mut text, byte| {
            let _ = write!(text, "{byte:02x}");
            text
        })
    }
}

impl Default for VersionDigest {
    fn default() -> Self {
        Self { hash: Context::new(&SHA256), line: String::new() }
    }
}

impl fmt::Debug for VersionDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("VersionDigest").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_digest_is_that_of_the_other_libraries() {
        let keys = ["shop/é", "shop/a-b", "shop/a/b", "shop/a", "shop", "shop/B"];
        let versions = keys.into_iter().zip(1_u64..).map(|(key, number)| {
            let uuid = Uuid::from_u64_pair(0x4000, 0x8000_0000_0000_0000 | number);
            (key, uuid, 1_767_225_599_999 + number)
        });
        assert_eq!(
            VersionDigest::of(versions),
            "1aafb0e7248069afec8f775d09c8ae8b42a728cee2d94d50e5a1149fb99de2f9"
        );
    }
}
