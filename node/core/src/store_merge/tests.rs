use proptest::prelude::*;
use uuid::Uuid;

use super::provenance::{Provenance, merge_again};
use super::*;
use crate::id::NodeId;
use crate::key::Key;
use crate::value::{ContentType, Value};
use crate::version::{Lineage, Origin};
use crate::version_vector::VersionVector;

fn version(millis: u64, body: Body) -> Version {
    Version {
        timestamp: Timestamp::at(UnixMillis(millis)),
        origin: Origin { node: NodeId::from_bytes([1; 16]), first_started: UnixMillis(1) },
        uuid: VersionId::new(Uuid::new_v4()),
        created_at: UnixMillis(millis),
        owner: None,
        expires_at: None,
        replaced: VersionVector::default(),
        fields: None,
        lineage: None,
        body,
    }
}

fn value(millis: u64, json: &'static str) -> Version {
    version(millis, Body::Value(Value::plain(ContentType::JSON, json.into())))
}

fn context() -> MergeContext {
    let (now, purged_up_to) = (UnixMillis(100), Timestamp::at(UnixMillis(10)));
    MergeContext {
        now,
        purged_up_to,
        latest_date: now,
        replicated_up_to: purged_up_to,
        is_replaced_there: false,
        is_replaced_here: false,
        new_id: VersionId::new(Uuid::nil()),
    }
}

fn step(record: &RecordId, ours: Option<&Version>, theirs: &Version) -> MergeStep {
    merge_record(record, ours, theirs, &context())
}

#[test]
fn the_later_write_of_a_value_wins_and_a_purged_delete_stays() {
    let deleted = |millis| version(millis, Body::Tombstone);
    let expired = Version { expires_at: Some(UnixMillis(50)), ..value(40, "2") };
    for (ours, theirs, expected) in [
        (None, value(20, "1"), "Add"),
        (None, value(10, "1"), "Keep(Deleted)"),
        (None, deleted(20), "Unchanged"),
        (None, expired, "Unchanged"),
        (Some(value(20, "1")), value(30, "2"), "Replace"),
        (Some(value(30, "1")), value(20, "2"), "Keep(Newer)"),
        (Some(value(20, "1")), value(30, "1"), "Unchanged"),
        (Some(value(20, "1")), deleted(30), "Delete"),
        (Some(value(30, "1")), deleted(20), "Keep(Newer)"),
        (Some(deleted(30)), value(20, "1"), "Keep(Deleted)"),
        (Some(deleted(20)), value(30, "1"), "Add"),
    ] {
        let found = step(&RecordId::value(Key::client("a").unwrap()), ours.as_ref(), &theirs);
        assert!(format!("{found:?}").starts_with(expected), "{ours:?} and {theirs:?}: {found:?}");
    }
}

#[test]
fn a_version_from_the_future_replaces_only_what_is_known_to_be_earlier() {
    let record = RecordId::value(Key::client("a").unwrap());
    let (ours, theirs) = (value(20, "1"), value(900, "2"));
    let lineage = Some(Lineage { previous: Some(ours.timestamp), author: None });
    let parted_at = |replicated_up_to| MergeContext { replicated_up_to, ..context() };
    for (ours, theirs, context, expected) in [
        (None, &theirs, context(), "Add"),
        (Some(&ours), &theirs, context(), "Withhold"),
        (Some(&ours), &version(900, Body::Tombstone), context(), "Withhold"),
        (Some(&version(20, Body::Tombstone)), &theirs, context(), "Withhold"),
        (Some(&ours), &Version { lineage, ..theirs.clone() }, context(), "Replace"),
        (Some(&ours), &theirs, parted_at(ours.timestamp), "Replace"),
        (Some(&ours), &theirs, parted_at(Timestamp::MAX), "Withhold"),
        (Some(&ours), &theirs, MergeContext { is_replaced_there: true, ..context() }, "Replace"),
        (Some(&ours), &theirs, MergeContext { is_replaced_here: true, ..context() }, "Keep"),
    ] {
        let found = merge_record(&record, ours, theirs, &context);
        assert!(format!("{found:?}").starts_with(expected), "{ours:?}, {context:?}: {found:?}");
    }
}

#[test]
fn later_metadata_of_an_earlier_format_takes_no_mode_away() {
    let private = Meta { mode: Some("cdwr--------".parse().unwrap()), ..Meta::default() };
    let expiring = Meta { ttl: Some(std::time::Duration::from_secs(9)), ..Meta::default() };
    let both = Body::Meta(Meta { ttl: expiring.ttl, ..private.clone() });
    let (ours, theirs) = (version(20, Body::Meta(private)), version(30, Body::Meta(expiring)));
    let found = step(&RecordId::meta(Key::client("hr").unwrap()), Some(&ours), &theirs);
    let MergeStep::Replace(Command::Edit(edited, command)) = found else { panic!("{found:?}") };
    assert_eq!(edited.written, [Field::Ttl]);
    assert!(matches!(*command, Command::Put { body, .. } if body == both));
}

