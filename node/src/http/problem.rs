//! Problems: all errors of the API, with their status codes and problem documents (RFC 9457). Clients of
//! Consul get them in their own form: `routes/consul/error.rs`.

mod conversions;

use axum::body::Body;
use http::header::{ALLOW, CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use http::{HeaderValue, Response, StatusCode};
use kvs_client::{Absence as AbsenceView, Problem as ProblemView};
use kvs_core::engine::{ForgetError, UpgradeError};
use kvs_core::json::{JsonError, PatchError};
use kvs_core::session::InvalidSession;
use kvs_core::value::BadContentType;
use kvs_core::{Absence, KeyError, VersionId};
use thiserror::Error;

use super::denial::{Denial, DenialKind};
use super::request::rate_limit::{self, TooManyRequests};
use super::routes::consul::ConsulError;
use crate::backup::BeginError;
use crate::cluster::LeaveSiteError;
use crate::database::admin::{Departure, ReadOnlyByConfiguration};
use crate::node::Unwritable;
use crate::node::accounts::AccountError;
use crate::node::edge::{NotCopied, OwnedElsewhere};
use crate::node::sessions::Behind;
use crate::storage::records::BadCursor;

/// Why a request fails. `Display` is the `detail` that clients receive.
#[derive(Debug, Error)]
pub enum Problem {
    #[error("{0}")]
    Key(#[from] KeyError),
    #[error("query parameter {name}: {reason}")]
    Query { name: String, reason: String },
    #[error("header {name}: {reason}")]
    Header { name: &'static str, reason: String },
    #[error("{0}")]
    Cursor(#[from] BadCursor),
    /// The cursor is valid, but its position is no longer in the store.
    #[error(
        "this node cannot continue from this cursor: deletes after it were purged, writes before it were lost, or it is \
         of another cluster; discard what you have read, and omit the cursor to start from the beginning"
    )]
    CursorUnknown,
    #[error("the headers have more than {0} bytes, the most that is allowed")]
    HeadersTooLarge(usize),
    #[error("the body is {0}")]
    Json(#[from] JsonError),
    /// The same for the body of a value, which need not be JSON.
    #[error(
        "the body is {0}; to store text, put it in double quotes or send it with `content-type: text/plain`, and \
         anything else with its own type"
    )]
    JsonValue(JsonError),
    #[error("the connection closed before the whole body was received")]
    IncompleteBody,
    #[error("{0}")]
    ContentType(#[from] BadContentType),
    #[error("this route does not accept a body of type {given}; send {allowed}")]
    MediaType { given: String, allowed: &'static str },
    /// The body is valid JSON with invalid content.
    #[error("{0}")]
    Content(String),
    #[error("{0}")]
    Patch(#[from] PatchError),
    #[error("the {what} has more than {limit} bytes, the most that is allowed")]
    TooLarge { what: &'static str, limit: usize },
    #[error("the request did not arrive within {0:?}")]
    TooSlow(std::time::Duration),
    #[error("{0}")]
    Absent(Absence),
    #[error("this key has no revision {0}, or not any more")]
    NoRevision(VersionId),
    #[error("{0}")]
    PastUnknown(String),
    #[error("{0}")]
    SchemaViolated(Box<kvs_client::Violation>),
    #[error("there is no {0} for exactly this path")]
    NoRule(&'static str),
    #[error("{0} need data format 4; run `kvs cluster upgrade` first")]
    NeedsUpgrade(&'static str),
    #[error(transparent)]
    OwnedElsewhere(#[from] OwnedElsewhere),
    #[error(transparent)]
    NotCopied(#[from] NotCopied),
    /// An edge asks for more than its hub has given it.
    #[error("{0}")]
    NotGranted(String),
    #[error("this node is busy with the comparisons of other edges; try again in a moment")]
    HubBusy,
    #[error("this store is no edge; at a hub, `kvs edge list` shows its edges")]
    NoEdge,
    #[error(
        "this node still has an invitation; first remove the setting `edge_file`, and restart it"
    )]
    StillInvited,
    #[error("the backup is being unpacked; try again in a moment")]
    Unpacking,
    #[error("there is no backup {0:?}")]
    NoBackup(String),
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
    /// The setting that enables the route is off.
    #[error("{switch} is off on this node, so this route is not available")]
    SwitchedOff { switch: &'static str },
    #[error("this method is not allowed here; allowed are {0}")]
    Method(String),
    /// The condition of a request does not hold for the current version.
    #[error("{}", describe_precondition(*.0))]
    Precondition(Option<VersionId>),
    /// The same for a condition that no version can meet.
    #[error(
        "the condition does not hold: a weak tag (W/) in If-Match matches no version; proxies make tags weak \
         when they compress answers: leave out the W/"
    )]
    WeakTag,
    /// A copy or move would replace something, and was not asked to.
    #[error("{0}")]
    TargetExists(String),
    /// Only a part of the work was done, and that part stands.
    #[error("{0}")]
    Incomplete(String),
    /// Writes from other nodes came between the read and the write of every attempt.
    #[error("other nodes keep changing the key; try again, or send all its writes to one node")]
    Contended,
    #[error("this node is in read-only mode: it refuses writes of clients")]
    ReadOnly,
    #[error("{}; use another node", describe_departure(*.0))]
    Departing(Departure),
    #[error(
        "while `auth_enabled` is false, this route accepts requests only from the machine that the node \
         runs on"
    )]
    NotLocal,
    #[error("{0}")]
    Denied(#[from] Denial),
    #[error(transparent)]
    TooManyRequests(#[from] TooManyRequests),
    #[error(
        "this node has not loaded the accounts of its cluster yet, so it cannot check credentials; use \
         another node, or try again in a moment"
    )]
    AccountsNotLoaded,
    #[error(
        "the token cannot be checked, since its issuer {0} is unreachable; try again, or use other credentials"
    )]
    IssuerUnreachable(String),
    #[error("the node cannot complete the sign-in: {0}")]
    SignInFailed(String),
    #[error("{0}")]
    Account(AccountError),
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
         for it to join"
    )]
    NothingToRejoin,
    #[error(
        "this node has not synced with the member {0} lately, which may have newer values; try again once \
         it is back, or forget it if it is lost"
    )]
    NotInSync(String),
    #[error(transparent)]
    NotForgotten(#[from] NotForgotten),
    #[error("the site stays in its cluster: {0}")]
    SiteStays(#[from] LeaveSiteError),
    #[error("the cluster keeps its current data format: {0}")]
    NotUpgraded(UpgradeError),
    #[error("this node has not caught up with its cluster yet; use another node")]
    Syncing,
    #[error("header kvs-session: {0}")]
    Session(#[from] InvalidSession),
    #[error(transparent)]
    Behind(#[from] Behind),
    #[error(
        "{needed} nodes are to have this write on disk, and {reachable} can be reached; nothing was written"
    )]
    TooFewNodes { needed: usize, reachable: usize },
    #[error(
        "{needed} sites are to have this write on disk, and {reachable} can be reached directly, counting this \
         one; nothing was written"
    )]
    TooFewSites { needed: usize, reachable: usize },
    /// The session has a write from a node whose clock is far ahead.
    #[error(
        "this session knows writes that are dated too far ahead of this node's clock; correct the clocks, or use \
         another node"
    )]
    SessionAhead,
    /// Other nodes would refuse the write.
    #[error("this node refuses writes now: {0}")]
    Unwritable(#[from] Unwritable),
    #[error("the write queue is full; try again in a moment")]
    QueueFull,
    #[error("the node is stopping; use another node")]
    Stopping,
    #[error(
        "{whose} has {limit} streams open, the most that is allowed; close one, or raise `{setting}`"
    )]
    TooManyStreams { whose: &'static str, limit: usize, setting: &'static str },
    #[error("the node is not ready: {0}")]
    NotReady(&'static str),
    /// Only on the routes of Consul, whose errors are texts.
    #[error(transparent)]
    Consul(#[from] ConsulError),
    #[error("the disk is full: reads still work, and writes will once there is space")]
    DiskFull,
    /// Stored data is corrupt. The text is only logged.
    #[error("the stored data is damaged and is not returned; the node's log has the details")]
    Damaged(String),
    /// The text is only logged.
    #[error("the request failed in the node; its log has the reason under this request ID")]
    Internal(String),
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
        "{0} is reachable and would lose its data: let it leave (`kvs cluster leave` on it), or stop it first"
    )]
    Reachable(String),
    #[error("this node is not a member of the cluster itself; use another node")]
    NotMember,
    #[error(transparent)]
    Site(ForgetError),
}

