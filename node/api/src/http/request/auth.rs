//! Authentication of requests, and whether a caller may call a route. What callers may do with single
//! keys is checked by `operations/key_access.rs` for changes, and by `database/read.rs` for reads.

use std::sync::Arc;

use http::header::AUTHORIZATION;
use http::{HeaderMap, Uri};
use kvs_core::access::AccessSettings;
use kvs_core::token::{TokenError, UnixSeconds};
use kvs_core::{Key, Right, UnixMillis};
use kvs_runtime::auth::expiring::Use;
use kvs_runtime::auth::identities::Authenticated;
use kvs_runtime::auth::jwt::Unverified;
use kvs_runtime::auth::{self, AuthError};
use kvs_runtime::node::Node;
use kvs_storage::caller::{AuthenticatedUser, Caller, Certificate};

use super::client_address::Transport;
use super::{csrf, rate_limit};
use crate::http::{Access, Endpoint, Problem, Route};
use crate::operations::{ClientAddress, Denial, Error, scopes};

/// What identifies the sender of a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RequestCredentials<'a> {
    pub(crate) transport: Transport,
    /// The client certificate of the connection.
    pub(crate) certificate: Option<&'a Certificate>,
    pub(crate) uri: &'a Uri,
    pub(crate) headers: &'a HeaderMap,
}

impl RequestCredentials<'_> {
    fn host(&self) -> Option<&str> {
        csrf::host(self.uri, self.headers)
    }
}

/// Authenticates the caller of a route.
///
/// # Errors
///
/// The credentials are invalid or cannot be checked now, or the route needs `auth_enabled`.
pub(crate) async fn authenticate(
    node: &Node,
    route: &Route,
    credentials: &RequestCredentials<'_>,
) -> Result<Caller, Problem> {
    let auth_enabled = node.database().settings().auth_enabled;
    if !auth_enabled && matches!(route.access, Access::Accounts(_) | Access::Authenticated) {
        return Err(Error::SwitchedOff { switch: "auth_enabled" }.into());
    }
    match credentials.transport {
        Transport::AdminSocket => Ok(Caller::local_admin()),
        Transport::Network(_) if !auth_enabled => Ok(Caller::without_auth()),
        Transport::Network(_) if is_public(node, route) => {
            Ok(Caller::anonymous(scopes::access_settings(node)))
        }
        Transport::Network(client) => check_credentials(node, client, route, credentials).await,
    }
}

fn is_public(node: &Node, route: &Route) -> bool {
    match route.access {
        Access::Public => true,
        Access::PublicIf(switch) => switch.is_on(node.database().settings()),
        _ => false,
    }
}

/// Checks the token or, without one, the client certificate.
async fn check_credentials(
    node: &Node,
    client: ClientAddress,
    route: &Route,
    credentials: &RequestCredentials<'_>,
) -> Result<Caller, Problem> {
    let settings = scopes::access_settings(node);
    let token = bearer_token(credentials.headers)?;
    if token.is_none() && credentials.certificate.is_none() {
        return Ok(Caller::anonymous(settings));
    }
    if !node.can_authenticate() {
        return without_accounts(route, settings);
    }
    if token.is_some_and(|token| is_ignored(node, route, token)) {
        return Ok(Caller::with_foreign_token(settings));
    }
    let now = node.database().now();
    let result = match (token, credentials.certificate) {
        (Some(token), _) => check_token(node, client, token, credentials.headers, now).await?,
        (None, Some(certificate)) => check_certificate(node, certificate, credentials)?,
        (None, None) => return Ok(Caller::anonymous(settings)),
    };
    match result {
        Ok(user) => {
            node.database().authenticator().note_use(&user, Use::Request, now);
            Ok(Caller::of_user(user, settings))
        }
        Err(AuthError::Invalid(error)) => {
            if let TokenError::Expired(end) = error {
                Box::pin(note_expired(node, token, credentials.certificate, end)).await;
            }
            Err(Denial::Token(error).into())
        }
        Err(AuthError::NotReady | AuthError::Stale) => without_accounts(route, settings),
        Err(AuthError::IssuerUnreachable { issuer }) => Err(Problem::IssuerUnreachable(issuer)),
    }
}

async fn note_expired(
    node: &Node,
    token: Option<&str>,
    certificate: Option<&Certificate>,
    end: UnixSeconds,
) {
    let (authenticator, now) = (node.database().authenticator(), node.database().now());
    if let Some(token) = token {
        authenticator.note_expired_token(node.identities(), token, end, now).await;
    } else if let Some(Certificate::Mapped { external, .. }) = certificate {
        authenticator.note_expired_identity(external.clone(), now);
    }
}

/// Whether a token counts as no credentials. Applications send the token for their hub to the shared edge on their machine
/// too, which cannot verify it, and would answer the same read without it.
fn is_ignored(node: &Node, route: &Route, token: &str) -> bool {
    // An edge of this edge must learn that its token is refused.
    let is_for_clients =
        route.is_of_keys() && route.operation != "mirror" || route.access == Access::PublicInPart;
    node.database().settings().allow_anonymous_read
        && is_for_clients
        && node.is_shared_edge()
        && is_foreign(node, token) == Some(true)
}

/// Whether a token names another store, or an issuer that this node does not trust. `None` if it is malformed.
fn is_foreign(node: &Node, token: &str) -> Option<bool> {
    let token = Unverified::parse(token).ok()?;
    let issuer = token.issuer().ok()?;
    if issuer != auth::ISSUER {
        return Some(!node.identities().trusts(&issuer));
    }
    let own = node.database().authenticator().cluster_keys()?.cluster;
    Some(token.cluster()? != own.to_string())
}

