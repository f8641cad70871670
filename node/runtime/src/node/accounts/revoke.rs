//! Revokes tokens, with all that descends from them.
//!
//! Each descendant gets a revocation of its own, although most name the revoked token themselves. The others are thus
//! ended too, and release 0.5, which knows no ancestors, refuses all of them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use kvs_client::{Descendant, RevokedTokens};
use kvs_core::account::{
    AccountPath, AccountRecord, Directory, Name, Revocation, Revoked, Token, may_change,
};
use kvs_core::decide::Condition;
use kvs_core::token::UnixSeconds;
use kvs_core::{Right, Scope, ScopeSet, TokenId, UnixMillis, UserId};
use uuid::Uuid;

use super::change::{delete, find_user, put};
use super::credentials::{Credential, Credentials, Kind, read_credentials};
use super::{AccountAdmin, AccountError};
use crate::node::Node;

/// The most tokens whose revocations are one batch of writes.
const REVOKED_AT_ONCE: usize = 250;
/// The token of an invitation is written before its secret, so a token of this age may still turn out to be one.
const INVITING: Duration = Duration::from_mins(1);

/// A revocation that the caller may make. Nothing has been written yet.
#[derive(Debug)]
pub struct RevocationPlan {
    pub summary: RevokedTokens,
    /// The user whose tokens all end, also those without a record.
    user: Option<UserId>,
    /// The token that was named comes first, so that its descendants end at once.
    ids: Vec<TokenId>,
}

