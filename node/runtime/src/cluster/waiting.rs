//! What a node waits for while it is not ready, and what is wrong with its seeds. The log, `/health` and the status
//! commands all show these texts.

use std::sync::PoisonError;

use kvs_config::{PEER_PORT_OFFSET, Seed, Settings};
use kvs_core::engine::{Phase, ReplicationStatus};
use kvs_core::failure_detector::{SeedFailure, SeedState};

use super::{Cluster, ClusterSlot};

impl ClusterSlot {
    /// For a node that has not synced yet. Without the `status` of replication, the text is less precise.
    pub fn waits_for(&self, settings: &Settings, status: Option<&ReplicationStatus>) -> String {
        let Some(cluster) = self.get() else {
            let seeds = self.seeds_without_file.lock().unwrap_or_else(PoisonError::into_inner);
            return with_seeds("the cluster file of a seed on this machine", &seeds);
        };
        if let Some(text) = status.and_then(|status| cluster.waits_to_join(status)) {
            return text;
        }
        let seeds = silent_seeds(settings, &cluster.failure_detector.view().seeds);
        if let Some(stall) = status.and_then(|status| status.stall.as_ref()) {
            return with_seeds(&stall.to_string(), &seeds);
        }
        let phase = cluster.engine.latest().phase;
        let what = match phase {
            Phase::Uninitialized => "a member of its cluster to join through",
            Phase::Bootstrapping => "the rest of the data, which is being copied",
            Phase::Syncing | Phase::Serving => "other members to compare its data with",
        };
        with_seeds(what, &seeds)
    }
}

impl Cluster {
    /// What an empty node waits for. Nothing once the node is a member.
    pub(super) fn waits_to_join(&self, status: &ReplicationStatus) -> Option<String> {
        let mut parts = vec![status.waiting.as_ref()?.to_string()];
        let view = self.failure_detector.view();
        if !view.seeds.is_empty() && view.seeds.iter().all(|seed| *seed == SeedState::ThisNode) {
            let text = "`seed_nodes` leads only to this node itself, and a node with seeds founds \
                        no cluster alone";
            parts.push(text.to_owned());
        }
        parts.extend(status.peers.iter().filter(|peer| peer.reachable).filter_map(|peer| {
            let name = peer.name.clone().unwrap_or_else(|| peer.node.to_string());
            Some(format!("it cannot join through {name}: {}", peer.refusal.as_ref()?))
        }));
        for link in &status.links {
            if let (Some(address), Some(error)) = (&link.address, link.state.error()) {
                let part = format!("no link to {address}: {error}");
                // Each node of the site reports its own attempts.
                if !parts.contains(&part) {
                    parts.push(part);
                }
            }
        }
        Some(parts.join("; "))
    }

    /// For a node that serves although it reaches no other member: that fact, and the errors of its seeds.
    pub fn why_cut_off(&self, settings: &Settings) -> String {
        let seeds = silent_seeds(settings, &self.failure_detector.view().seeds);
        with_seeds("it reaches no other member", &seeds)
    }
}

fn with_seeds(what: &str, seeds: &[String]) -> String {
    if seeds.is_empty() {
        return what.to_owned();
    }
    format!("{what}; no answer from {}", seeds.join(", "))
}

/// The seeds that do not answer, each with its last error if it has been tried.
pub(super) fn silent_seeds(settings: &Settings, states: &[SeedState]) -> Vec<String> {
    let silent = settings.seed_nodes.iter().zip(states).filter_map(|(seed, state)| match state {
        SeedState::Answers | SeedState::ThisNode => None,
        SeedState::Untried => Some(seed.clone()),
        SeedState::Fails(failures) => Some(describe(seed, failures, settings.port)),
    });
    silent.collect()
}

/// A seed as it is configured, with its errors. `own_port` is this node's port for clients.
pub(super) fn describe(seed: &str, failures: &[SeedFailure], own_port: u16) -> String {
    let mut parts: Vec<String> = failures.iter().map(ToString::to_string).collect();
    let was_called = failures.iter().any(|failure| matches!(failure, SeedFailure::NoAnswer { .. }));
    if let Some(address) = seed.strip_prefix("peer://") {
        if was_called && address.ends_with(&format!(":{own_port}")) {
            parts.push(format!("if {own_port} is its client port, write {address}"));
        }
    } else if let Ok(parsed) = seed.parse::<Seed>() {
        // Most clusters use the same ports on all machines, and then the number is right.
        let port = parsed.port() - PEER_PORT_OFFSET;
        if was_called && port != own_port {
            parts.push(format!("if {port} is its peer port, write peer://{seed}"));
        }
    }
    format!("{seed} ({})", parts.join("; "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_whose_port_may_be_of_the_wrong_kind_comes_with_the_other_form() {
        let address = "10.0.0.1:1".parse().unwrap();
        let refused = [SeedFailure::NoAnswer { address, error: "refused".to_owned() }];
        for (seed, advice) in [
            ("db1:8080", ""),
            ("peer://db1:9080", ""),
            ("db1:9080", "; if 9080 is its peer port, write peer://db1:9080"),
            ("peer://db1:8080", "; if 8080 is its client port, write db1:8080"),
        ] {
            let wanted = format!("{seed} (peer port 10.0.0.1:1: refused{advice})");
            assert_eq!(describe(seed, &refused, 8080), wanted);
        }
    }
}
