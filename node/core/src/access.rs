//! Authorization for keys: one pure function, which also returns the reason.
//!
//! A client needs the scope **and** the permission bit. The rules, in the order in which they
//! apply:
//!
//! 1. Records of the system are not accessible through the routes for keys.
//! 2. With `auth_enabled: false`, every client has full access to keys.
//! 3. An expired token gives no access.
//! 4. Anonymous clients need `allow_anonymous_read` to read, and `allow_anonymous_write` to write and
//!    create; rules 7 and 9 apply to them too. They may never delete, shorten a TTL, or change metadata.
//! 5. All others need the scope for that key.
//! 6. Changing an owner requires `admin:resources:update`. So does changing metadata for anyone but
//!    the owner, metadata above keys of other owners, and giving a key to a group that the user is
//!    not in. Otherwise write access to a key would be enough to gain all other access.
//! 7. A key without an owner and without governing metadata has no permission bits.
//! 8. `admin:resources:read` replaces the read bit, `admin:resources:update` the others.
//! 9. The first class that the client belongs to decides: owner, group, others.
//! 10. The copy of a private key of another store has no owner. Unless rule 8 applies, it is also closed to all but
//!     the members of the group that its [`Privacy`] names. With `share_private_copies`, all may read it.
//!
//! A key is governed by its own metadata, else by that of the nearest ancestor that has some, else
//! by the default mode. For `create`, the nearest ancestor with metadata is checked as if it were
//! the key.

use crate::clock::UnixMillis;
use crate::id::{GroupId, UserId};
use crate::key::Key;
use crate::metadata::{Class, Meta, Mode, Permission};
use crate::privacy::{GroupTag, Privacy};
use crate::scope::{Right, ScopeSet};

mod privacy;
mod reason;

#[cfg(test)]
mod tests;

pub use self::privacy::{GroupTags, group_tag};
pub use self::reason::{MetadataSource, Reason};

/// Who makes a request.
#[derive(Clone, Copy, Debug)]
pub enum Principal<'a> {
    /// Without credentials. Requests with invalid credentials are refused earlier.
    Anonymous,
    User {
        id: UserId,
        groups: &'a [GroupId],
        /// Those of the same groups.
        group_tags: &'a [GroupTag],
        /// Those of the token that the user and their groups also have.
        scopes: &'a ScopeSet,
        /// When the token ends, and with it every stream that it opened.
        expires_at: UnixMillis,
    },
}

/// An access to one key. A request may need several: `PATCH` is [`Self::Read`] and [`Self::Write`],
/// a write with a shorter TTL [`Self::Write`] and [`Self::Shorten`], a restore [`Self::Write`] or
/// [`Self::Create`] and [`Self::Restore`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// See the value, its metadata, its history or an older revision.
    Read,
    /// Write a key that is absent.
    Create,
    /// Write a key that exists.
    Write,
    Delete,
    /// Set or shorten the TTL of a key that exists.
    Shorten,
    /// Make an older revision the current one, which shows it to everyone who may read the key.
    Restore,
    /// Set mode, group or default TTL of a key or prefix.
    ChangeMetadata {
        /// The new group, if it changes.
        group: Option<GroupId>,
        /// Whether the metadata would govern a key of another owner.
        above_others: bool,
    },
    /// Set the owner of a key or prefix.
    ChangeOwner,
}

/// The settings of the same names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "each is a setting")]
pub struct AccessSettings {
    /// `auth_enabled`.
    pub auth: bool,
    /// `allow_anonymous_read`.
    pub anonymous_read: bool,
    /// `allow_anonymous_write`.
    pub anonymous_write: bool,
    pub share_private_copies: bool,
}

impl AccessSettings {
    /// The defaults of a node.
    pub const DEFAULT: Self = Self {
        auth: true,
        anonymous_read: false,
        anonymous_write: false,
        share_private_copies: false,
    };
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub enum AccessDecision {
    Allowed(Reason),
    Denied(Reason),
}

impl AccessDecision {
    pub const fn is_allowed(&self) -> bool {
        matches!(self, Self::Allowed(_))
    }

    pub const fn reason(&self) -> &Reason {
        match self {
            Self::Allowed(reason) | Self::Denied(reason) => reason,
        }
    }
}

impl Action {
    /// The right that a scope must grant for the action.
    pub const fn required_right(self) -> Right {
        match self {
            Self::Read => Right::Read,
            Self::Delete | Self::Shorten => Right::Delete,
            Self::Create
            | Self::Write
            | Self::Restore
            | Self::ChangeMetadata { .. }
            | Self::ChangeOwner => Right::Write,
        }
    }

    /// The permission bit that the action needs. Changing an owner needs none: the required scope
    /// replaces them all.
    pub const fn required_permission(self) -> Option<Permission> {
        match self {
            Self::Read | Self::Restore => Some(Permission::Read),
            Self::Create => Some(Permission::Create),
            Self::Write | Self::ChangeMetadata { .. } => Some(Permission::Write),
            Self::Delete | Self::Shorten => Some(Permission::Delete),
            Self::ChangeOwner => None,
        }
    }

