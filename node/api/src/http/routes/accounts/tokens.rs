//! `/api/tokens`, and `/api/keys`, which sign them.

use std::collections::BTreeMap;

use http::StatusCode;
use kvs_client::{
    CreatedToken, KeyRotation, NewToken as NewTokenBody, Page, RevokedTokens, RotateKeys,
    Token as TokenView, TokenKey,
};
use kvs_core::account::{Directory, Token};
use kvs_core::token::is_lasting;
use kvs_core::{TokenId, UnixMillis, UserId};
use kvs_runtime::node::accounts::{AccountError, NewToken, find_user};

use super::{PageQuery, admin, existing_name, parse_scopes};
use crate::http::handler::response::{json, json_with_status, no_content};
use crate::http::handler::{acks, json_body, ttl};
use crate::http::openapi::describe::{Description, response_with, switch, text};
use crate::http::{Call, HandlerResult, Problem};
use crate::operations::{Error, lasting};

const DESCENDANTS: &str = "The descendants of a token are the tokens, invitations and enrolment files that were \
                           created with it, the edges that have joined with these, and their descendants.";
const DRY_RUN: &str = "Only return what would be revoked.";

/// `GET /api/tokens`.
pub(crate) async fn list(mut call: Call) -> HandlerResult {
    let page = PageQuery::take(&mut call.query)?;
    let user = call.query.take("user").map(|text| existing_name("user", &text)).transpose()?;
    call.query.finish()?;
    let now = call.database().now();
    let directory = call.database().authenticator().directory();
    let user = user.map(|name| find_user(&directory, &name, now)).transpose()?;
    let selected =
        directory.tokens(now).filter(|token| user.is_none_or(|user| token.user == user.id));
    json(&page.select(selected.map(|token| (token.id.to_string(), view(&directory, token, now)))))
}

pub(crate) fn describe_list(operation: Description) -> Description {
    operation
        .paged()
        .summary("Lists valid tokens, without the tokens themselves")
        .query("user", text(), "Return only the tokens of this user.")
        .answers::<Page<TokenView>>(200, "The tokens.")
        .refuses(&[404])
}

/// `POST /api/tokens`.
pub(crate) async fn create(mut call: Call) -> HandlerResult {
    let acks = acks::of_parameter(&mut call).await?;
    let NewTokenBody { user, scopes, ttl } = json_body::read(&call)?;
    let is_lasting = ttl.as_deref() == Some("never");
    let ttl = ttl.filter(|_| !is_lasting).map(|text| ttl::parse(&text)).transpose();
    let new = NewToken {
        user: user.map(|text| existing_name("user", &text)).transpose()?,
        scopes: scopes.map(|texts| parse_scopes(&texts)).transpose()?,
        ttl: ttl.map_err(|reason| Error::Content(format!("ttl: {reason}")))?,
    };
    let created = if is_lasting {
        let scopes = lasting::check(&call.caller, call.database().settings(), new.scopes)?;
        admin(&call).create_lasting_token(new.user, scopes).await?
    } else {
        check_inherits_scopes(&call, &new)?;
        admin(&call).create_token(new).await?
    };
    let about =
        view(&call.database().authenticator().directory(), &created.record, call.database().now());
    let response =
        json_with_status(StatusCode::CREATED, &CreatedToken { token: created.token, about })?;
    Ok(acks::wait(&call, acks, response).await)
}

/// Refuses a caller's own token whose default scopes would be none, so that no later grant could make it work. Only the
/// groups of an issuer let such a caller create tokens.
fn check_inherits_scopes(call: &Call, new: &NewToken) -> Result<(), Error> {
    let Some(caller) = call.caller.authenticated() else { return Ok(()) };
    let directory = call.database().authenticator().directory();
    let is_own = new.user.as_ref().is_none_or(|name| *name == caller.name);
    let inherits = |user| !directory.scopes_of(user).intersection(&caller.rights.scopes).is_empty();
    let user = directory.user_by_id(caller.rights.user, call.database().now());
    if !is_own || new.scopes.is_some() || user.is_none_or(inherits) {
        return Ok(());
    }
    Err(Error::Content(format!(
        "this token could do nothing, because {} has scopes only through the groups of an identity \
         provider; use `kvs login`, or add the user to a group with `kvs group add`",
        caller.name
    )))
}

pub(crate) fn describe_create(operation: Description) -> Description {
    acks::describe_without_default(operation)
        .summary("Creates a token")
        .takes_json::<NewTokenBody>()
        .answers::<CreatedToken>(201, "The created token. It cannot be read again.")
        .refuses(&[404, 422])
}

/// `GET /api/tokens/{token}`.
pub(crate) async fn read(call: Call, id: String) -> HandlerResult {
    call.query.finish()?;
    let id = parse_id(&id)?;
    let now = call.database().now();
    let directory = call.database().authenticator().directory();
    let token = directory.valid_token(id, now).ok_or(AccountError::NoToken(id))?;
    json(&view(&directory, token, now))
}

pub(crate) fn describe_read(operation: Description) -> Description {
    operation
        .summary("Reads the user, scopes and lifetime of a token")
        .answers::<TokenView>(200, "The token.")
}

