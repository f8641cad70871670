//! The conditions of a `KvsCluster`.

use std::iter;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kvs_types::UnixMillis;

use self::ConditionStatus::{False, True};
use super::storage::{self, RESIZE_PENDING};
use super::{StatusInput, all_in_sync, links, problems, ready, since, time};
use crate::crd::{KvsCluster, KvsClusterStatus, MemberState, MemberStatus, Mode};
use crate::notice::Notice;
use crate::observed::{Effect, ObservedPod, StoreState};
use crate::plan::{BlockedReason, BlockedStep, too_old};
use crate::unchanged::is_same_text;

/// Kubernetes retries to create a refused pod, since a quota may count the previous one for a moment.
const REJECTED_POD_TIMEOUT: Duration = Duration::from_secs(30);

/// Maximum number of nodes whose problems one message describes.
const MAX_DESCRIBED: usize = 3;

const INITIALIZED: &str = "Initialized";
const STORE_SHARED: &str = "StoreShared";
const NOT_IN_SYNC: &str = "NotInSync";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ConditionStatus {
    True,
    False,
}

/// A condition without time and generation.
pub(super) struct ConditionDraft {
    kind: &'static str,
    status: ConditionStatus,
    pub(super) reason: &'static str,
    pub(super) message: String,
}

pub(super) fn draft(
    kind: &'static str,
    status: ConditionStatus,
    reason: &'static str,
    message: impl Into<String>,
) -> ConditionDraft {
    ConditionDraft { kind, status, reason, message: message.into() }
}

pub(super) fn conditions(
    input: &StatusInput<'_>,
    before: &KvsClusterStatus,
    members: &[MemberStatus],
    notices: &[Notice],
    failures: &[BlockedReason],
) -> Vec<Condition> {
    let all = [
        available(input),
        converged(input, members),
        degraded(input, before, members, notices, failures),
        initialized(input),
        paused(input),
        progressing(input),
        ready::condition(input, members),
        storage::condition(input, failures),
        update(input),
    ];
    let notices = notices.iter().map(|one| draft(one.name(), True, one.name(), one.to_string()));
    let with_time = |one| with_time(one, input.cluster, before, input.observed.now);
    all.into_iter().chain(links::condition(input, before)).chain(notices).map(with_time).collect()
}

/// The previous status, marked as outdated because the operator cannot read the cluster's objects.
pub fn unobserved(cluster: &KvsCluster, why: &str, now: UnixMillis) -> KvsClusterStatus {
    let mut status = cluster.status.clone().unwrap_or_default();
    let message = format!(
        "the operator cannot observe the cluster, so the rest of the status is outdated: {why}"
    );
    let degraded = draft("Degraded", True, "ObservationFailed", message.clone());
    let degraded = with_time(degraded, cluster, &status, now);
    match status.conditions.iter_mut().find(|one| one.type_ == degraded.type_) {
        Some(was) => *was = degraded,
        None => status.conditions.push(degraded),
    }
    KvsClusterStatus { message: Some(message), ..status }
}

/// The conditions that deserve a warning event: a new reason of `Degraded`, and new notices.
pub fn warnings<'a>(before: &KvsClusterStatus, now: &'a KvsClusterStatus) -> Vec<&'a Condition> {
    let is_notice = |one: &Condition| one.type_ == one.reason;
    let is_known = |one: &Condition| {
        let mut all = before.conditions.iter().filter(|was| was.type_ == one.type_);
        all.any(|was| {
            was.reason == one.reason
                && (!is_notice(one) || is_same_text(&was.message, &one.message))
        })
    };
    // A notice that degrades the cluster has an event of its own.
    let degrades = |one: &Condition| {
        one.type_ == "Degraded" && !now.conditions.iter().any(|notice| notice.type_ == one.reason)
    };
    let all = now.conditions.iter().filter(|one| one.status == "True" && !is_known(one));
    all.filter(|one| is_notice(one) || degrades(one)).collect()
}

fn initialized(input: &StatusInput<'_>) -> ConditionDraft {
    match input.observed.store {
        StoreState::Initialized => draft(INITIALIZED, True, "StoreFounded", ""),
        StoreState::Shared => draft(INITIALIZED, True, STORE_SHARED, ""),
        StoreState::New | StoreState::Unknown => draft(INITIALIZED, False, "NoStoreSeen", ""),
    }
}

/// Whether the cluster has had data, for when the live `ConfigMap` was lost together with the disks.
pub fn recorded_store(status: &KvsClusterStatus) -> StoreState {
    match status.conditions.iter().find(|one| one.type_ == INITIALIZED && one.status == "True") {
        Some(one) if one.reason == STORE_SHARED => StoreState::Shared,
        Some(_) => StoreState::Initialized,
        None => StoreState::Unknown,
    }
}

/// Whether nodes are running and not all of them are in sync. A cluster without nodes has not converged either,
/// but it is not out of sync.
pub fn is_out_of_sync(status: &KvsClusterStatus) -> bool {
    status.conditions.iter().any(|one| one.reason == NOT_IN_SYNC)
}

