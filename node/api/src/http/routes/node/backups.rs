//! Backups of this node.

use std::io::{self, Read};
use std::sync::Arc;

use axum::body::Body;
use futures_util::stream;
use http::header::{CONTENT_DISPOSITION, CONTENT_LENGTH};
use http::{HeaderValue, StatusCode};
use kvs_client::{BackupStarted, BackupStatus, Backups as BackupList};
use kvs_runtime::backup::storage::{BackupStorageError, Stored};
use kvs_runtime::backup::{BackupName, Backups, BeginError, Found};
use kvs_runtime::node::Node;

use crate::http::handler::response::{json, json_with_status, no_content, with_type};
use crate::http::openapi::describe::{Description, bytes, response_with};
use crate::http::{Call, HandlerResult, Problem};
use crate::operations::Error;

const ARCHIVE: &str = "application/zstd";
const ENCRYPTED_ARCHIVE: &str = "application/octet-stream";
const CHUNK_BYTES: u64 = 256 << 10;

/// `GET /api/backups`.
pub(crate) async fn list(call: Call) -> HandlerResult {
    call.query.finish()?;
    let now = call.database().now();
    let found = run_blocking(&call.node, move |backups| backups.find_at(now)).await?;
    let target = call.node.backups().status().target;
    json(&BackupList { target, backups: found.iter().map(Found::view).collect() })
}

pub(crate) fn describe_list(operation: Description) -> Description {
    operation
        .summary("Lists the backups in this node's backup storage")
        .answers::<BackupList>(200, "The backups.")
        .refuses(&[502])
}

/// `POST /api/backups`: starts a backup in the background.
pub(crate) async fn create(call: Call) -> HandlerResult {
    call.query.finish()?;
    let name = call.node.begin_backup()?.to_string();
    json_with_status(StatusCode::ACCEPTED, &BackupStarted { name })
}

pub(crate) fn describe_create(operation: Description) -> Description {
    operation
        .summary("Starts a backup of this node")
        .answers::<BackupStarted>(
            202,
            "The backup was started. `/api/backup/status` returns its progress.",
        )
        .refuses(&[409, 503])
}

/// `GET /api/backups/{name}`.
pub(crate) async fn download(call: Call, name: String) -> HandlerResult {
    call.query.finish()?;
    let unknown = || Error::NoBackup(name.clone());
    let backup = BackupName::of_any(&name).ok_or_else(unknown)?;
    let plain = backup.archive();
    let (archive, Stored { file, size }) =
        run_blocking(&call.node, move |backups| backups.open_archive(&backup))
            .await?
            .ok_or_else(unknown)?;
    tracing::info!(file, caller = ?call.caller.subject(), "a backup is downloaded");
    let content_type = if file == plain { ARCHIVE } else { ENCRYPTED_ARCHIVE };
    let mut response =
        with_type(content_type, Body::from_stream(stream::try_unfold(archive, next_chunk)));
    let attachment = HeaderValue::try_from(format!("attachment; filename=\"{file}\""));
    response.headers_mut().extend(attachment.ok().map(|value| (CONTENT_DISPOSITION, value)));
    response.headers_mut().insert(CONTENT_LENGTH, size.into());
    Ok(response)
}

/// No thread waits for a slow client.
async fn next_chunk<R: Read + Send + 'static>(mut archive: R) -> io::Result<Option<(Vec<u8>, R)>> {
    let reading = kvs_system::task::spawn_blocking(move || {
        let mut chunk = Vec::new();
        archive.by_ref().take(CHUNK_BYTES).read_to_end(&mut chunk)?;
        Ok((!chunk.is_empty()).then_some((chunk, archive)))
    });
    reading.await.map_err(io::Error::other)?
}

pub(crate) fn describe_download(operation: Description) -> Description {
    let archive = response_with(
        "The archive, with all keys and accounts, which may be encrypted with age. `kvs backup restore` takes it.",
        &[(ARCHIVE, bytes().into()), (ENCRYPTED_ARCHIVE, bytes().into())],
    );
    operation.summary("Downloads a backup").answers_with(200, archive).refuses(&[404, 502])
}

/// `DELETE /api/backups/{name}`.
pub(crate) async fn delete(call: Call, name: String) -> HandlerResult {
    call.query.finish()?;
    let unknown = || Error::NoBackup(name.clone());
    let backup = BackupName::of_any(&name).ok_or_else(unknown)?;
    if call.node.backups().is_making(&backup) {
        return Err(BeginError::Busy(backup).into());
    }
    if !run_blocking(&call.node, move |backups| backups.delete(&backup)).await? {
        return Err(unknown().into());
    }
    Ok(no_content())
}

pub(crate) fn describe_delete(operation: Description) -> Description {
    operation
        .summary("Deletes a backup")
        .answers_with(204, response_with("The backup was deleted.", &[]))
        .refuses(&[404, 409, 502])
}

/// `GET /api/backup/status`.
pub(crate) async fn status(call: Call) -> HandlerResult {
    call.query.finish()?;
    json(&call.node.backups().status())
}

pub(crate) fn describe_status(operation: Description) -> Description {
    operation
        .summary("Returns the running backup and the results of earlier ones")
        .answers::<BackupStatus>(200, "The running backup and earlier results.")
}

/// Runs an operation that waits for the disk or the network.
async fn run_blocking<T: Send + 'static>(
    node: &Arc<Node>,
    operation: impl FnOnce(&Backups) -> Result<T, BackupStorageError> + Send + 'static,
) -> Result<T, Problem> {
    let node = node.clone();
    let result = kvs_system::task::spawn_blocking(move || operation(node.backups())).await;
    result.map_err(|error| Error::Internal(error.to_string()))?.map_err(Problem::from)
}
