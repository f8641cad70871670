//! Turns the copies of the mirror into writes. As for versions of other nodes, the schemas and limits of the edge do not
//! apply: a copy must equal its original.

use kvs_core::{
    Command, ContentType, Key, Privacy, RecordId, Timestamp, Value, Version, VersionId,
};
use kvs_edge::message::Entry;
use kvs_edge::mirror::{Fault, Host as _, Incoming, Notice, State};
use kvs_edge::readers::Readers;
use kvs_storage::records::{mirrored, withdrawal};
use kvs_storage::writer::Write;
use kvs_system::format::shell_word;

use super::{Lockout, MirrorHost, failed};
use crate::node::edge::conflicts;

/// A key at the edge that is about to be replaced.
struct Replaced {
    key: Key,
    newest: Option<Version>,
    entry: Entry,
}

impl MirrorHost {
    pub(super) async fn prepare(
        &mut self,
        state: &State,
        copy: Incoming,
    ) -> Result<Vec<Write>, Fault> {
        match copy {
            Incoming::Losing(hub, since) => self.list_loss_of_hub(hub, since).await,
            Incoming::Pulled(entry) => self.pull(state, entry).await,
            Incoming::Returned(entry, version) => self.take_back(entry, version, false).await,
            Incoming::Winning(entry, version) => self.take_back(entry, version, true).await,
            Incoming::Evicted(key, version) => {
                self.take_back(Entry { key, ..Entry::default() }, version, false).await
            }
        }
    }

    async fn pull(&mut self, state: &State, mut entry: Entry) -> Result<Vec<Write>, Fault> {
        let old = self.replaced(&entry).await?;
        let is_given_up = state.may_give_up_for(&entry)
            && old.newest.is_some()
            && old.entry.content != entry.content;
        // A withdrawal would hide the conflict from everybody, and the hub does not know a key that it has lost either.
        let may_be_listed = is_given_up
            || old.entry.content.is_none()
                && (state.has_lost_values(self.now()) || self.notices.contains(&Notice::GaveUp));
        let mut writes = Vec::new();
        if may_be_listed && entry.is_hidden {
            entry.readers = Some(Readers::Only(Privacy::ADMINISTRATORS));
        } else if !may_be_listed && old.newest.is_some() && self.recheck.hides(&entry) {
            // The mark comes first, since no comparison finds the key once it is deleted.
            writes.push(withdrawal(&old.key).map_err(failed)?);
        }
        let Some((command, uuid)) = self.command(&old, &entry).await? else { return Ok(writes) };
        if is_given_up {
            writes.extend(list_own_loss(&old, &entry, uuid)?);
            self.notices.insert(Notice::GaveUp);
        }
        writes.push(Write { record: RecordId::value(old.key), command });
        Ok(writes)
    }

    /// Writes a key unless it has another version than the `expected` one by then.
    async fn take_back(
        &mut self,
        mut entry: Entry,
        expected: Option<VersionId>,
        is_conflict: bool,
    ) -> Result<Vec<Write>, Fault> {
        let old = self.replaced(&entry).await?;
        // The edge owns the key. The hub's copy only tells a device that has lost its modes to keep it private.
        let head = old.newest.as_ref().map(Version::head);
        let is_open = self.node.privacy(&old.key, head).await.map_err(failed)?.is_none();
        entry.readers = entry.readers.filter(|readers| is_open && *readers != Readers::All);
        let Some((command, uuid)) = self.command(&old, &entry).await? else {
            return Ok(Vec::new());
        };
        let is_listed = is_conflict && old.newest.as_ref().map(|newest| newest.uuid) == expected;
        let conflict = if is_listed { list_own_loss(&old, &entry, uuid)? } else { None };
        let command = Command::Return(expected, Box::new(command));
        Ok(conflict
            .into_iter()
            .chain([Write { record: RecordId::value(old.key), command }])
            .collect())
    }

