//! What rollbacks and undos mean for a plan. The node compares the values, since only it has those that were taken out.

use kvs_client::{
    BatchItem, ClientError, DeploymentKind, Reversal, ReversalReport, ReversalRequest,
};

use super::git;
use super::plan::Plan;
use super::refusals;
use super::review::Review;
use crate::fault::Fault;
use crate::format::{self, counted, shell_word};

/// The keys that a refusal names.
const NAMED: usize = 5;

impl Review<'_> {
    /// The rollbacks and undos that the plan reverses, and the holds that it ends.
    pub(super) async fn reversals(&self, plan: &Plan<'_>) -> Result<ReversalReport, ClientError> {
        let earlier = &plan.state.reversals;
        let mut items = plan.items();
        items.retain(|item| earlier.iter().any(|reversal| concerns(reversal, item)));
        let is_relevant = !items.is_empty() || earlier.iter().any(|reversal| reversal.held);
        // The node would refuse this request too, with less helpful words than the safeguards have.
        if !is_relevant
            || refusals::size(plan).is_some()
            || !refusals::of_limits(plan, "").is_empty()
        {
            return Ok(ReversalReport::default());
        }
        self.client.check_reversals(plan.prefix(), &ReversalRequest { items }).await
    }

    /// A reason for each hold that keeps a change of the plan out.
    pub(super) fn of_holds(&self, plan: &Plan<'_>) -> Vec<String> {
        let refusal = |hold| refusal(plan.prefix(), hold) + &self.reporter.options;
        plan.state.report.reversed.iter().filter(|it| it.held).map(refusal).collect()
    }

    /// Whether the stage with this index needs an empty deployment to end its holds, as after `git revert`. The repeated job
    /// of an earlier commit must end none, since the next merge would then bring the bad values back.
    pub(super) async fn must_end_holds(&self, at: usize, plan: &Plan<'_>) -> Result<bool, Fault> {
        if !plan.is_empty() || plan.state.report.ended.is_empty() {
            return Ok(false);
        }
        let objection = match self.of_origin(at, plan).await? {
            None if self.repeats_restored_commit(plan).await? => {
                "this is the commit that was restored, and not one that follows the bad one"
                    .to_owned()
            }
            None => return Ok(true),
            Some(reason) => reason,
        };
        self.reporter.notice(format!("the hold of {} stays: {objection}", plan.prefix()));
        Ok(false)
    }

    async fn repeats_restored_commit(&self, plan: &Plan<'_>) -> Result<bool, Fault> {
        let commit = self.target.commit.as_deref().filter(|_| !self.allowed.any_commit);
        let Some(commit) = commit else { return Ok(false) };
        let is_own = |other: &Option<String>| other.as_ref().map(|it| git::is_same(it, commit));
        let last = super::lookup::last_apply(self.client, plan.prefix()).await?;
        Ok(plan.state.current.as_ref().and_then(|current| is_own(&current.commit)) == Some(true)
            && last.and_then(|last| is_own(&last.commit)) == Some(false))
    }
}

/// Whether an item writes one of the keys of a rollback or an undo.
pub fn concerns(reversal: &Reversal, item: &BatchItem) -> bool {
    has_key(reversal, item.key())
}

pub(super) fn has_key(reversal: &Reversal, key: &str) -> bool {
    reversal.keys.binary_search_by(|other| other.as_str().cmp(key)).is_ok()
}

/// Why a deployment is refused. The text stays the same as time passes, so that a status can have it.
pub fn refusal(prefix: &str, hold: &Reversal) -> String {
    let mut keys: Vec<_> = hold.keys.iter().take(NAMED).map(|key| format::key(key)).collect();
    let more = hold.keys.len() - keys.len();
    keys.extend((more > 0).then(|| counted(more, "other key").into()));
    format!(
        "{} has a hold, and this would bring its bad values back to {}; correct the files, or run: kvs deployment lift {} {}",
        describe(hold),
        keys.join(", "),
        shell_word(prefix),
        hold.id
    )
}

/// Such as `the rollback d-7f3a by ann at 2026-01-31T12:00:00.000Z`.
pub fn describe(Reversal { id, kind, timestamp, author, author_name, .. }: &Reversal) -> String {
    let kind = if *kind == DeploymentKind::Undo { "undo" } else { "rollback" };
    let by = author.map(|_| format!(" by {}", format::author(author_name.as_deref(), *author)));
    format!("the {kind} {id}{} at {}", by.unwrap_or_default(), format::utc(*timestamp))
}
