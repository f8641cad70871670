//! Signed tree heads, which nodes exchange so that none can rewrite its log unnoticed.
//!
//! Each node regularly asks the others for the head of their log, with a proof that it extends the head it saw before,
//! and keeps that head. A node that cannot prove this, or that presents another key, has rewritten its log: that is
//! logged, and both heads are kept for good.
//!
//! Heads are requested, not replicated as records: a newer record would replace the head that it must be compared with.
//! They are on disk before they are sent, or a crash would make an honest node look like one that cut its log.

use std::fmt;

use aws_lc_rs::signature::{ED25519, Ed25519KeyPair, KeyPair as _, UnparsedPublicKey};
use kvs_core::audit::{Fork, Hash, SignedTreeHead, TreeHead, fork};
use kvs_core::{NodeId, UnixMillis};
use serde::{Deserialize, Serialize};
use thiserror::Error;
use uuid::Uuid;

use super::layout;
use crate::store::{Batch, Column, Flush, Store, StoreError};

/// An Ed25519 public key.
pub type PublicKey = [u8; 32];

/// The key with which a node signs its heads. It is created with the log, never sent, and in no backup.
pub struct NodeKey {
    pair: Ed25519KeyPair,
    public: PublicKey,
}

impl NodeKey {
    /// Loads the key of a store, or creates it.
    pub fn open(store: &dyn Store) -> Result<Self, StoreError> {
        if let Some(seed) = store.get(Column::Local, layout::KEY)? {
            return Self::from_seed(&seed);
        }
        let seed: [u8; 32] = rand::random();
        let key = Self::from_seed(&seed)?;
        let mut batch = Batch::default();
        batch.put(Column::Local, layout::KEY, &seed);
        batch.put(Column::Local, layout::PUBLIC, &key.public);
        store.write(&batch, Flush::Synced)?;
        Ok(key)
    }

    fn from_seed(seed: &[u8]) -> Result<Self, StoreError> {
        let malformed = || StoreError::Damaged("the key of the audit log is malformed".into());
        let pair = Ed25519KeyPair::from_seed_unchecked(seed).map_err(|_rejected| malformed())?;
        let public = pair.public_key().as_ref().try_into().map_err(|_length| malformed())?;
        Ok(Self { pair, public })
    }

    pub const fn public(&self) -> &PublicKey {
        &self.public
    }

    pub fn sign(&self, head: TreeHead) -> SignedTreeHead {
        SignedTreeHead { head, signature: self.sign_bytes(&head.to_sign()) }
    }

    pub(super) fn sign_bytes(&self, bytes: &[u8]) -> Vec<u8> {
        self.pair.sign(bytes).as_ref().to_vec()
    }
}

impl fmt::Debug for NodeKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NodeKey(..)")
    }
}

/// Whether the head was signed with the private half of `key`.
pub fn is_signed(key: &PublicKey, signed: &SignedTreeHead) -> bool {
    is_signature(key, &signed.head.to_sign(), &signed.signature)
}

pub(super) fn is_signature(key: &[u8], bytes: &[u8], signature: &[u8]) -> bool {
    UnparsedPublicKey::new(&ED25519, key).verify(bytes, signature).is_ok()
}

/// Asks a node for its head.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct HeadRequest {
    /// The size of the log in the last head that the sender saw.
    pub since: Option<u64>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HeadResponse {
    pub head: SignedTreeHead,
    pub key: PublicKey,
    /// Consistency proof from the requested size. `None` if the log is smaller now.
    pub proof: Option<Vec<Hash>>,
}

/// What a node knows about the log of another one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObservedLog {
    /// The key of the first head.
    pub key: PublicKey,
    /// The last head that extended the ones before.
    pub head: SignedTreeHead,
    /// The first proof that the log was rewritten.
    #[serde(default)]
    pub alarm: Option<Alarm>,
}

/// Proves that a node rewrote its log, together with the last good head.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alarm {
    pub why: Rewritten,
    /// The head that does not extend the last good one.
    pub head: SignedTreeHead,
    pub key: PublicKey,
    /// When it was received.
    pub at: UnixMillis,
}

/// How it is known that a node rewrote its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, Error)]
#[serde(rename_all = "snake_case")]
pub enum Rewritten {
    #[error("its heads are signed with another key than before")]
    Key,
    #[error("its log is shorter than it was")]
    Shorter,
    /// The same size has another root.
    #[error("its log has other entries than it had")]
    Entries,
    #[error("it cannot prove that its log extends the earlier one")]
    NoProof,
}

/// Why a response is ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum InvalidResponse {
    #[error("its head is not signed with its key")]
    Signature,
    #[error("its head is of another node or cluster")]
    Unrelated,
}

/// Compares a head with what was observed before, and returns what is known now. No response lifts an alarm.
pub fn verify_response(
    (cluster, node): (Uuid, NodeId),
    known: Option<&ObservedLog>,
    response: HeadResponse,
    at: UnixMillis,
) -> Result<ObservedLog, InvalidResponse> {
    let HeadResponse { head, key, proof } = response;
    if (head.head.cluster, head.head.node) != (cluster, node) {
        return Err(InvalidResponse::Unrelated);
    }
    if !is_signed(&key, &head) {
        return Err(InvalidResponse::Signature);
    }
    let Some(known) = known else { return Ok(ObservedLog { key, head, alarm: None }) };
    let Some(why) = rewritten(known, &head.head, &key, proof.as_deref()) else {
        return Ok(ObservedLog { head, ..known.clone() });
    };
    let alarm = known.alarm.clone().unwrap_or(Alarm { why, head, key, at });
    Ok(ObservedLog { alarm: Some(alarm), ..known.clone() })
}

fn rewritten(
    known: &ObservedLog,
    head: &TreeHead,
    key: &PublicKey,
    proof: Option<&[Hash]>,
) -> Option<Rewritten> {
    if *key != known.key {
        return Some(Rewritten::Key);
    }
    // The node and its key identify the log. The earlier head can name no cluster, since a new node signs before it has one.
    let old = &TreeHead { cluster: head.cluster, ..known.head.head };
    if head.size < old.size {
        return Some(Rewritten::Shorter);
    }
    // Both heads are of this node, so `Unrelated` is no excuse.
    match fork(old, head, proof.unwrap_or_default()) {
        Ok(Fork::No) => None,
        Ok(Fork::Rewritten | Fork::Unrelated) => Some(Rewritten::Entries),
        Err(_no_proof) => Some(Rewritten::NoProof),
    }
}
