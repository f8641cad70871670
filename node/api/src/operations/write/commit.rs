//! Hands writes to the writer, and repeats those whose key has changed since they were checked.

use foldhash::{HashSet, HashSetExt as _};
use futures_util::TryFutureExt as _;
use kvs_core::{Key, RecordId, Rejection};
use kvs_runtime::database::Attempts;
use kvs_storage::writer::{Applied, Receipt, Write, WriteError, WriteResult};

use super::{Checked, Intent, check_writable, prepare, read_ahead};
use crate::operations::{Context, Error};

type Outcome = Result<Receipt, Error>;

pub(crate) async fn commit(context: &Context, intent: &Intent) -> Outcome {
    let plan = || prepare(context, intent).map_ok(|write| (Some(write), ()));
    let (result, ()) = repeat(context, &intent.key, plan).await?;
    outcome(context, intent, result.ok_or_else(not_committed)?).await
}

/// Makes the write to `key` that `plan` returns, if any, and plans again as long as the record changes in between. Returns
/// the result of the last write, which is a success or a final rejection, and whatever else the last plan has found.
pub(crate) async fn repeat<T, F>(
    context: &Context,
    key: &Key,
    plan: impl Fn() -> F,
) -> Result<(Option<WriteResult>, T), Error>
where
    F: Future<Output = Result<(Option<Checked>, T), Error>>,
{
    let mut attempts = context.database().attempts();
    loop {
        let (write, found) = plan().await?;
        let Some((write, pending)) = write.map(Checked::into_parts) else {
            return Ok((None, found));
        };
        let kind = write.record.kind;
        let result =
            send(context, &attempts, vec![write]).await?.pop().ok_or_else(not_committed)?;
        if is_written(result)? || !is_outdated(result, pending.is_condition_derived) {
            return Ok((Some(result), found));
        }
        drop(pending);
        attempts.retry(vec![RecordId { kind, key: key.clone() }]).await?;
    }
}

/// Commits the writes in their order, usually with one flush. Each succeeds or fails on its own.
pub(crate) async fn commit_all(
    context: &Context,
    intents: &[Intent],
) -> Result<Vec<Outcome>, Error> {
    let mut outcomes: Vec<Option<Outcome>> = intents.iter().map(|_| None).collect();
    read_ahead(context, intents).await;
    let mut attempts = context.database().attempts();
    while outcomes.iter().any(Option::is_none) {
        if commit_pending(context, &attempts, intents, &mut outcomes).await? {
            continue;
        }
        let pending = intents.iter().zip(&outcomes).filter(|(_, outcome)| outcome.is_none());
        let records = pending.map(|(intent, _)| RecordId::value(intent.key.clone())).collect();
        // Others may be written already, so only the pending ones are refused.
        if attempts.retry(records).await.is_err() {
            break;
        }
    }
    Ok(outcomes.into_iter().map(|outcome| outcome.unwrap_or(Err(Error::Contended))).collect())
}

/// Commits writes that have no outcome yet, with one flush. If the caller's permissions depend on the keys, that is one
/// write for each key, since each may alter what the caller may do next. Returns whether no key had changed.
async fn commit_pending(
    context: &Context,
    attempts: &Attempts<'_>,
    intents: &[Intent],
    outcomes: &mut [Option<Outcome>],
) -> Result<bool, Error> {
    let count = intents.len();
    let (mut writes, mut written) = (Vec::with_capacity(count), Vec::with_capacity(count));
    let mut keys = HashSet::with_capacity(count);
    for (intent, slot) in intents.iter().zip(outcomes) {
        if slot.is_some() || !context.caller.is_unrestricted() && !keys.insert(&intent.key) {
            continue;
        }
        let preparing = async {
            check_writable(&context.node)?;
            prepare(context, intent).await
        };
        match preparing.await {
            Ok(write) => {
                let (write, pending) = write.into_parts();
                writes.push(write);
                written.push((intent, pending, slot));
            }
            Err(error) => *slot = Some(Err(context.record_denial(error, Some(&intent.key)))),
        }
    }
    let results = send(context, attempts, writes).await?;
    let mut is_unchanged = true;
    for ((intent, pending, slot), result) in written.into_iter().zip(results) {
        if is_outdated(result, pending.is_condition_derived) {
            is_unchanged = false;
        } else {
            *slot = Some(outcome(context, intent, result).await);
        }
    }
    Ok(is_unchanged)
}

/// Makes one attempt, with one flush, for callers that have their own rule for a key that has changed. Returns for each
/// write whether it was written.
pub(crate) async fn submit(context: &Context, writes: Vec<Checked>) -> Result<Vec<bool>, Error> {
    submit_after(context, None, writes).await
}

/// As [`submit`], after a system record that must not reach the disk later than the writes.
pub(crate) async fn submit_after(
    context: &Context,
    record: Option<Write>,
    writes: Vec<Checked>,
) -> Result<Vec<bool>, Error> {
    debug_assert!(record.iter().all(|write| write.record.key.is_system()));
    let (writes, _pending): (Vec<_>, Vec<_>) = writes.into_iter().map(Checked::into_parts).unzip();
    let writes = record.into_iter().chain(writes).collect();
    let results = send(context, &context.database().attempts(), writes).await?;
    results.into_iter().map(is_written).collect()
}

/// Tells a rejection, which concerns one write, from the errors that end an operation.
pub(crate) fn is_written(result: WriteResult) -> Result<bool, Error> {
    match result {
        Ok(_) => Ok(true),
        Err(WriteError::Rejected(_)) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

async fn send(
    context: &Context,
    attempts: &Attempts<'_>,
    writes: Vec<Write>,
) -> Result<Vec<WriteResult>, Error> {
    if writes.is_empty() {
        return Ok(Vec::new());
    }
    let writes = writes.into_iter().map(|write| context.session.add_context(&context.node, write));
    Ok(attempts.write(context.caller.subject(), writes.collect()).await?)
}

/// Whether the record has changed since the write was prepared.
pub(super) const fn is_outdated(result: WriteResult, is_condition_derived: bool) -> bool {
    match result {
        Err(WriteError::Rejected(Rejection::Changed)) => true,
        Err(WriteError::Rejected(Rejection::Condition { .. })) => is_condition_derived,
        _ => false,
    }
}

/// A rejection tells the client about the current version as a read does, so that version joins its session.
pub(super) async fn outcome(context: &Context, intent: &Intent, result: WriteResult) -> Outcome {
    if matches!(result, Err(WriteError::Rejected(_)))
        && let Some(version) = context.database().newest(&context.caller, &intent.key).await?
    {
        context.session.show(&version);
    }
    match result? {
        Applied::Committed(receipt) => Ok(receipt),
        Applied::Lost(_) | Applied::Known => Err(not_committed()),
    }
}

fn not_committed() -> Error {
    Error::Internal("a write of this node was not committed".to_owned())
}
