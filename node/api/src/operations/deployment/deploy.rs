//! Checks a deployment, and writes it with its records.

use std::time::Duration;

use kvs_client::{ChangeAction, Deployment, DeploymentChange, DeploymentRequest, DeploymentState};
use kvs_core::{Command, Condition, Format, Key, Prefix, Right, Timestamp, UnixMillis};
use kvs_runtime::database::deployments::DeployedPrefix;
use kvs_storage::local;
use kvs_storage::records::deployments::{Current, DeploymentRecords, Entry, StoredEntry};
use kvs_storage::writer::Write;

use super::plan::{Plan, Restore, Source, Step};
use super::{Room, check_id, check_may_manage, checked_prefix, describe, find, read, write_record};
use crate::operations::acks::{AckParameters, Acks};
use crate::operations::values::new_version_id;
use crate::operations::write::{self, Atomic, key_of};
use crate::operations::{Context, Error, history};

const MAX_MESSAGE_BYTES: usize = 1_000;
const MAX_COMMIT_BYTES: usize = 100;
/// A prefix lists at least so many deployments, and all within this time or its retention period.
const LISTED: usize = 100;
const LISTED_FOR: Duration = Duration::from_hours(30 * 24);
/// The most deployments that a new one removes from the list.
const REMOVED_AT_ONCE: usize = 10;

/// A well-formed request of a caller with the scopes for its prefix.
pub(crate) struct Request {
    prefix: Key,
    fields: DeploymentRequest,
    hash: String,
}

/// The result of a deployment.
pub(crate) enum Deployed {
    Now(Deployment, Acks),
    /// By an earlier request with the same content.
    Before(Deployment, Acks),
}

impl Request {
    /// `body` is the text from which `fields` and `items` were parsed.
    pub(crate) fn new(
        context: &Context,
        prefix: Prefix,
        (fields, items): (DeploymentRequest, &Atomic),
        body: &[u8],
    ) -> Result<Self, Error> {
        let prefix = checked_prefix(context, prefix, &[Right::Read, Right::Write])?;
        if context.database().writer().format() < Format::Four {
            return Err(Error::NeedsUpgrade("deployments"));
        }
        check_fields(&fields, !items.intents().is_empty())?;
        let whole = Prefix::Under(prefix.clone());
        let is_outside = |key: &Key| *key != prefix && !whole.covers(key);
        let mut keys = items.intents().iter().map(key_of).enumerate();
        if let Some((index, key)) = keys.find(|(_, key)| is_outside(key)) {
            let outside = Error::Content(format!("the key is not at or below {prefix}"));
            return Err(outside.of_item(index, key.as_str()));
        }
        Ok(Self { prefix, fields, hash: blake3::hash(body).to_hex().to_string() })
    }

    /// Returns the changes, and why some of them would be refused.
    pub(crate) async fn preview(
        &self,
        context: &Context,
        items: Atomic,
    ) -> Result<(Vec<DeploymentChange>, Vec<(Key, Error)>), Error> {
        let Prepared { plan, .. } = self.prepare(context, items).await?;
        let atomic = Atomic::new(plan.intents)?;
        let refusals = write::dry_run(context, atomic.intents()).await?;
        let shows_values = self.fields.undo.is_some() || self.fields.restore.is_some();
        let mut room = if shows_values { Room::of(context) } else { Room(0) };
        let (mut changes, mut refused) = (Vec::new(), Vec::new());
        for ((step, refusal), intent) in plan.steps.into_iter().zip(refusals).zip(atomic.intents())
        {
            let Step { change, before, restored, failed } = step;
            refused.extend(refusal.or(failed).map(|error| (intent.key.clone(), error)));
            let [before, after] = [before, restored].map(|version| room.take(&version?));
            let (key, action) = (change.key, change.action);
            changes.push(DeploymentChange { key, action, uuid: None, before, after });
        }
        Ok((changes, refused))
    }

    pub(crate) async fn execute(
        &self,
        context: &Context,
        items: Atomic,
        acks: AckParameters,
    ) -> Result<Deployed, Error> {
        let written = self.write(context, items, acks).await;
        // Whatever has refused the request, the reason may be that it was written before, or at the same time.
        let (prefix, id) = (self.prefix.clone(), self.fields.id.clone());
        let found = read(context, move |view| find(view, &prefix, &id)).await;
        let described = |stored| describe(context, &self.prefix, stored);
        match (written, found) {
            (Ok(acks), Ok(stored)) => Ok(Deployed::Now(described(stored), acks)),
            // It is written, so the error must not say otherwise.
            (Ok(_), Err(error)) => Err(Error::Internal(error.to_string())),
            (Err(_), Ok(stored)) if stored.entry.request_hash == self.hash => {
                let acks = self.acks_of_repetition(context, acks).await;
                let acks = acks.map_err(|error| Error::Internal(error.to_string()))?;
                Ok(Deployed::Before(described(stored), acks))
            }
            (Err(_), Ok(stored)) => {
                Err(Error::Content(format!("another deployment has the id {}", stored.entry.id)))
            }
            (Err(error), Err(_)) => Err(error),
        }
    }

