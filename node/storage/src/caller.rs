//! The caller of an operation, which everything that reads or writes on behalf of somebody takes as a parameter.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::access::{self, AccessDecision, AccessSettings, Action, Reason, Resource};
use kvs_core::account::{KeyId, Name, Rights};
use kvs_core::audit::Subject;
use kvs_core::token::{Claims, Period, UnixSeconds};
use kvs_core::{Key, Right, ScopeSet, TokenId, UnixMillis, UserId};
use uuid::Uuid;

/// A user who was authenticated by a token or a client certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthenticatedUser {
    pub name: Name,
    /// What the user may do, apart from the modes of keys.
    pub rights: Rights,
    /// The key that signed the token; none for external identities.
    pub kid: KeyId,
    /// The claims of the token. For external identities, those that an equivalent token would have.
    pub claims: Claims,
    /// Whether the token has any administrative scope.
    pub administers: bool,
    /// `None` for tokens of this cluster.
    pub external: Option<Arc<ExternalIdentity>>,
}

impl AuthenticatedUser {
    pub fn new(name: Name, rights: Rights, kid: KeyId, claims: Claims) -> Self {
        let administers = rights.scopes.administers();
        Self { name, rights, kid, claims, administers, external: None }
    }

    /// A user with all of their rights, to explain what they may do.
    pub fn hypothetical(name: Name, rights: Rights, now: UnixMillis) -> Self {
        let claims = Claims {
            iss: String::new(),
            aud: String::new(),
            sub: rights.user,
            scopes: rights.scopes.clone(),
            iat: UnixSeconds::of(now),
            // The decision reads the clock again, and must not find a token that has expired.
            exp: UnixSeconds(UnixSeconds::of(now).0 + 24 * 60 * 60),
            jti: TokenId::new(Uuid::nil()),
            groups: None,
            via: Vec::new(),
        };
        Self::new(name, rights, KeyId::none(), claims)
    }
}

/// An identity that an OIDC issuer, a Kubernetes API server or a certificate authority vouches for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExternalIdentity {
    /// The issuer's URL, or a fixed name for certificates.
    pub by: String,
    /// The name of the user in this cluster.
    pub user: Name,
    /// Groups that the issuer adds to those that the user is in here. Names of groups that this cluster
    /// does not have are ignored.
    pub groups: Vec<Name>,
    /// When the credentials are valid.
    pub period: Period,
}

/// The client certificate of a connection, whose signature was verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Certificate {
    Mapped {
        external: Arc<ExternalIdentity>,
        /// The key of the certificate in the cache of identities.
        hash: [u8; 32],
    },
    /// The certificate does not have exactly one name that a user can have.
    Unmapped,
}

/// Who makes a request, and what they may do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    principal: Principal,
    settings: AccessSettings,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Principal {
    /// Anyone, on a node with `auth_enabled: false`.
    WithoutAuth,
    /// The owner of the data on disk, by the admin socket, or the node itself.
    LocalAdmin,
    /// A caller without credentials. At a shared edge, it may have sent a token that is meant for the hub.
    Anonymous {
        has_foreign_token: bool,
    },
    User(Arc<AuthenticatedUser>),
}

const UNRESTRICTED: AccessSettings = AccessSettings {
    auth: false,
    anonymous_read: true,
    anonymous_write: true,
    share_private_copies: true,
};

impl Caller {
    /// Any caller of a node without authentication. They may do everything with keys.
    pub const fn without_auth() -> Self {
        Self { principal: Principal::WithoutAuth, settings: UNRESTRICTED }
    }

    /// The owner of the data on disk, who may do everything.
    pub const fn local_admin() -> Self {
        Self { principal: Principal::LocalAdmin, settings: UNRESTRICTED }
    }

    /// A caller without credentials.
    pub const fn anonymous(settings: AccessSettings) -> Self {
        Self { principal: Principal::Anonymous { has_foreign_token: false }, settings }
    }

    /// A caller whose token is for another store. It reads like one without credentials, and cannot write.
    pub const fn with_foreign_token(settings: AccessSettings) -> Self {
        Self {
            principal: Principal::Anonymous { has_foreign_token: true },
            settings: AccessSettings { anonymous_write: false, ..settings },
        }
    }

    pub const fn has_foreign_token(&self) -> bool {
        matches!(self.principal, Principal::Anonymous { has_foreign_token: true })
    }

    /// An authenticated user.
    pub const fn of_user(user: Arc<AuthenticatedUser>, settings: AccessSettings) -> Self {
        Self { principal: Principal::User(user), settings }
    }

    /// The authenticated user. They become the owner of keys that they create.
    pub fn user(&self) -> Option<UserId> {
        self.authenticated().map(|user| user.rights.user)
    }

    /// The caller as the audit log names them.
    pub fn subject(&self) -> Subject {
        match &self.principal {
            Principal::WithoutAuth | Principal::Anonymous { .. } => Subject::Anonymous,
            Principal::LocalAdmin => Subject::Socket,
            Principal::User(user) => Subject::User(user.rights.user),
        }
    }

