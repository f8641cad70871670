//! What a restore does with the [endings](super::endings) that are later than its backup. It takes away the access that
//! they took away, and grants none that they granted: the restore may be meant to undo that.
//!
//! In each function, `ours` is the version in the backup, and `theirs` is the recorded one.

use serde_json::json;

use crate::account::AccountPath;
use crate::clock::{Timestamp, UnixMillis};
use crate::decide::{Command, Condition, Decision, Expiry, WriteContext, decide};
use crate::fields::{self, Edited, Field};
use crate::id::{UserId, VersionId};
use crate::key::RecordId;
use crate::metadata::{Meta, Mode};
use crate::privacy::Privacy;
use crate::scope::ScopeSet;
use crate::value::{ContentType, Value};
use crate::version::{Body, Lineage, Version};
use crate::version_vector::VersionVector;

/// The command for a user, a group, a membership, a revocation or a signing key, if the backup needs one.
pub fn account(
    record: &RecordId,
    ours: Option<&Version>,
    theirs: &Version,
    id: VersionId,
) -> Option<Command> {
    match AccountPath::parse(&record.key)? {
        AccountPath::User(_) | AccountPath::Group(_) => narrow(record, ours?, theirs, id),
        AccountPath::Membership(..) if theirs.body != Body::Tombstone => None,
        _ => copy(ours, theirs, theirs.body.clone(), id),
    }
}

/// The command that gives a record this body, if `theirs` is the later version and that changes the record.
pub fn copy(
    ours: Option<&Version>,
    theirs: &Version,
    body: Body,
    id: VersionId,
) -> Option<Command> {
    let is_later = ours.is_none_or(|ours| ours.rank() < theirs.rank());
    if !is_later || *ours.map_or(&Body::Tombstone, |ours| &ours.body) == body {
        return None;
    }
    Some(if body == Body::Tombstone { Command::delete(id) } else { put(body, theirs, id) })
}

fn narrow(record: &RecordId, ours: &Version, theirs: &Version, id: VersionId) -> Option<Command> {
    let merged = fields::merged(record, ours, theirs);
    let (before, later) = (&ours.body, &merged.body);
    if *before == Body::Tombstone || merged.rank() == ours.rank() {
        return None;
    }
    if fields::value(later, Field::Id) != fields::value(before, Field::Id) {
        return Some(Command::delete(id).editing(Edited::of(vec![Field::Id])));
    }
    let scopes = |body| serde_json::from_value::<ScopeSet>(fields::value(body, Field::Scopes)).ok();
    let common = json!({ "scopes": scopes(before)?.intersection(&scopes(later)?) });
    let common = Body::Value(Value::plain(ContentType::JSON, common.to_string().into()));
    let mut body = fields::with_field_of(record, before, &common, Field::Scopes);
    if fields::value(later, Field::Disabled) == true {
        body = fields::with_field_of(record, &body, later, Field::Disabled);
    }
    let edited = Edited::between(record, before, &body);
    (!edited.written.is_empty()).then(|| put(body, ours, id).editing(edited))
}

/// The command for the metadata of a key, if somebody may do more `before` than `later`. Those two govern the key in the
/// backup and in the end, and may belong to a prefix above it. New metadata gets `first_writer`.
pub fn metadata(
    (record, ours): (&RecordId, Option<&Version>),
    (before, later): (&Meta, &Meta),
    first_writer: Option<UserId>,
    uuid: VersionId,
) -> Option<Command> {
    let narrowed = narrowed(before, later);
    (narrowed != *before).then(|| {
        let (body, replaced) = (Body::Meta(narrowed), ours.map_or(&Body::Tombstone, |it| &it.body));
        let edited = Edited::between(record, replaced, &body);
        let (expiry, condition) = (Expiry::Never, Condition::Always);
        Command::Put { body, expiry, condition, uuid, author: first_writer }.editing(edited)
    })
}

