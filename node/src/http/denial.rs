//! Denials: why a caller may not do something. Each one is recorded in the audit log by [`record`], or by
//! [`record_hidden`] if the caller only learns that the key does not exist.

use http::HeaderValue;
use kvs_core::access::Reason;
use kvs_core::account::MissingScope;
use kvs_core::audit::{Event, Subject};
use kvs_core::metadata::Permission;
use kvs_core::token::TokenError;
use kvs_core::{Key, KeyError, RecordId, Right};
use thiserror::Error;

use super::app::SharedState;
use super::request::client_address::ClientAddress;
use super::{Call, Problem};
use crate::node::Node;
use crate::storage::audit_log::AuditEvent;

/// Why a caller may not do something.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Denial {
    #[error("this requires credentials: send `Authorization: Bearer TOKEN`")]
    MissingCredentials,
    #[error("the header authorization must be `Bearer TOKEN` and be sent only once")]
    MalformedCredentials,
    /// The client certificate does not name a user.
    #[error(
        "the client's certificate must have exactly one name that a user can have; `tls.client_name` \
         sets which field it is read from"
    )]
    UnmappedCertificate,
    #[error("{0}")]
    Token(TokenError),
    #[error("the scope {0} is missing")]
    Scope(Right),
    #[error("the scope {0} on {1} is missing")]
    ScopeOn(Right, Key),
    /// The rules for the key forbid it.
    #[error("{}", describe_rule(.0))]
    Rule(Reason),
    /// The caller would grant or revoke a scope that they do not have.
    #[error(transparent)]
    ScopeNotHeld(#[from] MissingScope),
    /// The caller may not write the key, nor know whether it exists.
    #[error("the caller may not write here")]
    HiddenKey,
}

/// The status of a denial, with the last part of its problem type.
pub(crate) enum DenialKind {
    /// 401: other credentials might help.
    Unauthorized(&'static str),
    /// 403.
    Forbidden(&'static str),
}

impl Denial {
    pub(crate) const fn kind(&self) -> DenialKind {
        use DenialKind::{Forbidden, Unauthorized};
        match self {
            Self::MissingCredentials => Unauthorized("credentials-missing"),
            Self::MalformedCredentials => Unauthorized("credentials-malformed"),
            Self::UnmappedCertificate => Unauthorized("certificate-unmapped"),
            Self::Token(error) => Unauthorized(token_problem(error)),
            Self::Scope(_) | Self::ScopeOn(..) => Forbidden("scope-missing"),
            Self::ScopeNotHeld(_) => Forbidden("scope-not-held"),
            Self::HiddenKey => Forbidden("mode-denies"),
            Self::Rule(reason) => match reason {
                Reason::Expired(_) => Unauthorized("token-expired"),
                Reason::NeverAnonymous(_) | Reason::AnonymousOff(_) => {
                    Unauthorized("credentials-missing")
                }
                Reason::LacksScope(_) => Forbidden("scope-missing"),
                _ => Forbidden("mode-denies"),
            },
        }
    }

    /// The missing right, if known.
    pub(crate) const fn right(&self) -> Option<Right> {
        match self {
            Self::Scope(right) | Self::ScopeOn(right, _) => Some(*right),
            Self::HiddenKey => Some(Right::Write),
            Self::Rule(Reason::Bit { permission, .. }) => Some(match permission {
                Permission::Read => Right::Read,
                Permission::Delete => Right::Delete,
                Permission::Create | Permission::Write => Right::Write,
            }),
            Self::Rule(reason) => reason.missing_scope(),
            Self::MissingCredentials
            | Self::MalformedCredentials
            | Self::UnmappedCertificate
            | Self::Token(_)
            | Self::ScopeNotHeld(_) => None,
        }
    }

    /// The value of `WWW-Authenticate` (RFC 6750, section 3).
    pub(crate) const fn challenge(&self) -> HeaderValue {
        HeaderValue::from_static(match self {
            Self::Token(_) => "Bearer realm=\"kvs\", error=\"invalid_token\"",
            Self::MalformedCredentials => "Bearer realm=\"kvs\", error=\"invalid_request\"",
            _ => "Bearer realm=\"kvs\"",
        })
    }
}

fn describe_rule(reason: &Reason) -> String {
    if matches!(reason, Reason::NeverAnonymous(_) | Reason::AnonymousOff(_)) {
        return format!(
            "{reason}, so this requires credentials: send `Authorization: Bearer TOKEN`"
        );
    }
    reason.to_string()
}

const fn token_problem(error: &TokenError) -> &'static str {
    match error {
        TokenError::Malformed(_) | TokenError::SignInRefused(_) => "token-malformed",
        TokenError::Algorithm { .. } => "token-algorithm",
        TokenError::Issuer(_) => "token-issuer",
        TokenError::UnknownKey(_) => "token-key",
        TokenError::Signature => "token-signature",
        TokenError::Audience { .. } => "token-audience",
        TokenError::Expired(_) => "token-expired",
        TokenError::NotYetValid(_) => "token-not-yet-valid",
        TokenError::Revoked => "token-revoked",
        TokenError::Disowned => "token-disowned",
        TokenError::Unmapped(_) => "identity-unmapped",
        TokenError::User => "token-user",
    }
}

/// The request that was denied.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DeniedRequest<'a> {
    pub(crate) subject: Subject,
    pub(crate) client: ClientAddress,
    pub(crate) key: Option<&'a Key>,
    /// The right that the route requires, for denials that name none.
    pub(crate) right: Right,
}

