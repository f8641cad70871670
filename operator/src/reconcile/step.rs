//! The step of a reconciliation: supporting objects are applied, then the `StatefulSet`, then one further
//! step is carried out. If one of them is rejected, whatever does not depend on it continues.

use std::collections::BTreeSet;

use kube::runtime::events::EventType;
use kvs_operator_core::build::{self, ActiveTemplate, stateful_set};
use kvs_operator_core::compare;
use kvs_operator_core::crd::Mode;
use kvs_operator_core::observed::{Ordinal, StoreState};
use kvs_operator_core::plan::{BlockedReason, OperationKind, Plan, RejectedSteps, Step};
use kvs_operator_core::status;

use super::Reconciler;
use super::supporting_objects::ApplyOutcome;
use crate::nodes::{ApiError, NodeError};
use crate::observe::Snapshot;
use crate::steps::{self, StepError};
use crate::{api_error, objects};

/// Maximum number of rejected steps per reconciliation.
const MAX_REJECTED: usize = 5;
/// Maximum number of errors in the status.
const MAX_LISTED: usize = 3;

#[derive(Debug)]
pub(super) struct StepOutcome {
    /// The plan without rejected steps.
    pub(super) plan: Plan,
    /// Errors of writing objects.
    pub(super) problem: Option<String>,
}

impl Reconciler<'_> {
    /// Carries out the next possible step. `config_error` is the error in `spec.config`.
    pub(super) async fn take_step(
        &self,
        snapshot: &Snapshot,
        active: Option<&ActiveTemplate>,
        config_error: Option<&str>,
    ) -> StepOutcome {
        let mut rejected = RejectedSteps::default();
        let mut plan = self.plan(snapshot, active, config_error, &rejected);
        if self.cluster.spec.mode == Mode::Paused {
            return StepOutcome { plan, problem: None };
        }
        let mut problems = Vec::new();
        let mut ended = match self.apply_supporting_objects(snapshot, active, &plan).await {
            Ok(ApplyOutcome { problems: found, missing }) => {
                (problems, rejected.pods) = (found, missing);
                None
            }
            Err(error) => Some(error),
        };
        let mut written_live = (plan.fenced.clone(), plan.store);
        if rejected.pods.is_some() {
            plan = self.plan(snapshot, active, config_error, &rejected);
        }
        while ended.is_none() && rejected.steps.len() < MAX_REJECTED {
            match self.carry_out(snapshot, active, &plan, &mut written_live).await {
                Ok(()) => break,
                Err((step, error)) if is_rejection(&error) => {
                    if let Some(step) = step {
                        rejected.steps.push((step, error.blocked_reason()));
                    } else {
                        let set = format!("StatefulSet {}", self.builder.names.cluster);
                        problems.push(format!("{set}: {error}"));
                        rejected.pods = Some(format!("{set} cannot be written"));
                    }
                    plan = self.plan(snapshot, active, config_error, &rejected);
                }
                Err((_, error)) => ended = Some(error),
            }
        }
        problems.extend(ended.filter(|error| !is_transient(error)).map(|error| error.to_string()));
        // An exhausted disruption budget is not an error.
        let failed =
            |(_, why): &(Step, BlockedReason)| !matches!(why, BlockedReason::DisruptionBudget(_));
        if !problems.is_empty() || rejected.steps.iter().any(failed) {
            self.ctx.metrics.count_error("KvsCluster", "step");
        }
        StepOutcome { plan, problem: listed(&problems) }
    }

    /// Writes the `StatefulSet` or, if it is up to date, carries out the step. An error includes the failed
    /// step.
    async fn carry_out(
        &self,
        snapshot: &Snapshot,
        active: Option<&ActiveTemplate>,
        plan: &Plan,
        written_live: &mut (BTreeSet<Ordinal>, StoreState),
    ) -> Result<(), (Option<Step>, StepError)> {
        let of_set = |error| (None, error);
        if self.write_set(snapshot, active, plan).await.map_err(of_set)? {
            return Ok(());
        }
        let Some(step) = &plan.step else { return Ok(()) };
        let of_act = |error| (Some(step.clone()), error);
        // After a rejected step, the next one may need another live `ConfigMap`.
        let telling = (plan.fenced.clone(), plan.store);
        if *written_live != telling {
            let live = self.live_config_map(snapshot, plan);
            let written = objects::apply(&self.ctx.client, live, None).await;
            written.map_err(|error| of_act(error.into()))?;
            *written_live = telling;
        }
        steps::execute(&self.ctx.client, &self.builder, snapshot, step).await.map_err(of_act)?;
        self.ctx.metrics.count_step(plan.kind.map_or("Repair", OperationKind::name));
        self.record_step(plan, event_note(step, snapshot)).await;
        Ok(())
    }

    /// Writes the `StatefulSet` if it differs from the plan; returns whether anything changed.
    async fn write_set(
        &self,
        snapshot: &Snapshot,
        active: Option<&ActiveTemplate>,
        plan: &Plan,
    ) -> Result<bool, StepError> {
        let (Some(wanted), Some(active)) = (&plan.set, active) else { return Ok(false) };
        let live = snapshot.set.as_ref().and_then(|set| serde_json::to_value(set).ok());
        let object = stateful_set(&self.builder, wanted, &active.template, live.as_ref());
        let signed = build::with_hash(object.clone());
        if live.is_some_and(|live| compare::is_up_to_date(&signed, &live)) {
            return Ok(false);
        }
        self.check_claim_owners(snapshot, wanted.replicas).await?;
        // If the API server only formats values differently, nothing changes and the step can be carried out.
        if !objects::apply_if_unchanged(&self.ctx.client, object, wanted.from.as_ref()).await? {
            return Ok(false);
        }
        self.ctx.metrics.count_step(plan.kind.map_or("Repair", OperationKind::name));
        self.record_step(plan, wanted.to_string()).await;
        Ok(true)
    }

    async fn record_step(&self, plan: &Plan, note: String) {
        let reason = plan.kind.map_or("Repair", OperationKind::name);
        if plan.kind != Some(OperationKind::Notes) {
            self.ctx.record_event(self.cluster, EventType::Normal, reason, note).await;
        }
    }
}

