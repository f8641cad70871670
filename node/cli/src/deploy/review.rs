//! Makes the plans of all stages, and finds what would refuse them, before any stage is written.

use std::collections::BTreeMap;
use std::time::Duration;

use kvs_client::{
    Client, DeploymentKind, DeploymentRequest, DeploymentState, DeploymentWriter, ErrorCode,
    RefusedChange,
};
use kvs_formats::diagnostic::Diagnostic;
use kvs_types::{Right, secret};

use super::check::Check;
use super::git::Git;
use super::plan::Plan;
use super::plan_file::Basis;
use super::refusals::{self, Allowed};
use super::reporter::Reporter;
use super::schedule::Schedule;
use super::state::{Caller, State};
use super::target::{Retention, Target};
use super::writer::new_id;
use super::{access, groups, quotas, violations};
use crate::difference::is_same;
use crate::fault::Fault;
use crate::format::{self, shell_word};

/// The reasons that an error lists.
pub(super) const LISTED: usize = 20;

/// Where a target comes from.
#[derive(Debug)]
pub(super) enum Origin {
    Files(Git),
    PlanFile(Basis),
}

#[derive(Debug)]
pub(super) struct Review<'a> {
    pub(super) client: &'a Client,
    pub(super) reporter: &'a Reporter,
    pub(super) target: &'a Target,
    pub(super) origin: &'a Origin,
    pub(super) caller: Caller,
    pub(super) allowed: Allowed,
    /// The message of the deployments. A plan has none, and may be applied by another caller.
    pub(super) message: Option<&'a str>,
    /// Whether a person can read the plan. Otherwise the safeguards also refuse what that person would have noticed.
    pub(super) shows_plan: bool,
    /// The writer that the deployments record.
    pub(super) program: Option<DeploymentWriter>,
}

impl<'a> Review<'a> {
    pub(super) async fn read_states(&self) -> Result<Vec<State>, Fault> {
        let mut states = Vec::new();
        for stage in &self.target.stages {
            let state = State::read(self.client, stage, self.program.as_ref()).await;
            let mut state = state.map_err(|error| Fault::for_key(&stage.prefix, error))?;
            if self.target.skips_secrets {
                state.skip_secrets();
            }
            let report = self.reversals(&Plan::new(stage, self.target.retention, &state)).await;
            state.report = report.map_err(|error| Fault::for_key(&stage.prefix, error))?;
            states.push(state);
        }
        Ok(states)
    }

