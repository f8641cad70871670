//! The one path by which requests change values: single writes, batches, Consul's API, copies, rollbacks, and the pushes
//! of edges.
//!
//! A caller describes what it wants as an [`Intent`]. [`prepare`] checks permissions, schemas and quotas, and returns a
//! [`Checked`] write, which nothing else can construct; a dry run ends there. [`submit`] hands such writes to the writer.
//! [`commit`] and [`commit_all`] do both, and repeat that if a key has changed in between. [`repeat`] does the same for
//! writes that depend on more than an intent, such as metadata. [`Atomic`] commits all of its intents or none.

mod atomic;
mod commit;
mod patch;
mod prepare;
mod quota;

use bytes::Bytes;
use kvs_core::{Body, Condition, Expiry, Key, Right, UserId, VersionId, consul};
use kvs_runtime::node::Node;

pub(crate) use self::atomic::Atomic;
pub(crate) use self::commit::{commit, commit_all, submit, submit_after};
pub(super) use self::commit::{is_written, repeat};
pub(crate) use self::prepare::{ALONE, Checked, Together, prepare};
use super::values::new_version_id;
use super::{Context, Error, scopes};

/// What a caller wants to do with the value of a key.
pub(crate) struct Intent {
    pub(crate) key: Key,
    pub(crate) change: Change,
    pub(crate) condition: Condition,
    /// The id of the new version, which also has its flags for clients of Consul.
    pub(crate) id: VersionId,
    pub(crate) purpose: Purpose,
}

pub(crate) enum Change {
    /// Without an expiry, the default of the key applies.
    Put(Body, Option<Expiry>),
    /// Applies a merge patch. The value keeps its expiry.
    Patch(Bytes),
    /// Fails if the key has no value.
    Delete,
    /// Writes a tombstone even if the key has no value, since one may be on its way to this node.
    Tombstone,
}

/// Decides which permissions a write needs, and who owns the key afterwards.
#[derive(Clone, Copy)]
pub(crate) enum Purpose {
    Plain,
    /// The value is a revision that had this owner.
    Restore(Option<UserId>),
    /// If the key is new, it gets this owner instead of the caller.
    Copy(Option<UserId>),
    /// The key returns from its `present` owner to the `earlier` one.
    Rollback {
        present: Option<UserId>,
        earlier: Option<UserId>,
    },
    /// The edge with this user pushes a key that it owns. Its invitation replaces scopes and modes.
    Push(UserId),
}

impl Intent {
    pub(crate) fn new(key: Key, change: Change, condition: Condition) -> Self {
        Self { key, change, condition, id: new_version_id(), purpose: Purpose::Plain }
    }

    pub(crate) fn with_flags(self, flags: u64) -> Self {
        Self { id: consul::with_flags(self.id, flags), ..self }
    }

    pub(crate) fn with_purpose(self, purpose: Purpose) -> Self {
        Self { purpose, ..self }
    }

    /// The bytes of its key and value.
    pub(crate) fn size(&self) -> usize {
        let value = match &self.change {
            Change::Put(Body::Value(value), _) => value.len(),
            Change::Patch(patch) => patch.len(),
            Change::Put(..) | Change::Delete | Change::Tombstone => 0,
        };
        self.key.as_str().len() + value
    }
}

/// Checks whether the node accepts client writes now.
pub(crate) fn check_writable(node: &Node) -> Result<(), Error> {
    if let Some(departure) = node.database().admin().departure() {
        return Err(Error::Departing(departure));
    }
    if node.database().is_read_only() {
        return Err(Error::ReadOnly);
    }
    if let Some(fault) = node.database().disk().withdrawal() {
        return Err(Error::NotReady(fault.reason()));
    }
    // Before the node has the data of its cluster, a write could overwrite newer data that the node has not received
    // yet.
    if node.is_empty() {
        return Err(Error::Syncing);
    }
    Ok(node.check_writable()?)
}

/// Finds out which of the writes would be refused. A caller that may write nowhere is refused as a whole, so that it can
/// tell that from the refusal of a change.
pub(crate) async fn dry_run(
    context: &Context,
    intents: &[Intent],
    together: &Together,
) -> Result<Vec<Option<Error>>, Error> {
    context.session.write_nothing();
    scopes::check_rights(&context.caller, &[Right::Write])?;
    read_ahead(context, intents).await;
    let mut refusals = Vec::with_capacity(intents.len());
    // They keep their room in the quotas, which the later ones cannot have too.
    let mut accepted = Vec::new();
    for intent in intents {
        let refusal = prepare::prepare_with(context, intent, together)
            .await
            .map(|write| accepted.push(write))
            .err();
        refusals.push(refusal.map(|error| context.record_denial(error, Some(&intent.key))));
    }
    Ok(refusals)
}

/// Reads the keys of many writes together, if their permissions depend on them. Otherwise only the writer reads them. A node
/// that refuses writes must not wait for its disk, which may hang.
async fn read_ahead(context: &Context, intents: &[Intent]) {
    if !context.caller.is_unrestricted() && check_writable(&context.node).is_ok() {
        context.database().read_ahead(intents.iter().map(key_of)).await;
    }
}

pub(crate) const fn key_of(intent: &Intent) -> &Key {
    &intent.key
}

/// Checks that no fault of the disk makes another node the better choice.
pub(crate) fn check_disk(node: &Node) -> Result<(), Error> {
    node.disabling_fault().map_or(Ok(()), |fault| Err(Error::NotReady(fault.reason())))
}