    /// As in responses of `explain`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Create => "create",
            Self::Write => "write",
            Self::Delete => "delete",
            Self::Shorten => "shorten",
            Self::Restore => "restore",
            Self::ChangeMetadata { .. } => "metadata",
            Self::ChangeOwner => "owner",
        }
    }
}

/// Checks all of `actions`: returns the first denial, else the last decision.
pub fn authorize_all(
    settings: AccessSettings,
    principal: &Principal<'_>,
    actions: &[Action],
    resource: &Resource<'_>,
    now: UnixMillis,
) -> AccessDecision {
    let mut last = AccessDecision::Allowed(Reason::NothingAsked);
    for action in actions {
        last = authorize(settings, principal, *action, resource, now);
        if !last.is_allowed() {
            break;
        }
    }
    last
}

pub fn authorize(
    settings: AccessSettings,
    principal: &Principal<'_>,
    action: Action,
    resource: &Resource<'_>,
    now: UnixMillis,
) -> AccessDecision {
    if resource.key.is_system() {
        return AccessDecision::Denied(Reason::System);
    }
    if !settings.auth {
        return AccessDecision::Allowed(Reason::AuthOff);
    }
    let denied = match principal {
        Principal::Anonymous => anonymous(settings, action),
        Principal::User { expires_at, .. } if *expires_at <= now => {
            Some(Reason::Expired(*expires_at))
        }
        Principal::User { scopes, .. } => lacking(scopes, action.required_right(), resource),
    };
    match denied.or_else(|| stricter(principal, action, resource)) {
        Some(reason) => AccessDecision::Denied(reason),
        None => bits(settings, principal, action, resource),
    }
}

/// Why an anonymous client may not do this, if so.
fn anonymous(settings: AccessSettings, action: Action) -> Option<Reason> {
    let (switch, on) = match action {
        Action::Read => ("allow_anonymous_read", settings.anonymous_read),
        Action::Create | Action::Write | Action::Restore => {
            ("allow_anonymous_write", settings.anonymous_write)
        }
        _ => return Some(Reason::NeverAnonymous(action.name())),
    };
    (!on).then_some(Reason::AnonymousOff(switch))
}

fn lacking(scopes: &ScopeSet, right: Right, resource: &Resource<'_>) -> Option<Reason> {
    (!scopes.permits_on(right, resource.key)).then_some(Reason::LacksScope(right))
}

/// Actions that need more than a permission bit: they change who has access.
fn stricter(principal: &Principal<'_>, action: Action, resource: &Resource<'_>) -> Option<Reason> {
    let Principal::User { id, groups, scopes, .. } = principal else { return None };
    if scopes.permits_on(Right::UpdateResources, resource.key) {
        return None;
    }
    match action {
        Action::ChangeOwner => Some(Reason::LacksScope(Right::UpdateResources)),
        Action::ChangeMetadata { above_others: true, .. } => Some(Reason::AboveOthers),
        Action::ChangeMetadata { group: Some(group), .. } if !groups.contains(&group) => {
            Some(Reason::ForeignGroup(group))
        }
        Action::ChangeMetadata { .. } => match resource.owner() {
            Some(owner) if owner != *id => Some(Reason::NotOwner(owner)),
            _ => None,
        },
        _ => None,
    }
}

fn bits(
    settings: AccessSettings,
    principal: &Principal<'_>,
    action: Action,
    resource: &Resource<'_>,
) -> AccessDecision {
    let Some(mut permission) = action.required_permission() else {
        return AccessDecision::Allowed(Reason::ScopeReplacesBits(Right::UpdateResources));
    };
    // Setting metadata of a key that does not exist creates it for others.
    if matches!(action, Action::ChangeMetadata { .. }) && !resource.has_value_or_metadata() {
        permission = Permission::Create;
    }
    if let Some(right) = bypassing_right(principal, permission, resource) {
        return AccessDecision::Allowed(Reason::ScopeReplacesBits(right));
    }
    let is_shared = settings.share_private_copies && action == Action::Read;
    if permission != Permission::Create && resource.keeps_out(principal, is_shared) {
        return AccessDecision::Denied(Reason::PrivateCopy);
    }
    let today = bit(principal, permission, &resource.effective_mode(permission));
    match (permission, resource.former_owner) {
        (Permission::Read, Some(owner)) if today.is_allowed() => {
            bit(principal, permission, &resource.effective_mode_with_owner(owner))
        }
        _ => today,
    }
}

/// The scope that replaces the permission bit, if the client has it.
fn bypassing_right(
    principal: &Principal<'_>,
    permission: Permission,
    resource: &Resource<'_>,
) -> Option<Right> {
    let Principal::User { scopes, .. } = principal else { return None };
    let right = match permission {
        Permission::Read => Right::ReadResources,
        Permission::Create | Permission::Delete | Permission::Write => Right::UpdateResources,
    };
    scopes.permits_on(right, resource.key).then_some(right)
}

