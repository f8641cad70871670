//! Repeats the revocations of the store that this node has given up, before it accepts tokens.

use std::sync::Arc;

use kvs_core::store_merge::revocations::repeat;
use kvs_core::{RecordId, Version, VersionId};
use kvs_storage::local::start_over::{delete_revocations, revocations};
use kvs_storage::writer::{Write, WriteError};
use uuid::Uuid;

use super::AccountError;
use crate::database::{Database, ReadError};

/// The node must have the data of its cluster.
pub(super) async fn repeat_all(database: &Arc<Database>) -> Result<(), AccountError> {
    let saved = revocations(database.store()).map_err(ReadError::from)?;
    if saved.is_empty() {
        return Ok(());
    }
    let mut repeated = 0_usize;
    for (record, version) in &saved {
        repeated += usize::from(repeat_one(database, record, version).await?);
    }
    if repeated > 0 {
        tracing::warn!(repeated, "revocations that only the old store had were written again");
    }
    Ok(delete_revocations(database.store()).map_err(ReadError::from)?)
}

/// Returns whether the cluster lacked it.
async fn repeat_one(
    database: &Arc<Database>,
    record: &RecordId,
    version: &Version,
) -> Result<bool, AccountError> {
    loop {
        let (ours, id) = (database.version(record).await?, VersionId::new(Uuid::new_v4()));
        let Some(command) = repeat(record, ours.as_ref(), version, database.now(), id) else {
            return Ok(false);
        };
        match database.write(vec![Write { record: record.clone(), command }]).await?.pop() {
            // The record has changed since it was read.
            Some(Err(WriteError::Rejected(_))) => {}
            Some(Err(error)) => return Err(error.into()),
            _ => return Ok(true),
        }
    }
}
