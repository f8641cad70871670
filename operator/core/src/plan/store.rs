//! Whether the cluster has had data, and when a new store is initialized.
//!
//! An empty store that serves looks healthy, and its clients conclude that their keys never existed. So empty
//! nodes may initialize one only while no disk can have data and none ever had: otherwise the live `ConfigMap`
//! makes them only join. If all data is lost, the cluster stays down until a user restores it or accepts the
//! loss. A site that joins a store, or that has seen another site, never initializes one: it waits for a link.
//!
//! That memory is lost with the `KvsCluster` and its claims. Only its manifest can then tell, by `join_only`.

use super::step::{OperationKind, Step};
use super::{BlockedReason, ClusterView, StageResult, replicas};
use crate::observed::{ObservedMember, Ordinal, StoreState};

/// The state to record.
pub(super) fn state(view: &ClusterView<'_>) -> StoreState {
    let joins = view.desired.names.joined_site.is_some();
    if view.observed.store == StoreState::Shared || view.observed.has_other_sites() {
        return StoreState::Shared;
    }
    if has_members(view) {
        return if joins { StoreState::Shared } else { StoreState::Initialized };
    }
    if joins {
        return StoreState::Unknown;
    }
    let is_empty = possible_data(view).is_none();
    let was_used = view.observed.claims.values().any(|claim| claim.node.is_some());
    match view.observed.store {
        StoreState::Initialized if is_empty && is_loss_accepted(view) => StoreState::New,
        StoreState::Initialized => StoreState::Initialized,
        // Not `Initialized`, so that a new cluster starts once the setting is removed.
        _ if forbids_empty_store(view) && !was_used => StoreState::Unknown,
        // While there are no pods, others may provide disks, such as from a snapshot.
        StoreState::New if view.pods > 0 => StoreState::New,
        _ if was_used => StoreState::Initialized,
        // Empty disks kept the backup from being restored. An empty store is not what was asked for.
        _ if view.desired.backup.is_some() && is_empty && view.pods > 0 => StoreState::Initialized,
        _ if view.desired.backup.is_none() && is_empty => StoreState::New,
        _ => StoreState::Unknown,
    }
}

/// A cluster that restores a backup never starts empty anyway. With `join_only`, a site restores none.
fn forbids_empty_store(view: &ClusterView<'_>) -> bool {
    let restores = view.desired.backup.is_some() && !view.desired.is_site;
    view.desired.join_only && !restores && !is_loss_accepted(view)
}

fn has_members(view: &ClusterView<'_>) -> bool {
    view.observed.members.values().any(ObservedMember::is_member)
        || view.observed.claims.keys().any(|ordinal| view.claim_has_member(*ordinal))
}

/// An ordinal that may have the data of a member.
fn possible_data(view: &ClusterView<'_>) -> Option<Ordinal> {
    let observed = view.observed;
    let is_silent =
        |at: &Ordinal| observed.pods.contains_key(at) && !observed.members.contains_key(at);
    let may_have = |ordinal: &Ordinal| match observed.claims.get(ordinal) {
        Some(claim) if claim.unbound || !claim.decommissioned => !view.has_no_data(*ordinal),
        // Its node may have joined again, or its claim lacks the labels by which it would be found.
        _ => is_silent(ordinal),
    };
    (0..replicas::required_pods(view)).find(may_have)
}

/// The disks of nodes that have left.
fn retired_disks(view: &ClusterView<'_>) -> Vec<Ordinal> {
    let claims = view.observed.claims.iter();
    let retired = claims.filter(|(_, claim)| claim.decommissioned && claim.node.is_some());
    retired.map(|(ordinal, _)| *ordinal).collect()
}

fn empty_nodes<'a>(view: &ClusterView<'a>) -> impl Iterator<Item = (Ordinal, &'a ObservedMember)> {
    let members = view.observed.members.iter().map(|(ordinal, member)| (*ordinal, member));
    members.filter(|(_, member)| !member.is_member() && member.departure.is_none())
}

fn is_loss_accepted(view: &ClusterView<'_>) -> bool {
    empty_nodes(view).any(|(_, member)| Some(member.node) == view.desired.start_empty)
}

/// Why empty nodes do not serve: the data is lost, or may be on a disk whose node does not answer.
pub(super) fn await_data(view: &ClusterView<'_>) -> StageResult {
    let reason = match (state(view), possible_data(view)) {
        (StoreState::New, _) => return StageResult::Done,
        _ if has_members(view) => return StageResult::Done,
        (StoreState::Shared, None) => BlockedReason::AwaitingLink,
        (_, None) if view.desired.names.joined_site.is_some() => BlockedReason::AwaitingLink,
        (StoreState::Initialized, None) => BlockedReason::DataLost(retired_disks(view)),
        (StoreState::Unknown, None) if forbids_empty_store(view) => {
            let has_backup = view.desired.backup.is_some();
            BlockedReason::JoinOnly { is_site: view.desired.is_site, has_backup }
        }
        (_, Some(ordinal)) if empty_nodes(view).next().is_some() => {
            BlockedReason::DiskUnexamined(ordinal)
        }
        _ => return StageResult::Done,
    };
    StageResult::Blocked(OperationKind::Start, "start the cluster".to_owned(), reason)
}

/// Initializes a new store once all nodes answer. A single node never does that by itself, and several wait
/// for DNS first. They would choose the one with the lowest id, too, so that only one store results.
pub(super) fn initialize(view: &ClusterView<'_>) -> StageResult {
    let all_answer = (0..view.pods).all(|ordinal| view.observed.members.contains_key(&ordinal));
    let is_due = state(view) == StoreState::New && all_answer && possible_data(view).is_none();
    let staying = empty_nodes(view).filter(|(ordinal, _)| *ordinal < view.pods);
    // A decision to start empty holds while its node is empty, and must not apply to the next loss.
    let rank = |node| (Some(node) != view.desired.start_empty, node);
    match staying.min_by_key(|(_, member)| rank(member.node)) {
        Some((ordinal, member)) if is_due => StageResult::Step(
            OperationKind::Start,
            Step::InitializeCluster { ordinal, node: member.node },
        ),
        _ => StageResult::Done,
    }
}
