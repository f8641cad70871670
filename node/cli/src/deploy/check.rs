//! What decides whether a stage stays: the command of `--check`, the instances that its manifest names, or both.

use std::cell::RefCell;
use std::time::Duration;

use clap::Args;
use futures_util::future::OptionFuture;
use kvs_client::Deployment;

use super::delivery::{Share, WaitOptions};
use super::instance_check::InstanceCheck;
use super::interruption::Interruption;
use super::plan::Plan;
use super::progress::with_heartbeat;
use super::reporter::Reporter;
use super::script::{CheckedStore, DEPLOYMENT, PREFIX, ScriptCheck};
use super::target::{Stage, Target};
use super::verdict::{Limits, MIN_AGE};
use crate::Failure;
use crate::process::Script;

/// The default of `--for` for instances.
const INSTANCES_PERIOD: Duration = Duration::from_mins(1);

#[derive(Debug, Args)]
#[command(next_help_heading = "Checks")]
pub(super) struct CheckOptions {
    #[arg(long, value_name = "COMMAND", value_parser = parse_command, help = "\
        Shell command to run, with KVS_PREFIX set, after each stage is delivered; a failure undoes all stages. Implies --wait")]
    check: Option<String>,

    /// Repeat each stage's check for this long [default: 1m for `instances`, and a single run of --check]
    #[arg(long = "for", value_name = "DURATION")]
    period: Option<kvs_config::Duration>,

    /// Time between the starts of two checks
    #[arg(long, value_name = "DURATION", default_value = "10s", requires = "check")]
    check_interval: kvs_config::Duration,

    /// Fail a check that runs longer than this
    #[arg(long, value_name = "DURATION", default_value = "1m", requires = "check")]
    check_timeout: kvs_config::Duration,

    /// Skip the `instances` checks of all stages
    #[arg(long)]
    no_instances: bool,
}

/// An unset variable in a pipeline must not become a check that always passes.
fn parse_command(text: &str) -> Result<String, &'static str> {
    if text.trim().is_empty() { Err("the command is empty") } else { Ok(text.to_owned()) }
}

impl CheckOptions {
    pub(super) fn script(&self, store: CheckedStore) -> Result<Option<ScriptCheck>, Failure> {
        let Some(text) = &self.check else { return Ok(None) };
        if self.check_timeout.as_millis() == 0 {
            return Err(Failure::usage("--check-timeout must be longer than 0s"));
        }
        Ok(Some(ScriptCheck {
            script: Script::new("--check", text, &[PREFIX, DEPLOYMENT])?,
            store,
            period: self.period.unwrap_or_default().into(),
            interval: self.check_interval.into(),
            timeout: self.check_timeout,
        }))
    }

    /// `None` if no stage has a check.
    pub(super) fn check(
        &self,
        script: Option<ScriptCheck>,
        target: &Target,
        wait: WaitOptions,
    ) -> Result<Option<Check>, Failure> {
        if self.period.is_some() && script.is_none() && !target.has_instances() {
            return Err(Failure::usage("--for needs --check, or a stage with `instances`"));
        }
        let instances = (target.has_instances() && !self.no_instances).then(|| Limits {
            period: self.period.map_or(INSTANCES_PERIOD, Duration::from),
            timeout: wait.timeout.into(),
            nodes: wait.wait.unwrap_or(Share::ALL),
        });
        Ok((script.is_some() || instances.is_some()).then_some(Check { script, instances }))
    }
}

/// The checks of a rollout. Without a script, some of its stages may have none.
#[derive(Debug)]
pub(super) struct Check {
    script: Option<ScriptCheck>,
    instances: Option<Limits>,
}

/// Why a check has not passed.
#[derive(Debug)]
pub(super) enum Setback {
    Failed(String),
    Interrupted(String),
    /// The instances have neither passed nor failed in time.
    Undecided(String),
}

impl Check {
    pub(super) fn applies_to(&self, stage: &Stage) -> bool {
        self.script.is_some() || self.of_instances(stage).is_some()
    }

    pub(super) fn of_instances(&self, stage: &Stage) -> Option<Limits> {
        self.instances.filter(|_| !stage.instances.is_empty())
    }

    /// The longest time that the check of a stage usually takes.
    pub(super) fn longest(&self, stage: &Stage) -> Duration {
        let of_instances = self.of_instances(stage).map(|it| MIN_AGE + it.period + it.timeout);
        self.script.as_ref().map(ScriptCheck::longest).max(of_instances).unwrap_or_default()
    }

    /// Runs both checks at the same time. The first setback ends the other one.
    pub(super) async fn run(
        &self,
        deployment: &Deployment,
        instances: Option<InstanceCheck<'_>>,
        interruption: &Interruption,
        reporter: &Reporter,
    ) -> Result<(), Setback> {
        let ((ending, end), state, first) =
            (Interruption::manual(), RefCell::default(), RefCell::new(None));
        let note = |setback| {
            first.borrow_mut().get_or_insert(setback);
            end();
        };
        let of_script = OptionFuture::from(self.script.as_ref().map(async |script| {
            script.repeat(deployment, &ending).await.map_err(Setback::Failed).unwrap_or_else(note);
        }));
        let of_instances = OptionFuture::from(instances.map(async |instances| {
            ending.unless(instances.run(&state)).await.unwrap_or(Ok(())).unwrap_or_else(note);
        }));
        let interrupting = async {
            interruption
                .unless(std::future::pending())
                .await
                .map_err(Setback::Interrupted)
                .unwrap_or_else(note);
            std::future::pending::<()>().await;
        };
        let describe = || Some(state.borrow().clone()).filter(|state: &String| !state.is_empty());
        let both = with_heartbeat(reporter, &deployment.prefix, "the check", describe, async {
            tokio::join!(of_script, of_instances)
        });
        tokio::select! {
            // A terminal interrupts the script too, which is then no failure of it.
            biased;
            () = interrupting => {}
            _ = both => {}
        }
        first.take().map_or(Ok(()), Err)
    }
}

/// Whether a stage has values whose check has not passed, and this run repeats that.
pub(super) fn resumes(check: Option<&Check>, plan: &Plan<'_>) -> bool {
    check.is_some_and(|check| check.applies_to(plan.stage)) && plan.unchecked().is_some()
}
