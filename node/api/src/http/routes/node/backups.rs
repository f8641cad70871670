//! Backups of this node.

use std::sync::Arc;

use http::StatusCode;
use kvs_client::{BackupStarted, BackupStatus, Backups as BackupList};
use kvs_runtime::backup::storage::BackupStorageError;
use kvs_runtime::backup::{BackupName, Backups, BeginError, Found};
use kvs_runtime::node::Node;

use crate::http::handler::response::{json, json_with_status, no_content};
use crate::http::openapi::describe::{Description, response_with};
use crate::http::{Call, HandlerResult, Problem};
use crate::operations::Error;

/// `GET /api/backups`.
pub(crate) async fn list(call: Call) -> HandlerResult {
    call.query.finish()?;
    let found = run_blocking(&call.node, Backups::find).await?;
    let target = call.node.backups().storage().to_string();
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

/// `DELETE /api/backups/{name}`.
pub(crate) async fn delete(call: Call, name: String) -> HandlerResult {
    call.query.finish()?;
    let unknown = || Error::NoBackup(name.clone());
    let backup = BackupName::parse(&name).ok_or_else(unknown)?;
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
