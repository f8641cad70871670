//! Acknowledgements by several nodes: which members have this node's writes on disk.
//!
//! Members apply what they are sent without a flush. One that is asked to confirm waits until it has this
//! node's writes up to a timestamp, flushes, and returns how far it is. One request at a time goes to each
//! member, so that many writes share a flush, and at first only to the [fastest](pace) members.
//!
//! For another site, its gateway confirms, and the gateway of this site passes the request on. Such requests overlap, so
//! that a write waits for only one round trip.
//!
//! A write that does not say how many nodes it needs waits for a [second copy](second_copy), as far as that is possible.

mod answer;
mod pace;
mod request;
mod second_copy;

use std::collections::HashMap;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use kvs_core::engine::Coverage;
use kvs_core::{NodeId, Timestamp};
use kvs_network::peer::PeerRoute;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use self::pace::Pace;
use self::request::{ConfirmRequest, read_timestamp};
use super::{EngineHandle, PeerConnections};
use crate::database::Database;

/// When to ask a member again that did not answer.
const RETRY: Duration = Duration::from_millis(100);
/// The most requests that are on their way to another site, and the longest time between two of them.
const MAX_OVERLAPPING: usize = 16;
const OVERLAP_INTERVAL: Duration = Duration::from_millis(8);

/// On how many disks a write is, or has to be. Each number counts this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Copies {
    pub nodes: usize,
    /// The nodes of this site.
    pub local: usize,
    pub sites: usize,
}

impl Copies {
    pub const NONE: Self = Self { nodes: 0, local: 0, sites: 0 };

    /// On so many nodes of this site, and on the gateways of so many others.
    pub fn on(local: usize, gateways: usize) -> Self {
        Self { nodes: local + gateways, local, sites: local.min(1) + gateways }
    }

    /// The fewest copies that meet both demands.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self {
            nodes: self.nodes.max(other.nodes),
            local: self.local.max(other.local),
            sites: self.sites.max(other.sites),
        }
    }

    pub fn are_at_least(self, needed: Self) -> bool {
        self.and(needed) == self
    }
}

/// The other members that have a write on disk.
#[derive(Debug, Default)]
pub struct Confirmed {
    pub local: Vec<NodeId>,
    /// At most one for each other site.
    pub remote: Vec<NodeId>,
}

/// How a member is asked.
#[derive(Clone, Copy, Debug)]
struct Path {
    target: NodeId,
    /// For a member of another site: the node of this site that has the link to it.
    gateway: Option<NodeId>,
}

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
    pace: Pace,
}

impl Acks {
    pub fn new(engine: EngineHandle, connections: Arc<PeerConnections>) -> Self {
        Self { engine, connections, peers: Mutex::default(), confirmed: watch::Sender::default() }
    }

    /// Waits for the `needed` copies of everything that this node accepted up to `up_to`, for at most `limit`. Returns the
    /// other members that have it then.
    pub async fn wait(
        self: &Arc<Self>,
        database: &Database,
        up_to: Timestamp,
        needed: Copies,
        limit: Duration,
    ) -> Confirmed {
        let deadline = Instant::now() + limit;
        self.wait_until(database, up_to, needed, move |_: &Coverage| deadline).await
    }

    /// As [`Self::wait`], with a deadline that may depend on the members.
    async fn wait_until(
        self: &Arc<Self>,
        database: &Database,
        up_to: Timestamp,
        needed: Copies,
        deadline: impl Fn(&Coverage) -> Instant,
    ) -> Confirmed {
        let started = Instant::now();
        let mut confirmed = self.confirmed.subscribe();
        let mut retry = pin!(sleep_until(started + RETRY));
        let mut ask_all_at = None;
        loop {
            confirmed.mark_unchanged();
            let coverage = self.engine.latest().coverage.clone();
            let members = self.members_with(&coverage, up_to);
            let copies = Copies::on(1 + members.local.len(), members.remote.len());
            if copies.are_at_least(needed) {
                return members;
            }
            let deadline = deadline(&coverage);
            if Instant::now() >= deadline {
                return members;
            }
            match ask_all_at {
                _ if needed.nodes <= 1 => {}
                None => {
                    let patience = self.ask_first(database, &coverage, needed.nodes - 1, up_to);
                    retry.as_mut().reset(*ask_all_at.insert(started + patience));
                }
                Some(at) if Instant::now() < at => {}
                Some(_) => self.ask_all(database, &coverage, up_to),
            }
            // Other sites stand in for members of this one only if these are too few or slow.
            let is_short =
                1 + coverage.confirming.len() < needed.nodes || started.elapsed() >= RETRY;
            if needed.sites > 1 || needed.nodes > needed.local && is_short {
                for link in coverage.links.iter() {
                    let path = Path { target: link.remote_gateway, gateway: Some(link.gateway) };
                    self.ask(database, path, up_to);
                }
            }
            if deadline < retry.deadline() {
                retry.as_mut().reset(deadline);
            }
            // Either way, the number is checked again.
            tokio::select! {
                biased;
                () = &mut retry => retry.as_mut().reset(Instant::now() + RETRY),
                _ = confirmed.changed() => {}
            }
        }
    }

