//! Lets an edge wait for changes. It shares the one reader of the log with all other watchers.

use std::sync::Arc;
use std::time::Duration;

use kvs_client::JSON_CONTENT_TYPE;
use kvs_core::{Key, Prefix, Timestamp};
use kvs_edge::invitation::MAX_PREFIXES;
use kvs_edge::message::{Changes, Follow, MAX_KEYS, Response, Settlement, WAIT_SECONDS};
use kvs_edge::roll_call;
use kvs_storage::records::Cursor as _;
use kvs_storage::records::roll_calls::Call as RollCall;
use tokio::time::Instant;

use crate::http::handler::response::{serialize, with_type};
use crate::http::routes::changes::{After, Batch, Bounds, Selection, ValueFormat, Watcher};
use crate::http::routes::consul::HeldTime;
use crate::http::{Call, HandlerResult, Problem};
use crate::operations::Error;
use crate::operations::hub::InvitedCaller;
use crate::operations::hub::delivery::{self, Announcer};
use crate::operations::hub::mirror::{self, ANSWER_BYTES};
use crate::operations::room::Room;

const BOUNDS: Bounds = Bounds { items: MAX_KEYS, bytes: ANSWER_BYTES };
/// How often an edge of an edge asks whether the upper one has whole deployments again.
const HOLDING_CHECK: Duration = Duration::from_secs(1);
/// How long an answer to an edge that holds changes back may pass the writes of other prefixes. With a round trip for each
/// page, a distant edge would never get to the end of a busy log.
const PASSING_TIME: Duration = Duration::from_secs(1);

pub(super) async fn answer(mut call: Call, mut follow: Follow) -> HandlerResult {
    // Before the read, which then has these writes.
    let lacks_awaited = follow.awaited.is_some_and(|awaited| {
        call.node.complete_up_to().is_some_and(|complete| complete.millis() < awaited)
    });
    let (node, mut watcher) = (call.node.clone(), watch(&call, &follow)?);
    let mut accounts = node.database().authenticator().changes();
    let mut disk = node.database().disk_changes();
    let mut assignments = node.database().edges().assignments();
    let (mut outages, mut stale_at_first) = (call.shared.watchers.outages(), None);
    let mut privacy_at_first = None;
    call.release_body();
    let edge = InvitedCaller::new(&mut call.context)?;
    let listener = edge.listen(&follow.prefixes, std::mem::take(&mut follow.calls));
    let mut announcer = Announcer::new(&edge, &follow);
    if let Some(confirmation) = follow.confirmation.take() {
        delivery::confirm(&edge, &follow.prefixes, confirmation);
    }
    let start = Instant::now();
    let (deadline, mut held) = (start + Duration::from_secs(WAIT_SECONDS), Duration::ZERO);
    loop {
        let announcement = announcer.news();
        if announcement.is_some() {
            // The shared reader may not have reached these deployments yet.
            watcher.leave_shared();
        }
        if let Some(marker) = listener.awaited() {
            watcher.wait_for_shared_reader(marker).await;
        }
        let since = watcher.cursor().position.expired;
        let batch = watcher.read(BOUNDS).await?.ok_or(Problem::CursorUnknown)?;
        let edge = InvitedCaller::new(&mut call.context)?;
        // It takes the batch, which thousands of waiting requests would otherwise keep.
        let (mut changes, room) = Box::pin(describe(&edge, &follow, batch, since)).await?;
        let is_whole = changes.settlement == Some(Settlement::Whole);
        changes.announcement = announcement.filter(|_| is_whole);
        if is_whole {
            changes.calls = listener.take_calls(watcher.cursor()).iter().map(for_edge).collect();
        }
        let now = Instant::now();
        let is_passing = follow.is_holding && changes.more && now < start + PASSING_TIME;
        // A prefix may also become stale, or current, while others stay stale.
        let has_other_stale = *stale_at_first.get_or_insert(changes.stale.len())
            != changes.stale.len()
            || follow.was_stale && changes.stale.is_empty();
        if !(follow.wait || is_passing)
            || changes.is_cut_off != follow.was_cut_off
            || has_other_stale
            || *privacy_at_first.get_or_insert(changes.privacy) != changes.privacy
            || !changes.is_empty()
            || follow.is_holding && is_whole
            || deadline <= now
            || node.database().lifecycle().ending_streams().is_cancelled()
        {
            return Ok(respond(&follow, Changes { lacks_awaited, ..changes }, room, held));
        }
        drop(room);
        if !changes.more {
            let check = follow.is_holding.then_some(HOLDING_CHECK);
            tokio::select! {
                () = watcher.wait(check.map_or(deadline, |check| deadline.min(now + check))) => {}
                () = announcer.changed() => {}
                () = listener.called() => {}
                Ok(()) = accounts.changed() => {}
                Ok(()) = assignments.changed() => {}
                Ok(()) = disk.changed() => {}
                Ok(()) = outages.changed() => {}
            }
            held += now.elapsed();
        }
    }
}

