//! Problems: all errors of the API, with their status codes and problem documents (RFC 9457). Clients of
//! Consul get them in their own form: `routes/consul/error.rs`.

mod conversions;

use axum::body::Body;
use http::header::{ALLOW, CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use http::{HeaderValue, Response, StatusCode};
use kvs_client::{Absence as AbsenceView, Problem as ProblemView};
use kvs_core::engine::{ForgetError, UpgradeError};
use kvs_core::json::JsonError;
use kvs_core::session::InvalidSession;
use kvs_core::{Absence, KeyError};
use thiserror::Error;

use super::request::rate_limit;
use super::routes::consul::ConsulError;
use crate::backup::BeginError;
use crate::cluster::{LeaveSiteError, RejoinSiteError};
use crate::database::admin::ReadOnlyByConfiguration;
use crate::node::Unwritable;
use crate::node::accounts::AccountError;
use crate::node::sessions::Behind;
use crate::operations::denial::DenialKind;
use crate::operations::{Denial, Error};

/// Why a request fails: in its operation, or for a reason that only a route knows.
/// `Display` is the `detail` that clients receive.
#[derive(Debug, Error)]
pub enum Problem {
    #[error(transparent)]
    Operation(Error),
    #[error("query parameter {name}: {reason}")]
    Query { name: String, reason: String },
    #[error("header {name}: {reason}")]
    Header { name: &'static str, reason: String },
    /// The cursor is valid, but its position is no longer in the store.
    #[error(
        "this node cannot continue from this cursor: deletes after it were purged, writes before it were lost, or it is \
         of another cluster; discard what you have read, and omit the cursor to start from the beginning"
    )]
    CursorUnknown,
    #[error("the headers have more than {0} bytes, the most that is allowed")]
    HeadersTooLarge(usize),
    /// The body of a value is malformed JSON, which it need not be.
    #[error(
        "the body is {0}; to store text, put it in double quotes or send it with `content-type: text/plain`, and \
         anything else with its own type"
    )]
    JsonValue(JsonError),
    #[error("the connection closed before the whole body was received")]
    IncompleteBody,
    #[error("this route does not accept a body of type {given}; send {allowed}")]
    MediaType { given: String, allowed: &'static str },
    #[error("the request did not arrive within {0:?}")]
    TooSlow(std::time::Duration),
    #[error("this store is no edge; at a hub, `kvs edge list` shows its edges")]
    NoEdge,
    #[error(
        "this node still has an invitation; first remove the setting `edge_file`, and restart it"
    )]
    StillInvited,
    /// A proof needs an archive of the audit log that was removed.
    #[error(
        "the proof needs entry {0}, whose archive is no longer on this node; restore the archive, or \
         request a proof from a later size"
    )]
    NoArchive(u64),
    #[error("{0}")]
    Backup(#[from] BeginError),
    #[error("the backup storage failed: {0}")]
    BackupStorage(String),
    #[error("there is no such route; see /openapi.json or /docs")]
    NoRoute,
    #[error("this method is not allowed here; allowed are {0}")]
    Method(String),
    /// The request has a condition that no version can meet.
    #[error(
        "the condition does not hold: a weak tag (W/) in If-Match matches no version; proxies make tags weak \
         when they compress answers: leave out the W/"
    )]
    WeakTag,
    #[error(
        "the token cannot be checked, since its issuer {0} is unreachable; try again, or use other credentials"
    )]
    IssuerUnreachable(String),
    #[error("the node cannot complete the sign-in: {0}")]
    SignInFailed(String),
    /// The request comes from a web page of another origin.
    #[error(
        "this request is not allowed from web pages of another origin; `cors_allowed_origins` lists those \
         that may change values"
    )]
    CrossOrigin,
    #[error(transparent)]
    ReadOnlyByConfiguration(#[from] ReadOnlyByConfiguration),
    #[error(
        "this node is the only member of its cluster, so its data would be lost; let another node join \
         first, or just stop this one"
    )]
    OnlyMember,
    #[error("this node is not a member of its cluster yet")]
    NotMember,
    #[error(
        "this node has not left its cluster, and reaches no node of another store, so there is nothing \
         for it to join; to make it a new node all the same, stop it and run `kvs cluster rejoin CONFIG`"
    )]
    NothingToRejoin,
    #[error(transparent)]
    NotForgotten(#[from] NotForgotten),
    #[error("the site stays in its cluster: {0}")]
    SiteStays(#[from] LeaveSiteError),
    #[error("the site keeps its store: {0}")]
    SiteKeepsStore(#[from] RejoinSiteError),
    #[error("the cluster keeps its current data format: {0}")]
    NotUpgraded(UpgradeError),
    #[error("header kvs-session: {0}")]
    Session(#[from] InvalidSession),
    #[error(transparent)]
    Behind(#[from] Behind),
    #[error(
        "{whose} has {limit} streams open, the most that is allowed; close one, or raise `{setting}`"
    )]
    TooManyStreams { whose: &'static str, limit: usize, setting: &'static str },
    /// Only on the routes of Consul, whose errors are texts.
    #[error(transparent)]
    Consul(#[from] ConsulError),
}

/// Why a member is not removed from the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum NotForgotten {
    #[error("no member has the ID or name {0}; GET /cluster lists them")]
    Unknown(String),
    #[error("several members are named {name}; use an ID: {ids}")]
    Ambiguous { name: String, ids: String },
    #[error("a node cannot remove itself: send this to another member, or let this node leave")]
    Itself,
    #[error(
        "{0} is reachable and would lose its data: let it leave (`kvs cluster remove` on it), or stop it first"
    )]
    Reachable(String),
    #[error("this node is not a member of the cluster itself; use another node")]
    NotMember,
    #[error(transparent)]
    Site(ForgetError),
}

