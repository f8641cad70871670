//! Sessions: what a client has written or was shown, in a short text that it sends back. A node that
//! has seen all of that never answers with something older.
//!
//! The text is base64url of a version byte, then for each node 6 bytes of its id and the last
//! timestamp, then 8 bytes that only nodes of the same cluster can compute. A second entry of a node is that of
//! [`ClientSession::rules`]. It is never later than the first, so earlier releases, which keep the latest entry of each
//! node, read the rest unchanged.
//!
//! Laws, each a property test: every session reads back; a text that was changed, or is of another
//! cluster, is refused.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use thiserror::Error;

use crate::clock::Timestamp;
use crate::id::NodeTag;
use crate::version_vector::VersionVector;

const VERSION: u8 = 1;
/// Bytes of an entry: a tag and a timestamp.
const ENTRY: usize = 14;
/// Bytes of the signature.
const SIGNATURE: usize = 8;

/// Signs sessions. All nodes of a cluster have the same key, for as long as the cluster exists.
#[derive(Clone)]
pub struct SessionKey([u8; 32]);

impl SessionKey {
    /// The key of the cluster with this secret.
    pub fn derive(secret: &[u8; 32]) -> Self {
        Self(blake3::derive_key("kvs 2026-12-23 client sessions", secret))
    }

    fn sign(&self, content: &[u8]) -> [u8; SIGNATURE] {
        let hash = blake3::keyed_hash(&self.0, content);
        std::array::from_fn(|at| hash.as_bytes()[at])
    }
}

impl fmt::Debug for SessionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SessionKey(…)")
    }
}

/// What a client knows.
pub type Session = VersionVector;

/// What the text of a session holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientSession {
    pub known: Session,
    /// The part of `known` up to its last changes of metadata and accounts. They decide whether a write is allowed, when
    /// it expires and how many nodes must have it, so even a write that needs no earlier value waits for them.
    pub rules: Session,
}

impl ClientSession {
    pub fn merge(&mut self, other: &Self) {
        self.known.merge(&other.known);
        self.rules.merge(&other.rules);
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("it was changed, or comes from another cluster; leave it out to begin a new one")]
pub struct InvalidSession;

impl SessionKey {
    /// The text of a session.
    pub fn seal(&self, ClientSession { known, rules }: &ClientSession) -> String {
        let count = known.entries().len() + rules.entries().len();
        let mut bytes = Vec::with_capacity(1 + ENTRY * count + SIGNATURE);
        bytes.push(VERSION);
        let rules = rules.entries().filter(|(node, timestamp)| known.includes(*node, *timestamp));
        for (node, timestamp) in known.entries().chain(rules) {
            bytes.extend_from_slice(&node.0);
            bytes.extend_from_slice(&timestamp.bits().to_be_bytes());
        }
        bytes.extend_from_slice(&self.sign(&bytes));
        URL_SAFE_NO_PAD.encode(bytes)
    }

    /// Reads the text of a session.
    pub fn open(&self, text: &str) -> Result<ClientSession, InvalidSession> {
        let bytes = URL_SAFE_NO_PAD.decode(text).map_err(|_text| InvalidSession)?;
        let (content, signature) = bytes.split_last_chunk::<SIGNATURE>().ok_or(InvalidSession)?;
        let differing = self.sign(content).iter().zip(signature).fold(0, |all, (a, b)| all | a ^ b);
        let Some((&VERSION, entries)) = content.split_first().filter(|_| differing == 0) else {
            return Err(InvalidSession);
        };
        let mut session = ClientSession::default();
        let (entries, rest) = entries.as_chunks::<ENTRY>();
        for entry in entries {
            let (Some(node), Some(timestamp)) = (entry.first_chunk(), entry.last_chunk()) else {
                return Err(InvalidSession);
            };
            let timestamp = Timestamp::from_bits(u64::from_be_bytes(*timestamp));
            let is_second = session.known.includes(NodeTag(*node), timestamp);
            let part = if is_second { &mut session.rules } else { &mut session.known };
            part.add_entry(NodeTag(*node), timestamp);
        }
        if rest.is_empty() { Ok(session) } else { Err(InvalidSession) }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::id::NodeId;

    fn key(byte: u8) -> SessionKey {
        SessionKey::derive(&[byte; 32])
    }

    prop_compose! {
        fn session()(
            entries in prop::collection::vec((any::<[u8; 16]>(), any::<u64>(), any::<Option<u64>>()), 0..6),
        ) -> ClientSession {
            let mut session = ClientSession::default();
            for (node, last, rule) in entries {
                session.known.add(NodeId::from_bytes(node), Timestamp::from_bits(last));
                if let Some(rule) = rule {
                    session.rules.add(NodeId::from_bytes(node), Timestamp::from_bits(rule.min(last)));
                }
            }
            session
        }
    }

    proptest! {
        #[test]
        fn a_session_reads_back(session in session()) {
            prop_assert_eq!(key(1).open(&key(1).seal(&session)), Ok(session));
        }

        #[test]
        fn earlier_releases_read_what_the_client_knows(session in session()) {
            let bytes = URL_SAFE_NO_PAD.decode(key(1).seal(&session)).unwrap();
            let mut latest = Session::default();
            for entry in bytes[1..bytes.len() - SIGNATURE].as_chunks::<ENTRY>().0 {
                let bits = u64::from_be_bytes(*entry.last_chunk().unwrap());
                latest.add_entry(NodeTag(*entry.first_chunk().unwrap()), Timestamp::from_bits(bits));
            }
            prop_assert_eq!(latest, session.known);
        }

        #[test]
        fn a_session_of_another_cluster_is_refused(session in session()) {
            prop_assert_eq!(key(2).open(&key(1).seal(&session)), Err(InvalidSession));
        }

        #[test]
        fn a_changed_session_is_refused(
            session in session(),
            at in any::<prop::sample::Index>(),
            change in 1u8..,
        ) {
            let mut bytes = URL_SAFE_NO_PAD.decode(key(1).seal(&session)).unwrap();
            let at = at.index(bytes.len());
            bytes[at] ^= change;
            let text = URL_SAFE_NO_PAD.encode(&bytes);
            prop_assert_eq!(key(1).open(&text), Err(InvalidSession));
            prop_assert_eq!(key(1).open(&text[..at]), Err(InvalidSession));
        }

        #[test]
        fn any_text_is_read_or_refused(text in ".{0,100}") {
            drop(key(1).open(&text));
        }
    }

    #[test]
    fn a_session_of_three_nodes_is_short() {
        let mut session = ClientSession::default();
        for node in 0..3 {
            session.known.add(NodeId::from_bytes([node; 16]), Timestamp::MAX);
        }
        assert_eq!(key(1).seal(&session).len(), 68);
    }
}
