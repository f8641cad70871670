//! Asks the nodes about their backups.

use futures_util::future::join_all;
use kvs_client::BackupStatus;
use kvs_operator_core::status::{BackupReport, MemberBackups};
use kvs_operator_core::text::truncate;

use crate::observe::Snapshot;

/// The bytes of an error in the status.
const MAX_LENGTH: usize = 600;

/// Nodes that do not answer are left out.
pub(super) async fn report(snapshot: &Snapshot) -> BackupReport {
    let asking = snapshot.observed.members.iter().map(|(ordinal, member)| async move {
        let node = snapshot.nodes.as_ref()?.api(*snapshot.addresses.get(ordinal)?, member.node);
        let status = node.get("/api/backup/status").await.ok().flatten()?;
        Some((*ordinal, of_member(status)))
    });
    BackupReport(join_all(asking).await.into_iter().flatten().collect())
}

fn of_member(
    BackupStatus { target, last_success, last_failure, .. }: BackupStatus,
) -> MemberBackups {
    let succeeded = last_success.as_ref().and_then(|backup| backup.created);
    let failure = last_failure.filter(|failure| Some(failure.at) > succeeded);
    MemberBackups {
        target,
        last: last_success.map(|backup| backup.name),
        failure: failure.map(|failure| truncate(&failure.reason, MAX_LENGTH)),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_failure_counts_until_the_next_backup() {
        for (created, is_failing) in [(None, true), (Some(1), true), (Some(3), false)] {
            let status = json!({
                "target": "", "made": 0, "failed": 1, "last_failure": { "name": "", "at": 2, "reason": "full" },
                "last_success": created.map(|at| json!({ "name": "b", "size": 1, "created": at })),
            });
            assert_eq!(
                of_member(serde_json::from_value(status).unwrap()).failure.is_some(),
                is_failing
            );
        }
    }
}
