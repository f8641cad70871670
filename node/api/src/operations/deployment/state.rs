//! Records the result of a check, and releases a prefix. Neither changes a key.

use std::collections::BTreeMap;

use kvs_client::{CheckResult, Deployment, DeploymentState};
use kvs_core::{Condition, Key, Prefix, Right};
use kvs_storage::records::deployments::{Current, DeploymentRecords, StoredEntry};
use kvs_storage::writer::Write;

use super::{Shown, check_may_manage, checked_prefix, describe, find, read, write_record};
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
    let stored = entry(context, &prefix, id.or(current)).await?;
    if stored.entry.author.is_none() || stored.entry.author != context.caller.user() {
        check_may_manage(context, &prefix).await?;
    }
    let id = &stored.entry.id;
    if stored.entry.state == DeploymentState::Undone {
        return Err(Error::Content(format!("deployment {id} is undone")));
    }
    let mut records = vec![with_state(context, &prefix, &stored, state)?];
    // Values that were restored have passed now, whichever deployment they return with.
    let origin = stored.intent.origin.clone().filter(|origin| origin != id);
    if origin.is_some() && state == DeploymentState::Applied && stored.check.is_open() {
        let origin = entry(context, &prefix, origin).await?;
        records.push(if origin.entry.state == DeploymentState::Undone {
            let record = DeploymentRecords::of(&prefix).check(&origin.entry.id)?;
            write_record(context, record, &CheckResult::Passed, Condition::Always)?
        } else {
            with_state(context, &prefix, &origin, state)?
        });
    }
    commit(context, &records).await?;
    Ok(describe(context, &prefix, Shown::read(context, &prefix, id).await?))
}

fn with_state(
    context: &Context,
    prefix: &Key,
    stored: &StoredEntry,
    state: DeploymentState,
) -> Result<Write, Error> {
    let record = DeploymentRecords::of(prefix).entry(&stored.entry.id)?;
    write_record(context, record, &stored.with_state(state), Condition::Is(vec![stored.version]))
}

/// Returns the deployment that was current.
pub(crate) async fn release(context: &Context, prefix: Prefix) -> Result<Deployment, Error> {
    let prefix = checked_prefix(context, prefix, &[Right::Read, Right::Write])?;
    check_may_manage(context, &prefix).await?;
    let deployed = context.database().deployments().of(&prefix);
    let current = deployed.current.ok_or(Error::NoDeployment(None))?;
    let shown = Shown::read(context, &prefix, &current.id).await?;
    let released = Current { prefix: prefix.to_string(), id: None, builds_on: BTreeMap::new() };
    let unchanged = Condition::Is(deployed.record.into_iter().collect());
    let record = DeploymentRecords::of(&prefix).current()?;
    commit(context, &[write_record(context, record, &released, unchanged)?]).await?;
    Ok(describe(context, &prefix, shown))
}

async fn entry(context: &Context, prefix: &Key, id: Option<String>) -> Result<StoredEntry, Error> {
    let (prefix, id) = (prefix.clone(), id.ok_or(Error::NoDeployment(None))?);
    read(context, move |view| find(view, &prefix, &id)).await
}

async fn commit(context: &Context, records: &[Write]) -> Result<(), Error> {
    match Atomic::new(Vec::new())?.commit(context, records).await {
        Err(Error::Precondition(_)) => Err(Error::Contended),
        committed => committed.map(drop),
    }
}
