//! Problems between this node and others.

use std::net::SocketAddr;
use std::time::Duration;

use kvs_client::{ClusterStatus, PeerStatus, Phase};
use kvs_core::NodeId;
use kvs_core::engine::ROUND_INTERVALS;

use super::{Code, Facts, Problem};
use crate::cluster::Cluster;

/// How much longer than usual two nodes may be without a sync.
const MAX_SYNC_DELAY: Duration = Duration::from_mins(5);

pub(super) fn problems(facts: &Facts<'_>) -> Vec<Problem> {
    let Some(status) = facts.served_cluster() else { return Vec::new() };
    let settings = facts.node.database.settings();
    let cut_off = facts.node.cluster().filter(|_| status.cut_off).map(|cluster| {
        let cause = format!("this node is cut off: {}", cluster.why_cut_off(settings));
        Problem::new(Code::CutOff, cause, step_when_cut_off(status))
    });
    let max_age = Duration::from(settings.sync_interval) * ROUND_INTERVALS + MAX_SYNC_DELAY;
    let peers = status.peers.iter().filter_map(|peer| of_peer(status, peer, max_age));
    // A node with other members has found its cluster, and an address of a seed may have passed to a stranger since.
    let alone = facts.node.cluster().filter(|_| status.other_members().next().is_none());
    let seeds = alone.into_iter().flat_map(Cluster::seeds_of_other_clusters).map(foreign_seed);
    cut_off.into_iter().chain(peers).chain(seeds).collect()
}

fn step_when_cut_off(status: &ClusterStatus) -> &'static str {
    if status.peers.iter().any(|peer| peer.reachable && peer.refusal.is_some()) {
        return "correct the refusal that `kvs cluster status` shows; its data may be out of date meanwhile";
    }
    "check its network, and whether the other members run; if they have new addresses too, add one to \
     `seed_nodes` and restart this node; its data may be out of date meanwhile"
}

fn foreign_seed(address: SocketAddr) -> Problem {
    Problem::new(
        Code::SeedOfOtherCluster,
        format!(
            "this node is a cluster of its own: the seed with peer address {address} has another cluster file"
        ),
        "to join that cluster, run `kvs cluster invite` there and `kvs cluster join` here; otherwise correct `seed_nodes`",
    )
}

/// Only the worst problem, since the others follow from it.
fn of_peer(status: &ClusterStatus, peer: &PeerStatus, max_age: Duration) -> Option<Problem> {
    let name = status.called(peer.id);
    let mut lost_sites = status.sites.iter().filter(|site| !site.is_connected());
    let is_at_lost_site = lost_sites.any(|site| Some(&site.name) == peer.site.as_ref());
    let is_newcomer = peer.standing.is_none() && peer.reachable;
    let problem = if peer.founded_apart {
        founded_apart(&name)
    } else if is_at_lost_site || !(peer.is_joined() || is_newcomer) {
        return None;
    } else if peer.reachable {
        of_reachable(&name, peer, max_age)?
    } else {
        unreachable(&name, peer, name_in_use(status, peer))
    };
    Some(problem.about(NodeId::new(peer.id)))
}

fn founded_apart(name: &str) -> Problem {
    Problem::new(
        Code::FoundedApart,
        format!(
            "the store of {name} was founded apart from this one: both keep their data, and do not replicate"
        ),
        "to make them one, run `kvs cluster rejoin` on each node of one store, and then `kvs cluster merge` \
         there; to keep them separate, correct `seed_nodes`",
    )
}

/// The name of a member of this site, if a reachable one has it too.
fn name_in_use<'a>(status: &ClusterStatus, peer: &'a PeerStatus) -> Option<&'a str> {
    let name = peer.name.as_deref().filter(|_| !peer.remote)?;
    let mut reachable = status.other_members().filter(|other| other.reachable && !other.remote);
    (status.name == name || reachable.any(|other| other.name == peer.name)).then_some(name)
}

