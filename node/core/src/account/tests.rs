use proptest::prelude::*;
use uuid::Uuid;

use super::*;
use crate::clock::{Timestamp, UnixMillis};
use crate::codec;
use crate::id::{GroupId, TokenId, UserId};
use crate::key::Key;
use crate::scope::ScopeSet;
use crate::token::{Claims, TokenError, UnixSeconds};

const NOW: UnixMillis = UnixMillis(1_000_000);
const CLUSTER: Uuid = Uuid::from_u128(0xC1);

fn set(scopes: &[&str]) -> ScopeSet {
    ScopeSet::parse(scopes).unwrap()
}

fn user(number: u128) -> UserId {
    UserId::new(Uuid::from_u128(number))
}

fn name(text: &str) -> Name {
    text.parse().unwrap()
}

fn kid(text: &str) -> KeyId {
    text.parse().unwrap()
}

fn alice(id: u128, scopes: &[&str]) -> User {
    let (id, name, scopes) = (user(id), name("alice"), set(scopes));
    User { id, name, scopes, disabled: false, created_at: UnixMillis(7) }
}

fn group(id: u128, of: &str, scopes: &[&str]) -> Group {
    let id = GroupId::new(Uuid::from_u128(id));
    Group { id, name: name(of), scopes: set(scopes), created_at: UnixMillis(7) }
}

fn signing(of: &str, created_at: u64) -> SigningKey {
    let (public, sealed) = (vec![1, 2, 255], Some(vec![9; 4]));
    SigningKey { kid: kid(of), public, sealed, created_at: UnixMillis(created_at) }
}

fn token_record() -> Token {
    Token {
        id: TokenId::new(Uuid::from_u128(5)),
        user: user(1),
        issued_by: user(2),
        scopes: set(&["read:home"]),
        kid: kid("k1"),
        issued_at: UnixSeconds(10),
        expires_at: UnixSeconds(20),
        groups: None,
        via: Vec::new(),
        last_used: None,
    }
}

fn claims(sub: u128, jti: u128, scopes: &[&str]) -> Claims {
    Claims {
        iss: "kvs".to_owned(),
        aud: CLUSTER.to_string(),
        sub: user(sub),
        scopes: set(scopes),
        iat: UnixSeconds(1),
        exp: UnixSeconds(2_000),
        jti: TokenId::new(Uuid::from_u128(jti)),
        groups: None,
        via: Vec::new(),
    }
}

fn revocations() -> Vec<Revocation> {
    vec![
        // As earlier releases wrote it.
        Revocation {
            until: UnixMillis(2_060_000),
            ..Revocation::token(TokenId::new(Uuid::from_u128(5)))
        },
        Revocation::user(user(1)),
        Revocation::key(kid("k1")),
    ]
}

fn records() -> Vec<AccountRecord> {
    let membership = GroupMembership { group: GroupId::new(Uuid::from_u128(3)), user: user(1) };
    let mut records = vec![
        AccountRecord::User(alice(1, &["read", "write:a"])),
        AccountRecord::Group(group(3, "family", &["delete"])),
        AccountRecord::Membership(membership),
        AccountRecord::Token(token_record()),
        AccountRecord::SigningKey(signing("k1", 7)),
    ];
    records.extend(revocations().into_iter().map(AccountRecord::Revocation));
    records
}

#[test]
fn records_have_the_documented_keys_and_bodies() {
    let written: Vec<_> = records()
        .iter()
        .map(|record| encode(record).unwrap())
        .map(|(key, body)| format!("{key} {}", String::from_utf8(body).unwrap()))
        .collect();
    let id = |number: u32| format!("00000000-0000-0000-0000-{number:012}");
    assert_eq!(written, [
        format!("_system/users/alice {{\"format\":1,\"id\":\"{}\",\"name\":\"alice\",\"scopes\":[\"read\",\"write:a\"],\"disabled\":false,\"created_at\":7}}", id(1)),
        format!("_system/groups/family {{\"format\":1,\"id\":\"{}\",\"name\":\"family\",\"scopes\":[\"delete\"],\"created_at\":7}}", id(3)),
        format!("_system/memberships/{0}/{1} {{\"format\":1,\"group\":\"{0}\",\"user\":\"{1}\"}}", id(3), id(1)),
        format!("_system/tokens/{} {{\"format\":1,\"id\":\"{}\",\"user\":\"{}\",\"issued_by\":\"{}\",\"scopes\":[\"read:home\"],\"kid\":\"k1\",\"issued_at\":10,\"expires_at\":20}}", id(5), id(5), id(1), id(2)),
        "_system/keys/k1 {\"format\":1,\"kid\":\"k1\",\"public\":\"AQL_\",\"sealed\":\"CQkJCQ\",\"created_at\":7}".to_owned(),
        format!("_system/revoked/tokens/{}/2060000 {{\"format\":1}}", id(5)),
        format!("_system/revoked/users/{} {{\"format\":1}}", id(1)),
        "_system/revoked/keys/k1 {\"format\":1}".to_owned(),
    ]);
}

