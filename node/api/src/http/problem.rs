//! Problems: all errors of the API, with their status codes and problem documents (RFC 9457). Clients of
//! Consul get them in their own form: `routes/consul/error.rs`.

use axum::body::Body;
use http::header::{ALLOW, CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use http::{HeaderValue, Response, StatusCode};
use kvs_client::{Absence as AbsenceView, ErrorCode, Problem as ProblemView};
use kvs_core::engine::ForgetError;
use kvs_core::json::JsonError;
use kvs_core::session::InvalidSession;
use kvs_core::{Absence, KeyError};
use kvs_runtime::backup::BeginError;
use kvs_runtime::backup::storage::BackupStorageError;
use kvs_runtime::node::Unwritable;
use kvs_runtime::node::accounts::AccountError;
use kvs_runtime::node::sessions::Behind;
use thiserror::Error;

use super::request::rate_limit;
use super::routes::consul::ConsulError;
use crate::operations::room::SMALL_RESPONSE;
use crate::operations::{Denial, Error, NotForgotten};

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
    #[error(
        "this node accepts requests from other machines only with TLS: begin its address with https://, and trust \
         {authority}; if a proxy or a mesh encrypts the traffic, set `allow_plain_http: true` on the node"
    )]
    TlsRequired { authority: &'static str },
    #[error("this node does not use a CA of the store: it {0}")]
    NoCa(&'static str),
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

impl<E: Into<Error>> From<E> for Problem {
    fn from(error: E) -> Self {
        Self::Operation(error.into())
    }
}

impl From<BackupStorageError> for Problem {
    fn from(error: BackupStorageError) -> Self {
        tracing::warn!(error = &error as &dyn std::error::Error, "the backup storage failed");
        Self::BackupStorage(error.to_string())
    }
}

fn operation_code(error: &Error) -> ErrorCode {
    use ErrorCode as C;
    match error {
        Error::Key(KeyError::System) => C::SystemKey,
        Error::Key(_) => C::KeyMalformed,
        Error::Cursor(_) => C::CursorMalformed,
        Error::Json(_) => C::JsonMalformed,
        Error::ContentType(_) => C::ContentTypeMalformed,
        Error::Content(_) => C::ContentWrong,
        Error::Patch(_) => C::PatchImpossible,
        Error::TooLarge { .. } | Error::TooManyKeys(_) => C::TooLarge,
        Error::Item { error, .. } => operation_code(error),
        Error::Absent(_) => C::KeyAbsent,
        Error::NoRevision(_) => C::RevisionAbsent,
        Error::PastUnknown(_) => C::PastUnknown,
        Error::SchemaViolated(_) => C::SchemaViolated,
        Error::NoRule(_) => C::RuleAbsent,
        Error::MemberUnreachable(_) => C::MemberUnreachable,
        Error::NoDeployment(_) => C::DeploymentAbsent,
        Error::Overtaken(_) => C::DeploymentOvertaken,
        Error::PrefixManaged(_) => C::PrefixManaged,
        Error::Held(_) => C::Held,
        Error::OwnedElsewhere(_) => C::Mirrored,
        Error::NotCopied(_) => C::NotCopied,
        Error::NotGranted(_) => C::NotInvited,
        Error::EdgeTooOld => C::EdgeTooOld,
        Error::HubBusy => C::HubBusy,
        Error::Unpacking => C::BackupUnpacking,
        Error::NoBackup(_) => C::BackupAbsent,
        Error::SwitchedOff { .. } => C::SwitchedOff,
        Error::Precondition(_) => C::ConditionFailed,
        Error::TargetExists(_) => C::TargetExists,
        Error::Incomplete(_) => C::Incomplete,
        Error::Contended => C::Contended,
        Error::ReadOnly => C::ReadOnly,
        Error::ReadOnlyByConfiguration => C::ReadOnlyConfigured,
        Error::OnlyMember => C::OnlyMember,
        Error::NotMember => C::NotAMember,
        Error::NothingToRejoin | Error::SiteKeepsStore(_) => C::NothingToRejoin,
        Error::NotForgotten(NotForgotten::Unknown(_)) => C::MemberUnknown,
        Error::NotForgotten(NotForgotten::Site(ForgetError::UnknownSite)) => C::SiteUnknown,
        Error::NotForgotten(_) => C::MemberKept,
        Error::SiteStays(_) => C::SiteStays,
        Error::NotUpgraded(_) => C::NotUpgraded,
        Error::Departing(_) => C::Departing,
        Error::NotLocal => C::NotHere,
        Error::Denied(denial) => denial.code(),
        Error::TooManyRequests(_) => C::TooManyRequests,
        Error::AccountsNotLoaded => C::AccountsNotKnown,
        Error::Account(error) => account_code(error),
        Error::NotInSync(_) => C::NotInSync,
        Error::Syncing => C::Syncing,
        Error::Unwritable(Unwritable::DuplicateNode) => C::Twin,
        Error::SessionAhead => C::SessionBehind,
        Error::TooFewNodes { .. } => C::TooFewNodes,
        Error::TooFewSites { .. } => C::TooFewSites,
        Error::QueueFull | Error::ResponsesFull => C::QueueFull,
        Error::QuotaExceeded(_) => C::QuotaExceeded,
        Error::Stopping => C::Stopping,
        Error::NotReady(_) => C::NotReady,
        Error::DiskFull => C::DiskFull,
        Error::Damaged(_) => C::Damaged,
        Error::Internal(_) => C::Internal,
    }
}

const fn account_code(error: &AccountError) -> ErrorCode {
    use ErrorCode as C;
    match error {
        AccountError::Exists { .. } => C::AccountExists,
        AccountError::Unknown { .. }
        | AccountError::NoToken(_)
        | AccountError::UnknownToken(_)
        | AccountError::NotMember { .. } => C::AccountUnknown,
        AccountError::UserMissing
        | AccountError::Ttl(_)
        | AccountError::Ancestors(_)
        | AccountError::Disabled(_) => C::ContentWrong,
        AccountError::NoKey => C::NoSigningKey,
        AccountError::Contended => C::Contended,
        // `From<AccountError>` converts these to other problems.
        AccountError::MissingScope(_)
        | AccountError::GroupOfModes(_)
        | AccountError::Read(_)
        | AccountError::Record(_)
        | AccountError::Submit(_)
        | AccountError::Refused(_) => C::Internal,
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
        match self {
            Self::Consul(error) => error.status(),
            _ => StatusCode::from_u16(self.code().status())
                .unwrap_or(StatusCode::INTERNAL_SERVER_ERROR),
        }
    }

    fn code(&self) -> ErrorCode {
        use ErrorCode as C;
        match self {
            Self::Operation(error) => {
                let code = operation_code(error);
                debug_assert_eq!(error.is_of_node(), code.status() >= 500, "{error}");
                code
            }
            Self::Query { .. } => C::QueryMalformed,
            Self::Header { .. } => C::HeaderMalformed,
            Self::CursorUnknown => C::CursorUnknown,
            Self::HeadersTooLarge(_) => C::HeadersTooLarge,
            Self::JsonValue(_) => C::JsonMalformed,
            Self::IncompleteBody => C::BodyBrokeOff,
            Self::MediaType { .. } => C::ContentTypeNotTaken,
            Self::TooSlow(_) => C::TooSlow,
            Self::NoEdge => C::NotAnEdge,
            Self::StillInvited => C::StillInvited,
            Self::NoArchive(_) => C::ArchiveAbsent,
            Self::Backup(BeginError::Busy(_)) => C::BackupRunning,
            Self::Backup(BeginError::NotCaughtUp) => C::Syncing,
            Self::Backup(BeginError::NotOnDisk) | Self::NoCa(_) => C::SwitchedOff,
            Self::BackupStorage(_) => C::BackupPlace,
            Self::NoRoute => C::NoRoute,
            Self::Method(_) => C::MethodNotAllowed,
            Self::WeakTag => C::ConditionFailed,
            Self::IssuerUnreachable(_) | Self::SignInFailed(_) => C::IssuerUnreachable,
            Self::CrossOrigin => C::ForeignPage,
            Self::TlsRequired { .. } => C::TlsRequired,
            Self::Session(_) => C::SessionInvalid,
            Self::Behind(_) => C::SessionBehind,
            Self::TooManyStreams { .. } => C::TooManyStreams,
            Self::Consul(_) => C::Consul,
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
        let title = match self {
            Self::Operation(Error::Account(AccountError::Contended)) => "Contended account",
            _ => self.code().title(),
        };
        let (absence, since) = match self {
            Self::Operation(Error::Absent(absence)) => absence_view(*absence),
            _ => (None, None),
        };
        // It can quote the request, and must stay a response that needs no room.
        let mut detail = self.to_string();
        detail.truncate(detail.floor_char_boundary(SMALL_RESPONSE / 2));
        ProblemView {
            kind: self.code().kind().to_owned(),
            title: title.to_owned(),
            status: self.status().as_u16(),
            detail,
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
        let mut response = response_with(&self.view(Some(request_id)));
        let headers = response.headers_mut();
        // A lack of TLS has this status only because subscribers then keep their values. Waiting does not mend it.
        if self.status() == StatusCode::SERVICE_UNAVAILABLE
            && !matches!(self, Self::TlsRequired { .. })
        {
            headers.insert(RETRY_AFTER, HeaderValue::from_static("1"));
        }
        if let Self::Operation(Error::TooManyRequests(too_many)) = self {
            headers.insert(RETRY_AFTER, too_many.retry_after().into());
            rate_limit::set_headers(too_many.status(), headers);
        }
        if let Self::Operation(error) = self
            && let Error::Denied(denial) = error.cause()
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

fn response_with(view: &ProblemView) -> Response<Body> {
    // Plain structs, whose serialization cannot fail.
    let mut response = Response::new(Body::from(serde_json::to_vec(view).unwrap_or_default()));
    *response.status_mut() =
        StatusCode::from_u16(view.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let kind = HeaderValue::from_static(kvs_client::PROBLEM_CONTENT_TYPE);
    response.headers_mut().insert(CONTENT_TYPE, kind);
    response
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
