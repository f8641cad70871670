//! Checks a deployment, and writes it with its records.

use kvs_client::{
    Deployment, DeploymentChange, DeploymentKind, DeploymentRequest, DeploymentWriter, LastStage,
    MAX_NAME_BYTES,
};
use kvs_core::{Key, Prefix, Right, Timestamp, UnixMillis};
use kvs_runtime::database::deployments::DeployedPrefix;
use kvs_storage::local;
use kvs_storage::records::deployments::StoredEntry;

use super::holds;
use super::plan::{Known, Plan, Source, Step};
use super::records::Prepared;
use super::reversals::{Inquiry, Reversals};
use super::schemas::SchemaChanges;
use super::{Shown, ShownValues, check_id, check_may_manage, checked_prefix, describe, find, read};
use crate::operations::acks::{AckParameters, Acks};
use crate::operations::write::{self, Atomic, key_of};
use crate::operations::{Context, Error, history};

const MAX_MESSAGE_BYTES: usize = 1_000;
/// Enough for the namespace and the name of an object of Kubernetes.
const MAX_WRITER_BYTES: usize = 400;
const MAX_NEEDS_BYTES: usize = 1 << 20;
/// After so many rollbacks in a row, quotas apply to the next. A job that alternates between two would fill the disk.
const FREE_ROLLBACKS: usize = 10;

/// A well-formed request of a caller with the scopes for its prefix.
pub(crate) struct Request {
    pub(super) prefix: Key,
    pub(super) fields: DeploymentRequest,
    pub(super) kind: DeploymentKind,
    pub(super) hash: String,
}

/// The result of a deployment.
pub(crate) enum Deployed {
    Now(Deployment, Acks),
    /// By an earlier request with the same content.
    Before(Deployment, Acks),
}

