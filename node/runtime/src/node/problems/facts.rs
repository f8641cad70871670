//! Gathers the state that comes from the disk or from another thread, without waiting for one that hangs.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kvs_client::ClusterStatus;
use kvs_core::NodeId;
use kvs_core::engine::ReplicationStatus;
use kvs_edge::invitation::Invitation;
use kvs_storage::local::kept;
use kvs_storage::store::DiskSpace;
use tokio::time::Instant;

use super::{Code, Problem};
use crate::database::edges::OwnMirror;
use crate::node::expiry::{self, Expiry};
use crate::node::{Node, edge};

/// After this time, the previous answer is used.
const TIMEOUT: Duration = Duration::from_millis(500);
/// After this time without an answer, the silence is a problem itself.
const MAX_SILENCE: Duration = Duration::from_secs(10);

/// What problems are computed from. While a part hangs, this has its last answer, so that its problems do not seem to end.
pub(super) struct Facts<'a> {
    pub(super) node: &'a Node,
    /// `None` without a cluster.
    pub(super) replication: Option<Arc<ReplicationStatus>>,
    /// The same as `GET /cluster` shows it, without what is read from the disk.
    pub(super) cluster: Option<ClusterStatus>,
    pub(super) disk: DiskFacts,
}

#[derive(Clone, Debug, Default)]
pub(super) struct DiskFacts {
    pub(super) space: Option<DiskSpace>,
    pub(super) has_kept_store: bool,
    /// Of the files that are read for each use.
    pub(super) expiries: Vec<Expiry>,
}

impl<'a> Facts<'a> {
    pub(super) async fn gather(node: &'a Node) -> Self {
        let status = async { node.cluster()?.engine.status().await.map(Arc::new) };
        let Probes { replication, disk, .. } = &node.probes;
        let (replication, disk) = tokio::join!(replication.ask(status), disk.ask(read_disk(node)));
        let cluster = node.cluster().zip(replication.as_ref());
        let cluster = cluster.map(|(of, status)| of.describe(&node.database, status));
        Self { node, replication, cluster, disk }
    }

    /// The cluster, if this node serves it. A node that is starting has not met its peers yet, and one that has left no
    /// longer does.
    pub(super) fn served_cluster(&self) -> Option<&ClusterStatus> {
        let serves = self.node.is_synced() && !self.node.database.admin().has_left();
        self.cluster.as_ref().filter(|_| serves)
    }

    /// The display name of a node.
    pub(super) fn name(&self, node: NodeId) -> String {
        self.cluster.as_ref().map_or_else(|| node.to_string(), |status| status.called(node.uuid()))
    }
}

async fn read_disk(node: &Node) -> DiskFacts {
    let turn = node.probes.disk_turn.clone().lock_owned().await;
    // A read that hangs must not keep the store open.
    let (settings, mirror) = (node.database.settings().clone(), node.database.edges().own());
    let invitation = node.database.edges().read().and_then(|known| known.invitation.clone());
    let reading = kvs_system::task::spawn_blocking(move || {
        let _turn = turn;
        let of_edge =
            invitation.map_or_default(|it| expiries_of_edge(&it, &mirror.unwrap_or_default()));
        DiskFacts {
            space: DiskSpace::of(&settings.data_dir, settings.disk_reserve.as_len() as u64).ok(),
            has_kept_store: !kept::list(&settings.data_dir).is_empty(),
            expiries: [expiry::of_issuers(&settings), of_edge].concat(),
        }
    });
    reading.await.unwrap_or_default()
}

fn expiries_of_edge(invitation: &Invitation, mirror: &OwnMirror) -> Vec<Expiry> {
    let token = edge::renewed_token(invitation, mirror).or_else(|| invitation.token.clone());
    expiry::of_edge(invitation, token)
}

pub(super) fn problems(facts: &Facts<'_>) -> Vec<Problem> {
    let Probes { replication, disk, .. } = &facts.node.probes;
    let part = match (disk.is_silent(), replication.is_silent()) {
        (true, _) => "disk",
        (false, true) => "replication",
        (false, false) => return Vec::new(),
    };
    vec![Problem::new(
        Code::Unresponsive,
        format!("the {part} of this node does not respond: its other problems may be out of date"),
        "check the disk and the load of this machine",
    )]
}

#[derive(Debug, Default)]
pub(in crate::node) struct Probes {
    replication: Probe<Option<Arc<ReplicationStatus>>>,
    disk: Probe<DiskFacts>,
    /// Held during a read, so that a disk that hangs blocks only one thread.
    disk_turn: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Debug, Default)]
struct Probe<T>(Mutex<LastAnswer<T>>);

#[derive(Debug, Default)]
struct LastAnswer<T> {
    value: T,
    outdated_since: Option<Instant>,
}

impl<T: Clone> Probe<T> {
    async fn ask(&self, answer: impl Future<Output = T>) -> T {
        let answer = tokio::time::timeout(TIMEOUT, answer).await;
        let mut last = self.last();
        if let Ok(value) = answer {
            *last = LastAnswer { value, outdated_since: None };
        } else {
            last.outdated_since.get_or_insert_with(Instant::now);
        }
        last.value.clone()
    }

    fn is_silent(&self) -> bool {
        self.last().outdated_since.is_some_and(|since| since.elapsed() >= MAX_SILENCE)
    }

    fn last(&self) -> MutexGuard<'_, LastAnswer<T>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[tokio::test]
    async fn a_part_that_hangs_keeps_its_last_answer_and_becomes_silent() {
        let probe = Probe::default();
        assert_eq!(probe.ask(ready(1)).await, 1);
        assert_eq!((probe.ask(pending()).await, probe.is_silent()), (1, false));
        *probe.last().outdated_since.as_mut().unwrap() -= MAX_SILENCE;
        assert_eq!((probe.ask(pending()).await, probe.is_silent()), (1, true));
        assert_eq!((probe.ask(ready(2)).await, probe.is_silent()), (2, false));
    }
}
