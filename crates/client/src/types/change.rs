//! Changes of keys.

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use uuid::Uuid;

use super::list::ChangeOp;
use super::value::{JSON_CONTENT_TYPE, Value, ValueError, some};

/// A change of a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Fields")]
#[non_exhaustive]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Change {
    /// The kind of the change.
    pub op: ChangeOp,
    /// The key.
    pub key: String,
    /// The id of the new version, or of the version that expired.
    pub uuid: Uuid,
    /// When that version was written, in Unix milliseconds.
    pub timestamp: u64,
    /// The id of the node that accepted the write.
    pub origin: Uuid,
    /// When the version expires, in Unix milliseconds. `null` for never.
    pub expires: Option<u64>,
    /// The position in the commit order of this node, to resume after this change.
    pub cursor: String,
    /// Sorts like the versions of a key win. Only changes that follow a cursor have it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(ignore))]
    pub order: Option<String>,
    /// The value that a `put` wrote, if values were requested.
    #[serde(flatten)]
    #[cfg_attr(feature = "openapi", schema(ignore))]
    pub value: Option<Value>,
}

/// A page of the changes after a cursor.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct PolledChanges {
    /// The changes.
    pub items: Vec<Change>,
    /// The same as `cursor` if there are more changes already.
    pub next: Option<String>,
    /// The cursor for the next request.
    pub cursor: String,
}

/// Unparsed JSON cannot be read through `flatten`.
#[derive(Deserialize)]
struct Fields {
    op: ChangeOp,
    key: String,
    uuid: Uuid,
    timestamp: u64,
    origin: Uuid,
    expires: Option<u64>,
    cursor: String,
    order: Option<String>,
    #[serde(default, deserialize_with = "some")]
    data: Option<Box<RawValue>>,
    content_type: Option<String>,
    data_base64: Option<String>,
}

impl TryFrom<Fields> for Change {
    type Error = ValueError;

    fn try_from(fields: Fields) -> Result<Self, ValueError> {
        let Fields { op, key, uuid, timestamp, origin, expires, cursor, order, .. } = fields;
        let value = match (fields.data, fields.content_type, fields.data_base64) {
            (None, _, None) => None,
            value => Some(as_written(Value::from_fields("data", value)?)),
        };
        Ok(Self { op, key, uuid, timestamp, origin, expires, cursor, order, value })
    }
}

/// An event cannot have a carriage return, so JSON with one arrives as bytes.
fn as_written(value: Value) -> Value {
    if matches!(value, Value::Json(_)) || value.content_type() != JSON_CONTENT_TYPE {
        return value;
    }
    let json = serde_json::from_slice::<Box<RawValue>>(value.as_bytes());
    json.map_or(value, Value::Json)
}