/// The metadata `before`, without the permissions that its owner, its group and the others lack `later`. An owner or a group
/// that was replaced is among the others then.
///
/// Laws, each a property test: the result opens nothing, and narrowing it again changes nothing.
fn narrowed(before: &Meta, later: &Meta) -> Meta {
    let classes =
        |meta: &Meta| [8, 4, 0].map(|shift| (meta.effective_mode().bits() >> shift) & 0xF);
    let [owner_before, group_before, others_before] = classes(before);
    let [owner_later, group_later, others_later] = classes(later);
    // Without an owner in the metadata, the first writer of each key is the owner, who may be the same user.
    let keeps_owner = later.owner.is_none() || later.owner == before.owner;
    let of_owner = owner_before & if keeps_owner { owner_later } else { others_later };
    let of_others = others_before & others_later;
    let (mut group, mut of_group) = (before.group, group_before);
    if later.group == group {
        of_group &= group_later;
    } else if group.is_some() {
        of_group &= others_later;
    }
    // A key that was open to all and was given to a group stays open to that group, whose members have lost nothing.
    let of_new_group = group_later & others_before;
    if later.group.is_some_and(|new| Some(new) != group)
        && (group.is_none() || of_group == of_others)
        && of_new_group & !of_others != 0
    {
        (group, of_group) = (later.group, of_new_group);
    }
    let mode = Mode::from_bits(u64::from((of_owner << 8) | (of_group << 4) | of_others)).ok();
    let mode = mode.filter(|mode| *mode != before.effective_mode()).or(before.mode);
    Meta { group, mode, ..before.clone() }
}

/// The version that closes a copy to those whom its later privacy keeps out, if the backup admits any of them. It has the
/// id of `ours`, by which an erasure knows the value that it has left.
pub fn closed_copy(ours: &Version, theirs: &Version) -> Option<Version> {
    let later = Privacy::of_owner(theirs.owner?)?;
    let both = ours.owner.and_then(Privacy::of_owner).map_or(later, |before| before.and(later));
    let owner = Some(both.to_owner());
    (ours.rank() < theirs.rank() && owner != ours.owner).then(|| Version {
        timestamp: ours.timestamp.next(),
        owner,
        lineage: ours.lineage.map(|it| Lineage { previous: Some(ours.timestamp), ..it }),
        ..ours.clone()
    })
}

/// Writes a body with the expiry and the first writer of `model`.
fn put(body: Body, model: &Version, uuid: VersionId) -> Command {
    let expiry = model.expires_at.map_or(Expiry::Never, Expiry::At);
    Command::Put { body, expiry, condition: Condition::Always, uuid, author: model.owner }
}

/// The version that a command writes. It is dated before `theirs`, and not with the time of the restore, so that the
/// true later versions win if an old store is merged, or a later backup is restored.
///
/// The backup has purged tombstones up to `purge_horizon`, and has no timestamp above `clock`.
pub fn backdated(
    (ours, theirs): (Option<&Version>, &Version),
    command: Command,
    purge_horizon: Timestamp,
    clock: Timestamp,
) -> Option<Version> {
    let earliest = ours.map_or(clock.min(theirs.timestamp.before()), |ours| ours.timestamp.next());
    let context = WriteContext {
        // A value that has expired is deleted like any other.
        now: UnixMillis(0),
        safe_time: UnixMillis(0),
        timestamp: earliest.max(purge_horizon.next()),
        origin: ours.unwrap_or(theirs).origin,
        user: None,
        purge_horizon,
        known: &VersionVector::new(),
    };
    match decide(ours.map(Version::head).as_ref(), command, &context) {
        Decision::Commit { version, .. } => Some(version),
        Decision::Lost { .. } | Decision::Known | Decision::Reject(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::id::GroupId;
    use crate::store_merge::access::opens;

    /// The number 0 stands for no owner or group.
    fn meta((mode, owner, group): (u64, u8, u8)) -> Meta {
        Meta {
            mode: Mode::from_bits(mode).ok(),
            owner: (owner > 0).then(|| UserId::from_bytes([owner; 16])),
            group: (group > 0).then(|| GroupId::from_bytes([group; 16])),
            ..Meta::default()
        }
    }

    #[test]
    fn a_mode_loses_only_what_was_taken_away_and_gets_no_other_owner() {
        let (private, public) = ((0xF10, 1, 1), (0xF31, 0, 0));
        for (before, later, expected) in [
            (private, public, private),
            (private, (0xF00, 1, 1), (0xF00, 1, 1)),
            (private, (0xFF0, 2, 2), (0x000, 1, 1)),
            (public, (0xF30, 0, 2), (0xF10, 0, 2)),
            (public, (0xFF1, 0, 2), public),
        ] {
            assert_eq!(narrowed(&meta(before), &meta(later)), meta(expected), "{later:?}");
        }
    }

    proptest! {
        #[test]
        fn narrowing_opens_nothing_and_is_idempotent(
            before in (0..0x1000_u64, 0..3_u8, 0..3_u8).prop_map(meta),
            later in (0..0x1000_u64, 0..3_u8, 0..3_u8).prop_map(meta),
        ) {
            let once = narrowed(&before, &later);
            prop_assert!(!opens(&before, &once));
            prop_assert_eq!(&narrowed(&once, &later), &once);
        }
    }
}
