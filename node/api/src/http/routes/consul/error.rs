//! Errors as Consul's clients know them: a status, and a text that some of them compare.

use axum::body::Body;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE, WWW_AUTHENTICATE};
use http::request::Parts;
use http::{HeaderValue, Response, StatusCode};
use kvs_core::KeyError;
use kvs_core::consul::KeyPath;
use thiserror::Error;

use super::{KV, ROOT, token};
use crate::http::Problem;
use crate::operations::{Denial, Error};

/// Why a request of a Consul client fails, where the other routes know no such case.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ConsulError {
    #[error("Missing key name")]
    NoKey,
    #[error(
        "The key {0:?} was written with \"//\" in its path, but keys have no empty segments, so both paths name one \
         key; it is deleted only under the path that it was last written with"
    )]
    DoubleSlash(String),
    #[error("Invalid index")]
    Index,
    #[error("Invalid wait time")]
    Wait,
    #[error("Conflicting flags: {0}")]
    Conflicting(&'static str),
    #[error("No path to datacenter")]
    Datacenter,
    #[error("{0} of Consul Enterprise are not supported")]
    Enterprise(&'static str),
    #[error("{0}")]
    Unsupported(&'static str),
    #[error(
        "more than {0} keys begin with this, the most for one response; ask for a longer prefix, or raise \
         `limits.scan_keys`"
    )]
    TooManyKeys(usize),
    #[error(
        "the response would have more than {0} bytes, the most that is allowed; ask for a longer prefix, or raise \
         `limits.answer_size`"
    )]
    TooManyBytes(usize),
    #[error(
        "{limit} requests of {whose} wait for changes, the most that is allowed by `limits.blocking_queries`"
    )]
    TooManyHeld { whose: &'static str, limit: usize },
    /// The client has seen newer data on another node, and this one cannot get it.
    #[error(
        "this node reaches no other, and its data may be older than what this client has seen; use another node"
    )]
    Outdated,
    /// The value is written here, and on fewer other nodes than its metadata asks for.
    #[error("the write is on this node, but not yet on as many others as its metadata asks for")]
    TooFewAcks,
}

impl ConsulError {
    pub(crate) const fn status(&self) -> StatusCode {
        match self {
            Self::NoKey
            | Self::DoubleSlash(_)
            | Self::Index
            | Self::Wait
            | Self::Conflicting(_)
            | Self::Enterprise(_) => StatusCode::BAD_REQUEST,
            // Clients try again after 500, and some stop for good after 400.
            Self::Datacenter
            | Self::TooManyKeys(_)
            | Self::TooManyBytes(_)
            | Self::Outdated
            | Self::TooFewAcks => StatusCode::INTERNAL_SERVER_ERROR,
            Self::Unsupported(_) => StatusCode::NOT_IMPLEMENTED,
            Self::TooManyHeld { .. } => StatusCode::SERVICE_UNAVAILABLE,
        }
    }
}

/// What is not offered, by the first segment behind `/v1/`, and why.
const REASONS: [(&str, &str); 8] = [
    (
        "session",
        "sessions and locks are not supported: without a leader, two clients could hold the same lock",
    ),
    ("txn", "transactions are not supported: each write is replicated on its own"),
    ("health", "health checks are not supported: KVS stores keys, and knows no services"),
    ("catalog", "services and nodes are not supported: KVS stores keys, and knows no services"),
    ("agent", "services and checks are not supported: KVS stores keys, and knows no services"),
    ("acl", "tokens are managed with `kvs user` and `kvs token`, not through the API of Consul"),
    ("event", "events are not supported: write a key, and watch it"),
    ("snapshot", "snapshots are not supported: `kvs backup` makes backups"),
];
const NOT_OFFERED: &str = "of the API of Consul, only the routes for keys (/v1/kv) are supported";

/// Locks, which a write asks for with `acquire` and `release`.
pub(super) const LOCKS: ConsulError = ConsulError::Unsupported(REASONS[0].1);

/// What errors need to know of a request to the routes of Consul.
pub(crate) struct ConsulRequest {
    path: String,
    length: Option<u64>,
}

impl ConsulRequest {
    /// Accepts the request if it is for these routes. Its token becomes a bearer token.
    pub(crate) fn accept(request: &mut Parts) -> Option<Self> {
        let path = request.uri.path();
        if !path.starts_with(ROOT) {
            return None;
        }
        let path = path.to_owned();
        token::move_to_authorization(request);
        let length = request.headers.get(CONTENT_LENGTH);
        let length = length.and_then(|length| length.to_str().ok()?.parse().ok());
        Some(Self { path, length })
    }

