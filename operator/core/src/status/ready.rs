//! The condition `Ready`: whether the operator has done what the spec asks for. Helm and Flux wait for it.
//!
//! They would give up at once on a condition `Stalled`. There is none, since most obstacles can pass: an autoscaler
//! adds a machine, or cert-manager writes a Secret.

use super::conditions::ConditionStatus::{False, True};
use super::conditions::{ConditionDraft, converged, draft, progressing};
use super::{StatusInput, all_in_sync};
use crate::crd::{MemberStatus, Mode};
use crate::plan::{BlockedReason, BlockedStep, OperationKind};

pub(super) const KIND: &str = "Ready";

pub(super) fn condition(input: &StatusInput<'_>, members: &[MemberStatus]) -> ConditionDraft {
    // Helm prints only this condition's message, and its rollback erases the others.
    let unready = |cause: ConditionDraft| draft(KIND, False, cause.reason, cause.message);
    let spec = &input.cluster.spec;
    if spec.mode == Mode::Paused {
        return draft(KIND, True, "Paused", "");
    }
    if let Some(problem) = input.problem {
        return draft(KIND, False, "StepFailed", problem);
    }
    if let Some(reason) = requested_stop(input) {
        return draft(KIND, True, reason.name(), "");
    }
    let why = |at: &_| Some(format!("pod {at}: {}", input.observed.why_not_ready(*at)?));
    let mut down = input.observed.pods.keys().filter(|at| !input.observed.is_ready(**at));
    if let Some(message) = down.find_map(why) {
        return draft(KIND, False, "PodNotReady", message);
    }
    if input.plan.kind.is_some() {
        return unready(progressing(input));
    }
    match spec.mode {
        Mode::Hibernated if input.observed.pods.is_empty() => draft(KIND, True, "Hibernated", ""),
        Mode::Hibernated => {
            draft(KIND, False, OperationKind::Hibernate.name(), "pods are still stopping")
        }
        _ if all_in_sync(members, spec.replicas.unsigned_abs()) => draft(KIND, True, "Settled", ""),
        _ => unready(converged(input, members)),
    }
}

/// Why the plan has stopped, if the spec asks for that stop and all pods that should serve are ready.
fn requested_stop<'a>(input: &StatusInput<'a>) -> Option<&'a BlockedReason> {
    let StatusInput { observed, plan, .. } = *input;
    let is_requested = |wait: &BlockedStep| {
        matches!(
            (wait.kind, &wait.reason),
            (OperationKind::Rollout, BlockedReason::CanaryNotPromoted(_))
                | (OperationKind::Fence, BlockedReason::Fenced(_))
        )
    };
    let mut pods = 0..observed.set.as_ref()?.replicas;
    let has_stopped = plan.step.is_none()
        && plan.blocked.iter().all(is_requested)
        && pods.all(|at| observed.is_ready(at) || observed.fenced.contains(&at));
    plan.blocked.first().filter(|_| has_stopped).map(|wait| &wait.reason)
}
