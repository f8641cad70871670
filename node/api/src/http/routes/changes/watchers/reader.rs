//! The task that reads the log for all watchers.

use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use kvs_core::UnixMillis;
use kvs_runtime::cluster::replication::EngineSnapshot;
use kvs_runtime::node::Node;
use kvs_storage::caller::Caller;
use kvs_storage::records::{LocalPosition, SharedProgress};
use kvs_system::log_throttle::LogThrottle;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::{Event, Watchers};
use crate::http::routes::changes::Encoded;

/// Changes that are read at a time.
const BATCH_SIZE: usize = 1_024;
/// The least time between two reads. Commits within this time are handed over together.
const PAUSE: Duration = Duration::from_millis(1);
/// The same after a read that found nothing for any watcher, so that writers hardly notice idle ones.
const PAUSE_WHEN_IDLE: Duration = Duration::from_millis(5);
/// The pause grows by this for each watcher that was woken, so that they leave time for writers.
const PAUSE_PER_WATCHER: Duration = Duration::from_micros(5);
/// The longest time between two reads. No commit announces that the wall clock was set forward, that the node is cut off,
/// or that the cursors of idle watchers can advance.
const LONGEST_PAUSE: Duration = Duration::from_millis(500);
/// The events of loads are kept for at least so long after their last use.
const SWEEP_INTERVAL: Duration = Duration::from_secs(5);

/// The result of one read.
struct Round {
    /// `None` if some changes are unknown.
    events: Option<Vec<Event>>,
    progress: Arc<SharedProgress>,
    /// When the next value expires.
    expiry: Option<UnixMillis>,
}

/// Hands over the changes after `progress`, until there are no watchers or the node stops.
pub(super) async fn run(
    watchers: Arc<Watchers>,
    node: Arc<Node>,
    mut progress: Arc<SharedProgress>,
) {
    let database = node.database();
    let mut committed = database.writer().committed();
    let mut engine = node.cluster().map(|cluster| cluster.engine.snapshot());
    let (mut numbered, mut swept) = (0, Instant::now());
    while !database.lifecycle().finishing_requests().is_cancelled() {
        // First, so that a later commit ends the wait.
        committed.mark_unchanged();
        engine.iter_mut().for_each(watch::Receiver::mark_unchanged);
        let round = read(&watchers, &node, progress.clone(), numbered).await;
        let count = round.events.as_ref().map_or(0, Vec::len);
        let (expiry, is_complete) = (round.expiry, round.progress.is_complete);
        let from = std::mem::replace(&mut progress, round.progress.clone()).position;
        numbered += count as u64;
        let Some(woken) = publish(&watchers, &node, round, from) else {
            return watchers.loads.clear();
        };
        if swept.elapsed() >= SWEEP_INTERVAL {
            watchers.loads.sweep();
            swept = Instant::now();
        }
        if !is_complete {
            continue;
        }
        let pause = if count == 0 { PAUSE_WHEN_IDLE } else { PAUSE };
        let for_watchers = PAUSE_PER_WATCHER.saturating_mul(woken.try_into().unwrap_or(u32::MAX));
        sleep(pause.max(for_watchers).min(LONGEST_PAUSE)).await;
        let until = |at: UnixMillis| Duration::from_millis(at.0.saturating_sub(database.now().0));
        let longest = expiry.map_or(LONGEST_PAUSE, until).min(LONGEST_PAUSE);
        tokio::select! {
            Ok(()) = committed.changed() => {}
            Some(()) = next_proof(&watchers, engine.as_mut()) => {}
            () = sleep(longest) => {}
            () = database.lifecycle().finishing_requests().cancelled() => {}
        }
    }
}

/// Waits until a watcher needs a proof, and the engine has made a step. The end of a sync commits no version.
async fn next_proof(
    watchers: &Watchers,
    engine: Option<&mut watch::Receiver<EngineSnapshot>>,
) -> Option<()> {
    let engine = engine?;
    while watchers.lock().unproven.is_empty() {
        watchers.awaits_proof.notified().await;
    }
    engine.changed().await.ok()
}

/// Reads and encodes the watched changes after `from`. Their numbers begin at `first`.
async fn read(
    watchers: &Arc<Watchers>,
    node: &Node,
    from: Arc<SharedProgress>,
    first: u64,
) -> Round {
    static FAILURES: LogThrottle<()> = LogThrottle::new();
    let (watchers, present, everyone) = (watchers.clone(), node.present(), Caller::local_admin());
    let mut room = node.database().settings().limits.stream_backlog.as_len();
    let reading = node.database().view(&everyone, move |view| {
        let found = view.shared_changes(&*watchers, &from, BATCH_SIZE, &present)?;
        let Some((changes, progress)) = found else { return Ok(None) };
        let mut events = Vec::with_capacity(changes.len());
        for (number, shared) in (first..).zip(changes) {
            // Watchers read the values beyond that by themselves.
            let with_value = room > 0 && watchers.wants_value(&shared.change.key);
            let encoded = Arc::new(Encoded::read(view, &shared.change, with_value)?);
            room = room.saturating_sub(encoded.bytes());
            events.push(Event { number, shared: Arc::new(shared), encoded });
        }
        let expiry = view.next_expiry(progress.position)?;
        Ok(Some(Round { events: Some(events), progress: progress.into(), expiry }))
    });
    match reading.await {
        Ok(Some(round)) => return round,
        // A delete that arrives after a long partition is purged at once.
        Ok(None) => {}
        Err(error) => {
            if let Some(withheld) = FAILURES.admit(()) {
                tracing::error!(%error, withheld, "cannot read which keys have changed, so each watcher reads by itself");
            }
        }
    }
    Round { events: None, progress: SharedProgress::at_end(node.present()).into(), expiry: None }
}

/// Hands over what follows `from`. Returns how many watchers it woke, or `None` if there are none and the task must end.
fn publish(watchers: &Watchers, node: &Node, round: Round, from: LocalPosition) -> Option<usize> {
    let mut state = watchers.lock();
    if state.is_empty() {
        state.progress = None;
        return None;
    }
    let backlog = node.database().settings().limits.stream_backlog.as_len();
    let mut wakers = match &round.events {
        Some(events) => state.deliver(events, from, backlog),
        None => state.interrupt(from),
    };
    wakers.extend(state.prove(&round.progress));
    let sequence = round.progress.position.sequence;
    state.progress = Some(round.progress);
    drop(state);
    let woken = wakers.len();
    wakers.into_iter().for_each(Waker::wake);
    watchers.announced.send_replace(sequence);
    watchers.update_outages(node);
    Some(woken)
}
