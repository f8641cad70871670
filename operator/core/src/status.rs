//! The status of a `KvsCluster`.

mod access;
mod backups;
mod conditions;
mod links;
mod problems;
mod ready;
mod storage;
mod summary;

use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kvs_types::UnixMillis;
use uuid::Uuid;

use crate::connection::uses_tls;
use crate::crd::{
    KvsCluster, KvsClusterStatus, MemberState, MemberStatus, MemberWithoutPod, Operation,
    PlannedStep,
};
use crate::desired::DesiredState;
use crate::names::Names;
use crate::notice::notices;
use crate::observed::{ObservedMember, ObservedState, Ordinal};
use crate::plan::{BlockedReason, BlockedStep, Plan, failures};
use crate::{forecast, quantity};

pub use self::access::AccessReport;
pub use self::backups::{BackupReport, MemberBackups};
pub use self::conditions::{is_out_of_sync, recorded_store, unobserved, warnings};
pub use self::links::is_unlinked;
pub use self::problems::keep_measurements;
pub use self::summary::{is_down, state, with_summary};

/// Maximum number of planned steps in the status.
const MAX_PLANNED: usize = 10;

#[derive(Clone, Copy, Debug)]
pub struct StatusInput<'a> {
    /// With its previous status.
    pub cluster: &'a KvsCluster,
    pub observed: &'a ObservedState,
    pub plan: &'a Plan,
    pub template_hash: &'a str,
    /// Hash of this operator's template, if it is newer than the active one.
    pub newer: Option<&'a str>,
    /// Error of the last step.
    pub problem: Option<&'a str>,
    /// Fields that the API server drops.
    pub missing_fields: Option<&'a str>,
}

/// Equals the previous status if nothing changed.
pub fn status(input: &StatusInput<'_>) -> KvsClusterStatus {
    let StatusInput { cluster, observed, plan, .. } = *input;
    let before = cluster.status.clone().unwrap_or_default();
    let names = Names::of(cluster);
    let members = members(input, &before);
    let ready = observed.pods.values().filter(|pod| pod.is_ready()).count();
    let desired = DesiredState::new(cluster, input.template_hash);
    let (notices, failures) = (notices(&desired, observed), failures(&desired, observed));
    let conditions = conditions::conditions(input, &before, &members, &notices, &failures);
    KvsClusterStatus {
        observed_generation: cluster.metadata.generation,
        message: conditions::message(&conditions)
            .or_else(|| notices.first().map(ToString::to_string)),
        replicas: number(observed.pods.len()),
        ready_replicas: number(ready),
        selector: Some(names.selector_text()),
        version: version(observed).or_else(|| before.version.clone()),
        endpoint: Some(names.endpoint(uses_tls(cluster, observed))),
        capacity: Some(capacity(observed)),
        template: Some(input.template_hash.to_owned()).filter(|template| !template.is_empty()),
        operation: operation(plan, &before, observed.now),
        plan: steps(input, &before),
        conditions,
        members,
        members_without_pod: members_without_pod(observed),
        other_sites: links::other_sites(observed, &before),
        links: links::links(observed).to_vec(),
        declared: before.declared,
        state: before.state,
        last_backup: before.last_backup,
    }
}

fn members_without_pod(observed: &ObservedState) -> Vec<MemberWithoutPod> {
    let member = |(node, name): (Uuid, Option<&str>)| MemberWithoutPod {
        node: node.to_string(),
        name: name.map(str::to_owned),
    };
    observed.members_without_pod().into_iter().map(member).collect()
}

fn number(count: usize) -> i32 {
    i32::try_from(count).unwrap_or(i32::MAX)
}

fn capacity(observed: &ObservedState) -> String {
    let all = observed.claims.values().filter_map(|claim| claim.capacity);
    quantity::text(all.max().unwrap_or_default())
}

/// The version of all nodes that answer, if they have the same.
fn version(observed: &ObservedState) -> Option<String> {
    let mut versions = observed.members.values().filter_map(|member| member.version.as_ref());
    let first = versions.next()?;
    versions.all(|version| version == first).then(|| first.clone())
}

fn operation(plan: &Plan, before: &KvsClusterStatus, now: UnixMillis) -> Option<Operation> {
    let kind = plan.kind?.name().to_owned();
    let current = plan.step.as_ref().map(ToString::to_string);
    let step = current.or_else(|| plan.blocked.first().map(|wait| wait.step.clone()));
    let step = step.unwrap_or_else(|| "apply the StatefulSet".to_owned());
    let same = |was: &&Operation| was.kind == kind && was.step == step;
    let since = before.operation.as_ref().filter(same).map(|was| was.since.clone());
    Some(Operation { kind, step, since: since.unwrap_or_else(|| time(now)) })
}

/// Blocked steps with their reasons, then the steps that would follow.
fn steps(input: &StatusInput<'_>, before: &KvsClusterStatus) -> Vec<PlannedStep> {
    let (plan, now) = (input.plan, input.observed.now);
    let step = |wait: &BlockedStep| {
        let since = since(before, wait).cloned().unwrap_or_else(|| time(now));
        let (step, waits_for) = (wait.step.clone(), Some(wait.reason.to_string()));
        PlannedStep {
            step,
            waits_for,
            cause: serde_json::to_string(&wait.reason).ok(),
            since: Some(since),
        }
    };
    let mut steps: Vec<PlannedStep> = plan.blocked.iter().map(step).collect();
    if plan.kind.is_none() || input.template_hash.is_empty() {
        return steps;
    }
    let desired = DesiredState::new(input.cluster, input.template_hash);
    let now_done = plan.step.as_ref().map(ToString::to_string);
    for step in forecast::steps(&desired, input.observed, MAX_PLANNED) {
        if Some(&step) != now_done.as_ref() && !steps.iter().any(|one| one.step == step) {
            steps.push(PlannedStep { step, waits_for: None, cause: None, since: None });
        }
    }
    steps
}