/// What identifies a problem to clients: its status, the last part of `type`, which never changes, and its title.
type ProblemInfo = (StatusCode, &'static str, &'static str);

fn operation_info(error: &Error) -> ProblemInfo {
    use StatusCode as S;
    match error {
        Error::Key(KeyError::System) => (S::FORBIDDEN, "system-key", "Reserved key"),
        Error::Key(_) => (S::BAD_REQUEST, "key-malformed", "Malformed key"),
        Error::Cursor(_) => (S::BAD_REQUEST, "cursor-malformed", "Malformed cursor"),
        Error::Json(_) => (S::BAD_REQUEST, "json-malformed", "Malformed JSON"),
        Error::ContentType(_) => {
            (S::UNSUPPORTED_MEDIA_TYPE, "content-type-malformed", "Malformed content type")
        }
        Error::Content(_) => (S::UNPROCESSABLE_ENTITY, "content-wrong", "Invalid content"),
        Error::Patch(_) => (S::UNPROCESSABLE_ENTITY, "patch-impossible", "Impossible patch"),
        Error::TooLarge { .. } => (S::PAYLOAD_TOO_LARGE, "too-large", "Too large"),
        Error::Absent(_) => (S::NOT_FOUND, "key-absent", "No such key"),
        Error::NoRevision(_) => (S::NOT_FOUND, "revision-absent", "No such revision"),
        Error::PastUnknown(_) => (S::CONFLICT, "past-unknown", "Past not known"),
        Error::SchemaViolated(_) => (S::UNPROCESSABLE_ENTITY, "schema-violated", "Schema violated"),
        Error::NoRule(_) => (S::NOT_FOUND, "rule-absent", "No such rule"),
        Error::NeedsUpgrade(_) => (S::CONFLICT, "upgrade-needed", "Upgrade needed"),
        Error::OwnedElsewhere(_) => (S::FORBIDDEN, "mirrored", "Owned by another store"),
        Error::NotCopied(_) => (S::SERVICE_UNAVAILABLE, "not-copied", "Not copied yet"),
        Error::NotGranted(_) => (S::CONFLICT, "not-invited", "Not invited"),
        Error::HubBusy => (S::SERVICE_UNAVAILABLE, "hub-busy", "Hub busy"),
        Error::Unpacking => (S::SERVICE_UNAVAILABLE, "backup-unpacking", "Backup being unpacked"),
        Error::NoBackup(_) => (S::NOT_FOUND, "backup-absent", "No such backup"),
        Error::SwitchedOff { .. } => (S::NOT_FOUND, "switched-off", "Switched off"),
        Error::Precondition(_) => (S::PRECONDITION_FAILED, "condition-failed", "Condition failed"),
        Error::TargetExists(_) => (S::PRECONDITION_FAILED, "target-exists", "Key exists"),
        Error::Incomplete(_) => (S::CONFLICT, "incomplete", "Done only in part"),
        Error::Contended => (S::CONFLICT, "contended", "Contended key"),
        Error::ReadOnly => (S::FORBIDDEN, "read-only", "Read-only mode"),
        Error::Departing(_) => (S::SERVICE_UNAVAILABLE, "departing", "Leaving the cluster"),
        Error::NotLocal => (S::FORBIDDEN, "not-here", "Only from the local machine"),
        Error::Denied(denial) => match denial.kind() {
            DenialKind::Credentials(kind) => (S::UNAUTHORIZED, kind, "Credentials required"),
            DenialKind::Permission(kind) => (S::FORBIDDEN, kind, "Not allowed"),
        },
        Error::TooManyRequests(_) => {
            (S::TOO_MANY_REQUESTS, "too-many-requests", "Too many requests")
        }
        Error::AccountsNotLoaded => {
            (S::SERVICE_UNAVAILABLE, "accounts-not-known", "Accounts not loaded yet")
        }
        Error::Account(error) => account_info(error),
        Error::NotInSync(_) => (S::SERVICE_UNAVAILABLE, "not-in-sync", "Not in sync"),
        Error::Syncing => (S::SERVICE_UNAVAILABLE, "syncing", "Not caught up"),
        Error::Unwritable(Unwritable::DuplicateNode) => {
            (S::SERVICE_UNAVAILABLE, "twin", "Two processes of one node")
        }
        Error::SessionAhead => (S::SERVICE_UNAVAILABLE, "session-behind", "Behind this session"),
        Error::TooFewNodes { .. } => (S::SERVICE_UNAVAILABLE, "too-few-nodes", "Too few nodes"),
        Error::TooFewSites { .. } => (S::SERVICE_UNAVAILABLE, "too-few-sites", "Too few sites"),
        Error::QueueFull => (S::SERVICE_UNAVAILABLE, "queue-full", "Queue full"),
        Error::Stopping => (S::SERVICE_UNAVAILABLE, "stopping", "Stopping"),
        Error::NotReady(_) => (S::SERVICE_UNAVAILABLE, "not-ready", "Not ready"),
        Error::DiskFull => (S::INSUFFICIENT_STORAGE, "disk-full", "Disk full"),
        Error::Damaged(_) => (S::INTERNAL_SERVER_ERROR, "damaged", "Damaged data"),
        Error::Internal(_) => (S::INTERNAL_SERVER_ERROR, "internal", "Internal error"),
    }
}

