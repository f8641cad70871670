//! What a rollout does with each stage. It follows from the plans and the records alone, so that a run on any machine
//! continues one that was killed. There is no I/O here.

use kvs_client::{Deployment, DeploymentKind, LastStage};

use super::check::{self, Check};
use super::plan::Plan;

#[derive(Debug)]
pub(super) struct Schedule<'a> {
    /// The id of the rollout that this run continues.
    pub(super) rollout: Option<&'a str>,
    pub(super) steps: Vec<(&'a Plan<'a>, Step<'a>)>,
}

#[derive(Debug)]
pub(super) enum Step<'a> {
    /// Write a deployment, which names this later stage.
    Write(Option<LastStage>),
    /// Repeat the unfinished check of this deployment.
    Resume(&'a Deployment),
    /// An earlier run has finished this deployment. A later failure undoes it too.
    Adopt(&'a Deployment),
    /// Check values that this rollout does not change.
    Check(&'a Deployment),
    /// Only wait for this deployment, since an earlier run may have ended before its delivery.
    Await(&'a Deployment),
    Skip,
}

impl<'a> Schedule<'a> {
    pub(super) fn new(plans: &'a [Plan<'a>], commit: Option<&str>, check: Option<&Check>) -> Self {
        let has_check = check.is_some();
        let rollout = unfinished_rollout(plans, commit).filter(|_| has_check);
        let step = |(at, plan): (usize, &'a Plan<'a>)| {
            let last = plans.iter().skip(at + 1).rfind(|later| has_check && !later.is_empty());
            // The values of a stage may never have passed a check, so it is checked before any later one changes.
            let is_checked = check.is_some_and(|check| check.applies_to(plan.stage));
            let guards = is_checked && last.is_some();
            let write = || Step::Write(last.map(last_stage));
            let step = match &plan.state.current {
                Some(current) if check::resumes(check, plan) => Step::Resume(current),
                Some(current)
                    if plan.is_written()
                        && rollout.is_some()
                        && current.rollout.as_deref() == rollout =>
                {
                    Step::Adopt(current)
                }
                _ if !plan.is_empty() => write(),
                Some(current) if guards || is_checked && is_doubtful(current) => {
                    Step::Check(current)
                }
                Some(current) => Step::Await(current),
                // A check needs a deployment, whose delivery it follows.
                None if guards => write(),
                None => Step::Skip,
            };
            (plan, step)
        };
        Self { rollout, steps: plans.iter().enumerate().map(step).collect() }
    }

    /// The stages in which a check would run.
    pub(super) fn checked(&self) -> impl Iterator<Item = &'a Plan<'a>> {
        let steps = self
            .steps
            .iter()
            .filter(|(_, step)| matches!(step, Step::Write(_) | Step::Resume(_) | Step::Check(_)));
        steps.map(|(plan, _)| *plan)
    }
}

/// A run has ended during a check, between two stages, or between their undos.
fn unfinished_rollout<'a>(plans: &[Plan<'a>], commit: Option<&str>) -> Option<&'a str> {
    let lacks_last_stage = |found: &&Deployment| {
        let awaited = found.intent.as_ref().and_then(|intent| intent.last_stage.as_ref());
        found.commit.as_deref() == commit
            && plans.iter().any(|plan| !plan.is_empty() && awaited == Some(&last_stage(plan)))
    };
    let written = plans
        .iter()
        .filter(|plan| plan.is_written())
        .filter_map(|plan| plan.state.current.as_ref());
    plans
        .iter()
        .filter_map(Plan::unchecked)
        .chain(written.filter(lacks_last_stage))
        .find_map(|it| it.rollout.as_deref())
}

fn last_stage(plan: &Plan<'_>) -> LastStage {
    LastStage { prefix: plan.prefix().to_owned(), replaces: plan.state.origin().map(str::to_owned) }
}

/// Restored values may be from long ago, and need not work any more.
fn is_doubtful(deployment: &Deployment) -> bool {
    deployment.is_unchecked()
        || matches!(deployment.kind(), DeploymentKind::Undo | DeploymentKind::Rollback)
}
