//! `POST /api/mirror`: the [requests of edges](kvs_edge::message).

use std::time::Duration;

use kvs_client::JSON_CONTENT_TYPE;
use kvs_core::{Command, Condition, ContentType, Key};
use kvs_edge::digest::{Digest, ScanLimit};
use kvs_edge::is_within;
use kvs_edge::message::{Differences, Entry, MAX_KEYS, Outcome, Range, Request, Response};
use tokio::sync::SemaphorePermit;
use utoipa::openapi::path::OperationBuilder;
use utoipa::openapi::request_body::RequestBodyBuilder;
use utoipa::openapi::{Content, Object, Required};

use super::access::EdgeCall;
use super::{changes, report};
use crate::http::handler::response::json;
use crate::http::handler::{json_body, value};
use crate::http::openapi::describe::{Describe as _, response_with};
use crate::http::request::{self, rate_limit};
use crate::http::write::{self, Change, Checked, Intent, Purpose};
use crate::http::{Call, HandlerResult, Problem};
use crate::storage::records::mirrored::{self, RowRange};
use crate::storage::writer::WriteError;

/// An answer ends with the value that makes its values reach this size.
pub(super) const ANSWER_BYTES: usize = 256 << 10;
/// How long a comparison waits for its turn.
const LONGEST_QUEUE: Duration = Duration::from_secs(20);

pub(crate) async fn answer(call: Call) -> HandlerResult {
    call.query.finish()?;
    rate_limit::take_one(&call)?;
    json_body::expect_json(&call, &[], "application/json")?;
    let request: Request = json_body::read(&call)?;
    if !matches!(request, Request::Write(_)) {
        call.session.write_nothing();
    }
    let edge = EdgeCall::new(call)?;
    json(&match request {
        Request::Changes { prefixes, after, wait, was_cut_off } => {
            return changes::answer(edge, prefixes, after, wait, was_cut_off).await;
        }
        // Boxed: thousands of waiting requests would otherwise keep the memory for these.
        Request::Report(report) => Response::Report(Box::pin(report::accept(&edge, report)).await?),
        Request::Compare { range, digest } => {
            Response::Compare(Box::pin(compare(&edge, &range, digest)).await?)
        }
        Request::Read(keys) => Response::Read(Box::pin(read(&edge, &keys)).await?),
        Request::Write(entries) => Response::Write(Box::pin(write(&edge, entries)).await?),
    })
}

pub(crate) fn describe(operation: OperationBuilder) -> OperationBuilder {
    let body = RequestBodyBuilder::new().required(Some(Required::True));
    operation
        .summary(Some("Answers an edge"))
        .description(Some(
            "Only the program `kvs` uses this route. Other clients follow `_changes`.",
        ))
        .request_body(Some(
            body.content(JSON_CONTENT_TYPE, Content::new(Some(Object::new()))).build(),
        ))
        .answers_with(
            200,
            response_with("The answer.", &[(JSON_CONTENT_TYPE, Object::new().into())]),
        )
        .refuses(&[409, 422])
}

/// When all edges return at once, the clients of the hub keep half of its processors.
async fn turn(call: &Call) -> Result<SemaphorePermit<'_>, Problem> {
    let turn = tokio::time::timeout(LONGEST_QUEUE, call.shared.comparisons.acquire()).await;
    turn.ok().and_then(Result::ok).ok_or(Problem::HubBusy)
}

async fn compare(edge: &EdgeCall, range: &Range, digest: Digest) -> Result<Differences, Problem> {
    let (reader, rows) =
        (edge.reader(&edge.check(&range.prefix).await?), RowRange::try_from(range)?);
    let _turn = turn(&edge.call).await?;
    let now = edge.call.node.database().safe_time();
    let comparing = edge.call.node.database().view_and_note(&reader, move |view| {
        Ok(view.fingerprints(&rows, ScanLimit::HUB, now)?.differences(&digest))
    });
    let (differences, shown) = comparing.await?;
    edge.check(&range.prefix).await?;
    edge.call.session.merge(&shown);
    Ok(differences)
}

async fn read(edge: &EdgeCall, keys: &[String]) -> Result<Vec<Entry>, Problem> {
    let (mut entries, mut bytes) = (Vec::new(), 0);
    for key in keys.iter().take(MAX_KEYS) {
        tokio::task::consume_budget().await;
        let entry = edge.entry(&Key::client(key)?).await?;
        edge.check(key).await?;
        bytes += entry.size();
        entries.push(entry);
        if bytes >= ANSWER_BYTES {
            break;
        }
    }
    Ok(entries)
}

async fn write(edge: &EdgeCall, entries: Vec<Entry>) -> Result<Vec<Outcome>, Problem> {
    let call = &edge.call;
    request::check_writable(&call.node)?;
    if entries.len() > MAX_KEYS {
        return Err(Problem::Content(format!("at most {MAX_KEYS} keys can be written at once")));
    }
    rate_limit::take_batch(call, 0, entries.len())?;
    let (mut outcomes, mut writes) = (Vec::new(), Vec::new());
    for entry in entries {
        let key = edge.check(&entry.key).await?;
        if !edge.pushes(&key) {
            return Err(Problem::NotGranted(format!(
                "the last invitation of this edge does not let it push {key}"
            )));
        }
        call.node.check_not_pulled(|prefix| is_within(key.as_str(), prefix))?;
        outcomes.push(match prepare(edge, &key, entry).await {
            Ok(None) => Outcome::Unchanged,
            Ok(Some(write)) => {
                writes.push(write);
                Outcome::Written
            }
            Err(problem) if problem.status().is_server_error() => return Err(problem),
            Err(problem) => Outcome::Refused(problem.to_string()),
        });
    }
    for result in write::submit(call, &call.node.database().attempts(), writes).await? {
        // Only the delete of a key that is gone already is rejected.
        if let Err(error @ (WriteError::Damaged | WriteError::Full)) = result {
            return Err(error.into());
        }
    }
    Ok(outcomes)
}

async fn prepare(edge: &EdgeCall, key: &Key, wanted: Entry) -> Result<Option<Checked>, Problem> {
    let (database, current) = (edge.call.node.database(), edge.entry(key).await?);
    let build =
        |kind: &str, bytes| value::build(database.settings(), ContentType::parse(kind)?, bytes);
    let intent = |change| Intent::new(key.clone(), change, Condition::Always);
    let intent = match mirrored::command(&current, wanted.content, database.safe_time(), build)? {
        None => return Ok(None),
        Some(Command::Put { body, expiry, uuid, .. }) => {
            Intent { id: uuid, ..intent(Change::Put(body, Some(expiry))) }
        }
        Some(_delete) => intent(Change::Delete),
    };
    write::prepare(&edge.call, &intent.with_purpose(Purpose::Push(edge.user))).await.map(Some)
}
