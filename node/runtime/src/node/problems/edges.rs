//! Problems of an edge with its hub.

use super::{Code, Facts, Problem};
use crate::node::edge::runner::STARTING;

pub(super) fn problems(facts: &Facts<'_>) -> Vec<Problem> {
    let state = facts.node.mirror_state().filter(|_| facts.node.is_synced());
    let Some(error) = state.and_then(|state| state.status.error) else { return Vec::new() };
    if error == STARTING {
        let cause = "this edge is not in sync with its hub yet: the mirror is starting";
        return vec![Problem::new(Code::MirrorStarting, cause, "follow it with `kvs edge status`")];
    }
    let problem = Problem::new(
        Code::MirrorFailing,
        "this edge is not in sync with its hub",
        "correct the error that `kvs edge status` shows; the edge keeps trying",
    );
    vec![problem.with_unlogged_detail(error)]
}
