//! External identities: callers with a client certificate or a token of an OIDC issuer. Their rights are
//! those of the user and groups in this cluster that have the same names.

use std::sync::Arc;

use kvs_core::account::{Directory, KeyId, Rights};
use kvs_core::token::{Claims, TokenError, UnixSeconds};
use kvs_core::{TokenId, UnixMillis};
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

    pub(super) fn external_user(
        &self,
        external: Arc<ExternalIdentity>,
        now: UnixMillis,
    ) -> Result<AuthenticatedUser, TokenError> {
        external.period.check(now, self.drift)?;
        let rights = rights_of(&external, &self.directory(), now)?;
        let claims = claims_of(&external, &rights, now);
        let name = external.user.clone();
        let user = AuthenticatedUser::new(name, rights, KeyId::none(), claims);
        Ok(AuthenticatedUser { external: Some(external), ..user })
    }
}

fn rights_of(
    external: &ExternalIdentity,
    directory: &Directory,
    now: UnixMillis,
) -> Result<Rights, TokenError> {
    let user = directory.user(&external.user, now).filter(|user| !user.disabled);
    let user = user.ok_or_else(|| TokenError::Unmapped(external.user.to_string()))?;
    let named = external.groups.iter().filter_map(|name| directory.group(name));
    let mut groups: Vec<_> = directory.groups_of(user.id).map(|group| group.id).collect();
    let mut scopes = directory.scopes_of(user);
    for group in named {
        if !groups.contains(&group.id) {
            groups.push(group.id);
            scopes = scopes.union(&group.scopes);
        }
    }
    Ok(Rights { user: user.id, groups, scopes })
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
    }
}
