//! What can help after a failed attempt, and the errors when nothing did.

use std::time::Duration;

use kvs_types::causes::{root_cause, with_causes};
use reqwest::{
    Method, Request,
    header::{IF_MATCH, IF_NONE_MATCH},
};
use uuid::Uuid;

use super::Client;
use super::pace::paced;
use crate::transport::TlsFault;
use crate::{BatchItem, BatchRequest, ClientError, ErrorCode, Problem, SESSION_INVALID};

/// The [`Problem::kind`] if no node has responded in time. Nothing was written. Its status is 503.
pub const UNAVAILABLE: &str = "urn:kvs:client:unavailable";
/// The [`Problem::kind`] of a write that may have been applied, or may still be applied later. Its status is 500.
pub const OUTCOME_UNKNOWN: &str = "urn:kvs:client:outcome-unknown";

const TIMED_OUT: u16 = 504;

/// Decides whether a request can be repeated if its response is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Effect {
    Reads,
    Idempotent,
    Once,
}

/// What an error means for a client that can wait or change nodes. It does not show whether a write was applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorClass {
    /// No node accepts the request with these credentials.
    Refused,
    /// The same node will accept the request later.
    Busy,
    /// Another node may serve the request, or this one later.
    Unavailable,
    /// As [`Self::Unavailable`], because the node lacks something that the session has seen.
    Behind,
    /// This node will keep refusing the request, but another one may serve it.
    NodeFault,
    /// As [`Self::NodeFault`], because the node has another store than that of the session.
    OtherStore,
}

impl Effect {
    pub(super) fn of(request: &Request) -> Self {
        let has = |name| request.headers().contains_key(name);
        match *request.method() {
            Method::GET | Method::HEAD => Self::Reads,
            _ if has(IF_MATCH) || has(IF_NONE_MATCH) => Self::Once,
            Method::PUT | Method::PATCH => Self::Idempotent,
            // A second delete finds no key, and so waits for no acknowledgements.
            Method::DELETE if request.url().query().is_none() => Self::Idempotent,
            _ if request.url().path().ends_with("/_deployments") => Self::of_deployment(request),
            _ => Self::of_batch(request).unwrap_or(Self::Once),
        }
    }

    /// Only the node that has received a deployment is sure to recognise its id, and even the same address can lead to
    /// another node. So the caller decides whether to repeat it.
    fn of_deployment(request: &Request) -> Self {
        let is_preview =
            request.url().query_pairs().any(|pair| pair == ("dry_run".into(), "true".into()));
        if is_preview { Self::Reads } else { Self::Once }
    }

    fn of_batch(request: &Request) -> Option<Self> {
        let batch: BatchRequest = serde_json::from_slice(request.body()?.as_bytes()?).ok()?;
        let effects = batch.items.iter().map(|item| match item {
            BatchItem::Get { .. } => Self::Reads,
            BatchItem::Put { if_match: None, if_none_match: None, .. } => Self::Idempotent,
            _ => Self::Once,
        });
        Some(effects.max().unwrap_or(Self::Reads))
    }
}

impl ClientError {
    /// Whether waiting or another node can help.
    pub fn class(&self) -> ErrorClass {
        match (self, self.status(), self.code()) {
            _ if needs_tls_settings(self) => ErrorClass::NodeFault,
            (.., Some(ErrorCode::SessionInvalid)) => ErrorClass::OtherStore,
            (.., Some(ErrorCode::SessionBehind)) => ErrorClass::Behind,
            (_, Some(500), _) | (.., Some(ErrorCode::ReadOnly | ErrorCode::DiskFull)) => {
                ErrorClass::NodeFault
            }
            (_, Some(429), _) | (.., Some(ErrorCode::Contended)) => ErrorClass::Busy,
            (Self::Interrupted { source, .. }, ..) if source.is_builder() => ErrorClass::Refused,
            // A stream that fails has the status 200.
            (Self::Connect { .. } | Self::Interrupted { .. }, ..)
            | (_, Some(200 | 502..), _)
            | (.., Some(ErrorCode::TooSlow | ErrorCode::BodyBrokeOff)) => ErrorClass::Unavailable,
            _ => ErrorClass::Refused,
        }
    }
}