impl AccountAdmin<'_> {
    /// Plans to revoke a token, also if its record has not arrived: a node accepts a token by its signature alone. The
    /// token of an edge takes its secret along, which lies on the same disk.
    ///
    /// # Errors
    ///
    /// The token is revoked already, or it belongs to another user, and it or a descendant has a scope that the caller lacks.
    /// A token that this node knows nothing about may have any scope.
    pub fn plan_revocation(&self, id: TokenId) -> Result<RevocationPlan, AccountError> {
        let owner = self.check_revokes(id)?;
        read_credentials(self.node.database(), |known| {
            if known.directory.is_revoked_with_descendants(id) {
                return Err(AccountError::NoToken(id));
            }
            let device = known.all().find(|one| one.id == id).and_then(|one| known.device(&one));
            let ended = known.ending_with(device.into_iter().chain([id]).collect());
            let summary = self.summarize(known, owner, &ended, &BTreeSet::from([id]))?;
            let ids = [id].into_iter().chain(ended.into_iter().filter(|other| *other != id));
            Ok(RevocationPlan { summary, user: None, ids: ids.collect() })
        })
    }

    /// Plans to revoke all tokens and secrets of a user, and all that the user has created, with whatever credentials.
    /// The user may be [deleted](deleted_user).
    ///
    /// # Errors
    ///
    /// The user has never existed, or has a scope that the caller lacks, or a descendant has.
    pub fn plan_revocation_of_user(&self, name: &Name) -> Result<RevocationPlan, AccountError> {
        let (database, now) = (self.node.database(), self.node.database().now());
        let present = find_user(&database.authenticator().directory(), name, now).cloned();
        let (user, scopes) = match present {
            Ok(user) => (user.id, self.reach_of(&user)),
            Err(unknown) => {
                deleted_user(&database.authenticator().directory(), name, now).ok_or(unknown)?
            }
        };
        if self.user != Some(user) {
            may_change(&self.scopes, &scopes, &ScopeSet::EMPTY)?;
        }
        read_credentials(database, |known| {
            let ended = ending_with_user(known, user);
            let own = known.directory.tokens(known.now).filter(|token| token.user == user);
            let own: BTreeSet<_> = own.map(|token| token.id).collect();
            let mut summary = self.summarize(known, Some(user), &ended, &own)?;
            summary.namesakes = namesakes(known, name, user);
            Ok(RevocationPlan { summary, user: Some(user), ids: ended.into_iter().collect() })
        })
    }

    pub async fn revoke(&self, plan: RevocationPlan) -> Result<RevokedTokens, AccountError> {
        if let Some(user) = plan.user {
            let now = self.node.database().now();
            let next = self.node.database().authenticator().directory().generation(user).next(now);
            let revocation = AccountRecord::Revocation(next.revocation(user));
            self.write(vec![put(&revocation, Condition::Always, now)?]).await?;
        }
        self.revoke_ids(&plan.ids).await?;
        Ok(plan.summary)
    }

    /// Revokes a token that has not leaked, as at a sign-out, and leaves what it has created. Its record stays until it
    /// expires, so that a later revocation finds these.
    pub async fn retire_token(&self, id: TokenId) -> Result<(), AccountError> {
        let (database, now) = (self.node.database(), self.node.database().now());
        if database.authenticator().directory().is_revoked(&Revoked::Token(id), now) {
            return Err(AccountError::NoToken(id));
        }
        self.check_revokes(id)?;
        let revocation = AccountRecord::Revocation(Revocation::token(id));
        self.write(vec![put(&revocation, Condition::Always, now)?]).await
    }

    /// Revokes the secrets and tokens of all devices of an edge, except for the `kept` ones.
    pub async fn end_other_devices(
        node: &Arc<Node>,
        edge: UserId,
        kept: &[TokenId],
    ) -> Result<(), AccountError> {
        let ended = read_credentials(node.database(), |known| {
            let is_new = |token: &Token| known.now.since(token.issued_at.millis()) < INVITING;
            known.ending_with(known.select(|one| {
                one.user == edge
                    && known.device(one).is_some_and(|device| !kept.contains(&device))
                    && !matches!(one.kind, Kind::Token(token) if is_new(token))
            }))
        });
        AccountAdmin::for_user(node, edge).revoke_ids(&Vec::from_iter(ended)).await
    }

    async fn revoke_ids(&self, ids: &[TokenId]) -> Result<(), AccountError> {
        for part in ids.chunks(REVOKED_AT_ONCE) {
            let mut writes = Vec::new();
            for id in part {
                let revocation = AccountRecord::Revocation(Revocation::with_descendants(*id));
                writes.push(put(&revocation, Condition::Always, self.node.database().now())?);
                writes.push(delete(&AccountPath::Token(*id))?);
            }
            self.write(writes).await?;
        }
        Ok(())
    }

    /// Returns the user of the token, if this node knows it.
    fn check_revokes(&self, id: TokenId) -> Result<Option<UserId>, AccountError> {
        let authenticator = self.node.database().authenticator();
        let now = self.node.database().now();
        let directory = authenticator.directory();
        let recorded = directory.token_record(id).map(|token| (token.user, token.scopes.clone()));
        let verified = || {
            let claims = authenticator.verified_claims(id)?;
            Some((claims.sub, claims.scopes))
        };
        let Some((user, scopes)) = recorded.or_else(verified) else {
            let may_revoke_any = Right::all().all(|right| self.scopes.covers(&Scope::of(right)));
            return may_revoke_any.then_some(None).ok_or(AccountError::UnknownToken(id));
        };
        if self.user != Some(user) {
            let holds = directory.user_by_id(user, now).map(|user| directory.scopes_of(user));
            let permits = scopes.intersection(&holds.unwrap_or(ScopeSet::EMPTY));
            may_change(&self.scopes, &permits, &ScopeSet::EMPTY)?;
        }
        Ok(Some(user))
    }

    /// Lists what ends with the `named` tokens of `owner`, and checks that the caller may end it. Everybody may end what
    /// descends from their own tokens.
    fn summarize(
        &self,
        known: Credentials<'_>,
        owner: Option<UserId>,
        ended: &BTreeSet<TokenId>,
        named: &BTreeSet<TokenId>,
    ) -> Result<RevokedTokens, AccountError> {
        let (mut descendants, mut seen) = (Vec::new(), BTreeSet::new());
        for one in known.all().filter(|one| ended.contains(&one.id) && seen.insert(one.id)) {
            let is_named = matches!(one.kind, Kind::Token(_)) && named.contains(&one.id);
            if !is_named && let Some((descendant, scopes)) = describe(known, one) {
                if self.user != owner {
                    may_change(&self.scopes, &scopes, &ScopeSet::EMPTY)?;
                }
                descendants.push(descendant);
            }
        }
        descendants.sort_by(|one, other| one.user.cmp(&other.user));
        let revoked = named.iter().copied().map(TokenId::uuid).collect();
        let issued_for = untraceable(known, ended);
        Ok(RevokedTokens { revoked, descendants, issued_for, namesakes: Vec::new() })
    }
}

