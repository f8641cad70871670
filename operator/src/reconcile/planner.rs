//! The plan of one reconciliation, which changes with every write that is rejected.

use kvs_operator_core::build::ActiveTemplate;
use kvs_operator_core::crd::KvsCluster;
use kvs_operator_core::desired::DesiredState;
use kvs_operator_core::observed::ObservedState;
use kvs_operator_core::plan::{
    BlockedReason, BlockedStep, OperationKind, Plan, RejectedSteps, Step, plan_skipping,
};

/// Maximum number of rejected steps per reconciliation.
const MAX_REJECTED: usize = 5;

/// Keeps a plan that leaves out everything that was rejected since the state was observed.
pub(super) struct Planner<'a> {
    /// `None` if there is no valid template.
    desired: Option<DesiredState>,
    observed: &'a ObservedState,
    /// The error in `spec.config`.
    config_error: Option<&'a str>,
    rejected: RejectedSteps,
    plan: Plan,
}

impl<'a> Planner<'a> {
    pub(super) fn new(
        cluster: &KvsCluster,
        observed: &'a ObservedState,
        active: Option<&ActiveTemplate>,
        config_error: Option<&'a str>,
    ) -> Self {
        let desired = active.map(|active| DesiredState::new(cluster, &active.template.hash));
        let (rejected, plan) = (RejectedSteps::default(), Plan::default());
        let mut planner = Self { desired, observed, config_error, rejected, plan };
        planner.update_plan();
        planner
    }

    pub(super) fn plan(&self) -> &Plan {
        &self.plan
    }

    pub(super) fn into_plan(self) -> Plan {
        self.plan
    }

    /// Leaves out the steps that change pods, because an object that pods need cannot be written.
    pub(super) fn block_pods(&mut self, reason: String) {
        self.rejected.pods = Some(reason);
        self.update_plan();
    }

    /// Leaves out a step, and the steps that depend on it.
    pub(super) fn reject(&mut self, step: Step, reason: BlockedReason) {
        self.rejected.steps.push((step, reason));
        self.update_plan();
    }

    pub(super) fn may_try_another_step(&self) -> bool {
        self.rejected.steps.len() < MAX_REJECTED
    }

    /// Whether a step was rejected by an error. An exhausted disruption budget is not an error.
    pub(super) fn has_failed_step(&self) -> bool {
        let mut reasons = self.rejected.steps.iter().map(|(_, reason)| reason);
        reasons.any(|reason| !matches!(reason, BlockedReason::DisruptionBudget(_)))
    }

    fn update_plan(&mut self) {
        self.plan = match &self.desired {
            Some(desired) => plan_skipping(desired, self.observed, &self.rejected),
            None => Plan::default(),
        };
        if let Some(error) = self.config_error {
            let kind = OperationKind::Rollout;
            let reason = BlockedReason::InvalidConfig(error.to_owned());
            self.plan.kind.get_or_insert(kind);
            self.plan.blocked.push(BlockedStep { kind, step: "apply spec.config".into(), reason });
        }
    }
}
