//! Lets an edge wait for changes. It shares the one reader of the log with all other watchers.

use std::collections::HashSet;
use std::time::Duration;

use kvs_core::{Key, Prefix};
use kvs_edge::invitation::MAX_PREFIXES;
use kvs_edge::is_within;
use kvs_edge::message::{Changes, MAX_KEYS, Response, WAIT_SECONDS};
use tokio::time::Instant;

use super::access::EdgeCall;
use super::mirror::ANSWER_BYTES;
use crate::http::handler::response::json;
use crate::http::routes::changes::{After, Batch, Bounds, Selection, Watcher};
use crate::http::routes::consul::HeldTime;
use crate::http::{HandlerResult, Problem};
use crate::storage::records::{Cursor as _, Operation};

const BOUNDS: Bounds = Bounds { items: MAX_KEYS, bytes: ANSWER_BYTES };
/// How often a node that is cut off checks whether that has ended.
const CUT_OFF_CHECK: Duration = Duration::from_secs(5);

pub(super) async fn answer(
    mut edge: EdgeCall,
    prefixes: Vec<String>,
    after: Option<String>,
    wait: bool,
    was_cut_off: bool,
) -> HandlerResult {
    if prefixes.len() > MAX_PREFIXES {
        return Err(Problem::Content(format!("an edge follows at most {MAX_PREFIXES} prefixes")));
    }
    let node = edge.call.node.clone();
    let from = after.as_deref().map_or(Ok(After::Now), After::parse)?.resume(&node)?;
    let followed = prefixes.iter().map(|prefix| Key::client(prefix).map(Prefix::Under));
    let selection = Selection { prefixes: followed.collect::<Result<_, _>>()?, values: None };
    // It must also see the change of a mode that hides keys from the edge.
    let mut watcher =
        Watcher::new(&edge.call, selection, from.ok_or(Problem::CursorUnknown)?)?.unrestricted();
    let mut accounts = node.database().authenticator().changes();
    let mut disk = node.database().disk_changes();
    let (deadline, mut held) = (Instant::now() + Duration::from_secs(WAIT_SECONDS), Duration::ZERO);
    loop {
        let batch = watcher.read(BOUNDS).await?.ok_or(Problem::CursorUnknown)?;
        edge = EdgeCall::new(edge.call)?;
        let (changes, now) = (Box::pin(describe(&edge, &prefixes, batch)).await?, Instant::now());
        if !wait
            || changes.is_cut_off != was_cut_off
            || !changes.is_empty()
            || deadline <= now
            || node.database().lifecycle().ending_streams().is_cancelled()
        {
            let mut response = json(&Response::Changes(changes))?;
            response.extensions_mut().insert(HeldTime(held));
            return Ok(response);
        }
        if !changes.more {
            let until = if was_cut_off { deadline.min(now + CUT_OFF_CHECK) } else { deadline };
            tokio::select! {
                () = watcher.wait(until) => {}
                Ok(()) = accounts.changed() => {}
                Ok(()) = disk.changed() => {}
            }
            held += now.elapsed();
        }
    }
}

/// What the edge may know of these changes.
async fn describe(edge: &EdgeCall, prefixes: &[String], batch: Batch) -> Result<Changes, Problem> {
    let is_cut_off = edge.call.node.cut_off_for().is_some();
    let mut changes = Changes {
        cursor: batch.next.to_text(),
        more: batch.more,
        is_cut_off,
        ..Changes::default()
    };
    let (mut bytes, mut listed) = (0, HashSet::new());
    for prefix in prefixes {
        if let Err(refusal) = edge.check(prefix).await {
            changes.refused.push((prefix.clone(), format!("the hub answers: {refusal}")));
            continue;
        }
        for item in &batch.items {
            let (key, operation) = (&item.change.key, item.change.operation);
            if !is_within(key.as_str(), prefix) || operation == Operation::Conflict {
                continue;
            }
            if operation == Operation::Metadata {
                changes.metadata.push(prefix.clone());
                continue;
            }
            let entry = edge.entry(key).await?;
            match entry.written {
                // It is hidden.
                None => {}
                Some(_) if !listed.insert(key) => {}
                Some(_) if edge.pushes(key) => changes.echoes.push((key.to_string(), entry.hash())),
                Some(_) if bytes >= ANSWER_BYTES => changes.keys.push(entry.key),
                Some(_) => {
                    bytes += entry.size();
                    changes.entries.push(entry);
                }
            }
        }
    }
    changes.metadata.dedup();
    Ok(changes)
}
