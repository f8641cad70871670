//! The steps from a target to its deployments, for `kvs apply` and for the operator.

use super::check::Check;
use super::interruption::Interruption;
use super::plan::Plan;
use super::progress::Event;
use super::review::Review;
use super::rollout::Rollout;
use super::writer::Writer;
use crate::fault::Fault;

/// The person or program that can end a run before its first write.
pub(super) trait Supervisor {
    type Stop: From<Fault>;

    /// Sees the plans before the safeguards do.
    async fn inspect(&mut self, plans: &[Plan<'_>]) -> Result<(), Self::Stop>;

    /// The end of a run that the safeguards have refused.
    fn refusal(reasons: Fault) -> Self::Stop;

    /// Has the last word about plans that the safeguards have accepted.
    async fn confirm(&self, plans: &[Plan<'_>]) -> Result<(), Self::Stop>;

    /// Runs the rollout, and decides what interrupts it.
    async fn watch(
        &self,
        rollout: impl AsyncFnOnce(Interruption) -> Result<(), Fault>,
    ) -> Result<(), Self::Stop>;
}

#[derive(Debug)]
pub(super) struct Run<'a> {
    pub(super) review: Review<'a>,
    pub(super) writer: Writer<'a>,
    pub(super) check: Option<&'a Check>,
    /// Whether a commit that changes nothing may be recorded, for which nobody is asked.
    pub(super) records_commit: bool,
    /// Whether files that change nothing may end a hold. Only those of the writer of the prefix may.
    pub(super) ends_holds: bool,
}

impl Run<'_> {
    pub(super) async fn apply<S: Supervisor>(&self, supervisor: &mut S) -> Result<(), S::Stop> {
        let Self { review, writer, check, .. } = self;
        let (writer, check) = (*writer, *check);
        let (message, commit) =
            (review.message.unwrap_or_default(), review.target.commit.as_deref());
        let states = review.read_states().await?;
        let plans = &review.plans(&states).await;
        supervisor.inspect(plans).await?;
        let reasons = review.reasons(plans, check.zip(Some(writer.options.timeout.into()))).await?;
        super::review::refuse(reasons, "Nothing was changed.").map_err(S::refusal)?;
        supervisor.confirm(plans).await?;
        let rollout = async |interruption| {
            Box::pin(Rollout { writer, plans, message, commit, check, interruption }.run()).await
        };
        supervisor.watch(rollout).await?;
        self.record_unchanged(plans).await.map_err(S::Stop::from)
    }

    /// Writes the empty deployments that record a commit or end holds, and reports all holds that have ended.
    async fn record_unchanged(&self, plans: &[Plan<'_>]) -> Result<(), Fault> {
        let Self { review, writer, .. } = self;
        let (message, commit) =
            (review.message.unwrap_or_default(), review.target.commit.as_deref());
        let recording =
            if self.records_commit { review.stages_to_record(plans).await? } else { Vec::new() };
        for (at, plan) in plans.iter().enumerate() {
            let is_needed = recording.iter().any(|it| it.prefix() == plan.prefix())
                || self.ends_holds && review.must_end_holds(at, plan).await?;
            if is_needed {
                writer.record_commit((plan, review.kind_of_record(plan)), message, commit).await?;
            } else if plan.is_empty() {
                continue;
            }
            for id in &plan.state.report.ended {
                writer.report(plan.prefix(), &Event::HoldEnded { id });
            }
        }
        Ok(())
    }
}
