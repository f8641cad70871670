//! Faults of machines at other sites. Within a site, each node is monitored by itself, so its peers do not repeat them.

use kvs_core::engine::{Input, PeerReplication};

use super::{Code, Facts, Problem, Problems};
use crate::node::Node;

/// The problems that single out one machine. Gateways see the faults that stop a disk by themselves (`progress.rs`).
const OF_MACHINE: [Code; 8] = [
    Code::Unresponsive,
    Code::DiskNearlyFull,
    Code::DiskSlow,
    Code::MemoryShort,
    Code::LogStalled,
    Code::ClusterFileDamaged,
    Code::ClockWrong,
    Code::AuditArchiveDamaged,
];

pub(super) fn problems(facts: &Facts<'_>) -> Vec<Problem> {
    let of_member = |member: &PeerReplication| {
        let name = facts.name(member.node);
        let cause = format!("{name} at another site reports {}", member.problems.join(", "));
        let next_step = format!("run `kvs cluster status` on {name}");
        Problem::new(Code::RemoteFault, cause, next_step).about(member.node)
    };
    let members = facts.replication.iter().flat_map(|status| &status.peers);
    members.filter(|member| !member.problems.is_empty()).map(of_member).collect()
}

/// Lets the other sites know the problems of this machine.
pub(super) async fn announce(node: &Node, problems: &Problems) {
    let Some(cluster) = node.cluster() else { return };
    let codes = problems.counts().map(|(code, _)| code).filter(|code| OF_MACHINE.contains(code));
    cluster.engine.input(Input::Problems(codes.map(|code| code.name().to_owned()).collect())).await;
}
