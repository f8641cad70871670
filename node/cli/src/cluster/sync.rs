//! `kvs cluster sync`.

use std::collections::BTreeSet;
use std::time::Duration;

use clap::Args;
use kvs_client::{Client, ClusterStatus, PeerStatus, Phase, Repair};
use kvs_system::config::Environment;
use kvs_system::time::monotonic;
use kvs_types::UnixMillis;
use kvs_types::clock::IN_FLIGHT;
use serde::Serialize;
use uuid::Uuid;

use super::POLL_INTERVAL;
use crate::format::counted;
use crate::remote::Remote;
use crate::{CommandResult, Failure, output};

/// For all comparisons together, without --wait.
const TIMEOUT: Duration = Duration::from_mins(1);

/// Compare a node's data with all other members now, and repair any differences.
///
/// Nodes also do this automatically, within three times `sync_interval`. The command prints what differed for each
/// member. Exit code 0 means that this node and every other member have exchanged all the data that they had when the
/// command began.
///
/// The exit code is 1 if a member cannot be reached or compared, or if a comparison takes more than a minute. With
/// --wait, the command keeps waiting instead. Members at other sites confirm through their gateways, which can take
/// three more minutes.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs cluster sync
  kvs cluster sync --wait        also wait for unreachable members")]
pub struct Sync {
    /// Wait for all members, without a time limit
    #[arg(long)]
    wait: bool,

    #[command(flatten)]
    remote: Remote,
}

/// When the two rounds of comparisons were requested, by the clock of the node.
#[derive(Clone, Copy, Debug)]
struct Started {
    first: u64,
    proof: u64,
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
        let client = self.remote.node_client(environment)?;
        let first = self.begin(&client).await?;
        let mut pending: BTreeSet<Uuid> = first.other_members().map(|peer| peer.id).collect();
        if pending.is_empty() {
            output::notice("there is no other member to compare with");
            return Ok(());
        }
        // A comparison leaves the newest writes to the streams. So only a later one proves that they have arrived.
        tokio::time::sleep(IN_FLIGHT).await;
        let times = Started { first: first.now, proof: client.sync().await?.now };
        let (deadline, mut failed) = (monotonic() + TIMEOUT + relay_time(&first), Vec::new());
        while !pending.is_empty() {
            let status = client.cluster().await?;
            // Members that left meanwhile are not compared.
            pending.retain(|id| status.other_members().any(|peer| peer.id == *id));
            for peer in &status.peers {
                if pending.contains(&peer.id)
                    && let Some(result) = self.comparison(&status, peer, times)
                {
                    let (Ok(comparison) | Err(comparison)) = &result;
                    output::even_if_closed(self.print(comparison))?;
                    failed.extend(result.err().map(|comparison| comparison.name));
                    pending.remove(&peer.id);
                }
            }
            if !self.wait && !pending.is_empty() && monotonic() > deadline {
                return Err(timed_out(&status, &pending));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        if failed.is_empty() {
            return Ok(());
        }
        Err(Failure::new(format!(
            "not compared with {}; see `kvs cluster status`",
            failed.join(", ")
        )))
    }

    /// Requests the first comparisons, once the node knows the members.
    async fn begin(&self, client: &Client) -> Result<ClusterStatus, Failure> {
        let mut status = client.sync().await?;
        if knows_members(&status) {
            return Ok(status);
        }
        while !knows_members(&status) {
            if !self.wait || status.has_left() {
                return Err(Failure::new(
                    "this node has not joined its cluster; see `kvs cluster status`",
                ));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
            // Unlike a request for a sync, this adds no entry to the audit log.
            status = client.cluster().await?;
        }
        Ok(client.sync().await?)
    }

    /// `None` while the comparison runs; an error if there is none.
    fn comparison(
        &self,
        status: &ClusterStatus,
        peer: &PeerStatus,
        Started { first, proof }: Started,
    ) -> Option<Result<Comparison, Comparison>> {
        let is_compared = peer.compared.is_some_and(|compared| compared >= proof);
        // The peer may have begun a comparison by itself, which proves the same.
        let is_synced =
            peer.agreed.is_some_and(|agreed| UnixMillis(agreed).after(IN_FLIGHT).0 >= proof);
        if !is_compared && !is_synced {
            let reason =
                if peer.reachable { peer.refusal.as_deref()? } else { "cannot be reached" };
            return (!self.wait).then(|| Err(Comparison::new(status, peer, reason)));
        }
        let repair = peer.last_repair.filter(|repair| repair.at >= first);
        let outcome = if repair.is_some() { "repaired" } else { "equal" };
        Some(Ok(Comparison { repair, ..Comparison::new(status, peer, outcome) }))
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

/// A node without the data of its cluster may not know the members yet.
fn knows_members(status: &ClusterStatus) -> bool {
    let is_empty =
        matches!(Phase::from_name(&status.life), Phase::Uninitialized | Phase::Bootstrapping);
    !is_empty || status.other_members().next().is_some()
}

/// How much longer it may take to be in sync with all members if some are at other sites, whose proofs are relayed.
pub fn relay_time(status: &ClusterStatus) -> Duration {
    let is_relayed = status.peers.iter().any(|peer| peer.remote && peer.reachable);
    if is_relayed { Duration::from_mins(3) } else { Duration::ZERO }
}

fn timed_out(status: &ClusterStatus, pending: &BTreeSet<Uuid>) -> Failure {
    let names: Vec<String> = pending.iter().map(|id| status.called(*id)).collect();
    let seconds = (TIMEOUT + relay_time(status)).as_secs();
    Failure::new(format!(
        "the comparison with {} took more than {seconds}s; see `kvs cluster status`",
        names.join(", ")
    ))
}
