//! Many operations in one request, with one flush to disk.
//!
//! Items borrow from the request's body, and values are slices of it, so nothing is copied on the way to the writer.

mod parse;
mod results;

use kvs_client::{BatchRequest, BatchResponse};
use kvs_core::{Key, Right};
use kvs_edge::is_within;
use utoipa::openapi::path::OperationBuilder;

use crate::http::handler::acks::{self, AckParameters, Acks};
use crate::http::handler::{json_body, value};
use crate::http::openapi::describe::{Describe as _, switch};
use crate::http::request::{auth, rate_limit};
use crate::http::write::{self, Change, Intent};
use crate::http::{Call, HandlerResult, Problem};
use crate::storage::writer::Receipt;
use parse::Operation;

/// `POST /kv/_batch`.
pub(crate) async fn execute(mut call: Call) -> HandlerResult {
    let acks = AckParameters::take(&mut call)?;
    let is_dry_run = call.query.take_switch("dry_run")?;
    call.query.finish()?;
    json_body::expect_json(&call, &[], "application/json")?;
    let (node, text) = (call.node.clone(), call.body.clone());
    let parse = move || parse::operations(&text, node.database().settings());
    let operations = value::offload_if_large(call.body.len(), parse).await?;
    // A malformed batch counts against the rate limit as well.
    let operations = operations.or_else(|problem| rate_limit::take_one(&call).and(Err(problem)))?;
    let (others, intents) = split(&call, operations);
    let rate_limit = rate_limit::take_batch(&call, others.len() - intents.len(), intents.len())?;
    let written = if is_dry_run { &[] } else { &intents[..] };
    let acks = if written.is_empty() { AckParameters::default() } else { acks };
    let acks = Acks::check(&call, acks, written.iter().map(key_of)).await?;
    let writes =
        if is_dry_run { check(&call, &intents).await? } else { commit(&call, &intents).await? };
    let mut writes = writes.into_iter();
    let finished = others.into_iter().filter_map(|item| item.or_else(|| writes.next())).collect();
    let mut response = results::response(&call, finished).await?;
    if let Some(status) = rate_limit {
        rate_limit::set_headers(&status, response.headers_mut());
    }
    Ok(acks.wait(&call, response).await)
}

/// An item after all writes. Reads are executed while the response is written.
enum Finished {
    Get(Key),
    Put(Receipt),
    /// A delete, or a write that has passed a dry run.
    NoContent,
    Refused(Problem),
}

/// Takes the writes out of the items, and leaves gaps for their results.
fn split(
    call: &Call,
    operations: Vec<Result<Operation, Problem>>,
) -> (Vec<Option<Finished>>, Vec<Intent>) {
    let mut intents = Vec::new();
    let others = operations.into_iter().map(|operation| match operation {
        Err(problem) => Some(Finished::Refused(call.record_denial(problem, None))),
        Ok(Operation::Get(key)) => {
            match call.node.check_copied(|prefix| is_within(key.as_str(), prefix)) {
                Ok(()) => Some(Finished::Get(key)),
                Err(missing) => Some(Finished::Refused(missing.into())),
            }
        }
        Ok(Operation::Write(intent)) => {
            intents.push(intent);
            None
        }
    });
    (others.collect(), intents)
}

const fn key_of(intent: &Intent) -> &Key {
    &intent.key
}

async fn commit(call: &Call, intents: &[Intent]) -> Result<Vec<Finished>, Problem> {
    let outcomes = write::commit_all(call, intents).await?.into_iter().zip(intents);
    let finished = outcomes.map(|(outcome, intent)| match (outcome, &intent.change) {
        (Err(problem), _) => Finished::Refused(problem),
        (Ok(_), Change::Delete) => Finished::NoContent,
        (Ok(receipt), _) => Finished::Put(receipt),
    });
    Ok(finished.collect())
}

/// A caller that may write nowhere is refused as a whole, so that it can tell that from the refusal of a change.
async fn check(call: &Call, intents: &[Intent]) -> Result<Vec<Finished>, Problem> {
    call.session.write_nothing();
    auth::check_rights(&call.caller, &[Right::Write])?;
    let mut finished = Vec::with_capacity(intents.len());
    for intent in intents {
        finished.push(match write::prepare(call, intent).await {
            Ok(_) => Finished::NoContent,
            Err(problem) => Finished::Refused(call.record_denial(problem, Some(&intent.key))),
        });
    }
    Ok(finished)
}

pub(crate) fn describe(operation: OperationBuilder) -> OperationBuilder {
    let about = "Each item is authorized and executed on its own, and has the status and body \
                 that a single request would get. All puts and deletes are executed first, in \
                 order and with one flush to disk, then all gets. So a get returns the writes of \
                 its batch, including later items. An item that does not fit into the response \
                 has status 413 and can be read with a single request. A body that is not a list \
                 of items, or exceeds a limit, is refused as a whole. With a status other than \
                 200, 202 and 500, nothing was written.";
    let dry_run = "Write nothing, and return 204 for each put and delete that permissions, limits and \
                   schemas allow. Conditions are not checked.";
    acks::describe(operation)
        .summary(Some("Executes many reads, writes and deletes in one request"))
        .description(Some(about))
        .query("dry_run", switch(), dry_run)
        .takes_json::<BatchRequest>()
        .answers::<BatchResponse>(200, "A result for each item, in the same order.")
        .refuses(&[422])
}
