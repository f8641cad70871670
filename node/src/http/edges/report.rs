//! Keeps the last report of each edge, and renews its token.

use kvs_edge::message::{Report, Welcome};
use kvs_edge::status::MAX_EVENTS;

use super::access::EdgeCall;
use crate::database::edges::EdgeRecord;
use crate::http::Problem;
use crate::node::accounts::AccountAdmin;

/// An edge may be stolen, and every node keeps the reports in memory.
const MAX_TEXT: usize = 400;
const MAX_MACHINES: usize = 10_000;

pub(super) async fn accept(edge: &EdgeCall, mut report: Report) -> Result<Welcome, Problem> {
    shorten(&mut report);
    let (node, database) = (&edge.call.node, edge.call.node.database());
    let machine = edge.grant.shared.then(|| report.machine.clone());
    let (replaces, has_room) = {
        let known = database.edges().read();
        let reports = known.as_ref().and_then(|known| known.reports.get(&edge.user));
        let last = reports.and_then(|reports| reports.get(&machine)).map(|last| &last.report);
        let others =
            reports.into_iter().flatten().filter(|(_, other)| other.is_valid(database.now()));
        let has_room = last.is_some() || others.count() < MAX_MACHINES;
        (last.filter(|last| last.store != report.store).map(|last| last.machine.clone()), has_room)
    };
    let limits = &database.settings().limits;
    let mut welcome = Welcome {
        store: node.store_id(),
        node: database.identity().node,
        time: database.now(),
        // The request has the value in base64.
        max_value: limits.value_size.as_len().min(limits.batch_size.as_len() / 3 * 2),
        is_restored: report.hub_node.is_some_and(|earlier| !node.knows_member(earlier)),
        replaces,
        token: None,
    };
    // Edges can still pull from a node whose writes others would refuse.
    if node.check_writable().is_ok() {
        if has_room {
            super::save(&edge.call, &EdgeRecord::Report(edge.user, machine, report)).await?;
        }
        if let Some(user) = edge.call.caller.authenticated() {
            welcome.token = AccountAdmin::renew_edge_token(node, user).await?;
        }
    }
    Ok(welcome)
}

fn shorten(report: &mut Report) {
    report.events.truncate(MAX_EVENTS);
    let events = report.events.iter_mut().map(|event| &mut event.text);
    for text in events.chain([&mut report.store, &mut report.machine]).chain(&mut report.error) {
        text.truncate(text.floor_char_boundary(MAX_TEXT));
    }
}
