//! The original dates of what a merge has written anew.
//!
//! Without them, the version of the store that is merged first would look later than everything in the next one, and a
//! delete that found nothing to delete would leave no trace. So a merge saves the dates that a record would have if the
//! stores had replicated, in `_system/merged/{hash of the record}`, and later merges compare with those.
//!
//! These dates expire. What stays is a mark for each hour in which a merge has written, so that a much later merge does not
//! take such a write for a client's.
//!
//! Law, a property test: the order in which stores are merged does not change the values that result.

use std::time::Duration;

use bytes::Bytes;

use super::{Kept, MergeContext, MergeStep, merge_record};
use crate::clock::{Timestamp, UnixMillis};
use crate::decide::{Command, Condition, Expiry};
use crate::format::Format;
use crate::id::VersionId;
use crate::key::{Key, KeyError, RecordId};
use crate::value::{ContentType, Value};
use crate::version::{Body, Version};
use crate::{codec, fields};

/// Stores of one incident are merged within days, and a large merge must not double the number of records for good.
const LIFETIME: Duration = Duration::from_hours(30 * 24);
const HOUR_MILLIS: u64 = 3_600_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Provenance {
    /// The last write of the record after the merge. Any other one is a client's, and has its true date.
    write: VersionId,
    /// The version with the original dates. Its body is left out.
    original: Version,
}

impl Provenance {
    /// Where that of a record is stored. Never fails, since the key has a fixed length.
    pub fn record(of: &RecordId) -> Result<RecordId, KeyError> {
        let hash = blake3::hash(&of.encode()).to_hex();
        Key::system(&format!("_system/merged/{}", &hash[..32])).map(RecordId::value)
    }

    /// The mark that a merge has written at about this time.
    pub fn mark(written: Timestamp) -> Result<RecordId, KeyError> {
        let hour = written.millis().0 / HOUR_MILLIS;
        Key::system(&format!("_system/merged/hours/{hour}")).map(RecordId::value)
    }

    /// Whether the original date of a version would have expired, if a merge had written it.
    pub fn would_have_expired(ours: &Version, now: UnixMillis) -> bool {
        ours.timestamp.millis().after(LIFETIME) <= now
    }

    /// Nothing if the version is not a well-formed one of [`Self::command`].
    pub fn parse(stored: &Version) -> Option<Self> {
        let Body::Value(value) = &stored.body else { return None };
        let bytes = value.bytes().ok()?;
        let write = VersionId::from_bytes(*bytes.first_chunk()?);
        Some(Self { write, original: codec::decode(&bytes.slice(16..)).ok()? })
    }

    /// Saves it. This must follow the write that it describes, which may fail.
    pub fn command(&self, uuid: VersionId) -> Command {
        let original = codec::encode(&self.original, Format::NEWEST);
        let bytes = Bytes::from([self.write.as_bytes().as_slice(), &original].concat());
        Command::Put {
            body: Body::Value(Value::plain(ContentType::bytes(), bytes)),
            expiry: Expiry::After(LIFETIME),
            condition: Condition::Always,
            uuid,
            author: None,
        }
    }

    /// This store's version with the original dates, if it is still the one that a merge has left.
    pub fn redate(&self, ours: Version) -> Version {
        if last_write(&ours) != self.write {
            return ours;
        }
        let Version { timestamp, origin, fields, .. } = self.original.clone();
        Version { timestamp, origin, fields, ..ours }
    }
}

/// Like [`merge_record`] for a record that earlier merges may have touched. `ours` has its original dates. Also returns
/// what to save if the step is carried out.
pub fn merge_again(
    record: &RecordId,
    (ours, provenance): (Option<&Version>, Option<&Provenance>),
    theirs: &Version,
    context: &MergeContext,
) -> (MergeStep, Option<Provenance>) {
    let earlier = ours.or(provenance.map(|provenance| &provenance.original));
    let step = match merge_record(record, ours, theirs, context) {
        // An earlier merge had a later version, and the record is absent all the same.
        MergeStep::Add(_)
            if ours.is_none() && earlier.is_some_and(|earlier| earlier.rank() >= theirs.rank()) =>
        {
            MergeStep::Keep(Kept::Deleted)
        }
        step => step,
    };
    let original = match (ours, earlier) {
        // An earlier merge wrote it anew, but saved no dates.
        (Some(ours), _) if ours.uuid == theirs.uuid && provenance.is_none() => theirs.clone(),
        (Some(ours), _) if context.is_replaced_there && ours.fields.is_none() => theirs.clone(),
        (Some(ours), _) => fields::merged(record, ours, theirs),
        (None, Some(earlier)) if earlier.rank() > theirs.rank() => earlier.clone(),
        (None, _) => theirs.clone(),
    };
    let is_news = match earlier {
        Some(earlier) => earlier.timestamp != original.timestamp,
        None => theirs.timestamp > context.purged_up_to,
    };
    let write = match &step {
        // A wrong date would win against all later merges.
        _ if original.timestamp.millis() > context.latest_date => None,
        MergeStep::Unchanged if is_news => Some(ours.map_or(theirs.uuid, last_write)),
        step => step.command().and_then(id_of),
    };
    let original = Version { expires_at: None, ..original }.with_body(Body::Tombstone);
    (step, write.map(|write| Provenance { write, original }))
}

/// The id that the command of the last write had. A version with fields derives another one from all its writes.
fn last_write(version: &Version) -> VersionId {
    version.fields.as_ref().map_or(version.uuid, |writes| writes.latest.uuid)
}

const fn id_of(command: &Command) -> Option<VersionId> {
    match command {
        Command::Put { uuid, .. } | Command::Delete { uuid, .. } => Some(*uuid),
        Command::Edit(_, command) => id_of(command),
        _ => None,
    }
}
