//! Values in requests and responses: content types, and their JSON and raw forms.

use std::io::Write as _;

use axum::body::Body as HttpBody;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::header::{
    CONTENT_DISPOSITION, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG, LAST_MODIFIED,
    X_CONTENT_TYPE_OPTIONS,
};
use http::{HeaderMap, HeaderValue, Response, StatusCode};
use kvs_core::json::JsonError;
use kvs_core::value::{ContentType, Value};
use kvs_core::{Body, UnixMillis, Version, VersionId};
use kvs_storage::writer::Receipt;
use uuid::Uuid;

use super::json_body::{essence, is_form, refuse_encoded};
use super::response::{with_body, with_type};
use super::{condition, short_bytes, validators};
use crate::http::{Call, HandlerResult, Problem};
use crate::operations::Error;
use crate::operations::room::Room;
use crate::operations::values::{self, offload_if_large};

/// The value in the body of a request.
pub(crate) async fn from_request(call: &Call) -> Result<Value, Problem> {
    refuse_encoded(call)?;
    let content_type = content_type(call)?;
    let (node, body) = (call.node.clone(), call.body.clone());
    let built = offload_if_large(call, body.len(), move || {
        values::build(node.database().settings(), content_type, body)
    })
    .await?;
    built.map_err(|error| match error {
        Error::Json(error @ (JsonError::Syntax(_) | JsonError::NotUtf8(_))) => {
            Problem::JsonValue(error)
        }
        error => error.into(),
    })
}

/// The content type of a request. JSON if it has none, or the one that curl sends by default.
fn content_type(call: &Call) -> Result<ContentType, Problem> {
    match call.header(CONTENT_TYPE.as_str())? {
        None => Ok(ContentType::JSON),
        Some(text) if is_form(text) => Ok(ContentType::JSON),
        Some(text) => Ok(ContentType::parse(text)?),
    }
}

/// The form of a value in a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shape {
    /// A JSON object with UUID and timestamp.
    Envelope,
    /// The bytes as they were written.
    Raw,
}

/// The response to a read: the value, or 304 if the client has this version.
pub(crate) fn response(
    call: &Call,
    version: &Version,
    shape: Shape,
    room: Option<Room>,
) -> HandlerResult {
    let Body::Value(value) = &version.body else {
        return Err(Error::Internal(format!("version {} is no value", version.uuid)).into());
    };
    let written = version.timestamp.millis();
    let now = call.database().now();
    let mut response = with_body(HttpBody::empty());
    let headers = response.headers_mut();
    if condition::is_not_modified(&call.headers, version, now)? {
        *response.status_mut() = StatusCode::NOT_MODIFIED;
    } else {
        set_body_headers(headers, &value.content_type, shape);
        let body = body(version.uuid, written, value, shape)?;
        *response.body_mut() = if let Some(room) = room { room.hold(body) } else { body }.into();
    }
    let headers = response.headers_mut();
    headers.insert(ETAG, tag(version.uuid));
    if let Some(date) = validators::last_modified(written, now) {
        headers.insert(LAST_MODIFIED, date);
    }
    Ok(response)
}

fn body(uuid: VersionId, at: UnixMillis, value: &Value, shape: Shape) -> Result<Bytes, Problem> {
    match shape {
        Shape::Raw => bytes(uuid, value),
        Shape::Envelope => {
            let mut out = Vec::with_capacity(value.len() + 96);
            out.push(b'{');
            write_members(&mut out, uuid, at, value)?;
            out.push(b'}');
            Ok(out.into())
        }
    }
}

fn set_body_headers(headers: &mut HeaderMap, content_type: &ContentType, shape: Shape) {
    if shape == Shape::Envelope {
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        return;
    }
    let kind = HeaderValue::from_str(content_type.as_str());
    let kind = kind.unwrap_or(HeaderValue::from_static("application/octet-stream"));
    headers.insert(CONTENT_TYPE, kind);
    // A stored HTML page must not run with the origin of the API.
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static("sandbox"));
    if !content_type.is_json() && !essence(content_type.as_str()).eq_ignore_ascii_case("text/plain")
    {
        headers.insert(CONTENT_DISPOSITION, HeaderValue::from_static("attachment"));
    }
}

/// Writes `"uuid":…,"timestamp":…` and the value's members of a JSON object.
pub(crate) fn write_members(
    out: &mut Vec<u8>,
    uuid: VersionId,
    at: UnixMillis,
    value: &Value,
) -> Result<(), Problem> {
    write_identity(out, uuid, at);
    out.push(b',');
    write_value(out, uuid, value)
}

/// Writes `"uuid":…,"timestamp":…`.
pub(crate) fn write_identity(out: &mut Vec<u8>, uuid: VersionId, at: UnixMillis) {
    out.extend_from_slice(b"\"uuid\":\"");
    let mut text = Uuid::encode_buffer();
    out.extend_from_slice(uuid.uuid().hyphenated().encode_lower(&mut text).as_bytes());
    out.extend_from_slice(b"\",\"timestamp\":");
    out.extend_from_slice(itoa::Buffer::new().format(at.0).as_bytes());
}

/// Writes `"data":…` with the JSON as it was sent, or `"content_type":…,"data_base64":…`.
pub(crate) fn write_value(
    out: &mut Vec<u8>,
    uuid: VersionId,
    value: &Value,
) -> Result<(), Problem> {
    let bytes = bytes(uuid, value)?;
    if value.content_type.is_json() {
        out.extend_from_slice(b"\"data\":");
        out.extend_from_slice(&bytes);
    } else {
        let kind = serde_json::Value::from(value.content_type.as_str());
        let base64 = STANDARD.encode(&bytes);
        // Writing to memory cannot fail.
        let _ = write!(out, "\"content_type\":{kind},\"data_base64\":\"{base64}\"");
    }
    Ok(())
}

fn bytes(uuid: VersionId, value: &Value) -> Result<Bytes, Problem> {
    value.bytes().map_err(|error| Error::Damaged(format!("version {uuid}: {error}")).into())
}

/// The response to a write.
pub(crate) fn written(receipt: &Receipt, status: StatusCode) -> Response<HttpBody> {
    let mut out = Vec::with_capacity(96);
    out.push(b'{');
    write_identity(&mut out, receipt.uuid, receipt.timestamp.millis());
    out.push(b'}');
    let mut response = with_type("application/json", short_bytes::copy(&out));
    *response.status_mut() = status;
    response.headers_mut().insert(ETAG, tag(receipt.uuid));
    response
}

/// The entity tag of a version.
pub(crate) fn tag(uuid: VersionId) -> HeaderValue {
    let mut text = [b'"'; 38];
    uuid.uuid().hyphenated().encode_lower(&mut text[1..37]);
    // Hexadecimal digits, dashes and quotes are always a valid header.
    short_bytes::header_value(&text).unwrap_or(HeaderValue::from_static("\"\""))
}