/// Revokes the descendants that a revocation has missed, because they were created on a node that was cut off.
pub(super) async fn end_orphans(node: &Arc<Node>) -> Result<(), AccountError> {
    if node.database().is_read_only() || node.check_writable().is_err() {
        return Ok(());
    }
    let ended = read_credentials(node.database(), |known| {
        known.ending_with(
            known.select(|one| known.directory.has_revoked_ancestor(one.user, one.via)),
        )
    });
    AccountAdmin::for_node(node).revoke_ids(&Vec::from_iter(ended)).await
}

/// The id and the scopes of the last deleted user with this name, or else of the deleted user whose id it is. Releases before
/// 0.6 have kept only the id, so such a user may have had any scope.
fn deleted_user(directory: &Directory, name: &Name, now: UnixMillis) -> Option<(UserId, ScopeSet)> {
    let id = name.as_str().parse::<UserId>().ok();
    let matching =
        directory.deleted_users().filter(|user| user.name == *name || Some(user.id) == id);
    match matching.max_by_key(|user| user.created_at) {
        Some(user) => Some((user.id, user.scopes.clone())),
        None => id
            .filter(|id| directory.is_revoked(&Revoked::User(*id), now))
            .map(|id| (id, ScopeSet::everything())),
    }
}

/// The credentials of a user, and all that the user has created.
fn ending_with_user(known: Credentials<'_>, user: UserId) -> BTreeSet<TokenId> {
    known.ending_with(known.select(|one| {
        one.user == user
            || one.via.iter().any(|ancestor| ancestor.user == user)
            || matches!(one.kind, Kind::Token(token) if token.issued_by == user)
    }))
}

/// The other users who had this name, and have created something that still works. They may be other people, whose
/// applications must not stop for the fault of `user`.
fn namesakes(known: Credentials<'_>, name: &Name, user: UserId) -> Vec<Uuid> {
    let has_descendants = |id: &UserId| {
        let ended = ending_with_user(known, *id);
        known.all().any(|one| ended.contains(&one.id) && describe(known, one).is_some())
    };
    let others = known.directory.deleted_users().filter(|it| it.name == *name && it.id != user);
    others.map(|other| other.id).filter(has_descendants).map(UserId::uuid).collect()
}

/// A credential with its scopes. `None` if it does not work anyway, or if the secret of its device stands for it.
fn describe(known: Credentials<'_>, one: Credential<'_>) -> Option<(Descendant, ScopeSet)> {
    let Credentials { directory, now, .. } = known;
    let user = directory.user_by_id(one.user, now)?;
    if directory.is_revoked(&Revoked::Token(one.id), now)
        || known.device(&one).is_some_and(|device| device != one.id)
    {
        return None;
    }
    let (kind, scopes) = match one.kind {
        Kind::Token(_) => {
            ("token", directory.effective_scopes(directory.valid_token(one.id, now)?, now))
        }
        Kind::Edge => ("edge", directory.scopes_of(user)),
        Kind::Invitation => ("invitation", directory.scopes_of(user)),
        Kind::Enrolment => ("enrolment", directory.scopes_of(user)),
    };
    let (id, user) = (one.id.uuid(), user.name.to_string());
    Some((Descendant { kind: kind.to_owned(), user, id }, scopes))
}

/// The users of tokens that one of the `ended` may have created. Releases before 0.6 have recorded only who created a
/// token, and not with which token. Those of sign-ins, which have groups, come from no other.
fn untraceable(known: Credentials<'_>, ended: &BTreeSet<TokenId>) -> Vec<String> {
    let Credentials { directory, now, .. } = known;
    let mut since = BTreeMap::<UserId, UnixSeconds>::new();
    for token in ended.iter().filter_map(|id| directory.token_record(*id)) {
        if token.scopes.permits(Right::CreateTokens) {
            let start = since.entry(token.user).or_insert(token.issued_at);
            *start = token.issued_at.min(*start);
        }
    }
    let is_suspect = |token: &&Token| {
        token.via.is_empty()
            && token.groups.is_none()
            && since.get(&token.issued_by).is_some_and(|start| *start <= token.issued_at)
            && !ended.contains(&token.id)
    };
    let suspects = directory.tokens(now).filter(is_suspect);
    let users = suspects.filter_map(|token| directory.user_by_id(token.user, now));
    users.map(|user| user.name.to_string()).collect::<BTreeSet<_>>().into_iter().collect()
}
