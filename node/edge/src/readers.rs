//! Who may read a copy. Each entry has the readers of its original, and comparisons cover them. A mode that changes later
//! therefore reaches the copies like a value, and so does the mode of a copy that an earlier release has made.

use kvs_types::{Privacy, UserId};
use serde::{Deserialize, Serialize};

use crate::digest::first_bytes;
use crate::message::Entry;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Readers {
    /// Everybody whom the scopes and modes of the store admit.
    All,
    Only(Privacy),
}

impl Readers {
    /// The readers of a copy with this owner.
    pub fn of_copy(owner: Option<UserId>) -> Self {
        owner.and_then(Privacy::of_owner).into()
    }

    pub const fn privacy(self) -> Option<Privacy> {
        match self {
            Self::All => None,
            Self::Only(privacy) => Some(privacy),
        }
    }

    /// The owner that a copy needs for these readers, if it needs one.
    pub fn owner(self) -> Option<UserId> {
        self.privacy().map(Privacy::to_owner)
    }
}

impl From<Option<Privacy>> for Readers {
    fn from(privacy: Option<Privacy>) -> Self {
        privacy.map_or(Self::All, Self::Only)
    }
}

impl Entry {
    pub fn privacy(&self) -> Option<Privacy> {
        self.readers?.privacy()
    }

    /// [`Self::hash`], with the readers of a private value.
    pub fn fingerprint(&self) -> Option<u64> {
        let hash = self.hash()?;
        Some(self.privacy().map_or(hash, |privacy| {
            let mut hasher = blake3::Hasher::new();
            hasher.update(&hash.to_le_bytes()).update(privacy.to_owner().as_bytes());
            u64::from_le_bytes(first_bytes(hasher.finalize()))
        }))
    }

    /// The readers that `copy` gets when this entry is written over it. `None` if it neither is private nor becomes so.
    ///
    /// Only a value that is known to be open reopens a copy. The past of a deleted key stays private.
    pub fn readers_to_set(&self, copy: &Self) -> Option<Readers> {
        let told = self.readers.filter(|_| self.content.is_some() || self.privacy().is_some());
        told.or(copy.readers).filter(|_| self.privacy().or(copy.privacy()).is_some())
    }

    /// Whether `copy` has to be written even if it has the same content.
    pub fn changes_readers_of(&self, copy: &Self) -> bool {
        let readers = self.readers_to_set(copy).zip(copy.readers);
        copy.written.is_some() && readers.is_some_and(|(new, old)| new != old)
    }
}

#[cfg(test)]
mod tests {
    use kvs_types::UnixMillis;

    use super::*;
    use crate::message::Content;

    const OPEN: Option<Readers> = Some(Readers::All);
    const PRIVATE: Option<Readers> = Some(Readers::Only(Privacy::ADMINISTRATORS));

    fn entry(has_value: bool, readers: Option<Readers>) -> Entry {
        let (content, written) = (has_value.then(Content::default), Some(UnixMillis(1)));
        Entry { content, written, readers, ..Entry::default() }
    }

    #[test]
    fn only_a_value_that_is_known_to_be_open_reopens_a_copy() {
        for (has_value, original, copy, expected) in [
            (true, OPEN, OPEN, (None, false)),
            (true, PRIVATE, OPEN, (PRIVATE, true)),
            (true, PRIVATE, PRIVATE, (PRIVATE, false)),
            (true, OPEN, PRIVATE, (OPEN, true)),
            (true, None, PRIVATE, (PRIVATE, false)),
            (true, PRIVATE, None, (PRIVATE, false)),
            (false, PRIVATE, OPEN, (PRIVATE, true)),
            (false, OPEN, PRIVATE, (PRIVATE, false)),
        ] {
            let (original, copy) = (entry(has_value, original), entry(has_value, copy));
            let found = (original.readers_to_set(&copy), original.changes_readers_of(&copy));
            assert_eq!(found, expected, "{original:?} over {copy:?}");
        }
    }

    #[test]
    fn only_private_values_have_another_fingerprint_than_their_hash() {
        let is_hash = |readers| entry(true, readers).fingerprint() == entry(true, None).hash();
        assert_eq!([None, OPEN, PRIVATE].map(is_hash), [true, true, false]);
    }
}
