//! The users and tokens of edges.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::account::{Name, may_change};
use kvs_core::token::Lifetimes;
use kvs_core::{Right, Scope, ScopeSet};
use kvs_edge::invitation::Grant;

use super::change::UserChange;
use super::{AccountAdmin, AccountError, NewToken};
use crate::database::edges::EdgeRecord;
use crate::node::Node;
use crate::storage::caller::AuthenticatedUser;

/// Whatever `token_max_ttl` says, since an edge may be offline for months.
const TOKEN_LIFETIME: Duration = Duration::from_hours(365 * 24);
/// Every node keeps the record of each token in memory until it expires, so renewals are rare.
const RENEW_AFTER: Duration = Duration::from_hours(30 * 24);

impl AccountAdmin<'_> {
    /// Creates the user of an edge or replaces its grant, and returns a token. `scopes` are those of the grant.
    pub async fn invite_edge(
        &self,
        name: Name,
        grant: Grant,
        scopes: ScopeSet,
    ) -> Result<String, AccountError> {
        // An edge writes its prefixes whatever their modes say.
        let rights = [Right::UpdateUsers, Right::CreateTokens, Right::UpdateResources];
        may_change(&self.scopes, &scopes, &rights.map(Scope::of).into_iter().collect())?;
        let database = self.node.database();
        let existing = database.authenticator().directory().user(&name, database.now()).cloned();
        let user = match existing {
            Some(user) if user.disabled => return Err(AccountError::Disabled(name)),
            // Equal scopes are those of an invitation that was interrupted.
            Some(user) if database.edges().is_edge(user.id) || user.scopes == scopes => {
                self.update_user(&name, UserChange { scopes: Some(scopes), disabled: None }).await?
            }
            _ => self.create_user(name.clone(), scopes).await?,
        };
        self.write(vec![EdgeRecord::Grant(user.id, grant).to_write()?]).await?;
        AccountAdmin::for_node(self.node).edge_token(name).await
    }

    /// A new token for an edge whose present one is due.
    pub async fn renew_edge_token(
        node: &Arc<Node>,
        edge: &AuthenticatedUser,
    ) -> Result<Option<String>, AccountError> {
        let (issued, expires) = (edge.claims.iat.millis(), edge.claims.exp.millis());
        // Other tokens of this user must not become longer or wider.
        let is_of_edge = edge.external.is_none()
            && expires.since(issued) == TOKEN_LIFETIME
            && edge.claims.scopes == token_scopes();
        // A token with a date that is taken back would lock the edge out.
        let now = node.database().times();
        if !is_of_edge || !now.doubted_step().is_zero() || now.time.since(issued) < RENEW_AFTER {
            return Ok(None);
        }
        AccountAdmin::for_node(node).edge_token(edge.name.clone()).await.map(Some)
    }

    async fn edge_token(&self, name: Name) -> Result<String, AccountError> {
        let new = NewToken { user: Some(name), scopes: Some(token_scopes()), ttl: None };
        let lifetimes = Lifetimes { default: TOKEN_LIFETIME, max: TOKEN_LIFETIME };
        Ok(self.create_token_within(new, lifetimes).await?.token)
    }
}

/// The scopes of the user limit these. Without prefixes, the token is short, and every request has it.
fn token_scopes() -> ScopeSet {
    [Right::Read, Right::Write, Right::Delete].map(Scope::of).into_iter().collect()
}