#[test]
fn a_record_decodes_to_itself() {
    for record in records().into_iter().chain([AccountRecord::DeletedUser(alice(1, &["read"]))]) {
        let (key, body) = encode(&record).unwrap();
        assert_eq!(AccountPath::parse(&key), Some(record.path()));
        assert_eq!(decode(&key, &body).unwrap(), record);
    }
}

#[test]
fn a_record_with_another_key_or_format_is_refused() {
    let (key, body) = encode(&AccountRecord::User(alice(1, &[]))).unwrap();
    let bob = Key::system("_system/users/bob").unwrap();
    assert!(matches!(decode(&bob, &body), Err(AccountRecordError::WrongKey(key)) if key == bob));
    let later = String::from_utf8(body).unwrap().replace("\"format\":1", "\"format\":2");
    let error = decode(&key, later.as_bytes()).unwrap_err().to_string();
    assert_eq!(error, "the record _system/users/alice has format 2; this build reads 1");
    assert!(matches!(decode(&key, b"{}"), Err(AccountRecordError::Json { .. })));
}

#[test]
fn each_account_has_one_path() {
    let id = "0000000a-0000-0000-0000-000000000001";
    let fine = [
        "_system/users/a:b@c+d.e-f_g",
        "_system/users/auth0|123456",
        "_system/users/repo:octo-org%2Focto-repo:environment:a%253Ab",
        "_system/groups/%2Fstaff",
        "_system/groups/%5Fa",
        "_system/groups/corp:B%C3%BCro",
        &format!("_system/tokens/{id}"),
        &format!("_system/revoked/tokens/{id}/0"),
    ];
    for text in fine {
        assert!(AccountPath::parse(&Key::system(text).unwrap()).is_some(), "{text}");
    }
    let (upper, bare) = (id.to_uppercase(), id.replace('-', ""));
    let bad = [
        "home/users/a".to_owned(),
        "_system/users".to_owned(),
        "_system/users/a/b".to_owned(),
        "_system/users/é".to_owned(),
        "_system/users/corp:é".to_owned(),
        "_system/users/corp:%c3%a9".to_owned(),
        "_system/users/%C3%A9".to_owned(),
        "_system/users/%61".to_owned(),
        "_system/users/a%2fb".to_owned(),
        "_system/users/a%".to_owned(),
        "_system/users/%FF".to_owned(),
        "_system/other/a".to_owned(),
        format!("_system/tokens/{upper}"),
        format!("_system/tokens/{bare}"),
        format!("_system/memberships/{id}"),
        format!("_system/memberships/{id}/{id}/{id}"),
        format!("_system/revoked/tokens/{id}"),
        format!("_system/revoked/tokens/{id}/01"),
        format!("_system/revoked/tokens/{id}/{}", Timestamp::MAX_MILLIS + 1),
        format!("_system/revoked/users/{id}/5"),
        format!("_system/revoked/users/{id}/5/6"),
    ];
    for text in bad {
        assert_eq!(AccountPath::parse(&Key::system(&text).unwrap()), None, "{text}");
    }
}

