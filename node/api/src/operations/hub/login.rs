//! Gives an edge a token for its secret. A fleet thus outlasts signing keys that were revoked, or lost in a restore.
//!
//! Two secrets of an edge are valid: that of its newest invitation, and the one that it has reported to use.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use kvs_core::account::{Name, User};
use kvs_edge::invitation::hash_secret;
use kvs_edge::message::{LoggedIn, Login};
use kvs_runtime::database::edges::EdgeRecord;
use kvs_runtime::database::edges::terms::Secret;
use kvs_runtime::node::accounts::{
    AccountAdmin, CreatedToken, EDGE_TOKEN_LIFETIME, has_edge_token,
};

use super::terms::{self, invalid, known};
use super::{InvitedCaller, enrolment};
use crate::operations::write::check_writable;
use crate::operations::{Context, Error};

const REUSE_FOR: Duration = Duration::from_hours(10 * 24);

/// The token of each edge's last login at this node. Every node keeps the record of a token for a year, so an edge that
/// logs in again and again gets the same one.
#[derive(Debug, Default)]
pub(crate) struct Logins(Mutex<HashMap<Name, CreatedToken>>);

impl Logins {
    async fn token(&self, context: &Context, name: Name) -> Result<String, Error> {
        let (database, tokens) =
            (context.database(), || self.0.lock().unwrap_or_else(PoisonError::into_inner));
        let is_usable = |last: &&CreatedToken| {
            database.now().since(last.record.issued_at.millis()) < REUSE_FOR
                && database.authenticator().authenticate(&last.token, database.now()).is_ok()
        };
        if let Some(last) = tokens().get(&name).filter(is_usable) {
            return Ok(last.token.clone());
        }
        let created = AccountAdmin::edge_token(&context.node, name.clone()).await?;
        let token = created.token.clone();
        // This caches it, so that the refused tokens of other edges at the same address do not hold it up.
        let _ = database.authenticator().authenticate(&token, database.now());
        tokens().insert(name, created);
        Ok(token)
    }
}

pub(crate) async fn log_in(
    context: &Context,
    login: Login,
    logins: &Logins,
) -> Result<LoggedIn, Error> {
    if !context.node.is_synced() {
        return Err(Error::Syncing);
    }
    check_writable(&context.node)?;
    let name: Name = login.name.parse().map_err(|error| invalid(format!("name: {error}")))?;
    let hash = login.secret.as_deref().map(hash_secret);
    let claimed = terms::user(context, &name).zip(hash.as_deref());
    if claimed.and_then(|(user, hash)| is_valid(context, &user, hash)) != Some(true) {
        let refused = "this secret is of no edge, or no longer valid; invite the edge again";
        let file = login.enrolment.ok_or_else(|| Error::NotGranted(refused.to_owned()))?;
        enrolment::enrol(context, &file, &name, hash.as_deref()).await?;
    }
    if hash.is_none() {
        return Ok(LoggedIn { token: None });
    }
    Ok(LoggedIn { token: Some(logins.token(context, name).await?) })
}

/// A secret expires as a token does, counted from the edge's last report if the edge uses it.
fn is_valid(context: &Context, user: &User, hash: &str) -> Option<bool> {
    let (secret, last_used) = known(context, |known| {
        let reports = known.reports.get(&user.id).into_iter().flat_map(|all| all.values());
        let in_use = known.secrets.get(&user.id).zip(Some(reports.map(|last| last.at).max()));
        let newest = known.terms.get(&user.id)?.secrets.last().zip(Some(None));
        let (secret, reported) =
            in_use.into_iter().chain(newest).find(|(at, _)| at.hash == hash)?;
        Some((secret.clone(), secret.created.max(reported.unwrap_or_default())))
    })?;
    let (directory, now) =
        (context.database().authenticator().directory(), context.database().now());
    let is_revoked = secret.token.is_some_and(|id| directory.is_token_revoked(user.id, id, now));
    Some(!is_revoked && now.since(last_used) < EDGE_TOKEN_LIFETIME)
}

/// Notes the secret that an edge uses. Only that of a later invitation replaces the first, so a stolen token does not become
/// a secret. If release 0.2 has written the invitation, the edge has derived its secret, and the token identifies it.
pub(super) fn register(edge: &InvitedCaller<'_>, hash: &str) -> Option<EdgeRecord> {
    let caller = edge.context.caller.authenticated().filter(|user| has_edge_token(user))?;
    let in_use = known(edge.context, |known| known.secrets.get(&edge.user).cloned());
    let (token, created) = (Some(caller.claims.jti), edge.context.database().now());
    let is_in_use =
        |secret: &Secret| in_use.as_ref().is_some_and(|used| used.token == secret.token);
    let later = edge.terms.secrets.rsplit(is_in_use).next()?;
    let issued = later.iter().find(|secret| secret.hash == hash || secret.token == token);
    let token = issued.map(|secret| secret.token).or(in_use.is_none().then_some(token))?;
    let secret = Secret { hash: hash.to_owned(), token, created };
    Some(EdgeRecord::Secret(edge.user, secret))
}
