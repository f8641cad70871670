//! The errors of operations. `http/problem.rs` gives each its status code.

use kvs_core::decide::Rejection;
use kvs_core::engine::UpgradeError;
use kvs_core::json::{JsonError, PatchError};
use kvs_core::value::BadContentType;
use kvs_core::{Absence, KeyError, VersionId};
use kvs_runtime::cluster::{LeaveSiteError, RejoinSiteError};
use kvs_runtime::database::admin::Departure;
use kvs_runtime::database::{Contended, ReadError};
use kvs_runtime::node::Unwritable;
use kvs_runtime::node::accounts::AccountError;
use kvs_runtime::node::edge::{NotCopied, OwnedElsewhere};
use kvs_storage::quotas::Exceeded;
use kvs_storage::records::BadCursor;
use kvs_storage::store::StoreError;
use kvs_storage::writer::{SubmitError, WriteError};
use thiserror::Error;

use super::{Denial, NotForgotten, TooManyRequests};

/// Why an operation fails. `Display` is the text that clients receive.
#[derive(Debug, Error)]
pub enum Error {
    #[error("{0}")]
    Key(#[from] KeyError),
    #[error("{0}")]
    Cursor(#[from] BadCursor),
    #[error("the body is {0}")]
    Json(#[from] JsonError),
    #[error("{0}")]
    ContentType(#[from] BadContentType),
    /// The request is well-formed, but its content is invalid.
    #[error("{0}")]
    Content(String),
    #[error("{0}")]
    Patch(#[from] PatchError),
    #[error("the {what} has more than {limit} bytes, the most that is allowed")]
    TooLarge { what: &'static str, limit: usize },
    #[error("more than {0} keys would change, the most that can be written together")]
    TooManyKeys(usize),
    /// The item at this index is refused, and with it all others of its request.
    #[error("item {index} ({key}): {error}")]
    Item { index: usize, key: String, error: Box<Self> },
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
    #[error("{}", describe_no_deployment(.0.as_deref()))]
    NoDeployment(Option<String>),
    /// Has the current deployment, which is not the one that the request expects.
    #[error(
        "the current deployment of this prefix is {}, which the request does not name as `previous`; plan again",
        .0.as_deref().unwrap_or("none")
    )]
    Overtaken(Option<String>),
    #[error(
        "deployments manage {0}, and their prefixes cannot lie within each other; deploy there, or first run \
         `kvs deployment release` for it"
    )]
    PrefixManaged(String),
    /// A hold keeps a value of the deployment out.
    #[error("{0}")]
    Held(String),
    #[error(transparent)]
    OwnedElsewhere(#[from] OwnedElsewhere),
    #[error(transparent)]
    NotCopied(#[from] NotCopied),
    /// An edge asks for more than its hub has given it.
    #[error("{0}")]
    NotGranted(String),
    /// Its status must be 400. Edges of all releases show the text of that status and keep trying, whereas 403, 409 and 422
    /// tell them that the hub has lost its data.
    #[error(
        "this edge runs a release before {oldest}, which the hub no longer serves; upgrade the edge to {oldest} or later, \
         and it continues with its keys and pending writes",
        oldest = kvs_core::release::OLDEST
    )]
    EdgeTooOld,
    #[error("this node is busy with the comparisons of other edges; try again in a moment")]
    HubBusy,
    #[error("the backup is being unpacked; try again in a moment")]
    Unpacking,
    #[error("there is no backup {0:?}")]
    NoBackup(String),
    /// The setting that enables the route is off.
    #[error("{switch} is off on this node, so this route is not available")]
    SwitchedOff { switch: &'static str },
    /// The condition of a request does not hold for the current version.
    #[error("{}", describe_precondition(*.0))]
    Precondition(Option<VersionId>),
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
    #[error(
        "this node's configuration has `read_only: true`, which takes precedence; change it there"
    )]
    ReadOnlyByConfiguration,
    #[error(
        "this node is the only member of its cluster, so its data would be lost; let another node join \
         first, or just stop this one"
    )]
    OnlyMember,
    #[error("this node is not a member of its cluster yet")]
    NotMember,
    #[error(
        "this node has not left its cluster, and reaches no node of another store, so there is nothing \
         for it to join; a site can rejoin once `kvs site list` shows that its link is refused, and \
         `kvs cluster status` shows the progress of a node that rejoins"
    )]
    NothingToRejoin,
    #[error(transparent)]
    NotForgotten(#[from] NotForgotten),
    /// It is no fault of this node, so clients and load balancers must not turn away from it.
    #[error("{0}")]
    MemberUnreachable(String),
    #[error("the site stays in its cluster: {0}")]
    SiteStays(#[from] LeaveSiteError),
    #[error("the site keeps its store: {0}")]
    SiteKeepsStore(#[from] RejoinSiteError),
    #[error("the cluster keeps its current data format: {0}")]
    NotUpgraded(UpgradeError),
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
    #[error("{0}")]
    Account(AccountError),
    #[error(
        "this node has not synced with the member {0} lately, which may have newer values; try again once \
         it is back, or remove it with `kvs cluster remove` if it is lost"
    )]
    NotInSync(String),
    #[error("this node has not caught up with its cluster yet; use another node")]
    Syncing,
    #[error(
        "{needed} nodes are to have this write on disk, and {reachable} can be reached; nothing was written. If \
         members are gone for good, remove them, or lower `acks` in the request or in the metadata of the prefix"
    )]
    TooFewNodes { needed: usize, reachable: usize },
    #[error(
        "{needed} sites are to have this write on disk, and {reachable} can be reached directly, counting this \
         one; nothing was written. If a site is gone for good, lower `sites` in the request or in the metadata of the prefix"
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
    #[error(
        "this node has no memory left for another large request or response of this user; try again in a moment"
    )]
    ResponsesFull,
    #[error("this would exceed a quota: {0}")]
    QuotaExceeded(Box<Exceeded>),
    #[error("the node is stopping; use another node")]
    Stopping,
    #[error("the node is not ready: {0}")]
    NotReady(&'static str),
    #[error("the disk is full: reads still work, and writes will once there is space")]
    DiskFull,
    /// Stored data is corrupt. The text is only logged.
    #[error("the stored data is damaged and is not returned; the node's log has the details")]
    Damaged(String),
    /// The text is only logged.
    #[error("the request failed in the node; its log has the reason under this request ID")]
    Internal(String),
}

