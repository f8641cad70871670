//! Applies the stages in turn: each is written, delivered and checked before the next one begins.

use kvs_client::{Deployment, DeploymentRequest, DeploymentState};
use tokio::time::Instant;

use super::check::Check;
use super::delivery::Share;
use super::exit;
use super::interruption::Interruption;
use super::plan::{Plan, guarding};
use super::progress::Event;
use super::writer::{Writer, new_id};
use crate::{CommandResult, Failure, output};

#[derive(Debug)]
pub(super) struct Rollout<'a> {
    pub(super) writer: Writer<'a>,
    pub(super) plans: &'a [Plan<'a>],
    pub(super) message: &'a str,
    pub(super) commit: Option<&'a str>,
    pub(super) check: Option<&'a Check>,
    pub(super) interruption: Interruption,
}

/// Why a rollout ends early.
enum Stop {
    /// A check has failed or was interrupted, for this reason.
    Undo(String),
    /// What was written stays.
    Leave(Failure),
}

/// The stages that a failed check undoes, in the order in which they were written.
type Written<'a> = Vec<(&'a Plan<'a>, Deployment)>;

impl<'a> Rollout<'a> {
    pub(super) async fn run(self) -> CommandResult {
        let (id, mut written) = (self.id(), Written::new());
        let mut remaining = self.plans.iter().enumerate();
        while let Some((at, plan)) = remaining.next() {
            let guards = self.check.is_some() && at < guarding(self.plans);
            let failure = match self.apply(plan, &id, guards, &mut written).await {
                Ok(()) => continue,
                Err(Stop::Undo(reason)) => self.undo(&written, &reason).await,
                Err(Stop::Leave(failure)) => failure,
            };
            for (_, plan) in remaining.filter(|(_, plan)| !plan.is_empty()) {
                self.writer.report(plan.prefix(), &Event::NotStarted);
            }
            return Err(failure);
        }
        for plan in self.plans.iter().filter(|_| self.check.is_some()) {
            self.relax(plan).await?;
        }
        Ok(())
    }

    /// Sets what an undo could not take back. Only a check is a reason to delay that.
    async fn relax(&self, plan: &Plan<'_>) -> CommandResult {
        self.writer.relax(plan).await.map_err(|failure| {
            let prefix = plan.prefix();
            let reason = format!(
                "the values of {prefix} were written, but {failure}; run the command again"
            );
            Failure::with_code(reason, exit::UNKNOWN)
        })?;
        for change in plan.modes.iter().filter(|_| plan.state.has_edges) {
            let key = change.key;
            output::notice(format_args!(
                "edges follow the mode of {key} within a minute, and do not confirm that"
            ));
        }
        Ok(())
    }

    /// A run that resumes a check continues its rollout, so that a failure also undoes the stages of the killed run.
    fn id(&self) -> String {
        let mut resumed =
            self.plans.iter().filter_map(Plan::unchecked).filter(|_| self.check.is_some());
        resumed.find_map(|deployment| deployment.rollout.clone()).unwrap_or_else(|| new_id('r'))
    }

    /// A stage that `guards` later ones is checked even if it has no changes.
    async fn apply(
        &self,
        plan: &'a Plan<'a>,
        rollout: &str,
        guards: bool,
        written: &mut Written<'a>,
    ) -> Result<(), Stop> {
        let deployment = match (plan.unchecked(), &plan.state.current) {
            (Some(unchecked), _) if self.check.is_some() => {
                self.writer.report(plan.prefix(), &Event::Resumed { id: &unchecked.id });
                unchecked.clone()
            }
            // The killed run has finished this stage.
            (_, Some(current))
                if plan.is_written() && current.rollout.as_deref() == Some(rollout) =>
            {
                written.push((plan, current.clone()));
                return self.wait(current, written).await;
            }
            _ if !plan.is_empty() => self.write(plan, rollout, written).await?,
            // A check needs a deployment, whose delivery it follows.
            (_, None) if guards => self.write(plan, rollout, written).await?,
            (_, Some(current)) if guards || self.check.is_some() && plan.is_restored() => {
                return self.check_unchanged(plan, current, written).await;
            }
            (_, None) => return Ok(()),
            // An earlier run may have ended before the delivery.
            (_, Some(current)) => return self.wait(current, written).await,
        };
        written.push((plan, deployment.clone()));
        if self.check.is_none() {
            self.relax(plan).await.map_err(Stop::Leave)?;
        }
        self.wait(&deployment, written).await?;
        match self.check {
            Some(check) => self.run_check(check, &deployment, Some(&deployment)).await,
            None => Ok(()),
        }
    }

    /// A failure undoes the stages before this one, which has nothing to undo itself.
    async fn check_unchanged(
        &self,
        plan: &Plan<'_>,
        current: &Deployment,
        written: &Written<'_>,
    ) -> Result<(), Stop> {
        let Some(check) = self.check else { return Ok(()) };
        self.wait(current, written).await?;
        self.run_check(check, current, plan.state.unchecked_origin.as_ref()).await.map_err(|stop| {
            let Stop::Undo(reason) = stop else { return stop };
            let reason =
                format!("{reason}\n{} had these values already, and keeps them.", current.prefix);
            if written.is_empty() {
                Stop::Leave(Failure::new(format!("{reason}\nNothing was changed.")))
            } else {
                Stop::Undo(reason)
            }
        })
    }