fn watch(call: &Call, follow: &Follow) -> Result<Watcher, Problem> {
    if follow.prefixes.len() > MAX_PREFIXES {
        let reason = format!("an edge follows at most {MAX_PREFIXES} prefixes");
        return Err(Error::Content(reason).into());
    }
    let from = follow.after.as_deref().map_or(Ok(After::Now), After::parse)?.resume(&call.node)?;
    let mut from = from.ok_or(Problem::CursorUnknown)?;
    if follow.is_holding {
        // Reads and comparisons may have shown it the half of a repair that lies before its first cursor.
        let shown = call.session.with(|session| session.known.clone());
        from.add_writes(shown.entries(), &call.node.present());
    }
    let prefixes = follow.prefixes.iter().map(|prefix| Key::client(prefix).map(Prefix::Under));
    // The values come from the snapshot that the log is read from.
    let selection = Selection {
        prefixes: prefixes.collect::<Result<_, _>>()?,
        values: Some(ValueFormat::Bytes),
    };
    // It must also see the change of a mode that hides keys from the edge.
    Ok(Watcher::new(call, selection, from)?.unrestricted().settling())
}

async fn describe(
    edge: &InvitedCaller<'_>,
    follow: &Follow,
    mut batch: Batch,
    since: Timestamp,
) -> Result<(Changes, Room), Error> {
    shorten(&mut batch);
    let room = batch.room_for_copy(edge.context).await?;
    let logged: Vec<_> = batch.items.iter().map(|it| (&it.change, it.encoded.version())).collect();
    let settlement = match batch {
        Batch { is_whole: true, .. } => Settlement::Whole,
        Batch { more: true, .. } => Settlement::Behind,
        Batch { .. } => Settlement::Unproven,
    };
    let changes = Changes {
        cursor: batch.next.to_text(),
        more: batch.more,
        is_reassigned: follow.stamp.is_some_and(|stamp| stamp != edge.stamp()),
        settlement: Some(settlement),
        ..mirror::changes(edge, &follow.prefixes, &logged, since).await?
    };
    Ok((changes, room))
}

/// The shared reader hands over more bytes than a slow link should have to carry without a break.
fn shorten(batch: &mut Batch) {
    let mut bytes = 0;
    let last = batch.items.iter().enumerate().find(|(_, item)| {
        bytes += item.encoded.bytes();
        bytes >= ANSWER_BYTES && !item.change.is_continued
    });
    if let Some((at, last)) = last.filter(|(at, _)| at + 1 < batch.items.len()) {
        (batch.next, batch.more, batch.is_whole) = (last.change.position.clone(), true, false);
        batch.items.truncate(at + 1);
    }
}

fn for_edge(call: &Arc<RollCall>) -> roll_call::Call {
    roll_call::Call { id: call.id.clone(), prefixes: call.prefixes.clone() }
}

fn respond(
    follow: &Follow,
    mut changes: Changes,
    room: Room,
    held: Duration,
) -> http::Response<axum::body::Body> {
    if changes.is_empty() && follow.wait && !follow.is_holding {
        // Idle edges may pay for each byte.
        changes.settlement = None;
    }
    let body = serialize(&Response::Changes(changes));
    let mut response = with_type(JSON_CONTENT_TYPE, room.hold(body));
    response.extensions_mut().insert(HeldTime(held));
    response
}
