//! Owners, permissions and default time to live of keys.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};
use serde_json::Value as Json;
use uuid::Uuid;

use super::value::some;

/// A mode in both notations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ModeView {
    /// Create, delete, write and read for owner, group and others, such as `cdwr--wr---r`.
    pub text: String,
    /// The same twelve bits, such as 3889. Those of the owner are the highest.
    pub bits: u16,
}

/// The metadata that applies to a key or prefix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Metadata {
    /// The id of the owner, or `null`.
    pub owner: Option<Uuid>,
    /// The id of the group, or `null`.
    pub group: Option<Uuid>,
    /// The permissions.
    pub mode: ModeView,
    /// The default time to live of new values, such as `1h`. `null` for none.
    pub ttl: Option<String>,
    /// When the key was first written, in Unix milliseconds. `null` without a value.
    pub created: Option<u64>,
    /// When the value was last written, in Unix milliseconds. `null` without a value.
    pub updated: Option<u64>,
    /// When the value expires, in Unix milliseconds. `null` for never.
    pub expires: Option<u64>,
    /// The id of the current version. `null` without a value.
    pub uuid: Option<Uuid>,
    /// The key that this metadata is set on: this key or one above it. `null` for the defaults.
    pub governed_by: Option<String>,
    /// On how many nodes a write must be on disk before it is acknowledged, unless it says so itself. With `null`, it
    /// waits up to a second for one other node, and succeeds either way.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(schema_with = super::schema::acks))]
    pub acks: Option<String>,
    /// The same for the number of sites. Missing for one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(schema_with = super::schema::sites))]
    pub sites: Option<String>,
}

/// The body of `PATCH` and `PUT` on `_metadata`. Omitted fields stay unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct MetadataPatch {
    /// The id of the new owner, or `null`.
    #[serde(default, skip_serializing_if = "Field::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Uuid>, required = false))]
    pub owner: Field<Uuid>,
    /// The id of the new group, or `null`.
    #[serde(default, skip_serializing_if = "Field::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Uuid>, required = false))]
    pub group: Field<Uuid>,
    /// The new permissions. `null` is refused.
    #[serde(default, deserialize_with = "some", skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = ModeSetting, required = false))]
    pub mode: Option<ModeSetting>,
    /// The new default time to live, such as `1h`, or `null`.
    #[serde(default, skip_serializing_if = "Field::is_keep")]
    #[cfg_attr(
        feature = "openapi",
        schema(
            value_type = Option<String>,
            required = false,
            pattern = "^[1-9][0-9]{0,3}(s|m|h|d)$",
        )
    )]
    pub ttl: Field<String>,
    /// On how many nodes a write must be on disk before it is acknowledged: a number, `majority` or `all`, or `null`.
    #[serde(default, deserialize_with = "count", skip_serializing_if = "Field::is_keep")]
    #[cfg_attr(feature = "openapi", schema(schema_with = super::schema::new_acks))]
    pub acks: Field<String>,
    /// At how many sites a write must be on disk before it is acknowledged, or `null`.
    #[serde(default, deserialize_with = "count", skip_serializing_if = "Field::is_keep")]
    #[cfg_attr(feature = "openapi", schema(schema_with = super::schema::new_sites))]
    pub sites: Field<String>,
}

/// Reads a count that is written as a number or as text.
fn count<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Field<String>, D::Error> {
    match Json::deserialize(deserializer)? {
        Json::Number(number) => Ok(Field::Set(number.to_string())),
        other => Field::deserialize(other).map_err(D::Error::custom),
    }
}

/// A mode in either notation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged, expecting = "a mode is text like `cdwr--wr---r` or a number from 0 to 4095")]
pub enum ModeSetting {
    /// Twelve letters or dashes, such as `cdwr--wr---r`.
    Text(String),
    /// Twelve bits, 0 to 4095.
    Bits(u16),
}

/// The change of a field that can be empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Field<T> {
    /// Leaves the field unchanged. It is not in the body.
    #[default]
    Keep,
    /// Clears the field. It is `null` in the body.
    Clear,
    /// Sets the field.
    Set(T),
}

impl<T> Field<T> {
    /// Whether the field stays unchanged.
    pub const fn is_keep(&self) -> bool {
        matches!(self, Self::Keep)
    }
}

impl<T: Serialize> Serialize for Field<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Keep | Self::Clear => serializer.serialize_none(),
            Self::Set(value) => value.serialize(serializer),
        }
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Field<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Option::deserialize(deserializer).map(|value| value.map_or(Self::Clear, Self::Set))
    }
}
