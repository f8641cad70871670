//! The records that are written together with the changes of a deployment.

use std::time::Duration;

use kvs_client::{ChangeAction, DeploymentKind, DeploymentState};
use kvs_core::Condition;
use kvs_runtime::database::deployments::DeployedPrefix;
use kvs_storage::records::deployments::{
    Basis, Current, DeploymentRecords, Entry, IntentRecord, StoredEntry, StoredIntent,
};
use kvs_storage::writer::Write;

use super::deploy::Request;
use super::plan::Plan;
use super::reversals::Reversals;
use super::schemas::SchemaChanges;
use super::{delete_record, write_record};
use crate::operations::{Context, Error};

/// A prefix lists at least so many deployments, and all within this time or its retention period.
const LISTED: usize = 100;
const LISTED_FOR: Duration = Duration::from_hours(30 * 24);
/// The most deployments that a new one removes from the list.
const REMOVED_AT_ONCE: usize = 10;

/// A deployment that only lacks the checks of its single writes.
pub(super) struct Prepared<'a> {
    pub(super) request: &'a Request,
    pub(super) deployed: DeployedPrefix,
    pub(super) plan: Plan,
    pub(super) schemas: SchemaChanges,
    pub(super) reversals: Reversals,
    /// The earlier deployments of the prefix, newest first.
    pub(super) list: Vec<StoredEntry>,
    pub(super) retention: Option<Duration>,
}

/// Where the values come from that a deployment leaves.
enum Values<'a> {
    New,
    /// They are those of this deployment, or from before all deployments.
    Inherited(Option<&'a StoredEntry>),
    /// They are those of this deployment without the changes of an earlier one.
    Reduced(&'a StoredEntry),
}

impl<'a> Values<'a> {
    const fn source(&self) -> Option<&'a StoredEntry> {
        match *self {
            Self::New => None,
            Self::Inherited(from) => from,
            Self::Reduced(from) => Some(from),
        }
    }
}