fn unreachable(name: &str, peer: &PeerStatus, shared_name: Option<&str>) -> Problem {
    let how = |name| {
        format!(": `kvs cluster remove {name}` removes all unreachable members of that name")
    };
    let how = shared_name.map_or_default(how);
    let detail = peer.note.as_ref().map_or_default(|note| format!(": {note}"));
    Problem::new(
        Code::PeerUnreachable,
        format!("{name} is unreachable{detail}"),
        format!(
            "start it, or check the network, and that both have the current cluster file; reads go on, and so do writes whose `acks` do not need it. Only if it is lost for good, remove it from the cluster{how}"
        ),
    )
}

fn of_reachable(name: &str, peer: &PeerStatus, max_age: Duration) -> Option<Problem> {
    let is_syncing = peer.phase().is_some_and(|phase| phase != Phase::Serving);
    // The delay of remote members is that of their site.
    let is_late = !peer.remote && peer.agreed_age.map(Duration::from_millis) > Some(max_age);
    let look_there =
        format!("run `kvs cluster status` on {name}, and correct what both nodes report");
    Some(if let Some(why) = peer.refusal.as_ref().filter(|_| !is_syncing) {
        let cause = format!("this node and {name} do not replicate: {why}");
        Problem::new(Code::PeerRefused, cause, look_there)
    } else if let Some(note) = &peer.note {
        let cause = format!("replication with {name} is impaired: {note}");
        Problem::new(Code::PeerImpaired, cause, look_there)
    } else if is_syncing {
        let cause = format!("{name} is not up to date yet");
        Problem::new(Code::PeerSyncing, cause, "use the other nodes meanwhile")
    } else if is_late {
        let cause = format!("this node and {name} have not been in sync for minutes");
        Problem::new(
            Code::PeerOutOfSync,
            cause,
            "run `kvs cluster sync`, and read the logs of both",
        )
    } else {
        return None;
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use uuid::Uuid;

    use super::*;

    #[test]
    fn the_network_is_not_blamed_for_a_member_that_refuses_this_node() {
        for (reachable, blames_network) in [(true, false), (false, true)] {
            let peer = json!({
                "id": Uuid::max(), "standing": "joined", "reachable": reachable, "stream": "open", "versions_behind": 0,
                "refusal": "x",
            });
            let peers = vec![serde_json::from_value(peer).unwrap()];
            let step = step_when_cut_off(&ClusterStatus { peers, ..ClusterStatus::default() });
            assert_eq!(step.contains("network"), blames_network, "{step}");
        }
    }

    #[test]
    fn a_peer_has_its_worst_problem_and_a_former_member_has_none() {
        let sites = json!([{ "name": "iad", "connection": "none", "members": 1, "reachable": 0 }]);
        let sites = serde_json::from_value(sites).unwrap();
        let status = ClusterStatus { sites, ..ClusterStatus::default() };
        for (changes, expected) in [
            (json!({ "agreed_age": 300_000 }), None),
            (json!({ "agreed_age": 300_001 }), Some(Code::PeerOutOfSync)),
            (json!({ "reachable": false, "note": "x" }), Some(Code::PeerUnreachable)),
            (json!({ "reachable": false, "site": "iad" }), None),
            (json!({ "reachable": false, "standing": null }), None),
            (json!({ "refusal": "x", "standing": "left" }), None),
            (json!({ "refusal": "x", "note": "x" }), Some(Code::PeerRefused)),
            (json!({ "refusal": "x", "life": "unborn" }), Some(Code::PeerSyncing)),
            (json!({ "refusal": "x", "founded_apart": true }), Some(Code::FoundedApart)),
            (json!({ "note": "x" }), Some(Code::PeerImpaired)),
        ] {
            let mut peer = json!({
                "id": Uuid::max(), "standing": "joined", "reachable": true, "stream": "open", "versions_behind": 0,
            });
            peer.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
            let found = of_peer(&status, &serde_json::from_value(peer).unwrap(), MAX_SYNC_DELAY);
            assert_eq!(found.map(|problem| problem.code), expected, "{changes}");
        }
    }
}
