//! Problems with backups. Their errors name the target, and are only for callers that can read backups.

use super::{Code, Facts, Problem};

pub(super) fn problems(facts: &Facts<'_>) -> Vec<Problem> {
    let status = facts.node.backups.status();
    let succeeded = status.last_success.and_then(|backup| backup.created);
    if status.last_failure.is_none_or(|failure| Some(failure.at) < succeeded) {
        return Vec::new();
    }
    vec![Problem::new(
        Code::BackupFailed,
        "the last backup of this node failed",
        "correct the error that `kvs backup list` and the log show, and run `kvs backup create`",
    )]
}
