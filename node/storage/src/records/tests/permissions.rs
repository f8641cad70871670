//! Permissions that were decoded or decided before are those that the store has now.

use kvs_client::VersionDigest;
use kvs_core::access::AccessSettings;
use kvs_core::account::Rights;
use kvs_core::audit::Subject;
use kvs_core::{Condition, Kind, Mode, UserId};

use super::*;
use crate::caller::AuthenticatedUser;

const KEYS: [&str; 7] = ["a", "a/a", "a/a/a", "a/a/b", "a/b", "a/c", "b"];

fn key(at: usize) -> Key {
    Key::client(KEYS[at]).unwrap()
}

const fn user(id: u8) -> UserId {
    UserId::from_bytes([id; 16])
}

pub(super) fn any_write() -> impl Strategy<Value = Write> {
    let meta =
        (prop::option::of(1..3_u8), prop::option::of(0..0x1000_u64)).prop_map(|(owner, mode)| {
            let mode = mode.map(|bits| Mode::from_bits(bits).unwrap());
            (Kind::Meta, Body::Meta(Meta { owner: owner.map(user), mode, ..Meta::default() }))
        });
    let body = prop_oneof![
        2 => meta,
        1 => Just((Kind::Meta, Body::Tombstone)),
        5 => Just((Kind::Value, Body::Value(Value::plain(ContentType::JSON, "1".into())))),
        1 => Just((Kind::Value, Body::Tombstone)),
    ];
    (0..KEYS.len(), body, 1..3_u8, any::<bool>()).prop_map(|(at, (kind, body), author, expires)| {
        let expiry = match body {
            Body::Value(_) if expires => Expiry::After(std::time::Duration::from_secs(2)),
            _ => Expiry::Never,
        };
        let (uuid, author) = (VersionId::new(Uuid::new_v4()), Some(user(author)));
        let command = Command::Put { body, expiry, condition: Condition::Always, uuid, author };
        Write { record: RecordId { kind, key: key(at) }, command }
    })
}

pub(super) fn any_caller() -> impl Strategy<Value = Caller> {
    let scopes = vec!["read", "read:a/b", "read:a/a", "admin:resources:read:a/c"];
    prop::sample::subsequence(scopes, 1..4).prop_map(caller_with)
}

pub(super) fn caller_with(scopes: Vec<&str>) -> Caller {
    let scopes = scopes.into_iter().map(|scope| scope.parse::<kvs_core::Scope>().unwrap());
    let rights = Rights {
        user: user(1),
        groups: Vec::new(),
        group_tags: Vec::new(),
        scopes: scopes.collect(),
    };
    let reader = AuthenticatedUser::hypothetical("ann".parse().unwrap(), rights, UnixMillis(0));
    let settings = AccessSettings::DEFAULT;
    Caller::of_user(reader.into(), settings)
}

/// The digest of what single reads show.
fn digest_of_reads(fixture: &Fixture, prefixes: &[Prefix]) -> String {
    VersionDigest::of((0..KEYS.len()).filter(|at| prefixes.includes(&key(*at))).filter_map(|at| {
        let version = fixture.view().current(&key(at)).unwrap().ok()?;
        Some((KEYS[at], version.uuid.uuid(), version.timestamp.millis().0))
    }))
}

fn is_match(fixture: &Fixture, prefixes: &[Prefix], digest: String) -> bool {
    let present = Present::standalone(&fixture.store, UnixMillis(fixture.now));
    let check = DigestCheck::new(prefixes, digest, ChangesCursor::beginning(&present));
    let mut outcome = DigestOutcome::Unfinished(check.into());
    while let DigestOutcome::Unfinished(check) = outcome {
        outcome = fixture.view().check_digest(check, &present).unwrap();
    }
    matches!(outcome, DigestOutcome::Same(_))
}

/// Compares the decoded permissions of all keys with those of a node that starts now.
fn check_decoded(fixture: &Fixture) {
    let loaded = MetaKeys::load(&fixture.store).unwrap();
    let view = View { metadata: &loaded, ..fixture.view() };
    let newest = |record: &RecordId| view.row(record).map(|row| row.map(|(_, version)| version));
    for key in (0..KEYS.len()).map(key) {
        let decoded = AclContext::read_present(&fixture.metadata, &key, None, view.now, newest);
        assert_eq!(decoded.unwrap(), view.acl_context(&key, None).unwrap(), "{key}");
    }
}

