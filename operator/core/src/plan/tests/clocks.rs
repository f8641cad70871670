use super::*;

/// The error of a clock, in milliseconds.
const ERROR: u64 = 600_000;

/// Whether a rollout continues after node 1 has restarted 20 s ago, if all nodes were in sync `sync_age` ago.
/// `ready` is the time that its kubelet recorded, and `time` is the present time of that node.
fn continues(ready: u64, time: u64, uptime: Option<Duration>, sync_age: u64) -> bool {
    let mut observed = rolling(3);
    for (ordinal, member) in &mut observed.members {
        let (ready, time, uptime) =
            if *ordinal == 1 { (ready, time, uptime) } else { (0, NOW, None) };
        observed.pods.get_mut(ordinal).unwrap().ready = Readiness::Since(UnixMillis(ready));
        (member.now, member.uptime) = (UnixMillis(time), uptime);
        for peer in member.peers.values_mut() {
            peer.synced_until = Some(UnixMillis(time - sync_age));
        }
    }
    plan(&desired(3), &observed).step.is_some()
}

#[test]
fn only_a_sync_after_the_last_restart_counts_whatever_the_clocks_show() {
    let (ahead, behind, uptime) = (NOW + ERROR, NOW - ERROR, Some(Duration::from_secs(20)));
    let mut wrong = Vec::new();
    for (clock, kubelet, time, uptime) in [
        ("right", NOW, NOW, uptime),
        ("ahead", ahead, ahead, uptime),
        ("behind", behind, behind, uptime),
        ("ahead, and outvoted or corrected", ahead, NOW, uptime),
        ("behind, and outvoted or corrected", behind, NOW, uptime),
        ("jumped ahead", NOW, ahead, uptime),
        ("ahead, with release 0.2", ahead, ahead, None),
        ("behind, with release 0.2", behind, behind, None),
        ("set back, with release 0.2", ahead, NOW, None),
    ] {
        let found = [3_000, 25_000].map(|age| continues(kubelet - 15_000, time, uptime, age));
        wrong.extend((found != [true, false]).then_some((clock, found)));
    }
    assert_eq!(wrong, []);
}

#[test]
fn a_drained_node_leaves_although_its_kubelet_is_ahead() {
    let mut observed = settled(3);
    observed.members.get_mut(&2).unwrap().draining = true;
    observed.pods.get_mut(&2).unwrap().ready = Readiness::Lost(UnixMillis(NOW + ERROR));
    let leave = Step::RemoveNode { ordinal: 2, node: node(2) };
    assert_eq!(plan(&desired(2), &observed).step, Some(leave));
    // A node that shares that clock has only just been drained.
    observed.members.get_mut(&2).unwrap().now = UnixMillis(NOW + ERROR);
    assert_eq!(blocked(&plan(&desired(2), &observed)), ["Draining"]);
}
