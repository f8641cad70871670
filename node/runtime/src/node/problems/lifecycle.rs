//! Problems with the phase and the mode of this node.

use kvs_core::engine::Waiting;

use super::{Code, Facts, Problem};
use crate::database::Database;

pub(super) fn problems(facts: &Facts<'_>) -> Vec<Problem> {
    let database = &facts.node.database;
    if database.admin().has_left() {
        return vec![Problem::new(
            Code::Left,
            "this node has left its cluster: it serves no data until `kvs cluster rejoin`",
            "stop it, or let it join again as a new node",
        )];
    }
    let all = [not_synced(facts), draining(database), read_only(database)];
    all.into_iter().flatten().collect()
}

fn not_synced(facts: &Facts<'_>) -> Option<Problem> {
    let (node, status) = (facts.node, facts.replication.as_deref());
    if node.is_synced() {
        return None;
    }
    let what = node.cluster.waits_for(node.database.settings(), status);
    let cause = format!("this node does not serve yet: it waits for {what}");
    Some(if status.is_none_or(|status| status.waiting.is_some() || status.stall.is_some()) {
        let next_step = status.and_then(|status| status.waiting.as_ref()).and_then(Waiting::next_step).unwrap_or(
            "if this lasts, check the other nodes, the cluster file, the addresses and the firewalls",
        );
        Problem::new(Code::Waiting, cause, next_step)
    } else {
        Problem::new(Code::Syncing, cause, "use another node meanwhile")
    })
}

fn draining(database: &Database) -> Option<Problem> {
    let (cause, next_step) = if database.admin().departure().is_some() {
        ("this node is leaving", "keep it running until it has left, and use another node")
    } else if database.admin().is_draining() {
        ("this node is draining", "restart it, or run `kvs cluster mode normal`")
    } else if database.is_draining() || database.lifecycle().finishing_requests().is_cancelled() {
        ("this node is stopping", "use another node")
    } else {
        return None;
    };
    Some(Problem::new(Code::Draining, cause, next_step))
}

fn read_only(database: &Database) -> Option<Problem> {
    let next_step = if database.settings().read_only {
        "to accept writes, remove the setting `read_only`, and restart the node"
    } else if database.admin().is_read_only() {
        "to accept writes, run `kvs cluster mode normal`"
    } else {
        return None;
    };
    Some(Problem::new(Code::ReadOnly, "this node is read-only", next_step))
}
