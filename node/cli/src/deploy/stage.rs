//! Writes one stage with its settings, and undoes it.

use kvs_client::{Delivery, Deployment, DeploymentRequest, DeploymentState};

use super::delivery::{self, Count};
use super::exit;
use super::interruption::Interruption;
use super::plan::{ANNOUNCEMENT_MESSAGE, BARRIER_MESSAGE, Plan};
use super::progress::Event;
use super::state::State;
use super::writer::{Writer, new_id};
use crate::{CommandResult, Failure, output};

impl Writer<'_> {
    /// Completes `request` by the items of the plan, and writes it.
    pub(super) async fn write_stage(
        &self,
        plan: &Plan<'_>,
        request: DeploymentRequest,
        interruption: &Interruption,
    ) -> Result<Deployment, Failure> {
        let prefix = plan.prefix();
        let previous = self.prepare(plan, interruption).await.map_err(|failure| {
            failure.map_reason(|reason| format!("{reason}; the values of {prefix} are unchanged"))
        })?;
        let request = DeploymentRequest { previous, items: plan.items(), ..request };
        let written = match self.set_schemas(plan).await {
            Ok(()) => self.deploy(prefix, &request).await,
            Err(failure) => Err(failure),
        };
        match &written {
            Ok(deployment) => self.report(prefix, &Event::written(deployment)),
            Err(failure) if matches!(failure.code(), exit::UNCONFIRMED | exit::UNKNOWN) => {}
            Err(_) => self.restore_schemas(plan).await.unwrap_or_else(output::notice),
        }
        written
    }

    /// Records a commit that changes nothing.
    pub(super) async fn record_commit(
        &self,
        plan: &Plan<'_>,
        message: &str,
        commit: Option<&str>,
    ) -> CommandResult {
        let deployment =
            self.write_empty(plan, plan.state.current.as_ref(), message, commit).await?;
        self.report(plan.prefix(), &Event::written(&deployment));
        Ok(())
    }

    /// Does all that precedes the schemas and values. Returns the id of the deployment that is current then.
    async fn prepare(
        &self,
        plan: &Plan<'_>,
        interruption: &Interruption,
    ) -> Result<Option<String>, Failure> {
        // A question or the checks of earlier stages may have taken long, and conditions cover only the written keys.
        let reading = self.repeat(async || State::read(self.client, plan.stage).await);
        let now = interruption.unless(reading).await.map_err(Failure::new)??;
        if now.fingerprint() != plan.state.fingerprint() {
            return Err(Failure::new(
                "the prefix has changed since the plan was made; run the command again",
            ));
        }
        let commit = now.current.as_ref().and_then(|current| current.commit.as_deref());
        let narrows = plan.modes.iter().any(|change| change.narrowed().is_some());
        let announcement = match plan.stopped_at(ANNOUNCEMENT_MESSAGE).cloned() {
            None if narrows && now.nodes.len() > 1 => Some(
                self.write_empty(plan, now.current.as_ref(), ANNOUNCEMENT_MESSAGE, commit).await?,
            ),
            earlier => earlier,
        };
        self.protect(plan).await?;
        // A node that repairs its data may get a secret before the mode that hides it. Its receipt for a later deployment
        // proves that it has the mode.
        let barrier = match &announcement {
            Some(_) => {
                Some(self.write_empty(plan, announcement.as_ref(), BARRIER_MESSAGE, commit).await?)
            }
            None => plan.stopped_at(BARRIER_MESSAGE).cloned(),
        };
        if let Some(barrier) = &barrier {
            interruption.unless(self.await_barrier(barrier)).await.map_err(Failure::new)??;
        }
        Ok(barrier.or(now.current).map(|current| current.id))
    }

    async fn write_empty(
        &self,
        plan: &Plan<'_>,
        current: Option<&Deployment>,
        message: &str,
        commit: Option<&str>,
    ) -> Result<Deployment, Failure> {
        let request = DeploymentRequest {
            id: new_id('d'),
            previous: current.map(|current| current.id.clone()),
            message: message.to_owned(),
            commit: commit.map(str::to_owned),
            ..DeploymentRequest::default()
        };
        // It has no values, so these are unchanged whatever its outcome is.
        self.deploy(plan.prefix(), &request)
            .await
            .map_err(|failure| Failure::new(failure.to_string()))
    }

    /// Edges get no modes, and `--wait=90%` would leave the secret open on the other nodes.
    async fn await_barrier(&self, Deployment { prefix, id, .. }: &Deployment) -> CommandResult {
        self.report(prefix, &Event::AwaitingModes { id });
        let is_done = |found: &Delivery| Count::of_nodes(&found.nodes).is_complete();
        let found =
            delivery::wait(self.client, (prefix, id), self.options.timeout, is_done).await?;
        if is_done(&found) {
            return Ok(());
        }
        Err(Failure::new(format!(
            "not all nodes have confirmed the narrower modes after the --timeout of {} ({}); run the command again once \
             they are back or removed",
            self.options.timeout,
            delivery::lacking_nodes(&found.nodes).join(", ")
        )))
    }

    /// Returns whether the stage is undone. If it is not, the reason is printed.
    pub(super) async fn undo_stage(&self, plan: &Plan<'_>, deployment: &Deployment) -> bool {
        let Deployment { prefix, id, .. } = deployment;
        let request = undo_request(deployment, Some(id.clone()));
        // The earlier values may violate the new schemas.
        let undone = match self.restore_schemas(plan).await {
            Ok(()) => self.deploy(prefix, &request).await,
            Err(failure) => Err(failure),
        };
        let failure = match undone {
            Ok(undo) => {
                self.report(prefix, &Event::Undone { id, by: &undo.id });
                self.note_kept_modes(plan);
                return true;
            }
            Err(failure) => failure,
        };
        output::notice(format_args!("cannot undo {id}, which may still be in use: {failure}"));
        if !matches!(failure.code(), exit::UNCONFIRMED | exit::UNKNOWN) {
            self.report(prefix, &Event::NotUndone { id });
            self.keep_failed(plan, deployment).await.unwrap_or_else(output::notice);
        }
        false
    }

    /// The values of the deployment stay, and so do the schemas that they belong to.
    async fn keep_failed(
        &self,
        plan: &Plan<'_>,
        Deployment { prefix, id, .. }: &Deployment,
    ) -> CommandResult {
        let now = self.client.delivery(prefix, Some(id), false).await?;
        if now.deployment.is_some_and(|found| found.state == DeploymentState::Undone) {
            return Ok(());
        }
        self.set_schemas(plan).await?;
        self.client.set_deployment_state(prefix, id, DeploymentState::Failed).await?;
        Ok(())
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
