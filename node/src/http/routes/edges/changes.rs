//! Lets an edge wait for changes. It shares the one reader of the log with all other watchers.

use std::time::Duration;

use kvs_core::{Key, Prefix};
use kvs_edge::invitation::MAX_PREFIXES;
use kvs_edge::message::{Changes, MAX_KEYS, Response, WAIT_SECONDS};
use tokio::time::Instant;

use crate::http::handler::response::json;
use crate::http::routes::changes::{After, Bounds, Selection, Watcher};
use crate::http::routes::consul::HeldTime;
use crate::http::{Call, HandlerResult, Problem};
use crate::operations::Error;
use crate::operations::hub::mirror::{self, ANSWER_BYTES};
use crate::operations::hub::{InvitedCaller, report};
use crate::storage::records::Cursor as _;

const BOUNDS: Bounds = Bounds { items: MAX_KEYS, bytes: ANSWER_BYTES };
/// How often a node that is cut off checks whether that has ended.
const CUT_OFF_CHECK: Duration = Duration::from_secs(5);

pub(super) async fn answer(
    mut call: Call,
    prefixes: Vec<String>,
    after: Option<String>,
    wait: bool,
    was_cut_off: bool,
    stamp: Option<u32>,
) -> HandlerResult {
    if prefixes.len() > MAX_PREFIXES {
        let reason = format!("an edge follows at most {MAX_PREFIXES} prefixes");
        return Err(Error::Content(reason).into());
    }
    let node = call.node.clone();
    let from = after.as_deref().map_or(Ok(After::Now), After::parse)?.resume(&node)?;
    let followed = prefixes.iter().map(|prefix| Key::client(prefix).map(Prefix::Under));
    let selection = Selection { prefixes: followed.collect::<Result<_, _>>()?, values: None };
    // It must also see the change of a mode that hides keys from the edge.
    let mut watcher =
        Watcher::new(&call, selection, from.ok_or(Problem::CursorUnknown)?)?.unrestricted();
    let mut accounts = node.database().authenticator().changes();
    let mut disk = node.database().disk_changes();
    let mut assignments = node.database().edges().assignments();
    let edge = InvitedCaller::new(&mut call.context)?;
    let visibility = edge.visibility();
    if wait && stamp.is_none() {
        Box::pin(report::note_followed(&edge, &prefixes)).await?;
    }
    let (deadline, mut held) = (Instant::now() + Duration::from_secs(WAIT_SECONDS), Duration::ZERO);
    loop {
        let batch = watcher.read(BOUNDS).await?.ok_or(Problem::CursorUnknown)?;
        let edge = InvitedCaller::new(&mut call.context)?;
        let logged: Vec<_> =
            batch.items.iter().map(|item| (&item.change.key, item.change.operation)).collect();
        let changes = Box::pin(mirror::changes(&edge, &prefixes, &logged)).await?;
        let mut changes = Changes { cursor: batch.next.to_text(), more: batch.more, ..changes };
        changes.is_reassigned = stamp.is_some_and(|stamp| stamp != edge.stamp());
        // Edges of release 0.2 have no stamp, and learn of other groups only in this way.
        if stamp.is_none() && visibility != edge.visibility() {
            changes.metadata.clone_from(&prefixes);
        }
        // Thousands of requests wait at the same time, and would otherwise keep their batches.
        drop(batch);
        let now = Instant::now();
        if !wait
            || changes.is_cut_off != was_cut_off
            || !changes.is_empty()
            || deadline <= now
            || node.database().lifecycle().ending_streams().is_cancelled()
        {
            let (is_idle, answer) =
                (stamp.is_some() && changes.is_empty(), Response::Changes(changes));
            let mut response = if is_idle { json(&answer.abridged()) } else { json(&answer) }?;
            response.extensions_mut().insert(HeldTime(held));
            return Ok(response);
        }
        if !changes.more {
            let until = if was_cut_off { deadline.min(now + CUT_OFF_CHECK) } else { deadline };
            tokio::select! {
                () = watcher.wait(until) => {}
                Ok(()) = accounts.changed() => {}
                Ok(()) = assignments.changed() => {}
                Ok(()) = disk.changed() => {}
            }
            held += now.elapsed();
        }
    }
}
