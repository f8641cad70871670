//! The built-in check of a stage with `instances`. It holds the roll calls, and `verdict` decides.

use std::cell::RefCell;
use std::time::Duration;

use kvs_client::{InstanceNeed, RollCall, RollCallRequest};
use kvs_system::text::escaped;
use tokio::time::{Instant, sleep, sleep_until};

use super::check::Setback;
use super::exit;
use super::target::Stage;
use super::verdict::{self, Judge, Limits, MIN_AGE, Needs, Verdict};
use super::writer::Writer;
use crate::fault::Fault;
use crate::instances::roll_call::{self, PATIENCE, Unheld, lacking_nodes};

/// Between the roll calls before a write.
const SURVEY_PAUSE: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct InstanceCheck<'a> {
    writer: Writer<'a>,
    prefix: &'a str,
    judge: Judge,
    /// All times of the judge count from here.
    origin: Instant,
    /// See [`Values::New`].
    unchecked: Option<Needs>,
}

/// The values that a check concerns.
pub(super) enum Values {
    /// The values are about to replace a deployment of the given age. If that deployment has not passed its check, its
    /// needs are included. It may have caused the present refusals, so only its own excuses last beyond the write.
    New(Duration, Option<Needs>),
    /// The values are already written, and their check continues with these needs. The duration is the time since the
    /// write.
    Resumed(Needs, Duration),
    /// The values are already in use, so only the refusals from before their write are excused.
    Unchanged(Needs),
}

impl Values {
    /// `present` are the needs by a new roll call.
    fn needs(&self, mut present: Needs) -> Needs {
        let (Self::Resumed(stored, _) | Self::Unchanged(stored)) = self else { return present };
        for (user, need) in &mut present {
            let stored = stored.get(user);
            let count = stored
                .filter(|_| matches!(self, Self::Resumed(..)))
                .map_or(need.count, |it| it.count);
            *need = InstanceNeed { count, ..stored.cloned().unwrap_or_default() };
        }
        present
    }
}

impl<'a> InstanceCheck<'a> {
    /// Finds what the check needs. Before a write, this waits until the instances are old enough to vouch for it.
    pub(super) async fn begin(
        writer: Writer<'a>,
        stage: &'a Stage,
        limits: Limits,
        values: Values,
    ) -> Result<Self, Fault> {
        let (prefix, origin, mut patience) = (stage.prefix.as_str(), Instant::now(), None);
        loop {
            let (start, deadline) = (Instant::now(), patience.unwrap_or(origin) + limits.timeout);
            let found = writer.survey(stage, limits, deadline).await?;
            let needs = values.needs(writer.needs(stage, &found)?);
            let mut judge = Judge::new(limits, needs, &found, origin.elapsed());
            match values {
                Values::New(in_use, _) => match judge.awaited(&found, in_use + origin.elapsed()) {
                    Some(event) if patience.is_none_or(|end| start < end) => {
                        if patience.is_none() {
                            writer.reporter.notice(format!("{prefix}: waiting until {event}"));
                            patience = Some(Instant::now() + MIN_AGE);
                        }
                        sleep(SURVEY_PAUSE).await;
                        continue;
                    }
                    _ => note_absent_users(writer, stage, &found),
                },
                Values::Resumed(_, age) => judge.note_written(Duration::ZERO, age),
                Values::Unchanged(_) => {}
            }
            let unchecked = if let Values::New(_, needs) = values { needs } else { None };
            return Ok(Self { writer, prefix, judge, origin, unchecked });
        }
    }

    /// Returns the objections to narrower modes, which precede the values. An instance that took the values first, and then
    /// missed a key, would refuse their undo and so keep them.
    pub(super) async fn objections_to_modes(&self) -> Vec<String> {
        let (request, end) = (RollCallRequest::default(), Instant::now() + MIN_AGE);
        loop {
            let start = self.origin.elapsed();
            let holding =
                roll_call::hold(self.writer.client, self.prefix, &request, PATIENCE, |_| false);
            let found = holding.await.unwrap_or_default();
            let objections = self.judge.objections(&found, start);
            let is_open = found.nodes.is_empty() || self.judge.has_busy(&found);
            if !objections.is_empty() || !is_open || end <= Instant::now() {
                return objections;
            }
            sleep(SURVEY_PAUSE / 2).await;
        }
    }

    /// For a rollout with narrower modes. An earlier attempt may have caused the refusals, and the next stage would get
    /// modes that no undo takes back.
    pub(super) fn excuse_nobody(&mut self) {
        if self.judge.excuse_only(&Needs::new()) {
            self.writer.reporter.notice(format!(
                "{}: instances that were failing already are not excused, since this rollout narrows a mode",
                self.prefix
            ));
        }
    }

    /// What the check needs after the write.
    pub(super) fn needs(&self) -> Needs {
        let mut needs = self.judge.needs();
        if let Some(earlier) = &self.unchecked {
            for (user, need) in &mut needs {
                verdict::keep_excuses(need, earlier.get(user));
            }
        }
        needs
    }

