//! Writes the last use of a token into its record, about once a day.
//!
//! A revocation is a record of its own that nothing deletes, so a write that crosses one does not undo it.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::UnixMillis;
use kvs_core::account::{AccountRecord, Directory, Token};
use kvs_core::decide::Condition;
use kvs_core::token::{LASTING, UnixSeconds};
use kvs_storage::caller::AuthenticatedUser;

use super::change::put;
use super::{AccountAdmin, AccountError};
use crate::auth::apart;
use crate::node::Node;

const PRECISION: Duration = Duration::from_hours(24);

pub(super) async fn record_uses(node: &Arc<Node>) {
    loop {
        let uses = node.database().authenticator().recent_uses.next().await;
        if let Err(error) = record(node, uses).await {
            tracing::warn!(%error, "cannot record the last use of tokens");
        }
    }
}

async fn record(node: &Arc<Node>, mut uses: Vec<AuthenticatedUser>) -> Result<(), AccountError> {
    let database = node.database();
    if database.is_read_only() || node.check_writable().is_err() {
        return Ok(());
    }
    // The reports of an edge show when it was last seen, and a fleet would fill the audit log.
    uses.retain(|user| !database.edges().is_edge(user.claims.sub));
    let now = database.now();
    let authenticator = database.authenticator();
    let records = uses.iter().filter_map(|user| due_record(&authenticator.directory(), user, now));
    let writes = records.map(|token| {
        let used = Token { last_used: Some(UnixSeconds::of(now)), ..token };
        put(&AccountRecord::Token(used), Condition::Always, now)
    });
    let writes = writes.collect::<Result<Vec<_>, _>>()?;
    if writes.is_empty() { Ok(()) } else { AccountAdmin::for_node(node).write(writes).await }
}

/// `None` if the record is up to date, or the token has ended since its use.
fn due_record(directory: &Directory, user: &AuthenticatedUser, now: UnixMillis) -> Option<Token> {
    let claims = &user.claims;
    let record = directory.token(claims.jti, now);
    let recorded = record.and_then(|token| token.last_used);
    let is_due = recorded.is_none_or(|at| apart(at.millis(), now) >= PRECISION);
    let is_valid = now < claims.exp.millis() && directory.rights(&user.kid, claims, now).is_ok();
    (is_due && is_valid).then(|| record.cloned().unwrap_or_else(|| recreated(user)))
}

/// A restore loses the records of later tokens, which keep working.
fn recreated(AuthenticatedUser { claims, kid, .. }: &AuthenticatedUser) -> Token {
    Token {
        id: claims.jti,
        user: claims.sub,
        issued_by: claims.sub,
        scopes: claims.scopes.clone(),
        kid: kid.clone(),
        // The claims of a lasting token have no start.
        issued_at: claims.iat.max(UnixSeconds(claims.exp.0.saturating_sub(LASTING.as_secs()))),
        expires_at: claims.exp,
        groups: claims.groups.clone(),
        via: claims.via.clone(),
        last_used: None,
    }
}