/// `None` in the status of an earlier operator, or with its definition of the resource.
fn cause(step: &PlannedStep) -> Option<BlockedReason> {
    serde_json::from_str(step.cause.as_ref()?).ok()
}

/// Since when a step is blocked for this reason.
fn since<'a>(before: &'a KvsClusterStatus, wait: &BlockedStep) -> Option<&'a Time> {
    let is_same = |was: &&PlannedStep| match cause(was) {
        Some(cause) => cause.without_details() == wait.reason.clone().without_details(),
        None => was.waits_for == Some(wait.reason.to_string()),
    };
    before.plan.iter().filter(|was| was.step == wait.step).find(is_same)?.since.as_ref()
}

/// Why a pod was refused according to the previous status. Kubernetes retries less and less often, and its
/// events expire in between.
pub fn previous_refusal(before: &KvsClusterStatus, ordinal: Ordinal) -> Option<String> {
    before.plan.iter().find_map(|step| match cause(step)? {
        BlockedReason::PodRefused(at, why) if at == ordinal => Some(why),
        _ => None,
    })
}

pub fn time(at: UnixMillis) -> Time {
    let seconds = i64::try_from(at.0 / 1000).unwrap_or_default();
    Time(jiff::Timestamp::from_second(seconds).unwrap_or_default())
}

/// Serving members that have not synced with all others recently.
pub fn out_of_sync<'a>(
    status: &'a KvsClusterStatus,
    observed: &'a ObservedState,
) -> impl DoubleEndedIterator<Item = Ordinal> + 'a {
    let behind = status.members.iter().filter(|member| member.state == MemberState::Behind);
    let behind = behind.filter_map(|member| Ordinal::try_from(member.ordinal).ok());
    behind.filter(|at| observed.members.get(at).is_some_and(ObservedMember::is_serving))
}

fn all_in_sync(members: &[crate::crd::MemberStatus], replicas: u32) -> bool {
    let enough = u32::try_from(members.len()).is_ok_and(|count| count >= replicas);
    enough && members.iter().all(|member| member.state == MemberState::InSync)
}

/// Nodes that synced with all others within this time are in sync. This covers six sync rounds at the default
/// interval.
const IN_SYNC_MAX_AGE: Duration = Duration::from_mins(1);
/// Nodes that did not sync with all others for this time are behind.
const BEHIND_MIN_AGE: Duration = Duration::from_mins(2);

/// State of each node. Between the two limits the previous state is kept, so that it does not flap.
fn members(input: &StatusInput<'_>, before: &KvsClusterStatus) -> Vec<MemberStatus> {
    let pods = input.observed.set.as_ref().map_or(0, |set| set.replicas);
    (0..pods).map(|ordinal| member(input.observed, ordinal, before)).collect()
}

fn member(observed: &ObservedState, ordinal: Ordinal, before: &KvsClusterStatus) -> MemberStatus {
    let number = i32::try_from(ordinal).unwrap_or_default();
    let was = before.members.iter().find(|member| member.ordinal == number);
    let answer = observed.members.get(&ordinal);
    let noted = observed.claims.get(&ordinal).and_then(|claim| claim.node);
    let node = answer.map(|member| member.node).or(noted);
    let version = answer.and_then(|member| member.version.clone());
    let state = was.map(|was| was.state);
    let state = answer
        .map_or(MemberState::Unknown, |member| member_state(observed, ordinal, member, state));
    MemberStatus {
        ordinal: number,
        node: node.map(|node| node.to_string()),
        version: version.or_else(|| was.and_then(|was| was.version.clone())),
        state,
        problem: problems::of_member(observed, ordinal, state).cloned(),
    }
}

fn member_state(
    observed: &ObservedState,
    ordinal: Ordinal,
    member: &ObservedMember,
    was: Option<MemberState>,
) -> MemberState {
    if !member.is_serving() {
        return MemberState::Behind;
    }
    match oldest_agreement(observed, ordinal, member) {
        Some(age) if age <= IN_SYNC_MAX_AGE => MemberState::InSync,
        Some(age) if age <= BEHIND_MIN_AGE && was == Some(MemberState::InSync) => {
            MemberState::InSync
        }
        _ => MemberState::Behind,
    }
}

/// Time since this node was last in sync with every other member, by its own clock. Nodes that have left
/// still answer for a while.
fn oldest_agreement(
    observed: &ObservedState,
    ordinal: Ordinal,
    member: &ObservedMember,
) -> Option<Duration> {
    let others = observed.members.iter().filter(|(at, other)| **at != ordinal && other.is_member());
    let mut oldest = Duration::ZERO;
    for (_, other) in others {
        let synced_until = member.peers.get(&other.node)?.synced_until?;
        oldest = oldest.max(Duration::from_millis(member.now.0.saturating_sub(synced_until.0)));
    }
    Some(oldest)
}

#[cfg(test)]
mod tests;
