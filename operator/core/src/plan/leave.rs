//! Nodes that leave the cluster: by scaling down, one at a time, the highest first, each once the others have all
//! its data; or removed by `spec.forget`.
//!
//! A request to forget or replace a member that is serving is a mistake, or came after the problem was solved.
//! If it stayed pending, it would destroy a healthy disk the next time that the node is down, such as for its
//! own restart. So it is recorded on the claim as rejected, whatever happens later. To insist, make a new
//! request.

use std::collections::BTreeSet;
use std::time::Duration;

use uuid::Uuid;

use super::step::{OperationKind, Step};
use super::{BlockedReason, ClusterView, StageResult, replicas, store};
use crate::crd::Mode;
use crate::desired::DiskReplacement;
use crate::observed::{
    Departure, ObservedClaim, ObservedMember, ObservedPeer, ObservedPod, Ordinal, StoreState,
};

/// How long a pod must be unready, and out of all endpoints, before its node refuses writes: by then no
/// client sends it any.
const MIN_UNREADY: Duration = Duration::from_secs(5);

/// Whether a node is leaving, or has left and its claim does not show it yet.
pub(super) fn is_in_progress(view: &ClusterView<'_>) -> bool {
    leaving_node(view).is_some() || is_unrecorded(view)
}

fn leaving_node(view: &ClusterView<'_>) -> Option<Ordinal> {
    let is_leaving = |member: &ObservedMember| member.departure == Some(Departure::Leaving);
    let mut members = view.observed.members.iter();
    members.find(|(_, member)| is_leaving(member)).map(|(ordinal, _)| *ordinal)
}

/// Whether the last node left as desired, and its claim does not show it yet.
fn is_unrecorded(view: &ClusterView<'_>) -> bool {
    let Some(last) = view.pods.checked_sub(1) else { return false };
    let left = view.observed.members.get(&last).and_then(|member| member.departure);
    let noted = view.observed.claims.get(&last).is_none_or(|claim| claim.decommissioned);
    left == Some(Departure::Left) && last >= view.desired.replicas && !noted
}

/// Whether the departure of a node is a person's decision, which the operator does not undo: `kvs cluster remove --site`
/// removes the nodes one by one. The operator's own departures are of drained nodes, or beyond `spec.replicas`. It records
/// only those on the claims, so the disks of the others are never deleted.
pub(super) fn stays_out(view: &ClusterView<'_>, ordinal: Ordinal, member: &ObservedMember) -> bool {
    let is_recorded = view.observed.claims.get(&ordinal).is_some_and(|claim| claim.decommissioned);
    let was_drained = member.draining && ordinal > 0;
    view.desired.is_site && ordinal < view.desired.replicas && !was_drained && !is_recorded
}

/// Reports the nodes that a person has made leave.
pub(super) fn report_departures(view: &ClusterView<'_>) -> StageResult {
    let out = departed(view, Departure::Left).find(|(at, member, _)| stays_out(view, *at, member));
    let Some((ordinal, ..)) = out else { return StageResult::Done };
    let have_all_left = (0..view.pods).all(|at| view.has_left(at) || view.has_no_data(at));
    let reason =
        if have_all_left { BlockedReason::SiteLeft } else { BlockedReason::NodeLeft(ordinal) };
    StageResult::Blocked(OperationKind::Start, "get all pods ready".to_owned(), reason)
}

/// Restarts a node that is still leaving if no other node is ready to take over its data. It then stays.
pub(super) fn cancel_leave(view: &ClusterView<'_>) -> StageResult {
    let none_ready = !view.observed.pods.values().any(ObservedPod::is_ready);
    match departed(view, Departure::Leaving).find(|(at, one, _)| !stays_out(view, *at, one)) {
        Some((ordinal, _, pod)) if none_ready => {
            StageResult::Step(OperationKind::ScaleUp, evict_pod(ordinal, pod))
        }
        _ => StageResult::Done,
    }
}

/// Asks the nodes that have left but are wanted again to join as new nodes, once a member serves. The lowest
/// goes first.
pub(super) fn rejoin(view: &ClusterView<'_>) -> StageResult {
    let wanted = view.desired.replicas.min(view.pods);
    let next = departed(view, Departure::Left)
        .find(|(at, member, _)| *at < wanted && !stays_out(view, *at, member));
    let Some((ordinal, member, _)) = next.filter(|_| view.desired.mode == Mode::Running) else {
        return StageResult::Done;
    };
    let (kind, join) = (OperationKind::ScaleUp, Step::RejoinNode { ordinal, node: member.node });
    if view.ready_members().next().is_none() {
        return StageResult::Blocked(
            kind,
            join.to_string(),
            BlockedReason::NoMemberServes(ordinal),
        );
    }
    StageResult::Step(kind, join)
}

