//! Creates and revokes tokens and the keys that sign them.

use std::time::Duration;

use kvs_core::account::{
    AccountPath, AccountRecord, Directory, KeyId, MissingScope, Name, Revocation, Revoked,
    SigningKey, Token, User, may_change,
};
use kvs_core::decide::Condition;
use kvs_core::token::{Claims, Lifetimes};
use kvs_core::{Right, Scope, ScopeSet, Timestamp, TokenId, UnixMillis};
use kvs_storage::writer::Write;
use uuid::Uuid;

use super::change::{delete, find_user, put};
use super::{AccountAdmin, AccountError};
use crate::auth::ISSUER;
use crate::node::Node;

/// The token to create.
#[derive(Clone, Debug, Default)]
pub struct NewToken {
    /// Default: the caller.
    pub user: Option<Name>,
    /// Default: the scopes that both the user and the caller have.
    pub scopes: Option<ScopeSet>,
    /// Default: `token_ttl`.
    pub ttl: Option<Duration>,
}

/// A new token.
pub struct CreatedToken {
    /// The token itself, which is not stored.
    pub token: String,
    pub record: Token,
}

impl std::fmt::Debug for CreatedToken {
    /// Omits the token.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CreatedToken").field("record", &self.record).finish_non_exhaustive()
    }
}

