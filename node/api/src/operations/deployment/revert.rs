//! The changes that undo a deployment, or restore its content. Both take their values from the history of the keys.

use std::collections::HashSet;

use kvs_client::{ChangeAction, DeploymentState, MAX_ATOMIC_BYTES, MAX_ATOMIC_KEYS};
use kvs_core::{
    Body, Condition, Expiry, Key, Kind, Prefix, RecordId, UnixMillis, Version, VersionId, consul,
};
use kvs_storage::records::deployments::{ChangedKey, StoredEntry};
use kvs_storage::records::{Moment, RecordPosition, Source, View};
use kvs_storage::store::StoreError;

use super::plan::Wanted;
use crate::operations::Error;
use crate::operations::write::{Atomic, Change, Intent, Purpose};

/// The most keys that an error names.
const NAMED_KEYS: usize = 10;

/// A version of a key that was current at a time, if this node has it and the caller may read it.
pub(super) fn version(
    view: &View<'_>,
    key: &Key,
    (id, at): (VersionId, UnixMillis),
    oldest: UnixMillis,
) -> Result<Option<Version>, StoreError> {
    if let Some(revision) = view.revision(key, id, oldest)? {
        return Ok(Some(revision.version));
    }
    // A key whose tombstone was purged has no history, but a past.
    let past = view.past(&RecordId::value(key.clone()), Moment { at, oldest })?;
    Ok(past.ok().flatten().filter(|version| version.uuid == id))
}

/// The inverse of each change of a deployment, on the condition that its key still has what that has written.
pub(super) fn inverse(
    view: &View<'_>,
    prefix: &Key,
    undone: &StoredEntry,
    oldest: UnixMillis,
) -> Result<Vec<Wanted>, Error> {
    let id = &undone.entry.id;
    if undone.entry.state == DeploymentState::Undone {
        return Err(Error::Content(format!("deployment {id} is undone already")));
    }
    let changes = view.changed_keys(prefix, id)?.ok_or_else(|| {
        Error::PastUnknown(format!("this node has not received all of deployment {id} yet"))
    })?;
    let (mut wanted, mut size) = (Vec::new(), Size::default());
    for change in changes {
        let key = Key::client(&change.key)?;
        let condition = unchanged(view, &key, &change, (undone.at, oldest))?;
        let lacks = || {
            Error::PastUnknown(format!(
                "this node no longer has the value of {key} from before {id}"
            ))
        };
        let before =
            change.before.map(|before| version(view, &key, before, oldest)?.ok_or_else(lacks));
        let before = before.transpose()?;
        size.add(before.as_ref())?;
        wanted.push(return_to(key, before, condition));
    }
    Ok(wanted)
}

/// The condition that a key has what a change has written. After the undo of a later deployment, it has that in
/// another version.
fn unchanged(
    view: &View<'_>,
    key: &Key,
    change: &ChangedKey,
    (at, oldest): (UnixMillis, UnixMillis),
) -> Result<Condition, StoreError> {
    if change.action == ChangeAction::Delete {
        return Ok(Condition::Absent);
    }
    let mut allowed = vec![change.after];
    if let Ok(current) = view.current(key)?
        && current.uuid != change.after
        && let Some(written) = version(view, key, (change.after, at), oldest)?
        && has_same_value(&current, &written)
    {
        allowed.push(current.uuid);
    }
    Ok(Condition::Is(allowed))
}

/// The changes that make a prefix what it was at a time, and some of the keys whose past is not known.
pub(super) fn differences(
    view: &View<'_>,
    prefix: &Key,
    moment: Moment,
) -> Result<(Vec<Wanted>, Vec<Key>), Error> {
    let (prefix, source) = (Prefix::Under(prefix.clone()), Source::History(moment));
    let (mut wanted, mut unknown, mut size) = (Vec::new(), Vec::new(), Size::default());
    let mut next = Some(RecordPosition::first(Kind::Value));
    while let Some(from) = next {
        let page = view.differences(&prefix, &source, &from, MAX_ATOMIC_KEYS, MAX_ATOMIC_BYTES)?;
        next = page.next;
        for found in page.items {
            let current = found.current.filter(|current| current.absence(view.now).is_none());
            if found.past.is_err() && unknown.len() <= NAMED_KEYS {
                unknown.push(found.record.key.clone());
            }
            match (current, found.past.or_else(|_| likely_past(view, &found.record, moment))?) {
                (None, None) => {}
                (Some(current), Some(past))
                    if has_same_value(&current, &past)
                        && current.expires_at.is_some() == past.expires_at.is_some() => {}
                (_, past) => {
                    size.add(past.as_ref())?;
                    wanted.push(return_to(found.record.key, past, Condition::Always));
                }
            }
        }
    }
    Ok((wanted, unknown))
}