/// The nodes with this departure whose pods are not terminating.
fn departed<'a>(
    view: &ClusterView<'a>,
    departure: Departure,
) -> impl Iterator<Item = (Ordinal, &'a ObservedMember, &'a ObservedPod)> {
    let observed = view.observed;
    observed.members.iter().filter_map(move |(ordinal, member)| {
        let pod = observed.pods.get(ordinal).filter(|pod| !pod.terminating)?;
        (member.departure == Some(departure)).then_some((*ordinal, member, pod))
    })
}

pub(super) fn evict_pod(ordinal: Ordinal, pod: &ObservedPod) -> Step {
    Step::EvictPod { ordinal, uid: pod.uid.clone() }
}

/// Resumes a node that was drained to leave, but is wanted again or is no longer the last one.
pub(super) fn undrain(view: &ClusterView<'_>) -> StageResult {
    let stays = |ordinal: Ordinal| ordinal < view.desired.replicas || ordinal + 1 < view.pods;
    let back = view.observed.members.iter().find(|(ordinal, member)| {
        member.draining && member.departure.is_none() && stays(**ordinal)
    });
    match back {
        Some((ordinal, member)) if view.desired.mode == Mode::Running => StageResult::Step(
            OperationKind::ScaleUp,
            Step::UndrainNode { ordinal: *ordinal, node: member.node },
        ),
        _ => StageResult::Done,
    }
}

/// Removes the nodes in `spec.forget`.
pub(super) fn forget_requested(view: &ClusterView<'_>) -> StageResult {
    let mut waits = StageResult::Done;
    for node in view.desired.forget.iter().filter(|node| view.known_members.contains_key(*node)) {
        match (forget_node(view, *node, OperationKind::Forget), &waits) {
            (step @ StageResult::Step(..), _) => return step,
            // A node that is alive does not delay the removal of others.
            (wait, StageResult::Done) => waits = wait,
            _ => {}
        }
    }
    waits
}

/// Removes a node from the cluster, unless it is alive.
pub(super) fn forget_node(
    view: &ClusterView<'_>,
    node: uuid::Uuid,
    kind: OperationKind,
) -> StageResult {
    let step = format!("forget node {node}");
    let mut members = view.observed.members.values();
    let lives = members.any(|member| {
        member.node == node || member.peers.get(&node).is_some_and(|peer| peer.reachable)
    });
    if lives || (kind == OperationKind::Forget && is_forget_rejected(view, node)) {
        return StageResult::Blocked(kind, step, BlockedReason::MemberAlive(node));
    }
    match view.observed.members.iter().find(|(_, member)| member.is_serving()) {
        Some((ordinal, _)) => StageResult::Step(kind, Step::ForgetNode { ordinal: *ordinal, node }),
        None => StageResult::Blocked(kind, step, BlockedReason::NoNodeReachable),
    }
}

/// The next step of a reachable node that is to leave.
fn remove_node(view: &ClusterView<'_>, ordinal: Ordinal, member: &ObservedMember) -> StageResult {
    let (kind, node) = (OperationKind::ScaleDown, member.node);
    let wait = |reason| StageResult::Blocked(kind, format!("make node {ordinal} leave"), reason);
    if member.departure == Some(Departure::Leaving) {
        return wait(BlockedReason::MemberLeaving(ordinal));
    }
    // Its data would not reach the nodes that stay.
    if member.peers.values().any(ObservedPeer::has_other_store) {
        return wait(BlockedReason::OtherStore(ordinal));
    }
    if let Err(reason) = view.check_disruption(ordinal) {
        return wait(reason);
    }
    if !member.draining {
        return StageResult::Step(kind, Step::DrainNode { ordinal, node });
    }
    // Machines apply changes of endpoints with some delay.
    // The node closes connections that remain, or a client's pool would send its next write there.
    let found = view.observed.in_endpoints.contains(&ordinal);
    if found || view.observed.unready_for(ordinal).is_none_or(|time| time < MIN_UNREADY) {
        return wait(BlockedReason::MemberDraining(ordinal));
    }
    StageResult::Step(kind, Step::RemoveNode { ordinal, node })
}

/// Whether the `StatefulSet` may remove its last pod.
pub(super) fn may_remove_last(view: &ClusterView<'_>, ordinal: Ordinal) -> bool {
    let claim = view.observed.claims.get(&ordinal);
    claim.is_none_or(|claim| claim.decommissioned) && has_left(view, ordinal)
}

