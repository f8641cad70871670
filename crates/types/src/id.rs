//! Identifiers. Each kind is a type of its own, so that they cannot be confused.

use std::fmt;
use std::str::FromStr;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use uuid::Uuid;

macro_rules! identifier {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(Uuid);

        impl $name {
            pub const fn new(uuid: Uuid) -> Self {
                Self(uuid)
            }

            /// In the order in which identifiers compare.
            pub const fn as_bytes(&self) -> &[u8; 16] {
                self.0.as_bytes()
            }

            pub const fn from_bytes(bytes: [u8; 16]) -> Self {
                Self(Uuid::from_bytes(bytes))
            }

            pub const fn uuid(self) -> Uuid {
                self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}({})", stringify!($name), self.0)
            }
        }

        impl FromStr for $name {
            type Err = uuid::Error;

            fn from_str(text: &str) -> Result<Self, Self::Err> {
                text.parse().map(Self)
            }
        }
    };
}

identifier! {
    /// A node. Made at its first start; address and display name may change.
    NodeId
}
/// The first bytes of a node's id, which are random: enough to tell the nodes of a cluster apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeTag(pub [u8; 6]);

impl NodeTag {
    pub const fn of(node: NodeId) -> Self {
        match node.0.as_bytes().first_chunk() {
            Some(tag) => Self(*tag),
            None => Self([0; 6]),
        }
    }
}

/// Hexadecimal in JSON, where it may be the name of a member.
impl Serialize for NodeTag {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if !serializer.is_human_readable() {
            return self.0.serialize(serializer);
        }
        let [first, rest @ ..] = self.0;
        let rest =
            rest.iter().fold(u64::from(first), |number, byte| number << 8 | u64::from(*byte));
        serializer.collect_str(&format_args!("{rest:012x}"))
    }
}

impl<'de> Deserialize<'de> for NodeTag {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if !deserializer.is_human_readable() {
            return Deserialize::deserialize(deserializer).map(Self);
        }
        let text = String::deserialize(deserializer)?;
        let number = u64::from_str_radix(&text, 16).map_err(D::Error::custom)?;
        let [_, _, tag @ ..] = number.to_be_bytes();
        Ok(Self(tag))
    }
}

identifier! {
    /// A version: new for every write.
    VersionId
}
identifier! {
    /// A user.
    UserId
}
identifier! {
    /// A group of users.
    GroupId
}
identifier! {
    /// A token: the `jti` of its claims.
    TokenId
}