/// The mode that applies to a key, with the owner and group that it refers to.
struct EffectiveMode<'a> {
    /// The key whose metadata has it. `None` for the default.
    source: Option<&'a Key>,
    owner: Option<UserId>,
    group: Option<GroupId>,
    mode: Mode,
}

fn bit(
    principal: &Principal<'_>,
    permission: Permission,
    effective: &EffectiveMode<'_>,
) -> AccessDecision {
    if effective.owner.is_none() && effective.source.is_none() {
        return AccessDecision::Allowed(Reason::NoModeApplies);
    }
    let class = class(principal, effective);
    let mode = effective.mode;
    let record = effective.source.cloned().map_or(MetadataSource::Default, MetadataSource::Of);
    let reason = Reason::Bit { class, permission, mode, record };
    if mode.allows(class, permission) {
        AccessDecision::Allowed(reason)
    } else {
        AccessDecision::Denied(reason)
    }
}

fn class(principal: &Principal<'_>, effective: &EffectiveMode<'_>) -> Class {
    let Principal::User { id, groups, .. } = principal else { return Class::Others };
    if effective.owner == Some(*id) {
        Class::Owner
    } else if effective.group.is_some_and(|group| groups.contains(&group)) {
        Class::Group
    } else {
        Class::Others
    }
}

#[derive(Clone, Copy, Debug)]
pub struct Resource<'a> {
    pub key: &'a Key,
    /// Whether it has a value now.
    pub has_value: bool,
    /// Who first wrote its value; without a value, its metadata.
    pub first_writer: Option<UserId>,
    /// Its own metadata.
    pub own: Option<&'a Meta>,
    /// The nearest ancestor that has metadata.
    pub above: Option<&'a GoverningMetadata>,
    /// The owner of the revision to be read or restored. Today's metadata must then permit reading
    /// with either owner. Otherwise a user could read another's old value by writing the key anew.
    pub former_owner: Option<UserId>,
    /// [`GoverningMetadata::mode_depth`] of the metadata that governs it, or 0.
    pub mode_depth: usize,
}

/// An ancestor with metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GoverningMetadata {
    pub key: Key,
    pub meta: Meta,
    /// Who first wrote its value; without a value, its metadata.
    pub first_writer: Option<UserId>,
    /// The number of segments of the key on which a client has set its mode, which may be an ancestor. 0 if there is none.
    pub mode_depth: usize,
}

impl<'a> Resource<'a> {
    /// A key that is absent and not governed by any metadata.
    pub const fn unwritten(key: &'a Key) -> Self {
        Self {
            key,
            has_value: false,
            first_writer: None,
            own: None,
            above: None,
            former_owner: None,
            mode_depth: 0,
        }
    }

    /// Whether the key has a value or metadata of its own.
    pub const fn has_value_or_metadata(&self) -> bool {
        self.has_value || self.own.is_some()
    }

    /// The owner set by the governing metadata, else the first writer.
    pub fn owner(&self) -> Option<UserId> {
        let set = self.governing().and_then(|(_, meta)| meta.owner);
        set.or_else(|| self.has_value_or_metadata().then_some(self.first_writer)?)
    }

    /// The mode that applies to `permission`.
    fn effective_mode(&self, permission: Permission) -> EffectiveMode<'a> {
        match permission {
            Permission::Create => self.mode_above(),
            _ => self.mode_for_owner(self.owner()),
        }
    }

    /// The mode that would apply if `owner` had first written the key.
    fn effective_mode_with_owner(&self, owner: UserId) -> EffectiveMode<'a> {
        let set = self.governing().and_then(|(_, meta)| meta.owner);
        self.mode_for_owner(Some(set.unwrap_or(owner)))
    }

    fn mode_for_owner(&self, owner: Option<UserId>) -> EffectiveMode<'a> {
        match self.governing() {
            Some((key, meta)) => mode_of(Some(key), meta, owner),
            None => mode_of(None, &Meta::default(), owner),
        }
    }

    fn mode_above(&self) -> EffectiveMode<'a> {
        match self.above {
            Some(above) => {
                let owner = above.meta.owner.or(above.first_writer);
                mode_of(Some(&above.key), &above.meta, owner)
            }
            None => mode_of(None, &Meta::default(), None),
        }
    }

    fn governing(&self) -> Option<(&'a Key, &'a Meta)> {
        let own = self.own.map(|meta| (self.key, meta));
        let above = self.above.map(|above| (&above.key, &above.meta));
        own.or(above)
    }
}

fn mode_of<'a>(source: Option<&'a Key>, meta: &Meta, owner: Option<UserId>) -> EffectiveMode<'a> {
    let owner = owner.filter(|owner| Privacy::of_owner(*owner).is_none());
    EffectiveMode { source, owner, group: meta.group, mode: meta.effective_mode() }
}
