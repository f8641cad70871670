//! The JSON bodies of the API.
//!
//! Times are Unix milliseconds, durations are strings such as `90s`, and cursors are opaque strings. With the feature
//! `openapi`, all types have schemas for the API description.
//!
//! Later releases add fields and variants, so do not build or match these types exhaustively.

mod account;
mod audit;
mod backup;
mod batch;
mod change;
mod cluster;
mod conflict;
mod deployment;
mod deployment_intent;
mod error_code;
mod instances;
mod list;
mod metadata;
mod names;
mod node_problem;
mod operator;
mod past;
mod problem;
mod problem_code;
mod reversal;
#[cfg(feature = "openapi")]
mod schema;
mod site;
mod state;
mod transfer;
mod usage;
mod validation;
mod value;

#[cfg(test)]
mod tests;

#[doc(hidden)]
pub use self::deployment::MAX_NAME_BYTES;
pub use self::{
    account::{
        CreatedToken, Descendant, Explanation, Group, GroupMember, GroupPatch, GroupReference,
        KeyRotation, NewAccount, NewToken, RevokedTokens, RotateKeys, RotatedKeys, SignInCode,
        SignInIssuer, SignInRequest, SignIns, SignedIn, Token, TokenKey, User, UserPatch, WhoAmI,
    },
    audit::{AcknowledgeRequest, AcknowledgedRewrite, AuditEntry, AuditHead, AuditPage, AuditPeer},
    backup::{Backup, BackupFailure, BackupProgress, BackupStarted, BackupStatus, Backups},
    batch::{
        BatchItem, BatchOutcome, BatchRequest, BatchResponse, BatchResult, ImportProblem,
        ParsedFile,
    },
    change::{Change, PolledChanges},
    cluster::{
        BUILD_PROFILE_HEADER, CUT_OFF_HEADER, ClusterStatus, Convergence, Drained, ForgetRequest,
        Health, KeptStore, Member, Members, MergeAction, Merged, MergedRecord, ModeRequest,
        NodeMode, PeerStatus, Repair,
    },
    conflict::{Conflict, ConflictVersion},
    deployment::{
        ChangeAction, Delivery, Deployment, DeploymentChange, DeploymentDetails, DeploymentLimits,
        DeploymentPatch, DeploymentPreview, DeploymentRequest, DeploymentState, EdgeDelivery,
        MAX_ATOMIC_BYTES, MAX_ATOMIC_KEYS, NodeDelivery, RefusedChange, WithheldKey,
    },
    deployment_intent::{
        CheckResult, DeploymentIntent, DeploymentKind, DeploymentWriter, LastStage,
    },
    error_code::ErrorCode,
    instances::{
        ANY_EDGE, CONFIG_MAPS_USER, Instance, InstanceNeed, InstanceState, RefusalReason, RollCall,
        RollCallAnswer, RollCallNode, RollCallRequest, UserInstances,
    },
    list::{
        ChangeOp, HEARTBEAT_HEADER, ItemMetadata, ListItem, More, NestedTree, Page, Reset,
        Revision, RevisionOp, Superseded, TreeItem,
    },
    metadata::{Field, Metadata, MetadataPatch, ModeSetting, ModeView},
    node_problem::NodeProblem,
    operator::{Duties, DutyOrder, DutyRequest, RelayAnswer, RelayRequest},
    past::{
        Erased, RecentVersion, Retention, RetentionRequest, RollbackAction, RollbackItem,
        RollbackPage,
    },
    problem::{Absence, PROBLEM_CONTENT_TYPE, Problem, SESSION_BEHIND, SESSION_INVALID},
    problem_code::{ProblemCode, Severity, Stops},
    reversal::{Reversal, ReversalReport, ReversalRequest},
    site::{ForgetSiteRequest, LinkStatus, SiteDeparture, SiteStatus},
    state::{Departure, HealthMode, Liveness, Membership, Phase, SiteConnection, StreamState},
    transfer::{TransferRequest, Transferred},
    usage::{PrefixUsage, Quota, QuotaRequest, UsageReport, VERSION_BYTES},
    validation::{SchemaItem, Validation, Violation},
    value::{JSON_CONTENT_TYPE, RestoreRequest, Stored, Value, ValueError, Written},
};
