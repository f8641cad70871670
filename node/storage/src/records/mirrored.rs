//! Values as they cross between an edge and its hub.
//!
//! An expired value is copied as a delete. So that a clock that is ahead deletes nothing at the other store, each function
//! takes a time that has certainly passed. Values that expire after it cross with their expiry.

use kvs_core::access::GroupTags;
use kvs_core::flags::{flags, has_double_slash, with_double_slash, with_flags};
use kvs_core::{
    Body, Command, Condition, Expiry, Head, Key, Kind, Prefix, RecordId, Timestamp, UnixMillis,
    Value, Version, VersionId,
};
use kvs_edge::digest::{Fingerprints, ScanLimit};
use kvs_edge::message::{Content, Entry, Range};
use kvs_edge::readers::Readers;
use uuid::Uuid;

use super::acl::ListAccess;
use super::{KeyFilter as _, View, decode, head_of, record_of};
use crate::store::{Column, StoreError, rows};

/// A change of owner is reported with at most so many writes of its key, however long the history is.
const CHECKED_REVISIONS: usize = 3;

/// What the keys of a scan are, which decides the [`Readers`] in their fingerprints.
#[derive(Debug)]
pub enum Role {
    /// Only their values count.
    Values,
    /// They have the readers that they were copied with.
    Copies,
    /// They have the readers that they pass on.
    Originals(GroupTags),
}

/// A [`Range`] of valid keys, as rows.
#[derive(Debug)]
pub struct RowRange(Vec<u8>, Vec<u8>);

impl TryFrom<&Range> for RowRange {
    type Error = kvs_core::KeyError;

    fn try_from(range: &Range) -> Result<Self, Self::Error> {
        let (start, end) = Prefix::Under(Key::client(&range.prefix)?).range_with_own(Kind::Value);
        let past = |key: &str| {
            Key::client(key).map(|key| [RecordId::value(key).encode(), vec![0]].concat())
        };
        let after = range.after.as_deref().map(past).transpose()?;
        let last = range.last.as_deref().map(past).transpose()?;
        let end = last.into_iter().fold(end, Vec::min);
        Ok(Self(after.into_iter().fold(start, Vec::max).min(end.clone()), end))
    }
}

impl View<'_> {
    /// The values in a range that the caller may read.
    pub fn fingerprints(
        &self,
        range: &RowRange,
        role: &Role,
        limit: ScanLimit,
        now: UnixMillis,
    ) -> Result<Fingerprints, StoreError> {
        let mut rows = self.read.scan(Column::Data, &range.0, &range.1);
        let (mut found, mut access) = (Fingerprints::default(), ListAccess::new(self));
        let (mut records, mut bytes) = (0, 0);
        while let Some((row_key, value)) = rows.next()? {
            let (key, (_, version)) = (record_of(row_key)?.key, decode(row_key, value.to_vec())?);
            let head = version.head();
            records += 1;
            // A page does not end at a hidden key, which would reveal its name.
            if !access.may_read(&key, &head)? {
                continue;
            }
            self.note(&head);
            let mut entry = entry(&key, Some(&version), now)?;
            match role {
                Role::Values => entry.readers = None,
                Role::Copies => {}
                Role::Originals(tags) => {
                    entry.readers = Some(access.privacy(&key, &head, tags)?.into());
                }
            }
            bytes += entry.size();
            found.hashes.extend(entry.fingerprint().map(|hash| (entry.key, hash)));
            if records >= limit.records || bytes >= limit.bytes {
                found.cut_at = rows.next()?.map(|_| key.to_string());
                break;
            }
        }
        Ok(found)
    }

    /// Whether the caller, who last asked at `since`, may have read a key under an earlier owner than that of `head`.
    pub fn was_readable(
        &self,
        key: &Key,
        head: &Head,
        since: Timestamp,
    ) -> Result<bool, StoreError> {
        let (start, end) = rows::revisions_of(&RecordId::value(key.clone()));
        let (mut revisions, mut oldest) =
            (self.read.scan(Column::Revisions, &start, &end), head.clone());
        for _ in 0..CHECKED_REVISIONS {
            let Some((row_key, row)) = revisions.next()? else { break };
            oldest = rows::read_revision(row_key, row.to_vec())?.1.head();
            if oldest.owner != head.owner && self.may_read(key, Some(&oldest))? {
                return Ok(true);
            }
        }
        // A key gets its owner when it is created, and later writes may have pushed all that was before out of the history.
        let is_first = oldest.lineage.is_some_and(|lineage| lineage.previous.is_none());
        Ok(!is_first && oldest.timestamp >= since && head.created_at >= since.millis())
    }

    /// Visits the values of clients at and below a prefix, whatever the caller may read.
    pub fn visit_heads(
        &self,
        prefix: &Prefix,
        mut visit: impl FnMut(&Key, &Head),
    ) -> Result<(), StoreError> {
        let (start, end) = prefix.range_with_own(Kind::Value);
        let mut rows = self.read.scan(Column::Data, &start, &end);
        while let Some((row_key, value)) = rows.next()? {
            let (key, head) = (record_of(row_key)?.key, head_of(row_key, value)?);
            if !key.is_system() && head.absence(self.now).is_none() {
                visit(&key, &head);
            }
        }
        Ok(())
    }

    /// The number of keys in these prefixes that were written or deleted after a time.
    pub fn count_changed(&self, prefixes: &[Prefix], after: Timestamp) -> Result<u64, StoreError> {
        let mut index =
            self.read.scan(Column::ByTime, &after.next().bits().to_be_bytes(), &[0xff; 9]);
        let mut count = 0;
        while !prefixes.is_empty()
            && let Some((row_key, _)) = index.next()?
        {
            let (_, record) = rows::read_timed(Column::ByTime, row_key)?;
            count += u64::from(record.kind == Kind::Value && prefixes.includes(&record.key));
        }
        Ok(count)
    }
}