fn account_info(error: &AccountError) -> ProblemInfo {
    use StatusCode as S;
    match error {
        AccountError::Exists { .. } => (S::CONFLICT, "account-exists", "Name in use"),
        AccountError::Unknown { .. }
        | AccountError::NoToken(_)
        | AccountError::UnknownToken(_)
        | AccountError::NotMember { .. } => (S::NOT_FOUND, "account-unknown", "No such account"),
        AccountError::UserMissing | AccountError::Ttl(_) | AccountError::Disabled(_) => {
            (S::UNPROCESSABLE_ENTITY, "content-wrong", "Invalid content")
        }
        AccountError::NoKey => (S::SERVICE_UNAVAILABLE, "no-signing-key", "No signing key"),
        AccountError::Contended => (S::CONFLICT, "contended", "Contended account"),
        // `From<AccountError>` converts these to other problems.
        AccountError::MissingScope(_)
        | AccountError::Read(_)
        | AccountError::Record(_)
        | AccountError::Submit(_)
        | AccountError::Refused(_) => (S::INTERNAL_SERVER_ERROR, "internal", "Internal error"),
    }
}

impl Problem {
    pub fn query(name: impl Into<String>, reason: impl Into<String>) -> Self {
        Self::Query { name: name.into(), reason: reason.into() }
    }

