//! Chooses the node for each connection of a follower, and the pause before it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::{Instant, sleep};

use crate::client::pace::paced;
use crate::client::retry;
use crate::client::servers::SECOND;
use crate::{ClientError, Endpoint, Endpoints, ErrorClass, Readiness};

/// Each search for a better node than one that is cut off follows a pause that is a second longer, up to this.
const MAX_SEARCH_PAUSE: Duration = Duration::from_secs(4);
/// If all nodes are cut off, each may get writes that the others lack. So they take turns, for this many searches each.
const SEARCHES_PER_TURN: u32 = 3;

pub(super) struct Rotation {
    source: Arc<dyn Endpoints>,
    /// The node of the present connection, or of the next one if that is decided.
    pub(super) current: Option<Endpoint>,
    /// How many nodes the source listed last.
    pub(super) count: usize,
    /// Nodes that are not tried again before all others have failed too.
    failed: BTreeMap<String, ErrorClass>,
    /// Nodes that do not know the session.
    other_stores: BTreeSet<String>,
    /// Since when each attempt at all nodes has found only other stores.
    lost_since: Option<Instant>,
    /// How long that may last before the store counts as replaced.
    pub(super) store_wait: Duration,
    /// Failures since the last connection that lasted.
    pub(super) failures: usize,
    pub(super) retry_at: Instant,
}

impl Rotation {
    pub(super) fn new(source: Arc<dyn Endpoints>) -> Self {
        Self {
            source,
            current: None,
            count: 1,
            failed: BTreeMap::new(),
            other_stores: BTreeSet::new(),
            lost_since: None,
            store_wait: Duration::MAX,
            failures: 0,
            retry_at: Instant::now(),
        }
    }

    /// Returns the current node, or else the fittest one for a session. Returns `None` once if the store was replaced, as
    /// by a restore from a backup: all nodes have another one, or those that do not have failed for too long.
    pub(super) async fn choose(&mut self, session: &str) -> Result<Option<Endpoint>, ClientError> {
        if self.current.is_some() {
            return Ok(self.current.clone());
        }
        let mut nodes = self.source.list().await.map_err(retry::unavailable)?;
        if nodes.is_empty() {
            return Err(retry::unavailable("there is no node".to_owned()));
        }
        self.count = nodes.len();
        let is_round_over = nodes.iter().all(|node| self.failed.contains_key(&node.name));
        let is_overdue = is_round_over && self.end_round() > self.store_wait;
        if is_overdue || nodes.iter().all(|node| self.other_stores.contains(&node.name)) {
            self.other_stores.clear();
            self.failed.clear();
            self.lost_since = None;
            return Ok(None);
        }
        nodes.retain(|node| !self.failed.contains_key(&node.name));
        let fittest = if nodes.len() > 1 { Endpoint::fittest(&nodes, session).await } else { None };
        self.current = Some(nodes.swap_remove(fittest.map_or(0, |(_, index)| index)));
        Ok(self.current.clone())
    }

    /// Makes all nodes eligible again. Returns for how long only other stores have been found.
    fn end_round(&mut self) -> Duration {
        let failed = std::mem::take(&mut self.failed);
        let has = |wanted| failed.values().any(|class| *class == wanted);
        // A node that is busy is alive, and may have the store.
        let is_lost = has(ErrorClass::OtherStore) && !has(ErrorClass::Busy);
        self.lost_since = is_lost.then(|| self.lost_since.unwrap_or_else(Instant::now));
        self.lost_since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Ends once there is a node to change to from the current one, which is cut off. Its address can be the same: that of a
    /// load balancer.
    pub(super) fn search(&self) -> BoxFuture<'static, Endpoint> {
        let (source, other_stores) = (self.source.clone(), self.other_stores.clone());
        let current = self.current.as_ref().map_or_default(|node| node.name.clone());
        Box::pin(async move {
            let mut searches = 0_u32;
            loop {
                searches = searches.saturating_add(1);
                sleep(paced(MAX_SEARCH_PAUSE.min(SECOND * searches))).await;
                let mut nodes = source.list().await.unwrap_or_default();
                nodes.retain(|node| !other_stores.contains(&node.name));
                let position = nodes.iter().position(|node| node.name == current);
                nodes.rotate_left(position.map_or(0, |index| index + 1));
                match Endpoint::fittest(&nodes, "").await {
                    Some((Readiness::Ready, index)) => return nodes.swap_remove(index),
                    Some((Readiness::CutOff, index))
                        if searches >= SEARCHES_PER_TURN && nodes[index].name != current =>
                    {
                        return nodes.swap_remove(index);
                    }
                    _ => {}
                }
            }
        })
    }

    /// Leaves the current node.
    pub(super) fn note_failure(&mut self, class: ErrorClass, retry_after: Duration) {
        if let Some(node) = self.current.take() {
            if class == ErrorClass::OtherStore {
                self.other_stores.insert(node.name.clone());
            }
            self.failed.insert(node.name, class);
        }
        self.failures += 1;
        let pause = retry::backoff(self.failures, self.count, class);
        self.retry_at = Instant::now() + pause.map_or(Duration::ZERO, |pause| pause + retry_after);
    }

    pub(super) fn forget_failures(&mut self) {
        self.failed.clear();
        self.failures = 0;
    }

    pub(super) fn note_connection(&mut self, is_cut_off: bool) {
        self.lost_since = None;
        // While the node is cut off, the search must not return to nodes of another store.
        if !is_cut_off {
            self.other_stores.clear();
        }
    }
}
