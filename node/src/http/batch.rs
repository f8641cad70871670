//! Many operations in one request, with one flush to disk.
//!
//! Items borrow from the request's body, and values are slices of it, so nothing is copied on the way to the writer.

mod parse;
mod results;

use std::collections::HashSet;

use kvs_client::{BatchRequest, BatchResponse};
use kvs_core::decide::Expiry;
use kvs_core::{Command, Key, RecordId, Rejection};
use kvs_edge::is_within;
use utoipa::openapi::path::OperationBuilder;

use super::acks::{self, AckParameters, Acks};
use super::key_access::{self, WriteNeeds};
use super::openapi::describe::Describe as _;
use super::{Call, HandlerResult, Problem, dispatch, json_body, kv, rate_limit, schemas, value};
use crate::database::Attempts;
use crate::storage::writer::{Write, WriteError, WriteResult};
use parse::{Change, Operation};

/// `POST /kv/_batch`.
pub(super) async fn execute(mut call: Call) -> HandlerResult {
    let acks = AckParameters::take(&mut call)?;
    call.query.finish(&["acks", "sites"])?;
    json_body::expect_json(&call, &[], "application/json")?;
    let (node, text) = (call.node.clone(), call.body.clone());
    let parse = move || parse::operations(&text, node.database().settings());
    let operations = value::offload_if_large(call.body.len(), parse).await?;
    // A malformed batch counts against the rate limit as well.
    let operations = operations.or_else(|problem| rate_limit::take_one(&call).and(Err(problem)))?;
    let mut items: Vec<Item> =
        operations.into_iter().map(|operation| Item::new(&call, operation)).collect();
    let writes = items.iter().filter(|item| matches!(item, Item::Pending(..))).count();
    let rate_limit = rate_limit::take_batch(&call, items.len() - writes, writes)?;
    let keys = items.iter().filter_map(Item::pending_key);
    let acks = if writes > 0 { acks } else { AckParameters::default() };
    let acks = Acks::check(&call, acks, keys).await?;
    write_all(&call, &mut items).await?;
    let finished = items.into_iter().map(Item::finish).collect();
    let mut response = results::response(&call, finished).await?;
    if let Some(status) = rate_limit {
        rate_limit::set_headers(&status, response.headers_mut());
    }
    Ok(acks.wait(&call, response).await)
}

/// An item of a batch.
enum Item {
    /// A change that is not written yet.
    Pending(Key, Change),
    Finished(Finished),
}

/// An item after all writes. Reads are executed while the response is written.
enum Finished {
    Get(Key),
    Put(WriteResult),
    Deleted(WriteResult),
    Refused(Problem),
}

impl Item {
    fn new(call: &Call, operation: Result<Operation, Problem>) -> Self {
        match operation {
            Err(problem) => Self::Finished(Finished::Refused(call.record_denial(problem, None))),
            Ok(Operation::Get(key)) => {
                match call.node.check_copied(|prefix| is_within(key.as_str(), prefix)) {
                    Ok(()) => Self::Finished(Finished::Get(key)),
                    Err(missing) => Self::Finished(Finished::Refused(missing.into())),
                }
            }
            Ok(Operation::Change(key, change)) => Self::Pending(key, change),
        }
    }

    fn pending_key(&self) -> Option<&Key> {
        if let Self::Pending(key, _) = self { Some(key) } else { None }
    }

    fn finish(self) -> Finished {
        match self {
            Self::Finished(finished) => finished,
            Self::Pending(..) => Finished::Refused(Problem::Contended),
        }
    }
}

/// What is left after a round of writes.
enum Round {
    /// Nothing.
    Done,
    /// Pending changes.
    More,
    /// Changes of keys that others wrote meanwhile.
    Conflict,
}

async fn write_all(call: &Call, items: &mut [Item]) -> Result<(), Problem> {
    let mut attempts = call.node.database().attempts();
    loop {
        match write_round(call, &attempts, items).await? {
            Round::Done => return Ok(()),
            Round::More => {}
            Round::Conflict => {
                // Other items may be written already, so only the pending ones are refused.
                if attempts.retry(pending_records(items)).await.is_err() {
                    return Ok(());
                }
            }
        }
    }
}