fn describe_departure(departure: Departure) -> &'static str {
    match departure {
        Departure::Leaving => "this node refuses writes of clients: it is leaving its cluster",
        Departure::Left => "this node serves no data: it has left its cluster",
    }
}

fn describe_precondition(current: Option<VersionId>) -> String {
    match current {
        Some(uuid) => format!("the condition does not hold: the current version is {uuid}"),
        None => "the condition does not hold: the key is absent".to_owned(),
    }
}

/// What identifies a problem to clients.
struct ProblemInfo {
    status: StatusCode,
    /// The last part of `type`, which never changes.
    slug: &'static str,
    title: &'static str,
}

const fn info(status: StatusCode, slug: &'static str, title: &'static str) -> ProblemInfo {
    ProblemInfo { status, slug, title }
}

fn account_info(error: &AccountError) -> ProblemInfo {
    use StatusCode as S;
    match error {
        AccountError::Exists { .. } => info(S::CONFLICT, "account-exists", "Name in use"),
        AccountError::Unknown { .. }
        | AccountError::NoToken(_)
        | AccountError::UnknownToken(_)
        | AccountError::NotMember { .. } => {
            info(S::NOT_FOUND, "account-unknown", "No such account")
        }
        AccountError::UserMissing | AccountError::Ttl(_) | AccountError::Disabled(_) => {
            info(S::UNPROCESSABLE_ENTITY, "content-wrong", "Invalid content")
        }
        AccountError::NoKey => info(S::SERVICE_UNAVAILABLE, "no-signing-key", "No signing key"),
        AccountError::Contended => info(S::CONFLICT, "contended", "Contended account"),
        // `From<AccountError>` converts these to other problems.
        AccountError::MissingScope(_)
        | AccountError::Read(_)
        | AccountError::Record(_)
        | AccountError::Submit(_)
        | AccountError::Refused(_) => info(S::INTERNAL_SERVER_ERROR, "internal", "Internal error"),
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
        self.info().status
    }

    fn info(&self) -> ProblemInfo {
        use StatusCode as S;
        match self {
            Self::Key(KeyError::System) => info(S::FORBIDDEN, "system-key", "Reserved key"),
            Self::Key(_) => info(S::BAD_REQUEST, "key-malformed", "Malformed key"),
            Self::Query { .. } => info(S::BAD_REQUEST, "query-malformed", "Malformed query"),
            Self::Header { .. } => info(S::BAD_REQUEST, "header-malformed", "Malformed header"),
            Self::Cursor(_) => info(S::BAD_REQUEST, "cursor-malformed", "Malformed cursor"),
            Self::CursorUnknown => info(S::CONFLICT, "cursor-unknown", "Unknown cursor"),
            Self::HeadersTooLarge(_) => {
                info(S::REQUEST_HEADER_FIELDS_TOO_LARGE, "headers-too-large", "Headers too large")
            }
            Self::Json(_) | Self::JsonValue(_) => {
                info(S::BAD_REQUEST, "json-malformed", "Malformed JSON")
            }
            Self::IncompleteBody => info(S::BAD_REQUEST, "body-broke-off", "Incomplete body"),
            Self::ContentType(_) => {
                info(S::UNSUPPORTED_MEDIA_TYPE, "content-type-malformed", "Malformed content type")
            }
            Self::MediaType { .. } => info(
                S::UNSUPPORTED_MEDIA_TYPE,
                "content-type-not-taken",
                "Unsupported content type",
            ),
            Self::Content(_) => info(S::UNPROCESSABLE_ENTITY, "content-wrong", "Invalid content"),
            Self::Patch(_) => info(S::UNPROCESSABLE_ENTITY, "patch-impossible", "Impossible patch"),
            Self::TooLarge { .. } => info(S::PAYLOAD_TOO_LARGE, "too-large", "Too large"),
            Self::TooSlow(_) => info(S::REQUEST_TIMEOUT, "too-slow", "Too slow"),
            Self::Absent(_) => info(S::NOT_FOUND, "key-absent", "No such key"),
            Self::NoRevision(_) => info(S::NOT_FOUND, "revision-absent", "No such revision"),
            Self::PastUnknown(_) => info(S::CONFLICT, "past-unknown", "Past not known"),
            Self::SchemaViolated(_) => {
                info(S::UNPROCESSABLE_ENTITY, "schema-violated", "Schema violated")
            }
            Self::NoRule(_) => info(S::NOT_FOUND, "rule-absent", "No such rule"),
            Self::NeedsUpgrade(_) => info(S::CONFLICT, "upgrade-needed", "Upgrade needed"),
            Self::OwnedElsewhere(_) => info(S::FORBIDDEN, "mirrored", "Owned by another store"),
            Self::NotCopied(_) => info(S::SERVICE_UNAVAILABLE, "not-copied", "Not copied yet"),
            Self::NotGranted(_) => info(S::CONFLICT, "not-invited", "Not invited"),
            Self::HubBusy => info(S::SERVICE_UNAVAILABLE, "hub-busy", "Hub busy"),
            Self::NoEdge => info(S::NOT_FOUND, "not-an-edge", "Not an edge"),
            Self::StillInvited => info(S::CONFLICT, "still-invited", "Still an edge"),
            Self::Unpacking => {
                info(S::SERVICE_UNAVAILABLE, "backup-unpacking", "Backup being unpacked")
            }
            Self::NoBackup(_) => info(S::NOT_FOUND, "backup-absent", "No such backup"),
            Self::NoArchive(_) => info(S::NOT_FOUND, "archive-absent", "No such archive"),
            Self::Backup(BeginError::Busy(_)) => {
                info(S::CONFLICT, "backup-running", "Backup being made")
            }
            Self::Backup(BeginError::NotCaughtUp) => {
                info(S::SERVICE_UNAVAILABLE, "syncing", "Not caught up")
            }
            Self::Backup(BeginError::NotOnDisk) => {
                info(S::NOT_FOUND, "switched-off", "Switched off")
            }
            Self::BackupStorage(_) => info(S::BAD_GATEWAY, "backup-place", "Backup storage failed"),
            Self::NoRoute => info(S::NOT_FOUND, "no-route", "No such route"),
            Self::SwitchedOff { .. } => info(S::NOT_FOUND, "switched-off", "Switched off"),
            Self::Method(_) => {
                info(S::METHOD_NOT_ALLOWED, "method-not-allowed", "Method not allowed")
            }
            Self::Precondition(_) | Self::WeakTag => {
                info(S::PRECONDITION_FAILED, "condition-failed", "Condition failed")
            }
            Self::TargetExists(_) => info(S::PRECONDITION_FAILED, "target-exists", "Key exists"),
            Self::Incomplete(_) => info(S::CONFLICT, "incomplete", "Done only in part"),
            Self::Contended => info(S::CONFLICT, "contended", "Contended key"),
            Self::ReadOnly => info(S::FORBIDDEN, "read-only", "Read-only mode"),
            Self::Departing(_) => info(S::SERVICE_UNAVAILABLE, "departing", "Leaving the cluster"),
            Self::NotLocal => info(S::FORBIDDEN, "not-here", "Only from the local machine"),
            Self::Denied(denial) => match denial.kind() {
                DenialKind::Unauthorized(kind) => {
                    info(S::UNAUTHORIZED, kind, "Credentials required")
                }
                DenialKind::Forbidden(kind) => info(S::FORBIDDEN, kind, "Not allowed"),
            },
            Self::TooManyRequests(_) => {
                info(S::TOO_MANY_REQUESTS, "too-many-requests", "Too many requests")
            }
            Self::AccountsNotLoaded => {
                info(S::SERVICE_UNAVAILABLE, "accounts-not-known", "Accounts not loaded yet")
            }
            Self::IssuerUnreachable(_) | Self::SignInFailed(_) => {
                info(S::SERVICE_UNAVAILABLE, "issuer-unreachable", "Issuer not reachable")
            }
            Self::Account(error) => account_info(error),
            Self::CrossOrigin => info(S::FORBIDDEN, "foreign-page", "Cross-origin request"),
            Self::ReadOnlyByConfiguration(_) => {
                info(S::CONFLICT, "read-only-configured", "Read-only by configuration")
            }
            Self::OnlyMember => info(S::CONFLICT, "only-member", "Only member"),
            Self::NotMember => info(S::CONFLICT, "not-a-member", "Not a member"),
            Self::NotInSync(_) => info(S::SERVICE_UNAVAILABLE, "not-in-sync", "Not in sync"),
            Self::NothingToRejoin => info(S::CONFLICT, "nothing-to-rejoin", "Nothing to join"),
            Self::NotForgotten(NotForgotten::Unknown(_)) => {
                info(S::NOT_FOUND, "member-unknown", "No such member")
            }
            Self::NotForgotten(NotForgotten::Site(ForgetError::UnknownSite)) => {
                info(S::NOT_FOUND, "site-unknown", "No such site")
            }
            Self::NotForgotten(_) => info(S::CONFLICT, "member-kept", "Not forgotten"),
            Self::SiteStays(_) => info(S::CONFLICT, "site-stays", "Site cannot leave"),
            Self::NotUpgraded(_) => info(S::CONFLICT, "not-upgraded", "Not upgraded"),
            Self::Syncing => info(S::SERVICE_UNAVAILABLE, "syncing", "Not caught up"),
            Self::Unwritable(Unwritable::DuplicateNode) => {
                info(S::SERVICE_UNAVAILABLE, "twin", "Two processes of one node")
            }
            Self::Session(_) => info(S::BAD_REQUEST, "session-invalid", "Invalid session"),
            Self::Behind(_) | Self::SessionAhead => {
                info(S::SERVICE_UNAVAILABLE, "session-behind", "Behind this session")
            }
            Self::TooFewNodes { .. } => {
                info(S::SERVICE_UNAVAILABLE, "too-few-nodes", "Too few nodes")
            }
            Self::TooFewSites { .. } => {
                info(S::SERVICE_UNAVAILABLE, "too-few-sites", "Too few sites")
            }
            Self::QueueFull => info(S::SERVICE_UNAVAILABLE, "queue-full", "Queue full"),
            Self::Stopping => info(S::SERVICE_UNAVAILABLE, "stopping", "Stopping"),
            Self::TooManyStreams { .. } => {
                info(S::SERVICE_UNAVAILABLE, "too-many-streams", "Too many streams")
            }
            Self::NotReady(_) => info(S::SERVICE_UNAVAILABLE, "not-ready", "Not ready"),
            Self::Consul(error) => info(error.status(), "consul", "Refused"),
            Self::DiskFull => info(S::INSUFFICIENT_STORAGE, "disk-full", "Disk full"),
            Self::Damaged(_) => info(S::INTERNAL_SERVER_ERROR, "damaged", "Damaged data"),
            Self::Internal(_) => info(S::INTERNAL_SERVER_ERROR, "internal", "Internal error"),
        }
    }

    /// Details for the log that clients must not see.
    fn internal(&self) -> Option<&str> {
        match self {
            Self::Damaged(text) | Self::Internal(text) => Some(text),
            _ => None,
        }
    }

    /// The problem document.
    pub fn view(&self, request_id: Option<String>) -> ProblemView {
        let ProblemInfo { status, slug, title } = self.info();
        let (absence, since) = match self {
            Self::Absent(absence) => absence_view(*absence),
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
        if let Self::TooManyRequests(too_many) = self {
            headers.insert(RETRY_AFTER, too_many.retry_after().into());
            rate_limit::set_headers(too_many.status(), headers);
        }
        if let Self::Denied(denial) = self
            && self.status() == StatusCode::UNAUTHORIZED
        {
            headers.insert(WWW_AUTHENTICATE, denial.challenge());
        }
        if let Self::Method(allowed) = self
            && let Ok(allowed) = HeaderValue::from_str(allowed)
        {
            headers.insert(ALLOW, allowed);
        }
        response
    }
}

fn absence_view(absence: Absence) -> (Option<AbsenceView>, Option<u64>) {
    match absence {
        Absence::NeverWritten => (Some(AbsenceView::NeverWritten), None),
        Absence::DeletedAt(at) => (Some(AbsenceView::Deleted), Some(at.0)),
        Absence::ExpiredAt(at) => (Some(AbsenceView::Expired), Some(at.0)),
    }
}
