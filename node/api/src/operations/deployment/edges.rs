//! Lists the edges that a deployment concerns, with what each has confirmed.

use std::collections::{BTreeMap, BTreeSet};

use kvs_client::EdgeDelivery;
use kvs_core::Key;
use kvs_edge::overlap;
use kvs_runtime::database::deployments::DeployedPrefix;
use kvs_runtime::node::Node;
use kvs_runtime::node::edge::ListedEdge;
use kvs_storage::records::deployments::StoredEntry;

/// `list` has the deployments of the prefix, newest first. An edge is delivered if it has confirmed a `sufficient` one.
pub(super) fn deliveries(
    node: &Node,
    prefix: &Key,
    deployed: &DeployedPrefix,
    list: &[StoredEntry],
    sufficient: &BTreeSet<String>,
) -> Vec<EdgeDelivery> {
    let ages: BTreeMap<&str, usize> = list.iter().map(|it| it.entry.id.as_str()).zip(0..).collect();
    let (members, mut edges) = (node.present_members(), Vec::new());
    node.visit_edges(|edge| {
        let pulls = edge.terms.grant.pull.iter().any(|pulled| overlap(pulled, prefix.as_str()));
        // A disabled edge is locked out on purpose, so nobody should wait for it.
        if !pulls || edge.user.disabled {
            return;
        }
        // An edge that has changed nodes is in the receipts of both.
        let tag = edge
            .tag()
            .filter(|_| edge.clone_error().is_none() && !is_unverified(&edge, prefix.as_str()));
        let ids = || tag.into_iter().flat_map(|tag| deployed.confirmed_by(tag, &members));
        let delivered = ids().any(|id| sufficient.contains(id));
        let newest = ids().min_by_key(|id| ages.get(id).copied().unwrap_or(usize::MAX));
        let reason = edge.clone_error().or_else(|| reason(&edge, prefix.as_str()));
        edges.push(EdgeDelivery {
            name: edge.user.name.to_string(),
            machine: edge.machine(),
            delivered,
            confirmed: newest.map(str::to_owned),
            reason: reason.filter(|_| !delivered).map(str::to_owned),
        });
    });
    edges
}

/// Whether the edge may have started from a snapshot that lacks what it has confirmed.
fn is_unverified(edge: &ListedEdge<'_>, prefix: &str) -> bool {
    let profile = edge.last.and_then(|last| last.report.profile.as_ref());
    profile.is_some_and(|profile| profile.unverified.iter().any(|pulled| overlap(pulled, prefix)))
}

/// It never quotes the edge's error, which can name keys, and needs `admin:cluster:read`.
fn reason(edge: &ListedEdge<'_>, prefix: &str) -> Option<&'static str> {
    let Some(report) = edge.last.map(|last| &last.report) else {
        return Some("it has never connected");
    };
    if edge.is_silent() {
        return Some("it has not reported for more than eleven minutes");
    }
    let profile = report.profile.as_ref();
    let pulled = || edge.terms.grant.pull.iter().filter(|pulled| overlap(pulled, prefix));
    if profile.is_some_and(|it| pulled().any(|pulled| !it.grant.pull.contains(pulled))) {
        Some("it does not pull the prefix yet")
    } else if profile.is_some_and(|it| pulled().any(|pulled| it.paused.contains(pulled))) {
        Some("the prefix is paused there, or has no first copy yet; `kvs edge list` says why")
    } else {
        report.error.is_some().then_some("it reports an error, which `kvs edge list` shows")
    }
}