    pub(super) fn note_written(&mut self) {
        self.judge.note_written(self.origin.elapsed(), Duration::ZERO);
        if self.unchecked.as_ref().is_some_and(|earlier| self.judge.excuse_only(earlier)) {
            self.writer.reporter.notice(format!(
                "{}: failing instances are not excused unless the previous deployment had excused them, since its \
                 values have not passed their check",
                self.prefix
            ));
        }
    }

    /// Holds roll calls until there is a verdict. `state` gets the result of each.
    pub(super) async fn run(mut self, state: &RefCell<String>) -> Result<(), Setback> {
        loop {
            let (start, judge) = (self.origin.elapsed(), &self.judge);
            let has_objections = |found: &RollCall| !judge.objections(found, start).is_empty();
            let request = judge.request(start);
            let found = roll_call::hold(
                self.writer.client,
                self.prefix,
                &request,
                PATIENCE,
                has_objections,
            )
            .await;
            let failure = found.as_ref().err().map(ToString::to_string);
            let found = found.unwrap_or_default();
            let verdict = self.judge.observe(&found, [start, self.origin.elapsed()]);
            if matches!(verdict, Verdict::Passed | Verdict::Undecided(_)) {
                self.writer.note_exceptions(
                    self.prefix,
                    "the values",
                    &self.judge.exceptions(&found),
                );
            }
            match verdict {
                Verdict::Passed => return Ok(()),
                Verdict::Failed(reason) => return Err(Setback::Failed(reason)),
                Verdict::Undecided(text) => {
                    return Err(Setback::Undecided(failure.unwrap_or(text)));
                }
                Verdict::Open(next, text) => {
                    state.replace(failure.unwrap_or(text));
                    sleep_until(self.origin + next).await;
                }
            }
        }
    }
}

impl Writer<'_> {
    /// Refuses a later stage whose check could never pass, before an earlier one is written.
    pub(super) async fn foresee_instances(
        &self,
        stage: &Stage,
        limits: Limits,
    ) -> Result<(), Fault> {
        let request = RollCallRequest::default();
        match roll_call::hold(self.client, &stage.prefix, &request, PATIENCE, |_| false).await {
            Ok(found) if limits.is_conclusive(&found) => self.needs(stage, &found).map(drop),
            Ok(_) | Err(Unheld::Failed(_)) => Ok(()),
            Err(lasting) => Err(cannot_check(&stage.prefix, &lasting)),
        }
    }

    /// Repeats a roll call until enough nodes respond.
    async fn survey(
        &self,
        stage: &Stage,
        limits: Limits,
        deadline: Instant,
    ) -> Result<RollCall, Fault> {
        let (prefix, request, mut has_warned) =
            (&stage.prefix, verdict::first_request(&stage.instances), false);
        loop {
            let obstacle =
                match roll_call::hold(self.client, prefix, &request, PATIENCE, |_| false).await {
                    Ok(found) if limits.is_conclusive(&found) => return Ok(found),
                    Ok(found) => lacking_nodes(&found).unwrap_or_default(),
                    Err(Unheld::Failed(failure)) => failure.to_string(),
                    Err(lasting) => return Err(cannot_check(prefix, &lasting)),
                };
            if deadline <= Instant::now() {
                let reason = format!(
                    "{prefix}: its instances could not be counted within the --timeout of {}: {obstacle}\nIts values are \
                     unchanged. Run the command again, with --wait=PERCENT for the share of nodes that is online if some are not.",
                    self.options.timeout
                );
                return Err(Fault::with_code(reason, exit::UNCONFIRMED));
            }
            if !std::mem::replace(&mut has_warned, true) {
                self.reporter
                    .notice(format!("{prefix}: cannot count its instances yet: {obstacle}"));
            }
            sleep(SURVEY_PAUSE).await;
        }
    }

    fn needs(&self, stage: &Stage, found: &RollCall) -> Result<Needs, Fault> {
        verdict::needs(&stage.instances, found).map_err(|reason| {
            let see = self.instances_command(&stage.prefix);
            cannot_check(
                &stage.prefix,
                &format_args!("{reason}. Upgrade those, or lower the share; see: {see}"),
            )
        })
    }
}

/// The name of a user without instances may be mistyped.
fn note_absent_users(
    writer: Writer<'_>,
    Stage { prefix, instances, .. }: &Stage,
    found: &RollCall,
) {
    for user in instances.keys().filter(|user| !found.users.contains_key(*user)) {
        writer.reporter.notice(format!(
            "{prefix}: no instance of {} runs yet, so the check waits for one; --no-instances skips it if the \
             applications start later",
            escaped(user)
        ));
    }
}

fn cannot_check(prefix: &str, reason: &dyn std::fmt::Display) -> Fault {
    Fault::new(format!(
        "{prefix}: {reason}\nIts values are unchanged. --no-instances deploys them without this check."
    ))
}
