//! `/api/sign-in`: how people sign in to the web console at an issuer of OpenID Connect.

use kvs_client::{SignInCode, SignIns, SignedIn};
use kvs_runtime::auth::identities::ExternalAuthError;

use crate::http::handler::json_body;
use crate::http::handler::response::json;
use crate::http::openapi::describe::Description;
use crate::http::request::client_address::Transport;
use crate::http::request::rate_limit;
use crate::http::{Call, HandlerResult, Problem};
use crate::operations::Denial;

/// `GET /api/sign-in`.
pub(crate) async fn list(call: Call) -> HandlerResult {
    call.query.finish()?;
    json(&SignIns { issuers: call.node.identities().sign_ins().await })
}

pub(crate) fn describe_list(operation: Description) -> Description {
    operation
        .summary("Lists the issuers where people can sign in to the web console")
        .answers::<SignIns>(200, "The issuers that can be reached.")
}

/// `POST /api/sign-in`. A wrong code counts as invalid credentials.
pub(crate) async fn exchange(call: Call) -> HandlerResult {
    call.query.finish()?;
    let code: SignInCode = json_body::read(&call)?;
    rate_limit::check_credentials(&call.node, call.client, None)?;
    let signed_in = call.node.identities().sign_in(&code, call.database().now()).await;
    let token = signed_in.map_err(|error| match error {
        ExternalAuthError::Invalid(error) => Denial::Token(error).into(),
        ExternalAuthError::Unreachable { reason, .. } => Problem::SignInFailed(reason),
    });
    let count = |problem: &Problem| {
        rate_limit::count_credentials(&call.node, Transport::Network(call.client), None, problem);
    };
    json(&SignedIn { token: token.inspect_err(count)? })
}

pub(crate) fn describe_exchange(operation: Description) -> Description {
    operation
        .summary("Changes the code of an issuer into a token")
        .takes_json::<SignInCode>()
        .answers::<SignedIn>(200, "The token.")
        .refuses(&[401, 422, 503])
}
