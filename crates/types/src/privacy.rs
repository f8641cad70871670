//! What the copy of a private key keeps of its original's mode, at an edge or at a hub.
//!
//! Accounts and metadata stay in their store, so a copy has its [`Privacy`] in the place of its owner. It is then committed
//! with the value, stays with it in the history and in conflicts, and can only take access away from what the modes of the
//! other store allow. `kvs_core::access` has the rules.

use serde::{Deserialize, Serialize};

use crate::id::UserId;

/// The first bytes of the owner of a private copy. They have the UUID version 6, which no random id has.
const MARK: [u8; 7] = *b"private";

/// A hash of a group's name, which is therefore the same in every store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct GroupTag(pub u64);

impl GroupTag {
    /// Stands for no group.
    pub const NONE: Self = Self(0);
}

/// Who may read a private key, besides administrators.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Privacy {
    /// The group that may read the original.
    pub group: GroupTag,
    /// The number of segments of the prefix whose mode hides the original.
    pub depth: u8,
}

impl Privacy {
    /// Admits no group, and is replaced by no mode of a prefix.
    pub const ADMINISTRATORS: Self = Self { group: GroupTag::NONE, depth: u8::MAX };

    /// `None` if the owner is a user.
    pub fn of_owner(owner: UserId) -> Option<Self> {
        let (depth, group) = owner.as_bytes().strip_prefix(&MARK)?.split_first()?;
        Some(Self { group: GroupTag(u64::from_be_bytes(group.try_into().ok()?)), depth: *depth })
    }

    /// The owner of a copy with this privacy.
    pub fn to_owner(self) -> UserId {
        let mut bytes = [self.depth; 16];
        bytes[..7].copy_from_slice(&MARK);
        bytes[8..].copy_from_slice(&self.group.0.to_be_bytes());
        UserId::from_bytes(bytes)
    }

    /// Admits nobody whom either of the two keeps out.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        let group = if self.group == other.group { self.group } else { GroupTag::NONE };
        Self { group, depth: self.depth.max(other.depth) }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_privacy_reads_back_from_its_owner(group: u64, depth: u8) {
            let privacy = Privacy { group: GroupTag(group), depth };
            prop_assert_eq!(Privacy::of_owner(privacy.to_owner()), Some(privacy));
        }

        #[test]
        fn no_user_is_taken_for_a_privacy(group: u64, depth: u8) {
            let bytes = *Privacy { group: GroupTag(group), depth }.to_owner().as_bytes();
            let user = UserId::new(uuid::Builder::from_random_bytes(bytes).into_uuid());
            prop_assert_eq!(Privacy::of_owner(user), None);
        }
    }
}