/// Whether all members confirm that the node at an ordinal is not one of them. If no ordinal has data, no
/// confirmation is needed.
fn has_left(view: &ClusterView<'_>, ordinal: Ordinal) -> bool {
    // Only in a new cluster is a disk known to be empty although its pod never ran.
    let is_new = store::state(view) == StoreState::New;
    let nothing = |at: Ordinal| is_new && view.is_unschedulable(at) || view.has_no_data(at);
    if (0..=ordinal).all(nothing) {
        return true;
    }
    let own = view.observed.members.get(&ordinal);
    let knows = own.is_none_or(|member| !member.is_member());
    knows
        && !view.is_unknown_to_members(ordinal)
        && view.is_removed_for_all(ordinal, &(0..ordinal).filter(|at| view.is_known_member(*at)))
}

/// The next step for the last pod, if there are too many.
pub(super) fn scale_down(view: &ClusterView<'_>) -> StageResult {
    let last = view.pods.checked_sub(1).filter(|last| *last >= view.desired.replicas);
    let Some(last) = last.filter(|_| view.desired.mode != Mode::Paused) else {
        return StageResult::Done;
    };
    // Members that are about to start must confirm, too.
    let sleeps = view.desired.mode == Mode::Hibernated || view.pods < replicas::required_pods(view);
    if sleeps && !is_in_progress(view) {
        return StageResult::Done;
    }
    match view.observed.members.get(&last) {
        Some(member) if member.is_member() => remove_node(view, last, member),
        _ if has_left(view, last) => record_leave(view, last),
        _ => blocked(view, last),
    }
}

fn record_leave(view: &ClusterView<'_>, ordinal: Ordinal) -> StageResult {
    let Some(claim) = view.observed.claims.get(&ordinal) else { return StageResult::Done };
    let (uid, node, rescue) = (claim.uid.clone(), claim.node, claim.rescue);
    StageResult::Step(
        OperationKind::ScaleDown,
        Step::AnnotateClaim { ordinal, uid, node, decommissioned: true, rescue },
    )
}

fn blocked(view: &ClusterView<'_>, ordinal: Ordinal) -> StageResult {
    let own = view.observed.members.get(&ordinal).map(|member| member.node);
    let reason = match view.known_member_at(ordinal) {
        _ if view.observed.members.is_empty() => BlockedReason::NoNodeReachable,
        // It may be a former member of this ordinal that left unnoticed.
        Some(node) if own != Some(node) => BlockedReason::MemberDown(ordinal, Some(node)),
        _ => BlockedReason::RemovalUnconfirmed(ordinal),
    };
    StageResult::Blocked(OperationKind::ScaleDown, format!("remove pod {ordinal}"), reason)
}

/// A request in `spec.forget`, as recorded. There is at most one per node.
const FORGET: &str = "forget";

/// Updates the first claim whose record is wrong.
pub(super) fn record_rejected_requests(view: &ClusterView<'_>) -> StageResult {
    for (ordinal, claim) in view.observed.claims.iter().filter(|(_, claim)| !claim.deleting) {
        let mut requests = requests(view, *ordinal, claim);
        if !is_serving_member(view, *ordinal) {
            requests.retain(|request| claim.rejected_requests.contains(request));
        }
        if requests != claim.rejected_requests {
            let kind =
                if requests.is_empty() { OperationKind::Notes } else { OperationKind::Forget };
            let (ordinal, uid) = (*ordinal, claim.uid.clone());
            return StageResult::Step(kind, Step::RejectRequests { ordinal, uid, requests });
        }
    }
    StageResult::Done
}

/// Requests that would remove the node at an ordinal, or its disk.
fn requests(view: &ClusterView<'_>, ordinal: Ordinal, claim: &ObservedClaim) -> BTreeSet<String> {
    let is_it = |one: &&DiskReplacement| one.ordinal == ordinal && one.claim == claim.uid;
    let replace = view.desired.replace.as_ref().filter(is_it).map(|one| one.request.clone());
    let forget = view.node_at(ordinal).filter(|node| view.desired.forget.contains(node));
    replace.into_iter().chain(forget.map(|_| FORGET.to_owned())).collect()
}

fn is_serving_member(view: &ClusterView<'_>, ordinal: Ordinal) -> bool {
    let serves = |member: &ObservedMember| member.is_serving() && !member.draining;
    view.observed.is_ready(ordinal) && view.observed.members.get(&ordinal).is_some_and(serves)
}

/// Whether the request to forget a node was rejected because it was serving.
fn is_forget_rejected(view: &ClusterView<'_>, node: Uuid) -> bool {
    view.observed.claims.iter().any(|(ordinal, claim)| {
        view.node_at(*ordinal) == Some(node) && claim.rejected_requests.contains(FORGET)
    })
}
