//! What `kubectl get` and the metrics show in place of the conditions.

use super::{backups, is_unlinked, recorded_store, time};
use crate::crd::{KvsCluster, KvsClusterStatus, LastBackup, Mode};
use crate::observed::StoreState;

/// Sets the fields that follow from the conditions, once those are complete.
pub fn with_summary(status: KvsClusterStatus) -> KvsClusterStatus {
    let last_backup = backups::last(&status)
        .map(|backup| LastBackup { name: backup.name, time: time(backup.time) });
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

/// Whether a cluster that has had data should serve, and has no ready pod. A paused one should only if it has pods, since
/// it may have been hibernated before.
pub fn is_down(cluster: &KvsCluster) -> bool {
    let Some(status) = &cluster.status else { return false };
    let should_serve = match cluster.spec.mode {
        Mode::Running => true,
        Mode::Paused => status.replicas > 0,
        Mode::Hibernated => false,
    };
    should_serve && status.ready_replicas == 0 && recorded_store(status) != StoreState::Unknown
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_cluster_is_down_if_it_has_had_data_and_should_serve_without_a_ready_pod() {
        for (mode, initialized, pods, ready, expected) in [
            ("Running", "True", 3, 0, true),
            ("Running", "True", 0, 0, true),
            ("Paused", "True", 3, 0, true),
            ("Running", "True", 3, 1, false),
            ("Running", "False", 3, 0, false),
            ("Paused", "True", 0, 0, false),
            ("Hibernated", "True", 1, 0, false),
        ] {
            let spec = json!({ "mode": mode, "storage": { "size": "1Gi" } });
            let condition = json!({
                "type": "Initialized", "status": initialized, "reason": "", "message": "",
                "lastTransitionTime": "2027-01-05T03:00:00Z",
            });
            let status =
                json!({ "replicas": pods, "readyReplicas": ready, "conditions": [condition] });
            let mut cluster = KvsCluster::new("db", serde_json::from_value(spec).unwrap());
            cluster.status = Some(serde_json::from_value(status).unwrap());
            assert_eq!(is_down(&cluster), expected, "{mode} {initialized} {pods} {ready}");
        }
    }
}
