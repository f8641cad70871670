//! The request and response of `POST /kv/_copy` and `POST /kv/_move`.

use serde::{Deserialize, Serialize};

/// What to copy or move.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct TransferRequest {
    /// The key to copy or move.
    pub from: String,
    /// The new key.
    pub to: String,
    /// Whether to include all keys below `from`.
    #[serde(default)]
    pub recursive: bool,
    /// Whether to replace other values that the new keys have.
    #[serde(default)]
    pub replace: bool,
}

/// How far a copy or move has come.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Transferred {
    /// The number of keys that this request and those before it have copied or moved.
    pub keys: u64,
    /// What this request could not carry over unchanged, for people.
    pub notes: Vec<String>,
    /// The work is incomplete until this is `null`: repeat the request with it as `after`.
    pub next: Option<String>,
}