/// Records a problem if it is a denial. Returns whether it is one.
pub(crate) fn record(
    node: &Node,
    shared: &SharedState,
    denied: DeniedRequest<'_>,
    problem: &Problem,
) -> bool {
    match problem {
        Problem::Denied(denial) => record_denial(node, shared, denied, denial),
        Problem::Key(KeyError::System) => record_event(node, denied),
        // An unreachable issuer counts as invalid credentials: a caller could cause such requests on purpose.
        Problem::NotLocal
        | Problem::CrossOrigin
        | Problem::IssuerUnreachable(_)
        | Problem::SignInFailed(_) => {
            node.database().audit().login_failed(denied.client.ip());
        }
        _ => return false,
    }
    true
}

fn record_denial(node: &Node, shared: &SharedState, denied: DeniedRequest<'_>, denial: &Denial) {
    let status = denial.kind();
    shared.metrics.record_denial(&status);
    let (DenialKind::Unauthorized(kind) | DenialKind::Forbidden(kind)) = status;
    // Without the key and the caller, which only the audit log may have.
    tracing::debug!(kind, client = ?denied.client, "request denied");
    if matches!(status, DenialKind::Unauthorized(_)) {
        node.database().audit().login_failed(denied.client.ip());
    } else {
        record_event(
            node,
            DeniedRequest { right: denial.right().unwrap_or(denied.right), ..denied },
        );
    }
}

/// Records that a caller was told that a key does not exist, since they may not read it.
pub(crate) fn record_hidden(call: &Call, key: &Key, right: Right) {
    let subject = call.caller.subject();
    let client = call.client;
    record_event(&call.node, DeniedRequest { subject, client, key: Some(key), right });
}

/// Records the same if the key exists and the caller may not read it.
pub(crate) async fn record_if_hidden(call: &Call, key: &Key) {
    if call.caller.is_unrestricted() {
        return;
    }
    // Errors are reported to the next caller who may read the key.
    let version = call.node.database().version(&RecordId::value(key.clone())).await;
    if matches!(version, Ok(Some(_)))
        && matches!(call.node.database().newest(&call.caller, key).await, Ok(None))
    {
        record_hidden(call, key, Right::Read);
    }
}

/// Writes an entry to the audit log. Anonymous callers are only counted by address, so that they cannot
/// fill the disk.
fn record_event(node: &Node, denied: DeniedRequest<'_>) {
    let DeniedRequest { subject, client, key, right } = denied;
    if subject == Subject::Anonymous {
        return node.database().audit().login_failed(client.ip());
    }
    let record = key.cloned().map(RecordId::value);
    let notice = AuditEvent::refused(Event::Denial(right), subject, record);
    node.database().audit().denied(notice, client.ip(), node.database().now());
}
