//! All steps ahead: runs the plan on a simulated cluster, assuming that every step succeeds.

mod simulation;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use serde_json::Value;

use self::simulation::Simulation;
use crate::build::{Environment, ResourceBuilder};
use crate::crd::{KvsCluster, Retain};
use crate::desired::DesiredState;
use crate::notice::notices;
use crate::observed::ObservedState;
use crate::plan::{DesiredStatefulSet, Plan, plan};

/// Limit, in case the steps never end.
const MAX_STEPS: usize = 500;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Forecast {
    /// Each with the name of its operation.
    pub steps: Vec<(&'static str, String)>,
    /// What blocks the plan after these steps.
    pub blocked_at: Option<String>,
    /// What is skipped or set aside.
    pub notices: Vec<String>,
}

/// All steps from observed to desired state.
pub fn forecast(desired: &DesiredState, observed: &ObservedState) -> Forecast {
    let notices = notices(desired, observed).iter().map(ToString::to_string).collect();
    Forecast { notices, ..follow(Simulation::new(desired, observed.clone()), usize::MAX) }
}

/// The first steps, once everything in progress has finished.
pub fn steps(desired: &DesiredState, observed: &ObservedState, max_steps: usize) -> Vec<String> {
    let mut simulation = Simulation::new(desired, observed.clone());
    simulation.finish_pending();
    follow(simulation, max_steps).steps.into_iter().map(|(_, step)| step).collect()
}

fn follow(mut simulation: Simulation<'_>, max_steps: usize) -> Forecast {
    let desired = simulation.desired;
    let mut made = Forecast::default();
    for _ in 0..MAX_STEPS {
        if made.steps.len() >= max_steps {
            made.steps.truncate(max_steps);
            return made;
        }
        let next = plan(desired, &simulation.observed);
        let Some(kind) = next.kind else { return made };
        for step in describe(&simulation, &next) {
            made.steps.push((kind.name(), step));
        }
        if simulation.apply(&next) {
            continue;
        }
        made.blocked_at =
            next.blocked.first().map(|wait| format!("{}: {}", wait.step, wait.reason));
        return made;
    }
    made.blocked_at = Some(format!("more than {MAX_STEPS} steps"));
    made
}

/// Describes a step for users. Updates of the partition are left out.
fn describe(simulation: &Simulation<'_>, next: &Plan) -> Vec<String> {
    match &next.set {
        Some(wanted) if simulation.changes_set(next) => describe_set(&simulation.observed, wanted),
        _ => next.step.iter().map(ToString::to_string).collect(),
    }
}

fn describe_set(observed: &ObservedState, wanted: &DesiredStatefulSet) -> Vec<String> {
    let mut steps = Vec::new();
    let Some(set) = &observed.set else {
        return vec![format!("create the StatefulSet with {} pods", wanted.replicas)];
    };
    if set.template_hash != wanted.template_hash {
        steps.push(format!("roll out template {}, one pod at a time", wanted.template_hash));
    }
    if set.replicas != wanted.replicas {
        steps.push(format!("scale from {} to {} pods", set.replicas, wanted.replicas));
    }
    steps
}

/// Describes effects of changing `was` into `asked` that no step shows: on Services and similar objects, on live
/// settings, and on the retention of disks.
pub fn other_changes(
    was: &KvsCluster,
    asked: &KvsCluster,
    environment: &Environment,
) -> Vec<String> {
    let (before, after) =
        (ResourceBuilder::new(was, environment), ResourceBuilder::new(asked, environment));
    let mut changes = objects(&before, &after);
    changes.extend(live(&before, &after));
    let (old, new) = (was.spec.storage.retain, asked.spec.storage.retain);
    if old != new {
        changes.push(disks(new).to_owned());
    }
    changes
}

fn objects(before: &ResourceBuilder<'_>, after: &ResourceBuilder<'_>) -> Vec<String> {
    let all = |builder: &ResourceBuilder<'_>| -> BTreeMap<String, Value> {
        let pods = u32::try_from(builder.cluster.spec.replicas).unwrap_or_default();
        let objects = builder.supporting_objects(pods).into_iter();
        objects.map(|object| (name(&object), object)).collect()
    };
    let (old, new) = (all(before), all(after));
    let made =
        new.keys().filter(|name| !old.contains_key(*name)).map(|name| format!("create {name}"));
    let gone =
        old.keys().filter(|name| !new.contains_key(*name)).map(|name| format!("delete {name}"));
    let other =
        |(name, object): &(&String, &Value)| old.get(*name).is_some_and(|old| old != *object);
    let changed = new.iter().filter(other).map(|(name, _)| format!("change {name}"));
    changed.chain(made).chain(gone).collect()
}

fn name(object: &Value) -> String {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    format!("{} {}", text(&object["kind"]), text(&object["metadata"]["name"]))
}

fn live(before: &ResourceBuilder<'_>, after: &ResourceBuilder<'_>) -> Option<String> {
    let (old, new) = (before.live_settings(), after.live_settings());
    let mut names: Vec<&str> = old.keys().chain(new.keys()).map(String::as_str).collect();
    names.retain(|name| old.get(*name) != new.get(*name));
    names.sort_unstable();
    names.dedup();
    (!names.is_empty())
        .then(|| format!("reload {} on all nodes, without a restart", names.join(", ")))
}

const fn disks(retain: Retain) -> &'static str {
    match retain {
        Retain::Retain => "retain all disks from now on",
        Retain::DeleteOnScaleDown => "delete the disks of nodes that leave from now on",
        Retain::Delete => {
            "delete ALL DISKS AND THE IDENTITY with the KvsCluster from now on: deleting it deletes the data"
        }
    }
}
