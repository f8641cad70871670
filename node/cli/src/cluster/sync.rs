//! `kvs cluster sync`.

use std::collections::BTreeSet;
use std::time::Duration;

use clap::Args;
use kvs_client::{ClusterStatus, PeerStatus, Repair};
use kvs_system::config::Environment;
use kvs_system::time::monotonic;
use kvs_types::UnixMillis;
use kvs_types::clock::IN_FLIGHT;
use serde::Serialize;
use uuid::Uuid;

use super::POLL_INTERVAL;
use super::status::is_joined;
use crate::format::counted;
use crate::remote::Remote;
use crate::{CommandResult, Failure, output};

/// For all comparisons together, without --wait.
const TIMEOUT: Duration = Duration::from_mins(1);

/// Compare the data of a node with all others now, and repair differences.
///
/// Nodes do this by themselves every `sync_interval`. Prints what differed for each reachable member. The exit code is 1
/// if a comparison takes more than a minute; with --wait, the command waits until all members have the same data, also
/// for unreachable ones.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs cluster sync
  kvs cluster sync --wait        until all members have the same data")]
pub struct Sync {
    /// Wait for all members, without a time limit
    #[arg(long)]
    wait: bool,

    #[command(flatten)]
    remote: Remote,
}

/// The result of a comparison with one member.
#[derive(Debug, Serialize)]
struct Comparison {
    node: Uuid,
    name: String,
    /// `equal`, `repaired`, or why there was no comparison.
    outcome: String,
    #[serde(flatten)]
    repair: Option<Repair>,
}

impl Sync {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        let client = self.remote.client(environment)?;
        let started = client.sync().await?;
        let includes = |peer: &&PeerStatus| is_joined(peer) && (self.wait || peer.reachable);
        let mut pending: BTreeSet<Uuid> =
            started.peers.iter().filter(includes).map(|peer| peer.id).collect();
        if pending.is_empty() {
            output::notice("there is no other member to compare with");
        }
        let deadline = monotonic() + TIMEOUT;
        while !pending.is_empty() {
            let status = client.cluster().await?;
            for peer in &status.peers {
                if pending.contains(&peer.id)
                    && let Some(comparison) = self.comparison(&status, peer, started.now)
                {
                    self.print(&comparison)?;
                    pending.remove(&peer.id);
                }
            }
            // Members that left meanwhile, or became unreachable without --wait, are not compared.
            let included: BTreeSet<Uuid> =
                status.peers.iter().filter(includes).map(|peer| peer.id).collect();
            pending.retain(|id| included.contains(id));
            if !self.wait && !pending.is_empty() && monotonic() > deadline {
                return Err(timed_out(&status, &pending));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        if !self.wait {
            let status = client.cluster().await?;
            for peer in status.peers.iter().filter(|peer| is_joined(peer) && !peer.reachable) {
                self.print(&Comparison::new(&status, peer, "cannot be reached"))?;
            }
        }
        Ok(())
    }

    /// `None` while the comparison runs.
    fn comparison(
        &self,
        status: &ClusterStatus,
        peer: &PeerStatus,
        started: u64,
    ) -> Option<Comparison> {
        let is_compared = peer.compared.is_some_and(|compared| compared >= started);
        // The peer may have begun a comparison by itself, which proves the same.
        let is_synced =
            peer.agreed.is_some_and(|agreed| UnixMillis(agreed).after(IN_FLIGHT).0 >= started);
        if !is_compared && !is_synced {
            let refusal = peer.refusal.as_deref().filter(|_| !self.wait)?;
            return Some(Comparison::new(status, peer, refusal));
        }
        let repair = peer.last_repair.filter(|repair| repair.at >= started);
        let outcome = if repair.is_some() { "repaired" } else { "equal" };
        Some(Comparison { repair, ..Comparison::new(status, peer, outcome) })
    }

    fn print(&self, comparison: &Comparison) -> CommandResult {
        if self.remote.json {
            return output::json(comparison);
        }
        let Comparison { name, outcome, .. } = comparison;
        match &comparison.repair {
            Some(Repair { differing, pushed, fetched, .. }) => {
                let records = counted(differing, "record");
                output::line(format_args!(
                    "{name}: {records} differed; {pushed} sent, {fetched} received"
                ))
            }
            None => output::line(format_args!("{name}: {outcome}")),
        }
    }
}

impl Comparison {
    fn new(status: &ClusterStatus, peer: &PeerStatus, outcome: &str) -> Self {
        let (node, name) = (peer.id, status.called(peer.id));
        Self { node, name, outcome: outcome.to_owned(), repair: None }
    }
}

fn timed_out(status: &ClusterStatus, pending: &BTreeSet<Uuid>) -> Failure {
    let names: Vec<String> = pending.iter().map(|id| status.called(*id)).collect();
    let seconds = TIMEOUT.as_secs();
    Failure::new(format!(
        "the comparison with {} took more than {seconds}s; see `kvs cluster status`",
        names.join(", ")
    ))
}
