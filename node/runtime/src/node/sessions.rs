//! Clients that come from other nodes: whether this node has everything that a client knows, and what the client knows
//! after a response.

use std::time::Duration;

use kvs_core::cursor_key::CursorKey;
use kvs_core::digest::DigestKey;
use kvs_core::engine::{Input, STREAM_DELAY};
use kvs_core::id::NodeTag;
use kvs_core::members::MemberRecords;
use kvs_core::session::{ClientSession, Holdings, Needed, Session, SessionKey};
use kvs_core::{Key, NodeId, Timestamp};
use kvs_storage::writer::SubmitError;
use thiserror::Error;
use tokio::time::sleep;

use crate::cluster::Cluster;
use crate::cluster::replication::{Confirmed, Copies, EngineSnapshot};
use crate::node::Node;

/// How long a response waits for a checkpoint. Without one, its session depends on the nodes that accepted what it shows.
const CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(5);

const UNKNOWN_NODE: &str = "an unknown node (a new member, or a node of another store)";

/// The node does not have everything that a client knows.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error(
    "this node lacks writes that this session knows, from {}; try again or use another node, and remove a \
     member that is lost for good with `kvs cluster remove`",
    .origins.join(", ")
)]
pub struct Behind {
    /// Names or ids of the nodes that accepted the missing writes.
    pub origins: Vec<String>,
}

impl Node {
    /// Signs the sessions of this cluster.
    pub fn session_key(&self) -> SessionKey {
        self.with_digest_key(|key| key.session_key().clone())
    }

    /// Encrypts cursors of lists.
    pub fn cursor_key(&self) -> CursorKey {
        self.with_digest_key(|key| key.cursor_key().clone())
    }

    /// The secret that all nodes of the cluster have from the first one.
    pub(super) fn with_digest_key<T>(&self, read: impl FnOnce(&DigestKey) -> T) -> T {
        match self.cluster() {
            Some(cluster) => read(&cluster.engine.latest().digest_key),
            None => read(&self.database.identity().digest_key),
        }
    }

    /// Waits until this node has the `needed` part of `session`, for at most `limit`. If that is everything, returns the
    /// members that were given up, and whose last writes may be lost; they are removed from the session.
    ///
    /// # Errors
    ///
    /// Something has not arrived by then.
    pub async fn wait_for_session(
        &self,
        session: &mut ClientSession,
        needed: Needed,
        limit: Duration,
    ) -> Result<Vec<NodeId>, Behind> {
        // A standalone node has all there is.
        let Some(cluster) = self.cluster() else { return Ok(Vec::new()) };
        let wanted = if needed == Needed::Rules { &session.rules } else { &session.known };
        let searching = async {
            loop {
                sleep(STREAM_DELAY).await;
                self.search(cluster, wanted).await;
            }
        };
        let arrived = tokio::select! {
            biased;
            holdings = self.arrival(cluster, session, needed) => holdings,
            () = sleep(limit) => None,
            () = searching => None,
        };
        // Nothing if it takes too long, or the node stops.
        let Some(holdings) = arrived else {
            // For the next attempt of a client that does not wait.
            self.search(cluster, wanted).await;
            return Err(self.find_missing(cluster, wanted).await);
        };
        Ok(if needed == Needed::Everything { holdings.admit(session) } else { Vec::new() })
    }

    /// Waits until this node has the `needed` part of `session`. `None` if it stops.
    async fn arrival(
        &self,
        cluster: &Cluster,
        session: &ClientSession,
        needed: Needed,
    ) -> Option<Holdings> {
        let mut snapshot = cluster.engine.snapshot();
        let mut committed = self.database.writer().committed();
        loop {
            // First, so that a later commit ends the wait.
            committed.mark_unchanged();
            let holdings = self.holdings(&snapshot.borrow_and_update());
            if holdings.serves(session, needed) {
                return Some(holdings);
            }
            // Another request may read a write of this node before the writer has announced it.
            let lacks_own =
                holdings.missing(&session.known).entries().any(|(tag, _)| tag == holdings.node);
            tokio::select! {
                changed = snapshot.changed() => changed.ok()?,
                changed = committed.changed(), if lacks_own => changed.ok()?,
            }
        }
    }

    /// Makes the engine look for the missing ones of these writes at other nodes.
    async fn search(&self, cluster: &Cluster, wanted: &Session) {
        let holdings = self.holdings(&cluster.engine.latest());
        if holdings.coverage.next_search_at <= self.database.uptime() {
            cluster.engine.input(Input::SessionWaits(holdings.missing(wanted))).await;
        }
    }

    /// Takes one snapshot of the engine: to borrow that twice at a time can block the engine forever.
    fn holdings(&self, snapshot: &EngineSnapshot) -> Holdings {
        Holdings {
            node: NodeTag::of(self.database.identity().node),
            phase: snapshot.phase,
            accepted: self.database.recent_writes().interval(),
            purge_horizon: snapshot.peer_check.watermarks.purge_horizon,
            coverage: snapshot.coverage.clone(),
        }
    }

    /// Whether this node lacks something that a client knows.
    pub fn is_behind(&self, session: &ClientSession) -> bool {
        self.cluster().is_some_and(|cluster| {
            !self.holdings(&cluster.engine.latest()).serves(session, Needed::Everything)
        })
    }