#[test]
fn names_are_visible_and_bounded() {
    assert!("x".repeat(MAX_NAME).parse::<Name>().is_ok());
    assert!("/".repeat(MAX_NAME / 3).parse::<Name>().is_ok());
    assert_eq!("x".repeat(MAX_NAME + 1).parse::<Name>(), Err(NameError::Length(MAX_NAME + 1)));
    assert_eq!("/".repeat(171).parse::<Name>(), Err(NameError::Length(171)));
    assert_eq!("".parse::<Name>(), Err(NameError::Length(0)));
    for text in ["_a", "-a", "a b", "a/b", "100%", "CORP\\ann", "corp:аnn", "corp:हिन्दी", "corp:🚀"]
    {
        assert_eq!(text.parse::<Name>().map(String::from).as_deref(), Ok(text));
    }
    for (text, character) in [
        (" a", ' '),
        ("a ", ' '),
        ("a  b", ' '),
        ("аlice", 'а'),
        ("é:a", 'é'),
        ("a\n", '\n'),
        ("corp:a\u{a0}b", '\u{a0}'),
        ("corp:a\u{200b}", '\u{200b}'),
        ("corp:\u{202e}nna", '\u{202e}'),
    ] {
        assert_eq!(text.parse::<Name>(), Err(NameError::Character(text.to_owned(), character)));
    }
    for text in ["-", ".", ".."] {
        assert_eq!(text.parse::<Name>(), Err(NameError::Reserved(text.to_owned())));
    }
    assert!("k".repeat(MAX_KEY_ID).parse::<KeyId>().is_ok());
    for text in ["", "k-1", "../x", &"k".repeat(MAX_KEY_ID + 1)] {
        assert_eq!(text.parse::<KeyId>(), Err(NameError::KeyId(text.to_owned())));
    }
}

#[test]
fn every_node_derives_the_same_root() {
    let created = || root_records(CLUSTER, kid("k1"), &[7; 32]).unwrap();
    let bytes = |(id, version): &(crate::RecordId, crate::Version)| {
        (id.encode(), codec::encode(version, crate::Format::One))
    };
    let all: Vec<_> = created().iter().map(bytes).collect();
    assert_eq!(all, created().iter().map(bytes).collect::<Vec<_>>());
    let mut hasher = blake3::Hasher::new();
    for (id, version) in &all {
        hasher.update(id).update(version.as_ref());
    }
    // As in earlier releases: another value would make a second root user in existing clusters.
    assert_eq!(
        hasher.finalize().to_hex().as_str(),
        "ed643690cd7ab74765bf5df67b94bb2fc4cbf907570008909ac3354fc48b575e"
    );
    assert!(created().iter().all(|(_, version)| version.timestamp == Timestamp::MIN.next()));
    let other = root_records(Uuid::from_u128(0xC2), kid("k1"), &[7; 32]).unwrap();
    assert!(created().iter().zip(&other).all(|(a, b)| a.1.uuid != b.1.uuid));
    assert_ne!(RootIds::of(CLUSTER), RootIds::of(Uuid::from_u128(0xC2)));
}

#[test]
fn root_has_every_right_until_deleted_and_no_new_node_restores_it() {
    let mut directory = Directory::default();
    let birth = |directory: &mut Directory| {
        for (id, version) in root_records(CLUSTER, kid("k1"), &[7; 32]).unwrap() {
            let crate::Body::Value(value) = &version.body else { panic!("{version:?}") };
            directory.put(version.timestamp, decode(&id.key, &value.bytes().unwrap()).unwrap());
        }
    };
    birth(&mut directory);
    let root = Claims { sub: RootIds::of(CLUSTER).user, ..claims(0, 1, &["*"]) };
    assert_eq!(directory.rights(&kid("k1"), &root, NOW).unwrap().scopes, ScopeSet::everything());
    directory.remove(&AccountPath::User(name(ROOT_USER)));
    directory.put(Timestamp::MAX, AccountRecord::Revocation(Revocation::user(root.sub)));
    birth(&mut directory);
    assert_eq!(
        directory.rights(&kid("k1"), &root, UnixMillis(Timestamp::MAX_MILLIS)),
        Err(TokenError::User)
    );
    assert_eq!(directory.users(NOW).count(), 0);
}

#[test]
fn effective_rights_are_what_the_token_and_the_user_or_groups_hold() {
    let mut directory = Directory::default();
    directory.put(Timestamp::MIN, AccountRecord::User(alice(1, &["read:a"])));
    directory.put(
        Timestamp::MIN,
        AccountRecord::Group(group(3, "family", &["write", "admin:users:read"])),
    );
    let rights = |directory: &Directory, scopes: &[&str]| {
        directory.rights(&kid("k1"), &claims(1, 5, scopes), NOW).unwrap()
    };
    assert_eq!(rights(&directory, &["*"]).scopes, set(&["read:a"]));
    directory.put(Timestamp::MIN, records().remove(2));
    assert_eq!(rights(&directory, &["*"]).scopes, set(&["read:a", "write", "admin:users:read"]));
    assert_eq!(
        rights(&directory, &["read", "write:b", "delete"]).scopes,
        set(&["read:a", "write:b"])
    );
    assert_eq!(rights(&directory, &["*"]).groups.len(), 1);
    directory.remove(&AccountPath::Group(name("family")));
    assert_eq!(rights(&directory, &["*"]).scopes, set(&["read:a"]));
    directory
        .put(Timestamp::MIN, AccountRecord::User(User { disabled: true, ..alice(1, &["read"]) }));
    assert_eq!(directory.rights(&kid("k1"), &claims(1, 5, &["*"]), NOW), Err(TokenError::User));
}