/// Whether a certificate is not trusted, or the node refuses plain HTTP.
pub(super) fn needs_tls_settings(error: &ClientError) -> bool {
    error.code() == Some(ErrorCode::TlsRequired)
        || matches!(error, ClientError::Connect { source, .. } if is_about_certificate(source))
}

fn is_about_certificate(error: &reqwest::Error) -> bool {
    match TlsFault::of(error) {
        Some(fault) => fault.is_refusal() || matches!(fault, TlsFault::Certificate(_)),
        // The HTTP client of an application may use another library for TLS.
        None => root_cause(error).contains("certificate"),
    }
}

/// Whether the error proves that the request was not executed. A 503 from a proxy does not.
pub(super) fn is_refusal(error: &ClientError) -> bool {
    match error {
        ClientError::Problem(problem) => problem.status != 500,
        ClientError::UnexpectedAnswer { status, .. } => *status < 500,
        ClientError::Interrupted { .. } => false,
        _ => true,
    }
}

/// Whether another server has responded in place of a node, such as an ingress without its route. The class of such an error
/// is [`ErrorClass::Refused`], since the address may simply be wrong.
pub(super) const fn is_misrouted(error: &ClientError) -> bool {
    matches!(error, ClientError::UnexpectedAnswer { status: 300..=399 | 404 | 405, .. })
}

pub(super) fn is_timeout(error: &ClientError) -> bool {
    error.status() == Some(TIMED_OUT)
        || matches!(error, ClientError::Interrupted { source, .. } if source.is_timeout())
}

/// The pause after so many failures in a row. There is none until each server has been tried.
pub(super) fn backoff(failures: usize, servers: usize, class: ErrorClass) -> Option<Duration> {
    // Clients that have lost the same node must not come back in step.
    let micros = 25_000 + u64::from(Uuid::new_v4().as_fields().0) % 25_000;
    let pause = paced(Duration::from_micros(micros << (failures / servers).min(6)));
    (failures.is_multiple_of(servers) || class == ErrorClass::Busy).then_some(pause)
}

pub(super) async fn within<T>(
    limit: Duration,
    node: &Client,
    step: impl Future<Output = Result<T, ClientError>>,
) -> Result<T, ClientError> {
    let silent = |_elapsed| {
        let Client { http, base, .. } = node;
        let detail = if http.is_looking_up(base) {
            "timed out in the lookup of a name"
        } else {
            "timed out"
        };
        ClientError::unexpected(base.clone(), TIMED_OUT, detail).through(http.via(base).as_ref())
    };
    tokio::time::timeout(limit, step).await.map_err(silent)?
}

/// The error with its causes, and with the remedy if it is a fault of TLS.
pub(super) fn explained(error: &ClientError) -> String {
    let remedy = error.tls_fault().map(|fault| format!("; {}", fault.remedy("KVS_CA")));
    with_causes(error) + &remedy.unwrap_or_default()
}

pub(super) fn unavailable(detail: String) -> ClientError {
    problem(UNAVAILABLE, 503, "No node could serve the request", detail)
}

pub(super) fn other_store(node: &str) -> ClientError {
    let detail = format!("{node} has another store, or has lost writes");
    problem(SESSION_INVALID, 400, "The session is of another store", detail)
}

pub(super) fn outcome_unknown(cause: &ClientError) -> ClientError {
    problem(OUTCOME_UNKNOWN, 500, "The write may or may not be applied", with_causes(cause))
}

fn problem(kind: &str, status: u16, title: &str, detail: String) -> ClientError {
    let (kind, title) = (kind.to_owned(), title.to_owned());
    let problem =
        Problem { kind, title, status, detail, request_id: None, absence: None, since: None };
    ClientError::Problem(Box::new(problem))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deployment_is_sent_once_and_its_preview_is_a_read() {
        let effect = |query: &str| {
            let url = format!("http://node.invalid/kv/shop/_deployments{query}");
            Effect::of(&Request::new(Method::POST, url.parse().unwrap()))
        };
        assert_eq!(["", "?dry_run=true"].map(effect), [Effect::Once, Effect::Reads]);
    }
}
