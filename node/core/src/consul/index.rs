//! `X-Consul-Index`: the number by which clients tell whether something has changed.
//!
//! Consul numbers its writes. Without a leader there is no such number, so the index is computed from
//! the content itself: 30 bits of the second in which the newest value was written, then 23 bits of a
//! hash over all keys and versions. So every node that has the same content returns the same index,
//! also after a restart, and a client can continue at another node.
//!
//! What clients see of it: an index can go down, when the newest value is deleted or expires, and by
//! chance if there are several writes within a second. They then start again from 0, as Consul's
//! documentation asks them to.
//!
//! Tombstones do not count: each node purges them at another moment.
//!
//! Traefik, Spring and others wait for another index at one node, and then read everything again, perhaps from another node that
//! still has the old content. So they get a [`provisional`] index for content that some member may lack, and the index itself,
//! which wakes them again, once all members have it.

use std::cmp::Ordering;

use crate::clock::UnixMillis;
use crate::key::Key;
use crate::version::Head;

/// Clients read the index as a floating-point number, which is exact up to 53 bits.
const SECOND_BITS: u32 = 30;
const HASH_BITS: u32 = 23;
/// 2024-01-01T00:00:00Z. The bits are enough until 2058.
const FIRST_SECOND: u64 = 1_704_067_200;

/// The index of nothing. Clients take 0 for an error.
pub const MISSING: u64 = 1;

/// What a request reads, as far as its index depends on it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Content {
    /// The second of the newest value; 0 if there is none.
    newest: u64,
    /// The same with deleted and expired values.
    last_change: u64,
    /// The sum of all hashes, since the order does not matter.
    hash: u64,
}

impl Content {
    /// Adds a value, and returns its [`modify_index`].
    pub fn add(&mut self, key: &Key, head: &Head) -> u64 {
        let (newest, hash) = (second(head.timestamp.millis()), hash(key, head));
        self.add_absent(head);
        self.newest = self.newest.max(newest);
        self.hash = self.hash.wrapping_add(hash);
        Self { newest, last_change: newest, hash }.index()
    }

    /// Adds a value that was deleted or has expired. The index does not depend on it.
    pub fn add_absent(&mut self, head: &Head) {
        self.last_change = self.last_change.max(second(head.timestamp.millis()));
    }

    pub const fn index(&self) -> u64 {
        match self.newest {
            0 => MISSING,
            second => second << HASH_BITS | self.hash & ((1 << HASH_BITS) - 1),
        }
    }

    /// Whether the content that another node gave this index has a newer value than this one has ever had. Within a
    /// second this is unknown.
    pub fn compare_age(&self, index: u64) -> Ordering {
        (index >> HASH_BITS).cmp(&self.last_change)
    }
}

/// The index of the same content while some member may lack it.
pub const fn provisional(index: u64) -> u64 {
    match index {
        MISSING => MISSING + 1,
        index => index - 1,
    }
}

/// All values of the content with this index were written before this time.
pub const fn written_before(index: u64) -> UnixMillis {
    UnixMillis(((index >> HASH_BITS) + FIRST_SECOND) * 1_000)
}

/// The index of a single value.
pub fn modify_index(key: &Key, head: &Head) -> u64 {
    Content::default().add(key, head)
}

/// Stays the same while a key exists, and is never greater than its [`modify_index`].
pub fn create_index(head: &Head) -> u64 {
    second(head.created_at.min(head.timestamp.millis())) << HASH_BITS
}

/// At least 1.
fn second(time: UnixMillis) -> u64 {
    let second = 1 + (time.0 / 1_000).saturating_sub(FIRST_SECOND);
    second.min((1 << SECOND_BITS) - 1)
}