    pub(super) async fn plans(&self, states: &'a [State]) -> Vec<Plan<'a>> {
        let stages = self.target.stages.iter().zip(states);
        let mut plans: Vec<_> =
            stages.map(|(stage, state)| Plan::new(stage, self.target.retention, state)).collect();
        for plan in &mut plans {
            let prefix = plan.prefix();
            let may_set =
                self.is_for_others(prefix) || self.caller.may(Right::UpdateResources, prefix);
            if plan.retention.take_if(|change| change.is_default && !may_set).is_some() {
                self.reporter.notice(format!(
                    "{prefix} has no retention period, so a rollback reaches back only a few changes of each key, and \
                     deleted keys are purged sooner. An administrator can run: kvs retention set {} {}{}",
                    shell_word(prefix),
                    Retention::DEFAULT,
                    self.reporter.options_without_token
                ));
            }
            if self.caller.may(Right::ReadResources, prefix) {
                continue;
            }
            if self.is_for_others(prefix) {
                allow_for_hidden_keys(plan, self.target.skips_secrets, self.reporter);
            } else if !plan.state.is_open && !plan.is_partial {
                // A private prefix looks empty to a writer too. Only the refusal of its keys tells it from a new one.
                plan.is_partial =
                    !self.of_node(plan).await.is_ok_and(|refusals| refusals.is_empty());
            }
        }
        note_caveat(self.target, &plans, self.reporter);
        plans
    }

    /// Whether this is the plan of a caller who may only read, as in a pull request.
    fn is_for_others(&self, prefix: &str) -> bool {
        self.message.is_none() && !self.caller.may(Right::Write, prefix)
    }

    /// The reasons against all stages. This fails only if the node could not be asked.
    /// A check comes with the longest wait for a delivery.
    pub(super) async fn reasons(
        &self,
        plans: &[Plan<'_>],
        check: Option<(&Check, Duration)>,
    ) -> Result<Vec<Diagnostic>, Fault> {
        let mut reasons = Vec::from_iter(
            check.and_then(|check| self.of_check(plans, check)).map(Diagnostic::new),
        );
        let resumes = plans.iter().any(|plan| plan.unchecked().is_some());
        // An earlier run of the same job has changed the other stages itself.
        let is_pending = |plan: &Plan<'_>| !(plan.is_empty() || resumes && plan.is_written());
        for (at, plan) in plans.iter().enumerate() {
            note_unchecked(
                plan,
                check.is_none_or(|(check, _)| !check.applies_to(plan.stage)),
                self.reporter,
            );
            let is_concerned = match self.origin {
                // A newer commit is recorded only in the stages that it has changed.
                Origin::Files(_) => plans.iter().any(is_pending),
                Origin::PlanFile(_) => is_pending(plan),
            };
            if is_concerned {
                reasons.extend(self.of_origin(at, plan).await?.map(Diagnostic::new));
            }
            reasons.extend(self.of_stage(plan).await?);
            reasons.extend(self.of_access(plan).await?);
        }
        reasons.extend(quotas::exceeded(plans, |plan| !self.is_for_others(plan.prefix())));
        if plans.iter().any(|plan| !plan.is_empty() && self.is_for_others(plan.prefix())) {
            self.reporter.notice("you may only read, so the permissions to write were not checked");
        }
        Ok(reasons)
    }

    async fn of_access(&self, plan: &Plan<'_>) -> Result<Vec<Diagnostic>, Fault> {
        if self.caller.may(Right::ReadResources, plan.prefix()) {
            groups::note_missing(plan, self.reporter);
        }
        let mut reasons = access::overrides(self.client, plan, self.reporter).await?;
        let only_reads = self.is_for_others(plan.prefix());
        groups::note_unchecked(plan, only_reads, self.reporter);
        reasons.extend(groups::refusals(plan, only_reads));
        if !self.allowed.access.wider {
            reasons.extend(access::disclosures(self.client, plan).await?);
            reasons.extend(
                access::renamed_secret(plan, if self.shows_plan { is_same } else { |_, _| true })
                    .map(Diagnostic::new),
            );
        }
        Ok(reasons)
    }

    async fn of_stage(&self, plan: &Plan<'_>) -> Result<Vec<Diagnostic>, Fault> {
        // The deletes of a plan file were accepted when it was made.
        let mass_delete = self.allowed.mass_delete || matches!(self.origin, Origin::PlanFile(_));
        let allowed = Allowed { mass_delete, ..self.allowed };
        let (mut all, mut reasons) =
            (refusals::of_prefix(plan, allowed, self.shows_plan), Vec::new());
        reasons.extend(self.of_holds(plan));
        reasons.extend(refusals::of_limits(plan, "the node's"));
        reasons.extend(refusals::of_names(plan));
        // An apply waits for such nodes, since they may only be restarting.
        reasons.extend(refusals::of_barrier(plan).filter(|_| self.message.is_none()));
        if self.is_for_others(plan.prefix()) {
            reasons.extend(refusals::of_acks(plan));
        }
        let mut by_key = violations::of_plan(plan);
        let writes = all.is_empty() && !plan.is_empty() && !self.is_for_others(plan.prefix());
        if writes && reasons.is_empty() {
            reasons.extend(refusals::of_rules(plan, &self.caller));
            reasons.extend(refusals::of_modes(plan, &self.caller));
        }
        if writes && reasons.is_empty() {
            by_key = self.of_node(plan).await?.into_iter().chain(by_key).collect();
        }
        all.extend(reasons.into_iter().chain(by_key.into_values()).map(Diagnostic::new));
        Ok(all)
    }

    /// What the node would refuse, by key.
    async fn of_node(&self, plan: &Plan<'_>) -> Result<BTreeMap<String, String>, Fault> {
        let request = DeploymentRequest {
            message: self.message.unwrap_or_default().to_owned(),
            ..plan.request(new_id('d'), DeploymentKind::Apply)
        };
        let preview = self.client.preview_deployment(plan.prefix(), &request).await;
        let mut refusals = preview.map_err(|error| Fault::for_key(plan.prefix(), error))?.refusals;
        let has_other_schemas = !plan.schemas.is_empty() && !plan.carries_schemas();
        refusals.retain(|refusal| {
            !has_other_schemas || refusal.problem.code() != ErrorCode::SchemaViolated
        });
        let describe = |refusal: &RefusedChange| {
            let file =
                plan.stage.values.get(&refusal.key).map(|entry| format!("file {}: ", entry.file));
            (refusal.key.clone(), file.unwrap_or_default() + &refusals::describe(refusal))
        };
        Ok(refusals.iter().map(describe).collect())
    }

    /// A check is worthless if its failure cannot be undone.
    fn of_check(&self, plans: &[Plan<'_>], (check, wait): (&Check, Duration)) -> Option<String> {
        let lacks_history = |plan: &Plan<'_>| plan.state.accepts.is_some_and(|node| !node.history);
        if plans.iter().any(lacks_history) {
            self.reporter
                .notice("the node keeps no history, so a failed check cannot undo changed values");
        }
        let creates = |plan: &&Plan<'_>| plan.changes.iter().any(|change| change.before.is_none());
        let mut creating = plans.iter().filter(creates).map(Plan::prefix);
        if let Some(prefix) = creating.find(|prefix| !self.caller.may(Right::Delete, prefix)) {
            return Some(format!(
                "undoing a failed check deletes the new keys, which requires the scope delete:{prefix}"
            ));
        }
        let schedule = Schedule::new(plans, self.target.commit.as_deref(), Some(check));
        // Modes can have a delivery of their own.
        let waits = |plan: &Plan<'_>| wait * (1 + u32::from(!plan.modes.is_empty()));
        let needed: Duration =
            schedule.checked().map(|plan| waits(plan) + check.longest(plan.stage)).sum();
        let left =
            Duration::from_millis(self.caller.expires?.saturating_sub(plans.last()?.state.read_at));
        (left < needed).then(|| {
            format!(
                "the token expires in {}, and the deliveries and checks may take {}, so a failure could not be undone; \
                 shorten --timeout, or get a token that lasts longer from `kvs login` or `kvs token create --user NAME --ttl DURATION`. \
                 In GitLab CI, raise the job's `timeout`, which is also the lifetime of its token",
                format::duration(left.as_secs()),
                format::duration(needed.as_secs())
            )
        })
    }
}

/// Only new keys are worth a notice. The readers of the others have shown that they work.
pub(super) fn note_caveat(target: &Target, plans: &[Plan<'_>], reporter: &Reporter) {
    let mut created =
        plans.iter().flat_map(|plan| &plan.changes).filter(|change| change.before.is_none());
    if let Some(caveat) = target.caveat
        && let Some(change) =
            created.find(|it| it.after.is_some_and(|value| caveat.applies(it.key, value)))
    {
        reporter.notice(caveat.describe(change.key));
    }
}

/// Corrects the plan of a caller to whom hidden keys and modes look absent.
fn allow_for_hidden_keys(plan: &mut Plan<'_>, skips_secrets: bool, reporter: &Reporter) {
    let (state, prefix) = (plan.state, plan.prefix());
    if !state.is_open {
        plan.is_partial = true;
        reporter.notice(format!(
            "modes may hide keys of {prefix} from you, so this plan may lack deletes, and shows no values of keys that look new"
        ));
    }
    // The caller would otherwise find these in every plan.
    let hidden = plan.modes.extract_if(.., |change| change.may_be_hidden(state));
    for change in hidden {
        // A group that could not be looked up has a notice of its own.
        let group = change.group.filter(|group| group.id.is_some());
        let group = group.map_or_default(|it| format!(" and the group {}", it.name));
        let effect = if skips_secrets && secret::is_marked(change.key) {
            "so the apply may change that"
        } else {
            "keys that it hides look new to you, and their deletes are missing"
        };
        reporter.notice(format!(
            "you cannot see whether {} has the mode {}{group} already, {effect}",
            change.key, change.after
        ));
    }
}

/// Reports a current deployment that has not passed its check, unless this run repeats that.
fn note_unchecked(plan: &Plan<'_>, skips_check: bool, reporter: &Reporter) {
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
    reporter.notice(format!(
        "{} has the deployment {}, whose check {what}",
        plan.prefix(),
        current.id
    ));
}

/// Fails with the first reasons, if there are any.
pub(super) fn refuse(reasons: Vec<impl Into<Diagnostic>>, conclusion: &str) -> Result<(), Fault> {
    if reasons.is_empty() {
        return Ok(());
    }
    let more = reasons.len().saturating_sub(LISTED);
    let listed = reasons.into_iter().take(LISTED).map(Into::into);
    let more = (more > 0).then(|| format!("and {more} more").into());
    Err(Fault::of_all(listed.chain(more).collect()).followed_by(conclusion))
}
