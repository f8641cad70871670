//! Conflicts: concurrent writes of which one lost.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use uuid::Uuid;

use super::{RevisionOp, Superseded, Value, value::some};

/// Two writes of a key or of one field, neither of which knew the other. The winner is what nodes return.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Conflict {
    /// The key of a value. For a field of metadata it is `KEY/_metadata`, and for a field of an account
    /// `/api/users/NAME`, `/api/groups/NAME` or `/api/groups/NAME/members/USER`. `data` of both versions is then an
    /// object with that field.
    pub key: String,
    /// Why `lost` lost.
    pub reason: Superseded,
    /// The version that lost. `POST /kv/{key}/_restore` with its `uuid` puts a value back.
    pub lost: ConflictVersion,
    /// The version that won. It may have been replaced since.
    pub winner: ConflictVersion,
}

/// One side of a conflict, with its value as in the response to a read.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ConflictVersion {
    /// The id of the version.
    pub uuid: Uuid,
    /// When it was written, in Unix milliseconds.
    pub timestamp: u64,
    /// The id of the node that accepted the write.
    pub origin: Uuid,
    /// Whether it wrote a value or deleted the key. Missing if the node no longer has the version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub op: Option<RevisionOp>,
    /// The value, if it is JSON.
    #[serde(default, deserialize_with = "some", skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<serde_json::Value>))]
    pub data: Option<Box<RawValue>>,
    /// The content type of other values.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content_type: Option<String>,
    /// The bytes of other values, in base64.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_base64: Option<String>,
    /// The user who wrote it. Missing for writes without a token, and before data format 4.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub author: Option<Uuid>,
    /// The name of that user. Missing if the user was deleted, and for callers without credentials. Streams never have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub author_name: Option<String>,
}

impl ConflictVersion {
    /// The value; `None` for a delete, and if the node no longer has it.
    pub fn value(&self) -> Option<Value> {
        join_value(self.data.as_deref(), self.content_type.as_deref(), self.data_base64.as_deref())
    }

    /// Sets the value.
    #[must_use]
    pub fn with_value(self, value: Value) -> Self {
        match value {
            Value::Json(json) => Self { data: Some(json), ..self },
            Value::Bytes { content_type, data } => {
                let data_base64 = Some(STANDARD.encode(data));
                Self { content_type: Some(content_type), data_base64, ..self }
            }
        }
    }
}

/// The value that the fields of a [`ConflictVersion`] stand for.
pub(super) fn join_value(
    json: Option<&RawValue>,
    content_type: Option<&str>,
    base64: Option<&str>,
) -> Option<Value> {
    if let Some(json) = json {
        return Some(Value::Json(json.to_owned()));
    }
    Some(Value::bytes(content_type?.to_owned(), STANDARD.decode(base64?).ok()?))
}
