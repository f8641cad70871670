//! Creates and revokes tokens and the keys that sign them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use kvs_client::RevokedTokens;
use kvs_core::account::{
    AccountPath, AccountRecord, Directory, KeyId, MissingScope, Name, Revocation, Revoked,
    SigningKey, Token, User, may_change,
};
use kvs_core::decide::Condition;
use kvs_core::token::{Claims, LASTING, Lifetimes, UnixSeconds, is_lasting};
use kvs_core::{GroupId, Right, Scope, ScopeSet, Timestamp, TokenId, UnixMillis, UserId};
use kvs_storage::writer::Write;
use uuid::Uuid;

use super::change::{delete, find_user, put};
use super::{AccountAdmin, AccountError};
use crate::auth::ISSUER;
use crate::node::Node;

/// The most tokens whose revocations are one batch of writes.
const REVOKED_AT_ONCE: usize = 250;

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

    /// Creates a token that lasts until it is revoked. The route must have checked that the caller may do so.
    pub async fn create_lasting_token(
        &self,
        user: Option<Name>,
        scopes: ScopeSet,
    ) -> Result<CreatedToken, AccountError> {
        let new = NewToken { user, scopes: Some(scopes), ttl: None };
        self.create_token_within(new, Lifetimes { default: LASTING, max: LASTING }).await
    }

    pub(super) async fn create_token_within(
        &self,
        new: NewToken,
        lifetimes: Lifetimes,
    ) -> Result<CreatedToken, AccountError> {
        self.issue_token(new, lifetimes, None).await
    }

    /// Creates the token of `kvs login`, for a user who has signed in at an issuer that names these groups.
    pub async fn login_token(
        node: &Arc<Node>,
        user: UserId,
        groups: Vec<GroupId>,
    ) -> Result<CreatedToken, AccountError> {
        let settings = node.database().settings();
        let (default, max) = (settings.login_ttl.into(), settings.token_max_ttl.into());
        let new = NewToken { scopes: Some(ScopeSet::everything()), ..NewToken::default() };
        let admin = AccountAdmin::for_user(node, user);
        admin.issue_token(new, Lifetimes { default, max }, Some(groups)).await
    }

    async fn issue_token(
        &self,
        new: NewToken,
        lifetimes: Lifetimes,
        groups: Option<Vec<GroupId>>,
    ) -> Result<CreatedToken, AccountError> {
        let replicated = replicated_up_to(self.node).await;
        let (created, write) = self.prepare_token(new, lifetimes, groups, replicated)?;
        self.write(vec![write]).await?;
        Ok(created)
    }

    fn prepare_token(
        &self,
        new: NewToken,
        lifetimes: Lifetimes,
        groups: Option<Vec<GroupId>>,
        replicated: Timestamp,
    ) -> Result<(CreatedToken, Write), AccountError> {
        let authenticator = self.node.database().authenticator();
        let now = self.node.database().now();
        let cluster_keys = authenticator.cluster_keys().ok_or(AccountError::NoKey)?;
        let directory = authenticator.directory();
        // A request that began before its token was revoked must not leave a successor.
        if let Some((caller, token)) = self.user.zip(self.token)
            && directory.is_token_revoked(caller, token, now)
        {
            return Err(AccountError::NoToken(token));
        }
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
            id: directory.generation(user.id).token_id(Uuid::new_v4()),
            user: user.id,
            issued_by: self.user.unwrap_or(user.id),
            scopes: scopes.clone(),
            kid: key.kid.clone(),
            issued_at: iat,
            expires_at: exp,
            groups: groups.clone(),
            last_used: None,
        };
        // A start from a clock that was ahead would invalidate the token once that clock is corrected.
        let iat = if is_lasting(iat, exp) { UnixSeconds(0) } else { iat };
        let (iss, aud) = (ISSUER.to_owned(), cluster_keys.cluster.to_string());
        let claims = Claims { iss, aud, sub: user.id, scopes, iat, exp, jti: record.id, groups };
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
        self.check_revokes(id)?;
        self.revoke_ids(&[id]).await
    }

    /// Revokes all tokens of a user, also those without a record here.
    ///
    /// # Errors
    ///
    /// The user does not exist, or has a scope that the caller lacks.
    pub async fn revoke_tokens_of(&self, name: &Name) -> Result<RevokedTokens, AccountError> {
        let (authenticator, now) =
            (self.node.database().authenticator(), self.node.database().now());
        let user = find_user(&authenticator.directory(), name, now)?.clone();
        if self.user != Some(user.id) {
            may_change(&self.scopes, &self.reach_of(&user), &ScopeSet::EMPTY)?;
        }
        let next = authenticator.directory().generation(user.id).next(now);
        let revocation = AccountRecord::Revocation(next.revocation(user.id));
        self.write(vec![put(&revocation, Condition::Always, now)?]).await?;
        let (ids, issued_for) = {
            let directory = authenticator.directory();
            let ids = directory.token_records(user.id).map(|token| token.id);
            let ids = ids.filter(|id| directory.is_token_revoked(user.id, *id, now));
            let issued_for = directory
                .tokens(now)
                .filter(|token| token.issued_by == user.id && token.user != user.id)
                .filter_map(|token| Some(directory.user_by_id(token.user, now)?.name.to_string()));
            (ids.collect::<Vec<_>>(), issued_for.collect::<BTreeSet<_>>())
        };
        // This deletes their records, and also ends a token whose generation has not arrived here.
        for part in ids.chunks(REVOKED_AT_ONCE) {
            self.revoke_ids(part).await?;
        }
        let revoked = ids.into_iter().map(TokenId::uuid).collect();
        Ok(RevokedTokens { revoked, issued_for: issued_for.into_iter().collect() })
    }

    async fn revoke_ids(&self, ids: &[TokenId]) -> Result<(), AccountError> {
        let mut writes = Vec::new();
        for id in ids {
            let revocation = AccountRecord::Revocation(Revocation::token(*id));
            writes.push(put(&revocation, Condition::Always, self.node.database().now())?);
            writes.push(delete(&AccountPath::Token(*id))?);
        }
        self.write(writes).await
    }

    fn check_revokes(&self, id: TokenId) -> Result<(), AccountError> {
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
            return may_revoke_any.then_some(()).ok_or(AccountError::UnknownToken(id));
        };
        if self.user != Some(user) {
            let holds = directory.user_by_id(user, now).map(|user| directory.scopes_of(user));
            let permits = scopes.intersection(&holds.unwrap_or(ScopeSet::EMPTY));
            may_change(&self.scopes, &permits, &ScopeSet::EMPTY)?;
        }
        Ok(())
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
