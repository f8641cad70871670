//! Applies the stages in turn: each is written, delivered and checked before the next one begins.

use std::time::Duration;

use futures_util::future::join_all;
use kvs_client::{Deployment, DeploymentKind, DeploymentRequest, DeploymentState};
use kvs_formats::diagnostic::{Diagnostic, Remedy};
use kvs_system::time::{Clock as _, SystemClock};
use tokio::time::Instant;

use super::check::{Check, Setback};
use super::delivery::Share;
use super::exit;
use super::instance_check::{InstanceCheck, Values};
use super::interruption::Interruption;
use super::plan::Plan;
use super::progress::{Event, with_heartbeat};
use super::schedule::{Schedule, Step};
use super::writer::{WriteFailure, Writer, new_id};
use crate::fault::Fault;
use crate::format::shell_word;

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
    Leave(Fault),
}

/// The stages that a failed check undoes, in the order in which they were written.
type Written<'a> = Vec<(&'a Plan<'a>, Deployment)>;

impl<'a> Rollout<'a> {
    pub(super) async fn run(self) -> Result<(), Fault> {
        let schedule = Schedule::new(self.plans, self.commit, self.check);
        for plan in schedule.checked().skip(1) {
            if let Some(limits) = self.check.and_then(|check| check.of_instances(plan.stage)) {
                let foreseeing = self.writer.foresee_instances(plan.stage, limits);
                self.interruption.unless(foreseeing).await.map_err(Fault::new)??;
            }
        }
        let Schedule { rollout, steps } = schedule;
        let (id, mut written) =
            (rollout.map_or_else(|| new_id('r'), str::to_owned), Written::new());
        let mut remaining = steps.into_iter();
        while let Some((plan, step)) = remaining.next() {
            let failure = match self.take(step, plan, &id, &mut written).await {
                Ok(()) => continue,
                Err(Stop::Undo(reason)) => self.undo(&written, &reason).await,
                Err(Stop::Leave(failure)) => failure,
            };
            for (plan, _) in remaining.filter(|(plan, _)| !plan.is_empty()) {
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
    async fn relax(&self, plan: &Plan<'_>) -> Result<(), Fault> {
        self.writer.relax(plan).await.map_err(|failure| {
            let prefix = plan.prefix();
            let again = Diagnostic::new("Its settings are incomplete").with_remedy(Remedy::Repeat);
            let fault = failure
                .map_cause(|cause| format!("the values of {prefix} were written, but {cause}"));
            fault.followed_by(again).exiting_with(exit::UNKNOWN)
        })?;
        for change in plan.modes.iter().filter(|_| plan.state.has_edges) {
            let key = change.key;
            self.writer.reporter.notice(format!(
                "edges follow the mode of {key} within a minute, and do not confirm that"
            ));
        }
        Ok(())
    }

    async fn take(
        &self,
        step: Step<'_>,
        plan: &'a Plan<'a>,
        rollout: &str,
        written: &mut Written<'a>,
    ) -> Result<(), Stop> {
        let mut instances = self.count_instances(&step, plan, written).await?;
        let deployment = match step {
            Step::Write(last_stage) => {
                let request = DeploymentRequest {
                    message: self.message.to_owned(),
                    commit: self.commit.map(str::to_owned),
                    rollout: Some(rollout.to_owned()),
                    checking: self.check_of(plan).is_some(),
                    last_stage,
                    instances: instances.as_ref().map_or_default(InstanceCheck::needs),
                    ..plan.request(new_id('d'), DeploymentKind::Apply)
                };
                let deployment =
                    Box::pin(self.write(plan, request, written, instances.as_ref())).await?;
                instances.iter_mut().for_each(InstanceCheck::note_written);
                deployment
            }
            Step::Resume(unchecked) => {
                self.writer.report(plan.prefix(), &Event::Resumed { id: &unchecked.id });
                unchecked.clone()
            }
            Step::Adopt(finished) => {
                written.push((plan, finished.clone()));
                return self.wait(finished, written, None).await;
            }
            Step::Check(current) => {
                return self.check_unchanged(current, written, instances).await;
            }
            Step::Await(current) => return self.wait(current, written, None).await,
            Step::Skip => return Ok(()),
        };
        written.push((plan, deployment.clone()));
        if self.check.is_none() {
            self.relax(plan).await.map_err(Stop::Leave)?;
        }
        self.wait(&deployment, written, instances.as_ref()).await?;
        let Some(check) = self.check_of(plan) else { return Ok(()) };
        let result = self.run_check((check, instances), &deployment, Some(&deployment.id)).await;
        // An interrupted check has no result.
        if matches!(result, Err(Stop::Undo(_))) && self.interruption.unless(async {}).await.is_ok()
        {
            // The undo is more urgent than a second attempt. The check then counts as unfinished, and so not as passed.
            let _unrecorded = self
                .writer
                .client
                .set_deployment_state(plan.prefix(), &deployment.id, DeploymentState::Failed)
                .await;
        }
        result
    }

    fn check_of(&self, plan: &Plan<'_>) -> Option<&'a Check> {
        self.check.filter(|check| check.applies_to(plan.stage))
    }

    /// Begins the check of the instances, if this step has one.
    async fn count_instances(
        &self,
        step: &Step<'_>,
        plan: &'a Plan<'a>,
        written: &Written<'_>,
    ) -> Result<Option<InstanceCheck<'a>>, Stop> {
        let limits = self.check.and_then(|check| check.of_instances(plan.stage));
        let (Some(limits), Step::Write(_) | Step::Resume(_) | Step::Check(_)) = (limits, step)
        else {
            return Ok(None);
        };
        let (writer, prefix) = (self.writer, plan.prefix());
        let counting = async {
            let stored = async |current: &Deployment| {
                let id = current.origin().unwrap_or(&current.id);
                let reading = async || writer.client.deployment(prefix, Some(id)).await;
                writer.repeat(reading).await.map(|details| details.instances)
            };
            let values = match (step, &plan.state.current) {
                (Step::Resume(current), _) => Values::Resumed(stored(current).await?, age(current)),
                (Step::Check(current), _) => Values::Unchanged(stored(current).await?),
                (_, Some(current)) if current.is_unchecked() => {
                    Values::New(age(current), Some(stored(current).await?))
                }
                (_, current) => Values::New(current.as_ref().map_or_default(age), None),
            };
            InstanceCheck::begin(writer, plan.stage, limits, values).await
        };
        let counting = with_heartbeat(
            writer.reporter,
            prefix,
            "the count of the instances",
            || None,
            counting,
        );
        match self.interruption.unless(Box::pin(counting)).await {
            Ok(begun) => begun.map(Some).map_err(Stop::Leave),
            Err(reason) if self.undoes(written) => Err(Stop::Undo(reason)),
            Err(reason) => Err(Stop::Leave(Fault::new(format!(
                "{reason}; the values of {prefix} are unchanged"
            )))),
        }
    }

    /// A failure undoes the stages before this one, which has nothing to undo itself.
    async fn check_unchanged(
        &self,
        current: &Deployment,
        written: &Written<'_>,
        instances: Option<InstanceCheck<'_>>,
    ) -> Result<(), Stop> {
        let Some(check) = self.check else { return Ok(()) };
        self.wait(current, written, instances.as_ref()).await?;
        let id = current.is_unchecked().then_some(current.id.as_str());
        self.run_check((check, instances), current, id).await.map_err(|stop| {
            let Stop::Undo(reason) = stop else { return stop };
            let reason =
                format!("{reason}\n{} had these values already, and keeps them.", current.prefix);
            if written.is_empty() {
                Stop::Leave(Fault::new(format!("{reason}\nNothing was changed.")))
            } else {
                Stop::Undo(reason)
            }
        })
    }

    async fn write(
        &self,
        plan: &Plan<'_>,
        request: DeploymentRequest,
        written: &Written<'_>,
        instances: Option<&InstanceCheck<'_>>,
    ) -> Result<Deployment, Stop> {
        let failure = match self.writer.prepare_stage(plan, &self.interruption).await {
            Ok(previous) => {
                self.check_modes(plan, written, instances).await?;
                match self
                    .writer
                    .write_stage(plan, &DeploymentRequest { previous, ..request })
                    .await
                {
                    Ok(deployment) => return Ok(deployment),
                    Err(failure) => failure,
                }
            }
            Err(fault) => WriteFailure::Refused(fault),
        };
        match self.interruption.unless(async {}).await {
            Err(reason) if self.undoes(written) && matches!(failure, WriteFailure::Refused(_)) => {
                Err(Stop::Undo(reason))
            }
            _ => Err(Stop::Leave(failure.into())),
        }
    }

    /// Asks the instances between the narrower modes of a stage and its values.
    async fn check_modes(
        &self,
        plan: &Plan<'_>,
        written: &Written<'_>,
        instances: Option<&InstanceCheck<'_>>,
    ) -> Result<(), Stop> {
        let Some(instances) = instances.filter(|_| plan.narrows()) else { return Ok(()) };
        let prefix = plan.prefix();
        let reason = match self.interruption.unless(Box::pin(instances.objections_to_modes())).await
        {
            Ok(objections) if objections.is_empty() => return Ok(()),
            Ok(objections) => objections.join("\n"),
            Err(reason) => reason,
        };
        self.writer.note_kept_modes(plan, "only a person may open it");
        let reason =
            format!("{reason}\n{prefix} has its narrower modes, but its values are unchanged.");
        Err(if written.is_empty() { Stop::Leave(Fault::new(reason)) } else { Stop::Undo(reason) })
    }

    /// Also names the instances that refuse, unless a check of the `instances` follows.
    async fn wait(
        &self,
        deployment: &Deployment,
        written: &Written<'_>,
        instances: Option<&InstanceCheck<'_>>,
    ) -> Result<(), Stop> {
        let Some(share) = self.writer.options.wait.or(self.check.map(|_| Share::ALL)) else {
            if self.plans.iter().any(|plan| plan.state.has_edges) {
                self.writer.report_withheld(deployment).await;
            }
            return Ok(());
        };
        let Deployment { prefix, id, .. } = deployment;
        match self.interruption.unless(self.writer.wait(deployment, share)).await {
            Ok(Ok(_)) if instances.is_some() => Ok(()),
            Ok(Ok(delivery)) => {
                // The next step notices an interruption, and the delivery is complete.
                let _interrupted = self
                    .interruption
                    .unless(Box::pin(self.writer.report_refusals(&delivery)))
                    .await;
                Ok(())
            }
            Ok(Err(failure)) if self.undoes(written) => {
                // The values stay, so a person has to know whether they do harm where they have arrived.
                let reporting = async {
                    let reading = self.writer.client.delivery(prefix, Some(id), false);
                    if let Ok(delivery) = reading.await {
                        self.writer.report_refusals(&delivery).await;
                    }
                };
                let _interrupted = self.interruption.unless(Box::pin(reporting)).await;
                let undo = self.writer.command("undo", prefix);
                Err(Stop::Leave(failure.map_cause(|reason| {
                    format!(
                        "{reason}\nNothing was undone, and the check has not run. Run the command again to continue, with \
                         --wait=PERCENT for the share that is online if some are not. To go back: {undo}"
                    )
                })))
            }
            Ok(Err(failure)) => Err(Stop::Leave(failure)),
            Err(reason) if self.undoes(written) => Err(Stop::Undo(reason)),
            Err(reason) => {
                let reason =
                    format!("{prefix}: {id} was written, but {reason} before its delivery");
                Err(Stop::Leave(Fault::with_code(reason, exit::UNCONFIRMED)))
            }
        }
    }

    /// Whether an interruption has something to undo.
    const fn undoes(&self, written: &Written<'_>) -> bool {
        self.check.is_some() && !written.is_empty()
    }

    /// `unchecked` is the id of the deployment that gets the result, unless the values have passed a check already.
    async fn run_check(
        &self,
        (check, mut instances): (&Check, Option<InstanceCheck<'_>>),
        deployment: &Deployment,
        unchecked: Option<&str>,
    ) -> Result<(), Stop> {
        let (Deployment { prefix, id, .. }, start) = (deployment, Instant::now());
        if self.plans.iter().any(Plan::narrows) {
            instances.iter_mut().for_each(InstanceCheck::excuse_nobody);
        }
        let result =
            Box::pin(check.run(deployment, instances, &self.interruption, self.writer.reporter))
                .await;
        let seconds = start.elapsed().as_secs();
        result.map_err(|setback| self.stop_after(setback, deployment, seconds))?;
        self.record_pass(deployment, unchecked).await.map_err(|failure| {
            let status = self.writer.command("status", prefix);
            let fault = failure.map_cause(|cause| {
                format!("{prefix}: the check of {id} has passed, but {cause}; see: {status}")
            });
            Stop::Leave(fault.exiting_with(exit::UNKNOWN))
        })?;
        self.writer.report(prefix, &Event::CheckPassed { id, seconds });
        Ok(())
    }

    fn stop_after(
        &self,
        setback: Setback,
        Deployment { prefix, id, .. }: &Deployment,
        seconds: u64,
    ) -> Stop {
        let (event, reason) = match setback {
            Setback::Failed(reason) => (Event::CheckFailed { id, seconds }, reason),
            Setback::Interrupted(reason) => (Event::CheckInterrupted { id, seconds }, reason),
            Setback::Undecided(state) => {
                let (timeout, see) =
                    (self.writer.options.timeout, self.writer.instances_command(prefix));
                let advice = if self.plans.iter().any(Plan::widens) {
                    "Wider modes are set only after the check. If the instances need them, add --no-instances."
                } else {
                    "Run the command again to continue."
                };
                let reason = format!(
                    "{prefix}: the instances have not confirmed {id} within the --timeout of {timeout} ({state}); see: {see}\n\
                     Nothing was undone. {advice} To go back: {}",
                    self.writer.command("undo", prefix)
                );
                return Stop::Leave(Fault::with_code(reason, exit::UNCONFIRMED));
            }
        };
        self.writer.report(prefix, &event);
        Stop::Undo(reason)
    }

    /// If a person has repaired the stage during its check, the next stage must not get the values that needed it.
    async fn record_pass(
        &self,
        Deployment { prefix, id, .. }: &Deployment,
        unchecked: Option<&str>,
    ) -> Result<(), Fault> {
        let (writer, client) = (self.writer, self.writer.client);
        let now = writer.repeat(async || client.delivery(prefix, Some(id), true).await).await?;
        if now.current.as_ref() != Some(id) || now.drifted == Some(true) {
            return Err(Fault::new("the prefix was changed meanwhile, so that proves nothing"));
        }
        let Some(id) = unchecked else { return Ok(()) };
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

    async fn undo(&self, written: &Written<'_>, reason: &str) -> Fault {
        let (mut kept, mut undone, mut stages) = (Vec::new(), Vec::new(), written.iter().rev());
        while let Some((plan, deployment)) = stages.next() {
            let (prefix, list) = (plan.prefix(), self.writer.command("list", plan.prefix()));
            let Some(undo) = self.writer.undo_stage(plan, deployment).await else {
                kept.push(format!("The undo has failed for {prefix}; see: {list}"));
                if let Some(later) = self.later_apply(deployment).await {
                    kept.push(format!("Another job has applied {later} there."));
                    // A job records nothing in a stage that it has checked without changing it.
                    kept.extend(stages.by_ref().map(|(_, Deployment { prefix, id, .. })| {
                        let undo = self.writer.command("undo", prefix);
                        format!("{prefix} was not undone, since that job may rely on it. If it does not, run: {undo} {id}")
                    }));
                }
                continue;
            };
            if let Some(earlier) = undo.origin().filter(|_| undo.is_unchecked()) {
                // It may have been in use for weeks, so a person decides.
                kept.push(format!(
                    "{prefix} is back at {earlier}, which has not passed its check either. Its values are still in use, and may \
                     be the cause. Apply corrected files, or run `kvs rollback {} --to ID{}` with an earlier \
                     deployment from: {list}\nIf an instance fails for another reason, repair it, or apply once with --no-instances.",
                    shell_word(prefix),
                    self.writer.reporter.options
                ));
            }
            undone.push((deployment, undo));
        }
        let code = if kept.is_empty() { exit::UNDONE } else { exit::UNKNOWN };
        let mut lines = if kept.is_empty() { vec!["The rollout was undone.".into()] } else { kept };
        let waits = undone.iter().map(|(bad, undo)| self.writer.wait_for_undo(bad, undo));
        lines.extend(join_all(waits).await.into_iter().flatten());
        Fault::with_code(format!("{reason}\n{}", lines.join("\n")), code)
    }
}

/// A difference between the clocks moves only the bounds of waits and of reported failures.
fn age(deployment: &Deployment) -> Duration {
    Duration::from_millis(SystemClock.now().0.saturating_sub(deployment.timestamp))
}
