//! What the store records about the `KvsUser`s of a user. Each record is a group without members and scopes: users have no
//! field for that, and a group reaches every site and is in every backup.

use std::fmt;

use uuid::Uuid;

use crate::crd::KvsUser;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Record {
    /// A `KvsUser` with this name owns the user, at the owner site.
    Owned,
    /// The `KvsUser` that owned the user was deleted. The next one takes it over, whatever its name.
    Released,
    /// This site is not the owner, and has a `KvsUser` for the user.
    UsedAt(String),
}

impl Record {
    /// The name of its group, for the user with this id.
    pub fn group(&self, user: &KvsUser, id: Uuid) -> String {
        match self {
            Self::Owned => {
                let name = user.metadata.name.as_deref().unwrap_or_default();
                format!("kvs-operator:user:{name}:{id}")
            }
            Self::Released => format!("kvs-operator:released:{id}"),
            Self::UsedAt(site) => format!("kvs-operator:site:{site}:{id}"),
        }
    }

    /// All records that count in a store with these sites. Those of a site that was removed do not.
    pub fn all(sites: impl IntoIterator<Item = String>) -> impl Iterator<Item = Self> {
        [Self::Owned, Self::Released].into_iter().chain(sites.into_iter().map(Self::UsedAt))
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Owned => f.write_str("this KvsUser owns it"),
            Self::Released => f.write_str("its KvsUser was deleted"),
            Self::UsedAt(site) => write!(f, "site {site} uses it"),
        }
    }
}
