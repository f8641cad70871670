//! The list of the node's current problems. The log, `/health`, the status commands, the console, the metric
//! `kvs_problems` and the operator all show this list.
//!
//! It is computed from the state of the node whenever it is requested. To add a problem, add a line to
//! `crates/client/src/types/problem_code.rs` and a row to a table in `docs/reference/errors.md`, and return it from one of
//! the [`AREAS`].

mod audit;
mod backups;
mod callers;
mod clock;
pub mod credentials;
mod disk;
mod edges;
mod facts;
mod files;
mod lifecycle;
mod log;
mod memory;
mod peers;
mod plain_http;
mod progress;
mod remote;
mod sharing;
mod sites;
mod twins;

use kvs_client::NodeProblem;
pub use kvs_client::{ProblemCode as Code, Severity, Stops};
use kvs_core::NodeId;

pub use self::clock::describe_lead;
use self::facts::Facts;
pub(super) use self::facts::Probes;
pub(super) use self::log::log_changes;
use crate::node::Node;

/// These functions only read memory, since the list is needed most while the disk or a thread hangs. Whatever may block
/// belongs in [`Facts`].
const AREAS: &[fn(&Facts<'_>) -> Vec<Problem>] = &[
    audit::problems,
    backups::problems,
    callers::problems,
    clock::problems,
    credentials::problems,
    disk::problems,
    edges::problems,
    facts::problems,
    files::problems,
    lifecycle::problems,
    log::problems,
    memory::problems,
    peers::problems,
    plain_http::problems,
    progress::problems,
    remote::problems,
    sharing::problems,
    sites::problems,
    twins::problems,
];

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    pub code: Code,
    subject: Subject,
    cause: String,
    unlogged_detail: Option<String>,
    next_step: String,
}

/// What a problem is about.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    ThisNode,
    Node(NodeId),
    Site(String),
}

impl Problem {
    /// Both texts begin in lower case, and have no final full stop. The cause is a short sentence that names the machine
    /// ("this node", "db2"), with any details after a colon. They are logged, and shown to callers that can only read the
    /// cluster, so they have no keys, values or secrets.
    fn new(code: Code, cause: impl Into<String>, next_step: impl Into<String>) -> Self {
        let (cause, next_step) = (cause.into(), next_step.into());
        Self { code, subject: Subject::ThisNode, cause, unlogged_detail: None, next_step }
    }

    /// Marks the problem as one of another node.
    fn about(self, node: NodeId) -> Self {
        Self { subject: Subject::Node(node), ..self }
    }

    fn about_site(self, site: &str) -> Self {
        Self { subject: Subject::Site(site.to_owned()), ..self }
    }

    /// Adds a detail to the cause that may name a key.
    fn with_unlogged_detail(self, detail: String) -> Self {
        Self { unlogged_detail: Some(detail), ..self }
    }

    fn full_cause(&self) -> String {
        match &self.unlogged_detail {
            Some(detail) => format!("{}: {detail}", self.cause),
            None => self.cause.clone(),
        }
    }

    pub fn to_api(&self) -> NodeProblem {
        let (node, site) = match &self.subject {
            Subject::ThisNode => (None, None),
            Subject::Node(node) => (Some(node.uuid()), None),
            Subject::Site(site) => (None, Some(site.clone())),
        };
        let stops = self.code.stops();
        NodeProblem {
            code: self.code.name().to_owned(),
            severity: self.code.severity().name().to_owned(),
            stops: (stops != Stops::Nothing).then(|| stops.name().to_owned()),
            cause: self.full_cause(),
            next_step: self.next_step.clone(),
            node,
            site,
        }
    }
}

/// The problems of a node at one moment, worst first.
#[derive(Clone, Debug)]
pub struct Problems(Vec<Problem>);

impl Problems {
    pub fn to_api(&self) -> Vec<NodeProblem> {
        self.0.iter().map(Problem::to_api).collect()
    }

    /// The number of problems with each code that occurs.
    pub fn counts(&self) -> impl Iterator<Item = (Code, usize)> {
        self.0.chunk_by(|one, next| one.code == next.code).map(|same| (same[0].code, same.len()))
    }

    /// The causes of the node's own problems that stop any of these, as one text.
    pub fn causes(&self, stopped: &[Stops]) -> Option<String> {
        let own = self.0.iter().filter(|problem| problem.subject == Subject::ThisNode);
        own.filter(|problem| stopped.contains(&problem.code.stops()))
            .map(Problem::full_cause)
            .reduce(|first, second| format!("{first}; {second}"))
    }
}

impl Node {
    /// Returns within a second, even if the disk, the writer or replication hangs.
    pub async fn problems(&self) -> Problems {
        let facts = Facts::gather(self).await;
        let mut all: Vec<Problem> = AREAS.iter().flat_map(|area| area(&facts)).collect();
        all.retain(|problem| !progress::is_symptom(&facts, problem));
        all.sort_by_key(|problem| (problem.code.severity(), problem.code));
        Problems(all)
    }
}
