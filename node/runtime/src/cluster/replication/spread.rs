//! Whether all members of this site have what a client was shown. Some clients learn of a change from one node, and then read
//! everything again from another.
//!
//! A member that may lack something is asked for what it has seen, with one request at a time, for as long as anyone waits for
//! that.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kvs_core::NodeId;
use kvs_core::engine::Coverage;
use kvs_core::id::NodeTag;
use kvs_core::seen::Seen;
use kvs_core::session::Session;
use kvs_core::wire::{PeerRequest, PeerResponse};
use tokio::sync::watch;
use tokio::time::sleep;

use super::{EngineHandle, PeerConnections};
use crate::database::Database;

/// How long to wait before a member is asked again: at first, and at most.
const FIRST_PAUSE: Duration = Duration::from_millis(2);
const LONGEST_PAUSE: Duration = Duration::from_millis(200);

#[derive(Debug)]
pub struct Spread {
    engine: EngineHandle,
    connections: Arc<PeerConnections>,
    members: Mutex<HashMap<NodeId, Progress>>,
    /// Notified when a member has reported what it has seen.
    reported: watch::Sender<()>,
}

#[derive(Debug, Default)]
struct Progress {
    /// As the member reported it last.
    seen: Seen,
    /// What it is asked for.
    wanted: Session,
    is_asked: bool,
}

impl Progress {
    /// A member always has what it accepted itself.
    fn has(&self, member: NodeId, content: &Session) -> bool {
        let own = NodeTag::of(member);
        content.entries().all(|(origin, time)| origin == own || self.seen.covers(origin, time))
    }
}

impl Spread {
    pub fn new(engine: EngineHandle, connections: Arc<PeerConnections>) -> Self {
        let members = Mutex::default();
        let reported = watch::Sender::default();
        Self { engine, connections, members, reported }
    }

    /// Whether all members have everything in `content`, by their last reports.
    pub fn is_everywhere(&self, content: &Session) -> bool {
        self.lacking(content, |coverage| &coverage.site_members).is_empty()
    }

    /// Waits until all members have everything in `content`.
    pub async fn everywhere(self: &Arc<Self>, database: &Database, content: &Session) {
        self.wait(database, content, |coverage| &coverage.site_members).await;
    }

    /// Waits until all reachable members have everything in `content`.
    pub async fn on_reachable_members(self: &Arc<Self>, database: &Database, content: &Session) {
        self.wait(database, content, |coverage| &coverage.confirming).await;
    }

    async fn wait(
        self: &Arc<Self>,
        database: &Database,
        content: &Session,
        members: fn(&Coverage) -> &Arc<[NodeId]>,
    ) {
        let mut reported = self.reported.subscribe();
        loop {
            reported.mark_unchanged();
            let lacking = self.lacking(content, members);
            if lacking.is_empty() {
                return;
            }
            for member in lacking {
                self.ask(database, member, content);
            }
            // Its sender exists as long as this.
            let _ = reported.changed().await;
        }
    }

    fn lacking(&self, content: &Session, members: fn(&Coverage) -> &Arc<[NodeId]>) -> Vec<NodeId> {
        let members = members(&self.engine.latest().coverage).clone();
        let known = self.lock();
        let has = |member: NodeId| {
            known.get(&member).is_some_and(|progress| progress.has(member, content))
        };
        members.iter().copied().filter(|member| !has(*member)).collect()
    }

    fn ask(self: &Arc<Self>, database: &Database, member: NodeId, content: &Session) {
        let mut members = self.lock();
        let progress = members.entry(member).or_default();
        progress.wanted.merge(content);
        if !std::mem::replace(&mut progress.is_asked, true) {
            database.lifecycle().spawn_until_stop(self.clone().ask_repeatedly(member));
        }
    }

    async fn ask_repeatedly(self: Arc<Self>, member: NodeId) {
        let mut pause = FIRST_PAUSE;
        loop {
            if let Some(seen) = self.report(member).await {
                self.lock().entry(member).or_default().seen = seen;
                self.reported.send_replace(());
            }
            if !self.continues(member) {
                return;
            }
            sleep(pause).await;
            pause = (2 * pause).min(LONGEST_PAUSE);
        }
    }

    /// What a member has seen; nothing if it cannot be reached.
    async fn report(&self, member: NodeId) -> Option<Seen> {
        let (reachable, watermarks) = {
            let latest = self.engine.latest();
            (latest.coverage.confirming.clone(), latest.peer_check.watermarks)
        };
        if !reachable.contains(&member) {
            return None;
        }
        let request = PeerRequest::Seen(watermarks);
        match self.connections.send(member, &request).await {
            Ok(PeerResponse::Seen(seen)) => Some(*seen),
            _ => None,
        }
    }

    /// Whether anyone waits for something that a member lacks.
    fn continues(&self, member: NodeId) -> bool {
        let mut members = self.lock();
        let progress = members.entry(member).or_default();
        let has_all = progress.has(member, &progress.wanted);
        progress.is_asked = !has_all && self.reported.receiver_count() > 0;
        if !progress.is_asked {
            progress.wanted = Session::new();
        }
        progress.is_asked
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<NodeId, Progress>> {
        self.members.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
