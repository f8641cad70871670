//! Many operations in one request, with one flush to disk.
//!
//! Items borrow from the request's body, and values are slices of it, so nothing is copied on the way to the writer.

pub(crate) mod parse;
mod results;

use kvs_client::{BatchRequest, BatchResponse};
use kvs_core::Key;
use kvs_storage::writer::Receipt;

use self::parse::{Batch, Operation};
use crate::http::handler::{acks, json_body};
use crate::http::openapi::describe::{Description, switch};
use crate::http::request::rate_limit;
use crate::http::{Call, HandlerResult, Problem};
use crate::operations::Error;
use crate::operations::absence::Doubt;
use crate::operations::acks::{AckParameters, Acks};
use crate::operations::values::offload_if_large;
use crate::operations::write::{self, Atomic, Change, Intent, key_of};

/// `POST /kv/_batch`.
pub(crate) async fn execute(mut call: Call) -> HandlerResult {
    let acks = acks::take(&mut call)?;
    let is_dry_run = call.query.take_switch("dry_run")?;
    call.query.finish()?;
    json_body::expect_json(&call, &[], "application/json")?;
    let (node, text) = (call.node.clone(), call.body.clone());
    let parse = move || parse::batch(&text, node.database().settings());
    let batch = offload_if_large(&call, call.body.len(), parse).await?;
    // A malformed batch counts against the rate limit as well.
    if batch.is_err() {
        call.count_request()?;
    }
    let (others, writes) = match batch? {
        Batch::Each(operations) => split(&call, operations),
        Batch::Atomic(atomic) => {
            (atomic.intents().iter().map(|_| None).collect(), Writes::Atomic(atomic))
        }
    };
    let intents = writes.intents();
    let rate_limit = call.count_items(others.len() - intents.len(), intents.len())?;
    let written = if is_dry_run { &[] } else { intents };
    let acks = if written.is_empty() {
        call.session.write_nothing();
        AckParameters::default()
    } else {
        acks
    };
    let acks = Acks::check(&call, acks, written.iter().map(key_of)).await?;
    let outcomes = match (&writes, is_dry_run) {
        (Writes::Each(_), false) => commit(&call, intents).await?,
        (Writes::Each(_), true) => check(&call, intents).await?,
        // Boxed: these would otherwise enlarge the future of every batch.
        (Writes::Atomic(atomic), false) => Box::pin(commit_atomic(&call, atomic)).await?,
        (Writes::Atomic(atomic), true) => {
            Box::pin(atomic.check(&call)).await?;
            intents.iter().map(|_| Finished::NoContent).collect()
        }
    };
    drop(writes);
    call.release_body();
    let mut outcomes = outcomes.into_iter();
    let finished = others.into_iter().filter_map(|item| item.or_else(|| outcomes.next())).collect();
    let mut response = results::response(&call, finished).await?;
    if let Some(status) = rate_limit {
        rate_limit::set_headers(&status, response.headers_mut());
    }
    Ok(acks::wait(&call, acks, response).await)
}

/// The puts and deletes of a batch.
enum Writes {
    Each(Vec<Intent>),
    Atomic(Atomic),
}

impl Writes {
    fn intents(&self) -> &[Intent] {
        match self {
            Self::Each(intents) => intents,
            Self::Atomic(atomic) => atomic.intents(),
        }
    }
}

/// An item after all writes. Reads are executed while the response is written.
enum Finished {
    Get(Key, Doubt),
    Put(Receipt),
    /// A delete, or a write that has passed a dry run.
    NoContent,
    Refused(Problem),
}

/// Takes the writes out of the items, and leaves gaps for their results.
fn split(
    call: &Call,
    operations: Vec<Result<Operation, Problem>>,
) -> (Vec<Option<Finished>>, Writes) {
    let mut intents = Vec::new();
    let others = operations.into_iter().map(|operation| match operation {
        Err(Problem::Operation(error)) => {
            Some(Finished::Refused(call.record_denial(error, None).into()))
        }
        Err(problem) => Some(Finished::Refused(problem)),
        Ok(Operation::Get(key)) => match Doubt::of_key(&call.node, key.as_str()) {
            Ok(doubt) => Some(Finished::Get(key, doubt)),
            Err(missing) => Some(Finished::Refused(missing.into())),
        },
        Ok(Operation::Write(intent)) => {
            intents.push(intent);
            None
        }
    });
    (others.collect(), Writes::Each(intents))
}

async fn commit(call: &Call, intents: &[Intent]) -> Result<Vec<Finished>, Problem> {
    let outcomes = write::commit_all(call, intents).await?.into_iter().zip(intents);
    let finished = outcomes.map(|(outcome, intent)| match (outcome, &intent.change) {
        (Err(error), _) => Finished::Refused(error.into()),
        (Ok(_), Change::Delete) => Finished::NoContent,
        (Ok(receipt), _) => Finished::Put(receipt),
    });
    Ok(finished.collect())
}

async fn commit_atomic(call: &Call, atomic: &Atomic) -> Result<Vec<Finished>, Problem> {
    let receipts = atomic.commit(call, &[]).await?.into_iter().zip(atomic.intents());
    let finished = receipts.map(|(receipt, intent)| match (receipt, &intent.change) {
        (Some(receipt), Change::Put(..)) => Finished::Put(receipt),
        _ => Finished::NoContent,
    });
    Ok(finished.collect())
}

async fn check(call: &Call, intents: &[Intent]) -> Result<Vec<Finished>, Problem> {
    let refusals = write::dry_run(call, intents, &write::ALONE).await?.into_iter();
    let refused = |error: Error| Finished::Refused(error.into());
    Ok(refusals.map(|refusal| refusal.map_or(Finished::NoContent, refused)).collect())
}

pub(crate) fn describe(operation: Description) -> Description {
    let about = "Each item is authorized and executed on its own, and has the status and body \
                 that a single request would get. All puts and deletes are executed first, in \
                 order and with one flush to disk, then all gets. So a get returns the writes of \
                 its batch, including later items. An item that does not fit into the response \
                 has status 413 and can be read with a single request. A body that is not a list \
                 of items, or exceeds a limit, is refused as a whole. With a status other than \
                 200, 202 and 500, nothing was written. With `atomic`, the batch has only puts \
                 and deletes of different keys, up to 1,000 and 4 MiB, and all of them are \
                 written or none: the first item that is refused gives the response its status \
                 and problem. The delete of an absent key succeeds there.";
    let dry_run = "Write nothing, and return 204 for each put and delete that permissions, limits and \
                   schemas allow. Conditions are not checked.";
    acks::describe(operation)
        .summary("Executes many reads, writes and deletes in one request")
        .details(about)
        .query("dry_run", switch(), dry_run)
        .takes_json::<BatchRequest>()
        .answers::<BatchResponse>(200, "A result for each item, in the same order.")
        .refuses(&[404, 412, 422])
}
