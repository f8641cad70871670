//! The request and response of `POST /kv/_batch`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize, Serializer};
use serde_json::value::RawValue;
use uuid::Uuid;

use super::{
    problem::Problem,
    value::{Stored, Value, ValueError, Written, some},
};

/// The body of a batch: up to 1,000 operations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct BatchRequest {
    /// The operations, in their order.
    pub items: Vec<BatchItem>,
    /// Whether all operations are executed or none. Otherwise each is atomic on its own.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub atomic: bool,
}

/// The response of `POST /api/import`: the requests that write what a file has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ParsedFile {
    /// The format of the file, as `kvs import --from` names it.
    pub format: String,
    /// Items for a batch. Their values are in `data_base64`, also if they are JSON.
    pub items: Vec<BatchItem>,
    /// Entries that cannot be written, with the reason; at most 100.
    pub invalid: Vec<String>,
    /// The same entries, for a program that offers their remedies itself. Nodes before 0.5 omit this.
    #[serde(default)]
    pub problems: Vec<ImportProblem>,
    /// Where other programs read the file differently. Nodes before 0.5 omit this.
    #[serde(default)]
    pub notices: Vec<String>,
    /// The numbers of entries that have no meaning here, by kind.
    pub left_out: BTreeMap<String, u64>,
}

/// Why an entry of a file cannot be written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ImportProblem {
    /// The error message, without the advice that `rename` or `decimal` represents.
    pub reason: String,
    /// A rule for the parameter `rename` that gives the entry a valid key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rename: Option<String>,
    /// Whether the entry needs the parameter `decimal`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub decimal: bool,
}

/// An operation of a batch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "op", rename_all = "lowercase", try_from = "BatchItemFields")]
pub enum BatchItem {
    /// Reads a key.
    Get {
        /// The key.
        key: String,
    },
    /// Writes a key.
    Put {
        /// The key.
        key: String,
        /// The value. If it is JSON, its field is `value` here.
        #[serde(flatten, serialize_with = "as_put")]
        value: Value,
        /// The time to live, such as `1h`.
        #[serde(skip_serializing_if = "Option::is_none")]
        ttl: Option<String>,
        /// Write only if one of these is the current version, as the header `If-Match`.
        #[serde(skip_serializing_if = "Option::is_none")]
        if_match: Option<String>,
        /// `*`: write only if the key has no value, as the header `If-None-Match`. Another node may accept a write at the same
        /// time.
        #[serde(skip_serializing_if = "Option::is_none")]
        if_none_match: Option<String>,
    },
    /// Deletes a key.
    Delete {
        /// The key.
        key: String,
        /// Delete only if one of these is the current version, as the header `If-Match`.
        #[serde(skip_serializing_if = "Option::is_none")]
        if_match: Option<String>,
    },
}

impl BatchItem {
    /// Reads a key.
    pub fn get(key: impl Into<String>) -> Self {
        Self::Get { key: key.into() }
    }

    /// Writes a key.
    pub fn put(key: impl Into<String>, value: Value) -> Self {
        Self::Put { key: key.into(), value, ttl: None, if_match: None, if_none_match: None }
    }

    /// Deletes a key.
    pub fn delete(key: impl Into<String>) -> Self {
        Self::Delete { key: key.into(), if_match: None }
    }

    /// The key of the operation.
    pub fn key(&self) -> &str {
        match self {
            Self::Get { key } | Self::Put { key, .. } | Self::Delete { key, .. } => key,
        }
    }
}

fn as_put<S: Serializer>(value: &Value, serializer: S) -> Result<S::Ok, S::Error> {
    value.serialize_as("value", serializer)
}

/// An operation. `get` has only a key; `delete` can have `if_match`; `put` needs either `value`, or `content_type` and
/// `data_base64`, and can have the other fields.
// Not a tagged enum: serde buffers these, which changes the bytes of JSON text.
#[derive(Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct BatchItemFields {
    /// The kind of the operation.
    op: BatchOp,
    /// The key.
    key: String,
    /// The value as JSON. Only for `put`.
    #[serde(default, deserialize_with = "some")]
    #[cfg_attr(feature = "openapi", schema(value_type = serde_json::Value, required = false))]
    value: Option<Box<RawValue>>,
    /// The content type of `data_base64`. Only for `put`.
    content_type: Option<String>,
    /// The value as bytes in base64. Only for `put`.
    data_base64: Option<String>,
    /// The time to live, such as `1h`. Only for `put`.
    ttl: Option<String>,
    /// As the header `If-Match`, checked by this node. Only for `put` and `delete`.
    if_match: Option<String>,
    /// As the header `If-None-Match`, checked by this node. Only for `put`.
    if_none_match: Option<String>,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub(super) enum BatchOp {
    Get,
    Put,
    Delete,
}