impl Error {
    /// Names the item that has caused the error. The state of the node concerns no item.
    #[must_use]
    pub fn of_item(self, index: usize, key: &str) -> Self {
        if self.is_of_node() {
            return self;
        }
        Self::Item { index, key: key.to_owned(), error: Box::new(self) }
    }

    /// The error without the item that has caused it.
    pub fn cause(&self) -> &Self {
        if let Self::Item { error, .. } = self { error } else { self }
    }

    /// Whether the cause is the state of this node, so that the same request can succeed later or on another node.
    pub const fn is_of_node(&self) -> bool {
        matches!(
            self,
            Self::NotCopied(_)
                | Self::HubBusy
                | Self::Unpacking
                | Self::Account(AccountError::NoKey)
                | Self::AccountsNotLoaded
                | Self::Syncing
                | Self::NotInSync(_)
                | Self::SessionAhead
                | Self::NotReady(_)
                | Self::TooFewNodes { .. }
                | Self::TooFewSites { .. }
                | Self::Unwritable(_)
                | Self::Departing(_)
                | Self::Stopping
                | Self::QueueFull
                | Self::ResponsesFull
                | Self::DiskFull
                | Self::Damaged(_)
                | Self::Internal(_)
        )
    }
}

fn describe_departure(departure: Departure) -> &'static str {
    match departure {
        Departure::Left => "this node serves no data: it has left its cluster",
        _ => "this node refuses writes of clients: it is leaving its cluster",
    }
}

fn describe_no_deployment(id: Option<&str>) -> String {
    match id {
        Some(id) => format!("this node knows no deployment {id} of exactly this prefix"),
        None => "exactly this prefix has no current deployment".to_owned(),
    }
}

fn describe_precondition(current: Option<VersionId>) -> String {
    match current {
        Some(uuid) => format!("the condition does not hold: the current version is {uuid}"),
        None => "the condition does not hold: the key is absent".to_owned(),
    }
}

impl From<StoreError> for Error {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Full { .. } => Self::DiskFull,
            StoreError::Damaged(_) | StoreError::Row { .. } => Self::Damaged(error.to_string()),
            StoreError::Failed(_) => Self::Internal(error.to_string()),
        }
    }
}

impl From<ReadError> for Error {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Store(error) => error.into(),
            ReadError::Aborted(error) => Self::Internal(error.to_string()),
        }
    }
}

impl From<SubmitError> for Error {
    fn from(error: SubmitError) -> Self {
        match error {
            SubmitError::QueueFull => Self::QueueFull,
            SubmitError::Stopping => Self::Stopping,
            SubmitError::Leaving => Self::Departing(Departure::Leaving),
            SubmitError::Store(error) => error.into(),
        }
    }
}

impl From<AccountError> for Error {
    fn from(error: AccountError) -> Self {
        match error {
            AccountError::MissingScope(missing) => Denial::from(missing).into(),
            AccountError::GroupOfModes(right) => Denial::GroupOfModes(right).into(),
            AccountError::Read(error) => error.into(),
            AccountError::Submit(error) => error.into(),
            AccountError::Refused(refused) => refused.into(),
            AccountError::Record(error) => Self::Damaged(error.to_string()),
            error => Self::Account(error),
        }
    }
}

impl From<WriteError> for Error {
    fn from(refused: WriteError) -> Self {
        match refused {
            WriteError::Rejected(rejection) => rejection.into(),
            WriteError::Damaged => Self::Damaged(refused.to_string()),
            WriteError::Full => Self::DiskFull,
        }
    }
}

impl From<Rejection> for Error {
    fn from(rejection: Rejection) -> Self {
        match rejection {
            Rejection::Absent(absence) => Self::Absent(absence),
            Rejection::Condition { current } => Self::Precondition(current),
            Rejection::Changed => Self::Contended,
        }
    }
}

impl From<Contended> for Error {
    fn from(Contended: Contended) -> Self {
        Self::Contended
    }
}
