//! The users and tokens of edges.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::account::{AccountRecord, Ancestor, GroupMembership, Name, User, may_change};
use kvs_core::decide::Condition;
use kvs_core::token::{Lifetimes, UnixSeconds};
use kvs_core::{Right, Scope, ScopeSet, TokenId, UserId};
use kvs_storage::caller::AuthenticatedUser;

use super::change::{UserChange, put};
use super::{AccountAdmin, AccountError, CreatedToken, NewToken};
use crate::node::Node;

/// Whatever `token_max_ttl` says, since an edge may be offline for months.
pub const TOKEN_LIFETIME: Duration = Duration::from_hours(365 * 24);
/// Every node keeps the record of each token in memory until it expires, so renewals are rare.
const RENEW_AFTER: Duration = Duration::from_hours(30 * 24);

impl AccountAdmin<'_> {
    /// Checks that the caller may give an edge these scopes. It must hold those of an `existing` one too, since it could
    /// send that edge and its token to any address.
    pub fn check_manages_edge(
        &self,
        existing: Option<&User>,
        scopes: &ScopeSet,
    ) -> Result<(), AccountError> {
        // An edge writes its prefixes whatever their modes say.
        let rights = [Right::UpdateUsers, Right::CreateTokens, Right::UpdateResources];
        may_change(&self.scopes, scopes, &rights.map(Scope::of).into_iter().collect())?;
        let held = existing.map(|user| self.reach_of(user));
        Ok(may_change(&self.scopes, &held.unwrap_or(ScopeSet::EMPTY), &ScopeSet::EMPTY)?)
    }

    /// Creates the user of an edge, or replaces its scopes.
    pub async fn invite_edge(&self, name: Name, scopes: ScopeSet) -> Result<User, AccountError> {
        self.check_manages_edge(None, &scopes)?;
        let database = self.node.database();
        let existing = database.authenticator().directory().user(&name, database.now()).cloned();
        match existing {
            Some(user) if user.disabled => Err(AccountError::Disabled(name)),
            // Equal scopes are those of an invitation that was interrupted.
            Some(user) if database.edges().is_edge(user.id) || user.scopes == scopes => {
                self.update_user(&name, UserChange { scopes: Some(scopes), disabled: None }).await
            }
            _ => self.create_user(name, scopes).await,
        }
    }

    /// Creates the user of a device, in the groups of its enrolment. The creator of that had these scopes.
    pub async fn enrol_edge(
        node: &Arc<Node>,
        enrolment: UserId,
        id: UserId,
        name: Name,
        scopes: ScopeSet,
    ) -> Result<(), AccountError> {
        let created_at = node.database().now();
        let user = User { id, name: name.clone(), scopes, disabled: false, created_at };
        let join = |group| {
            put(
                &AccountRecord::Membership(GroupMembership { group, user: id }),
                Condition::Always,
                created_at,
            )
        };
        let memberships: Vec<_> = node
            .database()
            .authenticator()
            .directory()
            .groups_of(enrolment)
            .map(|group| join(group.id))
            .collect::<Result<_, _>>()?;
        // They come first, so that no copy of the device lacks the keys of its groups. They count only with their user.
        if !memberships.is_empty() {
            AccountAdmin::for_node(node).write(memberships).await?;
        }
        AccountAdmin::for_node(node).create(AccountRecord::User(user), "user", name).await
    }

    /// Creates a token for an edge. `via` are the ancestors of its invitation, or the secret that it comes from.
    pub async fn edge_token(
        node: &Arc<Node>,
        name: Name,
        via: Vec<Ancestor>,
    ) -> Result<CreatedToken, AccountError> {
        let new = NewToken { user: Some(name), scopes: Some(token_scopes()), ttl: None };
        let lifetimes = Lifetimes { default: TOKEN_LIFETIME, max: TOKEN_LIFETIME };
        AccountAdmin::for_node(node).issue_token(new, lifetimes, None, via).await
    }
}

pub fn is_renewal_due(node: &Node, edge: &AuthenticatedUser) -> bool {
    let now = node.database().times();
    // A token with a date that is taken back would lock the edge out.
    has_edge_token(edge)
        && now.doubted_step().is_zero()
        && now.time.since(edge.claims.iat.millis()) >= RENEW_AFTER
}

/// Other tokens of an edge's user must not become longer or wider.
pub fn has_edge_token(edge: &AuthenticatedUser) -> bool {
    let claims = &edge.claims;
    edge.external.is_none() && is_edge_token(claims.iat, claims.exp, &claims.scopes)
}

pub(super) fn is_edge_token(start: UnixSeconds, end: UnixSeconds, scopes: &ScopeSet) -> bool {
    end.millis().since(start.millis()) == TOKEN_LIFETIME && *scopes == token_scopes()
}

/// The id that all credentials of one device share, given one of its tokens: that of its invitation or enrolment.
pub fn device_of(edge: UserId, token: TokenId, via: &[Ancestor]) -> TokenId {
    via.last().filter(|parent| parent.user == edge).map_or(token, |secret| secret.token)
}

/// The scopes of the user limit these. Without prefixes, the token is short, and every request has it.
fn token_scopes() -> ScopeSet {
    [Right::Read, Right::Write, Right::Delete].map(Scope::of).into_iter().collect()
}
