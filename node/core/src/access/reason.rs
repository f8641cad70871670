//! The reasons of decisions, as shown to clients.

use std::fmt;

use crate::clock::UnixMillis;
use crate::id::{GroupId, UserId};
use crate::key::Key;
use crate::metadata::{Class, Mode, Permission};
use crate::scope::Right;

/// Whose mode applies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MetadataSource {
    /// No metadata applies.
    Default,
    /// The metadata of this key or prefix.
    Of(Key),
}

/// The rule that decided, with the facts it used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reason {
    NothingAsked,
    /// The key is a record of the system.
    System,
    /// `auth_enabled: false`.
    AuthOff,
    Expired(UnixMillis),
    /// Anonymous clients may never do this.
    NeverAnonymous(&'static str),
    /// This setting does not permit it to anonymous clients.
    AnonymousOff(&'static str),
    /// The scope is missing for this key.
    LacksScope(Right),
    /// Only the owner may change metadata.
    NotOwner(UserId),
    /// The metadata would govern keys of other owners.
    AboveOthers,
    /// The user is not in the group that the key is to have.
    ForeignGroup(GroupId),
    /// The key is the copy of a private key, and the client is not in its group.
    PrivateCopy,
    /// Allowed: this scope replaces permission bits.
    ScopeReplacesBits(Right),
    /// Allowed: the key has neither an owner nor metadata, so no mode applies to it.
    NoModeApplies,
    /// A permission bit, set or not.
    Bit {
        class: Class,
        permission: Permission,
        mode: Mode,
        /// Where the mode is set.
        record: MetadataSource,
    },
}

impl Reason {
    /// The rule's name in the API, the same in every release.
    pub const fn rule(&self) -> &'static str {
        match self {
            Self::NothingAsked => "nothing-asked",
            Self::System => "system",
            Self::AuthOff => "auth-off",
            Self::Expired(_) => "expired",
            Self::NeverAnonymous(_) => "never-anonymous",
            Self::AnonymousOff(_) => "anonymous-off",
            Self::LacksScope(_) => "scope",
            Self::NotOwner(_) => "not-owner",
            Self::AboveOthers => "above-others",
            Self::ForeignGroup(_) => "foreign-group",
            Self::PrivateCopy => "private-copy",
            Self::ScopeReplacesBits(_) => "over-bits",
            Self::NoModeApplies => "no-bits",
            Self::Bit { .. } => "bit",
        }
    }

    /// A scope that would permit the action.
    pub const fn missing_scope(&self) -> Option<Right> {
        match self {
            Self::LacksScope(right) => Some(*right),
            Self::NotOwner(_) | Self::AboveOthers | Self::ForeignGroup(_) => {
                Some(Right::UpdateResources)
            }
            _ => None,
        }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NothingAsked => write!(f, "no action was requested"),
            Self::System => write!(f, "keys under _system are the system's own records"),
            Self::AuthOff => {
                write!(f, "auth_enabled is false: every client has full access to keys")
            }
            Self::Expired(at) => write!(f, "the token expired at {at}"),
            Self::NeverAnonymous(action) => write!(f, "{action} is never anonymous"),
            Self::AnonymousOff(switch) => write!(f, "{switch} is false"),
            Self::LacksScope(right) => write!(f, "the scope {right} on this key is missing"),
            Self::NotOwner(owner) => write!(
                f,
                "only its owner, user {owner}, or admin:resources:update changes its metadata"
            ),
            Self::AboveOthers => write!(
                f,
                "keys of other owners are below; setting metadata there requires \
                 admin:resources:update"
            ),
            Self::ForeignGroup(group) => write!(
                f,
                "the principal is not in group {group}; giving a key to it requires \
                 admin:resources:update"
            ),
            Self::PrivateCopy => write!(
                f,
                "this is the copy of a private key of a hub or an edge, which is open only to \
                 administrators, and to a group here that has the name of the group that may read the \
                 original"
            ),
            Self::ScopeReplacesBits(right) => {
                write!(f, "the scope {right} replaces permission bits")
            }
            Self::NoModeApplies => {
                write!(f, "the key has neither an owner nor metadata, so no permission bits")
            }
            Self::Bit { class, permission, mode, record } => {
                let verb = if mode.allows(*class, *permission) { "lets" } else { "does not let" };
                let (class, permission) = (class_name(*class), permission_name(*permission));
                write!(f, "mode {mode} of {record} {verb} {class} {permission}")
            }
        }
    }
}

impl fmt::Display for MetadataSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => write!(f, "the default"),
            Self::Of(key) => write!(f, "{key}"),
        }
    }
}

impl fmt::Display for super::AccessDecision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = if self.is_allowed() { "allowed" } else { "denied" };
        write!(f, "{word}: {}", self.reason())
    }
}

const fn class_name(class: Class) -> &'static str {
    match class {
        Class::Owner => "the owner",
        Class::Group => "the group",
        Class::Others => "others",
    }
}

const fn permission_name(permission: Permission) -> &'static str {
    match permission {
        Permission::Create => "create",
        Permission::Delete => "delete",
        Permission::Write => "write",
        Permission::Read => "read",
    }
}
