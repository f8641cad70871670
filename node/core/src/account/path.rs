//! The keys of the records of accounts, and revocations, which consist of nothing else.

use std::str::FromStr;

use super::{KeyId, Name};
use crate::clock::{Timestamp, UnixMillis};
use crate::id::{GroupId, TokenId, UserId};
use crate::key::{Key, KeyError};

/// The key of a record of accounts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AccountPath {
    User(Name),
    Group(Name),
    Membership(GroupId, UserId),
    Token(TokenId),
    SigningKey(KeyId),
    Revocation(Revocation),
}

impl AccountPath {
    /// Prefixes of records that are useless in another cluster: tokens, and the keys that signed
    /// them.
    pub const CLUSTER_BOUND: [&str; 2] = ["_system/keys", "_system/tokens"];

    /// Never fails in practice: names and identifiers are segments of bounded length.
    pub fn key(&self) -> Result<Key, KeyError> {
        Key::system(&self.text())
    }

    fn text(&self) -> String {
        match self {
            Self::User(name) => format!("_system/users/{}", name.segment()),
            Self::Group(name) => format!("_system/groups/{}", name.segment()),
            Self::Membership(group, user) => format!("_system/memberships/{group}/{user}"),
            Self::Token(token) => format!("_system/tokens/{token}"),
            Self::SigningKey(kid) => format!("_system/keys/{kid}"),
            Self::Revocation(revocation) => match (&revocation.what, revocation.until) {
                (Revoked::Token(token), until) => {
                    format!("_system/revoked/tokens/{token}/{}", until.0)
                }
                (Revoked::User(user), _) => format!("_system/revoked/users/{user}"),
                (Revoked::Key(kid), _) => format!("_system/revoked/keys/{kid}"),
            },
        }
    }

    /// Parses a key; nothing if it is not that of an account. There is one spelling of each:
    /// identifiers in lower case, numbers without leading zeros, names with as few escapes as
    /// possible.
    pub fn parse(key: &Key) -> Option<Self> {
        let mut segments = key.segments();
        let parts: [Option<&str>; 6] = std::array::from_fn(|_| segments.next());
        let path = match parts {
            [Some("_system"), Some("users"), Some(name), None, ..] => {
                Self::User(Name::of_segment(name)?)
            }
            [Some("_system"), Some("groups"), Some(name), None, ..] => {
                Self::Group(Name::of_segment(name)?)
            }
            [Some("_system"), Some("memberships"), Some(group), Some(user), None, _] => {
                Self::Membership(read(group)?, read(user)?)
            }
            [Some("_system"), Some("tokens"), Some(token), None, ..] => Self::Token(read(token)?),
            [Some("_system"), Some("keys"), Some(kid), None, ..] => Self::SigningKey(read(kid)?),
            [Some("_system"), Some("revoked"), Some(kind), Some(what), until, None] => {
                Self::Revocation(revocation(kind, what, until)?)
            }
            _ => return None,
        };
        (path.text() == key.as_str()).then_some(path)
    }
}

fn revocation(kind: &str, what: &str, until: Option<&str>) -> Option<Revocation> {
    match (kind, until) {
        ("tokens", Some(until)) => {
            let until = read::<u64>(until).filter(|until| *until <= Timestamp::MAX_MILLIS)?;
            Some(Revocation { what: Revoked::Token(read(what)?), until: UnixMillis(until) })
        }
        ("users", None) => Some(Revocation::user(read(what)?)),
        ("keys", None) => Some(Revocation::key(read(what)?)),
        _ => None,
    }
}

fn read<T: FromStr>(text: &str) -> Option<T> {
    text.parse().ok()
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Revoked {
    Token(TokenId),
    /// A deleted user, with all their tokens.
    User(UserId),
    /// A signing key, with all tokens that it signed.
    Key(KeyId),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Revocation {
    pub(super) what: Revoked,
    pub(super) until: UnixMillis,
}

impl Revocation {
    /// The end of revocations without an end: the greatest time that a timestamp can have.
    const NEVER: UnixMillis = UnixMillis(Timestamp::MAX_MILLIS);
    /// No end either. It marks a revocation that includes descendants, in a key that every release reads.
    const NEVER_WITH_DESCENDANTS: UnixMillis = UnixMillis(Timestamp::MAX_MILLIS - 1);

    /// Revokes a token alone. That is for ever, since a clock that is set back undoes its expiry. Earlier releases wrote
    /// revocations that end.
    pub const fn token(token: TokenId) -> Self {
        Self { what: Revoked::Token(token), until: Self::NEVER }
    }

    /// Revokes a token for ever, and every credential that has it among its [ancestors](super::Ancestor).
    pub const fn with_descendants(token: TokenId) -> Self {
        Self { what: Revoked::Token(token), until: Self::NEVER_WITH_DESCENDANTS }
    }

    pub fn includes_descendants(&self) -> bool {
        self.until == Self::NEVER_WITH_DESCENDANTS
    }

    /// Revokes a user for ever. Ids are not used again, and a node that was away for longer than
    /// any token lives may still bring the record back.
    pub const fn user(user: UserId) -> Self {
        Self { what: Revoked::User(user), until: Self::NEVER }
    }

    /// Revokes a signing key for ever: a stolen one could sign tokens that never expire.
    pub const fn key(kid: KeyId) -> Self {
        Self { what: Revoked::Key(kid), until: Self::NEVER }
    }

    pub const fn what(&self) -> &Revoked {
        &self.what
    }

    /// When the record expires: by then everything it revokes is invalid anyway.
    pub fn expires_at(&self) -> Option<UnixMillis> {
        (self.until < Self::NEVER_WITH_DESCENDANTS).then_some(self.until)
    }

    /// Whether it is in force at `now`, given that any version of its record exists or existed.
    pub fn is_in_force(&self, now: UnixMillis) -> bool {
        self.expires_at().is_none_or(|until| now < until)
    }
}