impl Prepared<'_> {
    /// The entry is last, so that its timestamp is that of the last write.
    pub(super) fn records(&self, context: &Context) -> Result<Vec<Write>, Error> {
        let Self { request: Request { prefix, fields, kind, .. }, plan, schemas, .. } = self;
        let (names, id, always) = (DeploymentRecords::of(prefix), &fields.id, || Condition::Always);
        let purge_horizon = context.database().purge_horizon();
        let mut builds_on = plan.content.last_writes.clone();
        builds_on.retain(|_, last| *last > purge_horizon);
        let intent = self.intent(Basis { builds_on: builds_on.clone(), purge_horizon });
        let mut writes = schemas.writes.clone();
        for id in self.outdated(context, &intent) {
            writes.extend(names.all(id)?.map(delete_record));
        }
        if let Some(undone) = &plan.undone {
            let entry = undone.with_state(DeploymentState::Undone);
            writes.push(write_record(context, names.check(&entry.id)?, &undone.check, always())?);
            writes.push(write_record(context, names.entry(&entry.id)?, &entry, always())?);
        }
        if !schemas.replaced.is_empty() {
            writes.push(write_record(context, names.schemas(id)?, &schemas.replaced, always())?);
        }
        let changes: Vec<_> = plan.steps.iter().map(|step| &step.change).collect();
        writes.push(write_record(context, names.changes(id)?, &changes, always())?);
        writes.extend(self.reversals.records(context, self.request)?);
        let intent = IntentRecord { intent, instances: fields.instances.clone() };
        writes.push(write_record(context, names.intent(id)?, &intent, always())?);
        if *kind != DeploymentKind::Commit {
            let current = Current { prefix: prefix.to_string(), id: Some(id.clone()), builds_on };
            let unchanged =
                self.deployed.record.map_or(Condition::Absent, |id| Condition::Is(vec![id]));
            writes.push(write_record(context, names.current()?, &current, unchanged)?);
        }
        writes.push(write_record(
            context,
            names.entry(id)?,
            &self.entry(context),
            Condition::Absent,
        )?);
        Ok(writes)
    }

    /// The deployments that leave the list. Those that the prefix still refers to stay.
    fn outdated(&self, context: &Context, intent: &StoredIntent) -> Vec<&String> {
        let oldest = context
            .database()
            .safe_time()
            .before(self.retention.unwrap_or_default().max(LISTED_FOR));
        let needed = [&self.request.fields.undo, &self.request.fields.previous, &intent.origin]
            .map(Option::as_ref);
        let old = self.list.iter().skip(LISTED).rev().take_while(|stored| stored.at < oldest);
        old.map(|stored| &stored.entry.id)
            .filter(|id| !needed.contains(&Some(id)))
            .take(REMOVED_AT_ONCE)
            .collect()
    }

    fn values(&self) -> Values<'_> {
        let listed = |id: &Option<String>| {
            self.list.iter().find(|stored| Some(&stored.entry.id) == id.as_ref())
        };
        let current = listed(&self.request.fields.previous);
        match (self.request.kind, &self.plan.undone, current) {
            (_, Some(undone), Some(current))
                if current.intent.origin != undone.intent.origin
                    || current.intent.content != undone.intent.content =>
            {
                Values::Reduced(current)
            }
            (_, Some(undone), Some(_)) => Values::Inherited(listed(&undone.entry.previous)),
            (DeploymentKind::Apply | DeploymentKind::Undo, ..) => Values::New,
            (DeploymentKind::Rollback, ..) => {
                Values::Inherited(listed(&self.request.fields.restore))
            }
            (
                DeploymentKind::Announcement | DeploymentKind::Barrier | DeploymentKind::Commit,
                ..,
            ) => Values::Inherited(current),
        }
    }

    fn intent(&self, basis: Basis) -> StoredIntent {
        let (fields, hash) = (&self.request.fields, self.plan.content.hash);
        let own = || Some(fields.id.clone());
        let (origin, content) = match self.values() {
            Values::New => (own(), hash),
            Values::Inherited(None) => (None, hash),
            Values::Inherited(Some(from)) => (from.intent.origin.clone(), from.intent.content),
            Values::Reduced(from) => {
                // The other values keep the result of their check.
                let origin = from
                    .intent
                    .origin
                    .clone()
                    .filter(|origin| fields.undo.as_ref() != Some(origin));
                (origin.or_else(own), from.intent.content.with_changes(self.plan.found, hash))
            }
        };
        StoredIntent {
            kind: self.request.kind,
            origin: if fields.checking { own() } else { origin },
            has_check: fields.checking,
            content,
            schemas: self.schemas.replaced.iter().map(|schema| schema.pattern.clone()).collect(),
            stage: fields.stage.clone().or_else(|| self.values().source()?.intent.stage.clone()),
            last_stage: fields.last_stage.clone(),
            basis: Some(basis),
            writer: fields.writer.clone(),
            reverses: self.reversals.report.reversed.iter().map(|it| it.id.clone()).collect(),
        }
    }

    fn entry(&self, context: &Context) -> Entry {
        let count = |action| {
            self.plan.steps.iter().filter(|step| step.change.action == action).count() as u64
        };
        let fields = self.request.fields.clone();
        Entry {
            id: fields.id,
            request_hash: self.request.hash.clone(),
            written: None,
            author: context.caller.user(),
            author_name: context.caller.authenticated().map(|user| user.name.to_string()),
            message: fields.message,
            commit: fields.commit.or_else(|| self.values().source()?.entry.commit.clone()),
            rollout: fields.rollout,
            state: if fields.checking {
                DeploymentState::Checking
            } else {
                DeploymentState::Applied
            },
            previous: fields.previous,
            undoes: fields.undo,
            restores: fields.restore,
            content: self.plan.content.hash,
            created: count(ChangeAction::Create),
            changed: count(ChangeAction::Change),
            deleted: count(ChangeAction::Delete),
        }
    }
}
