//! Waits for conditions, never for a fixed time.

use std::time::Duration;

use kvs_client::ClusterStatus;
use kvs_system::time::monotonic;

use crate::process::Process;

/// Far beyond what anything takes on a slow machine.
pub(crate) const DEADLINE: Duration = Duration::from_mins(1);

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Polls until there is a result, and returns it with the time that it took. Panics after [`DEADLINE`].
pub(crate) async fn until<T>(what: &str, poll: impl AsyncFnMut() -> Option<T>) -> (T, Duration) {
    until_within(DEADLINE, what, poll).await
}

pub(crate) async fn until_within<T>(
    deadline: Duration,
    what: &str,
    mut poll: impl AsyncFnMut() -> Option<T>,
) -> (T, Duration) {
    let started = monotonic();
    loop {
        if let Some(result) = poll().await {
            return (result, started.elapsed());
        }
        assert!(started.elapsed() < deadline, "not within {deadline:?}: {what}");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

pub(crate) async fn all_ready(nodes: &[&Process]) {
    for node in nodes {
        node.wait_until_ready().await;
    }
}

/// Waits until each node is ready and receives the log stream of every other.
pub(crate) async fn all_connected(nodes: &[&Process]) {
    all_ready(nodes).await;
    let others = nodes.len() - 1;
    for node in nodes {
        let open = |status: &ClusterStatus| {
            let open = status.peers.iter().filter(|peer| peer.reachable && peer.stream == "open");
            open.count() >= others
        };
        node.wait_for_status("open streams", open).await;
    }
}

/// Waits until all nodes have the same data: their digest trees have equal roots.
pub(crate) async fn all_converged(nodes: &[&Process]) {
    let equal = async || {
        let mut roots = Vec::new();
        for node in nodes {
            let status = node.status().await?;
            if status.life != "serving" {
                return None;
            }
            roots.push(status.root?);
        }
        roots.dedup();
        (roots.len() == 1).then_some(())
    };
    until("all nodes have the same data", equal).await;
}
