//! Keeps an older job from undoing a newer one: which commit an apply has to follow, and when it records its own.

use kvs_client::{Deployment, DeploymentKind, DeploymentState};

use super::delivery::unreachable_sites;
use super::git::{self, Git, Order};
use super::plan::Plan;
use super::review::{Origin, Review};
use super::{checkout, lookup};
use crate::fault::Fault;

impl Review<'_> {
    /// Why the files, or the plan file, are too old for the stage with this index.
    pub(super) async fn of_origin(
        &self,
        at: usize,
        plan: &Plan<'_>,
    ) -> Result<Option<String>, Fault> {
        match self.origin {
            Origin::PlanFile(basis) => {
                Ok(basis.mismatch(at, plan, self.commit_to_follow(plan).await?.as_deref()))
            }
            Origin::Files(_) if self.allowed.any_commit => Ok(None),
            Origin::Files(git) => {
                let Some(deployed) = self.commit_to_follow(plan).await? else { return Ok(None) };
                match git.order(plan.prefix(), &deployed, self.target.commit.as_deref()) {
                    Order::Follows => {}
                    Order::Unknown(notice) => self.reporter.notice(notice),
                    Order::Refused(reason) => return Ok(Some(reason)),
                }
                Ok(None)
            }
        }
    }

    /// The stages without changes that have to record the commit all the same.
    pub(super) async fn stages_to_record<'p>(
        &self,
        plans: &'p [Plan<'p>],
    ) -> Result<Vec<&'p Plan<'p>>, Fault> {
        if let Origin::PlanFile(basis) = self.origin {
            let recording =
                plans.iter().enumerate().filter(|(at, plan)| basis.records_commit(*at, plan));
            return Ok(recording.map(|(_, plan)| plan).collect());
        }
        let (mut stages, commit) = (Vec::new(), self.target.commit.as_deref());
        // After a force push, a stage that kept its commit would refuse all later ones.
        for plan in plans.iter().filter(|_| self.allowed.any_commit && commit.is_some()) {
            if let (Origin::Files(git), Some(deployed)) =
                (self.origin, self.commit_if_unchanged(plan).await?)
                && let Order::Refused(_) = git.order(plan.prefix(), &deployed, commit)
            {
                stages.push(plan);
            }
        }
        // One stage is enough here, since an apply compares its commit with those of all.
        if stages.is_empty() && self.skips_commits(plans).await? {
            stages.extend(plans.first());
        }
        Ok(stages)
    }

    /// An empty apply must not overtake a check, a wait for modes, or a deployment at another site.
    pub(super) fn kind_of_record(&self, plan: &Plan<'_>) -> DeploymentKind {
        let is_at_rest = !plan.state.current.as_ref().is_some_and(Deployment::is_unchecked)
            && plan.unfinished_narrowing().is_none()
            && (self.allowed.unreachable_sites || unreachable_sites(&plan.state.nodes).is_none());
        if is_at_rest { DeploymentKind::Apply } else { DeploymentKind::Commit }
    }

    async fn commit_if_unchanged(&self, plan: &Plan<'_>) -> Result<Option<String>, Fault> {
        if plan.is_empty() { self.commit_to_follow(plan).await } else { Ok(None) }
    }

    /// Whether the commit changes nothing, but follows others that have changed the files. It is then usually a revert, and
    /// has to be recorded so that the job of the reverted commit is refused. Commits of other folders need no record.
    async fn skips_commits(&self, plans: &[Plan<'_>]) -> Result<bool, Fault> {
        let (Origin::Files(git @ Git::WorkTree { folder, .. }), Some(commit)) =
            (self.origin, &self.target.commit)
        else {
            return Ok(false);
        };
        for plan in plans {
            let Some(deployed) = self.commit_if_unchanged(plan).await? else { return Ok(false) };
            if let Order::Refused(reason) = git.order(plan.prefix(), &deployed, Some(commit))
                && !self.allowed.any_commit
            {
                self.reporter.notice(format!("this commit is not recorded: {reason}"));
                return Ok(false);
            }
            if !git::has_changes_between(folder, &checkout::link_targets(folder), &deployed, commit)
            {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The commit that was applied last and not undone. A rollback does not make the commits before that one new again.
    pub(super) async fn commit_to_follow(&self, plan: &Plan<'_>) -> Result<Option<String>, Fault> {
        let Some(current) = &plan.state.current else { return Ok(None) };
        let is_applied = current.kind() == DeploymentKind::Apply;
        let commits = current.commit.as_deref().zip(self.target.commit.as_deref());
        if !is_applied && commits.is_some_and(|(old, new)| git::is_same(old, new)) {
            return Ok(current.commit.clone());
        }
        let is_from_files = |found: &Deployment| {
            // The current apply has won against those that were concurrent with it.
            let has_lost = is_applied
                && found.id != current.id
                && found.previous.as_ref() != Some(&current.id);
            found.prefix == plan.prefix()
                && matches!(found.kind(), DeploymentKind::Apply | DeploymentKind::Commit)
                && found.state != DeploymentState::Undone
                && !has_lost
        };
        let newest = lookup::list(self.client, plan.prefix(), 1, is_from_files).await?.pop();
        Ok(newest.and_then(|found| found.commit).or_else(|| current.commit.clone()))
    }
}
