//! Chooses the node that the `KvsConfigMap`s of a cluster read. A node that is cut off from the others keeps serving,
//! but misses their writes.

use std::collections::BTreeMap;
use std::time::Duration;

use kvs_operator_core::observed::{ObservedMember, Ordinal};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::context::Context;
use crate::observe::{ClusterHandle, find_cluster};

const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The serving node that reaches the most members.
pub(super) fn best(members: &BTreeMap<Ordinal, ObservedMember>) -> Option<Ordinal> {
    let serving = members.iter().filter(|(_, member)| member.is_serving());
    serving.max_by_key(|(_, member)| reached(member)).map(|(ordinal, _)| *ordinal)
}

fn reached(member: &ObservedMember) -> usize {
    let others = member.peers.values().filter(|peer| peer.is_local_member());
    others.filter(|peer| peer.reachable).count()
}

fn is_outdone(members: &BTreeMap<Ordinal, ObservedMember>, ordinal: Ordinal) -> bool {
    let reach = |at: Ordinal| members.get(&at).filter(|member| member.is_serving()).map(reached);
    best(members).and_then(reach) > reach(ordinal)
}

/// Ends once this node is cut off and another one reaches more members. While all is well, the API server is not
/// asked.
pub(super) async fn until_outdone(
    ctx: &Context,
    cluster: &ClusterHandle,
    ordinal: Ordinal,
    mut is_cut_off: watch::Receiver<bool>,
) {
    let names = &cluster.names;
    while is_cut_off.wait_for(|is_cut_off| *is_cut_off).await.is_ok() {
        if let Ok(Some(now)) = Box::pin(find_cluster(ctx, &names.namespace, &names.cluster)).await
            && is_outdone(&now.snapshot.observed.members, ordinal)
        {
            return;
        }
        sleep(CHECK_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use kvs_operator_core::observed::{Membership, NodePhase, ObservedPeer, ObservedSites};
    use kvs_types::UnixMillis;
    use uuid::Uuid;

    use super::*;

    /// Nodes that each reach so many of the two others.
    fn members(reached: &[u128]) -> BTreeMap<Ordinal, ObservedMember> {
        let member = |reached: &u128| {
            let joined = ObservedPeer::new(String::new(), Membership::Joined);
            let peer = |at| {
                (Uuid::from_u128(at), ObservedPeer { reachable: at < *reached, ..joined.clone() })
            };
            ObservedMember {
                node: Uuid::nil(),
                version: None,
                phase: NodePhase::Serving,
                draining: false,
                departure: None,
                now: UnixMillis(0),
                peers: (0..2).map(peer).collect(),
                secrets: Vec::new(),
                rescue: false,
                supports_join: true,
                uptime: None,
                sites: ObservedSites::default(),
            }
        };
        (0..).zip(reached.iter().map(member)).collect()
    }

    #[test]
    fn a_node_that_is_cut_off_is_left_only_for_a_better_one() {
        let cut = members(&[1, 1, 0]);
        assert_eq!(best(&cut), Some(1));
        assert_eq!([0, 1, 2].map(|at| is_outdone(&cut, at)), [false, false, true]);
        assert!(!is_outdone(&members(&[0, 0, 0]), 0));
        // The third one does not answer.
        assert!(is_outdone(&members(&[1, 1]), 2));
    }
}