/// A node that has missed versions cannot tell whether one of them is from before that time. Usually none is, and the hash
/// of the deployment then proves it.
fn likely_past(
    view: &View<'_>,
    record: &RecordId,
    Moment { at, oldest }: Moment,
) -> Result<Option<Version>, StoreError> {
    let Some(id) = view.last_version_id(record, at)? else { return Ok(None) };
    Ok(version(view, &record.key, (id, at), oldest)?.filter(|past| past.absence(at).is_none()))
}

/// Adds a write of each key that needs no change. The missing half of a batch would otherwise replace it later.
pub(super) fn add_unchanged(
    view: &View<'_>,
    prefix: &Key,
    wanted: &mut Vec<Wanted>,
) -> Result<(), Error> {
    let too_large = |_| {
        Error::PastUnknown(format!(
            "this node may have only a part of the latest changes of {prefix}, which is too large to be written \
             again as a whole; use another node, or try again once this one has caught up"
        ))
    };
    let mut size = Size::default();
    wanted.iter().try_for_each(|change| size.add(change.restored.as_ref()))?;
    let changed: HashSet<Key> = wanted.iter().map(|change| change.intent.key.clone()).collect();
    let keys = view.keys_of_content(prefix, MAX_ATOMIC_KEYS + 1)?;
    for key in keys.into_iter().filter(|key| !changed.contains(key)) {
        let current = view.current(&key)?.ok();
        size.add(current.as_ref()).map_err(too_large)?;
        wanted.push(return_to(key, current, Condition::Always));
    }
    Ok(())
}

/// Why the history does not lead to the hash of a deployment.
pub(super) fn unknown_content(id: &str, unknown: &[Key]) -> Error {
    let named: Vec<&str> = unknown.iter().take(NAMED_KEYS).map(Key::as_str).collect();
    let more = if unknown.len() > NAMED_KEYS { " and others" } else { "" };
    let reason = if named.is_empty() {
        "its history has other keys or values for that time, because deleted keys were purged or other writes \
         were concurrent"
            .to_owned()
    } else {
        format!("it no longer knows what {}{more} had then", named.join(", "))
    };
    Error::PastUnknown(format!(
        "this node cannot restore the content of deployment {id}: {reason}; try another node, or apply the files of that deployment instead"
    ))
}

fn return_to(key: Key, earlier: Option<Version>, condition: Condition) -> Wanted {
    let Some(version) = earlier else {
        return Wanted { intent: Intent::new(key, Change::Delete, condition), restored: None };
    };
    // The content is to be whole again, so a value that has expired since gets its lifetime anew.
    let lifetime = version.expires_at.map(|end| end.since(version.timestamp.millis()));
    let expiry = lifetime.map_or(Expiry::Never, Expiry::After);
    let intent = Intent::new(key, Change::Put(version.body.clone(), Some(expiry)), condition)
        .with_flags(consul::flags(version.uuid))
        .with_purpose(Purpose::Restore(version.owner));
    Wanted { intent, restored: Some(version) }
}

fn has_same_value(one: &Version, other: &Version) -> bool {
    let (Body::Value(one), Body::Value(other)) = (&one.body, &other.body) else { return false };
    one.content_type == other.content_type && one.bytes().ok() == other.bytes().ok()
}

/// Ends the search for changes as soon as they are too many for a deployment.
#[derive(Default)]
struct Size {
    keys: usize,
    bytes: usize,
}

impl Size {
    fn add(&mut self, version: Option<&Version>) -> Result<(), Error> {
        self.keys += 1;
        if let Some(Version { body: Body::Value(value), .. }) = version {
            self.bytes += value.len();
        }
        Atomic::check_size(self.keys, self.bytes)
    }
}
