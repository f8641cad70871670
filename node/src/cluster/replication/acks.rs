//! Acknowledgements by several nodes: which members have this node's writes on disk.
//!
//! Members apply what they are sent without a flush. One that is asked to confirm waits until it has this
//! node's writes up to a timestamp, flushes, and returns how far it is. One request at a time goes to each
//! member, so that many writes share a flush.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use kvs_core::id::NodeTag;
use kvs_core::{NodeId, Timestamp};
use kvs_network::peer::{ErrorReply, PeerRoute};
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

use super::{EngineHandle, PeerConnections};
use crate::database::Database;

/// How long a member waits for a write that it is to confirm.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(10);
/// When to ask a member again that did not answer.
const RETRY: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub struct Acks {
    engine: EngineHandle,
    connections: Arc<PeerConnections>,
    peers: Mutex<HashMap<NodeId, Progress>>,
    /// Notified when a member has confirmed something.
    confirmed: watch::Sender<()>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Progress {
    /// The member has everything up to here on disk.
    confirmed: Timestamp,
    wanted: Timestamp,
    is_asked: bool,
}

impl Acks {
    pub fn new(engine: EngineHandle, connections: Arc<PeerConnections>) -> Self {
        Self { engine, connections, peers: Mutex::default(), confirmed: watch::Sender::default() }
    }

    /// Waits until `needed` other members have everything that this node accepted up to `up_to` on disk, for at most
    /// `limit`. Returns those that have it then.
    pub async fn wait(
        self: &Arc<Self>,
        database: &Database,
        up_to: Timestamp,
        needed: usize,
        limit: Duration,
    ) -> Vec<NodeId> {
        let deadline = Instant::now() + limit;
        let mut confirmed = self.confirmed.subscribe();
        loop {
            confirmed.mark_unchanged();
            let members = self.members_with(up_to);
            if members.len() >= needed || Instant::now() >= deadline {
                return members;
            }
            for peer in self.engine.latest().coverage.confirming.iter() {
                self.ask(database, *peer, up_to);
            }
            let retry_at = deadline.min(Instant::now() + RETRY);
            // Either way, the number is checked again.
            let _ = timeout_at(retry_at, confirmed.changed()).await;
        }
    }

    fn members_with(&self, up_to: Timestamp) -> Vec<NodeId> {
        let members = self.engine.latest().coverage.others_with_data.clone();
        let peers = self.lock();
        members
            .iter()
            .filter(|peer| peers.get(peer).is_some_and(|peer| peer.confirmed >= up_to))
            .copied()
            .collect()
    }

    /// Asks a member to confirm, unless it is asked already: then it is asked again afterwards.
    fn ask(self: &Arc<Self>, database: &Database, peer: NodeId, up_to: Timestamp) {
        let mut peers = self.lock();
        let progress = peers.entry(peer).or_default();
        progress.wanted = progress.wanted.max(up_to);
        if progress.is_asked || progress.confirmed >= progress.wanted {
            return;
        }
        progress.is_asked = true;
        let (acks, shutdown) = (self.clone(), database.ending_tasks().clone());
        database.spawn(shutdown.run_until_cancelled_owned(acks.ask_until_confirmed(peer)));
    }

    async fn ask_until_confirmed(self: Arc<Self>, peer: NodeId) {
        while let Some(wanted) = self.next_wanted(peer) {
            let request = Bytes::copy_from_slice(&wanted.bits().to_be_bytes());
            let reply = self.connections.request(peer, PeerRoute::ConfirmWrites, request).await;
            let up_to = reply.ok().and_then(|reply| read_timestamp(&reply));
            let mut peers = self.lock();
            let progress = peers.entry(peer).or_default();
            let Some(up_to) = up_to else {
                // A request that still waits asks again.
                progress.is_asked = false;
                return;
            };
            progress.confirmed = progress.confirmed.max(up_to);
            self.confirmed.send_replace(());
        }
    }

    /// What to ask a member for; nothing if it has confirmed everything.
    fn next_wanted(&self, peer: NodeId) -> Option<Timestamp> {
        let mut peers = self.lock();
        let progress = peers.entry(peer).or_default();
        progress.is_asked = progress.confirmed < progress.wanted;
        progress.is_asked.then_some(progress.wanted)
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<NodeId, Progress>> {
        self.peers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Answers the request of `peer` to confirm: waits for its writes, and flushes them.
pub async fn confirm(
    database: &Arc<Database>,
    engine: &EngineHandle,
    peer: NodeId,
    body: &[u8],
) -> Result<Bytes, ErrorReply> {
    let wanted = read_timestamp(body)
        .ok_or_else(|| ErrorReply::new(400, "malformed", "the request is not a timestamp"))?;
    let tag = NodeTag::of(peer);
    let mut snapshot = engine.snapshot();
    let arrived = snapshot.wait_for(|snapshot| snapshot.coverage.seen.covers(tag, wanted));
    let up_to = match timeout(CONFIRM_TIMEOUT, arrived).await {
        Ok(Ok(snapshot)) => snapshot.coverage.seen.interval_with(tag, wanted),
        Ok(Err(_)) | Err(_) => return Err(ErrorReply::new(503, "behind", "it has not arrived")),
    };
    let store = database.shared_store();
    let synced = tokio::task::spawn_blocking(move || store.sync()).await;
    if !matches!(synced, Ok(Ok(()))) {
        return Err(ErrorReply::new(500, "failed", "its store cannot be flushed"));
    }
    let up_to = up_to.map_or(wanted, |interval| interval.up_to);
    Ok(Bytes::copy_from_slice(&up_to.bits().to_be_bytes()))
}

fn read_timestamp(bytes: &[u8]) -> Option<Timestamp> {
    Some(Timestamp::from_bits(u64::from_be_bytes(bytes.try_into().ok()?)))
}
