//! Makes the plans of all stages, and finds what would refuse them, before any stage is written.

use std::collections::BTreeMap;
use std::time::Duration;

use kvs_client::{Client, Deployment, DeploymentRequest, DeploymentState, ErrorCode};
use kvs_types::Right;

use super::check::Check;
use super::delivery::unreachable_sites;
use super::git::{self, Git, Order};
use super::plan::{ANNOUNCEMENT_MESSAGE, BARRIER_MESSAGE, Plan, guarding};
use super::plan_file::Basis;
use super::refusals::{self, Allowed};
use super::state::{Caller, State};
use super::target::{Retention, Target};
use super::writer::new_id;
use super::{access, checkout, lookup};
use crate::format::{self, shell_word};
use crate::remote::Remote;
use crate::{CommandResult, Failure, output};

/// The reasons that an error lists.
const LISTED: usize = 20;

/// Where a target comes from.
#[derive(Debug)]
pub(super) enum Origin {
    Files(Git),
    PlanFile(Basis),
}

#[derive(Debug)]
pub(super) struct Review<'a> {
    pub(super) client: &'a Client,
    pub(super) remote: &'a Remote,
    pub(super) target: &'a Target,
    pub(super) origin: &'a Origin,
    pub(super) caller: Caller,
    pub(super) allowed: Allowed,
    /// The message of the deployments. A plan has none, and may be applied by another caller.
    pub(super) message: Option<&'a str>,
}

impl<'a> Review<'a> {
    pub(super) async fn read_states(&self) -> Result<Vec<State>, Failure> {
        let mut states = Vec::new();
        for stage in &self.target.stages {
            let state = State::read(self.client, stage).await;
            states.push(state.map_err(|error| Failure::for_key(&stage.prefix, error))?);
        }
        Ok(states)
    }

