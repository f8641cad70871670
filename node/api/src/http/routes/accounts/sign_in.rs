//! `/api/sign-in`: how people sign in to the web console and the command line at an issuer of OpenID Connect.

use std::time::Duration;

use kvs_client::{SignInCode, SignInRequest, SignIns, SignedIn};
use kvs_runtime::auth::identities::{ExternalAuthError, Person};
use kvs_runtime::node::accounts::AccountAdmin;
use kvs_storage::caller::ExternalIdentity;

use super::admin;
use crate::http::handler::json_body;
use crate::http::handler::response::{json, no_content};
use crate::http::openapi::describe::{Description, response_with};
use crate::http::request::client_address::Transport;
use crate::http::request::rate_limit;
use crate::http::{Call, HandlerResult, Problem};
use crate::operations::write::check_writable;
use crate::operations::{Denial, Error};

/// `GET /api/sign-in`.
pub(crate) async fn list(call: Call) -> HandlerResult {
    call.query.finish()?;
    json(&SignIns { issuers: call.node.identities().sign_ins().await })
}

pub(crate) fn describe_list(operation: Description) -> Description {
    operation
        .summary("Lists the issuers where people can sign in")
        .answers::<SignIns>(200, "The issuers that can be reached.")
}

/// `POST /api/sign-in`. A wrong code counts as invalid credentials.
pub(crate) async fn exchange(call: Call) -> HandlerResult {
    call.query.finish()?;
    let request = json_body::read(&call)?;
    rate_limit::check_credentials(&call.node, call.client, None)?;
    let count = |problem: &Problem| {
        rate_limit::count_credentials(&call.node, Transport::Network(call.client), None, problem);
    };
    json(&sign_in(&call, request).await.inspect_err(count)?)
}

async fn sign_in(call: &Call, request: SignInRequest) -> Result<SignedIn, Problem> {
    let SignInRequest { issuer, code, code_verifier, redirect_uri, login } = request;
    let code = SignInCode { issuer, code, code_verifier, redirect_uri };
    let (node, authenticator) = (&call.node, call.database().authenticator());
    let now = call.database().now();
    let problem = |error: ExternalAuthError| match error {
        ExternalAuthError::Invalid(error) => Denial::Token(error).into(),
        ExternalAuthError::Unreachable { reason, .. } => Problem::SignInFailed(reason),
    };
    let Person { identity, token, notice } =
        node.identities().sign_in(&code, now).await.map_err(problem)?;
    let notice = notice
        .or_else(|| authenticator.has_no_scopes(&identity, now).then(|| no_scopes(&identity)));
    // People must be able to sign in to a node that refuses writes, for example to repair it.
    let is_login = login && authenticator.is_ready() && check_writable(node).is_ok();
    if let Some(token) = token.filter(|_| !is_login) {
        return Ok(SignedIn { token, notice });
    }
    if !authenticator.is_ready() {
        return Err(Error::AccountsNotLoaded.into());
    }
    let (user, groups) = authenticator.ids_of(&identity, now).map_err(Denial::Token)?;
    call.count_login(user)?;
    let token = if is_login {
        AccountAdmin::login_token(node, user, groups).await?.token
    } else {
        let left = Duration::from_millis(identity.period.end.millis().0.saturating_sub(now.0));
        AccountAdmin::stand_in_token(node, user, groups, left).await?
    };
    Ok(SignedIn { token, notice })
}

fn no_scopes(identity: &ExternalIdentity) -> String {
    let groups = if identity.groups.is_empty() { "no groups" } else { "no group that has any" };
    format!(
        "{} has no scopes in this store, and the identity provider names {groups}",
        identity.user
    )
}

pub(crate) fn describe_exchange(operation: Description) -> Description {
    operation
        .summary("Changes the code of an issuer into a token")
        .takes_json::<SignInRequest>()
        .answers::<SignedIn>(200, "The token.")
        .refuses(&[401, 422, 429, 503])
}

/// `DELETE /api/sign-in`. It needs no scope. Other tokens may be shared, so they cannot end themselves.
pub(crate) async fn end(call: Call) -> HandlerResult {
    call.query.finish()?;
    let user = call.caller.authenticated().filter(|user| user.claims.groups.is_some());
    let user = user.ok_or_else(|| Error::Content("the token is not from a sign-in".to_owned()))?;
    check_writable(&call.node)?;
    admin(&call).retire_token(user.claims.jti).await?;
    Ok(no_content())
}

pub(crate) fn describe_end(operation: Description) -> Description {
    operation
        .summary("Revokes the caller's token, which must come from a sign-in with `login`")
        .answers_with(204, response_with("The token was revoked.", &[]))
        .refuses(&[422, 507])
}