    /// For a header that is not visible ASCII.
    pub fn header(name: &'static str) -> Self {
        Self::Header { name, reason: "must be visible ASCII".to_owned() }
    }

    pub fn status(&self) -> StatusCode {
        self.info().0
    }

    fn info(&self) -> ProblemInfo {
        use StatusCode as S;
        match self {
            Self::Operation(error) => {
                let info = operation_info(error);
                debug_assert_eq!(error.is_of_node(), info.0.is_server_error(), "{error}");
                info
            }
            Self::Query { .. } => (S::BAD_REQUEST, "query-malformed", "Malformed query"),
            Self::Header { .. } => (S::BAD_REQUEST, "header-malformed", "Malformed header"),
            Self::CursorUnknown => (S::CONFLICT, "cursor-unknown", "Unknown cursor"),
            Self::HeadersTooLarge(_) => {
                (S::REQUEST_HEADER_FIELDS_TOO_LARGE, "headers-too-large", "Headers too large")
            }
            Self::JsonValue(_) => (S::BAD_REQUEST, "json-malformed", "Malformed JSON"),
            Self::IncompleteBody => (S::BAD_REQUEST, "body-broke-off", "Incomplete body"),
            Self::MediaType { .. } => {
                (S::UNSUPPORTED_MEDIA_TYPE, "content-type-not-taken", "Unsupported content type")
            }
            Self::TooSlow(_) => (S::REQUEST_TIMEOUT, "too-slow", "Too slow"),
            Self::NoEdge => (S::NOT_FOUND, "not-an-edge", "Not an edge"),
            Self::StillInvited => (S::CONFLICT, "still-invited", "Still an edge"),
            Self::NoArchive(_) => (S::NOT_FOUND, "archive-absent", "No such archive"),
            Self::Backup(BeginError::Busy(_)) => {
                (S::CONFLICT, "backup-running", "Backup being made")
            }
            Self::Backup(BeginError::NotCaughtUp) => {
                (S::SERVICE_UNAVAILABLE, "syncing", "Not caught up")
            }
            Self::Backup(BeginError::NotOnDisk) => (S::NOT_FOUND, "switched-off", "Switched off"),
            Self::BackupStorage(_) => (S::BAD_GATEWAY, "backup-place", "Backup storage failed"),
            Self::NoRoute => (S::NOT_FOUND, "no-route", "No such route"),
            Self::Method(_) => (S::METHOD_NOT_ALLOWED, "method-not-allowed", "Method not allowed"),
            Self::WeakTag => (S::PRECONDITION_FAILED, "condition-failed", "Condition failed"),
            Self::IssuerUnreachable(_) | Self::SignInFailed(_) => {
                (S::SERVICE_UNAVAILABLE, "issuer-unreachable", "Issuer not reachable")
            }
            Self::CrossOrigin => (S::FORBIDDEN, "foreign-page", "Cross-origin request"),
            Self::ReadOnlyByConfiguration(_) => {
                (S::CONFLICT, "read-only-configured", "Read-only by configuration")
            }
            Self::OnlyMember => (S::CONFLICT, "only-member", "Only member"),
            Self::NotMember => (S::CONFLICT, "not-a-member", "Not a member"),
            Self::NothingToRejoin | Self::SiteKeepsStore(_) => {
                (S::CONFLICT, "nothing-to-rejoin", "Nothing to join")
            }
            Self::NotForgotten(NotForgotten::Unknown(_)) => {
                (S::NOT_FOUND, "member-unknown", "No such member")
            }
            Self::NotForgotten(NotForgotten::Site(ForgetError::UnknownSite)) => {
                (S::NOT_FOUND, "site-unknown", "No such site")
            }
            Self::NotForgotten(_) => (S::CONFLICT, "member-kept", "Not forgotten"),
            Self::SiteStays(_) => (S::CONFLICT, "site-stays", "Site cannot leave"),
            Self::NotUpgraded(_) => (S::CONFLICT, "not-upgraded", "Not upgraded"),
            Self::Session(_) => (S::BAD_REQUEST, "session-invalid", "Invalid session"),
            Self::Behind(_) => (S::SERVICE_UNAVAILABLE, "session-behind", "Behind this session"),
            Self::TooManyStreams { .. } => {
                (S::SERVICE_UNAVAILABLE, "too-many-streams", "Too many streams")
            }
            Self::Consul(error) => (error.status(), "consul", "Refused"),
        }
    }

