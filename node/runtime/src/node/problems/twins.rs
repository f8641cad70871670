//! Nodes that run as two processes.

use kvs_core::engine::Twin;

use super::{Code, Facts, Problem};

const STOP_THE_COPY: &str = "stop the copy, which reports the problem `twin`, or restart it without any link to this cluster";

pub(super) fn problems(facts: &Facts<'_>) -> Vec<Problem> {
    if facts.node.database.admin().has_left() {
        return Vec::new();
    }
    let status = facts.replication.as_deref();
    let own = within_site(facts).or_else(|| status?.twin.map(across_links));
    let others = status.into_iter().flat_map(|status| &status.other_twins).map(|node| {
        let cause = format!("two processes run with the id of {}", facts.name(*node));
        Problem::new(Code::TwinElsewhere, cause, STOP_THE_COPY).about(*node)
    });
    own.into_iter().chain(others).collect()
}

fn within_site(facts: &Facts<'_>) -> Option<Problem> {
    let other = facts.node.cluster()?.failure_detector.view().duplicate?;
    Some(Problem::new(
        Code::Twin,
        format!("another process runs with this node's id, so both refuse writes: {other}"),
        "stop the copy, and run `kvs cluster rejoin CONFIG` for it",
    ))
}

fn across_links(twin: Twin) -> Problem {
    match twin {
        Twin::Original => Problem::new(
            Code::TwinElsewhere,
            "another process runs with this node's id, most likely from a copy of its disk; this node still accepts writes",
            STOP_THE_COPY,
        ),
        Twin::Second => Problem::new(
            Code::Twin,
            "another process with this node's id was linked first, so this one refuses writes",
            "stop the one that runs on a copy of the disk, or restart it without any link to this cluster",
        ),
        Twin::Copy => Problem::new(
            Code::Twin,
            "this node is taken for a copy, and refuses writes and links: another process with its id was linked first",
            "to use this copy by itself, restart it without any link to the cluster; to replace the other process \
             with it, stop that one, and then restart all nodes that report this",
        ),
    }
}