    pub(super) fn plans(&self, states: &'a [State]) -> Vec<Plan<'a>> {
        let stages = self.target.stages.iter().zip(states);
        let mut plans: Vec<_> =
            stages.map(|(stage, state)| Plan::new(stage, self.target.retention, state)).collect();
        for plan in &mut plans {
            let prefix = plan.prefix();
            let may_set =
                self.is_for_others(prefix) || self.caller.may(Right::UpdateResources, prefix);
            if plan.retention.take_if(|change| change.is_default && !may_set).is_some() {
                output::notice(format_args!(
                    "{prefix} has no retention period, so a rollback reaches back only a few changes of each key, and \
                     deleted keys are purged sooner. An administrator can run: kvs retention set {} {}{}",
                    shell_word(prefix),
                    Retention::DEFAULT,
                    self.remote.to_options_without_token()
                ));
            }
            if self.is_for_others(prefix) && !self.caller.may(Right::ReadResources, prefix) {
                omit_hidden_modes(plan);
            }
        }
        plans
    }

    /// Whether this is the plan of a caller who may only read, as in a pull request.
    fn is_for_others(&self, prefix: &str) -> bool {
        self.message.is_none() && !self.caller.may(Right::Write, prefix)
    }

    /// Fails with the reasons of all stages.
    /// A check comes with the longest wait for a delivery.
    pub(super) async fn approve(
        &self,
        plans: &[Plan<'_>],
        check: Option<(&Check, Duration)>,
    ) -> CommandResult {
        let mut reasons = Vec::from_iter(check.and_then(|check| self.of_check(plans, check)));
        let resumes = plans.iter().any(|plan| plan.unchecked().is_some());
        // An earlier run of the same job has changed the other stages itself.
        let is_pending = |plan: &Plan<'_>| !(plan.is_empty() || resumes && plan.is_written());
        for (at, plan) in plans.iter().enumerate() {
            note_unchecked(plan, self.message.is_some() && check.is_none());
            let is_concerned = match self.origin {
                // A newer commit is recorded only in the stages that it has changed.
                Origin::Files(_) => plans.iter().any(is_pending),
                Origin::PlanFile(_) => is_pending(plan),
            };
            if is_concerned {
                reasons.extend(self.of_origin(at, plan).await?);
            }
            reasons.extend(self.of_stage(plan).await?);
            reasons.extend(self.of_access(plan).await?);
        }
        if plans.iter().any(|plan| !plan.is_empty() && self.is_for_others(plan.prefix())) {
            output::notice(
                "you may only read, so the permissions to write and the node's own limits were not checked",
            );
        }
        refuse(
            reasons,
            if self.message.is_some() {
                "Nothing was changed."
            } else {
                "This plan cannot be applied."
            },
        )
    }

    async fn of_origin(&self, at: usize, plan: &Plan<'_>) -> Result<Option<String>, Failure> {
        match self.origin {
            Origin::PlanFile(basis) => Ok(basis.mismatch(at, plan)),
            Origin::Files(_) if self.allowed.any_commit => Ok(None),
            Origin::Files(git) => {
                let Some(deployed) = self.commit_to_follow(plan).await? else { return Ok(None) };
                match git.order(plan.prefix(), &deployed, self.target.commit.as_deref()) {
                    Order::Follows => {}
                    Order::Unknown(notice) => output::notice(notice),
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
    ) -> Result<Vec<&'p Plan<'p>>, Failure> {
        let (mut stages, commit) = (Vec::new(), self.target.commit.as_deref());
        // After a force push, a stage that kept its commit would refuse all later ones.
        for plan in plans.iter().filter(|_| self.allowed.any_commit && commit.is_some()) {
            if let (Origin::Files(git), Some(deployed)) =
                (self.origin, self.commit_at_rest(plan).await?)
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

    /// The commit of a stage without changes, unless a record would overtake a check, a wait for modes, or a deployment at
    /// another site.
    async fn commit_at_rest(&self, plan: &Plan<'_>) -> Result<Option<String>, Failure> {
        let is_at_rest = plan.is_empty()
            && plan.state.unchecked_origin.is_none()
            && plan.stopped_at(ANNOUNCEMENT_MESSAGE).or(plan.stopped_at(BARRIER_MESSAGE)).is_none()
            && (self.allowed.unreachable_sites || unreachable_sites(&plan.state.nodes).is_none());
        if is_at_rest { self.commit_to_follow(plan).await } else { Ok(None) }
    }

    /// Whether the commit changes nothing, but follows others that have changed the files. It is then usually a revert, and
    /// has to be recorded so that the job of the reverted commit is refused. Commits of other folders need no record.
    async fn skips_commits(&self, plans: &[Plan<'_>]) -> Result<bool, Failure> {
        let (Origin::Files(git @ Git::WorkTree { folder, .. }), Some(commit)) =
            (self.origin, &self.target.commit)
        else {
            return Ok(false);
        };
        for plan in plans {
            let Some(deployed) = self.commit_at_rest(plan).await? else { return Ok(false) };
            if let Order::Refused(reason) = git.order(plan.prefix(), &deployed, Some(commit))
                && !self.allowed.any_commit
            {
                output::notice(format_args!("this commit is not recorded: {reason}"));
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
    async fn commit_to_follow(&self, plan: &Plan<'_>) -> Result<Option<String>, Failure> {
        let Some(current) = &plan.state.current else { return Ok(None) };
        let is_from_files = |found: &Deployment| {
            found.prefix == plan.prefix()
                && found.undoes.is_none()
                && found.restores.is_none()
                && found.state != DeploymentState::Undone
                && ![ANNOUNCEMENT_MESSAGE, BARRIER_MESSAGE].contains(&found.message.as_str())
        };
        let commits = current.commit.as_deref().zip(self.target.commit.as_deref());
        if is_from_files(current) || commits.is_some_and(|(old, new)| git::is_same(old, new)) {
            return Ok(current.commit.clone());
        }
        let newest = lookup::list(self.client, plan.prefix(), 1, is_from_files).await?.pop();
        Ok(newest.and_then(|found| found.commit).or_else(|| current.commit.clone()))
    }

    async fn of_access(&self, plan: &Plan<'_>) -> Result<Vec<String>, Failure> {
        let options = self.remote.to_options_without_token();
        let mut reasons = access::overrides(self.client, plan, &options).await?;
        if !self.allowed.access.wider {
            reasons.extend(access::disclosures(self.client, plan).await?);
        }
        Ok(reasons)
    }

    async fn of_stage(&self, plan: &Plan<'_>) -> Result<Vec<String>, Failure> {
        // The deletes of a plan file were accepted when it was made.
        let mass_delete = self.allowed.mass_delete || matches!(self.origin, Origin::PlanFile(_));
        let mut reasons = refusals::of_prefix(plan, Allowed { mass_delete, ..self.allowed });
        let mut by_key = refusals::violations(plan);
        if reasons.is_empty() && !plan.is_empty() && !self.is_for_others(plan.prefix()) {
            reasons.extend(refusals::of_rules(plan, &self.caller));
            reasons.extend(refusals::of_modes(plan, &self.caller));
            by_key = self.of_node(plan).await?.into_iter().chain(by_key).collect();
        }
        let in_file = |(key, reason): (String, String)| match plan.stage.values.get(&key) {
            Some(entry) => format!("file {}: {reason}", entry.file),
            None => reason,
        };
        Ok(reasons.into_iter().chain(by_key.into_iter().map(in_file)).collect())
    }

    /// What the node would refuse, by key.
    async fn of_node(&self, plan: &Plan<'_>) -> Result<BTreeMap<String, String>, Failure> {
        let request = DeploymentRequest {
            id: new_id('d'),
            previous: plan.state.current.as_ref().map(|current| current.id.clone()),
            message: self.message.unwrap_or_default().to_owned(),
            items: plan.items(),
            ..DeploymentRequest::default()
        };
        let preview = self.client.preview_deployment(plan.prefix(), &request).await;
        let mut refusals =
            preview.map_err(|error| Failure::for_key(plan.prefix(), error))?.refusals;
        // The node still has the schemas that the plan replaces.
        refusals.retain(|refusal| {
            plan.schemas.is_empty() || refusal.problem.code() != ErrorCode::SchemaViolated
        });
        Ok(refusals
            .iter()
            .map(|refusal| (refusal.key.clone(), refusals::describe(refusal)))
            .collect())
    }

    /// A check is worthless if its failure cannot be undone.
    fn of_check(&self, plans: &[Plan<'_>], (check, wait): (&Check, Duration)) -> Option<String> {
        let creates = |plan: &&Plan<'_>| plan.changes.iter().any(|change| change.before.is_none());
        let mut creating = plans.iter().filter(creates).map(Plan::prefix);
        if let Some(prefix) = creating.find(|prefix| !self.caller.may(Right::Delete, prefix)) {
            return Some(format!(
                "undoing a failed check deletes the new keys, which requires the scope delete:{prefix}"
            ));
        }
        let checked = plans.iter().enumerate().filter(|(at, plan)| {
            *at < guarding(plans) || !plan.is_empty() || plan.unchecked().is_some()
        });
        // Modes can have a delivery of their own.
        let waits = |plan: &Plan<'_>| wait * (1 + u32::from(!plan.modes.is_empty()));
        let needed: Duration = checked.map(|(_, plan)| waits(plan) + check.longest()).sum();
        let left =
            Duration::from_millis(self.caller.expires?.saturating_sub(plans.last()?.state.read_at));
        (left < needed).then(|| {
            format!(
                "the token expires in {}, and the deliveries and checks may take {}, so a failure could not be undone; \
                 shorten --timeout, or use `kvs token create --ttl` for a token that lasts longer",
                format::duration(left.as_secs()),
                format::duration(needed.as_secs())
            )
        })
    }
}

/// A caller who cannot see a mode would otherwise find it in every plan.
fn omit_hidden_modes(plan: &mut Plan<'_>) {
    let state = plan.state;
    for change in plan.modes.extract_if(.., |change| change.may_be_hidden(state)) {
        output::notice(format_args!(
            "you cannot see whether {} has the mode {} already, and keys that it hides look new to you",
            change.key, change.after
        ));
    }
}

/// Reports a current deployment that has not passed its check, unless this run repeats that.
fn note_unchecked(plan: &Plan<'_>, skips_check: bool) {
    let Some(current) =
        plan.state.current.as_ref().filter(|_| skips_check || plan.unchecked().is_none())
    else {
        return;
    };
    let what = match current.state {
        DeploymentState::Checking => "has not ended",
        DeploymentState::Failed => "has failed, and it was not undone",
        DeploymentState::Applied | DeploymentState::Undone => return,
    };
    output::notice(format_args!(
        "{} has the deployment {}, whose check {what}",
        plan.prefix(),
        current.id
    ));
}

/// Fails with the first reasons, if there are any.
pub(super) fn refuse(mut reasons: Vec<String>, conclusion: &str) -> CommandResult {
    if reasons.is_empty() {
        return Ok(());
    }
    let more = reasons.len().saturating_sub(LISTED);
    reasons.truncate(LISTED);
    reasons.extend((more > 0).then(|| format!("and {more} more")));
    Err(Failure::new(format!("{}\n{conclusion}", reasons.join("\n"))))
}
