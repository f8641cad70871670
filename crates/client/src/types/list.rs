//! Lists of keys, values, changes and versions.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use uuid::Uuid;

use super::value::{Value, ValueError, some};

/// The header with the most seconds that a stream of changes is to be silent. A node that keeps to it repeats the header.
pub const HEARTBEAT_HEADER: &str = "kvs-heartbeat";

/// One page of a list.
///
/// A page can be empty and still have a `next`, since a request examines only a limited number of keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page<T> {
    /// The items, in the order of the route.
    pub items: Vec<T>,
    /// The cursor for the next page, as `after`. `null` on the last page.
    pub next: Option<String>,
}

/// A direct child of a prefix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListItem {
    /// The last segment of the key, such as `FI`.
    pub name: String,
    /// The whole key, such as `iso/3166-1/FI`.
    pub key: String,
    /// Whether the key has a value.
    pub value: bool,
    /// Whether there are keys below.
    pub children: bool,
    /// Included with `metadata=true`, if the key has a value.
    #[serde(flatten, skip_serializing_if = "Option::is_none")]
    pub metadata: Option<ItemMetadata>,
}

/// The metadata of a value in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ItemMetadata {
    /// The id of the current version.
    pub uuid: Uuid,
    /// When the current version was written, in Unix milliseconds.
    pub timestamp: u64,
    /// When the key was first written, in Unix milliseconds.
    pub created: u64,
    /// When the current version expires, in Unix milliseconds. `null` for never.
    pub expires: Option<u64>,
    /// The length of the value in bytes.
    pub size: u64,
    /// The content type of the value.
    pub content_type: String,
}

/// A key below a prefix, with its value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(try_from = "TreeItemFields")]
pub struct TreeItem {
    /// The whole key.
    pub key: String,
    /// The id of the current version.
    pub uuid: Uuid,
    /// When it was written, in Unix milliseconds.
    pub timestamp: u64,
    /// When it expires, in Unix milliseconds. Missing for never.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires: Option<u64>,
    /// The value.
    #[serde(flatten)]
    #[cfg_attr(feature = "openapi", schema(value_type = super::schema::StoredValue))]
    pub value: Value,
}

#[derive(Deserialize)]
struct TreeItemFields {
    key: String,
    uuid: Uuid,
    timestamp: u64,
    expires: Option<u64>,
    #[serde(default, deserialize_with = "some")]
    data: Option<Box<RawValue>>,
    content_type: Option<String>,
    data_base64: Option<String>,
}

impl TryFrom<TreeItemFields> for TreeItem {
    type Error = ValueError;

    fn try_from(fields: TreeItemFields) -> Result<Self, ValueError> {
        let TreeItemFields { key, uuid, timestamp, expires, data, content_type, data_base64 } =
            fields;
        let value = Value::from_fields("data", (data, content_type, data_base64))?;
        Ok(Self { key, uuid, timestamp, expires, value })
    }
}

/// The response of `_tree?format=nested`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NestedTree {
    /// An object with a member for each segment. Its leaves are the values. If a key has both a value and keys below, its value
    /// is in `_value`, which no segment can be named.
    // Unparsed, since keys and values together can be nested deeper than JSON parsers allow.
    #[cfg_attr(feature = "openapi", schema(value_type = serde_json::Value))]
    pub tree: Box<RawValue>,
    /// The cursor for the rest, as `after`. `null` at the end.
    pub next: Option<String>,
}

/// The last line of a tree in NDJSON that has another page.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct More {
    /// The cursor for the rest, as `after`.
    pub next: String,
}

/// The kind of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum ChangeOp {
    /// A value was written.
    Put,
    /// The key was deleted.
    Delete,
    /// The value expired.
    Expire,
    /// Owner, group, mode or default time to live were changed.
    Metadata,
}

impl ChangeOp {
    /// The name in JSON and of the server-sent event.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Put => "put",
            Self::Delete => "delete",
            Self::Expire => "expire",
            Self::Metadata => "metadata",
        }
    }
}

impl fmt::Display for ChangeOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// The data of a `reset` event: the node does not know the cursor of the request, and changes may be missing. Read the prefix
/// again, then continue from the new `cursor`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Reset {
    /// Why the cursor is unknown, as text.
    pub reason: String,
    /// The position from which the stream continues.
    pub cursor: String,
}

/// What a version did to its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum RevisionOp {
    /// It wrote a value.
    Put,
    /// It deleted the key.
    Delete,
}

/// Why another version replaced this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Superseded {
    /// The other version has a later timestamp.
    Older,
    /// The timestamps are equal, and the other version is of a node that joined earlier.
    YoungerOrigin,
    /// Timestamps and join times are equal, and the other version has a greater uuid.
    Uuid,
}

/// A version of a key that the node has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Revision {
    /// The id of the version, for `revision` and `_restore`.
    pub uuid: Uuid,
    /// When it was written, in Unix milliseconds.
    pub timestamp: u64,
    /// The id of the node that accepted the write.
    pub origin: Uuid,
    /// Whether this is the current version.
    pub current: bool,
    /// Why another version replaced it. `null` for the current version.
    pub superseded: Option<Superseded>,
    /// Whether it wrote a value or deleted the key.
    pub op: RevisionOp,
    /// The length of the value in bytes. `null` for a delete.
    pub size: Option<u64>,
    /// The content type of the value. `null` for a delete.
    pub content_type: Option<String>,
    /// The user who wrote it. Missing for writes without a token, and before data format 4.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub author: Option<Uuid>,
    /// The name of that user. Missing if the user was deleted, and for callers without credentials.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub author_name: Option<String>,
}
