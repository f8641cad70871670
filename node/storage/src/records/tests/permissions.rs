//! Permissions that were decoded or decided before are those that the store has now.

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

fn any_write() -> impl Strategy<Value = Write> {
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
        scopes in prop::sample::subsequence(
            vec!["read", "read:a/b", "read:a/a", "admin:resources:read:a/c"],
            1..4,
        ),
    ) {
        let mut fixture = Fixture::new();
        for Write { record, command } in writes {
            fixture.apply(record, command);
        }
        let scopes = scopes.into_iter().map(|scope| scope.parse::<kvs_core::Scope>().unwrap());
        let rights = Rights { user: user(1), groups: Vec::new(), scopes: scopes.collect() };
        let reader = AuthenticatedUser::hypothetical("ann".parse().unwrap(), rights, UnixMillis(0));
        let settings = AccessSettings { auth: true, anonymous_read: false, anonymous_write: false };
        fixture.caller = Caller::of_user(reader.into(), settings);
        let is_shown = |at: &usize| fixture.view().current(&key(*at)).unwrap().is_ok();
        let shown: Vec<_> = (0..KEYS.len()).filter(is_shown).map(|at| KEYS[at]).collect();
        prop_assert_eq!(fixture.tree(&Prefix::Root, 9, 9), shown);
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
