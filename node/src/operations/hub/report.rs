//! Keeps the last report of each edge, and renews its token.

use kvs_edge::message::{Contact, Report, Welcome};
use kvs_edge::mirror::Fault;
use kvs_edge::status::MAX_EVENTS;

use super::InvitedCaller;
use crate::database::edges::EdgeRecord;
use crate::node::accounts::AccountAdmin;
use crate::operations::Error;

/// An edge may be stolen, and every node keeps the reports in memory.
const MAX_TEXT: usize = 400;
const MAX_MACHINES: usize = 10_000;

pub(crate) async fn accept(edge: &InvitedCaller<'_>, mut report: Report) -> Result<Welcome, Error> {
    shorten(&mut report);
    let (node, database) = (&edge.context.node, edge.context.database());
    let machine = edge.grant.shared.then(|| report.machine.clone());
    let earlier = report.contact;
    let joined = earlier.map_or(database.times().timestamp, |earlier| earlier.joined);
    let contact =
        *report.contact.insert(Contact { user: edge.user, node: database.identity().node, joined });
    let (other, has_room) = {
        let known = database.edges().read();
        let known = known
            .filter(|known| earlier.is_none_or(|earlier| known.grants.contains_key(&earlier.user)));
        let known = known.ok_or_else(|| Error::NotGranted(Fault::OtherStore.to_string()))?;
        let reports = known.reports.get(&edge.user);
        let last = reports.and_then(|reports| reports.get(&machine)).map(|last| &last.report);
        let others =
            reports.into_iter().flatten().filter(|(_, other)| other.is_valid(database.now()));
        let has_room = last.is_some() || others.count() < MAX_MACHINES;
        (last.filter(|last| !edge.grant.shared && last.store != report.store).cloned(), has_room)
    };
    let is_replaced =
        other.as_ref().and_then(|other| other.contact).is_some_and(|other| other.joined > joined);
    let limits = &database.settings().limits;
    let mut welcome = Welcome {
        contact,
        time: database.now(),
        // The request has the value in base64.
        max_value: limits.value_size.as_len().min(limits.batch_size.as_len() / 3 * 2),
        is_restored: earlier.is_some_and(|earlier| !node.knows_member(earlier.node)),
        replaces: other.filter(|_| !is_replaced).map(|other| other.machine),
        is_replaced,
        token: None,
    };
    // Edges can still pull from a node whose writes others would refuse.
    if node.check_writable().is_ok() {
        if has_room && !is_replaced {
            super::save(edge.context, &EdgeRecord::Report(edge.user, machine, report)).await?;
        }
        if let Some(user) = edge.context.caller.authenticated() {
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
