//! Deletes as clients of Consul expect them: an absent key is no error, and a prefix may end within a segment.

use kvs_core::consul::KeyPath;
use kvs_core::{Condition, Key, Prefix};

use super::acks::{AckParameters, Acks};
use super::write::{Change, Intent, commit, prepare, submit};
use super::{Context, Error, absence};

/// The readable keys that begin with `path`, up to one more than `limit`, and whether others are hidden there.
pub(crate) async fn find(
    context: &Context,
    path: KeyPath,
    limit: usize,
) -> Result<(Vec<Key>, Option<bool>), Error> {
    context.node.check_returned(|prefix| absence::reaches(&path, prefix))?;
    let subtree = match path.as_str().trim_end_matches('/') {
        "" => Some(Prefix::Root),
        key => Key::client(key).ok().map(Prefix::Under),
    };
    let found = context.view(move |view| {
        let mut keys = Vec::new();
        view.visit_prefix(path.rows_of_prefix(), |key, row, _bytes| {
            if row.head.absence(view.now).is_none() {
                keys.push(key.clone());
            }
            Ok(keys.len() <= limit)
        })?;
        Ok((keys, subtree.map_or(Ok(None), |prefix| view.has_hidden(&prefix))?))
    });
    Ok(found.await?)
}

/// Deletes the keys, or none if some of them may not be deleted. Returns the copies to wait for.
pub(crate) async fn delete_all(context: &Context, keys: &[Key]) -> Result<Acks, Error> {
    let mut writes = Vec::with_capacity(keys.len());
    for key in keys {
        let intent = Intent::new(key.clone(), Change::Tombstone, Condition::Always);
        writes.push(prepare(context, &intent).await?);
    }
    let acks = Acks::check(context, AckParameters::default(), keys.iter()).await?;
    let group = context.database().settings().limits.batch_items;
    let mut writes = writes.into_iter();
    for keys in keys.chunks(group) {
        let group = writes.by_ref().take(group).collect();
        for (key, is_written) in keys.iter().zip(submit(context, group).await?) {
            // Otherwise its owner has changed meanwhile.
            if !is_written {
                delete_key(context, key, Condition::Always).await?;
            }
        }
    }
    Ok(acks)
}

/// Returns whether the condition holds.
pub(crate) async fn delete_key(
    context: &Context,
    key: &Key,
    condition: Condition,
) -> Result<bool, Error> {
    match commit(context, &Intent::new(key.clone(), Change::Tombstone, condition)).await {
        // To this caller, the key does not exist.
        Ok(_) | Err(Error::Absent(_)) => Ok(true),
        Err(Error::Precondition(current)) => Ok(current.is_none()),
        Err(error) => Err(error),
    }
}
