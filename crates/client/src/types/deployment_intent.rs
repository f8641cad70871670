//! What a deployment was meant to do. With this, another process can continue or undo a rollout.

use serde::{Deserialize, Serialize};

use super::DeploymentState;

/// What a deployment was meant to do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DeploymentIntent {
    /// What it was made for.
    pub kind: DeploymentKind,
    /// The deployment that first wrote the values which this one leaves. That is an earlier one if this one restores or
    /// keeps them, and `null` if they are from before all deployments.
    pub origin: Option<String>,
    /// The result of the check of those values. An undo does not change it.
    pub check: CheckResult,
    /// The patterns whose schemas it has changed.
    pub schemas: Vec<String>,
    /// The name of the stage that those values are from, if it has one.
    pub stage: Option<String>,
    /// The last stage that its rollout was going to change after this one.
    pub last_stage: Option<LastStage>,
    /// The program that has made it. Programs and nodes before 0.5 record none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub writer: Option<DeploymentWriter>,
    /// The ids of the rollbacks and undos whose bad values it has brought back.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reverses: Vec<String>,
}

/// The program that makes a deployment, by its own account. The author cannot show that, since authentication can be off.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DeploymentWriter {
    /// `kvs`, `KvsConfigMap`, or the name of another program, in up to 100 bytes.
    pub kind: String,
    /// Which one of its kind it is, in up to 400 bytes. For a `KvsConfigMap`, that is `NAMESPACE/NAME`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

impl DeploymentWriter {
    /// The `kind` of the operator's deployments.
    pub const CONFIG_MAP: &str = "KvsConfigMap";
    /// What precedes the name of a `KvsConfigMap` in its messages. Operators before 0.5 know each other only by this.
    #[doc(hidden)]
    pub const BY_CONFIG_MAP: &str = ", by KvsConfigMap ";
}

/// What a deployment is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum DeploymentKind {
    /// It writes new values and schemas.
    Apply,
    /// It reverts the changes of another one.
    Undo,
    /// It restores the content of another one.
    Rollback,
    /// It changes nothing, and precedes narrower modes. A rollout that finds it still owes the barrier.
    Announcement,
    /// It changes nothing, and follows narrower modes. A node that confirms it has those modes.
    Barrier,
    /// It only records a commit, and does not become the current deployment.
    Commit,
}

impl DeploymentKind {
    /// The message by which release 0.3 recognizes an announcement.
    pub const ANNOUNCEMENT_MESSAGE: &str = "Begin to narrow modes";
    /// The message by which release 0.3 recognizes a barrier.
    pub const BARRIER_MESSAGE: &str = "Narrow modes before the values are written";

    /// The kind of a request or record that names none, like those of release 0.3.
    pub fn implied(message: &str, undoes: Option<&str>, restores: Option<&str>) -> Self {
        match message {
            _ if undoes.is_some() => Self::Undo,
            _ if restores.is_some() => Self::Rollback,
            Self::ANNOUNCEMENT_MESSAGE => Self::Announcement,
            Self::BARRIER_MESSAGE => Self::Barrier,
            _ => Self::Apply,
        }
    }
}

/// What has become of the check of deployed values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum CheckResult {
    /// They had no check.
    None,
    /// It has not ended.
    Pending,
    /// It has passed.
    Passed,
    /// It has failed.
    Failed,
}

impl CheckResult {
    /// What a state alone says about a check.
    pub const fn of_state(state: DeploymentState) -> Self {
        match state {
            DeploymentState::Checking => Self::Pending,
            DeploymentState::Failed => Self::Failed,
            DeploymentState::Applied | DeploymentState::Undone => Self::None,
        }
    }

    /// Whether there is a check that has yet to pass.
    pub const fn is_open(self) -> bool {
        matches!(self, Self::Pending | Self::Failed)
    }
}

/// The last stage of a rollout, which is unfinished as long as that stage has the values that it was going to replace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct LastStage {
    /// Its prefix.
    pub prefix: String,
    /// The origin of those values.
    pub replaces: Option<String>,
}