    /// A repeated request waits for the same copies as the first. It is written, so too few nodes cannot refuse it.
    async fn acks_of_repetition(
        &self,
        context: &Context,
        asked: AckParameters,
    ) -> Result<Acks, Error> {
        let (prefix, id) = (self.prefix.clone(), self.fields.id.clone());
        let keys = read(context, move |view| {
            let changes = view.changed_keys(&prefix, &id)?.unwrap_or_default();
            let keys = changes.iter().map(|change| Key::client(&change.key));
            Ok(keys.collect::<Result<Vec<_>, _>>()?)
        })
        .await?;
        Acks::of(context, asked, keys.iter()).await
    }

    async fn write(
        &self,
        context: &Context,
        items: Atomic,
        acks: AckParameters,
    ) -> Result<Acks, Error> {
        let prepared = self.prepare(context, items).await?;
        let intents = &prepared.plan.intents;
        if intents.len() > 1 {
            context.count_items(0, intents.len() - 1)?;
        }
        let acks = Acks::check(context, acks, intents.iter().map(key_of)).await?;
        let records = self.records(context, &prepared)?;
        match Atomic::new(prepared.plan.intents)?.commit(context, &records).await {
            Err(Error::Precondition(_)) => {
                let deployed = context.database().deployments().of(&self.prefix);
                return Err(self.check_turn(&deployed).err().unwrap_or(Error::Contended));
            }
            committed => committed?,
        };
        // The past is read by milliseconds, so later writes must not share that of the deployment.
        let writer = context.database().writer();
        let next = UnixMillis(writer.last_timestamp().millis().0 + 1);
        let _only_a_precaution = writer.advance_clock(Timestamp::at(next)).await;
        Ok(acks)
    }

    async fn prepare(&self, context: &Context, items: Atomic) -> Result<Prepared, Error> {
        let whole = Prefix::Under(self.prefix.clone());
        // At an edge, the prefix may still lack keys that the hub has.
        context.node.check_returned(|awaited| whole.overlaps(awaited))?;
        let deployed = context.database().deployments().of(&self.prefix);
        self.check_turn(&deployed)?;
        check_not_nested(context, &whole)?;
        let source = self.source(context, &deployed, items).await?;
        let restored = match &source {
            Source::Restore(restore) => Some(restore.target.entry.clone()),
            Source::Items(_) | Source::Undo(..) => None,
        };
        let prefix = self.prefix.clone();
        let (plan, list, retention) = read(context, move |view| {
            let list = view.deployments(&prefix)?;
            let like = list.first().map(|newest| newest.entry.content).unwrap_or_default();
            let retention = local::retentions(view.read)?.period(prefix.as_str());
            Ok((Plan::new(view, &prefix, source, like)?, list, retention))
        })
        .await?;
        if plan.intents.is_empty() {
            check_may_manage(context, &self.prefix).await?;
        }
        let commit = self.commit_of(restored.as_ref(), &plan, &list);
        let oldest =
            context.database().safe_time().before(retention.unwrap_or_default().max(LISTED_FOR));
        let outdated = list.into_iter().skip(LISTED).rev().take_while(|stored| stored.at < oldest);
        let outdated = outdated.take(REMOVED_AT_ONCE).map(|stored| stored.entry.id).collect();
        Ok(Prepared { deployed, plan, commit, outdated })
    }

    fn check_turn(&self, deployed: &DeployedPrefix) -> Result<(), Error> {
        let current = deployed.current_id();
        if current == self.fields.previous.as_deref() {
            return Ok(());
        }
        Err(Error::Overtaken(current.map(str::to_owned)))
    }

    async fn source(
        &self,
        context: &Context,
        deployed: &DeployedPrefix,
        items: Atomic,
    ) -> Result<Source, Error> {
        if let Some(id) = self.fields.undo.clone() {
            return Ok(Source::Undo(id, context.database().oldest_revision()));
        }
        let Some(id) = self.fields.restore.clone() else {
            return Ok(Source::Items(items.into_intents()));
        };
        let prefix = self.prefix.clone();
        let target = read(context, move |view| find(view, &prefix, &id)).await?;
        let moment = history::moment(context, target.at, true)?;
        let current = deployed.current.as_ref().map(|it| it.writes.clone()).unwrap_or_default();
        let present = context.node.present();
        Ok(Source::Restore(Box::new(Restore { target, moment, present, current })))
    }

