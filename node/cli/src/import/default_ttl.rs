//! Finds values that were permanent when KVS exported them, and that a default `ttl` now lets expire.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use kvs_client::Client;
use kvs_formats::import::{Expiry, Record};
use kvs_system::text::escaped;

/// Each takes a request, which must not cost more than the batch.
const MAX_SAMPLES: usize = 16;

/// Returns a warning about the first of these written records that expires. Defaults belong to prefixes, so this asks about
/// at most one key of each folder.
pub(super) async fn warning(client: &Client, written: &[&Record]) -> Option<String> {
    let permanent =
        written.iter().filter(|it| it.timestamp.is_some() && it.expiry == Expiry::Never);
    let samples: BTreeMap<_, _> =
        permanent.map(|it| (it.key.rsplit_once('/').map(|(folder, _)| folder), &it.key)).collect();
    let keys = samples.values().step_by(samples.len() / MAX_SAMPLES + 1);
    let expiring = keys.map(async |key| client.metadata(key).await.ok()?.ttl.and(Some(key)));
    let key = join_all(expiring).await.into_iter().flatten().next()?;
    Some(format!(
        "{} was permanent, but now expires by the default `ttl` of its prefix or node, as others may; to keep them, \
         remove that default, delete them, and import again",
        escaped(key)
    ))
}
