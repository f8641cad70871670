use kvs_storage::store::MemoryStore;

use super::keys::ClusterKeys;
use super::*;
use kvs_core::timekeeper::Start;
use kvs_core::token::{TokenError, UnixSeconds};
use kvs_core::{ScopeSet, TokenId, UserId};
use kvs_system::time::ManualClock;
use uuid::Uuid;

fn file(secrets: &[u8]) -> ClusterFile {
    let mut file = ClusterFile::new([1; 16], [secrets[0]; 32], [2; 32]);
    for secret in &secrets[1..] {
        file.add_secret([*secret; 32]).unwrap();
    }
    file
}

fn kid(text: &str) -> KeyId {
    text.parse().unwrap()
}

fn claims() -> Claims {
    Claims {
        iss: ISSUER.to_owned(),
        aud: file(&[3]).cluster().to_string(),
        sub: UserId::new(Uuid::from_u128(1)),
        scopes: ScopeSet::everything(),
        iat: UnixSeconds(1_000),
        exp: UnixSeconds(2_000),
        jti: TokenId::new(Uuid::from_u128(2)),
        groups: None,
        via: Vec::new(),
    }
}

#[test]
fn a_sealed_key_signs_with_any_of_the_secrets_and_with_no_other() {
    let cluster_keys = ClusterKeys::of(&file(&[3, 4]));
    let key = cluster_keys.seal(kid("k1"), &[9; 32], UnixMillis(5)).unwrap();
    for ring in [&[3][..], &[4], &[5, 4]] {
        let token = ClusterKeys::of(&file(ring)).sign(&key, &claims()).unwrap();
        let token = Unverified::parse(&token).unwrap();
        assert_eq!(token.verify(&PublicKey::ed25519(&key.public)), Ok(claims()));
    }
    assert!(ClusterKeys::of(&file(&[5])).sign(&key, &claims()).is_none());
    let renamed = kvs_core::account::SigningKey { kid: kid("k2"), ..key.clone() };
    assert!(cluster_keys.sign(&renamed, &claims()).is_none(), "it is sealed for its ID");
    let foreign = kvs_core::account::SigningKey { public: vec![7; 32], ..key };
    assert!(cluster_keys.sign(&foreign, &claims()).is_none(), "its public key matches");
}

#[test]
fn a_key_is_sealed_again_once_for_a_secret_that_does_not_open_it() {
    let key = ClusterKeys::of(&file(&[3])).seal(kid("k1"), &[9; 32], UnixMillis(5)).unwrap();
    assert!(ClusterKeys::of(&file(&[3])).resealed(&key).is_none());
    let again = ClusterKeys::of(&file(&[3, 4])).resealed(&key).unwrap();
    assert_eq!(again.public, key.public);
    for ring in [&[3][..], &[4], &[4, 3]] {
        assert!(ClusterKeys::of(&file(ring)).resealed(&again).is_none(), "{ring:?}");
    }
    assert!(ClusterKeys::of(&file(&[6])).resealed(&key).is_none(), "it cannot be opened");
}

#[test]
fn credentials_are_not_verified_without_a_cluster_file() {
    let lifetimes = Lifetimes { default: Duration::from_hours(1), max: Duration::from_hours(720) };
    let clock = Arc::new(NodeClock::new(Arc::new(ManualClock::at(0)), Start::default()));
    let drift = Duration::from_mins(1);
    let authenticator =
        Authenticator::load(&MemoryStore::default(), lifetimes, drift, clock).unwrap();
    assert_eq!(authenticator.authenticate("a.b.c", UnixMillis(1)), Err(AuthError::NotReady));
    authenticator.set_cluster_file(&file(&[3]));
    let refused = authenticator.authenticate("a.b.c", UnixMillis(1)).unwrap_err();
    assert!(matches!(refused, AuthError::Invalid(TokenError::Malformed(_))), "{refused:?}");
}
