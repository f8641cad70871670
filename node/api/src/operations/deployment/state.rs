//! Records the result of a check, and releases a prefix. Neither changes a key.

use std::collections::BTreeMap;

use kvs_client::{Deployment, DeploymentState};
use kvs_core::{Condition, Key, Prefix, Right};
use kvs_storage::records::deployments::{Current, DeploymentRecords, StoredEntry};
use kvs_storage::writer::Write;

use super::{check_may_manage, checked_prefix, describe, find, read, write_record};
use crate::operations::write::Atomic;
use crate::operations::{Context, Error};

pub(crate) async fn set(
    context: &Context,
    prefix: Prefix,
    id: Option<String>,
    state: DeploymentState,
) -> Result<Deployment, Error> {
    let prefix = checked_prefix(context, prefix, &[Right::Read, Right::Write])?;
    if !matches!(state, DeploymentState::Applied | DeploymentState::Failed) {
        return Err(Error::Content("state must be `applied` or `failed`".to_owned()));
    }
    let current = context.database().deployments().of(&prefix).current.map(|current| current.id);
    let stored = stored(context, &prefix, id.or(current)).await?;
    if stored.entry.author.is_none() || stored.entry.author != context.caller.user() {
        check_may_manage(context, &prefix).await?;
    }
    let id = &stored.entry.id;
    if stored.entry.state == DeploymentState::Undone {
        return Err(Error::Content(format!("deployment {id} is undone")));
    }
    let (record, entry) = (DeploymentRecords::of(&prefix).entry(id)?, stored.with_state(state));
    commit(context, write_record(context, record, &entry, Condition::Is(vec![stored.version]))?)
        .await?;
    Ok(describe(context, &prefix, StoredEntry { entry, ..stored }))
}

/// Returns the deployment that was current.
pub(crate) async fn release(context: &Context, prefix: Prefix) -> Result<Deployment, Error> {
    let prefix = checked_prefix(context, prefix, &[Right::Read, Right::Write])?;
    check_may_manage(context, &prefix).await?;
    let deployed = context.database().deployments().of(&prefix);
    let stored = stored(context, &prefix, deployed.current.map(|current| current.id)).await?;
    let released = Current { prefix: prefix.to_string(), id: None, builds_on: BTreeMap::new() };
    let unchanged = Condition::Is(deployed.record.into_iter().collect());
    let record = DeploymentRecords::of(&prefix).current()?;
    commit(context, write_record(context, record, &released, unchanged)?).await?;
    Ok(describe(context, &prefix, stored))
}

async fn stored(context: &Context, prefix: &Key, id: Option<String>) -> Result<StoredEntry, Error> {
    let (prefix, id) = (prefix.clone(), id.ok_or(Error::NoDeployment(None))?);
    read(context, move |view| find(view, &prefix, &id)).await
}

async fn commit(context: &Context, record: Write) -> Result<(), Error> {
    match Atomic::new(Vec::new())?.commit(context, &[record]).await {
        Err(Error::Precondition(_)) => Err(Error::Contended),
        committed => committed.map(drop),
    }
}
