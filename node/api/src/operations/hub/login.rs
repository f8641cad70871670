//! Gives an edge a token for its secret. A fleet thus outlasts signing keys that were revoked, or lost in a restore.
//!
//! Two secrets of an edge are valid: that of its newest invitation, and the one that it has reported to use. Every token
//! that an edge gets descends from its secret, and so ends with it.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use kvs_core::account::{Ancestor, Name, Revoked};
use kvs_core::{TokenId, UserId};
use kvs_edge::invitation::hash_secret;
use kvs_edge::message::{LoggedIn, Login};
use kvs_runtime::node::accounts::{AccountAdmin, CreatedToken, EDGE_TOKEN_LIFETIME};

use super::enrolment;
use super::terms::{self, invalid, known};
use crate::operations::write::check_writable;
use crate::operations::{Context, Error};

const REUSE_FOR: Duration = Duration::from_hours(10 * 24);

/// The last token that this node has created for each secret. Every node keeps the record of a token for a year, so an
/// edge that logs in or renews again and again gets the same one.
#[derive(Debug, Default)]
pub(crate) struct Logins(Mutex<HashMap<TokenId, CreatedToken>>);

impl Logins {
    pub(super) async fn token(
        &self,
        context: &Context,
        name: Name,
        secret: Ancestor,
    ) -> Result<String, Error> {
        let (database, tokens) =
            (context.database(), || self.0.lock().unwrap_or_else(PoisonError::into_inner));
        let is_usable = |last: &&CreatedToken| {
            database.now().since(last.record.issued_at.millis()) < REUSE_FOR
                && database.authenticator().authenticate(&last.token, database.now()).is_ok()
        };
        if let Some(last) = tokens().get(&secret.token).filter(is_usable) {
            return Ok(last.token.clone());
        }
        let created = AccountAdmin::edge_token(&context.node, name, vec![secret]).await?;
        let token = created.token.clone();
        // This caches it, so that the refused tokens of other edges at the same address do not hold it up.
        let _ = database.authenticator().authenticate(&token, database.now());
        tokens().insert(secret.token, created);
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
    let find = || find_secret(context, terms::user(context, &name)?.id, hash.as_deref()?);
    if find().is_none()
        && let Some(file) = &login.enrolment
    {
        enrolment::enrol(context, file, &name, hash.as_deref()).await?;
        if hash.is_none() {
            return Ok(LoggedIn { token: None });
        }
    }
    let Some((secret, true)) = find() else {
        let refused =
            "this secret is of no edge, or has expired or was revoked; invite the edge again";
        return Err(Error::NotGranted(refused.to_owned()));
    };
    Ok(LoggedIn { token: Some(logins.token(context, name, secret).await?) })
}

/// The secret with this hash, and whether it is valid. It expires as a token does, counted from the edge's last report if the
/// edge uses it.
fn find_secret(context: &Context, user: UserId, hash: &str) -> Option<(Ancestor, bool)> {
    let (secret, reported) = known(context, |known| {
        let reports = known.reports.get(&user).into_iter().flat_map(|all| all.values());
        let last_report = reports.map(|last| last.at).max().unwrap_or_default();
        let in_use = known.secrets.get(&user).map(|secret| (secret, Some(last_report)));
        let newest = known.terms.get(&user)?.secrets.last().map(|secret| (secret, None));
        let (secret, reported) =
            in_use.into_iter().chain(newest).find(|(at, _)| at.hash == hash)?;
        Some((secret.clone(), reported))
    })?;
    let (directory, now) =
        (context.database().authenticator().directory(), context.database().now());
    let id = secret.id(user);
    // No list of edges shows an unused invitation, so it must not outlast the revocation of all tokens.
    let has_lost_key = reported.is_none()
        && directory
            .token_record(id)
            .is_some_and(|token| directory.is_revoked(&Revoked::Key(token.kid.clone()), now));
    let is_valid = !has_lost_key
        && !secret.is_revoked(user, &directory, now)
        && now.since(secret.created.max(reported.unwrap_or_default())) < EDGE_TOKEN_LIFETIME;
    Some((Ancestor { user, token: id }, is_valid))
}