    /// The commit of the content that the prefix has afterwards.
    fn commit_of(
        &self,
        restored: Option<&Entry>,
        plan: &Plan,
        list: &[StoredEntry],
    ) -> Option<String> {
        let listed = |id: Option<&String>| {
            list.iter().map(|stored| &stored.entry).find(|entry| Some(&entry.id) == id)
        };
        let current = self.fields.previous.as_ref();
        let source = match plan.undone.as_ref().map(|undone| &undone.entry) {
            Some(undone) if Some(&undone.id) == current => listed(undone.previous.as_ref()),
            Some(_) => listed(current),
            None => restored,
        };
        self.fields.commit.clone().or_else(|| source?.commit.clone())
    }

    /// The entry is last, so that its timestamp is that of the last write.
    fn records(&self, context: &Context, prepared: &Prepared) -> Result<Vec<Write>, Error> {
        let Prepared { deployed, plan, outdated, .. } = prepared;
        let (names, id) = (DeploymentRecords::of(&self.prefix), &self.fields.id);
        let mut writes = Vec::new();
        for id in outdated.iter().filter(|id| self.fields.undo.as_ref() != Some(id)) {
            let delete = |record| Write { record, command: Command::delete(new_version_id()) };
            writes.extend([names.entry(id)?, names.changes(id)?].map(delete));
        }
        if let Some(undone) = &plan.undone {
            let (record, entry) =
                (names.entry(&undone.entry.id)?, undone.with_state(DeploymentState::Undone));
            writes.push(write_record(context, record, &entry, Condition::Always)?);
        }
        let horizon = context.database().purge_horizon();
        let mut builds_on = plan.content.last_writes.clone();
        builds_on.retain(|_, last| *last > horizon);
        let current = Current { prefix: self.prefix.to_string(), id: Some(id.clone()), builds_on };
        let unchanged = deployed.record.map_or(Condition::Absent, |id| Condition::Is(vec![id]));
        let changes: Vec<_> = plan.steps.iter().map(|step| &step.change).collect();
        writes.extend([
            write_record(context, names.changes(id)?, &changes, Condition::Always)?,
            write_record(context, names.current()?, &current, unchanged)?,
            write_record(
                context,
                names.entry(id)?,
                &self.entry(context, prepared),
                Condition::Absent,
            )?,
        ]);
        Ok(writes)
    }

    fn entry(&self, context: &Context, Prepared { plan, commit, .. }: &Prepared) -> Entry {
        let count =
            |action| plan.steps.iter().filter(|step| step.change.action == action).count() as u64;
        let fields = self.fields.clone();
        Entry {
            id: fields.id,
            request_hash: self.hash.clone(),
            written: None,
            author: context.caller.user(),
            author_name: context.caller.authenticated().map(|user| user.name.to_string()),
            message: fields.message,
            commit: commit.clone(),
            rollout: fields.rollout,
            state: if fields.checking {
                DeploymentState::Checking
            } else {
                DeploymentState::Applied
            },
            previous: fields.previous,
            undoes: fields.undo,
            restores: fields.restore,
            content: plan.content.hash,
            created: count(ChangeAction::Create),
            changed: count(ChangeAction::Change),
            deleted: count(ChangeAction::Delete),
        }
    }
}

/// A deployment that only lacks the checks of its single writes.
struct Prepared {
    deployed: DeployedPrefix,
    plan: Plan,
    commit: Option<String>,
    /// The deployments that leave the list.
    outdated: Vec<String>,
}

fn check_fields(fields: &DeploymentRequest, has_items: bool) -> Result<(), Error> {
    check_id("id", &fields.id)?;
    fields.rollout.iter().try_for_each(|id| check_id("rollout", id))?;
    if fields.message.len() > MAX_MESSAGE_BYTES {
        return Err(Error::TooLarge { what: "message", limit: MAX_MESSAGE_BYTES });
    }
    if fields.commit.as_ref().is_some_and(|commit| commit.len() > MAX_COMMIT_BYTES) {
        return Err(Error::TooLarge { what: "commit", limit: MAX_COMMIT_BYTES });
    }
    let sources = [has_items, fields.undo.is_some(), fields.restore.is_some()];
    if sources.into_iter().filter(|is_given| *is_given).count() > 1 {
        return Err(Error::Content("give only one of `items`, `undo` and `restore`".to_owned()));
    }
    Ok(())
}

/// Each deployment of the outer prefix would delete the keys of the inner one.
fn check_not_nested(context: &Context, prefix: &Prefix) -> Result<(), Error> {
    let prefixes = context.database().deployments().read();
    let mut managed = prefixes.iter().filter(|(_, deployed)| deployed.current.is_some());
    let nested = managed.find(|(other, _)| *other != prefix.as_str() && prefix.overlaps(other));
    nested.map_or(Ok(()), |(other, _)| Err(Error::PrefixManaged(other.clone())))
}