/// Why the fields are not an operation.
#[derive(Debug, thiserror::Error)]
pub(super) enum BatchItemError {
    #[error("a {op} has no `{field}`")]
    Foreign { op: &'static str, field: &'static str },
    #[error(transparent)]
    Value(#[from] ValueError),
}

impl TryFrom<BatchItemFields> for BatchItem {
    type Error = BatchItemError;

    fn try_from(fields: BatchItemFields) -> Result<Self, BatchItemError> {
        match fields.op {
            BatchOp::Get => {
                fields.refuse_put_fields("get")?;
                refuse("get", "if_match", fields.if_match.is_some())?;
                Ok(Self::Get { key: fields.key })
            }
            BatchOp::Put => {
                let BatchItemFields { key, ttl, if_match, if_none_match, .. } = fields;
                let value = (fields.value, fields.content_type, fields.data_base64);
                let value = Value::from_fields("value", value)?;
                Ok(Self::Put { key, value, ttl, if_match, if_none_match })
            }
            BatchOp::Delete => {
                fields.refuse_put_fields("delete")?;
                Ok(Self::Delete { key: fields.key, if_match: fields.if_match })
            }
        }
    }
}

impl BatchItemFields {
    fn refuse_put_fields(&self, op: &'static str) -> Result<(), BatchItemError> {
        refuse(op, "value", self.value.is_some())?;
        refuse(op, "content_type", self.content_type.is_some())?;
        refuse(op, "data_base64", self.data_base64.is_some())?;
        refuse(op, "ttl", self.ttl.is_some())?;
        refuse(op, "if_none_match", self.if_none_match.is_some())
    }
}

fn refuse(op: &'static str, field: &'static str, given: bool) -> Result<(), BatchItemError> {
    if given { Err(BatchItemError::Foreign { op, field }) } else { Ok(()) }
}

/// The response to a batch: a result for each operation, in the same order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BatchResponse {
    /// The results.
    pub items: Vec<BatchResult>,
}

/// The result of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "BatchResultFields")]
pub struct BatchResult {
    /// The HTTP status code, as for a single request.
    pub status: u16,
    /// The body, as for a single request.
    #[serde(flatten)]
    pub outcome: BatchOutcome,
}

/// The body of one [`BatchResult`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum BatchOutcome {
    /// The value of a `get`.
    Read(Stored),
    /// The new version of a `put`.
    Written(Written),
    /// The key was deleted.
    Deleted,
    /// The operation failed. This does not affect the others.
    Failed {
        /// The error.
        problem: Problem,
    },
}

/// The result of an operation: `status`, and the fields of the response to a single request.
#[derive(Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub(super) struct BatchResultFields {
    /// The HTTP status code, as for a single request.
    status: u16,
    /// The version that was read or written.
    uuid: Option<Uuid>,
    /// When that version was written, in Unix milliseconds.
    timestamp: Option<u64>,
    /// The value, if it is JSON.
    #[serde(default, deserialize_with = "some")]
    #[cfg_attr(feature = "openapi", schema(value_type = serde_json::Value, required = false))]
    data: Option<Box<RawValue>>,
    /// The content type of `data_base64`.
    content_type: Option<String>,
    /// The value in base64, if it is not JSON.
    data_base64: Option<String>,
    /// Why the operation failed.
    problem: Option<Problem>,
}

impl TryFrom<BatchResultFields> for BatchResult {
    type Error = ValueError;

    fn try_from(fields: BatchResultFields) -> Result<Self, ValueError> {
        let outcome = match (fields.problem, fields.uuid.zip(fields.timestamp)) {
            (Some(problem), _) => BatchOutcome::Failed { problem },
            (None, None) => BatchOutcome::Deleted,
            (None, Some((uuid, timestamp))) => {
                match (fields.data, fields.content_type, fields.data_base64) {
                    (None, None, None) => BatchOutcome::Written(Written { uuid, timestamp }),
                    value => {
                        let value = Value::from_fields("data", value)?;
                        BatchOutcome::Read(Stored { uuid, timestamp, value })
                    }
                }
            }
        };
        Ok(Self { status: fields.status, outcome })
    }
}
