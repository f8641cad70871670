//! Reconciles a `KvsCluster`: observes it, and carries out at most one step.

mod backups;
mod claims;
mod planner;
mod step;
mod supporting_objects;
mod teams;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join3;
use kube::ResourceExt as _;
use kube::api::{Api, Patch, PatchParams};
use kube::runtime::controller::Action;
use kube::runtime::events::EventType;
use kvs_client::DutyOrder;
use kvs_operator_core::build::{self, ActiveTemplate, ResourceBuilder};
use kvs_operator_core::crd::{KvsCluster, KvsClusterStatus, Mode};
use kvs_operator_core::names::MANAGER;
use kvs_operator_core::plan::{BlockedReason, BlockedStep, Plan};
use kvs_operator_core::status::{self, AccessReport, BackupReport, StatusInput};
use kvs_operator_core::teams::unmet;
use kvs_operator_core::unchanged::is_same_status;
use serde_json::json;
use thiserror::Error;
use tokio::time::timeout;

use self::step::StepOutcome;
use crate::api_error::{self, describe};
use crate::context::{self, Context};
use crate::observe::{self, Snapshot};

/// While an operation is in progress: nodes do not notify the operator.
const REQUEUE_ACTIVE: Duration = Duration::from_secs(1);
/// While nodes are out of sync, or the user has to act.
const REQUEUE_OUT_OF_SYNC: Duration = Duration::from_secs(3);
/// While an object is refused and everything else is settled.
const REQUEUE_REFUSED: Duration = Duration::from_secs(15);
/// While settled. Watches report most changes at once; this interval covers changes of nodes.
const REQUEUE_SETTLED: Duration = Duration::from_secs(30);
/// While a site is settled: no watch reports that a link has failed or is back.
const REQUEUE_SITE: Duration = Duration::from_secs(10);
/// While hibernated. The identity is checked more often by a trigger of its own.
/// There may be hundreds of such clusters.
const REQUEUE_HIBERNATED: Duration = Duration::from_mins(5);
/// After an error.
const REQUEUE_ERROR: Duration = Duration::from_secs(5);
/// How long requests about accounts, quotas and backups may delay the next step. A later reconciliation continues them.
const ACCESS_TIMEOUT: Duration = Duration::from_secs(5);

/// Reconciliation failed, and is retried.
#[derive(Debug, Error)]
pub enum ReconcileError {
    #[error("{}", describe(.0))]
    Api(#[from] kube::Error),
}

pub async fn reconcile(
    cluster: Arc<KvsCluster>,
    ctx: Arc<Context>,
) -> Result<Action, ReconcileError> {
    if cluster.metadata.deletion_timestamp.is_some() {
        return Ok(Action::await_change());
    }
    let environment = ctx.environment();
    let reconciler = Reconciler::new(&cluster, &ctx, &environment);
    ctx.timed("KvsCluster", Box::pin(reconciler.run())).await
}

pub fn error_policy(cluster: &KvsCluster, error: &ReconcileError, ctx: &Context) -> Action {
    ctx.metrics.count_error("KvsCluster", "api");
    tracing::warn!(cluster = cluster.name_any(), %error, "a step failed");
    Action::requeue(REQUEUE_ERROR)
}

struct Reconciler<'a> {
    cluster: &'a KvsCluster,
    ctx: &'a Context,
    builder: ResourceBuilder<'a>,
}

impl<'a> Reconciler<'a> {
    fn new(cluster: &'a KvsCluster, ctx: &'a Context, environment: &'a build::Environment) -> Self {
        let builder = ResourceBuilder::new(cluster, environment);
        Self { cluster, ctx, builder }
    }

    async fn run(&self) -> Result<Action, ReconcileError> {
        let snapshot = match observe::snapshot(self.ctx, &self.builder).await {
            Err(error) if api_error::is_reportable(&error) => {
                let new = status::unobserved(self.cluster, &describe(&error), context::now());
                self.write_status(new).await?;
                return Err(error.into());
            }
            snapshot => snapshot?,
        };
        let (active, config_error) = self.active_template(&snapshot);
        let outcome = self.take_step(&snapshot, active.as_ref(), config_error.as_deref()).await;
        let mut access = AccessReport::default();
        let teams = self.apply_teams(&snapshot, &mut access.teams);
        let claims = async { access.orphans = self.sweep_claims(&snapshot).await };
        let mut backups = BackupReport::default();
        let asking = async { backups = backups::report(&snapshot).await };
        let _unfinished = timeout(ACCESS_TIMEOUT, Box::pin(join3(teams, claims, asking))).await;
        let limit = unmet(self.cluster, &access.teams).map_or(Duration::MAX, |_| REQUEUE_ERROR);
        let (plan, problem) = (&outcome.plan, outcome.problem.as_deref());
        let mut status = self.status(&snapshot, active.as_ref(), plan, problem);
        backups.add_to(&mut status, self.cluster, snapshot.observed.now);
        access.add_to(&mut status, self.cluster, snapshot.observed.now);
        let status = self.write_status(status).await?;
        self.request_sync(&snapshot, plan, &status).await;
        Ok(Action::requeue(self.requeue_after(&outcome, &status).min(limit)))
    }

