//! The space that prefixes take, and their quotas.

use serde::{Deserialize, Serialize};

/// What a write needs of a quota besides its key and its compressed value.
pub const VERSION_BYTES: usize = 128;

/// What a key and all keys below it take on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PrefixUsage {
    /// The prefix, which is empty for the root.
    pub prefix: String,
    /// The number of keys that have a value.
    pub keys: u64,
    /// The stored size of these keys, with their compressed values and their metadata.
    pub bytes: u64,
    /// The stored size of older versions, and of deleted and expired keys.
    pub history_bytes: u64,
}

/// The response of `GET /kv/{prefix}/_usage`. It counts only what the caller may read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct UsageReport {
    /// The prefix as a whole.
    pub total: PrefixUsage,
    /// Its direct children, largest first.
    pub children: Vec<PrefixUsage>,
    /// The number of smaller children that were left out.
    pub omitted: u64,
}

/// The body of `PUT /kv/{prefix}/_quota`. It has at least one limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct QuotaRequest {
    /// The most stored bytes, including history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(format = "uint64"))]
    pub max_bytes: Option<u64>,
    /// The most keys with a value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(format = "uint64"))]
    pub max_keys: Option<u64>,
}

/// The limits of a prefix, and its use on the answering node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Quota {
    /// The prefix, which is empty for the root.
    pub prefix: String,
    /// The most stored bytes, including history.
    pub max_bytes: Option<u64>,
    /// The most keys with a value.
    pub max_keys: Option<u64>,
    /// The stored bytes, including history.
    pub bytes: u64,
    /// The number of keys with a value.
    pub keys: u64,
}
