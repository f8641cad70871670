//! What the operator does with nodes of a release that it no longer supports.
//!
//! Such nodes may take an order differently, or erase a store that they do not know. So none is added or removed, and no disk is
//! deleted. They are still restarted with the image in `spec.image`: other clusters may share the operator, and a wrong image
//! must be easy to take back. Backups and the tokens of users go on as well.

use kvs_types::release::is_too_old;

use super::step::{OperationKind, Step};
use super::{BlockedReason, ClusterView};
use crate::observed::ObservedState;

/// Names the first node that answers and is too old.
pub fn too_old(observed: &ObservedState) -> Option<BlockedReason> {
    observed.members.iter().find_map(|(ordinal, member)| {
        let version = member.version.as_ref().filter(|version| is_too_old(version))?;
        Some(BlockedReason::NodesTooOld(*ordinal, version.clone()))
    })
}

/// Why a step waits for the upgrade of the nodes. A full disk must be able to grow, since it would stop that upgrade.
pub(super) fn blocks(
    view: &ClusterView<'_>,
    kind: OperationKind,
    step: &Step,
) -> Option<BlockedReason> {
    let is_harmless = matches!(kind, OperationKind::Rollout | OperationKind::Notes)
        || step.is_note()
        || matches!(step, Step::ExpandClaim { .. } | Step::UndrainNode { .. });
    view.too_old.clone().filter(|_| !is_harmless)
}

/// Fails if a new template would bring the image of this release, whose nodes cannot run beside the present ones.
pub(super) fn check_template(view: &ClusterView<'_>) -> Result<(), BlockedReason> {
    let set = view.observed.set.as_ref();
    let is_new = set.is_none_or(|set| set.template_hash != view.desired.template_hash);
    view.too_old.clone().filter(|_| is_new && !view.desired.pins_image).map_or(Ok(()), Err)
}
