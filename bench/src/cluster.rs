//! A cluster of KVS nodes on this machine, and its state.

use std::time::Duration;

use anyhow::{Result, ensure};
use tokio::time::Instant;

use crate::{
    cli::Options,
    server::{Server, TIMEOUT, retry},
    target::Endpoint,
};

mod events;
mod sites;
mod status;
mod traffic;
mod writers;

pub use events::Events;
pub use sites::Sites;
pub use status::Status;
pub use traffic::Traffic;
pub use writers::{Acknowledged, Writers};

/// Adds two nodes to the first, and waits until all have the same data.
pub async fn three_nodes(first: Server, options: &Options) -> Result<[Server; 3]> {
    let (second, third) = tokio::try_join!(first.add_node(options), first.add_node(options))?;
    let nodes = [first, second, third];
    wait_until_equal(&nodes).await?;
    Ok(nodes)
}

/// Waits until all nodes serve, follow each other and have the same root hash; returns the time that
/// took.
pub async fn wait_until_equal(nodes: impl IntoIterator<Item = &Server>) -> Result<Duration> {
    let (nodes, start) = (Vec::from_iter(nodes), Instant::now());
    retry("all nodes are in sync", TIMEOUT, async || {
        let mut statuses = Vec::new();
        for node in &nodes {
            statuses.push(node.status().await?);
        }
        ensure!(are_equal(&statuses), "{statuses:?}");
        Ok(start.elapsed())
    })
    .await
}

fn are_equal(statuses: &[Status]) -> bool {
    let root = statuses.first().and_then(|status| status.root.as_ref());
    let others = statuses.len().saturating_sub(1);
    root.is_some()
        && statuses.iter().all(|status| {
            status.serves() && status.root.as_ref() == root && status.followed() >= others
        })
}

pub fn endpoints(nodes: &[Server]) -> Vec<Endpoint> {
    nodes.iter().map(Server::endpoint).collect()
}

pub fn processes<'a>(servers: impl IntoIterator<Item = &'a Server>) -> Vec<u32> {
    servers.into_iter().map(Server::process).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(life: &str, root: Option<&str>, streams: &[&str]) -> Status {
        let peers: Vec<_> = streams
            .iter()
            .map(|stream| serde_json::json!({"reachable": true, "stream": stream}))
            .collect();
        let json = serde_json::json!({"life": life, "root": root, "peers": peers});
        serde_json::from_value(json).expect("it is a status")
    }

    #[test]
    fn nodes_are_equal_once_they_serve_follow_each_other_and_have_one_root() {
        let whole = || status("serving", Some("a"), &["open"]);
        assert!(are_equal(&[whole(), whole()]));
        assert!(!are_equal(&[whole(), status("serving", Some("b"), &["open"])]));
        assert!(!are_equal(&[whole(), status("filling", Some("a"), &["open"])]));
        assert!(!are_equal(&[whole(), status("serving", Some("a"), &["off"])]));
        assert!(!are_equal(&[whole(), whole(), whole()]));
        let unknown = || status("serving", None, &["open"]);
        assert!(!are_equal(&[unknown(), unknown()]));
    }
}
