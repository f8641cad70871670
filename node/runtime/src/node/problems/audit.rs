//! Problems with the audit logs of this node and of other members. Details are only for callers that can read these logs.

use super::{Code, Facts, Problem};

pub(super) fn problems(facts: &Facts<'_>) -> Vec<Problem> {
    let Some(log) = facts.node.database.audit().metrics() else { return Vec::new() };
    let mut all = of_members(facts);
    if log.tampered {
        all.push(Problem::new(
            Code::AuditTampered,
            "the audit log of this node was altered or truncated",
            "copy its disk, and run `kvs audit verify` on the copy",
        ));
    }
    if log.archives.fills_disk {
        all.push(Problem::new(
            Code::AuditFillsDisk,
            "archives of the audit log are filling the disk of this node",
            "set `audit_max_size` to a size that fits, which deletes the oldest ones, or move them elsewhere",
        ));
    }
    if let Some(limit) = log.archives.near_limit {
        let (used, limit) = (log.archives.bytes >> 20, limit >> 20);
        all.push(Problem::new(
            Code::AuditNearLimit,
            format!("this node will begin to delete the oldest archives of its audit log: they take {used} of {limit} MiB"),
            "to keep them, copy them elsewhere, or set `audit_max_size` or `audit_retention`",
        ));
    }
    if log.dropped > 0 {
        all.push(Problem::new(
            Code::AuditIncomplete,
            "the audit log of this node is incomplete: entries were dropped since its start",
            "check in the log whether the write queue or the disk was full",
        ));
    }
    all
}

fn of_members(facts: &Facts<'_>) -> Vec<Problem> {
    let audit = facts.node.database.audit();
    let (logs, silent) = (audit.peers(), audit.silent());
    let of_member = |node| {
        let (code, state, next_step) = if logs.get(&node)?.alarm.is_some() {
            let next_step = "run `kvs audit head`, find out whether that disk was copied or reset to an old image, and then run `kvs audit acknowledge NODE`";
            (Code::AuditRewritten, "was replaced", next_step)
        } else if silent.contains_key(&node) {
            (Code::AuditSilent, "cannot be checked", "read the cause in the log of this node")
        } else {
            return None;
        };
        let cause = format!("the audit log of {} {state}", facts.name(node));
        Some(Problem::new(code, cause, next_step).about(node))
    };
    let members = facts.replication.iter().flat_map(|status| status.members.joined());
    members.map(|member| member.node).filter_map(of_member).collect()
}
