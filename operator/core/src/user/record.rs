//! What the store records about the `KvsUser`s of a user. Each record is a group without members: users have no field for
//! that, and a group reaches every site and is in every backup.

use std::collections::BTreeMap;
use std::fmt;

use kvs_types::UnixMillis;
use uuid::Uuid;

/// The records of one user, each with the time of its creation.
pub type Records = BTreeMap<Record, UnixMillis>;

/// A `KvsUser` at one site has the user.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Claim {
    /// Empty for a cluster without `spec.site`.
    pub site: String,
    /// Of the `KvsUser`.
    pub name: String,
    /// Whether it is at the owner site, and has not adopted the user.
    pub owns: bool,
}

/// A token that a `KvsUser` has had in its Secret. A replaced one stays valid, since pods may still have it. The record lets
/// the token end with its `KvsUser`, even if the user keeps its access, and the cluster was away during the deletion.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct IssuedToken {
    /// Empty for a cluster without `spec.site`.
    pub site: String,
    /// The name of the `KvsUser`.
    pub name: String,
    pub id: Uuid,
    pub expires: UnixMillis,
}

/// A store from before 0.4 has only the last three. They accompany the claims, and the operator of 0.5 expects them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Record {
    Claim(Claim),
    Token(IssuedToken),
    /// This site ends the user's access once no claim remains. Each site has its own record,
    /// because another one may end the access without having seen all that this site gave.
    ManagedAt(String),
    /// A `KvsUser` with this name owns the user, at the owner site.
    Owned(String),
    /// The `KvsUser` that owned the user was deleted. The next one takes it over, whatever its name.
    Released,
    /// This site is not the owner, and has a `KvsUser` for the user.
    UsedAt(String),
}

impl Record {
    /// The name of its group, for the user with this id.
    pub fn group(&self, id: Uuid) -> String {
        match self {
            Self::Claim(Claim { site, name, owns }) => {
                let role = if *owns { "owns" } else { "uses" };
                format!("kvs-operator:claim:{site}:{name}:{role}:{id}")
            }
            Self::Token(IssuedToken { site, name, id: token, expires }) => {
                format!("kvs-operator:token:{site}:{name}:{token}:{}:{id}", expires.0)
            }
            Self::ManagedAt(site) => format!("kvs-operator:managed:{site}:{id}"),
            Self::Owned(name) => format!("kvs-operator:user:{name}:{id}"),
            Self::Released => format!("kvs-operator:released:{id}"),
            Self::UsedAt(site) => format!("kvs-operator:site:{site}:{id}"),
        }
    }

    /// The scopes of its group. Creating a group requires its scopes, so the lead of a team cannot write a record that
    /// makes the operator end the access of any user.
    pub fn scopes(&self) -> Vec<String> {
        self.site_in_charge().map(|_| "admin:cluster:update".to_owned()).into_iter().collect()
    }

    /// The record that a group stands for, with the id of its user.
    pub fn of_group(name: &str, scopes: &[String]) -> Option<(Uuid, Self)> {
        let (text, id) = name.strip_prefix("kvs-operator:")?.rsplit_once(':')?;
        let record = match text.split(':').collect::<Vec<_>>()[..] {
            ["claim", site, name, role] => {
                Self::Claim(Claim { site: site.into(), name: name.into(), owns: role == "owns" })
            }
            ["token", site, name, token, expires] => Self::Token(IssuedToken {
                site: site.into(),
                name: name.into(),
                id: token.parse().ok()?,
                expires: UnixMillis(expires.parse().ok()?),
            }),
            ["managed", site] => Self::ManagedAt(site.into()),
            ["user", name] => Self::Owned(name.into()),
            ["released"] => Self::Released,
            ["site", site] => Self::UsedAt(site.into()),
            _ => return None,
        };
        let id = id.parse().ok()?;
        let is_genuine =
            record.group(id) == name && record.scopes().iter().all(|it| scopes.contains(it));
        is_genuine.then_some((id, record))
    }

    /// The site whose operator acts on this record even without a `KvsUser`.
    pub(super) fn site_in_charge(&self) -> Option<&str> {
        match self {
            Self::Claim(Claim { site, .. })
            | Self::Token(IssuedToken { site, .. })
            | Self::ManagedAt(site) => Some(site),
            Self::Owned(_) | Self::Released | Self::UsedAt(_) => None,
        }
    }

    pub(super) const fn is_of_owner(&self) -> bool {
        matches!(self, Self::Owned(_) | Self::Claim(Claim { owns: true, .. }))
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Claim(claim) => write!(f, "KvsUser {} claims it", claim.name),
            Self::Token(token) => write!(f, "KvsUser {} has the token {}", token.name, token.id),
            Self::ManagedAt(_) => f.write_str("its access ends with its last claim"),
            Self::Owned(name) => write!(f, "KvsUser {name} owns it"),
            Self::Released => f.write_str("its KvsUser was deleted"),
            Self::UsedAt(site) => write!(f, "site {site} uses it"),
        }
    }
}
