//! The rows that a committed version adds, and those that it replaces.

use bytes::{Bytes, BytesMut};
use kvs_core::codec::{self, LocalFields, RevisionId, RowHead};
use kvs_core::digest::{DigestItem, VersionRef};
use kvs_core::seen::Interval;
use kvs_core::{Body, Head, Rank, RecordId, Superseded, Timestamp, Version};

use super::revision_list::{self, Entry};
use super::{AcceptedVersion, Applier, Arrival, Group};
use crate::audit_log::EntryContent;
use crate::store::{Column, StoreError, rows};
use crate::usage::{CountedRow, Footprint};

/// Size of an allocation for accepted versions.
const CHUNK_BYTES: usize = 32 << 10;

/// The current version of a record.
pub(super) struct Current {
    pub(super) head: Head,
    pub(super) local_fields: LocalFields,
    /// The value in [`Column::Data`].
    pub(super) value: Vec<u8>,
    /// The latest version of the record that a peer has sent in this group.
    pub(super) last_received: Option<Rank>,
    /// The version that has last lost against it in this group. A new node receives a history from the newest to the oldest.
    pub(super) last_lost: Option<(RevisionId, Body)>,
    /// The row that the store has until the group is committed.
    pub(super) stored: Footprint,
}

impl Current {
    /// The version with its body; nothing if that is damaged.
    pub(super) fn version(&self) -> Option<Version> {
        codec::decode_row_version(&Bytes::copy_from_slice(&self.value)).ok()
    }

    fn has_value_of(&self, version: &Version) -> bool {
        let Body::Value(value) = &version.body else { return false };
        RowHead::decode(&self.value).is_ok_and(|row| row.has_value(value))
    }

    /// Whether an older version is known to have the value of the one after it.
    fn repeats(&self, id: RevisionId, older: &Version) -> bool {
        let newer = revision_list::newer(&self.local_fields.revisions, id);
        match &self.last_lost {
            Some((next, body @ Body::Value(_))) if newer.last() == Some(next) => {
                *body == older.body
            }
            _ => revision_list::is_one_run(newer) && self.has_value_of(older),
        }
    }
}

impl Applier {
    /// Makes `version` the record's current one.
    pub(super) fn stage_version(
        &mut self,
        group: &mut Group<'_>,
        record: &RecordId,
        key: &[u8],
        version: &Version,
        replaced: Option<(Current, Superseded)>,
    ) -> Current {
        let head = version.head();
        let item = self.digest_item(key, &head);
        let mut revisions = Vec::new();
        let stored = replaced.as_ref().map_or_default(|(old, _)| old.stored);
        let old_head = replaced.as_ref().map(|(old, _)| &old.head);
        group.outcome.list_permission_change(record, version, old_head);
        // If the key has a value, the erasure itself lists that or the one that replaces it.
        if old_head.is_none_or(|old| old.absence(group.now.safe).is_some())
            && self.eraser.leaves(record, &head)
        {
            group.outcome.successors.push((record.key.clone(), version.clone()));
        }
        if let Some((old, reason)) = replaced {
            group.batch.note_obsolete(old.value.len());
            rows::delete_index(&mut group.batch, key, &old.head, old.local_fields.sequence);
            let hash = self.digest_key.item_hash(key, &VersionRef::from(&old.head));
            group.outcome.removed.push(DigestItem { hash, ..item });
            group.outcome.superseded.push(reason);
            if self.eraser.covers(record, &old.head) {
                // The erasure has arrived before the version that replaces the value.
                self.eraser.check_again(&record.key);
                revisions = old.local_fields.revisions;
            } else if group.space.allows_writes() {
                let id = RevisionId { timestamp: old.head.timestamp, uuid: old.head.uuid };
                let entry = Entry { id, is_repeated: old.has_value_of(version) };
                revisions = old.local_fields.revisions;
                let encoded = codec::version_parts(&old.value);
                let list = (&mut revisions, version.timestamp);
                self.add_revision(group, (record, key), list, entry, reason, encoded);
            } else {
                // On a full disk, writes are only accepted to free space. The history would take it again.
                group.delete_revisions(record, &old.local_fields);
            }
        }
        let local_fields = LocalFields { sequence: self.next_sequence, revisions };
        self.next_sequence += 1;
        rows::put_index(&mut group.batch, key, &head, local_fields.sequence);
        rows::put_digest_index(&mut group.batch, item.position, key, VersionRef::from(&head));
        group.outcome.added.push(item);
        let value = codec::encode_row_value(&local_fields, version, self.format);
        group.batch.put(Column::Data, key, &value);
        group.batch.note_current(value.len());
        self.follow_format(group, record, version);
        self.follow_retention(group, record, version);
        Current { head, local_fields, value, last_received: None, last_lost: None, stored }
    }

    /// Adds a committed version that this node accepted to the outcome. If it arrived from a peer, the node had lost the
    /// version and got it back.
    pub(super) fn list_accepted(
        &mut self,
        group: &mut Group<'_>,
        key: &[u8],
        current: &Current,
        arrival: Arrival,
    ) {
        let timestamp = (arrival == Arrival::Local).then_some(current.head.timestamp);
        if let Some(timestamp) = timestamp {
            let interval = group.outcome.accepted_interval.get_or_insert(Interval::of(timestamp));
            interval.up_to = timestamp;
        }
        let version = codec::version_parts(&current.value).unwrap_or_default();
        group.outcome.accepted.push(AcceptedVersion {
            sequence: current.local_fields.sequence,
            record: self.copy_to_chunk(&[key]),
            version: self.copy_to_chunk(&version),
            timestamp,
            is_continued: false,
        });
    }

