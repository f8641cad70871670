//! Builds values within the limits, and reads the current one of a key.

use bytes::Bytes;
use kvs_config::Settings;
use kvs_core::value::{ContentType, Value};
use kvs_core::{Absence, Body, Key, Version, VersionId, json};
use uuid::Uuid;

use super::{Context, Error, denial};

/// Bodies up to this size are processed on the async worker, which is faster than handing them to another
/// thread. Larger ones would delay other requests.
const SMALL_BODY: usize = 64 << 10;

pub(crate) fn new_version_id() -> VersionId {
    VersionId::new(Uuid::new_v4())
}

/// Runs work on `size` bytes, on a blocking thread if they are many.
pub(crate) async fn offload_if_large<T: Send + 'static>(
    context: &Context,
    size: usize,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Error> {
    if size <= SMALL_BODY {
        return Ok(work());
    }
    Ok(context.database().run_long(context.caller.subject(), work).await?)
}

/// Builds a value: checks it against the limits and compresses it if configured.
pub(crate) fn build(
    settings: &Settings,
    content_type: ContentType,
    bytes: Bytes,
) -> Result<Value, Error> {
    check_size(settings, bytes.len())?;
    if content_type.is_json() {
        json::check(&bytes, settings.limits.json_depth)?;
    }
    Ok(compressed(settings, content_type, bytes))
}

/// Builds a value of bytes that were checked.
pub(crate) fn compressed(settings: &Settings, content_type: ContentType, bytes: Bytes) -> Value {
    if settings.compression_enabled {
        Value::compressed(content_type, bytes, settings.compression_level)
    } else {
        Value::plain(content_type, bytes)
    }
}

pub(crate) fn check_size(settings: &Settings, size: usize) -> Result<(), Error> {
    let limit = settings.limits.value_size.as_len();
    if size > limit { Err(Error::TooLarge { what: "value", limit }) } else { Ok(()) }
}

/// The current version of a value, if the caller may read it.
pub(crate) async fn current(context: &Context, key: &Key) -> Result<Version, Error> {
    if let Some(version) = context.database().newest(&context.caller, key).await? {
        context.session.show(&version);
        return check_present(context, version);
    }
    denial::record_if_hidden(context, key).await;
    Err(Error::Absent(Absence::NeverWritten))
}

/// The bytes of the value of a version, as its client has sent them.
pub(crate) fn size(version: &Version) -> usize {
    if let Body::Value(value) = &version.body { value.len() } else { 0 }
}

/// Refuses tombstones and expired versions.
pub(crate) fn check_present(context: &Context, version: Version) -> Result<Version, Error> {
    match version.absence(context.database().now()) {
        Some(absence) => Err(Error::Absent(absence)),
        None => Ok(version),
    }
}
