//! The results of a batch, in the order of its items.

use std::io::Write as _;

use http::StatusCode;
use kvs_client::JSON_CONTENT_TYPE;
use kvs_core::{Body, Key, Right};
use kvs_storage::records::View;
use kvs_storage::writer::Receipt;

use super::Finished;
use crate::http::handler::response::with_type;
use crate::http::handler::value;
use crate::http::{Call, HandlerResult, Problem};
use crate::operations::absence::Doubt;
use crate::operations::room::Room;
use crate::operations::{Error, denial};

/// Bytes of a typical result, for the initial capacity.
const TYPICAL_SIZE: usize = 112;

/// The response to a batch after all writes.
pub(super) async fn response(call: &Call, items: Vec<Finished>) -> HandlerResult {
    let limit = call.database().settings().limits.answer_size.as_len();
    let (text, hidden) = if items.iter().any(|item| matches!(item, Finished::Get(..))) {
        let room = call.room().patient();
        let (text, hidden) = call
            .view_within(&room, move |view, room| Ok(text(Some((view, room)), &items, limit)))
            .await?;
        (room.hold(text), hidden)
    } else {
        (text(None, &items, limit).0.into(), Vec::new())
    };
    for key in &hidden {
        denial::record_hidden(call, key, Right::Read);
    }
    Ok(with_type(JSON_CONTENT_TYPE, text))
}

/// Writes each result or, if it fails or does not fit into the response, a problem. Also returns the keys that the caller
/// may not read.
fn text(
    reading: Option<(&View<'_>, &Room)>,
    items: &[Finished],
    limit: usize,
) -> (Vec<u8>, Vec<Key>) {
    let (view, room) = reading.unzip();
    let mut out = Vec::with_capacity(12 + items.len() * TYPICAL_SIZE);
    let mut hidden = Vec::new();
    let too_large = || Problem::from(Error::TooLarge { what: "answer", limit });
    out.extend_from_slice(b"{\"items\":[");
    for (at, item) in items.iter().enumerate() {
        if at > 0 {
            out.push(b',');
        }
        let start = out.len();
        match item {
            Finished::Refused(problem) => write_problem(&mut out, problem),
            Finished::NoContent => write_status(&mut out, StatusCode::NO_CONTENT),
            Finished::Put(receipt) => write_receipt(&mut out, receipt),
            // Nothing more fits, so it need not be read.
            Finished::Get(..) if start >= limit => write_problem(&mut out, &too_large()),
            Finished::Get(key, doubt) => {
                let result = read(&mut out, view, key, doubt, &mut hidden);
                // With its closing brace.
                let fits = out.len() < limit;
                if let Some(problem) = result.err().or_else(|| (!fits).then(too_large)) {
                    out.truncate(start);
                    write_problem(&mut out, &problem);
                }
            }
        }
        out.push(b'}');
        if room.is_some_and(|room| !room.cover(out.len())) {
            break;
        }
    }
    out.extend_from_slice(b"]}");
    (out, hidden)
}

fn read(
    out: &mut Vec<u8>,
    view: Option<&View<'_>>,
    key: &Key,
    doubt: &Doubt,
    hidden: &mut Vec<Key>,
) -> Result<(), Problem> {
    let view = view.ok_or_else(|| Error::Internal("a batch has no view to read".to_owned()))?;
    let version = match view.current(key)? {
        Ok(version) => version,
        Err(absence) => {
            if view.hides(key) {
                hidden.push(key.clone());
            }
            doubt.clone().check_absent()?;
            return Err(Error::Absent(absence).into());
        }
    };
    let Body::Value(value) = &version.body else {
        return Err(Error::Internal(format!("version {} is no value", version.uuid)).into());
    };
    write_status(out, StatusCode::OK);
    out.push(b',');
    value::write_members(out, version.uuid, version.timestamp.millis(), value)
}

fn write_receipt(out: &mut Vec<u8>, receipt: &Receipt) {
    write_status(out, if receipt.created { StatusCode::CREATED } else { StatusCode::OK });
    out.push(b',');
    value::write_identity(out, receipt.uuid, receipt.timestamp.millis());
}

/// Writes the beginning of a result, which [`text`] closes.
fn write_status(out: &mut Vec<u8>, status: StatusCode) {
    out.extend_from_slice(b"{\"status\":");
    out.extend_from_slice(status.as_str().as_bytes());
}

fn write_problem(out: &mut Vec<u8>, problem: &Problem) {
    if let Problem::Operation(Error::Damaged(error) | Error::Internal(error)) = problem {
        tracing::error!(error, "an item of a batch failed");
    }
    write_status(out, problem.status());
    // Writing plain structs to memory cannot fail.
    let _ = write!(out, ",\"problem\":");
    let _ = serde_json::to_writer(&mut *out, &problem.view(None));
}