fn pending_records(items: &[Item]) -> Vec<RecordId> {
    items.iter().filter_map(Item::pending_key).cloned().map(RecordId::value).collect()
}

/// Writes pending changes with one flush. If the caller's permissions depend on the keys, that is one change
/// per key, since each may alter what the caller may do next.
async fn write_round(
    call: &Call,
    attempts: &Attempts<'_>,
    items: &mut [Item],
) -> Result<Round, Problem> {
    let mut writes = Vec::new();
    let mut written = Vec::new();
    let mut seen = HashSet::new();
    let mut has_more = false;
    for (at, item) in items.iter_mut().enumerate() {
        let Item::Pending(key, change) = item else { continue };
        if !call.caller.is_unrestricted() && !seen.insert(key.clone()) {
            has_more = true;
            continue;
        }
        match prepare(call, key, change).await {
            Ok(write) => {
                writes.push(call.session.add_context(&call.node, write));
                written.push((at, matches!(change, Change::Delete { .. })));
            }
            Err(problem) => {
                let problem = call.record_denial(problem, Some(&*key));
                *item = Item::Finished(Finished::Refused(problem));
            }
        }
    }
    if writes.is_empty() {
        return Ok(if has_more { Round::More } else { Round::Done });
    }
    let mut has_conflict = false;
    let results = attempts.write(call.caller.subject(), writes).await?;
    for ((at, is_delete), result) in written.into_iter().zip(results) {
        if matches!(result, Err(WriteError::Rejected(Rejection::Changed))) {
            has_conflict = true;
            continue;
        }
        if let (Err(WriteError::Rejected(_)), Some(key)) = (&result, items[at].pending_key()) {
            kv::note_rejection(call, key).await?;
        }
        items[at] = Item::Finished(if is_delete {
            Finished::Deleted(result)
        } else {
            Finished::Put(result)
        });
    }
    Ok(match (has_conflict, has_more) {
        (true, _) => Round::Conflict,
        (false, true) => Round::More,
        (false, false) => Round::Done,
    })
}

async fn prepare(call: &Call, key: &Key, change: &Change) -> Result<Write, Problem> {
    dispatch::check_writable(&call.node)?;
    let uuid = value::new_version_id();
    let command = match change {
        Change::Delete { condition } => {
            let guard =
                key_access::check_delete(call, key, WriteNeeds::for_condition(condition)).await?;
            Command::Delete { condition: condition.clone(), uuid }.guarded(guard)
        }
        Change::Put { body, ttl, condition } => {
            let ttl = match ttl {
                Some(ttl) => Some(*ttl),
                None => call.node.database().default_ttl(key).await?,
            };
            let needs = WriteNeeds { ttl, ..WriteNeeds::for_condition(condition) };
            let guard = key_access::check_put(call, key, needs).await?;
            schemas::enforce(call, key, body).await?;
            let (body, condition) = (body.clone(), condition.clone());
            let expiry = ttl.map_or(Expiry::Never, Expiry::After);
            let author = call.caller.user();
            Command::Put { body, expiry, condition, uuid, author }.guarded(guard)
        }
    };
    Ok(Write { record: RecordId::value(key.clone()), command })
}

pub(super) fn describe(operation: OperationBuilder) -> OperationBuilder {
    let about = "Each item is authorized and executed on its own, and has the status and body \
                 that a single request would get. All puts and deletes are executed first, in \
                 order and with one flush to disk, then all gets. So a get returns the writes of \
                 its batch, including later items. An item that does not fit into the response \
                 has status 413 and can be read with a single request. A body that is not a list \
                 of items, or exceeds a limit, is refused as a whole. With a status other than \
                 200, 202 and 500, nothing was written.";
    acks::describe(operation)
        .summary(Some("Executes many reads, writes and deletes in one request"))
        .description(Some(about))
        .takes_json::<BatchRequest>()
        .answers::<BatchResponse>(200, "A result for each item, in the same order.")
        .refuses(&[422])
}
