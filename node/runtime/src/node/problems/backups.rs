//! Problems with backups. Their errors name the target, and are only for callers that can read backups.

use super::{Code, Facts, Problem};

pub(super) fn problems(facts: &Facts<'_>) -> Vec<Problem> {
    let (backups, database) = (&facts.node.backups, &facts.node.database);
    let failure = backups.is_failing().then_some("the last backup of this node failed");
    let unusable =
        backups.has_unusable_target().then_some("this node cannot write to its `backup_target`");
    let unrecorded = backups.has_outdated_record().then_some(
        "this node cannot record ended access beside its backups, so a restore would bring it back",
    );
    let failed = failure.or(unusable).or(unrecorded).map(|cause| {
        Problem::new(
            Code::BackupFailed,
            cause,
            "correct the error that `kvs backup status` shows, and run `kvs backup create`",
        )
    });
    let is_overdue = backups.is_overdue(database.uptime()) && !database.admin().has_left();
    let overdue = is_overdue.then(|| Problem::new(
        Code::BackupOverdue,
        "a backup of this node has been due for an hour: the node has not caught up, or an earlier backup still runs",
        "check `kvs backup status`, and the other problems of this node",
    ));
    let skipped = backups.lacks_room().then(|| Problem::new(
        Code::BackupSkipped,
        "this node makes no daily backups, since they do not fit into their part of its disk",
        "set `backup_target` to another disk or to S3, or enlarge the disk, which the node notices within a day; if you back \
         up in another way, set `backup_schedule: never`",
    ));
    [failed, overdue, skipped].into_iter().flatten().collect()
}
