//! JSON Schemas for values.

use serde::{Deserialize, Serialize};

/// A schema in the list of `_schemas`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SchemaItem {
    /// The prefix or pattern of the keys that it is for.
    pub pattern: String,
    /// When it was set.
    pub timestamp: u64,
}

/// A value that does not meet a schema.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Violation {
    /// The key of the value.
    pub key: String,
    /// The prefix or pattern that has the schema.
    pub pattern: String,
    /// A JSON Pointer into the value; empty for the whole value.
    pub place: String,
    /// What is wrong there.
    pub reason: String,
}

/// The result of `POST /kv/{key}/_validate`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Validation {
    /// The prefixes and patterns whose schemas apply to the key.
    pub schemas: Vec<String>,
    /// Why a write of the value would be refused.
    pub violation: Option<Violation>,
}

impl std::fmt::Display for Violation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { key, pattern, place, reason } = self;
        let at = if place.is_empty() { "" } else { " at " };
        write!(f, "{key} violates the schema of {pattern}{at}{place}: {reason}")
    }
}
