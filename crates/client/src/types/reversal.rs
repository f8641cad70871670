//! Rollbacks and undos as later deployments meet them: the values that they have taken out, and holds that keep those out.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::BatchItem;
use super::deployment_intent::DeploymentKind;

/// A rollback or an undo whose bad values the node recognizes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Reversal {
    /// The id of its deployment.
    pub id: String,
    /// `rollback` or `undo`.
    pub kind: DeploymentKind,
    /// When it was written.
    pub timestamp: u64,
    /// The user who made it; `null` without a token.
    pub author: Option<Uuid>,
    /// The name that this user had then.
    pub author_name: Option<String>,
    /// Whether it has a hold, so that the node refuses deployments that bring its bad values back.
    pub held: bool,
    /// The keys that had those values, as far as the caller may read them.
    pub keys: Vec<String>,
}

/// The body of `POST /kv/{prefix}/_reversals`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ReversalRequest {
    /// The puts and deletes of a planned deployment. Only those for the `keys` of a rollback or an undo matter.
    #[serde(default)]
    pub items: Vec<BatchItem>,
}

/// What a planned deployment means for earlier rollbacks and undos.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ReversalReport {
    /// The rollbacks and undos whose bad values the deployment would bring back, newest first. Each lists only the
    /// `keys` that would get a bad value back.
    pub reversed: Vec<Reversal>,
    /// The ids of the rollbacks and undos whose hold the deployment would end, since it leaves none of their bad
    /// values.
    pub ended: Vec<String>,
}
