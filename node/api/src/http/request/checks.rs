//! The checks of a request before its body is read. `handle` in `request.rs` has their order.

use http::HeaderMap;
use http::header::AUTHORIZATION;
use http::request::Parts;
use kvs_core::session::Needed;
use kvs_core::token::TokenError;
use kvs_runtime::node::Node;
use kvs_runtime::node::plain_http::PlainConnection;
use kvs_storage::caller::Caller;

use super::audit_context::AuditContext;
use super::auth::{self, RequestCredentials};
use super::rate_limit;
use super::session::{RequestSession, is_of_node, overwrites, reads_value};
use crate::http::route::{RequestPath, Target};
use crate::http::routes::consul;
use crate::http::{Access, App, Problem, Route};
use crate::operations::{Denial, Error};

/// A request whose route is known.
pub(super) struct RoutedRequest<'a> {
    pub(super) route: &'static Route,
    node: &'a Node,
    path: RequestPath<'a>,
    credentials: RequestCredentials<'a>,
}

impl<'a> RoutedRequest<'a> {
    pub(super) fn find_route(
        app: &'a App,
        head: &'a Parts,
        audit: &mut AuditContext,
    ) -> Result<Self, Problem> {
        let path = RequestPath::parse(head.uri.path())?;
        let route = *audit.route.insert(path.route(&head.method)?);
        consul::check_enabled(route, app.settings())?;
        let credentials = RequestCredentials {
            transport: app.transport,
            certificate: app.certificate.as_deref(),
            uri: &head.uri,
            headers: &head.headers,
        };
        Ok(Self { route, node: &app.node, path, credentials })
    }

    /// Checks whether another machine may make this request over plain HTTP.
    pub(super) fn check_encryption(&self, plain: Option<&PlainConnection>) -> Result<(), Problem> {
        let Some(connection) = plain else { return Ok(()) };
        let is_harmless =
            self.route.allows_plain_http && !self.headers().contains_key(AUTHORIZATION);
        if is_harmless || self.node.plain_http.admits(connection) {
            return Ok(());
        }
        let authority = match self.node.database().settings().tls.cert_file {
            Some(_) => "the CA of its certificate",
            None => {
                "the CA that `kvs ca` prints on a node (with --ca or KVS_CA; a KvsUser's Secret has it too)"
            }
        };
        Err(Problem::TlsRequired { authority })
    }

    /// Checks the exact size of the headers, as HTTP/1.1 writes them: with a colon, a space and a line end
    /// each. The connection has a coarser limit, which applies while they are received.
    pub(super) fn check_header_size(&self) -> Result<(), Problem> {
        let limit = self.node.database().settings().limits.header_size.as_len();
        let size: usize =
            self.headers().iter().map(|(name, value)| name.as_str().len() + value.len() + 4).sum();
        if size > limit { Err(Problem::HeadersTooLarge(limit)) } else { Ok(()) }
    }

    /// Public routes ignore sessions, so they never wait for other nodes.
    pub(super) fn read_session(&self, session: &mut RequestSession) -> Result<(), Problem> {
        if matches!(self.route.access, Access::Public | Access::PublicIf(_)) {
            return Ok(());
        }
        session.read(self.node, self.route, self.headers())
    }

    /// Authenticates the caller, and waits for the writes that its session knows. If the node was behind, it
    /// authenticates again, because those writes may have changed accounts.
    pub(super) async fn authenticate_and_catch_up(
        &self,
        session: &mut RequestSession,
    ) -> Result<Caller, Problem> {
        // Checked first: what arrives after that may be a change of accounts.
        let is_behind = session.is_behind(self.node);
        let mut caller = auth::authenticate(self.node, self.route, &self.credentials).await;
        let is_denied = is_behind && !self.is_allowed(&caller);
        if !is_denied || may_be_allowed_later(&caller) {
            let needed = if is_denied {
                Some(Needed::Everything)
            } else {
                self.needed(session, is_behind).await
            };
            if let Some(needed) = needed {
                session.wait(self.node, needed, self.headers()).await?;
            }
            if is_behind {
                caller = auth::authenticate(self.node, self.route, &self.credentials).await;
            }
        }
        caller.inspect_err(|problem| {
            let RequestCredentials { transport, headers, .. } = self.credentials;
            rate_limit::count_credentials(self.node, transport, Some(headers), problem);
        })
    }

    /// What an allowed request waits for.
    async fn needed(&self, session: &RequestSession, is_behind: bool) -> Option<Needed> {
        if is_of_node(self.route) {
            return None;
        }
        if overwrites(self.route, self.headers()) {
            return is_behind.then_some(Needed::Rules);
        }
        let may_be_final = is_behind && reads_value(self.route, self.credentials.uri.query());
        let key = may_be_final.then(|| self.path.params(self.route).ok()?.into_key()).flatten();
        let Some(key) = key else { return Some(Needed::Everything) };
        // Boxed: this rare case would otherwise enlarge the future of every request.
        let is_final = Box::pin(session.has_final_value(self.node, key)).await;
        Some(if is_final { Needed::Rules } else { Needed::Everything })
    }

    pub(super) fn limit_rate(
        &self,
        caller: &Caller,
        audit: &mut AuditContext,
    ) -> Result<(), Problem> {
        audit.rate_limit =
            rate_limit::take(self.node, self.credentials.transport, self.route, caller)?;
        Ok(())
    }

    /// Returns the handler of the route, with the parameters from the path, if the caller may call it.
    pub(super) fn authorize(&self, caller: &Caller) -> Result<Target, Problem> {
        let target = self.path.params(self.route)?;
        auth::authorize(self.node, self.route, caller, &self.credentials, target.key())?;
        Ok(target)
    }

    fn is_allowed(&self, caller: &Result<Caller, Problem>) -> bool {
        caller.as_ref().is_ok_and(|caller| self.authorize(caller).is_ok())
    }

    const fn headers(&self) -> &'a HeaderMap {
        self.credentials.headers
    }
}

/// Whether a request that is denied may be allowed once the changes of accounts that its client knows have arrived: its
/// user may be new, or have got more rights. Other requests are denied at once, so that nobody without a user makes a
/// node wait.
fn may_be_allowed_later(caller: &Result<Caller, Problem>) -> bool {
    match caller {
        Ok(caller) => caller.user().is_some(),
        Err(Problem::Operation(Error::Denied(Denial::Token(error)))) => {
            matches!(error, TokenError::User | TokenError::Unmapped(_))
        }
        Err(_) => false,
    }
}
