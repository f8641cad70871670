//! Consul's flags of a value: a number of 64 bits that Consul's clients store beside it.
//!
//! They are in the id of the version. So they are replicated, kept and backed up with it by every
//! release, and need no field of their own. Ids are random (UUID version 4) unless there are flags:
//! then they are of version 8, which RFC 9562 leaves to the application.
//!
//! | bits of the id, from the left | |
//! | --- | --- |
//! | 48 | random, so that the beginning still tells ids apart |
//! | 4 | 8, the version |
//! | 10 | random |
//! | 2 | the first bits of the flags |
//! | 2 | 0b10, the variant |
//! | 62 | the other bits of the flags |
//!
//! The id also says whether a client of Consul wrote the value under a path with `//`. It is then of
//! version 8 with or without flags, and its last 26 random bits are all set.

use uuid::Uuid;

use crate::id::VersionId;

/// Bits that stay random.
const RANDOM: u128 = !(u128::MAX >> 48) | 0x3ff << 66;
const VERSION: u128 = 8 << 76;
const VARIANT: u128 = 0b10 << 62;
/// The bits around the random ones and the flags.
const MARKS: u128 = 0xf << 76 | 0b11 << 62;
const LOW: u64 = u64::MAX >> 2;
const DOUBLE_SLASH: u128 = RANDOM & u128::MAX >> 32;

/// The id with these flags, for a random `id`.
#[must_use]
pub fn with_flags(id: VersionId, flags: u64) -> VersionId {
    if flags == 0 {
        return id;
    }
    let random = id.uuid().as_u128() & RANDOM;
    let bits = u128::from(flags >> 62) << 64 | u128::from(flags & LOW);
    VersionId::new(Uuid::from_u128(random | VERSION | VARIANT | bits))
}

/// The flags in an id; 0 if it has none.
pub fn flags(id: VersionId) -> u64 {
    let bits = id.uuid().as_u128();
    if bits & MARKS != VERSION | VARIANT {
        return 0;
    }
    // Two bits, and 62 bits: both fit.
    let [high, low] = [bits >> 64 & 0b11, bits & u128::from(LOW)];
    u64::try_from(high << 62 | low).unwrap_or_default()
}

/// The id of a value that was written under a path with `//`. It has the flags of `id`.
#[must_use]
pub fn with_double_slash(id: VersionId) -> VersionId {
    let bits = id.uuid().as_u128();
    let bits = if flags(id) == 0 { bits & RANDOM | VERSION | VARIANT } else { bits };
    VersionId::new(Uuid::from_u128(bits | DOUBLE_SLASH))
}

pub fn has_double_slash(id: VersionId) -> bool {
    id.uuid().as_u128() & (MARKS | DOUBLE_SLASH) == VERSION | VARIANT | DOUBLE_SLASH
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// An id as they are made for every write.
    fn random(bits: u128) -> VersionId {
        VersionId::new(uuid::Builder::from_random_bytes(bits.to_be_bytes()).into_uuid())
    }

    proptest! {
        #[test]
        fn all_64_bits_are_kept(bits in any::<u128>(), kept in any::<u64>()) {
            let random = random(bits);
            let id = with_flags(random, kept);
            prop_assert_eq!(flags(id), kept);
            prop_assert_eq!(id.as_bytes().first_chunk::<6>(), random.as_bytes().first_chunk());
        }

        #[test]
        fn a_double_slash_is_noted_beside_the_flags(bits in any::<u128>(), kept in 0..3_u64) {
            let id = with_double_slash(with_flags(random(bits), kept));
            prop_assert_eq!((has_double_slash(id), flags(id)), (true, kept));
            prop_assert!(!has_double_slash(random(bits | DOUBLE_SLASH)));
        }

        #[test]
        fn ids_with_the_same_flags_differ(one in any::<u128>(), other in any::<u128>()) {
            let [one, other] = [random(one), random(other)];
            prop_assume!(one.as_bytes()[..6] != other.as_bytes()[..6]);
            prop_assert_ne!(with_flags(one, 7), with_flags(other, 7));
        }
    }

    #[test]
    fn the_id_is_a_valid_uuid_of_version_8() {
        let id = with_flags(random(u128::MAX), 3_304_740_253_564_472_344).uuid();
        assert_eq!((id.get_version_num(), id.get_variant()), (8, uuid::Variant::RFC4122));
        assert_eq!(flags(VersionId::new(id)), 3_304_740_253_564_472_344);
        assert_eq!(flags(with_flags(random(u128::MAX), u64::MAX)), u64::MAX);
    }

    #[test]
    fn without_flags_an_id_stays_as_it_is() {
        assert_eq!(with_flags(random(5), 0), random(5));
        assert_eq!(flags(random(u128::MAX)), 0);
        assert_eq!(flags(VersionId::new(Uuid::nil())), 0);
    }
}
