//! Problems of an edge with its hub, and of a hub with its edges.

use super::{Code, Facts, Problem};
use crate::node::Node;
use crate::node::edge::ListedEdge;

/// How many edges a problem names.
const NAMED: usize = 3;

pub(super) fn problems(facts: &Facts<'_>) -> Vec<Problem> {
    if !facts.node.is_synced() {
        return Vec::new();
    }
    [of_mirror, silent_edges, edges_with_lost_values]
        .iter()
        .filter_map(|of| of(facts.node))
        .collect()
}

fn of_mirror(node: &Node) -> Option<Problem> {
    let state = node.mirror_state()?;
    if state.is_starting {
        let cause = "this edge is not in sync with its hub yet: the mirror is starting";
        return Some(Problem::new(Code::MirrorStarting, cause, "follow it with `kvs edge status`"));
    }
    let problem = Problem::new(
        Code::MirrorFailing,
        "this edge is not in sync with its hub",
        "correct the error that `kvs edge status` shows; the edge keeps trying",
    );
    Some(problem.with_unlogged_detail(state.status.error?))
}

/// This is only a note: edges are made to be offline, and one that is switched off must not degrade its hub.
fn silent_edges(node: &Node) -> Option<Problem> {
    let names = names_of(node, |edge| edge.is_silent() && !edge.user.disabled)?;
    Some(Problem::new(
        Code::EdgesSilent,
        format!("edges have not reported for more than eleven minutes: {names}"),
        "see `kvs edge list`; unless they are offline on purpose, run `kvs edge status` there",
    ))
}

/// This is only a note too, since nothing ends it before the conflicts expire.
fn edges_with_lost_values(node: &Node) -> Option<Problem> {
    let names = names_of(node, |edge| {
        edge.last.is_some_and(|last| last.report.has_lost_values) && !edge.user.disabled
    })?;
    Some(Problem::new(
        Code::EdgesKeepLostValues,
        format!("edges keep values that this hub has lost: {names}"),
        "run `kvs conflicts` at these edges within seven days of the loss, and write the values that you need here again",
    ))
}

/// The first of the edges that meet a condition, if any does.
fn names_of(node: &Node, is_named: impl Fn(&ListedEdge<'_>) -> bool) -> Option<String> {
    let (mut names, mut others) = (Vec::new(), 0_usize);
    node.visit_edges(|edge| match is_named(&edge) {
        true if names.len() < NAMED => names.push(edge.user.name.to_string()),
        true => others += 1,
        false => {}
    });
    names.extend((others > 0).then(|| format!("and {others} more")));
    (!names.is_empty()).then(|| names.join(", "))
}