    /// The authenticated user, with their token.
    pub fn authenticated(&self) -> Option<&Arc<AuthenticatedUser>> {
        match &self.principal {
            Principal::User(user) => Some(user),
            Principal::WithoutAuth | Principal::LocalAdmin | Principal::Anonymous { .. } => None,
        }
    }

    /// The same caller with updated rights.
    #[must_use]
    pub fn with_user(&self, user: AuthenticatedUser) -> Self {
        Self { principal: Principal::User(Arc::new(user)), settings: self.settings }
    }

    /// Whether the caller may do everything with keys, whatever their scopes and modes.
    pub const fn is_unrestricted(&self) -> bool {
        !self.settings.auth
    }

    pub const fn is_local_admin(&self) -> bool {
        matches!(self.principal, Principal::LocalAdmin)
    }

    /// Whether the caller has no credentials, on a node with authentication.
    pub const fn is_anonymous(&self) -> bool {
        matches!(self.principal, Principal::Anonymous { .. })
    }

    /// Whether the caller has an administrative right.
    pub fn permits(&self, right: Right) -> bool {
        match &self.principal {
            Principal::LocalAdmin => true,
            Principal::User(user) => user.rights.scopes.permits(right),
            Principal::WithoutAuth | Principal::Anonymous { .. } => false,
        }
    }

    pub fn scopes(&self) -> ScopeSet {
        match &self.principal {
            Principal::LocalAdmin => ScopeSet::everything(),
            Principal::User(user) => user.rights.scopes.clone(),
            Principal::WithoutAuth | Principal::Anonymous { .. } => ScopeSet::EMPTY,
        }
    }

    /// The prefixes that the caller's scopes allow to read, if they do not include `key`.
    pub fn prefixes_without(&self, key: &Key) -> Option<impl Iterator<Item = &str>> {
        let Principal::User(user) = &self.principal else { return None };
        let scopes = &user.rights.scopes;
        (!scopes.permits_on(Right::Read, key)).then(|| scopes.prefixes(Right::Read))
    }

    /// Why the caller does not have this right on any key; `None` if they may have it on some.
    pub fn denied_everywhere(&self, right: Right) -> Option<Reason> {
        match &self.principal {
            Principal::WithoutAuth | Principal::LocalAdmin => None,
            Principal::User(user) => {
                (!user.rights.scopes.permits_somewhere(right)).then_some(Reason::LacksScope(right))
            }
            Principal::Anonymous { .. } => self.denied_to_anonymous(right),
        }
    }

    fn denied_to_anonymous(&self, right: Right) -> Option<Reason> {
        match right {
            Right::Read => (!self.settings.anonymous_read)
                .then_some(Reason::AnonymousOff("allow_anonymous_read")),
            Right::Write => (!self.settings.anonymous_write)
                .then_some(Reason::AnonymousOff("allow_anonymous_write")),
            other => Some(Reason::NeverAnonymous(other.name())),
        }
    }

    /// Decides whether the caller may do `action`.
    pub fn decide(
        &self,
        action: Action,
        resource: &Resource<'_>,
        now: UnixMillis,
    ) -> AccessDecision {
        self.decide_all(&[action], resource, now)
    }

    /// Decides whether the caller may do all of `actions`.
    pub fn decide_all(
        &self,
        actions: &[Action],
        resource: &Resource<'_>,
        now: UnixMillis,
    ) -> AccessDecision {
        let caller = match &self.principal {
            Principal::WithoutAuth | Principal::LocalAdmin | Principal::Anonymous { .. } => {
                access::Principal::Anonymous
            }
            Principal::User(user) => access::Principal::User {
                id: user.rights.user,
                groups: &user.rights.groups,
                group_tags: &user.rights.group_tags,
                scopes: &user.rights.scopes,
                expires_at: user.claims.exp.millis(),
            },
        };
        // A request that began with a valid token ends with it. Otherwise its keys would look absent, and its cursor would
        // pass their changes. Requests that wait check their tokens before each read.
        let now = match self.authenticated() {
            Some(user) if actions == [Action::Read] => {
                now.min(user.claims.exp.millis().before(Duration::from_millis(1)))
            }
            _ => now,
        };
        access::authorize_all(self.settings, &caller, actions, resource, now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hypothetical_user_does_not_expire_while_its_rights_are_explained() {
        let rights = Rights {
            user: UserId::new(Uuid::nil()),
            groups: Vec::new(),
            group_tags: Vec::new(),
            scopes: ScopeSet::EMPTY,
        };
        let user = AuthenticatedUser::hypothetical("bob".parse().unwrap(), rights, UnixMillis(999));
        let settings = AccessSettings::DEFAULT;
        let (caller, key) = (Caller::of_user(Arc::new(user), settings), Key::client("a").unwrap());
        let decision =
            caller.decide(Action::Delete, &Resource::unwritten(&key), UnixMillis(60_000));
        assert_eq!(decision.reason().rule(), "scope");
    }
}
