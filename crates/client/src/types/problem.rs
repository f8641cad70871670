//! The body of all errors (RFC 9457).

use std::fmt;

use serde::{Deserialize, Serialize};

use super::ErrorCode;

/// The content type of a [`Problem`].
pub const PROBLEM_CONTENT_TYPE: &str = "application/problem+json";
/// The [`Problem::kind`] of a node that lacks something that the session has seen.
pub const SESSION_BEHIND: &str = ErrorCode::SessionBehind.kind();
/// The [`Problem::kind`] of a session that is not of the node's store.
pub const SESSION_INVALID: &str = ErrorCode::SessionInvalid.kind();

/// Why a request failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Problem {
    /// The id of the problem type, for programs. It is the same in all releases.
    #[serde(rename = "type")]
    pub kind: String,
    /// The problem type, as text.
    pub title: String,
    /// The HTTP status code.
    pub status: u16,
    /// What is wrong with this request, and what is allowed.
    #[serde(default)]
    pub detail: String,
    /// The id of this request in the log of the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request_id: Option<String>,
    /// Why the key has no value, if that is the problem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub absence: Option<Absence>,
    /// When the key was deleted or expired, in Unix milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<u64>,
}

impl Problem {
    /// The field `kind`. It is `Unknown` for errors that no node has sent, such as [`UNAVAILABLE`](crate::UNAVAILABLE).
    pub fn code(&self) -> ErrorCode {
        let known = ErrorCode::ALL.into_iter().find(|code| code.kind() == self.kind);
        known.unwrap_or(ErrorCode::Unknown)
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.status, self.title)?;
        if !self.detail.is_empty() {
            write!(f, ": {}", self.detail)?;
        }
        match &self.request_id {
            Some(id) => write!(f, " (request {id})"),
            None => Ok(()),
        }
    }
}

impl std::error::Error for Problem {}

/// Why a key has no value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Absence {
    /// The node knows no write of the key. Its tombstone may have been purged.
    NeverWritten,
    /// The key was deleted.
    Deleted,
    /// The value expired.
    Expired,
}