#[test]
fn a_name_that_is_used_again_inherits_nothing() {
    let mut directory = Directory::default();
    records().into_iter().take(3).for_each(|record| directory.put(Timestamp::MIN, record));
    directory.put(Timestamp::MIN, AccountRecord::User(alice(9, &["read"])));
    assert_eq!(directory.rights(&kid("k1"), &claims(1, 5, &["*"]), NOW), Err(TokenError::User));
    let rights = directory.rights(&kid("k1"), &claims(9, 6, &["*"]), NOW).unwrap();
    assert_eq!((rights.groups, rights.scopes), (vec![], set(&["read"])));
}

#[test]
fn revocations_refuse_the_token_the_key_and_the_user() {
    let base = || {
        let mut directory = Directory::default();
        directory.put(Timestamp::MIN, AccountRecord::User(alice(1, &["read"])));
        directory
    };
    let errors = [TokenError::Revoked, TokenError::User, TokenError::Revoked];
    for (revocation, error) in revocations().into_iter().zip(errors) {
        let mut directory = base();
        directory.put(Timestamp::MIN, AccountRecord::Revocation(revocation));
        assert_eq!(directory.rights(&kid("k1"), &claims(1, 5, &["*"]), NOW), Err(error));
    }
}

#[test]
fn a_token_ends_with_the_revocation_of_an_ancestor_but_not_with_its_sign_out_or_departure() {
    let parent = Ancestor { user: user(2), token: TokenId::new(Uuid::from_u128(4)) };
    let child = Claims { via: vec![parent], ..claims(1, 5, &["*"]) };
    for (revocation, is_ended) in [
        (Revocation::with_descendants(parent.token), true),
        (Generation::FIRST.next(NOW).revocation(parent.user), true),
        (Revocation::token(parent.token), false),
        (Revocation::user(parent.user), false),
    ] {
        assert_eq!(revocation.expires_at(), None);
        let (key, body) = encode(&AccountRecord::Revocation(revocation)).unwrap();
        let mut directory = Directory::default();
        directory.put(Timestamp::MIN, AccountRecord::User(alice(1, &["read"])));
        directory.put(Timestamp::MIN, decode(&key, &body).unwrap());
        let refusal = directory.rights(&kid("k1"), &child, NOW).err();
        assert_eq!(refusal, is_ended.then_some(TokenError::Revoked), "{key}");
    }
}

#[test]
fn a_revocation_outlasts_its_token_on_every_clock() {
    let revocation = &revocations()[0];
    assert_eq!(revocation.expires_at(), Some(UnixMillis(2_060_000)));
    assert!(
        revocation.is_in_force(UnixMillis(2_059_999))
            && !revocation.is_in_force(UnixMillis(2_060_000))
    );
    let mut directory = Directory::default();
    directory.put(Timestamp::MIN, AccountRecord::Revocation(revocation.clone()));
    directory.purge_expired(UnixMillis(2_059_999));
    assert!(directory.is_revoked(revocation.what(), NOW));
    directory.purge_expired(UnixMillis(2_060_000));
    assert!(!directory.is_revoked(revocation.what(), NOW));
}

#[test]
fn a_key_signs_once_all_members_have_it_or_no_other_is_left() {
    let mut directory = Directory::default();
    directory.put(Timestamp::from_bits(1), AccountRecord::SigningKey(signing("k1", 0)));
    directory.put(Timestamp::from_bits(50), AccountRecord::SigningKey(signing("k2", 50)));
    let signs = |directory: &Directory, purge_horizon| {
        directory
            .signs(Timestamp::from_bits(purge_horizon), NOW, |_| true)
            .map(|key| key.kid.to_string())
    };
    assert_eq!(signs(&directory, 49).as_deref(), Some("k1"));
    assert_eq!(signs(&directory, 50).as_deref(), Some("k2"));
    directory.put(Timestamp::MIN, AccountRecord::Revocation(Revocation::key(kid("k1"))));
    assert_eq!(signs(&directory, 49).as_deref(), Some("k2"), "a member is away");
    assert!(directory.signing_key(&kid("k1"), NOW).is_none());
    directory.put(Timestamp::MIN, AccountRecord::Revocation(Revocation::key(kid("k2"))));
    assert_eq!(signs(&directory, 50), None);
}

