//! Admits a value to the quotas of its key.
//!
//! Versions of other nodes are never checked, as with schemas. Neither is metadata, so that a mode can always be narrowed.

use kvs_client::VERSION_BYTES;
use kvs_core::quota::Usage;
use kvs_core::{Key, PermissionGuard, Value};
use kvs_storage::quotas::Reservation;

use super::{Change, Intent};
use crate::operations::{Context, Error};

/// The whole value counts as growth, since the one that it replaces becomes history. `deleted` is from [`deleted_keys`].
pub(super) async fn reserve(
    context: &Context,
    Intent { key, id, .. }: &Intent,
    value: &Value,
    guard: Option<PermissionGuard>,
    deleted: &[Key],
) -> Result<Vec<Reservation>, Error> {
    let quotas = context.database().quotas().of(key);
    let is_new = match guard {
        Some(found) => !found.present,
        None => quotas.iter().any(|quota| quota.limits_keys()) && !has_value(context, key).await?,
    };
    let bytes = i64::try_from(VERSION_BYTES + key.as_str().len() + value.stored_len()).unwrap_or(0);
    let growth = Usage { keys: is_new.into(), bytes, history: 0 };
    let deleted = if is_new { deleted } else { &[] };
    let reserved = quotas.into_iter().map(|quota| quota.reserve(*id, growth, deleted));
    reserved.collect::<Result<_, _>>().map_err(|exceeded| Error::QuotaExceeded(exceeded.into()))
}

/// The keys that these intents free for new ones.
pub(super) async fn deleted_keys(context: &Context, intents: &[Intent]) -> Result<Vec<Key>, Error> {
    let mut deleted = Vec::new();
    for Intent { key, change, .. } in intents {
        if matches!(change, Change::Delete | Change::Tombstone)
            && !context.database().quotas().of(key).is_empty()
            && has_value(context, key).await?
        {
            deleted.push(key.clone());
        }
    }
    Ok(deleted)
}

async fn has_value(context: &Context, key: &Key) -> Result<bool, Error> {
    let database = context.database();
    Ok(database.value(key).await?.is_some_and(|version| version.absence(database.now()).is_none()))
}
