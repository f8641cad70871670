//! The file of `kvs plan --out`. It has the new values, and of the old ones only a hash of their versions.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::Path;

use kvs_system::draft::{self, PRIVATE, Survives};
use serde::{Deserialize, Serialize};

use super::plan::Plan;
use super::target::Target;
use crate::{CommandResult, Failure};

const FORMAT: u32 = 1;
/// How a plan file begins, which tells it from a JSON file with values.
const START: &[u8] = br#"{"kvs_plan":"#;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct PlanFile<T = Target> {
    kvs_plan: u32,
    /// What each stage had when the plan was made.
    pub(super) fingerprints: Vec<String>,
    pub(super) target: T,
}

pub(super) fn write(path: &Path, target: &Target, plans: &[Plan<'_>]) -> CommandResult {
    let fingerprints = plans.iter().map(|plan| plan.state.fingerprint()).collect();
    let mut content = serde_json::to_vec(&PlanFile { kvs_plan: FORMAT, fingerprints, target })?;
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
    if file.kvs_plan != FORMAT || file.fingerprints.len() != file.target.stages.len() {
        return Err(unusable(&"it has another format"));
    }
    Ok(file)
}