/// `DELETE /api/tokens/{token}`.
pub(crate) async fn revoke(mut call: Call, id: String) -> HandlerResult {
    let is_dry_run = call.query.take_switch("dry_run")?;
    let keeps_descendants = call.query.take_switch("keep_descendants")?;
    let acks = acks::of_parameter(&mut call).await?;
    let (admin, id) = (admin(&call), parse_id(&id)?);
    match (is_dry_run, keeps_descendants) {
        (true, true) => {
            return Err(Problem::query("dry_run", "cannot be used with keep_descendants"));
        }
        (true, false) => return json(&admin.plan_revocation(id)?.summary),
        (false, true) => admin.retire_token(id).await?,
        (false, false) => drop(admin.revoke(admin.plan_revocation(id)?).await?),
    }
    Ok(acks::wait(&call, acks, no_content()).await)
}

pub(crate) fn describe_revoke(operation: Description) -> Description {
    let revoked = "The token was revoked. This node refuses it at once, other nodes as soon as \
                   they receive the revocation. For a caller with all scopes, the node need not \
                   know the token.";
    acks::describe_without_default(operation)
        .summary("Revokes a token, and all that descends from it")
        .details(DESCENDANTS)
        .query("dry_run", switch(), DRY_RUN)
        .query("keep_descendants", switch(), "Revoke only the token itself, which has not leaked.")
        .answers::<RevokedTokens>(200, "With `dry_run`: what would be revoked.")
        .answers_with(204, response_with(revoked, &[]))
}

/// `DELETE /api/users/{name}/tokens`.
pub(crate) async fn revoke_all(mut call: Call, name: String) -> HandlerResult {
    let is_dry_run = call.query.take_switch("dry_run")?;
    let acks = acks::of_parameter(&mut call).await?;
    let admin = admin(&call);
    let plan = admin.plan_revocation_of_user(&existing_name("user", &name)?)?;
    if is_dry_run {
        return json(&plan.summary);
    }
    let response = json(&admin.revoke(plan).await?)?;
    Ok(acks::wait(&call, acks, response).await)
}

pub(crate) fn describe_revoke_all(operation: Description) -> Description {
    let revoked = "The tokens were revoked, including those that this node has no record of, and \
                   those that other nodes create before they receive the revocation.";
    acks::describe_without_default(operation)
        .summary(
            "Revokes all tokens of a present or deleted user, and all that the user has created",
        )
        .details(DESCENDANTS)
        .query("dry_run", switch(), DRY_RUN)
        .answers::<RevokedTokens>(200, revoked)
}

fn parse_id(text: &str) -> Result<TokenId, Problem> {
    let unknown = |_malformed| AccountError::Unknown { what: "token", name: text.to_owned() };
    Ok(text.parse().map_err(unknown)?)
}

fn view(directory: &Directory, token: &Token, now: UnixMillis) -> TokenView {
    TokenView {
        id: TokenId::uuid(token.id),
        user: directory.user_by_id(token.user, now).map(|user| user.name.to_string()),
        user_id: UserId::uuid(token.user),
        scopes: token.scopes.clone().into(),
        effective_scopes: Some(directory.effective_scopes(token, now).into()),
        kid: token.kid.to_string(),
        issued: token.issued_at.millis().0,
        expires: token.expires_at.millis().0,
        lasting: is_lasting(token.issued_at, token.expires_at),
        last_used: token.last_used.map(|at| at.millis().0),
    }
}

/// `GET /api/keys`.
pub(crate) async fn list_keys(mut call: Call) -> HandlerResult {
    let page = PageQuery::take(&mut call.query)?;
    call.query.finish()?;
    let directory = call.database().authenticator().directory();
    let keys = directory.signing_keys(call.database().now()).map(|(_, key)| {
        let kid = key.kid.to_string();
        (kid.clone(), TokenKey { kid, created: key.created_at.0 })
    });
    json(&page.select(keys))
}

pub(crate) fn describe_list_keys(operation: Description) -> Description {
    operation
        .paged()
        .summary("Lists the keys that sign tokens")
        .answers::<Page<TokenKey>>(200, "The keys that are not revoked.")
}

/// `POST /api/keys`.
pub(crate) async fn rotate_keys(mut call: Call) -> HandlerResult {
    let acks = acks::of_parameter(&mut call).await?;
    let RotateKeys { revoke_old } = json_body::read(&call)?;
    let mut lasting_tokens = BTreeMap::new();
    if revoke_old {
        let directory = call.database().authenticator().directory();
        for (user, _) in directory.lasting_tokens(call.database().now()) {
            *lasting_tokens.entry(user.name.to_string()).or_default() += 1;
        }
    }
    let (kid, revoked) = admin(&call).rotate_key(revoke_old).await?;
    tracing::warn!(%kid, revoked = revoked.len(), "signing key created; it signs tokens once all members have it");
    let revoked = revoked.iter().map(ToString::to_string).collect();
    let rotation =
        KeyRotation { kid: kid.to_string(), revoked, lasting_tokens: Some(lasting_tokens) };
    let response = json_with_status(StatusCode::CREATED, &rotation)?;
    Ok(acks::wait(&call, acks, response).await)
}

pub(crate) fn describe_rotate_keys(operation: Description) -> Description {
    let rotated = "The created key, which signs tokens once every member has it. Existing tokens \
                   remain valid unless `revoke_old` is set.";
    acks::describe_without_default(operation)
        .summary("Creates a new key to sign tokens")
        .takes_json::<RotateKeys>()
        .answers::<KeyRotation>(201, rotated)
        .refuses(&[422])
}
