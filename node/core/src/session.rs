//! Sessions: what a client has written or was shown, in a short text that it sends back. A node that
//! has seen all of that never answers with something older.
//!
//! The text is base64url of a version byte, then for each node 6 bytes of its id and the last
//! timestamp, then 8 bytes that only nodes of the same cluster can compute. A second entry of a node is that of
//! [`ClientSession::rules`]. It is never later than the first, so earlier releases, which keep the latest entry of each
//! node, read the rest unchanged. The entries of [`ClientSession::alternative`] are cut into pieces of 6 bytes, each of which
//! takes the place of an id in an entry with the timestamp 0. Earlier releases have everything up to that time, and drop them.
//!
//! Laws, each a property test: every session reads back; a text that was changed, or is of another
//! cluster, is refused.

mod holdings;

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use smallvec::SmallVec;
use thiserror::Error;

use crate::clock::Timestamp;
use crate::id::NodeTag;
use crate::version_vector::VersionVector;

pub use holdings::{Holdings, Needed};

const VERSION: u8 = 1;
/// Bytes of a tag.
const TAG: usize = 6;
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
    /// A node that has this need not have `known`. It names checkpoints (`engine/sessions.rs`) in place of writes that the
    /// client was shown before earlier ones of their origin had arrived. Empty if there are none.
    pub alternative: Session,
}

impl From<Session> for ClientSession {
    fn from(known: Session) -> Self {
        Self { known, ..Self::default() }
    }
}

impl ClientSession {
    pub fn merge(&mut self, other: &Self) {
        if !self.alternative.is_empty() || !other.alternative.is_empty() {
            self.alternative = self.alternative_or_known().clone();
            self.alternative.merge(other.alternative_or_known());
        }
        self.known.merge(&other.known);
        self.rules.merge(&other.rules);
    }

    /// Drops what is before the purge horizon, which every node has.
    pub fn forget_before(&mut self, horizon: Timestamp) {
        for part in [&mut self.known, &mut self.rules, &mut self.alternative] {
            part.retain(|_, timestamp| timestamp > horizon);
        }
    }

    fn alternative_or_known(&self) -> &Session {
        if self.alternative.is_empty() { &self.known } else { &self.alternative }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("it was changed, or comes from another cluster; leave it out to begin a new one")]
pub struct InvalidSession;

impl SessionKey {
    /// The text of a session.
    pub fn seal(&self, ClientSession { known, rules, alternative }: &ClientSession) -> String {
        let mut bytes = SmallVec::<[u8; 128]>::new();
        bytes.push(VERSION);
        let rules = rules.entries().filter(|(node, timestamp)| known.includes(*node, *timestamp));
        let entries = known.entries().chain(rules);
        bytes.extend(entries.filter(|(_, timestamp)| *timestamp > Timestamp::MIN).flat_map(encode));
        let alternative: Vec<u8> = alternative.entries().flat_map(encode).collect();
        for piece in alternative.chunks(TAG) {
            bytes.extend_from_slice(piece);
            bytes.resize(bytes.len() + ENTRY - piece.len(), 0);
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
        let mut pieces = Vec::new();
        for (node, timestamp) in entries.iter().map(decode) {
            if timestamp == Timestamp::MIN {
                pieces.extend(node.0);
            } else if session.known.includes(node, timestamp) {
                session.rules.add_entry(node, timestamp);
            } else {
                session.known.add_entry(node, timestamp);
            }
        }
        for (node, timestamp) in pieces.as_chunks::<ENTRY>().0.iter().map(decode) {
            session.alternative.add_entry(node, timestamp);
        }
        if rest.is_empty() { Ok(session) } else { Err(InvalidSession) }
    }
}

fn encode((node, timestamp): (NodeTag, Timestamp)) -> impl Iterator<Item = u8> {
    node.0.into_iter().chain(timestamp.bits().to_be_bytes())
}

fn decode(entry: &[u8; ENTRY]) -> (NodeTag, Timestamp) {
    let bits = u64::from_be_bytes(std::array::from_fn(|at| entry[TAG + at]));
    (NodeTag(std::array::from_fn(|at| entry[at])), Timestamp::from_bits(bits))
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
            entries in prop::collection::vec((any::<[u8; 16]>(), 1u64.., prop::option::of(1u64..)), 0..6),
            alternative in prop::collection::vec((any::<[u8; 16]>(), any::<u64>()), 0..5),
        ) -> ClientSession {
            let mut session = ClientSession::default();
            for (node, last) in alternative {
                session.alternative.add(NodeId::from_bytes(node), Timestamp::from_bits(last));
            }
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
            latest.retain(|_, timestamp| timestamp > Timestamp::MIN);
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