    /// Details for the log that clients must not see.
    fn internal(&self) -> Option<&str> {
        match self {
            Self::Operation(Error::Damaged(text) | Error::Internal(text)) => Some(text),
            _ => None,
        }
    }

    /// The problem document.
    pub fn view(&self, request_id: Option<String>) -> ProblemView {
        let (status, slug, title) = self.info();
        let (absence, since) = match self {
            Self::Operation(Error::Absent(absence)) => absence_view(*absence),
            _ => (None, None),
        };
        ProblemView {
            kind: format!("urn:kvs:problem:{slug}"),
            title: title.to_owned(),
            status: status.as_u16(),
            detail: self.to_string(),
            request_id,
            absence,
            since,
        }
    }

    /// The response for the problem. Internal details are logged under the request ID.
    pub fn response(&self) -> Response<Body> {
        let request_id = format!("{:016x}", rand::random::<u64>());
        if let Some(text) = self.internal() {
            tracing::error!(request_id, error = text, "a request failed");
        }
        let view = self.view(Some(request_id));
        // Plain structs, whose serialization cannot fail.
        let body = serde_json::to_vec(&view).unwrap_or_default();
        let mut response = Response::new(Body::from(body));
        *response.status_mut() = self.status();
        let headers = response.headers_mut();
        let kind = HeaderValue::from_static(kvs_client::PROBLEM_CONTENT_TYPE);
        headers.insert(CONTENT_TYPE, kind);
        if self.status() == StatusCode::SERVICE_UNAVAILABLE {
            headers.insert(RETRY_AFTER, HeaderValue::from_static("1"));
        }
        if let Self::Operation(Error::TooManyRequests(too_many)) = self {
            headers.insert(RETRY_AFTER, too_many.retry_after().into());
            rate_limit::set_headers(too_many.status(), headers);
        }
        if let Self::Operation(Error::Denied(denial)) = self
            && self.status() == StatusCode::UNAUTHORIZED
        {
            headers.insert(WWW_AUTHENTICATE, challenge(denial));
        }
        if let Self::Method(allowed) = self
            && let Ok(allowed) = HeaderValue::from_str(allowed)
        {
            headers.insert(ALLOW, allowed);
        }
        response
    }
}

/// The value of `WWW-Authenticate` (RFC 6750, section 3).
const fn challenge(denial: &Denial) -> HeaderValue {
    HeaderValue::from_static(match denial {
        Denial::Token(_) => "Bearer realm=\"kvs\", error=\"invalid_token\"",
        Denial::MalformedCredentials => "Bearer realm=\"kvs\", error=\"invalid_request\"",
        _ => "Bearer realm=\"kvs\"",
    })
}

fn absence_view(absence: Absence) -> (Option<AbsenceView>, Option<u64>) {
    match absence {
        Absence::NeverWritten => (Some(AbsenceView::NeverWritten), None),
        Absence::DeletedAt(at) => (Some(AbsenceView::Deleted), Some(at.0)),
        Absence::ExpiredAt(at) => (Some(AbsenceView::Expired), Some(at.0)),
    }
}