    fn members_with(&self, coverage: &Coverage, up_to: Timestamp) -> Confirmed {
        let peers = self.lock();
        let has_it = |peer: &NodeId| peers.get(peer).is_some_and(|peer| peer.confirmed >= up_to);
        Confirmed {
            local: coverage.site_members.iter().copied().filter(has_it).collect(),
            remote: coverage.links.iter().map(|link| link.remote_gateway).filter(has_it).collect(),
        }
    }

    /// Asks enough members of this site for so many confirmations, and returns how long to wait for them.
    fn ask_first(
        self: &Arc<Self>,
        database: &Database,
        coverage: &Coverage,
        needed: usize,
        up_to: Timestamp,
    ) -> Duration {
        let pace_of = |id: &NodeId| (*id, self.lock().get(id).copied().unwrap_or_default().pace);
        let members = coverage.confirming.iter().map(pace_of);
        let (chosen, patience) = pace::first_to_ask(members, needed, Instant::now());
        chosen.for_each(|target| self.ask(database, Path { target, gateway: None }, up_to));
        patience
    }

    fn ask_all(self: &Arc<Self>, database: &Database, coverage: &Coverage, up_to: Timestamp) {
        for target in coverage.confirming.iter().copied() {
            self.ask(database, Path { target, gateway: None }, up_to);
        }
    }

    /// Asks a member to confirm, unless it is asked already: then it is asked again later.
    fn ask(self: &Arc<Self>, database: &Database, path: Path, up_to: Timestamp) {
        let mut peers = self.lock();
        let progress = peers.entry(path.target).or_default();
        progress.wanted = progress.wanted.max(up_to);
        if progress.is_asked || progress.confirmed >= progress.wanted {
            return;
        }
        progress.is_asked = true;
        let asking = self.clone().ask_until_confirmed(database.identity().node, path);
        database.lifecycle().spawn_until_stop(asking);
    }

    async fn ask_until_confirmed(self: Arc<Self>, me: NodeId, path: Path) {
        let mut requests = FuturesUnordered::new();
        let mut asked = Timestamp::MIN;
        while let Some(wanted) = self.next_wanted(path.target) {
            if asked < wanted && requests.len() < MAX_OVERLAPPING {
                requests.push(self.request(me, path, wanted));
                asked = wanted;
            }
            let reply = match path.gateway {
                None => Ok(requests.next().await),
                Some(_) => timeout(OVERLAP_INTERVAL, requests.next()).await,
            };
            let Ok(up_to) = reply else { continue };
            let up_to = up_to.flatten();
            self.note_reply(path.target, up_to);
            if up_to.is_none() {
                if !self.asks_again(path) {
                    return;
                }
                sleep(RETRY).await;
                asked = Timestamp::MIN;
            }
        }
        // HTTP/2 closes a connection on which many requests are cancelled.
        requests.count().await;
    }

    /// `up_to` is what the member has confirmed, or nothing if the request has failed.
    fn note_reply(&self, peer: NodeId, up_to: Option<Timestamp>) {
        let mut peers = self.lock();
        let progress = peers.entry(peer).or_default();
        progress.pace.note_reply(up_to.is_some(), Instant::now());
        let Some(up_to) = up_to else { return };
        progress.confirmed = progress.confirmed.max(up_to);
        drop(peers);
        self.confirmed.send_replace(());
    }

    /// Whether a request that has failed is repeated. A reachable member of this site is asked even if no write waits any
    /// more, since only its confirmation ends its stall. Other members are asked again by the writes that still wait.
    fn asks_again(&self, path: Path) -> bool {
        let is_reachable = self.engine.latest().coverage.confirming.contains(&path.target);
        if is_reachable && path.gateway.is_none() {
            return true;
        }
        let mut peers = self.lock();
        let progress = peers.entry(path.target).or_default();
        progress.is_asked = false;
        progress.pace.note_rest();
        false
    }

    /// Returns up to where the member has this node's writes on disk.
    async fn request(&self, me: NodeId, path: Path, up_to: Timestamp) -> Option<Timestamp> {
        let receiver = path.gateway.filter(|gateway| *gateway != me).unwrap_or(path.target);
        let body = ConfirmRequest { up_to, origin: me, target: path.target }.encode(receiver);
        let reply = self.connections.request(receiver, PeerRoute::ConfirmWrites, body).await;
        read_timestamp(&reply.ok()?)
    }

    /// What to ask a member for; nothing if it has confirmed everything.
    fn next_wanted(&self, peer: NodeId) -> Option<Timestamp> {
        let mut peers = self.lock();
        let progress = peers.entry(peer).or_default();
        progress.is_asked = progress.confirmed < progress.wanted;
        if progress.is_asked {
            progress.pace.note_request(Instant::now());
        } else {
            progress.pace.note_rest();
        }
        progress.is_asked.then_some(progress.wanted)
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<NodeId, Progress>> {
        self.peers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
