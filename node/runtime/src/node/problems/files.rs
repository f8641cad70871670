//! Problems with files of the data directory that are damaged or lost.

use super::{Code, Facts, Problem};

pub(super) fn problems(facts: &Facts<'_>) -> Vec<Problem> {
    let store = facts.node.database.store().damage().map(|damage| {
        Problem::new(
            Code::StoreDamaged,
            format!("this node's store is damaged: {damage}"),
            "check the disk, and replace this node with an empty one; if it is the only node, restore a \
             backup on a new node, and keep this one until you have copied the later values that it can still read",
        )
    });
    let faults = facts.node.file_faults.lock();
    let cluster_file = faults.cluster_file.as_ref().map(|path| {
        Problem::new(
            Code::ClusterFileDamaged,
            format!("this node needs its cluster file for the next start: {} is missing, unreadable or damaged", path.display()),
            "put a copy of it there, such as that of another member",
        )
    });
    let archive = faults.archives.first_key_value().map(|(path, error)| {
        Problem::new(
            Code::AuditArchiveDamaged,
            format!("an archive of this node's audit log is damaged: {error}"),
            format!("replace {} with a copy, or move it elsewhere", path.display()),
        )
    });
    let gap = faults.archive_gap.as_ref().map(|gap| {
        Problem::new(
            Code::AuditArchiveMissing,
            format!("an archive of this node's audit log is missing: {gap}"),
            "put a copy of it there, unless you have moved it on purpose",
        )
    });
    [store, cluster_file, archive, gap].into_iter().flatten().collect()
}