    /// Time until the next reconciliation, unless a watch triggers one earlier.
    fn requeue_after(&self, outcome: &StepOutcome, status: &KvsClusterStatus) -> Duration {
        if waits_for_user(&outcome.plan) {
            REQUEUE_OUT_OF_SYNC
        } else if outcome.plan.kind.is_some() {
            REQUEUE_ACTIVE
        } else if outcome.problem.is_some() {
            REQUEUE_REFUSED
        } else if status::is_out_of_sync(status) {
            REQUEUE_OUT_OF_SYNC
        } else if self.cluster.spec.mode == Mode::Hibernated {
            REQUEUE_HIBERNATED
        } else if self.cluster.spec.site.is_some() {
            REQUEUE_SITE
        } else {
            REQUEUE_SETTLED
        }
    }

    /// The active template, if there is a valid one, and what is wrong with `spec.config`.
    fn active_template(&self, snapshot: &Snapshot) -> (Option<ActiveTemplate>, Option<String>) {
        let stored = snapshot.config_maps.template(&self.builder.names);
        match self.builder.config() {
            Ok(config) => {
                let rendered = match snapshot.observed.copied_edge {
                    Some(_) => self.builder.template_without_hub(config),
                    None => self.builder.template(config),
                };
                (Some(self.builder.active_template(rendered, stored)), None)
            }
            Err(rejected) => {
                let active = stored.map(|template| ActiveTemplate { template, newer: None });
                (active, Some(rejected.to_string()))
            }
        }
    }

    /// Asks nodes to sync now instead of at their next interval, where a step waits for them or they are out
    /// of sync.
    async fn request_sync(&self, snapshot: &Snapshot, plan: &Plan, status: &KvsClusterStatus) {
        let Some(nodes) = &snapshot.nodes else { return };
        let awaited = plan.blocked.iter().filter_map(|wait| match wait.reason {
            // One of the two has just restarted, and completes all pairs that are missing at once.
            BlockedReason::NotSynced(one, other) => Some([one, other]),
            _ => None,
        });
        // One is enough: the others learn the result as well.
        let out_of_sync = status::out_of_sync(status, &snapshot.observed).next_back();
        for ordinal in awaited.flatten().chain(out_of_sync).collect::<BTreeSet<_>>() {
            let (member, ip) =
                (snapshot.observed.members.get(&ordinal), snapshot.addresses.get(&ordinal));
            if let (Some(member), Some(ip)) = (member, ip)
                && let Err(error) = nodes.order(*ip, member.node, DutyOrder::Compare).await
            {
                tracing::debug!(ordinal, %error, "a sync request failed");
            }
        }
    }

    fn status(
        &self,
        snapshot: &Snapshot,
        active: Option<&ActiveTemplate>,
        plan: &Plan,
        problem: Option<&str>,
    ) -> KvsClusterStatus {
        let missing_fields = self.ctx.api_support.missing();
        let input = StatusInput {
            cluster: self.cluster,
            observed: &snapshot.observed,
            plan,
            template_hash: active.map_or("", |active| &active.template.hash),
            newer: active.and_then(|active| active.newer.as_deref()),
            problem,
            missing_fields: missing_fields.as_deref(),
        };
        status::status(&input)
    }

    /// Returns the status as the API server has it.
    async fn write_status(&self, new: KvsClusterStatus) -> Result<KvsClusterStatus, kube::Error> {
        let new = self.ctx.api_support.supported_status("KvsCluster", status::with_summary(new));
        if self.cluster.status.as_ref().is_some_and(|before| is_same_status(before, &new)) {
            return Ok(new);
        }
        let clusters: Api<KvsCluster> =
            Api::namespaced(self.ctx.client.clone(), &self.builder.names.namespace);
        let patch = json!({
            "apiVersion": "kvs.kalzu.dev/v1alpha1",
            "kind": "KvsCluster",
            "metadata": { "uid": self.cluster.metadata.uid },
            "status": new,
        });
        let params = PatchParams::apply(MANAGER).force();
        let name = &self.builder.names.cluster;
        clusters.patch_status(name, &params, &Patch::Apply(&patch)).await?;
        self.record_warnings(&new).await;
        Ok(new)
    }

    async fn record_warnings(&self, new: &KvsClusterStatus) {
        let before = self.cluster.status.clone().unwrap_or_default();
        for one in status::warnings(&before, new) {
            let note = one.message.clone();
            self.ctx.record_event(self.cluster, EventType::Warning, &one.reason, note).await;
        }
    }
}

/// Whether only actions outside the operator can resolve all blocked steps. Watches report most of them at
/// once.
fn waits_for_user(plan: &Plan) -> bool {
    let by_others = |wait: &BlockedStep| {
        let allowed = matches!(
            wait.reason,
            BlockedReason::CanaryNotPromoted(_)
                | BlockedReason::PodRefused(..)
                | BlockedReason::DisruptionBudget(_)
        );
        wait.reason.needs_user_action() || allowed
    };
    plan.step.is_none() && !plan.blocked.is_empty() && plan.blocked.iter().all(by_others)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::tests::lasting_writes;

    #[tokio::test]
    async fn a_lasting_error_is_written_once() {
        let spec = json!({ "storage": { "size": "1Gi" } });
        let writes = lasting_writes(spec, None, async |of, ctx| drop(reconcile(of, ctx).await));
        assert_eq!(writes.await, ["status", "ObservationFailed"]);
    }
}