    /// The response for a problem, in plain text.
    pub(crate) fn refuse(&self, problem: &Problem) -> Response<Body> {
        let (status, text) = self.describe(problem);
        let mut response = problem.response();
        *response.status_mut() = status;
        *response.body_mut() = text.into();
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
        headers.remove(WWW_AUTHENTICATE);
        response
    }

    fn describe(&self, problem: &Problem) -> (StatusCode, String) {
        let error = match problem {
            Problem::Operation(error) => error,
            // Not 404, which would mean that a key does not exist.
            Problem::NoRoute => {
                return (StatusCode::NOT_IMPLEMENTED, self.not_offered().to_owned());
            }
            _ => return (problem.status(), problem.to_string()),
        };
        match error {
            // Never 401, which some clients take for disabled access control.
            Error::Denied(denial @ (Denial::Token(_) | Denial::MalformedCredentials)) => {
                (StatusCode::FORBIDDEN, format!("ACL not found: {denial}"))
            }
            Error::Denied(Denial::MissingCredentials) => {
                let text = "Permission denied: this requires a token in the header X-Consul-Token";
                (StatusCode::FORBIDDEN, text.to_owned())
            }
            Error::Denied(_) | Error::ReadOnly | Error::Key(KeyError::System) => {
                (StatusCode::FORBIDDEN, format!("Permission denied: {problem}"))
            }
            Error::TooLarge { limit, .. } => {
                let path = self.path.strip_prefix(KV).unwrap_or_default();
                let key = KeyPath::parse(path).ok();
                let key = key.as_ref().map_or("", KeyPath::as_str);
                let least = *limit as u64 + 1;
                let length = self.length.unwrap_or(least).max(least);
                let text = format!("Value for key {key:?} is too large ({length} > {limit} bytes)");
                (problem.status(), text)
            }
            Error::SwitchedOff { .. } => (StatusCode::NOT_IMPLEMENTED, problem.to_string()),
            _ => (problem.status(), problem.to_string()),
        }
    }

    fn not_offered(&self) -> &'static str {
        let rest = self.path.strip_prefix(ROOT).unwrap_or_default();
        let first = rest.split('/').next().unwrap_or_default();
        REASONS.iter().find(|(name, _)| *name == first).map_or(NOT_OFFERED, |(_, reason)| *reason)
    }
}

#[cfg(test)]
mod tests {
    use http::Request;
    use http::header::AUTHORIZATION;

    use super::*;

    fn accepted(path: &str, headers: &[(&str, &str)]) -> (Parts, Option<ConsulRequest>) {
        let request =
            headers.iter().fold(Request::builder().uri(path), |request, (name, value)| {
                request.header(*name, *value)
            });
        let (mut parts, ()) = request.body(()).unwrap().into_parts();
        let accepted = ConsulRequest::accept(&mut parts);
        (parts, accepted)
    }

    #[test]
    fn the_token_of_a_consul_client_counts_on_its_routes_only() {
        let headers = [("authorization", "Bearer old"), ("x-consul-token", "new")];
        let bearer = |path| accepted(path, &headers).0.headers[AUTHORIZATION].clone();
        assert_eq!(bearer("/v1/kv/a"), "Bearer new");
        assert_eq!(bearer("/kv/a"), "Bearer old");
    }

    #[test]
    fn the_reason_names_what_is_not_offered() {
        for (path, reason) in [
            ("/v1/session/create", "two clients could hold the same lock"),
            ("/v1/txn", "replicated on its own"),
            ("/v1/health/service/web", "health checks"),
            ("/v1/operator/raft/configuration", "/v1/kv"),
        ] {
            let (_, request) = accepted(path, &[]);
            let (status, text) = request.unwrap().describe(&Problem::NoRoute);
            assert_eq!(status, StatusCode::NOT_IMPLEMENTED);
            assert!(text.contains(reason), "{path}: {text}");
        }
    }

    #[test]
    fn a_value_that_is_too_large_is_named_with_its_size() {
        let problem = Problem::from(Error::TooLarge { what: "value", limit: 10 });
        for (headers, size) in [(&[("content-length", "12")][..], 12), (&[], 11)] {
            let (_, request) = accepted("/v1/kv/a%20b", headers);
            let (status, text) = request.unwrap().describe(&problem);
            let expected = format!("Value for key \"a b\" is too large ({size} > 10 bytes)");
            assert_eq!((status.as_u16(), text), (413, expected));
        }
    }
}