impl AccountAdmin<'_> {
    /// Creates a token.
    ///
    /// # Errors
    ///
    /// The user does not exist, the lifetime is invalid, or the caller lacks a scope of the token. For a token of
    /// another user, the caller needs all scopes of that user, and `admin:resources:update`, since the token
    /// gives access to all keys of that user.
    pub async fn create_token(&self, new: NewToken) -> Result<CreatedToken, AccountError> {
        self.create_token_within(new, *self.node.database().authenticator().lifetimes()).await
    }

    pub(super) async fn create_token_within(
        &self,
        new: NewToken,
        lifetimes: Lifetimes,
    ) -> Result<CreatedToken, AccountError> {
        let replicated = replicated_up_to(self.node).await;
        let (created, write) = self.prepare_token(new, lifetimes, replicated)?;
        self.write(vec![write]).await?;
        Ok(created)
    }

    fn prepare_token(
        &self,
        new: NewToken,
        lifetimes: Lifetimes,
        replicated: Timestamp,
    ) -> Result<(CreatedToken, Write), AccountError> {
        let authenticator = self.node.database().authenticator();
        let now = self.node.database().now();
        let cluster_keys = authenticator.cluster_keys().ok_or(AccountError::NoKey)?;
        let directory = authenticator.directory();
        let user = self.token_user(&directory, new.user.as_ref(), now)?;
        let holds = directory.scopes_of(user);
        if self.user != Some(user.id) {
            let impersonates = ScopeSet::from_iter([Scope::of(Right::UpdateResources)]);
            may_change(&self.scopes, &holds, &impersonates)?;
        }
        let scopes = new.scopes.unwrap_or_else(|| holds.intersection(&self.scopes));
        may_change(&self.scopes, &ScopeSet::EMPTY, &scopes)?;
        let (iat, exp) = Lifetimes::period(now, lifetimes.choose(new.ttl)?);
        let can_sign = |key: &SigningKey| cluster_keys.can_sign_with(key);
        let key = directory.signs(replicated, now, can_sign).ok_or(AccountError::NoKey)?;
        let record = Token {
            id: TokenId::new(Uuid::new_v4()),
            user: user.id,
            issued_by: self.user.unwrap_or(user.id),
            scopes: scopes.clone(),
            kid: key.kid.clone(),
            issued_at: iat,
            expires_at: exp,
        };
        let (iss, aud) = (ISSUER.to_owned(), cluster_keys.cluster.to_string());
        let claims = Claims { iss, aud, sub: user.id, scopes, iat, exp, jti: record.id };
        let token = cluster_keys.sign(key, &claims).ok_or(AccountError::NoKey)?;
        let write = put(&AccountRecord::Token(record.clone()), Condition::Absent, now)?;
        Ok((CreatedToken { token, record }, write))
    }

    fn token_user<'d>(
        &self,
        directory: &'d Directory,
        named: Option<&Name>,
        now: UnixMillis,
    ) -> Result<&'d User, AccountError> {
        let own = || self.user.and_then(|id| directory.user_by_id(id, now));
        let found = match named {
            Some(name) => find_user(directory, name, now)?,
            None => own().ok_or(AccountError::UserMissing)?,
        };
        if found.disabled { Err(AccountError::Disabled(found.name.clone())) } else { Ok(found) }
    }

    /// Revokes a token, also if its record has not arrived: a node accepts a token by its signature alone.
    ///
    /// # Errors
    ///
    /// The token is revoked already, or it belongs to another user and has a scope that the caller lacks. A token that
    /// this node knows nothing about may have any scope.
    pub async fn revoke_token(&self, id: TokenId) -> Result<(), AccountError> {
        let revocation = AccountRecord::Revocation(self.revocation_of(id)?);
        let revoke = put(&revocation, Condition::Always, self.node.database().now())?;
        self.write(vec![revoke, delete(&AccountPath::Token(id))?]).await
    }

    fn revocation_of(&self, id: TokenId) -> Result<Revocation, AccountError> {
        let authenticator = self.node.database().authenticator();
        let now = self.node.database().now();
        let directory = authenticator.directory();
        if directory.is_revoked(&Revoked::Token(id), now) {
            return Err(AccountError::NoToken(id));
        }
        let recorded = directory.token(id, now);
        let recorded = recorded.map(|token| (token.user, token.scopes.clone()));
        let verified = || {
            let claims = authenticator.verified_claims(id)?;
            Some((claims.sub, claims.scopes))
        };
        let Some((user, scopes)) = recorded.or_else(verified) else {
            let may_revoke_any = Right::all().all(|right| self.scopes.covers(&Scope::of(right)));
            let revocation = may_revoke_any.then(|| Revocation::token(id));
            return revocation.ok_or(AccountError::UnknownToken(id));
        };
        if self.user != Some(user) {
            let holds = directory.user_by_id(user, now).map(|user| directory.scopes_of(user));
            let permits = scopes.intersection(&holds.unwrap_or(ScopeSet::EMPTY));
            may_change(&self.scopes, &permits, &ScopeSet::EMPTY)?;
        }
        Ok(Revocation::token(id))
    }

    /// Creates a signing key, which signs tokens once every member has it. With `revoke_old`, revokes all other keys,
    /// and with them all existing tokens.
    ///
    /// # Errors
    ///
    /// The caller does not have all scopes.
    pub async fn rotate_key(&self, revoke_old: bool) -> Result<(KeyId, Vec<KeyId>), AccountError> {
        if !self.scopes.covers(&Scope::everything()) {
            return Err(MissingScope(Scope::everything()).into());
        }
        let now = self.node.database().now();
        let (authenticator, seed) =
            (self.node.database().authenticator(), rand::random::<[u8; 32]>());
        let cluster_keys = authenticator.cluster_keys().ok_or(AccountError::NoKey)?;
        let kid: KeyId =
            Uuid::new_v4().simple().to_string().parse().map_err(|_name| AccountError::NoKey)?;
        // The newest key signs, so its date must be later than those of all others.
        let created_at = self.node.database().times().timestamp;
        let key = cluster_keys.seal(kid.clone(), &seed, created_at).ok_or(AccountError::NoKey)?;
        let mut writes = vec![put(&AccountRecord::SigningKey(key), Condition::Absent, now)?];
        let mut revoked = Vec::new();
        if revoke_old {
            let directory = authenticator.directory();
            revoked.extend(directory.signing_keys(now).map(|(_, key)| key.kid.clone()));
            for old in &revoked {
                let revocation = AccountRecord::Revocation(Revocation::key(old.clone()));
                writes.push(put(&revocation, Condition::Always, now)?);
            }
        }
        self.write(writes).await?;
        Ok((kid, revoked))
    }
}

/// The timestamp up to which every member is known to have all writes of this node. The first signing key comes with
/// the cluster file, so every member has it.
async fn replicated_up_to(node: &Node) -> Timestamp {
    let first = Timestamp::MIN.next();
    let Some(cluster) = node.cluster() else { return Timestamp::from_bits(u64::MAX) };
    let Some(view) = cluster.engine.status().await else { return first };
    let me = node.database().identity().node;
    let agreed =
        |id| view.peers.iter().find(|peer| peer.node == id).and_then(|peer| peer.synced_up_to);
    let others = view.members.joined().filter(|member| member.node != me);
    let least = others.map(|member| agreed(member.node).unwrap_or(first)).min();
    least.map_or(Timestamp::from_bits(u64::MAX), |least| least.max(first))
}