type AuthResult = Result<Arc<AuthenticatedUser>, AuthError>;

async fn check_token(
    node: &Node,
    client: ClientAddress,
    token: &str,
    headers: &HeaderMap,
    now: UnixMillis,
) -> Result<AuthResult, Problem> {
    match node.database().authenticator().cached(token, now) {
        // The token was valid before, so invalid ones from the same address do not block it.
        Some(Err(AuthError::Stale)) => {}
        Some(known) => return Ok(known),
        None => rate_limit::check_credentials(node, client, Some(headers))?,
    }
    match node.database().authenticator().authenticate_new(token, now) {
        Err(AuthError::Invalid(TokenError::Issuer(_))) => {
            // Boxed: this rare case would otherwise enlarge the future of every request.
            Ok(Box::pin(check_external_token(node, token)).await)
        }
        result => Ok(result),
    }
}

/// Checks a token of an external issuer.
async fn check_external_token(node: &Node, token: &str) -> AuthResult {
    let Authenticated { external, until } =
        node.identities().authenticate(token, node.database().now()).await?;
    let hash = auth::hash(token);
    node.database().authenticator().authenticate_external(
        hash,
        Arc::new(external),
        Some(until),
        node.database().now(),
    )
}

/// Browsers send a client certificate with the requests of any page, so those of other origins are refused.
fn check_certificate(
    node: &Node,
    certificate: &Certificate,
    credentials: &RequestCredentials<'_>,
) -> Result<AuthResult, Problem> {
    if csrf::is_cross_origin(credentials.headers, &["https"], credentials.host()) {
        return Err(Problem::CrossOrigin);
    }
    match certificate {
        Certificate::Unmapped => Err(Denial::UnmappedCertificate.into()),
        Certificate::Mapped { external, hash } => Ok(node
            .database()
            .authenticator()
            .authenticate_certificate(*hash, external, node.database().now())),
    }
}

/// Until the accounts are loaded, callers with credentials are anonymous on routes that are partly public,
/// and refused elsewhere.
fn without_accounts(route: &Route, settings: AccessSettings) -> Result<Caller, Problem> {
    match route.access {
        Access::PublicInPart => Ok(Caller::anonymous(settings)),
        _ => Err(Error::AccountsNotLoaded.into()),
    }
}

/// The bearer token of a request. Malformed credentials are an error, and never count as none.
fn bearer_token(headers: &HeaderMap) -> Result<Option<&str>, Denial> {
    let mut all = headers.get_all(AUTHORIZATION).iter();
    match (all.next(), all.next()) {
        (None, _) => Ok(None),
        (Some(_), Some(_)) => Err(Denial::MalformedCredentials),
        (Some(value), None) => {
            let (scheme, token) = value
                .to_str()
                .ok()
                .and_then(|text| text.trim().split_once(' '))
                .ok_or(Denial::MalformedCredentials)?;
            let is_bearer = scheme.eq_ignore_ascii_case("bearer");
            if is_bearer { Ok(Some(token.trim())) } else { Err(Denial::MalformedCredentials) }
        }
    }
}

/// Checks whether `caller` may call the route; with a `key`, for this key.
pub(crate) fn authorize(
    node: &Node,
    route: &Route,
    caller: &Caller,
    credentials: &RequestCredentials<'_>,
    key: Option<&Key>,
) -> Result<(), Problem> {
    check_access(node, route, caller, credentials, key)?;
    if caller.authenticated().is_none() && !caller.is_local_admin() && !route.method.is_safe() {
        let allowed_origins = &node.database().settings().cors_allowed_origins;
        csrf::check_origin(allowed_origins, credentials.headers, credentials.host())?;
    }
    Ok(())
}

fn check_access(
    node: &Node,
    route: &Route,
    caller: &Caller,
    credentials: &RequestCredentials<'_>,
    key: Option<&Key>,
) -> Result<(), Problem> {
    let is_without_auth = !node.database().settings().auth_enabled && !caller.is_local_admin();
    match route.access {
        Access::EachItem if caller.is_anonymous() => Ok(check_any_right(caller)?),
        Access::Authenticated if caller.is_anonymous() => Err(Denial::MissingCredentials.into()),
        Access::Public | Access::PublicInPart | Access::EachItem | Access::Authenticated => Ok(()),
        Access::PublicIf(switch) if switch.is_on(node.database().settings()) => Ok(()),
        Access::PublicIf(switch) if is_without_auth => {
            Err(Error::SwitchedOff { switch: switch.name() }.into())
        }
        Access::PublicIf(_) => Ok(scopes::check_admin_right(caller, Right::ReadCluster)?),
        Access::Keys(rights) => match (route.endpoint, key) {
            (Endpoint::Key(..), Some(key)) => Ok(scopes::check_rights_on(caller, rights, key)?),
            _ => Ok(scopes::check_rights(caller, rights)?),
        },
        Access::Reading(_) | Access::Admin(_) if is_without_auth => {
            let client = credentials.transport.client();
            csrf::check_admin(route, client, credentials.headers, credentials.host())
        }
        Access::Reading(right) | Access::Admin(right) | Access::Accounts(right) => {
            Ok(scopes::check_admin_right(caller, right)?)
        }
    }
}

/// Checks whether an anonymous caller may read or write any key.
fn check_any_right(caller: &Caller) -> Result<(), Denial> {
    let may = |right| caller.denied_everywhere(right).is_none();
    if may(Right::Read) || may(Right::Write) { Ok(()) } else { Err(Denial::MissingCredentials) }
}
