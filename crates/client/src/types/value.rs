//! Values, and the responses to reads and writes.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer, ser::SerializeStruct as _};
use serde_json::value::RawValue;
use uuid::Uuid;

use crate::document::{DecodeError, Document};

/// The content type of JSON.
pub const JSON_CONTENT_TYPE: &str = "application/json";

/// A value: JSON, or bytes with another content type.
///
/// In a JSON body, JSON is in the field `data`, and bytes are in `content_type` and `data_base64` (standard alphabet with
/// padding).
#[derive(Clone, Debug)]
pub enum Value {
    /// The JSON text, byte for byte as it was written.
    Json(Box<RawValue>),
    /// Bytes with their content type.
    Bytes {
        /// The content type, such as `image/png`.
        content_type: String,
        /// The bytes.
        data: Bytes,
    },
}

/// Why the fields of a JSON body are not a [`Value`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ValueError {
    /// All fields are missing.
    #[error("a value is missing: give `{json}`, or `content_type` and `data_base64`")]
    Missing {
        /// The name of the JSON field in this body: `data` or `value`.
        json: &'static str,
    },
    /// There are fields for both JSON and bytes, or only one of those for bytes.
    #[error("give either `{json}`, or `content_type` together with `data_base64`")]
    Mixed {
        /// The name of the JSON field in this body: `data` or `value`.
        json: &'static str,
    },
    /// `data_base64` cannot be decoded.
    #[error("`data_base64` is not base64 of the standard alphabet with padding")]
    Base64(#[source] base64::DecodeError),
}

impl Value {
    /// Serialises `value` as JSON.
    ///
    /// # Errors
    /// `value` cannot be serialised, for example a map whose keys are not strings.
    pub fn json<T: Serialize + ?Sized>(value: &T) -> Result<Self, serde_json::Error> {
        serde_json::value::to_raw_value(value).map(Self::Json)
    }

    /// Bytes with their content type.
    pub fn bytes(content_type: impl Into<String>, data: impl Into<Bytes>) -> Self {
        Self::Bytes { content_type: content_type.into(), data: data.into() }
    }

    /// The content type.
    pub fn content_type(&self) -> &str {
        match self {
            Self::Json(_) => JSON_CONTENT_TYPE,
            Self::Bytes { content_type, .. } => content_type,
        }
    }

    /// The bytes of the value or of its JSON text.
    pub fn as_bytes(&self) -> &[u8] {
        match self {
            Self::Json(text) => text.get().as_bytes(),
            Self::Bytes { data, .. } => data,
        }
    }

    /// The text of bytes that are valid UTF-8 without a NUL, whatever their content type. JSON is not text.
    pub fn as_text(&self) -> Option<&str> {
        let Self::Bytes { data, .. } = self else { return None };
        str::from_utf8(data).ok().filter(|text| !text.contains('\0'))
    }

    /// Converts JSON, [text](Self::as_text) or other bytes to a type. Text stays as it is where the type has a string, and is
    /// parsed as JSON where it has a number, a boolean, a list or an object. A value that is just a number or a boolean also fits
    /// a string.
    ///
    /// ```
    /// let port = kvs_client::Value::bytes("text/plain", "5432");
    /// assert_eq!(port.decode::<u16>()?, 5432);
    /// assert_eq!(port.decode::<String>()?, "5432");
    /// # Ok::<(), kvs_client::DecodeError>(())
    /// ```
    pub fn decode<T: DeserializeOwned>(&self) -> Result<T, DecodeError> {
        Document::of(self)?.convert()
    }

    /// Parses the fields of a body, whose JSON field is named `json`.
    pub(super) fn from_fields(json: &'static str, fields: Fields) -> Result<Self, ValueError> {
        match fields {
            (Some(text), None, None) => Ok(Self::Json(text)),
            (None, Some(content_type), Some(base64)) => {
                let data = STANDARD.decode(base64).map_err(ValueError::Base64)?;
                Ok(Self::Bytes { content_type, data: data.into() })
            }
            (None, None, None) => Err(ValueError::Missing { json }),
            _ => Err(ValueError::Mixed { json }),
        }
    }

    /// Serialises the fields, with the name `json` for that of JSON.
    pub(super) fn serialize_as<S: Serializer>(
        &self,
        json: &'static str,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        match self {
            Self::Json(text) => {
                let mut fields = serializer.serialize_struct("Value", 1)?;
                fields.serialize_field(json, text)?;
                fields.end()
            }
            Self::Bytes { content_type, data } => {
                let mut fields = serializer.serialize_struct("Value", 2)?;
                fields.serialize_field("content_type", content_type)?;
                fields.serialize_field("data_base64", &STANDARD.encode(data))?;
                fields.end()
            }
        }
    }
}

/// The fields of a value: JSON, content type, base64.
pub(super) type Fields = (Option<Box<RawValue>>, Option<String>, Option<String>);

/// Deserialises `null` as `Some`, and with `#[serde(default)]` a missing field as `None`: a stored `null` is a value.
pub(super) fn some<'de, D, T>(deserializer: D) -> Result<Option<T>, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de>,
{
    T::deserialize(deserializer).map(Some)
}

impl Serialize for Value {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.serialize_as("data", serializer)
    }
}

/// Compares bytes: `1` and `1.0` are different values.
impl PartialEq for Value {
    fn eq(&self, other: &Self) -> bool {
        self.content_type() == other.content_type() && self.as_bytes() == other.as_bytes()
    }
}

impl Eq for Value {}

/// The response to a read: a version of a key with its value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(try_from = "StoredFields")]
pub struct Stored {
    /// The id of the version.
    pub uuid: Uuid,
    /// When it was written, in Unix milliseconds.
    pub timestamp: u64,
    /// The value.
    #[serde(flatten)]
    #[cfg_attr(feature = "openapi", schema(value_type = super::schema::StoredValue))]
    pub value: Value,
}

#[derive(Deserialize)]
struct StoredFields {
    uuid: Uuid,
    timestamp: u64,
    #[serde(default, deserialize_with = "some")]
    data: Option<Box<RawValue>>,
    content_type: Option<String>,
    data_base64: Option<String>,
}

impl TryFrom<StoredFields> for Stored {
    type Error = ValueError;

    fn try_from(body: StoredFields) -> Result<Self, ValueError> {
        let value = Value::from_fields("data", (body.data, body.content_type, body.data_base64))?;
        Ok(Self { uuid: body.uuid, timestamp: body.timestamp, value })
    }
}

/// The response to a write: the new version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Written {
    /// The id of the new version.
    pub uuid: Uuid,
    /// When it was written, in Unix milliseconds.
    pub timestamp: u64,
}

/// The body of `POST /kv/{key}/_restore`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct RestoreRequest {
    /// The id of the version to restore, from `_history`.
    pub uuid: Uuid,
}
