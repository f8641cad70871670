//! Lists conflicts between an edge and its hub, with the records that nodes keep of their own conflicts.

use kvs_core::conflict::{Conflict, KEPT, Winner};
use kvs_core::flags::with_flags;
use kvs_core::{
    Body, Command, Condition, ContentType, Expiry, Format, Head, Key, RecordId, Superseded,
    Timestamp, UnixMillis, Value, Version, VersionId,
};
use kvs_edge::message::Entry;
use kvs_edge::mirror::Fault;
use kvs_storage::records::{View, mirrored};
use kvs_storage::store::{Column, StoreError, rows};
use kvs_storage::writer::Write;

use super::host::failed;

/// The hub's entry as a version of this store. It has the owner of the `local` one, and so the same readers. Its id is the
/// same in each attempt, so that a conflict is listed once.
pub(super) fn as_version(hub: &Entry, local: &Version) -> Result<Version, Fault> {
    let mut id = [0; 16];
    let identity = format!("{} {:?} {:?}", hub.key, hub.written, hub.hash());
    blake3::Hasher::new().update(identity.as_bytes()).finalize_xof().fill(&mut id);
    let content = hub.content.clone().unwrap_or_default();
    let kind = content
        .content_type
        .as_deref()
        .map_or(Ok(ContentType::JSON), ContentType::parse)
        .map_err(failed)?;
    Ok(Version {
        timestamp: hub.written.map_or(local.timestamp, Timestamp::at),
        uuid: with_flags(VersionId::from_bytes(id), content.consul.unwrap_or_default().0),
        expires_at: content.expires,
        lineage: None,
        body: if hub.content.is_some() {
            Body::Value(Value::plain(kind, content.data))
        } else {
            Body::Tombstone
        },
        ..local.clone()
    })
}

/// Whether one of the writes after `since`, of which `write` is the last, has replaced the hub's content knowingly. A client
/// that has created the key after the `start` of this node knew it to be absent, even without a tombstone.
pub(super) fn was_seen(
    view: &View<'_>,
    key: &Key,
    mut write: Head,
    hub: &Entry,
    since: Timestamp,
    start: Timestamp,
) -> Result<bool, StoreError> {
    let (first, end) = rows::revisions_of(&RecordId::value(key.clone()));
    let mut revisions = view.read.scan(Column::Revisions, &first, &end);
    while write.timestamp > since {
        let is_creation = write.lineage.is_some() && write.created_at == write.timestamp.millis();
        if hub.content.is_none() && is_creation && write.timestamp > start {
            return Ok(true);
        }
        let Some((row_key, row)) = revisions.next()? else { break };
        let (_, replaced) = rows::read_revision(row_key, row.to_vec())?;
        if mirrored::entry(key, Some(&replaced), UnixMillis(0))?.content == hub.content {
            return Ok(true);
        }
        write = replaced.head();
    }
    Ok(false)
}

pub(super) fn record(key: Key, lost: Version, winner: &Version) -> Result<Write, Fault> {
    let (uuid, timestamp, origin) = (lost.uuid, lost.timestamp, lost.origin);
    let winner =
        Winner { uuid: winner.uuid, timestamp: winner.timestamp, origin: winner.origin.node };
    let conflict = Conflict { key, lost, winner, reason: Superseded::Older, field: None };
    let body = conflict.version(timestamp, origin, Format::Four).body;
    let command = Command::Put {
        body,
        expiry: Expiry::After(KEPT),
        condition: Condition::Absent,
        uuid,
        author: None,
    };
    Ok(Write { record: conflict.record().map_err(failed)?, command })
}