/// A key with its newest version, and with the readers that it has as a copy.
pub fn entry(key: &Key, newest: Option<&Version>, now: UnixMillis) -> Result<Entry, StoreError> {
    let content = match newest.filter(|version| version.absence(now).is_none()) {
        Some(Version { body: Body::Value(value), uuid, expires_at, .. }) => Some(Content {
            data: value.bytes().map_err(|error| StoreError::Failed(error.to_string()))?,
            content_type: (!value.content_type.is_json())
                .then(|| value.content_type.as_str().to_owned()),
            expires: *expires_at,
            consul: Some((flags(*uuid), has_double_slash(*uuid))).filter(|set| *set != (0, false)),
        }),
        _ => None,
    };
    Ok(Entry {
        key: key.to_string(),
        content,
        written: newest.map(|version| version.timestamp.millis()),
        readers: Some(Readers::of_copy(newest.and_then(|version| version.owner))),
        ..Entry::default()
    })
}

/// The command that turns `current` into `wanted`. There is none if they are equal, so an echo ends after one step. The
/// caller gives it the owner for [`Entry::readers_to_set`].
pub fn command<E>(
    current: &Entry,
    wanted: &Entry,
    now: UnixMillis,
    build: impl FnOnce(&str, bytes::Bytes) -> Result<Value, E>,
) -> Result<Option<Command>, E> {
    let is_live = |content: &&Content| content.expires.is_none_or(|expires| now < expires);
    let content = wanted.content.as_ref().filter(is_live);
    if content == current.content.as_ref() && !wanted.changes_readers_of(current) {
        return Ok(None);
    }
    let uuid = VersionId::new(Uuid::new_v4());
    let Some(Content { data, content_type, expires, consul }) = content.cloned() else {
        // A key that is absent already gets a new tombstone, whose readers are those of its history.
        let is_absent = current.content.is_none();
        return Ok(Some(if is_absent {
            Command::put(Body::Tombstone, uuid)
        } else {
            Command::delete(uuid)
        }));
    };
    let (flags, has_double_slash) = consul.unwrap_or_default();
    let uuid = with_flags(uuid, flags);
    Ok(Some(Command::Put {
        body: Body::Value(build(content_type.as_deref().unwrap_or("application/json"), data)?),
        expiry: expires.map_or(Expiry::Never, Expiry::At),
        condition: Condition::Always,
        uuid: if has_double_slash { with_double_slash(uuid) } else { uuid },
        author: None,
    }))
}
