//! The formats of versions: which ones a build knows, and which one a cluster writes.
//!
//! A build reads all of them, and writes none before [`Format::OLDEST_WRITTEN`]. A node raises an older store to that
//! format when it starts, and rewrites nothing, since each version names its own format. An administrator raises a
//! cluster further (`kvs cluster upgrade`) once every member reads a later format; until then any node can return to the
//! previous release. Other members learn the format from a record, replicated like any other.
//!
//! Digests cover timestamps and ids, not encodings, so nodes that write different formats compare as
//! equal.

use serde::{Deserialize, Serialize};

use crate::key::{Key, KeyError, RecordId};

/// The key of the record that has the cluster's format.
pub const KEY: &str = "_system/cluster/format";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Format {
    One,
    /// Ends in a checksum, which covers the version from where it was accepted to where it is read.
    Two,
    /// Also has what the version replaced, by which a conflict is told from an overwrite.
    Three,
    /// Versions of metadata, users and groups list the last write of each field, so that fields merge separately.
    /// Every version names its author and the version before it.
    Four,
}

/// The value of the record.
#[derive(Serialize, Deserialize)]
struct Raised {
    format: u8,
}

impl Format {
    /// All that this build knows, oldest first.
    pub const ALL: [Self; 4] = [Self::One, Self::Two, Self::Three, Self::Four];
    pub const NEWEST: Self = Self::Four;
    /// Every release that replicates with this one reads it.
    pub const OLDEST_WRITTEN: Self = Self::Four;

    /// The first byte of every version in this format.
    pub const fn number(self) -> u8 {
        match self {
            Self::One => 1,
            Self::Two => 2,
            Self::Three => 3,
            Self::Four => 4,
        }
    }

    /// Nothing if this build does not know it.
    pub fn of(number: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|format| format.number() == number)
    }

    /// Never fails: the key is well-formed.
    pub fn record() -> Result<RecordId, KeyError> {
        Key::system(KEY).map(RecordId::value)
    }

    /// The value of the record.
    pub fn to_json(self) -> Vec<u8> {
        // A struct of one number always serializes.
        serde_json::to_vec(&Raised { format: self.number() }).unwrap_or_default()
    }

    /// Reads the value of the record; nothing if this build does not know the format.
    pub fn parse(json: &[u8]) -> Option<Self> {
        let raised: Raised = serde_json::from_slice(json).ok()?;
        Self::of(raised.format)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_follow_each_other_without_a_gap_up_to_the_newest() {
        assert!(Format::ALL.map(Format::number).into_iter().eq(1..=Format::NEWEST.number()));
        assert_eq!((Format::of(0), Format::of(5)), (None, None));
    }

    #[test]
    fn the_record_decodes_to_its_format() {
        for format in Format::ALL {
            assert_eq!(Format::parse(&format.to_json()), Some(format));
        }
        assert_eq!(Format::parse(br#"{"format":9}"#), None);
        assert_eq!(Format::parse(b"2"), None);
        assert!(Format::record().is_ok_and(|record| record.key.as_str() == KEY));
    }
}
