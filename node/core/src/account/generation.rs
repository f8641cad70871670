//! Revokes all tokens of a user, also those whose records a node does not have.
//!
//! Each such revocation begins a generation of the user's tokens. The id of a token ends with the latest generation that
//! its issuer knew, and tokens of earlier generations are refused. A date in the token could not replace that: a stolen
//! token can create successors beyond a partition, after its revocation.
//!
//! A generation is stored as the revocation of an id that no token has, so every release keeps, merges and repeats it.
//! The tokens that releases up to 0.4 have issued are of the first generation.

use uuid::{Builder, Uuid, Version};

use super::Revocation;
use crate::clock::{Timestamp, UnixMillis};
use crate::id::{TokenId, UserId};

/// The last 48 bits of an id.
const BITS: u64 = Timestamp::MAX_MILLIS;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Generation(u64);

impl Generation {
    pub(super) const FIRST: Self = Self(0);
    pub(super) const LAST: Self = Self(BITS);

    /// Returns a later generation. Its number is at least the present time, so that it also follows generations that
    /// were lost in a restore.
    #[must_use]
    pub fn next(self, now: UnixMillis) -> Self {
        Self(now.0.max(self.0 + 1).min(BITS))
    }

    /// The id for a new token of this generation.
    pub fn token_id(self, random: Uuid) -> TokenId {
        let (high, low) = random.as_u64_pair();
        let bytes = Uuid::from_u64_pair(high, (low & !BITS) | self.0).into_bytes();
        let id = Builder::from_custom_bytes(bytes).into_uuid();
        TokenId::new(if self == Self::FIRST { random } else { id })
    }

    /// The record with which this generation begins.
    pub fn revocation(self, user: UserId) -> Revocation {
        Revocation::token(self.marker(user))
    }

    pub(super) fn of_token(id: TokenId) -> Self {
        if id.uuid().get_version() == Some(Version::Custom) { Self::of(id) } else { Self::FIRST }
    }

    pub(super) const fn of(id: TokenId) -> Self {
        Self(id.uuid().as_u64_pair().1 & BITS)
    }

    /// The markers of a user are adjacent and in order. They have the reserved variant of UUIDs, unlike all tokens.
    pub(super) const fn marker(self, user: UserId) -> TokenId {
        let (high, low) = user.uuid().as_u64_pair();
        TokenId::new(Uuid::from_u64_pair(high ^ low, !BITS | self.0))
    }
}