    async fn replaced(&self, entry: &Entry) -> Result<Replaced, Fault> {
        let key = Key::client(&entry.key).map_err(failed)?;
        let newest = self.newest(&key).await?;
        let entry = mirrored::entry(&key, newest.as_ref(), self.passed_time()).map_err(failed)?;
        Ok(Replaced { key, newest, entry })
    }

    /// The command that writes an entry, with the id of its version. `None` if the key equals the entry already.
    async fn command(
        &mut self,
        old: &Replaced,
        entry: &Entry,
    ) -> Result<Option<(Command, VersionId)>, Fault> {
        let settings = self.node.database.settings();
        let command = mirrored::command(&old.entry, entry, self.passed_time(), |kind, bytes| {
            let kind = ContentType::parse(kind).map_err(failed)?;
            Ok::<_, Fault>(if settings.compression_enabled {
                Value::compressed(kind, bytes, settings.compression_level)
            } else {
                Value::plain(kind, bytes)
            })
        })?;
        let Some(command @ (Command::Put { uuid, .. } | Command::Delete { uuid, .. })) = command
        else {
            return Ok(None);
        };
        let Some(readers) = entry.readers_to_set(&old.entry) else {
            return Ok(Some((command, uuid)));
        };
        if Lockout::concerns(&self.node) {
            self.lockout.note_write(entry);
        } else if self.may_lock_out(old, entry).await? {
            self.notices.insert(Notice::PrivateAtEdge(group_as_word(entry)));
        }
        Ok(Some((Command::OwnedBy(readers.owner(), Box::new(command)), uuid)))
    }

    /// Whether a private entry closes a value that was open, or is for a group that the edge does not have.
    async fn may_lock_out(&self, old: &Replaced, entry: &Entry) -> Result<bool, Fault> {
        let database = &self.node.database;
        let is_new = entry.content.is_some() && entry.readers != old.entry.readers;
        let is_enforced =
            database.settings().auth_enabled && !database.settings().share_private_copies;
        let Some(privacy) = entry.privacy().filter(|_| is_new && is_enforced) else {
            return Ok(false);
        };
        let acl = database.acl_context(&old.key, None).await.map_err(failed)?;
        Ok(acl.to_read(&old.key).is_bound_by(privacy)
            && (old.entry.content.is_some() || self.node.group_name(privacy.group).is_none()))
    }

    async fn list_loss_of_hub(&self, hub: Entry, since: Timestamp) -> Result<Vec<Write>, Fault> {
        let key = Key::client(&hub.key).map_err(failed)?;
        let Some(local) = self.newest(&key).await? else { return Ok(Vec::new()) };
        let mut lost = conflicts::as_version(&hub, &local)?;
        // Whatever the hub's clock shows, the loser belongs into the history, and an erasure covers it.
        lost.timestamp = lost.timestamp.min(local.timestamp.before());
        // A device that has lost its modes must not show a private value among its conflicts.
        if self.node.privacy(&key, Some(local.head())).await.map_err(failed)?.is_none() {
            lost.owner = hub.privacy().map(Privacy::to_owner).or(lost.owner);
        }
        let record = conflicts::record(key.clone(), lost, &local)?;
        let (newest, start) = (local.head(), self.run.after);
        let was_seen =
            self.view(move |view| conflicts::was_seen(view, &key, newest, &hub, since, start));
        Ok(if was_seen.await? { Vec::new() } else { vec![record] })
    }
}

/// `uuid` is the id that the hub's version gets here.
fn list_own_loss(old: &Replaced, hub: &Entry, uuid: VersionId) -> Result<Option<Write>, Fault> {
    let Some(lost) = &old.newest else { return Ok(None) };
    let winner = Version { uuid, ..conflicts::as_version(hub, lost)? };
    conflicts::record(old.key.clone(), lost.clone(), &winner).map(Some)
}

pub(super) fn group_as_word(entry: &Entry) -> Option<String> {
    entry.group.as_deref().map(shell_word)
}
