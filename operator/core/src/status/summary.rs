//! The fields of the status that `kubectl get` shows in place of the conditions.

use super::{backups, is_unlinked, time};
use crate::crd::{KvsClusterStatus, LastBackup};

/// Sets the fields that follow from the conditions, once those are complete.
pub fn with_summary(status: KvsClusterStatus) -> KvsClusterStatus {
    let last_backup = backups::last(&status)
        .map(|(at, name)| LastBackup { name: name.to_owned(), time: time(at) });
    KvsClusterStatus { state: Some(state(&status).to_owned()), last_backup, ..status }
}

/// The conditions in one word.
pub fn state(status: &KvsClusterStatus) -> &'static str {
    let holds =
        |kind| status.conditions.iter().any(|one| one.type_ == kind && one.status == "True");
    let is_hibernated = status.conditions.iter().any(|one| one.reason == "Hibernated");
    match () {
        () if status.conditions.is_empty() => "Unseen",
        () if holds("Degraded") => "Degraded",
        () if holds("Paused") => "Paused",
        () if holds("Progressing") => "Progressing",
        () if holds("Available") && is_unlinked(status) => "Unlinked",
        () if holds("Available") => "Settled",
        () if is_hibernated => "Hibernated",
        () => "Down",
    }
}
