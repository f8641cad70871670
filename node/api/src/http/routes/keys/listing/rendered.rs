//! Stored values within JSON bodies: JSON byte for byte, anything else in base64.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use kvs_client::Value;
use kvs_core::{Body, Version, json};
use kvs_storage::records::Entry;
use kvs_storage::store::StoreError;
use serde_json::value::RawValue;

use crate::http::handler::value::write_identity;

/// A value as part of a JSON text.
pub(crate) enum RenderedValue {
    Json(Bytes),
    /// The members `content_type` and `data_base64`, without braces.
    Fields(String),
}

impl RenderedValue {
    pub(crate) fn of(entry: &Entry) -> Result<Self, StoreError> {
        Ok(match &entry.version.body {
            Body::Value(value) if !value.content_type.is_json() => Self::bytes_of(entry)?,
            _ => Self::Json(bytes(entry)?),
        })
    }

    /// As [`Self::of`], but JSON is in base64, too: parsers drop white space around it.
    pub(crate) fn bytes_of(entry: &Entry) -> Result<Self, StoreError> {
        let Body::Value(value) = &entry.version.body else { return Ok(Self::Json(Bytes::new())) };
        Ok(Self::Fields(fields(value.content_type.as_str(), &bytes(entry)?)))
    }

    /// Removes whitespace, for JSON lines.
    pub(super) fn compact(self) -> Self {
        let Self::Json(bytes) = &self else { return self };
        match std::str::from_utf8(bytes).map(json::compact) {
            Ok(Cow::Owned(text)) => Self::Json(text.into()),
            // It is compact already; stored JSON is always UTF-8.
            Ok(Cow::Borrowed(_)) | Err(_) => self,
        }
    }

    /// Writes the value as one JSON value.
    pub(super) fn push_value(&self, text: &mut Vec<u8>) {
        match self {
            Self::Json(json) => text.extend_from_slice(json),
            Self::Fields(fields) => {
                text.push(b'{');
                text.extend_from_slice(fields.as_bytes());
                text.push(b'}');
            }
        }
    }

    /// The length of what [`Self::push_value`] writes.
    pub(super) fn len(&self) -> usize {
        match self {
            Self::Json(json) => json.len(),
            Self::Fields(fields) => fields.len() + 2,
        }
    }
}

fn bytes(entry: &Entry) -> Result<Bytes, StoreError> {
    let Body::Value(value) = &entry.version.body else { return Ok(Bytes::new()) };
    let damaged = |error| StoreError::Damaged(format!("the value of {:?}: {error}", entry.key));
    value.bytes().map_err(damaged)
}

/// The value of a version as the client crate has it; `None` for a delete.
pub(crate) fn api_value(version: &Version) -> Result<Option<Value>, StoreError> {
    let Body::Value(value) = &version.body else { return Ok(None) };
    let damaged = |error: String| StoreError::Damaged(format!("version {}: {error}", version.uuid));
    let bytes = value.bytes().map_err(|error| damaged(error.to_string()))?;
    Ok(Some(if value.content_type.is_json() {
        let text = String::from_utf8(bytes.into()).map_err(|error| damaged(error.to_string()))?;
        Value::Json(RawValue::from_string(text).map_err(|error| damaged(error.to_string()))?)
    } else {
        Value::bytes(value.content_type.as_str(), bytes)
    }))
}

/// Replaces `text` with an entry as a [`kvs_client::TreeItem`].
pub(super) fn write_item(entry: &Entry, value: &RenderedValue, text: &mut Vec<u8>) {
    let version = &entry.version;
    text.clear();
    text.extend_from_slice(br#"{"key":"#);
    // Writing to memory cannot fail.
    let _ = serde_json::to_writer(&mut *text, entry.key.as_str());
    text.push(b',');
    write_identity(text, version.uuid, version.timestamp.millis());
    if let Some(expires) = version.expires_at {
        text.extend_from_slice(br#","expires":"#);
        text.extend_from_slice(itoa::Buffer::new().format(expires.0).as_bytes());
    }
    text.push(b',');
    match value {
        RenderedValue::Json(json) => {
            text.extend_from_slice(b"\"data\":");
            text.extend_from_slice(json);
        }
        RenderedValue::Fields(fields) => text.extend_from_slice(fields.as_bytes()),
    }
    text.push(b'}');
}

/// A text as a JSON string.
pub(crate) fn quoted(text: &str) -> String {
    // The serialization of a string cannot fail.
    serde_json::to_string(text).unwrap_or_default()
}

fn fields(content_type: &str, bytes: &[u8]) -> String {
    let kind = quoted(content_type);
    let data = STANDARD.encode(bytes);
    format!("\"content_type\":{kind},\"data_base64\":\"{data}\"")
}
