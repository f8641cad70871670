//! Creates tokens, and the keys that sign them.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::account::{
    AccountRecord, Ancestor, Directory, KeyId, MissingScope, Name, Revocation, SigningKey, Token,
    User, ancestors_of_child, may_change,
};
use kvs_core::decide::Condition;
use kvs_core::token::{Claims, LASTING, Lifetimes, UnixSeconds, is_lasting};
use kvs_core::{GroupId, Right, Scope, ScopeSet, Timestamp, UnixMillis, UserId};
use kvs_storage::writer::Write;
use uuid::Uuid;

use super::change::{find_user, put};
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
        let lifetimes = *self.node.database().authenticator().lifetimes();
        self.issue_token(new, lifetimes, None, self.ancestors()?).await
    }

    /// Creates a token that lasts until it is revoked. The route must have checked that the caller may do so.
    pub async fn create_lasting_token(
        &self,
        user: Option<Name>,
        scopes: ScopeSet,
    ) -> Result<CreatedToken, AccountError> {
        let new = NewToken { user, scopes: Some(scopes), ttl: None };
        let lifetimes = Lifetimes { default: LASTING, max: LASTING };
        self.issue_token(new, lifetimes, None, self.ancestors()?).await
    }

    /// The ancestors of the credentials that this caller creates. What the admin socket creates has none.
    pub fn ancestors(&self) -> Result<Vec<Ancestor>, AccountError> {
        let Some(user) = self.user else { return Ok(Vec::new()) };
        let directory = self.node.database().authenticator().directory();
        // An external identity has no token here. This id ends with all tokens of its user.
        let token =
            self.token.unwrap_or_else(|| directory.generation(user).token_id(Uuid::new_v4()));
        let expiry = |id| directory.token_record(id).map(|record| record.expires_at);
        Ok(ancestors_of_child(&self.via, Ancestor { user, token }, expiry)?)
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
        admin.issue_token(new, Lifetimes { default, max }, Some(groups), Vec::new()).await
    }

    /// Signs a token in place of a token of an issuer that lacks claims. Like that one, it has no record, so a node that
    /// refuses writes can issue it.
    pub async fn stand_in_token(
        node: &Arc<Node>,
        user: UserId,
        groups: Vec<GroupId>,
        ttl: Duration,
    ) -> Result<String, AccountError> {
        let lifetimes = Lifetimes { default: ttl, ..*node.database().authenticator().lifetimes() };
        let new = NewToken { scopes: Some(ScopeSet::everything()), ..NewToken::default() };
        let (admin, replicated) =
            (AccountAdmin::for_user(node, user), replicated_up_to(node).await);
        let (created, _record) =
            admin.prepare_token(new, lifetimes, Some(groups), Vec::new(), replicated)?;
        Ok(created.token)
    }

    pub(super) async fn issue_token(
        &self,
        new: NewToken,
        lifetimes: Lifetimes,
        groups: Option<Vec<GroupId>>,
        via: Vec<Ancestor>,
    ) -> Result<CreatedToken, AccountError> {
        let replicated = replicated_up_to(self.node).await;
        let (created, write) = self.prepare_token(new, lifetimes, groups, via, replicated)?;
        self.write(vec![write]).await?;
        Ok(created)
    }

    fn prepare_token(
        &self,
        new: NewToken,
        lifetimes: Lifetimes,
        groups: Option<Vec<GroupId>>,
        via: Vec<Ancestor>,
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
            issued_by: self.user.unwrap_or(UserId::new(Uuid::nil())),
            scopes: scopes.clone(),
            kid: key.kid.clone(),
            issued_at: iat,
            expires_at: exp,
            groups: groups.clone(),
            via: via.clone(),
            last_used: None,
        };
        // A start from a clock that was ahead would invalidate the token once that clock is corrected.
        let iat = if is_lasting(iat, exp) { UnixSeconds(0) } else { iat };
        let (iss, aud) = (ISSUER.to_owned(), cluster_keys.cluster.to_string());
        let claims =
            Claims { iss, aud, sub: user.id, scopes, iat, exp, jti: record.id, groups, via };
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
