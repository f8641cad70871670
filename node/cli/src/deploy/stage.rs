//! Writes one stage with its settings, and undoes it.

use kvs_client::{Delivery, Deployment, DeploymentKind, DeploymentRequest, DeploymentState};
use kvs_formats::diagnostic::{Diagnostic, Remedy};

use super::delivery::{self, Count};
use super::interruption::Interruption;
use super::large_schemas::Schemas;
use super::plan::Plan;
use super::progress::Event;
use super::state::State;
use super::writer::{WriteFailure, Writer, new_id};
use crate::failure::FAILED;
use crate::fault::Fault;

impl Writer<'_> {
    /// Does all that precedes the schemas and values. Returns the id of the deployment that is current then.
    pub(super) async fn prepare_stage(
        &self,
        plan: &Plan<'_>,
        interruption: &Interruption,
    ) -> Result<Option<String>, Fault> {
        let prefix = plan.prefix();
        self.prepare(plan, interruption).await.map_err(|failure| {
            failure.map_cause(|reason| format!("{reason}; the values of {prefix} are unchanged"))
        })
    }

    pub(super) async fn write_stage(
        &self,
        plan: &Plan<'_>,
        request: &DeploymentRequest,
    ) -> Result<Deployment, WriteFailure> {
        let prefix = plan.prefix();
        let written = self.with_schemas((plan, Schemas::New), self.deploy(prefix, request)).await?;
        self.report(prefix, &Event::written(&written));
        Ok(written)
    }

    /// Records files that change nothing, with their commit.
    pub(super) async fn record_commit(
        &self,
        (plan, kind): (&Plan<'_>, DeploymentKind),
        message: &str,
        commit: Option<&str>,
    ) -> Result<(), Fault> {
        let request = DeploymentRequest {
            message: message.to_owned(),
            commit: commit.map(str::to_owned),
            ..plan.request(new_id('d'), kind)
        };
        self.report(plan.prefix(), &Event::written(&self.write_empty(plan, &request).await?));
        Ok(())
    }

    async fn prepare(
        &self,
        plan: &Plan<'_>,
        interruption: &Interruption,
    ) -> Result<Option<String>, Fault> {
        use DeploymentKind::{Announcement, Barrier};
        // A question or the checks of earlier stages may have taken long, and conditions cover only the written keys.
        let reading = self.repeat(async || State::read(self.client, plan.stage, None).await);
        let now = interruption.unless(reading).await.map_err(Fault::new)??;
        if now.fingerprint() != plan.state.fingerprint() {
            let changed = Diagnostic::new("the prefix has changed since the plan was made");
            return Err(changed.with_remedy(Remedy::Repeat).into());
        }
        let after = |previous: Option<&Deployment>, kind, message: &str| DeploymentRequest {
            previous: previous.map(|it| it.id.clone()),
            commit: previous.and_then(|it| it.commit.clone()),
            message: message.to_owned(),
            ..plan.request(new_id('d'), kind)
        };
        let mut narrowing = plan.unfinished_narrowing().cloned();
        if plan.needs_barrier() && narrowing.as_ref().is_none_or(|it| it.kind() != Announcement) {
            let request =
                after(now.current.as_ref(), Announcement, DeploymentKind::ANNOUNCEMENT_MESSAGE);
            narrowing = Some(self.write_empty(plan, &request).await?);
        }
        self.protect(plan).await?;
        let Some(mut last) = narrowing else { return Ok(now.current.map(|current| current.id)) };
        // A node that repairs its data may get a secret before the mode that hides it. Its receipt for a later deployment
        // proves that it has the mode.
        if last.kind() == Announcement {
            last = self
                .write_empty(plan, &after(Some(&last), Barrier, DeploymentKind::BARRIER_MESSAGE))
                .await?;
        }
        interruption.unless(self.await_barrier(&last)).await.map_err(Fault::new)??;
        Ok(Some(last.id))
    }

    /// The request has no values, so these are unchanged whatever its outcome is.
    async fn write_empty(
        &self,
        plan: &Plan<'_>,
        request: &DeploymentRequest,
    ) -> Result<Deployment, Fault> {
        self.deploy(plan.prefix(), request)
            .await
            .map_err(|failure| Fault::from(failure).exiting_with(FAILED))
    }

    /// Edges get no modes, and `--wait=90%` would leave the secret open on the other nodes.
    async fn await_barrier(&self, Deployment { prefix, id, .. }: &Deployment) -> Result<(), Fault> {
        self.report(prefix, &Event::AwaitingModes { id });
        let is_done = |found: &Delivery| Count::of_nodes(&found.nodes).is_complete();
        let found = delivery::wait(*self, (prefix, id), self.options.timeout, is_done).await?;
        if is_done(&found) {
            return Ok(());
        }
        let cause = format!(
            "not all nodes have confirmed the narrower modes within {} ({}); they must be back or removed",
            self.options.timeout,
            delivery::lacking_nodes(&found.nodes).join(", ")
        );
        Err(Diagnostic::new(cause).with_remedy(Remedy::Repeat).into())
    }

    /// Returns the undo. If there is none, the reason is printed.
    pub(super) async fn undo_stage(
        &self,
        plan: &Plan<'_>,
        deployment: &Deployment,
    ) -> Option<Deployment> {
        let Deployment { prefix, id, .. } = deployment;
        let request = DeploymentRequest {
            writer: plan.state.writer.clone(),
            ..undo_request(deployment, Some(id.clone()))
        };
        let failure = match self
            .with_schemas((plan, Schemas::Earlier), self.deploy(prefix, &request))
            .await
        {
            Ok(undo) => {
                self.report(prefix, &Event::Undone { id, by: &undo.id });
                self.note_kept_modes(plan, "its history has the undone values");
                self.note_kept_schemas(deployment, &undo);
                return Some(undo);
            }
            Err(failure) => failure,
        };
        let is_refused = matches!(failure, WriteFailure::Refused(_));
        let fault = Fault::from(failure);
        self.reporter
            .fault(&fault.map_cause(|cause| {
                format!("cannot undo {id}, which may still be in use: {cause}")
            }));
        if is_refused {
            self.report(prefix, &Event::NotUndone { id });
            self.mark_failed(plan, id).await.unwrap_or_else(|fault| self.reporter.fault(&fault));
        }
        None
    }

    /// A stage that keeps the values of a failed rollout must not look healthy, even if its own check has passed.
    async fn mark_failed(&self, plan: &Plan<'_>, id: &str) -> Result<(), Fault> {
        let found = self.client.delivery(plan.prefix(), Some(id), false).await?.deployment;
        if found.is_none_or(|found| found.state != DeploymentState::Undone) {
            self.client.set_deployment_state(plan.prefix(), id, DeploymentState::Failed).await?;
        } else if !plan.carries_schemas() {
            // Someone else has undone only the values.
            self.set_schemas(plan, Schemas::Earlier).await?;
        }
        Ok(())
    }

    pub(super) fn note_kept_schemas(&self, undone: &Deployment, undo: &Deployment) {
        for pattern in undone.schemas().iter().filter(|pattern| !undo.schemas().contains(pattern)) {
            self.reporter.notice(format!(
            "the schema of {pattern} was not undone: it has changed since, or you may not change it"
        ));
        }
    }
}

pub(super) fn undo_request(deployment: &Deployment, previous: Option<String>) -> DeploymentRequest {
    DeploymentRequest {
        id: new_id('d'),
        previous,
        message: format!("Undo {}", deployment.id),
        undo: Some(deployment.id.clone()),
        ..DeploymentRequest::default()
    }
}