    async fn write(
        &self,
        plan: &Plan<'_>,
        rollout: &str,
        written: &Written<'_>,
    ) -> Result<Deployment, Stop> {
        let request = DeploymentRequest {
            id: new_id('d'),
            message: self.message.to_owned(),
            commit: self.commit.map(str::to_owned),
            rollout: Some(rollout.to_owned()),
            checking: self.check.is_some(),
            ..DeploymentRequest::default()
        };
        let failure = match self.writer.write_stage(plan, request, &self.interruption).await {
            Ok(deployment) => return Ok(deployment),
            Err(failure) => failure,
        };
        let may_be_written = matches!(failure.code(), exit::UNCONFIRMED | exit::UNKNOWN);
        match self.interruption.unless(async {}).await {
            Err(reason) if self.undoes(written) && !may_be_written => Err(Stop::Undo(reason)),
            _ => Err(Stop::Leave(failure)),
        }
    }

    async fn wait(&self, deployment: &Deployment, written: &Written<'_>) -> Result<(), Stop> {
        let Some(share) = self.writer.options.wait.or(self.check.map(|_| Share::ALL)) else {
            return Ok(());
        };
        let Deployment { prefix, id, .. } = deployment;
        match self.interruption.unless(self.writer.wait(deployment, share)).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(failure)) if self.undoes(written) => Err(Stop::Leave(failure.map_reason(|reason| {
                let undo = self.writer.command("undo", prefix);
                format!(
                    "{reason}\nNothing was undone, and the check has not run. Run the command again to continue, with a \
                     share such as --wait=90% if some are offline, or: {undo}"
                )
            }))),
            Ok(Err(failure)) => Err(Stop::Leave(failure)),
            Err(reason) if self.undoes(written) => Err(Stop::Undo(reason)),
            Err(reason) => {
                let reason = format!("{prefix}: {id} was written, but {reason} before its delivery");
                Err(Stop::Leave(Failure::with_code(reason, exit::UNCONFIRMED)))
            }
        }
    }

    /// Whether an interruption has something to undo.
    const fn undoes(&self, written: &Written<'_>) -> bool {
        self.check.is_some() && !written.is_empty()
    }

    /// `unchecked` is the deployment that has written the values, unless it has passed a check already.
    async fn run_check(
        &self,
        check: &Check,
        deployment: &Deployment,
        unchecked: Option<&Deployment>,
    ) -> Result<(), Stop> {
        let (Deployment { prefix, id, .. }, start) = (deployment, Instant::now());
        let result = check.repeat(deployment, &self.interruption).await;
        let seconds = start.elapsed().as_secs();
        if let Err(reason) = result {
            self.writer.report(prefix, &Event::CheckFailed { id, seconds });
            return Err(Stop::Undo(reason));
        }
        self.record_pass(deployment, unchecked).await.map_err(|failure| {
            let status = self.writer.command("status", prefix);
            let reason =
                format!("{prefix}: the check of {id} has passed, but {failure}; see: {status}");
            Stop::Leave(Failure::with_code(reason, exit::UNKNOWN))
        })?;
        self.writer.report(prefix, &Event::CheckPassed { id, seconds });
        Ok(())
    }

    /// If a person has repaired the stage during its check, the next stage must not get the values that needed it.
    async fn record_pass(
        &self,
        Deployment { prefix, id, .. }: &Deployment,
        unchecked: Option<&Deployment>,
    ) -> CommandResult {
        let (writer, client) = (self.writer, self.writer.client);
        let now = writer.repeat(async || client.delivery(prefix, Some(id), true).await).await?;
        if now.current.as_ref() != Some(id) || now.drifted == Some(true) {
            return Err(Failure::new("the prefix was changed meanwhile, so that proves nothing"));
        }
        let Some(Deployment { id, .. }) = unchecked else { return Ok(()) };
        writer
            .repeat(async || {
                client.set_deployment_state(prefix, id, DeploymentState::Applied).await
            })
            .await?;
        Ok(())
    }

    /// The id of the current deployment of its prefix, if another rollout has written that.
    async fn later_apply(&self, own: &Deployment) -> Option<String> {
        let current =
            self.writer.client.delivery(&own.prefix, None, false).await.ok()?.deployment?;
        (current.rollout.is_some() && current.rollout != own.rollout).then_some(current.id)
    }

    async fn undo(&self, written: &Written<'_>, reason: &str) -> Failure {
        let (mut kept, mut stages) = (Vec::new(), written.iter().rev());
        while let Some((plan, deployment)) = stages.next() {
            let (prefix, list) = (plan.prefix(), self.writer.command("list", plan.prefix()));
            if !self.writer.undo_stage(plan, deployment).await {
                kept.push(format!("The undo has failed for {prefix}; see: {list}"));
                if let Some(later) = self.later_apply(deployment).await {
                    kept.push(format!("Another job has applied {later} there."));
                    // A job records nothing in a stage that it has checked without changing it.
                    kept.extend(stages.by_ref().map(|(_, Deployment { prefix, id, .. })| {
                        let undo = self.writer.command("undo", prefix);
                        format!("{prefix} was not undone, since that job may rely on it. If it does not, run: {undo} {id}")
                    }));
                }
            } else if let Some(earlier) =
                plan.state.unchecked_origin.as_ref().filter(|it| it.id != deployment.id)
            {
                // It may have been in use for weeks, so a person decides.
                kept.push(format!(
                    "{prefix} is back at {}, which has not passed its check either; to choose a rollback, see: {list}",
                    earlier.id
                ));
            }
        }
        if kept.is_empty() {
            return Failure::with_code(format!("{reason}\nThe rollout was undone."), exit::UNDONE);
        }
        Failure::with_code(format!("{reason}\n{}", kept.join("\n")), exit::UNKNOWN)
    }
}
