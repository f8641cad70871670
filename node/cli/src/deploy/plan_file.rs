//! The file of `kvs plan --out`. It has the new values, and of the old ones only a hash of their versions.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::Path;

use kvs_system::draft::{self, PRIVATE, Survives};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::plan::Plan;
use super::review::Review;
use super::target::Target;
use crate::{CommandResult, Failure};

const FORMAT: u32 = 1;
/// The format version of a plan with `instances` or `groups`. Under the old version number, earlier releases would
/// apply such a plan and silently ignore those fields.
const EXTENDED_FORMAT: u32 = 2;
/// How a plan file begins, which tells it from a JSON file with values.
const START: &[u8] = br#"{"kvs_plan":"#;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct PlanFile<T = Target> {
    kvs_plan: u32,
    pub(super) basis: Basis,
    pub(super) target: T,
}

/// What a plan was made from.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Basis {
    /// They identify the store, whose own id a pipeline may not read.
    nodes: BTreeSet<Uuid>,
    /// What each stage had.
    fingerprints: Vec<String>,
    /// The prefixes that record the commit although they have no changes. Only Git can tell, which the apply may lack.
    #[serde(default)]
    recording: BTreeSet<String>,
    /// For each stage. Files of release 0.3 lack this.
    #[serde(default)]
    stages: Vec<StageBasis>,
}

#[derive(Debug, Serialize, Deserialize)]
struct StageBasis {
    /// With this fingerprint, an apply that was killed before it wrote the values can be repeated.
    protected: String,
    /// The commit that was applied last. A job that changes nothing may record no more than a newer one.
    commit: Option<String>,
}

impl Basis {
    pub(super) fn records_commit(&self, at: usize, plan: &Plan<'_>) -> bool {
        self.recording.contains(plan.prefix())
            && plan.is_empty()
            && self.fingerprints.get(at) == Some(&plan.state.fingerprint())
    }

    /// Why the stage with this index is not as it was planned. `commit` is the one that was applied last.
    pub(super) fn mismatch(
        &self,
        at: usize,
        plan: &Plan<'_>,
        commit: Option<&str>,
    ) -> Option<String> {
        let prefix = plan.prefix();
        if !plan.state.nodes.iter().any(|node| self.nodes.contains(&node.id)) {
            return Some(format!(
                "the plan for {prefix} was made for another store; check the server"
            ));
        }
        let stage = self.stages.get(at);
        let is_same = self.fingerprints.get(at) == Some(&plan.state.fingerprint())
            || stage.is_some_and(|it| it.protected == plan.protected_fingerprint());
        (!is_same || stage.is_some_and(|it| it.commit.as_deref() != commit)).then(|| {
            format!(
                "{prefix} has changed since the plan was made, or modes hid keys from its author, who then needs \
                 admin:resources:read:{prefix}; make a new one with `kvs plan --out`"
            )
        })
    }
}

pub(super) async fn write(path: &Path, review: &Review<'_>, plans: &[Plan<'_>]) -> CommandResult {
    let (target, recording, mut stages) =
        (review.target, review.stages_to_record(plans).await?, Vec::new());
    for plan in plans {
        stages.push(StageBasis {
            protected: plan.protected_fingerprint(),
            commit: review.commit_to_follow(plan).await?,
        });
    }
    let fingerprints = plans.iter().map(|plan| plan.state.fingerprint()).collect();
    let nodes = plans.iter().flat_map(|plan| &plan.state.nodes).map(|node| node.id).collect();
    let recording = recording.iter().map(|plan| plan.prefix().to_owned()).collect();
    let basis = Basis { nodes, fingerprints, recording, stages };
    let has_groups = target.stages.iter().any(|stage| !stage.groups.is_empty());
    let kvs_plan = if target.has_instances() || has_groups { EXTENDED_FORMAT } else { FORMAT };
    let mut content = serde_json::to_vec(&PlanFile { kvs_plan, basis, target })?;
    content.push(b'\n');
    draft::replace(path, &content, PRIVATE, Survives::OldOrNew)
        .map_err(|error| Failure::new(format!("cannot write {}: {error}", path.display())))
}

pub(super) fn is_at(path: &Path) -> bool {
    let read_start = || -> io::Result<_> {
        let mut start = [0; START.len()];
        File::open(path)?.read_exact(&mut start).map(|()| start)
    };
    path.is_file() && read_start().is_ok_and(|start| start == START)
}

pub(super) fn read(path: &Path) -> Result<PlanFile, Failure> {
    let unusable = |reason: &dyn std::fmt::Display| {
        Failure::new(format!(
            "cannot use the plan {}: {reason}; make a new one with `kvs plan --out`",
            path.display()
        ))
    };
    let content = fs::read(path).map_err(|error| unusable(&error))?;
    let file: PlanFile = serde_json::from_slice(&content).map_err(|error| unusable(&error))?;
    if ![FORMAT, EXTENDED_FORMAT].contains(&file.kvs_plan)
        || file.basis.fingerprints.len() != file.target.stages.len()
    {
        return Err(unusable(&"it has another format"));
    }
    Ok(file)
}
