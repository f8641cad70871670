//! The part of a merge that does not wait for a person: what takes access away from a token or a user.
//!
//! A node that starts over would otherwise accept again what it had refused, until its old store is merged.

use super::{MergeContext, MergeStep, merge_record, put};
use crate::account::AccountPath;
use crate::clock::{Timestamp, UnixMillis};
use crate::decide::Command;
use crate::fields::{self, Edited, Field};
use crate::id::VersionId;
use crate::key::RecordId;
use crate::version::{Body, Version};

/// Whether it revokes a token or a key, disables or deletes a user, or ends a membership.
pub fn is_revocation(record: &RecordId, version: &Version) -> bool {
    match AccountPath::parse(&record.key) {
        Some(AccountPath::Revocation(_)) => version.body != Body::Tombstone,
        Some(AccountPath::User(_)) => is_disabled(version),
        Some(AccountPath::Membership(..)) => version.body == Body::Tombstone,
        _ => false,
    }
}

/// Repeats a revocation of the old store, unless this store has it, or a later write that gives the access back.
pub fn repeat(
    record: &RecordId,
    ours: Option<&Version>,
    theirs: &Version,
    now: UnixMillis,
    new_id: VersionId,
) -> Option<Command> {
    let context = MergeContext {
        now,
        // Taking access away is the safe error if the old store's clock was wrong.
        latest_date: Timestamp::MAX.millis(),
        replicated_up_to: Timestamp::MIN,
        purged_up_to: Timestamp::MIN,
        is_replaced_there: false,
        is_replaced_here: false,
        new_id,
    };
    if !is_disabled(theirs) {
        return match merge_record(record, ours, theirs, &context) {
            MergeStep::Add(command) | MergeStep::Delete(command) => Some(command),
            _ => None,
        };
    }
    // Only this field is taken, since the old store may also have given the user more scopes.
    let ours = ours.filter(|ours| !is_disabled(ours))?;
    let written = |version: &Version| {
        fields::last_write(&version.head(), Field::Disabled).map(|write| write.rank())
    };
    let is_same_user =
        fields::value(&ours.body, Field::Id) == fields::value(&theirs.body, Field::Id);
    (is_same_user && written(theirs) > written(ours)).then(|| {
        let body = fields::with_field_of(record, &ours.body, &theirs.body, Field::Disabled);
        let disabled = Version { uuid: new_id, body, ..ours.clone() };
        put(&disabled, Some(ours), &context).editing(Edited::of(vec![Field::Disabled]))
    })
}

fn is_disabled(version: &Version) -> bool {
    fields::value(&version.body, Field::Disabled) == true
}
