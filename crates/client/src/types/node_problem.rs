//! What is wrong with a node. [`Problem`](super::Problem) is the error of one request.

use std::fmt;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::problem_code::{ProblemCode, Severity, Stops};

/// A current problem of a node, or one that the node sees at another node or site.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NodeProblem {
    /// The kind of problem, such as `disk-full`. Later releases add codes.
    pub code: String,
    /// `critical` requires action now, `warning` can wait until working hours, and `note` is part of normal operation.
    pub severity: String,
    /// What the problem stops, if it is one of these: `serving`, `writes` or `replication`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stops: Option<String>,
    /// What is wrong, for people. Details follow the first colon.
    pub cause: String,
    /// What to do about it.
    pub next_step: String,
    /// The id of the node that the problem is about, if that is another one. The cause has its name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<Uuid>,
    /// The other site that the problem is about, or its address if it has never answered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
}

impl NodeProblem {
    /// The field `code`.
    pub fn code(&self) -> ProblemCode {
        ProblemCode::from_name(&self.code)
    }

    /// The field `severity`.
    pub fn severity(&self) -> Severity {
        Severity::from_name(&self.severity)
    }

    /// The field `stops`.
    pub fn stops(&self) -> Stops {
        self.stops.as_deref().map_or(Stops::Nothing, Stops::from_name)
    }

    /// Whether it is about the node that reports it.
    pub const fn is_own(&self) -> bool {
        self.node.is_none() && self.site.is_none()
    }
}

impl fmt::Display for NodeProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} [{}]. Next step: {}", self.cause, self.code, self.next_step)
    }
}