fn hash(key: &Key, head: &Head) -> u64 {
    let mut hasher = blake3::Hasher::new();
    hasher.update(head.uuid.as_bytes());
    hasher.update(key.as_str().as_bytes());
    let mut first = [0; 8];
    hasher.finalize_xof().fill(&mut first);
    u64::from_le_bytes(first)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;
    use uuid::Uuid;

    use super::*;
    use crate::clock::Timestamp;
    use crate::id::{NodeId, VersionId};
    use crate::version::{BodyKind, Origin, Version};
    use crate::version_vector::VersionVector;

    /// 2026-12-24T00:00:00Z.
    const NOW: u64 = 1_798_070_400_000;

    fn head(at: u64, id: u128) -> Head {
        let time = UnixMillis(at);
        Version {
            timestamp: Timestamp::at(time),
            origin: Origin { node: NodeId::new(Uuid::nil()), first_started: UnixMillis(0) },
            uuid: VersionId::new(Uuid::from_u128(id)),
            created_at: time,
            owner: None,
            expires_at: None,
            replaced: VersionVector::new(),
            fields: None,
            lineage: None,
            body: BodyKind::Value,
        }
    }

    fn content<'a>(entries: impl IntoIterator<Item = (&'a u8, &'a (u64, u128))>) -> Content {
        let mut content = Content::default();
        for (key, (at, id)) in entries {
            content.add(&Key::client(&format!("k{key}")).unwrap(), &head(NOW + at, *id));
        }
        content
    }

    /// Keys with the time and id of their version.
    fn entries() -> impl Strategy<Value = BTreeMap<u8, (u64, u128)>> {
        proptest::collection::btree_map(0u8..8, (0u64..9_000, any::<u128>()), 0..8)
    }

    proptest! {
        #[test]
        fn the_same_content_has_the_same_index_in_any_order(entries in entries()) {
            let other_order = content(entries.iter().rev());
            prop_assert_eq!(content(&entries).index(), other_order.index());
        }

        #[test]
        fn tombstones_do_not_change_the_index(entries in entries(), at in 0u64..9_000) {
            let mut with_tombstone = content(&entries);
            with_tombstone.add_absent(&head(NOW + at, 1));
            prop_assert_eq!(with_tombstone.index(), content(&entries).index());
        }

        /// One of 8 million pairs would have the same index by chance.
        #[test]
        fn other_content_has_another_index(one in entries(), other in entries()) {
            prop_assume!(one != other);
            let [one, other] = [content(&one).index(), content(&other).index()];
            prop_assert_ne!(one, other);
            prop_assert_ne!(one, provisional(other));
        }

        #[test]
        fn clients_can_compute_with_an_index(entries in entries()) {
            let index = content(&entries).index();
            prop_assert!((1..1 << 53).contains(&index));
            prop_assert!((1..1 << 53).contains(&provisional(index)) && provisional(index) != index);
            prop_assert_eq!(index == MISSING, entries.is_empty());
        }
    }

    #[test]
    fn a_later_write_has_a_greater_index() {
        let (first, later) = (head(NOW, u128::MAX), head(NOW + 1_000, 0));
        let key = Key::client("a").unwrap();
        assert!(modify_index(&key, &first) < modify_index(&key, &later));
        assert!(create_index(&first) <= modify_index(&key, &first));
        let overwritten = Version { created_at: first.created_at, ..later };
        assert_eq!(create_index(&overwritten), create_index(&first));
    }

    #[test]
    fn a_node_knows_whether_it_may_lack_what_another_one_has_shown() {
        let entries = BTreeMap::from([(1, (5_000, 1))]);
        let (here, key) = (content(&entries), Key::client("a").unwrap());
        let shown = |at| modify_index(&key, &head(NOW + at, 2));
        assert_eq!(here.compare_age(shown(4_999)), Ordering::Less);
        assert_eq!(here.compare_age(shown(5_999)), Ordering::Equal);
        assert_eq!(here.compare_age(shown(6_000)), Ordering::Greater);
        assert_eq!(written_before(shown(5_999)), UnixMillis(NOW + 6_000));
        let mut deleted = here;
        deleted.add_absent(&head(NOW + 6_000, 2));
        assert_eq!(deleted.compare_age(shown(6_000)), Ordering::Equal);
        assert_eq!(here.compare_age(MISSING), Ordering::Less);
    }

    #[test]
    fn times_before_2024_and_after_2058_have_an_index_too() {
        let key = Key::client("a").unwrap();
        for at in [0, FIRST_SECOND * 1_000 - 1, u64::MAX >> 17] {
            assert!((2..1 << 53).contains(&modify_index(&key, &head(at, 1))), "{at}");
        }
    }
}
