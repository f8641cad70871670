//! Keys that sign tokens. The first one is in the cluster file; later ones are records in the store, whose private keys
//! are encrypted (sealed) with the secrets of the cluster file.

use aws_lc_rs::aead::{AES_256_GCM, Aad, MAX_TAG_LEN, NONCE_LEN, Nonce, RandomizedNonceKey};
use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};
use jsonwebtoken::EncodingKey;
use kvs_client::ClusterFile;
use kvs_core::UnixMillis;
use kvs_core::account::{KeyId, SigningKey};
use serde::Serialize;
use uuid::Uuid;

use crate::auth::jwt;

/// The length of a sealed private key in bytes.
const SEALED_LEN: usize = NONCE_LEN + 32 + MAX_TAG_LEN;

/// The keys of the cluster file that concern tokens.
#[derive(Clone)]
#[expect(missing_debug_implementations, reason = "it holds secrets")]
pub struct ClusterKeys {
    /// The audience of tokens.
    pub cluster: Uuid,
    /// The public names of the file's secrets.
    pub(crate) fingerprints: Vec<String>,
    first: (String, [u8; 32]),
    /// Secrets that seal private keys: the current one and, during a rotation, others.
    secrets: Vec<[u8; 32]>,
}

impl ClusterKeys {
    pub(crate) fn of(file: &ClusterFile) -> Self {
        let first = (file.signing_key().id().to_owned(), *file.signing_key().seed());
        let secrets = (0..file.secrets().len()).filter_map(|at| file.accounts_key(at)).collect();
        Self { cluster: file.cluster(), fingerprints: file.fingerprints(), first, secrets }
    }

    /// Returns the ID and the public key of the first key.
    pub(crate) fn first(&self) -> Option<(KeyId, Vec<u8>)> {
        let (kid, seed) = &self.first;
        Some((kid.parse().ok()?, public(seed)?))
    }

    /// Seals a private key with each secret, so that a node with any of them can open it.
    pub(crate) fn seal(&self, kid: KeyId, seed: &[u8; 32], now: UnixMillis) -> Option<SigningKey> {
        let copies: Option<Vec<_>> =
            self.secrets.iter().map(|secret| seal(secret, seed, &kid)).collect();
        let public = public(seed)?;
        let sealed = Some(copies?.concat());
        Some(SigningKey { kid, public, sealed, created_at: now })
    }

    /// Signs a token. Returns `None` if no secret opens the private key.
    pub(crate) fn sign(&self, key: &SigningKey, claims: &impl Serialize) -> Option<String> {
        let seed = self.seed(key)?;
        let pair = Ed25519KeyPair::from_seed_unchecked(&seed).ok()?;
        // A record whose keys do not match would create tokens that no node accepts.
        if pair.public_key().as_ref() != key.public {
            return None;
        }
        let private = EncodingKey::from_ed_der(pair.to_pkcs8v1().ok()?.as_ref());
        jwt::sign(claims, &key.kid, &private)
    }

    pub(crate) fn can_sign_with(&self, key: &SigningKey) -> bool {
        self.seed(key).is_some()
    }

    fn seed(&self, key: &SigningKey) -> Option<[u8; 32]> {
        if self.first.0 == key.kid.as_str() {
            return Some(self.first.1);
        }
        self.secrets.iter().find_map(|secret| open(secret, key))
    }

    /// Seals the key again if one of the secrets does not open it; returns `None` if all do.
    pub(crate) fn resealed(&self, key: &SigningKey) -> Option<SigningKey> {
        key.sealed.as_ref()?;
        if self.secrets.iter().all(|secret| open(secret, key).is_some()) {
            return None;
        }
        let seed = self.seed(key)?;
        self.seal(key.kid.clone(), &seed, key.created_at)
    }
}

fn seal(secret: &[u8; 32], seed: &[u8; 32], kid: &KeyId) -> Option<Vec<u8>> {
    let key = RandomizedNonceKey::new(&AES_256_GCM, secret).ok()?;
    let mut sealed = seed.to_vec();
    let about = Aad::from(kid.as_str().as_bytes());
    let nonce = key.seal_in_place_append_tag(about, &mut sealed).ok()?;
    Some([nonce.as_ref().as_slice(), &sealed].concat())
}

/// Returns the private key if a copy of it is sealed with this secret.
fn open(secret: &[u8; 32], signing: &SigningKey) -> Option<[u8; 32]> {
    let key = RandomizedNonceKey::new(&AES_256_GCM, secret).ok()?;
    signing.sealed.as_deref()?.as_chunks::<SEALED_LEN>().0.iter().find_map(|copy| {
        let (nonce, sealed) = copy.split_at(NONCE_LEN);
        let mut seed = sealed.to_vec();
        let nonce = Nonce::try_assume_unique_for_key(nonce).ok()?;
        let about = Aad::from(signing.kid.as_str().as_bytes());
        let opened = key.open_in_place(nonce, about, &mut seed).ok()?;
        (&*opened).try_into().ok()
    })
}

fn public(seed: &[u8; 32]) -> Option<Vec<u8>> {
    let pair = Ed25519KeyPair::from_seed_unchecked(seed).ok()?;
    Some(pair.public_key().as_ref().to_vec())
}