/// What a deployment would do.
pub(crate) struct Preview {
    pub(crate) changes: Vec<DeploymentChange>,
    pub(crate) refused: Vec<(String, Error)>,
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
        check_fields(&fields)?;
        let kind = kind_of(&fields, !items.intents().is_empty())?;
        let whole = Prefix::Under(prefix.clone());
        let is_outside = |key: &Key| *key != prefix && !whole.covers(key);
        let mut keys = items.intents().iter().map(key_of).enumerate();
        if let Some((index, key)) = keys.find(|(_, key)| is_outside(key)) {
            let outside = Error::Content(format!("the key is not at or below {prefix}"));
            return Err(outside.of_item(index, key.as_str()));
        }
        Ok(Self { prefix, fields, kind, hash: blake3::hash(body).to_hex().to_string() })
    }

    pub(crate) async fn preview(
        &self,
        context: &Context,
        items: Atomic,
        acks: AckParameters,
    ) -> Result<Preview, Error> {
        let Prepared { plan, schemas, list, reversals, .. } = self.prepare(context, items).await?;

        Acks::check(context, acks, plan.intents.iter().map(key_of)).await?;
        let atomic =
            Atomic::new(plan.intents)?.of_deployment(schemas.new, self.passes_quotas(&list));
        let refusals =
            write::dry_run(context, atomic.intents(), &atomic.together(context).await?).await?;
        let mut shown = if self.is_revert() { ShownValues::of(context) } else { ShownValues(0) };
        let mut refused = holds::refusals(&self.prefix, &reversals.report);
        let mut changes = Vec::new();
        for ((step, refusal), intent) in plan.steps.into_iter().zip(refusals).zip(atomic.intents())
        {
            let Step { change, before, restored, failed } = step;
            refused.extend(refusal.or(failed).map(|error| (intent.key.to_string(), error)));
            let [before, after] = [before, restored].map(|version| shown.take(&version?));
            let (key, action) = (change.key, change.action);
            changes.push(DeploymentChange { key, action, uuid: None, before, after });
        }
        Ok(Preview { changes, refused })
    }

    pub(crate) async fn execute(
        &self,
        context: &Context,
        items: Atomic,
        acks: AckParameters,
    ) -> Result<Deployed, Error> {
        let written = match self.prepare(context, items).await {
            Ok(prepared) => {
                match holds::refusals(&self.prefix, &prepared.reversals.report).into_iter().next() {
                    Some((_, held)) => return Err(held),
                    None => self.write(context, prepared, acks).await,
                }
            }
            Err(error) => Err(error),
        };
        // Whatever has refused the request, the reason may be that it was written before, or at the same time.
        let found = Shown::read(context, &self.prefix, &self.fields.id).await;
        let described = |shown| describe(context, &self.prefix, shown);
        match (written, found) {
            (Ok(acks), Ok(shown)) => Ok(Deployed::Now(described(shown), acks)),
            // It is written, so the error must not say otherwise.
            (Ok(_), Err(error)) => Err(Error::Internal(error.to_string())),
            (Err(_), Ok(shown)) if shown.stored.entry.request_hash == self.hash => {
                let acks = self.acks_of_repetition(context, acks).await;
                let acks = acks.map_err(|error| Error::Internal(error.to_string()))?;
                Ok(Deployed::Before(described(shown), acks))
            }
            (Err(_), Ok(_)) => {
                Err(Error::Content(format!("another deployment has the id {}", self.fields.id)))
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
        prepared: Prepared<'_>,
        acks: AckParameters,
    ) -> Result<Acks, Error> {
        let intents = &prepared.plan.intents;
        if intents.len() > 1 {
            context.count_items(0, intents.len() - 1)?;
        }
        let acks = Acks::check(context, acks, intents.iter().map(key_of)).await?;
        let records = prepared.records(context)?;
        if !prepared.schemas.new.is_empty() {
            context.session.note_rules();
        }
        let atomic = Atomic::new(prepared.plan.intents)?
            .of_deployment(prepared.schemas.new, self.passes_quotas(&prepared.list));
        match atomic.commit(context, &records).await {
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

    async fn prepare(&self, context: &Context, items: Atomic) -> Result<Prepared<'_>, Error> {
        let whole = Prefix::Under(self.prefix.clone());
        // At an edge, the prefix may still lack keys that the hub has.
        context.node.check_returned(|awaited| whole.overlaps(awaited))?;
        let deployed = context.database().deployments().of(&self.prefix);
        self.check_turn(&deployed)?;
        check_not_nested(context, &whole)?;
        let source = self.source(context, items).await?;
        let (prefix, current, present) =
            (self.prefix.clone(), deployed.current.clone(), context.node.present());
        let inquiry = Inquiry::of(context, self);
        let (plan, reversals, list, retention) = read(context, move |view| {
            let list = view.deployments(&prefix)?;
            let retention = local::retentions(view.read)?.period(prefix.as_str());
            let plan = Plan::new(view, &prefix, source, &Known { list: &list, current, present })?;
            let reversals = Reversals::read(view, &inquiry, &plan.intents, &list)?;
            Ok((plan, reversals, list, retention))
        })
        .await?;
        if plan.intents.is_empty() {
            check_may_manage(context, &self.prefix).await?;
        }
        let schemas = match &plan.undone {
            Some(undone) => SchemaChanges::undoing(context, &self.prefix, undone).await?,
            None => SchemaChanges::setting(context, &self.prefix, &self.fields.schemas).await?,
        };
        Ok(Prepared { request: self, deployed, plan, schemas, reversals, list, retention })
    }

    const fn is_revert(&self) -> bool {
        self.fields.undo.is_some() || self.fields.restore.is_some()
    }

    /// `earlier` has the deployments of the prefix, newest first.
    fn passes_quotas(&self, earlier: &[StoredEntry]) -> bool {
        let in_a_row = earlier.iter().take_while(|stored| stored.entry.restores.is_some()).count();
        self.fields.undo.is_some() || self.fields.restore.is_some() && in_a_row < FREE_ROLLBACKS
    }

    fn check_turn(&self, deployed: &DeployedPrefix) -> Result<(), Error> {
        let current = deployed.current_id();
        if current == self.fields.previous.as_deref() {
            return Ok(());
        }
        Err(Error::Overtaken(current.map(str::to_owned)))
    }

    async fn source(&self, context: &Context, items: Atomic) -> Result<Source, Error> {
        if let Some(id) = self.fields.undo.clone() {
            return Ok(Source::Undo(id, context.database().oldest_revision()));
        }
        let Some(id) = self.fields.restore.clone() else {
            let is_whole = self.fields.kind == Some(DeploymentKind::Apply);
            return Ok(Source::Items { intents: items.into_intents(), is_whole });
        };
        let prefix = self.prefix.clone();
        let target = read(context, move |view| find(view, &prefix, &id)).await?;
        let moment = history::moment(context, target.at, true)?;
        Ok(Source::Restore(Box::new(target), moment))
    }
}

fn check_fields(fields: &DeploymentRequest) -> Result<(), Error> {
    check_id("id", &fields.id)?;
    fields.rollout.iter().try_for_each(|id| check_id("rollout", id))?;
    if fields.message.len() > MAX_MESSAGE_BYTES {
        return Err(Error::TooLarge { what: "message", limit: MAX_MESSAGE_BYTES });
    }
    for (what, name) in [("commit", &fields.commit), ("stage", &fields.stage)] {
        if name.as_ref().is_some_and(|name| name.len() > MAX_NAME_BYTES) {
            return Err(Error::TooLarge { what, limit: MAX_NAME_BYTES });
        }
    }
    if let Some(DeploymentWriter { kind, name }) = &fields.writer {
        let name = name.as_deref().unwrap_or_default();
        for (what, text, limit) in [
            ("kind of the writer", kind.as_str(), MAX_NAME_BYTES),
            ("name of the writer", name, MAX_WRITER_BYTES),
        ] {
            if text.len() > limit {
                return Err(Error::TooLarge { what, limit });
            }
        }
    }
    if fields.hold && fields.undo.is_none() && fields.restore.is_none() {
        return Err(Error::Content("`hold` needs `undo` or `restore`".to_owned()));
    }
    if serde_json::to_vec(&fields.instances).is_ok_and(|json| json.len() > MAX_NEEDS_BYTES) {
        return Err(Error::TooLarge { what: "field `instances`", limit: MAX_NEEDS_BYTES });
    }
    if let Some(LastStage { prefix, replaces }) = &fields.last_stage {
        Key::client(prefix)?;
        replaces.iter().try_for_each(|id| check_id("replaces", id))?;
    }
    Ok(())
}

fn kind_of(fields: &DeploymentRequest, has_items: bool) -> Result<DeploymentKind, Error> {
    use DeploymentKind::{Announcement, Apply, Barrier, Commit, Rollback, Undo};
    let has_changes = has_items || !fields.schemas.is_empty();
    let sources = [has_changes, fields.undo.is_some(), fields.restore.is_some()];
    if sources.into_iter().filter(|is_given| *is_given).count() > 1 {
        return Err(Error::Content(
            "give only one of `items`, `undo` and `restore`; `schemas` count as items".to_owned(),
        ));
    }
    let implied =
        DeploymentKind::implied(&fields.message, fields.undo.as_deref(), fields.restore.as_deref());
    let kind = fields.kind.unwrap_or(if has_changes { Apply } else { implied });
    let fits = match kind {
        _ if matches!(implied, Undo | Rollback) => kind == implied,
        Undo | Rollback => false,
        Apply => true,
        Announcement | Barrier => !has_changes,
        Commit => !has_changes && fields.previous.is_some(),
    };
    fits.then_some(kind)
        .ok_or_else(|| Error::Content("`kind` does not fit the other fields".to_owned()))
}

/// Each deployment of the outer prefix would delete the keys of the inner one.
fn check_not_nested(context: &Context, prefix: &Prefix) -> Result<(), Error> {
    let prefixes = context.database().deployments().read();
    let mut managed = prefixes.iter().filter(|(_, deployed)| deployed.current.is_some());
    let nested = managed.find(|(other, _)| *other != prefix.as_str() && prefix.overlaps(other));
    nested.map_or(Ok(()), |(other, _)| Err(Error::PrefixManaged(other.clone())))
}
