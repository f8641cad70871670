//! Deployments: atomic writes below a prefix, together with [records](kvs_storage::records::deployments) of them.
//!
//! [`deploy`] checks a request. [`plan`] turns it into changes of keys, with [`revert`] for an undo or a restore, and
//! [`schemas`] into changes of schemas. [`records`] describes both. [`list`] reads the records, [`state`] changes them, and
//! [`delivery`] reports who has confirmed a deployment. [`reversals`] finds the values that a rollback takes out, and [`holds`]
//! keeps them out.

pub(crate) mod delivery;
pub(crate) mod deploy;
mod edges;
pub(crate) mod holds;
pub(crate) mod list;
mod plan;
mod records;
mod reversals;
mod revert;
mod schemas;
pub(crate) mod state;
mod withheld;

use kvs_client::{Deployment, DeploymentIntent, Stored, Value as ClientValue};
use kvs_core::{
    Body, Command, Condition, ContentType, Expiry, Key, Prefix, RecordId, Right, UserId, Version,
};
use kvs_storage::records::View;
use kvs_storage::records::deployments::StoredEntry;
use kvs_storage::writer::Write;
use serde::Serialize;

use super::key_access::{self, WriteNeeds};
use super::values::{self, new_version_id};
use super::{Context, Error, history, scopes};

const MAX_ID_BYTES: usize = 64;

/// The prefix of a deployment, on which the caller has the scopes for these rights.
fn checked_prefix(context: &Context, prefix: Prefix, rights: &[Right]) -> Result<Key, Error> {
    let Prefix::Under(key) = prefix else {
        return Err(Error::Content("a deployment needs a prefix, and cannot have the root".into()));
    };
    scopes::check_rights_on(&context.caller, rights, &key)?;
    Ok(key)
}

fn check_id(field: &str, id: &str) -> Result<(), Error> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
    if (1..=MAX_ID_BYTES).contains(&id.len()) && id.bytes().all(is_allowed) {
        return Ok(());
    }
    Err(Error::Content(format!(
        "{field} must have 1 to {MAX_ID_BYTES} letters, digits and hyphens"
    )))
}

/// Checks a change of records alone, for which no key asks the modes. The caller must be able to create a key there.
async fn check_may_manage(context: &Context, prefix: &Key) -> Result<(), Error> {
    let needs = WriteNeeds { read: false, ttl: None, restored: None };
    // The mode of the prefix decides about new keys below it, but not about the prefix itself.
    let below = Key::client(&format!("{prefix}/{}", new_version_id()));
    key_access::check_put(context, below.as_ref().unwrap_or(prefix), needs).await.map(drop)
}

/// Finds a deployment. Those of a prefix that modes hide from the caller look absent.
fn find(view: &View<'_>, prefix: &Key, id: &str) -> Result<StoredEntry, Error> {
    check_id("the id of a deployment", id)?;
    let found = if view.may_read_metadata(prefix)? { view.deployment(prefix, id)? } else { None };
    found.ok_or_else(|| Error::NoDeployment(Some(id.to_owned())))
}

/// Runs a read that can be refused.
async fn read<T: Send + 'static>(
    context: &Context,
    read: impl FnOnce(&View<'_>) -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    context.view(move |view| Ok(read(view))).await?
}

fn write_record(
    context: &Context,
    record: RecordId,
    content: &impl Serialize,
    condition: Condition,
) -> Result<Write, Error> {
    let json = serde_json::to_vec(content).map_err(|error| Error::Internal(error.to_string()))?;
    let value = values::compressed(context.database().settings(), ContentType::JSON, json.into());
    let (body, uuid) = (Body::Value(value), new_version_id());
    let command = Command::Put { body, expiry: Expiry::Never, condition, uuid, author: None };
    Ok(Write { record, command })
}

fn delete_record(record: RecordId) -> Write {
    Write { record, command: Command::delete(new_version_id()) }
}

/// An entry with the rest of what clients see of a deployment.
struct Shown {
    stored: StoredEntry,
    is_held: bool,
}

impl Shown {
    fn of(view: &View<'_>, prefix: &Key, stored: StoredEntry) -> Result<Self, Error> {
        Ok(Self { is_held: view.is_held(prefix, &stored.entry.id)?, stored })
    }

    async fn read(context: &Context, prefix: &Key, id: &str) -> Result<Self, Error> {
        let (prefix, id) = (prefix.clone(), id.to_owned());
        read(context, move |view| Self::of(view, &prefix, find(view, &prefix, &id)?)).await
    }
}

fn describe(context: &Context, prefix: &Key, shown: Shown) -> Deployment {
    let Shown { stored: StoredEntry { entry, node, at, intent, check, .. }, is_held } = shown;
    let prefixes = context.database().deployments().read();
    let current = prefixes.get(prefix.as_str()).and_then(|deployed| deployed.current_id());
    Deployment {
        current: current == Some(&entry.id),
        id: entry.id,
        prefix: prefix.to_string(),
        timestamp: at.0,
        node: node.uuid(),
        author: entry.author.map(UserId::uuid),
        author_name: entry.author_name.filter(|_| history::may_see_names(&context.caller)),
        message: entry.message,
        commit: entry.commit,
        rollout: entry.rollout,
        state: entry.state,
        previous: entry.previous,
        undoes: entry.undoes,
        restores: entry.restores,
        hash: entry.content.to_string(),
        created: entry.created,
        changed: entry.changed,
        deleted: entry.deleted,
        intent: Some(DeploymentIntent {
            kind: intent.kind,
            origin: intent.origin,
            check,
            schemas: intent.schemas,
            stage: intent.stage,
            last_stage: intent.last_stage,
            writer: intent.writer,
            reverses: intent.reverses,
        }),
        held: is_held,
    }
}

/// The bytes of values that still fit into a response.
struct ShownValues(usize);

impl ShownValues {
    fn of(context: &Context) -> Self {
        // Base64 takes a third more, and the keys need room too.
        Self(context.database().settings().limits.answer_size.as_len() / 2)
    }

    /// The value as the API shows it, if it fits.
    fn take(&mut self, version: &Version) -> Option<Stored> {
        let Body::Value(value) = &version.body else { return None };
        self.0 = self.0.checked_sub(value.len())?;
        let bytes = value.bytes().ok()?;
        let value = if value.content_type == ContentType::JSON {
            ClientValue::Json(serde_json::from_slice(&bytes).ok()?)
        } else {
            ClientValue::bytes(value.content_type.as_str(), bytes)
        };
        Some(Stored { uuid: version.uuid.uuid(), timestamp: version.timestamp.millis().0, value })
    }
}
