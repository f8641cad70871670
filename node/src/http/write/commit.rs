//! Hands writes to the writer, and repeats those whose key has changed since they were checked.

use std::collections::HashSet;

use kvs_core::{Kind, RecordId, Rejection};

use super::{Change, Checked, Intent, prepare};
use crate::database::Attempts;
use crate::http::{Call, Problem, request};
use crate::storage::writer::{Applied, Receipt, Write, WriteError, WriteResult};

type Outcome = Result<Receipt, Problem>;

pub(crate) async fn commit(call: &Call, intent: &Intent) -> Outcome {
    let mut attempts = call.node.database().attempts();
    loop {
        let write = prepare(call, intent).await?;
        let result = submit(call, &attempts, vec![write]).await?.pop().ok_or_else(not_committed)?;
        if !is_outdated(intent, &result) {
            return outcome(call, intent, result).await;
        }
        attempts.retry(vec![RecordId::value(intent.key.clone())]).await?;
    }
}

/// Commits the writes in their order, usually with one flush. Each succeeds or fails on its own.
pub(crate) async fn commit_all(call: &Call, intents: &[Intent]) -> Result<Vec<Outcome>, Problem> {
    let mut outcomes: Vec<Option<Outcome>> = intents.iter().map(|_| None).collect();
    let mut attempts = call.node.database().attempts();
    while outcomes.iter().any(Option::is_none) {
        if commit_pending(call, &attempts, intents, &mut outcomes).await? {
            continue;
        }
        let pending = intents.iter().zip(&outcomes).filter(|(_, outcome)| outcome.is_none());
        let records = pending.map(|(intent, _)| RecordId::value(intent.key.clone())).collect();
        // Others may be written already, so only the pending ones are refused.
        if attempts.retry(records).await.is_err() {
            break;
        }
    }
    Ok(outcomes.into_iter().map(|outcome| outcome.unwrap_or(Err(Problem::Contended))).collect())
}

/// Commits writes that have no outcome yet, with one flush. If the caller's permissions depend on the keys, that is one
/// write for each key, since each may alter what the caller may do next. Returns whether no key had changed.
async fn commit_pending(
    call: &Call,
    attempts: &Attempts<'_>,
    intents: &[Intent],
    outcomes: &mut [Option<Outcome>],
) -> Result<bool, Problem> {
    let (mut writes, mut written, mut keys) = (Vec::new(), Vec::new(), HashSet::new());
    for (intent, slot) in intents.iter().zip(outcomes) {
        if slot.is_some() || !call.caller.is_unrestricted() && !keys.insert(&intent.key) {
            continue;
        }
        let preparing = async {
            request::check_writable(&call.node)?;
            prepare(call, intent).await
        };
        match preparing.await {
            Ok(write) => {
                writes.push(write);
                written.push((intent, slot));
            }
            Err(problem) => *slot = Some(Err(call.record_denial(problem, Some(&intent.key)))),
        }
    }
    let mut is_unchanged = true;
    for ((intent, slot), result) in written.into_iter().zip(submit(call, attempts, writes).await?) {
        if is_outdated(intent, &result) {
            is_unchanged = false;
        } else {
            *slot = Some(outcome(call, intent, result).await);
        }
    }
    Ok(is_unchanged)
}

/// Makes one attempt, with one flush. It is for callers that have their own rule for a key that has changed.
pub(crate) async fn submit(
    call: &Call,
    attempts: &Attempts<'_>,
    writes: Vec<Checked>,
) -> Result<Vec<WriteResult>, Problem> {
    send(call, attempts, writes.into_iter().map(Checked::into_write).collect()).await
}

/// Makes one attempt to write metadata, a schema or a retention period, which have checks of their own.
pub(crate) async fn submit_rule(
    call: &Call,
    attempts: &Attempts<'_>,
    write: Write,
) -> Result<Result<(), Rejection>, Problem> {
    debug_assert!(write.record.kind == Kind::Meta || write.record.key.is_system());
    match send(call, attempts, vec![write]).await?.pop().ok_or_else(not_committed)? {
        Err(WriteError::Rejected(rejection)) => Ok(Err(rejection)),
        result => receipt(result).map(|_| Ok(())),
    }
}

async fn send(
    call: &Call,
    attempts: &Attempts<'_>,
    writes: Vec<Write>,
) -> Result<Vec<WriteResult>, Problem> {
    if writes.is_empty() {
        return Ok(Vec::new());
    }
    let writes = writes.into_iter().map(|write| call.session.add_context(&call.node, write));
    Ok(attempts.write(call.caller.subject(), writes.collect()).await?)
}

/// Whether the key has changed since the write was prepared. A patch is written only over the version that was patched.
const fn is_outdated(intent: &Intent, result: &WriteResult) -> bool {
    matches!(
        (result, &intent.change),
        (Err(WriteError::Rejected(Rejection::Changed)), _)
            | (Err(WriteError::Rejected(_)), Change::Patch(_))
    )
}

/// A rejection tells the client about the current version as a read does, so that version joins its session.
async fn outcome(call: &Call, intent: &Intent, result: WriteResult) -> Outcome {
    if matches!(result, Err(WriteError::Rejected(_)))
        && let Some(version) = call.node.database().newest(&call.caller, &intent.key).await?
    {
        call.session.show(&version);
    }
    receipt(result)
}

fn receipt(result: WriteResult) -> Outcome {
    match result? {
        Applied::Committed(receipt) => Ok(receipt),
        Applied::Lost(_) | Applied::Known => Err(not_committed()),
    }
}

fn not_committed() -> Problem {
    Problem::Internal("a write of this node was not committed".to_owned())
}
