//! Applies `spec.groups` and `spec.quotas`. An entry that fails does not stop the others.

use std::collections::BTreeMap;

use kube::runtime::events::EventType;
use kvs_client::{Group, Quota, QuotaRequest};
use kvs_operator_core::crd::{Declared, DeclaredKind};
use kvs_operator_core::ready::ReadyCondition;
use kvs_operator_core::teams::{self, Outcomes, Setting, TeamStep};

use super::Reconciler;
use crate::nodes::{ApiError, NodeApi};
use crate::observe::Snapshot;
use crate::users::account;

/// Groups or quotas by name, each with a node that has it.
type Found<'a> = BTreeMap<String, (NodeApi<'a>, Setting)>;

impl Reconciler<'_> {
    /// Adds each outcome at once, so that a timeout loses none.
    pub(super) async fn apply_teams(&self, snapshot: &Snapshot, outcomes: &mut Outcomes) {
        let Some((first, _)) = account::serving(snapshot).next() else { return };
        let all = Vec::from_iter(teams::entries(self.cluster));
        for entries in all.chunk_by(|one, other| one.kind == other.kind) {
            let found = find(snapshot, entries).await;
            for entry in entries {
                let outcome = match found.as_ref().map(|found| found.get(&entry.name)) {
                    Ok(Some((node, setting))) => self.apply_entry(node, entry, Some(setting)).await,
                    Ok(None) => self.apply_entry(&first, entry, None).await,
                    Err(error) => Err(failure(error)),
                };
                outcomes.insert(entry.clone(), outcome);
            }
        }
    }

    async fn apply_entry(
        &self,
        node: &NodeApi<'_>,
        entry: &Declared,
        found: Option<&Setting>,
    ) -> Result<(), ReadyCondition> {
        let Some(step) = teams::next(self.cluster, entry, found)? else { return Ok(()) };
        let verb = match step {
            TeamStep::Create(_) => "create",
            TeamStep::Update(_) => "update",
            TeamStep::EmptyGroup => "remove the scopes and members of",
            TeamStep::DeleteQuota => "delete",
        };
        execute(node, &entry.name, step).await.map_err(|error| failure(&error))?;
        self.ctx.metrics.count_step("Team");
        let note = format!("{verb} the {}", teams::describe(entry));
        self.ctx.record_event(self.cluster, EventType::Normal, "Team", note).await;
        Ok(())
    }
}

/// All nodes are asked before an entry counts as missing: a group that is created twice loses its id and its members.
async fn find<'a>(snapshot: &'a Snapshot, entries: &[Declared]) -> Result<Found<'a>, ApiError> {
    let mut found = Found::new();
    for (node, _) in account::serving(snapshot) {
        let Some(missing) = entries.iter().find(|it| !found.contains_key(&it.name)) else { break };
        let settings = match list(&node, missing.kind).await {
            // Such a node has none. Writing one fails, and removing it from the spec has to succeed.
            Err(error) if error.is_auth_disabled() => continue,
            settings => settings?,
        };
        for (name, setting) in settings {
            found.entry(name).or_insert((node, setting));
        }
    }
    Ok(found)
}

async fn list(node: &NodeApi<'_>, kind: DeclaredKind) -> Result<Vec<(String, Setting)>, ApiError> {
    let group = |Group { name, scopes, .. }| (name, Setting::Scopes(scopes.into_iter().collect()));
    let quota = |Quota { prefix, max_bytes, max_keys, .. }| {
        (prefix, Setting::Limits { max_bytes, max_keys })
    };
    Ok(match kind {
        DeclaredKind::Group => account::groups(node).await?.into_iter().map(group).collect(),
        DeclaredKind::Quota => node.quotas().await?.into_iter().map(quota).collect(),
    })
}

async fn execute(node: &NodeApi<'_>, name: &str, step: TeamStep) -> Result<(), ApiError> {
    match step {
        TeamStep::Create(Setting::Scopes(scopes)) => {
            account::create_group(node, name.to_owned(), Vec::from_iter(scopes)).await
        }
        TeamStep::Update(Setting::Scopes(scopes)) => {
            account::set_group_scopes(node, name, Vec::from_iter(scopes)).await
        }
        TeamStep::Create(Setting::Limits { max_bytes, max_keys })
        | TeamStep::Update(Setting::Limits { max_bytes, max_keys }) => {
            node.set_quota(name, QuotaRequest { max_bytes, max_keys }).await
        }
        TeamStep::EmptyGroup => account::empty_group(node, name).await,
        TeamStep::DeleteQuota => node.delete_quota(name).await,
    }
}

fn failure(error: &ApiError) -> ReadyCondition {
    let reason = if error.problem().is_some() { "Refused" } else { "ClusterUnreachable" };
    ReadyCondition::not_ready(reason, error.to_string())
}
