//! Secrets, and the keys that are derived from them by HKDF-SHA256 with the id of the cluster as salt.
//!
//! Each purpose has a label of its own, so that no key reveals another. Labels and results are part of the format: nodes of
//! different releases must derive the same keys.

use std::fmt::{self, Write as _};

use aws_lc_rs::hkdf::{HKDF_SHA256, Salt};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::ClusterFile;

const GOSSIP: &[u8] = b"kvs cluster file 1: gossip";
const AUTHORITY: &[u8] = b"kvs cluster file 1: authority";
const ACCOUNTS: &[u8] = b"kvs cluster file 1: accounts";
const STORE_CA: &[u8] = b"kvs cluster file 1: store ca";
const DIGEST: &[u8] = b"kvs cluster file 1: digest";
const FINGERPRINT: &[u8] = b"kvs cluster file 1: fingerprint";
const KEY_ID: &[u8] = b"kvs cluster file 1: key id";

/// One secret of a cluster file, which debug output does not contain.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret([u8; 32]);

impl Secret {
    pub(super) const fn new(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    pub(super) const fn bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(..)")
    }
}

/// An Ed25519 key that signs tokens.
#[derive(Clone, PartialEq, Eq)]
pub struct SigningKey {
    id: String,
    seed: [u8; 32],
}

impl SigningKey {
    /// The id is derived from the seed, but does not reveal it.
    pub(super) fn new(seed: [u8; 32]) -> Self {
        let id = hkdf(&[], &seed, KEY_ID);
        Self { id: hex(id.get(..8).unwrap_or_default()), seed }
    }

    pub(super) const fn with_id(id: String, seed: [u8; 32]) -> Self {
        Self { id, seed }
    }

    /// The id, which tokens have as `kid`.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// The seed, which is as confidential as the cluster file.
    pub const fn seed(&self) -> &[u8; 32] {
        &self.seed
    }
}

impl fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SigningKey").field("id", &self.id).finish_non_exhaustive()
    }
}

/// Secrets are given by their index in the file.
impl ClusterFile {
    /// The key that encrypts gossip datagrams.
    pub fn gossip_key(&self, at: usize) -> Option<[u8; 32]> {
        self.derive(at, GOSSIP)
    }

    /// The seed of the Ed25519 key that signs the certificates of nodes.
    pub fn tls_seed(&self, at: usize) -> Option<[u8; 32]> {
        self.derive(at, AUTHORITY)
    }

    /// The key that encrypts the private keys of tokens.
    pub fn accounts_key(&self, at: usize) -> Option<[u8; 32]> {
        self.derive(at, ACCOUNTS)
    }

    /// The key of the digest tree of a new cluster. It stays the same when secrets are replaced: nodes store it, and send it to
    /// nodes that join.
    pub fn digest_key(&self) -> [u8; 32] {
        self.derive(0, DIGEST).unwrap_or_default()
    }

    /// Public names of all secrets, of 8 hexadecimal digits, in their order.
    pub fn fingerprints(&self) -> Vec<String> {
        let derived = (0..self.secrets.len()).filter_map(|at| self.derive(at, FINGERPRINT));
        derived.map(|bytes| hex(bytes.get(..4).unwrap_or_default())).collect()
    }

    /// The seeds of the authorities that clients trust, of which the first signs. Until the owner replaces it, there is one.
    /// It comes from the signing key, which no rotation of the secrets changes: clients and edges keep it for years.
    pub(crate) fn ca_seeds(&self) -> Vec<[u8; 32]> {
        if self.authorities.is_empty() {
            vec![hkdf(self.cluster.as_bytes(), self.signing_key.seed(), STORE_CA)]
        } else {
            self.authorities.iter().map(|seed| *seed.bytes()).collect()
        }
    }

    fn derive(&self, at: usize, label: &[u8]) -> Option<[u8; 32]> {
        let secret = self.secrets.get(at).map(Secret::bytes)?;
        Some(hkdf(self.cluster.as_bytes(), secret, label))
    }
}

fn hkdf(salt: &[u8], secret: &[u8; 32], label: &[u8]) -> [u8; 32] {
    let key = Salt::new(HKDF_SHA256, salt).extract(secret);
    let mut derived = [0; 32];
    let filled = key.expand(&[label], HKDF_SHA256).and_then(|okm| okm.fill(&mut derived));
    filled.expect("HKDF-SHA256 can derive 32 bytes from any label");
    derived
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        // Writing to a String cannot fail.
        let _ = write!(text, "{byte:02x}");
        text
    })
}

pub(super) fn encode(bytes: &[u8; 32]) -> String {
    STANDARD.encode(bytes)
}

/// Errors do not contain the text.
pub(super) fn decode(text: &str) -> Result<[u8; 32], String> {
    let bytes = STANDARD.decode(text).map_err(|_contains_text| "is not base64".to_owned())?;
    let length = bytes.len();
    bytes.try_into().map_err(|_bytes| format!("must have 32 bytes, not {length}"))
}