    /// Concatenates the parts behind the previous copy. Accepted versions are freed in the order of their commits, so they
    /// can share an allocation.
    fn copy_to_chunk(&mut self, parts: &[&[u8]]) -> Bytes {
        let length = parts.iter().map(|part| part.len()).sum();
        if self.chunk.capacity() < length {
            self.chunk = BytesMut::with_capacity(CHUNK_BYTES.max(length));
        }
        for part in parts {
            self.chunk.extend_from_slice(part);
        }
        self.chunk.split().freeze()
    }

    /// Keeps a version that lost against the current one as a revision of it.
    pub(super) fn keep_superseded(
        &self,
        group: &mut Group<'_>,
        record: &RecordId,
        key: &[u8],
        mut current: Current,
        lost: &Version,
        reason: Superseded,
    ) -> Result<Current, StoreError> {
        let id = RevisionId { timestamp: lost.timestamp, uuid: lost.uuid };
        if current.local_fields.revisions.contains(&id) || self.eraser.covers(record, &lost.head())
        {
            group.outcome.superseded.push(reason);
            return Ok(current);
        }
        let named = |error| rows::damaged(Column::Data, key, error);
        let (_, version) =
            codec::decode_row_value(&Bytes::from(current.value.clone())).map_err(named)?;
        group.outcome.superseded.push(reason);
        group.may_repeat_revisions = true;
        let mut revisions = current.local_fields.revisions.clone();
        let encoded = codec::encode(lost, self.format);
        let entry = Entry { id, is_repeated: current.repeats(id, lost) };
        let list = (&mut revisions, current.head.timestamp);
        self.add_revision(group, (record, key), list, entry, reason, Some([&encoded, &[]]));
        current.last_lost = Some((id, lost.body.clone()));
        if revisions != current.local_fields.revisions {
            current.local_fields.revisions = revisions;
            current.value = codec::encode_row_value(&current.local_fields, &version, self.format);
            group.batch.put(Column::Data, key, &current.value);
        }
        Ok(current)
    }

    /// Adds an older version to the `revisions` of a version with the timestamp `current`, and deletes those beyond the
    /// limits. The row of the current version lists all revisions, so none of them is read. The list is local and not
    /// replicated. Within a retention period, the others only leave the list.
    fn add_revision(
        &self,
        group: &mut Group<'_>,
        (record, key): (&RecordId, &[u8]),
        (revisions, current): (&mut Vec<RevisionId>, Timestamp),
        entry: Entry,
        reason: Superseded,
        encoded: Option<[&[u8]; 2]>,
    ) {
        if record.key.is_system() {
            return;
        }
        entry.insert_into(revisions);
        // A rollback that dropped the version it returns to could not tell, when it is repeated, that the key is done.
        let mut limits = self.revision_limits;
        limits.count += usize::from(group.is_rollback && limits.count > 0);
        let is_retained = self.retains(group, record);
        group.may_repeat_revisions |= entry.id.timestamp <= self.purge_horizon;
        limits.trim(revisions, current, group.now.safe, |removed| {
            if removed != entry.id && !is_retained {
                rows::delete_revision(&mut group.batch, (record.kind, key), removed);
            }
        });
        if (is_retained || revisions.contains(&entry.id))
            && let Some(version) = encoded
        {
            rows::put_revision(&mut group.batch, (record.kind, key), entry.id, reason, version);
        }
    }

    pub(super) fn digest_item(&self, key: &[u8], head: &Head) -> DigestItem {
        let position = self.digest_key.position(key);
        DigestItem { position, hash: self.digest_key.item_hash(key, &VersionRef::from(head)) }
    }
}

impl Group<'_> {
    /// Adds an entry to the tamper-evident log, if it is enabled.
    pub(super) fn log(&mut self, entry: EntryContent) {
        if let Some(audit) = &mut self.audit {
            audit.append(&mut self.batch, self.now.time, entry);
        }
    }

    /// Takes the record's current version out of the overlay, or reads it. The caller puts it back.
    pub(super) fn take_current(&mut self, key: &[u8]) -> Result<Option<Current>, StoreError> {
        if let Some(current) = self.overlay.remove(key) {
            self.loaded_bytes += current.as_ref().map_or(0, |current| current.value.len());
            return Ok(current);
        }
        let Some(value) = self.store.get(Column::Data, key)? else { return Ok(None) };
        self.loaded_bytes += value.len();
        let (local_fields, head) = rows::read_head(key, &value)?;
        let stored = Footprint::of_current(key, &value, &head);
        Ok(Some(Current {
            head,
            local_fields,
            value,
            last_received: None,
            last_lost: None,
            stored,
        }))
    }

    /// What the put of a row replaces, if that is known.
    pub(super) fn replaced(&self, row: CountedRow<'_>) -> Option<Footprint> {
        match row.column {
            Column::Data => Some(self.overlay.get(row.key)?.as_ref()?.stored),
            _ => (!self.may_repeat_revisions).then(Footprint::default),
        }
    }

    /// Estimates the size of a record's history from its newest revision. One that cannot be read counts as empty.
    pub(super) fn history_bytes(&mut self, record: &RecordId, local_fields: &LocalFields) -> usize {
        let Some(newest) = local_fields.revisions.first() else { return 0 };
        let key = rows::revision(record, newest.timestamp, newest.uuid);
        let bytes =
            self.store.get(Column::Revisions, &key).ok().flatten().map_or(0, |row| row.len());
        self.loaded_bytes += bytes;
        bytes * local_fields.revisions.chunk_by(PartialEq::eq).count()
    }

    pub(super) fn delete_revisions(&mut self, record: &RecordId, local_fields: &LocalFields) {
        for revision in &local_fields.revisions {
            let key = rows::revision(record, revision.timestamp, revision.uuid);
            self.batch.delete(Column::Revisions, &key);
        }
    }
}