proptest! {
    #[test]
    fn decoded_permissions_are_those_of_the_store_at_every_step_of_a_commit(
        writes in prop::collection::vec(any_write(), 1..30),
    ) {
        let mut fixture = Fixture::new();
        for write in writes {
            fixture.metadata.begin_group(&[(write.clone(), Subject::Node)]);
            check_decoded(&fixture);
            let now = UnixMillis(fixture.now);
            let outcome = fixture.applier.apply(&fixture.store, [write], &[], now, Flush::Later);
            check_decoded(&fixture);
            fixture.metadata.committed(&outcome.unwrap());
            fixture.metadata.end_group();
            check_decoded(&fixture);
            fixture.now += 1_000;
            check_decoded(&fixture);
        }
    }

    #[test]
    fn a_list_shows_the_keys_that_single_reads_show(
        writes in prop::collection::vec(any_write(), 1..30),
        caller in any_caller(),
    ) {
        let mut fixture = Fixture::new();
        for Write { record, command } in writes {
            fixture.apply(record, command);
        }
        fixture.caller = caller;
        let is_shown = |at: &usize| fixture.view().current(&key(*at)).unwrap().is_ok();
        let shown: Vec<_> = (0..KEYS.len()).filter(is_shown).map(|at| KEYS[at]).collect();
        prop_assert_eq!(fixture.tree(&Prefix::Root, 9, 9), shown);
    }

    #[test]
    fn a_digest_matches_exactly_if_it_is_of_the_values_that_single_reads_show(
        steps in prop::collection::vec((any_write(), any_caller()), 1..20),
        prefixes in prop::collection::vec(prop::option::weighted(0.9, 0..KEYS.len()), 1..4),
        scan_keys in 1..9_usize,
    ) {
        let prefixes: Vec<_> =
            prefixes.into_iter().map(|at| at.map(key).map_or(Prefix::Root, Prefix::Under)).collect();
        let mut fixture = Fixture { scan_keys, ..Fixture::new() };
        for (Write { record, command }, caller) in steps {
            let before = digest_of_reads(&fixture, &prefixes);
            fixture.apply(record, command);
            (fixture.caller, fixture.now) = (caller, fixture.now + 700);
            let after = digest_of_reads(&fixture, &prefixes);
            prop_assert_eq!(is_match(&fixture, &prefixes, before.clone()), before == after);
            prop_assert!(is_match(&fixture, &prefixes, after));
        }
    }
}

#[test]
fn metadata_is_decoded_once_unless_a_commit_has_overtaken_its_read() {
    let mut fixture = Fixture::new();
    let command = Command::put(Body::Meta(Meta::default()), VersionId::new(Uuid::new_v4()));
    let group =
        [(Write { record: RecordId::meta(key(0)), command: command.clone() }, Subject::Node)];
    fixture.apply(RecordId::meta(key(0)), command);
    let is_read = |is_overtaken| {
        let mut is_read = false;
        let read = || {
            is_read = true;
            if is_overtaken {
                fixture.metadata.begin_group(&group);
                fixture.metadata.end_group();
            }
            Ok::<_, StoreError>((None, true))
        };
        fixture.metadata.decoded(&key(1), read).unwrap();
        is_read
    };
    assert_eq!([true, false, false].map(is_read), [true, true, false]);
}

#[test]
fn a_key_whose_metadata_was_refused_is_forgotten_unless_it_had_some() {
    let mut fixture = Fixture::new();
    let command = Command::put(Body::Meta(Meta::default()), VersionId::new(Uuid::new_v4()));
    fixture.apply(RecordId::meta(key(0)), command.clone());
    let write = |at| Write { record: RecordId::meta(key(at)), command: command.clone() };
    let have_own = || [0, 1].map(|at| fixture.metadata.may_have_own(&key(at)));
    fixture.metadata.begin_group(&[0, 1].map(|at| (write(at), Subject::Node)));
    assert_eq!(have_own(), [true, true]);
    fixture.metadata.end_group();
    assert_eq!(have_own(), [true, false]);
}
