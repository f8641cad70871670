//! Chooses the node for each connection of a follower, and the pause before it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::{Instant, sleep};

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
    count: usize,
    /// Nodes that are not tried again before all others have failed too.
    failed: BTreeSet<String>,
    /// Nodes that do not know the session.
    other_stores: BTreeSet<String>,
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
            failed: BTreeSet::new(),
            other_stores: BTreeSet::new(),
            failures: 0,
            retry_at: Instant::now(),
        }
    }

    /// Returns the current node, or else the fittest one for a session. Returns `None` once after all nodes have turned out to
    /// have another store, as after a restore from a backup.
    pub(super) async fn choose(&mut self, session: &str) -> Result<Option<Endpoint>, ClientError> {
        if self.current.is_some() {
            return Ok(self.current.clone());
        }
        let mut nodes = self.source.list().await.map_err(retry::unavailable)?;
        if nodes.is_empty() {
            return Err(retry::unavailable("there is no node".to_owned()));
        }
        self.count = nodes.len();
        if nodes.iter().all(|node| self.failed.contains(&node.name)) {
            self.failed.clear();
        }
        if nodes.iter().all(|node| self.other_stores.contains(&node.name)) {
            self.other_stores.clear();
            self.failed.clear();
            return Ok(None);
        }
        nodes.retain(|node| !self.failed.contains(&node.name));
        let fittest = if nodes.len() > 1 { Endpoint::fittest(&nodes, session).await } else { None };
        self.current = Some(nodes.swap_remove(fittest.map_or(0, |(_, index)| index)));
        Ok(self.current.clone())
    }

    /// Ends once there is a node to change to from the current one, which is cut off. Its address can be the same: that of a
    /// load balancer.
    pub(super) fn search(&self) -> BoxFuture<'static, Endpoint> {
        let (source, other_stores) = (self.source.clone(), self.other_stores.clone());
        let current = self.current.as_ref().map(|node| node.name.clone()).unwrap_or_default();
        Box::pin(async move {
            let mut searches = 0_u32;
            loop {
                searches = searches.saturating_add(1);
                sleep(MAX_SEARCH_PAUSE.min(SECOND * searches)).await;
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
            self.failed.insert(node.name);
        }
        self.failures += 1;
        let pause = retry::backoff(self.failures, self.count, class);
        self.retry_at = Instant::now() + pause.map_or(Duration::ZERO, |pause| pause + retry_after);
    }

    pub(super) fn forget_failures(&mut self) {
        self.failed.clear();
        self.failures = 0;
    }

    pub(super) fn forget_other_stores(&mut self) {
        self.other_stores.clear();
    }
}