/// Keeps the transition time while the status stays the same.
pub(super) fn with_time(
    one: ConditionDraft,
    cluster: &KvsCluster,
    before: &KvsClusterStatus,
    now: UnixMillis,
) -> Condition {
    let status = match one.status {
        True => "True",
        False => "False",
    };
    let same = |was: &&Condition| was.type_ == one.kind && was.status == status;
    let was = before.conditions.iter().find(same);
    Condition {
        last_transition_time: was.map_or_else(|| time(now), |was| was.last_transition_time.clone()),
        message: one.message,
        observed_generation: cluster.metadata.generation,
        reason: one.reason.to_owned(),
        status: status.to_owned(),
        type_: one.kind.to_owned(),
    }
}

fn available(input: &StatusInput<'_>) -> ConditionDraft {
    let kind = "Available";
    if input.observed.pods.values().any(ObservedPod::is_ready) {
        return draft(kind, True, "Serving", "");
    }
    if input.cluster.spec.mode == Mode::Hibernated {
        return draft(kind, False, "Hibernated", "spec.mode is Hibernated");
    }
    let mut pods = input.observed.pods.keys();
    let why =
        pods.find_map(|at| Some(format!("; pod {at}: {}", input.observed.why_not_ready(*at)?)));
    draft(kind, False, "NoPodReady", format!("no pod is ready{}", why.unwrap_or_default()))
}

pub(super) fn converged(input: &StatusInput<'_>, members: &[MemberStatus]) -> ConditionDraft {
    let replicas = input.observed.set.as_ref().map_or(0, |set| set.replicas);
    if replicas == 0 {
        return draft("Converged", False, "NotRunning", "no node is running");
    }
    if all_in_sync(members, replicas) {
        return draft("Converged", True, "InSync", "");
    }
    let out_of_sync = members.iter().filter(|member| member.state != MemberState::InSync);
    let out_of_sync = out_of_sync.enumerate().map(|(count, member)| {
        let why = member.problem.as_ref().filter(|_| count < MAX_DESCRIBED);
        let why = why.map_or_default(|why| format!(" ({why})"));
        format!("node {} is {:?}{why}", member.ordinal, member.state)
    });
    draft("Converged", False, NOT_IN_SYNC, out_of_sync.collect::<Vec<_>>().join(", "))
}

/// Write errors come first, but other problems are listed as well, since an error may last while everything
/// else continues.
fn degraded(
    input: &StatusInput<'_>,
    before: &KvsClusterStatus,
    members: &[MemberStatus],
    notices: &[Notice],
    failures: &[BlockedReason],
) -> ConditionDraft {
    let by_plan = degraded_by_plan(input, before, failures);
    let other = match notices.iter().find(|notice| notice.degrades()) {
        // Steps that wait for the two stores to sync are only a symptom.
        Some(notice) if by_plan.status == False || matches!(notice, Notice::FoundedApart(..)) => {
            draft("Degraded", True, notice.name(), notice.to_string())
        }
        _ if by_plan.status == True => by_plan,
        _ => problems::degrading(input.observed, members)
            .map_or(by_plan, |message| draft("Degraded", True, "NodeProblem", message)),
    };
    let Some(problem) = input.problem else { return other };
    let other = Some(other.message).filter(|other| !other.is_empty());
    let all: Vec<&str> = iter::once(problem).chain(other.as_deref()).collect();
    draft("Degraded", True, "StepFailed", all.join("; "))
}

fn degraded_by_plan(
    input: &StatusInput<'_>,
    before: &KvsClusterStatus,
    failures: &[BlockedReason],
) -> ConditionDraft {
    let kind = "Degraded";
    let needing_user = || input.plan.blocked.iter().filter(|wait| wait.reason.needs_user_action());
    let is_requested = |wait: &&BlockedStep| matches!(wait.reason, BlockedReason::Fenced(_));
    if let Some(wait) = needing_user().find(|wait| !is_requested(wait)) {
        let message = match &wait.reason {
            BlockedReason::StepFailed(why) => format!("{}: {why}", wait.step),
            reason => reason.to_string(),
        };
        return draft(kind, True, wait.reason.name(), message);
    }
    if let Some(failure) = failures.first() {
        return draft(kind, True, failure.name(), failure.to_string());
    }
    if let Some((one, other)) = input.observed.duplicate_node() {
        let message = format!(
            "disks {one} and {other} have the data of the same node, which takes no writes while both run: delete the \
             claim and the pod of the copy, which then syncs as a new node"
        );
        return draft(kind, True, "DiskCopied", message);
    }
    if let Some((ordinal, why)) = pod_problem(input) {
        let disk = input.observed.claims.get(&ordinal).and_then(|claim| claim.problem.as_deref());
        let disk = disk.map(|why| format!("its disk: {why}; "));
        let disk = disk.unwrap_or_default();
        return draft(kind, True, "PodFails", format!("pod {ordinal} does not start: {disk}{why}"));
    }
    if let Some(wait) = input.plan.blocked.iter().find(|wait| is_overdue(wait, input, before)) {
        return draft(kind, True, wait.reason.name(), format!("{}: {}", wait.step, wait.reason));
    }
    if let Some(message) = overdue_resize(input, before) {
        return draft(kind, True, RESIZE_PENDING, message);
    }
    if let Some((ordinal, why)) = refused_writes(input) {
        return draft(kind, True, "WritesRefused", format!("node {ordinal} refuses writes: {why}"));
    }
    if let Some(fields) = input.missing_fields {
        let message = format!(
            "the API server drops {fields}: the CRDs are older than the operator; update the CRDs"
        );
        return draft(kind, True, "CrdsOlder", message);
    }
    // Last: it may last for days and must not hide other problems.
    match needing_user().find(is_requested) {
        Some(wait) => draft(kind, True, wait.reason.name(), wait.reason.to_string()),
        None => draft(kind, False, "AsExpected", ""),
    }
}

