//! The tamper-evident audit log of a node.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// The response of `GET /api/audit`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditPage {
    /// The signed head that covers the entries.
    pub head: AuditHead,
    /// The entries, oldest first.
    pub entries: Vec<AuditEntry>,
    /// The `from` of the next page. Missing on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<u64>,
    /// The number of entries that this page has passed over, because their archives were deleted or moved.
    #[serde(default)]
    pub absent: u64,
    /// The names of all members by their ids, with the node that answers. Each of them has a log of its own.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(value_type = BTreeMap<String, String>))]
    pub members: BTreeMap<Uuid, String>,
    /// The same for the nodes that have left the cluster or were removed. Their logs cannot be listed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[cfg_attr(feature = "openapi", schema(value_type = BTreeMap<String, String>))]
    pub former_members: BTreeMap<Uuid, String>,
    /// With `key`: the id of its current value or tombstone on the node that answers. If no member lists an entry with this
    /// `uuid`, the logs cannot tell who has changed the key last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_change: Option<Uuid>,
}

/// The response of `GET /api/audit/head`: the last signed state of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditHead {
    /// The id of the cluster; all zeros for a node without one.
    pub cluster: Uuid,
    /// The id of the node.
    pub node: Uuid,
    /// The number of entries.
    pub size: u64,
    /// The root of the Merkle tree (RFC 6962) of all entries, in hexadecimal.
    pub root: String,
    /// When the head was signed, in Unix milliseconds.
    pub time: u64,
    /// The Ed25519 signature, in hexadecimal.
    pub signature: String,
    /// The public key of the signature, in hexadecimal.
    pub key: String,
    /// With `since`: the proof that this log extends the log of that size.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proof: Option<Vec<String>>,
    /// The heads of other nodes that this node keeps.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub peers: Vec<AuditPeer>,
}

/// What a node knows about the log of another node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditPeer {
    /// The id of the other node.
    pub node: Uuid,
    /// The number of entries in its last verified head.
    pub size: u64,
    /// When that head was signed, in Unix milliseconds.
    pub time: u64,
    /// The proof that the node changed old entries, as text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rewritten: Option<String>,
    /// Since when the node sends no head although it is reachable, in Unix milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub silent_since: Option<u64>,
}

/// The body of `POST /api/audit/acknowledgements`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct AcknowledgeRequest {
    /// The id or name of the member whose log was rewritten.
    pub node: String,
}

/// The evidence that a node keeps of a rewritten log after its alarm was acknowledged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AcknowledgedRewrite {
    /// The id of the node whose log was rewritten.
    pub node: Uuid,
    /// How the rewrite was detected, as text.
    pub reason: String,
    /// When it was detected, in Unix milliseconds.
    pub detected: u64,
    /// When it was acknowledged, in Unix milliseconds.
    pub acknowledged: u64,
    /// The id of the user who acknowledged it. Missing for the admin socket, and without authentication.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<Uuid>,
    /// The id of the node that accepted the acknowledgement, and has it in its log.
    pub via: Uuid,
    /// The last head of the earlier log.
    pub before: AuditHead,
    /// The first head that did not extend it.
    pub after: AuditHead,
}

/// An entry of the audit log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditEntry {
    /// The position in the log, counted from 0.
    pub sequence: u64,
    /// When the event happened, in Unix milliseconds of the node's clock.
    pub time: u64,
    /// The event: `write`, `delete`, `metadata`, `denial`, `admin`, `token-use`, `account-applied`, `login-failures`,
    /// `started` or `peer-rewrote`.
    pub event: String,
    /// The version, token or node that the event is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uuid: Option<Uuid>,
    /// The right that was used or missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub right: Option<String>,
    /// The number of requests with invalid credentials.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<u32>,
    /// The caller: `anonymous`, `socket`, `node`, or `user`, `address` or `peer` followed by a colon and a name.
    pub subject: String,
    /// The name of the caller, if that is a user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The account that was changed, in words, such as `user ann in group ops`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account: Option<String>,
    /// How that account was changed, in words, such as `disabled`. The signature does not cover this text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change: Option<String>,
    /// The keyed hash of the record. The query parameter `key` finds the entries of a key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The result: `done`, `refused` or `failed`.
    pub outcome: String,
    /// The leaf hash in the Merkle tree.
    pub hash: String,
    /// The bytes that the leaf hash is computed from, in hexadecimal.
    pub bytes: String,
    /// With `proofs`: the proof that the head covers the entry, from the leaf up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proof: Option<Vec<String>>,
}