#[test]
fn an_account_of_the_same_name_is_neither_replaced_nor_deleted() {
    let record = RecordId::value(AccountPath::User("ann".parse().unwrap()).key().unwrap());
    for theirs in [value(30, r#"{"id":2}"#), version(30, Body::Tombstone)] {
        let found = step(&record, Some(&value(20, r#"{"id":1}"#)), &theirs);
        assert_eq!(found, MergeStep::Keep(Kept::OtherAccount));
    }
}

#[test]
fn a_version_that_an_earlier_merge_wrote_anew_loses_against_its_successors() {
    let record = RecordId::value(Key::client("a").unwrap());
    let context = MergeContext { is_replaced_there: true, ..context() };
    let (one, two, deleted) =
        (value(90, "1"), value(20, "2"), |millis| version(millis, Body::Tombstone));
    for (ours, theirs) in [(&one, &two), (&one, &deleted(20)), (&deleted(90), &two)] {
        assert_eq!(
            merge_record(&record, Some(ours), theirs, &context).body().as_ref(),
            Some(&theirs.body)
        );
    }
}

#[test]
fn a_user_who_came_with_an_earlier_merge_is_disabled_by_a_later_one_but_never_enabled() {
    let record = RecordId::value(AccountPath::User("ann".parse().unwrap()).key().unwrap());
    let (enabled, disabled) = (
        r#"{"disabled":false,"id":1,"scopes":[]}"#,
        r#"{"disabled":true,"id":1,"scopes":["read"]}"#,
    );
    let body = step(&record, Some(&value(90, enabled)), &value(20, disabled)).body().unwrap();
    assert_eq!(fields::value(&body, Field::Disabled), true);
    assert_eq!(fields::value(&body, Field::Scopes), serde_json::json!([]));
    assert_eq!(
        step(&record, Some(&value(20, disabled)), &value(90, enabled)),
        MergeStep::Keep(Kept::MergedBefore)
    );
}

#[test]
fn later_metadata_of_an_earlier_format_makes_a_prefix_private() {
    let with_mode =
        |mode: &str| Body::Meta(Meta { mode: Some(mode.parse().unwrap()), ..Meta::default() });
    let (ours, theirs) =
        (version(20, with_mode("cdwr--wr---r")), version(30, with_mode("cdwr--------")));
    let record = RecordId::meta(Key::client("hr").unwrap());
    assert_eq!(step(&record, Some(&ours), &theirs).body(), Some(theirs.body));
}

/// What a store has of a record after each of these versions was merged into it, at times that are later than all.
fn merge_in_turn(mut ours: Option<Version>, stores: &[Version]) -> Option<Body> {
    let record = RecordId::value(Key::client("a").unwrap());
    let mut saved: Option<Version> = None;
    let carry_out = |command: &Command, millis| match command {
        Command::Put { body, uuid, .. } => Version { uuid: *uuid, ..version(millis, body.clone()) },
        Command::Delete { uuid, .. } => Version { uuid: *uuid, ..version(millis, Body::Tombstone) },
        other => panic!("{other:?}"),
    };
    for (now, theirs) in (100..).zip(stores) {
        let provenance = saved.as_ref().map(|saved| Provenance::parse(saved).unwrap());
        let dated = ours.clone().map(|ours| match &provenance {
            Some(provenance) => provenance.redate(ours),
            None => ours,
        });
        let (step, provenance) =
            merge_again(&record, (dated.as_ref(), provenance.as_ref()), theirs, &context());
        ours = step.command().map(|command| carry_out(command, now)).or(ours);
        let id = VersionId::new(Uuid::new_v4());
        saved = provenance.map(|provenance| carry_out(&provenance.command(id), now)).or(saved);
    }
    ours.map(|ours| ours.body).filter(|body| *body != Body::Tombstone)
}

proptest! {
    #[test]
    fn the_latest_write_wins_in_whatever_order_stores_are_merged(
        dates in Just((20..26).collect::<Vec<u64>>()).prop_shuffle(),
        bodies in prop::collection::vec(prop::option::of(prop::sample::select(&["1", "2"][..])), 2..6),
        has_own in any::<bool>(),
        repeated in any::<prop::sample::Index>(),
    ) {
        let write = |(millis, json): (u64, Option<&'static str>)| {
            json.map_or_else(|| version(millis, Body::Tombstone), |json| value(millis, json))
        };
        let mut writes: Vec<Version> = dates.into_iter().zip(bodies).map(write).collect();
        writes.push(repeated.get(&writes).clone());
        let latest = writes.iter().max_by_key(|write| write.rank()).unwrap().body.clone();
        let own = has_own.then(|| writes.remove(0));
        prop_assert_eq!(merge_in_turn(own, &writes), Some(latest).filter(|body| *body != Body::Tombstone));
    }
}

#[test]
fn a_user_is_disabled_again_unless_the_cluster_has_a_later_word_and_gains_no_scope() {
    let record = RecordId::value(AccountPath::User("ann".parse().unwrap()).key().unwrap());
    let enabled = |millis| value(millis, r#"{"disabled":false,"id":1,"scopes":[]}"#);
    let disabled = value(30, r#"{"disabled":true,"id":1,"scopes":["read"]}"#);
    assert!(revocations::is_revocation(&record, &disabled));
    assert!(!revocations::is_revocation(&record, &enabled(30)));
    let repeat = |ours: Option<&Version>| {
        revocations::repeat(&record, ours, &disabled, UnixMillis(100), VersionId::new(Uuid::nil()))
    };
    let body = MergeStep::Replace(repeat(Some(&enabled(20))).unwrap()).body().unwrap();
    assert_eq!(fields::value(&body, Field::Disabled), true);
    assert_eq!(fields::value(&body, Field::Scopes), serde_json::json!([]));
    let namesake = value(20, r#"{"disabled":false,"id":2,"scopes":[]}"#);
    for ours in [None, Some(&enabled(40)), Some(&namesake), Some(&disabled)] {
        assert_eq!(repeat(ours), None, "{ours:?}");
    }
}