#[test]
fn granting_a_scope_requires_it() {
    let held = set(&["admin:tokens:create", "admin:groups:*", "read:home"]);
    let none = ScopeSet::EMPTY;
    assert_eq!(may_change(&held, &none, &set(&["read:home/room"])), Ok(()));
    assert_eq!(may_change(&held, &none, &set(&["*"])), Err(MissingScope("*".parse().unwrap())));
    assert_eq!(
        may_change(&held, &none, &set(&["read"])),
        Err(MissingScope("read".parse().unwrap()))
    );
    // Not even to revoke it: root cannot be weakened by users with fewer scopes.
    assert_eq!(may_change(&held, &set(&["*"]), &none), Err(MissingScope("*".parse().unwrap())));
}

proptest! {
    /// Different names have different records, and each key has its name.
    #[test]
    fn a_name_is_read_from_its_key(text in "[a-z]{0,3}:?\\PC{1,40}") {
        if let Ok(name) = text.parse::<Name>() {
            for path in [AccountPath::User(name.clone()), AccountPath::Group(name)] {
                prop_assert_eq!(AccountPath::parse(&path.key().unwrap()), Some(path));
            }
        }
    }

    /// The order of records does not matter, nor how often each arrives, as long as the last one of
    /// each path is the same. Revocations are never lost.
    #[test]
    fn the_order_of_arrival_does_not_matter(
        order in Just((0..8).collect::<Vec<usize>>()).prop_shuffle(),
        noise in prop::collection::vec((0usize..8, any::<bool>()), 0..20),
    ) {
        let records = records();
        let mut plain = Directory::default();
        for record in &records {
            plain.put(Timestamp::MIN, record.clone());
        }
        let mut noisy = Directory::default();
        for (at, put) in noise {
            if put { noisy.put(Timestamp::MAX, records[at].clone()) } else { noisy.remove(&records[at].path()) }
        }
        for at in order {
            noisy.put(Timestamp::MIN, records[at].clone());
        }
        prop_assert_eq!(format!("{plain:?}"), format!("{noisy:?}"));
        for revocation in revocations() {
            noisy.remove(&AccountPath::Revocation(revocation.clone()));
            prop_assert!(noisy.is_revoked(revocation.what(), NOW));
        }
    }

    #[test]
    fn any_key_is_one_account_path_or_none(text in "_system(/(users|groups|members|tokens|keys|revoked|a|0|00000000-0000-0000-0000-00000000000[0-9a-fA-F])){1,5}") {
        let key = Key::system(&text).unwrap();
        if let Some(path) = AccountPath::parse(&key) {
            prop_assert_eq!(path.key().unwrap(), key);
        }
    }
}

proptest! {
    /// The clocks of the revocations are arbitrary, and so is the order in which they arrive.
    #[test]
    fn only_tokens_whose_issuer_knew_the_last_revocation_of_their_user_are_valid(
        clocks in prop::collection::vec(0..1_u64 << 47, 1..5),
        random: [u8; 16],
        is_reversed: bool,
    ) {
        let random = uuid::Builder::from_random_bytes(random).into_uuid();
        let (mut issuer, mut tokens, mut revocations) = (Directory::default(), vec![], vec![]);
        for clock in clocks {
            tokens.push(issuer.generation(user(1)).token_id(random));
            let revocation = issuer.generation(user(1)).next(UnixMillis(clock)).revocation(user(1));
            issuer.put(Timestamp::MIN, AccountRecord::Revocation(revocation.clone()));
            revocations.push(revocation);
        }
        let (mut other, new) = (Directory::default(), issuer.generation(user(1)).token_id(random));
        if is_reversed {
            revocations.reverse();
        }
        for revocation in revocations {
            let (key, body) = encode(&AccountRecord::Revocation(revocation)).unwrap();
            other.put(Timestamp::MIN, decode(&key, &body).unwrap());
            prop_assert!(!other.is_token_revoked(user(1), new, NOW));
        }
        for token in tokens {
            prop_assert!(other.is_token_revoked(user(1), token, NOW));
            prop_assert!(!other.is_token_revoked(user(2), token, NOW));
        }
    }
}