fn listed(problems: &[String]) -> Option<String> {
    let named = problems.iter().take(MAX_LISTED).map(String::as_str).collect::<Vec<_>>().join("; ");
    match problems.len().saturating_sub(MAX_LISTED) {
        0 => Some(named).filter(|named| !named.is_empty()),
        more => Some(format!("{named}; and {more} more")),
    }
}

/// Whether a step certainly failed and would fail again. Where the result is unknown, the next reconciliation
/// finds out.
fn is_rejection(error: &StepError) -> bool {
    match error {
        StepError::Kubernetes(error) => api_error::is_permanent(error),
        // Temporary, or the address belongs to another node now.
        StepError::Node(error) | StepError::NodeApi(ApiError::Node(error)) => {
            matches!(error, NodeError::Rejected(_))
        }
        _ => true,
    }
}

/// Whether the next reconciliation may succeed: an object changed, or the API server is overloaded.
pub(super) fn is_transient(error: &StepError) -> bool {
    match error {
        StepError::Node(NodeError::LeaseExpired(_)) => true,
        StepError::Kubernetes(kube::Error::Api(status)) => {
            matches!(status.code, 409 | 429 | 503 | 504) || api_error::owner_is_unknown_yet(status)
        }
        _ => false,
    }
}

/// Text of the event for a step. For a restart, it includes the time up to which all nodes are in sync.
fn event_note(step: &Step, snapshot: &Snapshot) -> String {
    match (step, snapshot.observed.synced_until()) {
        (Step::EvictPod { .. }, Some(synced_until)) => {
            let at = status::time(synced_until).0;
            format!("{step}: all serving nodes are in sync up to {at}")
        }
        _ => step.to_string(),
    }
}