fn pod_problem<'a>(input: &StatusInput<'a>) -> Option<(u32, &'a str)> {
    let fenced = &input.observed.fenced;
    let unready = |(at, pod): &(&u32, &ObservedPod)| !pod.is_ready() && !fenced.contains(at);
    let mut pods = input.observed.pods.iter().filter(unready);
    pods.find_map(|(ordinal, pod)| Some((*ordinal, pod.problem.as_deref()?)))
}

fn refused_writes<'a>(input: &StatusInput<'a>) -> Option<(u32, &'a String)> {
    let observed = input.observed;
    let mut ordinals = observed.node_problems.keys();
    ordinals.find_map(|at| Some((*at, observed.node_problem(*at, Effect::RefusesWrites)?)))
}

/// A disk that waits to grow for longer than a step may take.
fn overdue_resize(input: &StatusInput<'_>, before: &KvsClusterStatus) -> Option<String> {
    let is_it = |one: &&Condition| one.type_ == "StorageReady" && one.reason == RESIZE_PENDING;
    let since = &before.conditions.iter().find(is_it)?.last_transition_time;
    storage::pending_resize(input).filter(|_| elapsed(input, since) > step_timeout(input))
}

/// Whether a step is blocked for too long. Canaries and fenced nodes may wait forever, and a restore takes
/// as long as the backup is large.
fn is_overdue(wait: &BlockedStep, input: &StatusInput<'_>, before: &KvsClusterStatus) -> bool {
    let timeout = match wait.reason {
        BlockedReason::CanaryNotPromoted(_)
        | BlockedReason::Restoring
        | BlockedReason::Fenced(_) => return false,
        BlockedReason::PodRefused(..) => REJECTED_POD_TIMEOUT,
        _ => step_timeout(input),
    };
    since(before, wait).is_some_and(|since| elapsed(input, since) > timeout)
}

fn step_timeout(input: &StatusInput<'_>) -> Duration {
    let minutes = input.cluster.spec.rollout.timeout_minutes;
    Duration::from_mins(u64::try_from(minutes).unwrap_or_default())
}

fn elapsed(input: &StatusInput<'_>, since: &Time) -> Duration {
    let since = u64::try_from(since.0.as_millisecond()).unwrap_or_default();
    Duration::from_millis(input.observed.now.0.saturating_sub(since))
}

fn paused(input: &StatusInput<'_>) -> ConditionDraft {
    match input.cluster.spec.mode {
        Mode::Paused => draft("Paused", True, "SpecSaysSo", "spec.mode is Paused"),
        Mode::Running | Mode::Hibernated => draft("Paused", False, "Managed", ""),
    }
}

pub(super) fn progressing(input: &StatusInput<'_>) -> ConditionDraft {
    let Some(kind) = input.plan.kind else { return draft("Progressing", False, "Settled", "") };
    let step = input.plan.step.as_ref().map(ToString::to_string);
    let wait = || {
        let first = input.plan.blocked.first();
        first.map(|wait| format!("{}: {}", wait.step, wait.reason))
    };
    draft("Progressing", True, kind.name(), step.or_else(wait).unwrap_or_default())
}

fn update(input: &StatusInput<'_>) -> ConditionDraft {
    match input.newer {
        Some(newer) => {
            let when =
                too_old(input.observed).map_or("", |_| "once the nodes are no longer too old, ");
            let message = format!(
                "this operator has a newer pod template; {when}`kubectl kvs adopt` restarts the pods one by one with \
                 template {newer}"
            );
            draft("UpdateAvailable", True, "NewerTemplate", message)
        }
        None => draft("UpdateAvailable", False, "UpToDate", ""),
    }
}

/// The most important message.
pub(super) fn message(conditions: &[Condition]) -> Option<String> {
    let message_of = |kind: &str, status: &str| {
        let mut all = conditions.iter();
        let found = all.find(|one| one.type_ == kind && one.status == status)?;
        (!found.message.is_empty()).then(|| found.message.clone())
    };
    [
        ("Degraded", "True"),
        ("StorageReady", "False"),
        ("Progressing", "True"),
        ("Paused", "True"),
        ("Linked", "False"),
    ]
    .into_iter()
    .find_map(|(kind, status)| message_of(kind, status))
}
