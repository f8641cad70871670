//! Rotates the cluster's secret and the key that signs tokens.
//!
//! Adjacent steps of a rotation are compatible, and no others. So each step waits until all nodes use the
//! previous one: first every node accepts the new secret, then all use it, then the old one is dropped. The
//! Secret's annotation records the progress, in the same write as the content.
//!
//! Lowering `spec.rotation` has no effect: a rollback or an older manifest must not start a rotation.

use super::step::{KeyringChange, OperationKind, Step};
use super::{BlockedReason, ClusterView, StageResult};
use crate::crd::Mode;
use crate::observed::{ObservedKeyring, Ordinal};

/// The next step. Hibernated nodes would miss one, so a rotation waits until the cluster runs.
pub(super) fn rotate(view: &ClusterView<'_>) -> StageResult {
    let keyring = view.observed.keyring.as_ref().filter(|_| view.desired.mode == Mode::Running);
    let Some((keyring, change)) =
        keyring.and_then(|keyring| Some((keyring, next_change(view, keyring)?)))
    else {
        return StageResult::Done;
    };
    if let Some(reason) = refusal(view, &change).or_else(|| lagging_node(view, keyring)) {
        return StageResult::Blocked(OperationKind::Rotation, change.to_string(), reason);
    }
    let (uid, resource_version) = (keyring.uid.clone(), keyring.resource_version.clone());
    StageResult::Step(
        OperationKind::Rotation,
        Step::ChangeKeyring { uid, resource_version, change },
    )
}

/// A site begins no rotation. One that began earlier continues while there is no other site to lock out.
fn refusal(view: &ClusterView<'_>, change: &KeyringChange) -> Option<BlockedReason> {
    let is_refused = match change {
        KeyringChange::Finish { .. } => false,
        KeyringChange::AddSecret { .. } if view.desired.is_site => true,
        _ => view.observed.has_other_sites(),
    };
    is_refused.then_some(BlockedReason::RotationRefused)
}

/// `None` if the requested rotation is finished.
fn next_change(view: &ClusterView<'_>, keyring: &ObservedKeyring) -> Option<KeyringChange> {
    let Some(new) = &keyring.rotation.secret else {
        let rotation = view.desired.rotation;
        return (rotation > keyring.rotation.number)
            .then_some(KeyringChange::AddSecret { rotation });
    };
    Some(match keyring.secrets.iter().position(|secret| secret == new) {
        Some(0) if keyring.secrets.len() > 1 => KeyringChange::DropOldSecrets,
        // `None`: the new secret was dropped by hand.
        None | Some(0) => KeyringChange::Finish { rotation: keyring.rotation.number },
        Some(_) => KeyringChange::PromoteSecret { secret: new.clone() },
    })
}

/// A node that does not have the Secret's content in use yet. A terminating pod may still be running.
fn lagging_node(view: &ClusterView<'_>, keyring: &ObservedKeyring) -> Option<BlockedReason> {
    if view.pods == 0 {
        return Some(BlockedReason::NoNodeReachable);
    }
    let terminating = view.observed.pods.range(view.pods..).next();
    let terminating = terminating.map(|(ordinal, _)| BlockedReason::PodTerminating(*ordinal));
    terminating
        .or_else(|| (0..view.pods).find_map(|ordinal| check_keyring(view, ordinal, keyring).err()))
}

/// Checks that a node uses exactly the secrets in the Secret.
fn check_keyring(
    view: &ClusterView<'_>,
    ordinal: Ordinal,
    keyring: &ObservedKeyring,
) -> Result<(), BlockedReason> {
    if !view.observed.is_disabled_by_disk(ordinal) {
        view.check_ready(ordinal)?;
    }
    let member = view.reachable_member(ordinal)?;
    if member.secrets == keyring.secrets {
        Ok(())
    } else {
        Err(BlockedReason::StaleSecrets(ordinal))
    }
}
