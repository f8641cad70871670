//! The JSON bodies of the API.
//!
//! Times are Unix milliseconds, durations are strings such as `90s`, and cursors are opaque strings. With the feature
//! `openapi`, all types have schemas for the API description.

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
mod released;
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

pub use self::{
    account::{
        Explanation, Group, GroupMember, GroupPatch, NewAccount, NewToken, RotateKeys, RotatedKeys,
        SignInCode, SignInIssuer, SignIns, SignedIn, TokenKey, User, UserPatch, WhoAmI,
    },
    audit::{AuditEntry, AuditHead, AuditPage, AuditPeer},
    backup::{BackupFailure, BackupProgress, BackupStarted},
    batch::{BatchItem, BatchOutcome, BatchResponse, BatchResult},
    change::{FullChange, PolledChanges},
    cluster::{
        BUILD_PROFILE_HEADER, CUT_OFF_HEADER, Convergence, Drained, ForgetRequest, KeptStore,
        Member, Members, MergeAction, Merged, MergedRecord, ModeRequest, NodeMode, Repair,
    },
    deployment::{
        ChangeAction, DeploymentChange, DeploymentPatch, DeploymentPreview, DeploymentState,
        EdgeDelivery, MAX_ATOMIC_BYTES, MAX_ATOMIC_KEYS, NodeDelivery, RefusedChange,
    },
    error_code::ErrorCode,
    list::{
        Change, ChangeOp, HEARTBEAT_HEADER, ItemMetadata, ListItem, More, NestedTree, Page, Reset,
        RevisionOp, Superseded, TreeItem,
    },
    metadata::{
        Field, FullMetadata, FullMetadataPatch, Metadata, MetadataPatch, ModeSetting, ModeView,
    },
    operator::{RelayAnswer, RelayRequest},
    past::{
        Erased, RecentVersion, Retention, RetentionRequest, RollbackAction, RollbackItem,
        RollbackPage,
    },
    problem::{Absence, PROBLEM_CONTENT_TYPE, Problem, SESSION_BEHIND, SESSION_INVALID},
    released::{
        Backup, BackupStatus, Backups, BatchRequest, ClusterStatus, Conflict, ConflictVersion,
        CreatedToken, Delivery, Deployment, DeploymentDetails, DeploymentRequest, Duties,
        DutyOrder, DutyRequest, Health, ParsedFile, PeerStatus, Revision, Token,
    },
    transfer::{TransferRequest, Transferred},
    validation::{SchemaItem, Validation, Violation},
    value::{JSON_CONTENT_TYPE, RestoreRequest, Stored, Value, ValueError, Written},
};

/// The present forms of the types that grow from release to release. Do not build or match them exhaustively.
///
/// [`Client::full`](crate::Client::full) requests them. The types with the same names outside of this module never change.
pub mod full {
    pub use super::account::SignInRequest;
    pub use super::account::{CreatedToken, GroupReference, Token};
    pub use super::account::{KeyRotation, RevokedTokens};
    pub use super::audit::{AcknowledgeRequest, AcknowledgedRewrite};
    pub use super::backup::{Backup, BackupStatus, Backups};
    pub use super::batch::{BatchRequest, ImportProblem, ParsedFile};
    pub use super::cluster::{ClusterStatus, Health, PeerStatus};
    pub use super::conflict::{Conflict, ConflictVersion};
    #[doc(hidden)]
    pub use super::deployment::MAX_NAME_BYTES;
    pub use super::deployment::{
        Delivery, Deployment, DeploymentDetails, DeploymentLimits, DeploymentRequest, WithheldKey,
    };
    pub use super::deployment_intent::{
        CheckResult, DeploymentIntent, DeploymentKind, DeploymentWriter, LastStage,
    };
    pub use super::instances::{
        ANY_EDGE, CONFIG_MAPS_USER, Instance, InstanceNeed, InstanceState, RefusalReason, RollCall,
        RollCallAnswer, RollCallNode, RollCallRequest, UserInstances,
    };
    pub use super::list::Revision;
    pub use super::node_problem::NodeProblem;
    pub use super::operator::{Duties, DutyOrder, DutyRequest};
    pub use super::problem_code::{ProblemCode, Severity, Stops};
    pub use super::reversal::{Reversal, ReversalReport, ReversalRequest};
    pub use super::site::{ForgetSiteRequest, LinkStatus, SiteDeparture, SiteStatus};
    pub use super::state::{
        Departure, HealthMode, Liveness, Membership, Phase, SiteConnection, StreamState,
    };
    pub use super::usage::{PrefixUsage, Quota, QuotaRequest, UsageReport, VERSION_BYTES};
}
