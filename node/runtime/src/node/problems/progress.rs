//! Disks that keep this node or a peer from making progress.

use kvs_core::engine::{DiskFault, PeerReplication};

use super::{Code, Facts, Problem, Subject};

pub(super) fn problems(facts: &Facts<'_>) -> Vec<Problem> {
    let peers = peers(facts).filter_map(|peer| of_peer(facts, peer));
    own(facts).or_else(|| slow(facts)).into_iter().chain(peers).collect()
}

/// Whether a problem only follows from the fault of a disk. It would blame the network or a healthy machine.
pub(super) fn is_symptom(facts: &Facts<'_>, problem: &Problem) -> bool {
    let own = facts.node.database.disk();
    let has_fault = |peer: &PeerReplication| {
        problem.subject == Subject::Node(peer.node) && peer.disk_fault.is_some()
    };
    match problem.code {
        Code::PeerRefused | Code::PeerImpaired | Code::PeerOutOfSync | Code::SiteLagging => {
            own.fault.is_some() || peers(facts).any(has_fault)
        }
        Code::PeerUnreachable if peers(facts).any(|peer| peer.is_remote && has_fault(peer)) => true,
        Code::Unresponsive | Code::CutOff | Code::MirrorFailing => own.withdrawal().is_some(),
        // A node that has withdrawn knows nothing current about others.
        _ => own.withdrawal().is_some() && problem.subject != Subject::ThisNode,
    }
}

fn peers<'a>(facts: &'a Facts<'_>) -> impl Iterator<Item = &'a PeerReplication> {
    facts.replication.iter().flat_map(|status| &status.peers)
}

fn own(facts: &Facts<'_>) -> Option<Problem> {
    Some(match facts.node.database.disk().fault? {
        // `files.rs` reports that with the file.
        DiskFault::Damaged => return None,
        // `disk.rs` reports that with the figures.
        DiskFault::Full if facts.disk.space.is_some_and(|space| !space.allows_writes()) => {
            return None;
        }
        DiskFault::Full => Problem::new(
            Code::DiskFull,
            "the disk of this node has been full within the last seconds",
            "if this lasts, check the quota and the free inodes of its file system",
        ),
        DiskFault::Failing => Problem::new(
            Code::DiskFailing,
            "the disk of this node refuses writes",
            "check whether its file system is read-only, and read the kernel's log; no restart is needed",
        ),
        DiskFault::Hung => Problem::new(
            Code::DiskHung,
            "the disk of this node does not complete writes",
            "check the disk, its connection and its load; no restart is needed",
        ),
    })
}

fn slow(facts: &Facts<'_>) -> Option<Problem> {
    facts.node.database.disk().is_slow().then(|| {
        Problem::new(
            Code::DiskSlow,
            "the disk of this node is slow: small writes take more than a quarter of a second",
            "check the disk, its limits and its load",
        )
    })
}

fn of_peer(facts: &Facts<'_>, peer: &PeerReplication) -> Option<Problem> {
    let state = match peer.disk_fault? {
        DiskFault::Damaged => "has damaged data",
        DiskFault::Full => "is full",
        DiskFault::Failing | DiskFault::Hung => "fails or hangs",
    };
    let name = facts.name(peer.node);
    let cause = format!("the disk of {name} {state}, so it may miss new writes");
    let next_step =
        format!("run `kvs cluster status` on {name}, and use the other nodes meanwhile");
    Some(Problem::new(Code::PeerDisk, cause, next_step).about(peer.node))
}
