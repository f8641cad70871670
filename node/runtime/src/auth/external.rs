//! External identities: callers with a client certificate or a token of an OIDC issuer. Their rights are
//! those of the user and groups in this cluster that have the same names.

use std::collections::BTreeSet;
use std::sync::Arc;

use kvs_core::account::{Directory, KeyId, Rights, User};
use kvs_core::token::{Claims, TokenError, UnixSeconds};
use kvs_core::{GroupId, TokenId, UnixMillis, UserId};
use kvs_storage::caller::{AuthenticatedUser, ExternalIdentity};
use uuid::Uuid;

use super::{AuthError, Authenticator, CachedToken};

impl Authenticator {
    /// Returns the user that verified credentials belong to. The result is cached under `hash` up to `until`.
    ///
    /// # Errors
    ///
    /// The credentials have expired, or the cluster has no enabled user of that name.
    pub fn authenticate_external(
        &self,
        hash: [u8; 32],
        external: Arc<ExternalIdentity>,
        until: Option<UnixMillis>,
        now: UnixMillis,
    ) -> Result<Arc<AuthenticatedUser>, AuthError> {
        let generation = *self.generation.borrow();
        let user = self.external_user(external, now)?;
        Ok(self.cache(hash, CachedToken::new(user, generation, until)))
    }

    /// Does the same as [`Self::authenticate_external`] for a certificate, and uses the cache.
    pub fn authenticate_certificate(
        &self,
        hash: [u8; 32],
        external: &Arc<ExternalIdentity>,
        now: UnixMillis,
    ) -> Result<Arc<AuthenticatedUser>, AuthError> {
        let cached = self.cached_by_hash(hash, now);
        cached.unwrap_or_else(|| self.authenticate_external(hash, external.clone(), None, now))
    }

    /// The IDs of the user and of the issuer's groups, for the token of a sign-in.
    pub fn ids_of(
        &self,
        external: &ExternalIdentity,
        now: UnixMillis,
    ) -> Result<(UserId, Vec<GroupId>), TokenError> {
        accounts_of(external, &self.directory(), now).map(|(user, groups)| (user.id, groups))
    }

    /// Whether the user of an identity exists, and has no scope of their own or through a group.
    pub fn has_no_scopes(&self, external: &ExternalIdentity, now: UnixMillis) -> bool {
        let directory = self.directory();
        accounts_of(external, &directory, now)
            .is_ok_and(|(user, groups)| directory.rights_of(user, &groups).scopes.is_empty())
    }

    /// The groups of each valid sign-in of a user. Every node has the records of `kvs login`, but knows other credentials
    /// only once it has verified them itself.
    pub fn groups_of_sign_ins(&self, user: UserId, now: UnixMillis) -> BTreeSet<Vec<GroupId>> {
        let verified = self.cache.iter().map(|(_, token)| token.user).filter(|caller| {
            caller.rights.user == user
                && (caller.external.is_some() || caller.claims.groups.is_some())
        });
        let valid = verified.filter_map(|caller| self.with_current_rights(&caller, now).ok());
        let mut all: BTreeSet<_> = valid.map(|caller| caller.rights.groups).collect();
        let directory = self.directory();
        let recorded = directory.tokens(now).filter(|token| token.user == user);
        all.extend(recorded.filter_map(|token| token.groups.clone()));
        all
    }

    pub(super) fn external_user(
        &self,
        external: Arc<ExternalIdentity>,
        now: UnixMillis,
    ) -> Result<AuthenticatedUser, TokenError> {
        external.period.check(now, self.drift)?;
        let rights = {
            let directory = self.directory();
            let (user, groups) = accounts_of(&external, &directory, now)?;
            directory.rights_of(user, &groups)
        };
        let claims = claims_of(&external, &rights, now);
        let name = external.user.clone();
        let user = AuthenticatedUser::new(name, rights, KeyId::none(), claims);
        Ok(AuthenticatedUser { external: Some(external), ..user })
    }
}

/// The user of an identity, and those of the issuer's groups that exist here.
fn accounts_of<'d>(
    external: &ExternalIdentity,
    directory: &'d Directory,
    now: UnixMillis,
) -> Result<(&'d User, Vec<GroupId>), TokenError> {
    let user = directory.user(&external.user, now).filter(|user| !user.disabled);
    let user = user.ok_or_else(|| TokenError::Unmapped(external.user.to_string()))?;
    let groups = external.groups.iter().filter_map(|name| directory.group(name));
    Ok((user, groups.map(|group| group.id).collect()))
}

/// Returns the claims of a KVS token with the same rights and lifetime.
fn claims_of(external: &ExternalIdentity, rights: &Rights, now: UnixMillis) -> Claims {
    Claims {
        iss: external.by.clone(),
        aud: String::new(),
        sub: rights.user,
        scopes: rights.scopes.clone(),
        iat: external.period.start.unwrap_or(UnixSeconds::of(now)),
        exp: external.period.end,
        jti: TokenId::new(Uuid::nil()),
        groups: None,
        via: Vec::new(),
    }
}