    /// Whether this node has a value of `key` that nothing in `session` can replace.
    pub async fn has_final_value(&self, key: Key, session: &ClientSession) -> bool {
        let Some(cluster) = self.cluster() else { return true };
        // In this order: a write that is no longer missing must be in what is read. The handler reports errors.
        let holdings = self.holdings(&cluster.engine.latest());
        let found = self.database.value(&key).await;
        found.ok().flatten().is_some_and(|version| holdings.is_final_for(session, &version.head()))
    }

    /// What a client knows that was shown these writes. This node serves that session, whatever happens to the others.
    pub async fn session_with(&self, shown: Session) -> ClientSession {
        let Some(cluster) = self.cluster() else { return shown.into() };
        let holdings = self.holdings(&cluster.engine.latest());
        let unproven = holdings.unproven(&shown);
        if unproven.is_empty() {
            return shown.into();
        }
        let earlier = holdings.coverage.checkpoint;
        // Boxed: this rare case would otherwise enlarge the future of every request.
        let checkpoint = Box::pin(checkpoint(cluster, &unproven, earlier)).await;
        self.holdings(&cluster.engine.latest()).session_with(shown, &unproven, checkpoint)
    }

    /// What a client knows and this node lacks.
    pub fn missing(&self, session: &Session) -> Session {
        match self.cluster().filter(|_| !session.is_empty()) {
            None => Session::new(),
            Some(cluster) => self.holdings(&cluster.engine.latest()).missing(session),
        }
    }

    async fn find_missing(&self, cluster: &Cluster, session: &Session) -> Behind {
        let missing = self.missing(session);
        let members = cluster.engine.status().await.map(|status| status.members);
        let name = |(tag, _): (NodeTag, _)| {
            let mut members = members.iter().flat_map(MemberRecords::iter);
            let member = members.find(|member| NodeTag::of(member.node) == tag);
            member.map_or_else(|| UNKNOWN_NODE.to_owned(), |member| member.name.clone())
        };
        Behind { origins: missing.entries().map(name).collect() }
    }

    /// Moves the clock past everything in `session`, so that a write of the same client wins.
    pub async fn write_after(&self, session: &Session) -> Result<(), SubmitError> {
        let latest = session.latest();
        if latest <= self.database.writer().last_timestamp() {
            return Ok(());
        }
        self.database.writer().advance_clock(latest).await
    }

    /// Whether a write after `session` would be dated so far ahead that other nodes refuse it.
    pub fn is_behind_clock_of(&self, session: &Session) -> bool {
        let latest = session.latest();
        latest > self.database.writer().last_timestamp() && self.database.times().is_leap(latest)
    }

    /// Waits for the `needed` copies of everything that this node has accepted so far. Returns how many there are.
    pub async fn wait_for_acks(&self, needed: Copies, limit: Duration) -> Copies {
        let others = async {
            let Some(cluster) = self.cluster() else { return Confirmed::default() };
            // A request that changed nothing relies on earlier writes, which may be from before a restart.
            let last = self.database.recent_writes().last_accepted();
            cluster.acks.wait(&self.database, last, needed, limit).await
        };
        let (is_here, others) = tokio::join!(self.database.writer().make_durable(), others);
        Copies::on(usize::from(is_here) + others.local.len(), others.remote.len())
    }

    /// Whether all members of this site have what a client was shown, by their last reports.
    pub fn is_everywhere(&self, shown: &Session) -> bool {
        self.cluster().is_none_or(|cluster| cluster.spread.is_everywhere(shown))
    }

    /// Waits until all members of this site have what a client was shown.
    pub async fn wait_until_everywhere(&self, shown: &Session) {
        if let Some(cluster) = self.cluster() {
            cluster.spread.everywhere(&self.database, shown).await;
        }
    }

    /// Waits until the members that can be reached have what a client was shown, for at most `limit`.
    pub async fn wait_until_on_reachable_members(&self, shown: &Session, limit: Duration) {
        if let Some(cluster) = self.cluster() {
            let spreading = cluster.spread.on_reachable_members(&self.database, shown);
            // Either way, the caller goes on.
            let _ = tokio::time::timeout(limit, spreading).await;
        }
    }

    /// What this node has accepted since its start.
    pub fn accepted(&self) -> Session {
        let mut accepted = Session::new();
        if let Some(interval) = self.database.recent_writes().interval() {
            accepted.add(self.database.identity().node, interval.up_to);
        }
        accepted
    }

    /// The text of a session, without what every node has.
    pub fn session_text(&self, session: &mut ClientSession) -> String {
        let Some(cluster) = self.cluster() else { return self.session_key().seal(session) };
        let engine = cluster.engine.latest();
        session.forget_before(engine.peer_check.watermarks.purge_horizon);
        engine.digest_key.session_key().seal(session)
    }
}

/// A checkpoint with these writes. Mostly they have only just arrived, and need none once the engine has ended its step.
async fn checkpoint(cluster: &Cluster, writes: &Session, earlier: Timestamp) -> Option<Timestamp> {
    let mut snapshot = cluster.engine.snapshot();
    let proven = async {
        // It fails if the node stops.
        let _ = snapshot.wait_for(|snapshot| snapshot.coverage.proves_all(writes)).await;
    };
    tokio::select! {
        checkpoint = cluster.engine.checkpoint(writes.clone(), earlier) => checkpoint,
        () = proven => None,
        () = sleep(CHECKPOINT_TIMEOUT) => None,
    }
}
