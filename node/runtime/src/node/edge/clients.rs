//! Tells the hub of the clients of this edge whose credential expires soon, or has expired. Nobody watches the health of a shop.
//!
//! Only the node that serves a client knows of it, and that need not be the one with the mirror. So each node saves their
//! names whenever they change.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::NodeId;
use tokio::time::sleep;

use crate::database::edges::EdgeRecord;
use crate::node::Node;
use crate::node::problems::Code;

const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// How many users are named.
const NAMED: usize = 3;
const NEXT_STEP: &str = "`kvs status` at the edge has the next step";

pub(in crate::node) fn start(node: &Arc<Node>) {
    if node.database.settings().edge_file.is_none() {
        return;
    }
    let (database, node) = (node.database.clone(), node.clone());
    database.lifecycle().spawn_until_stop(async move {
        node.wait_until_synced().await;
        loop {
            save_if_changed(&node).await;
            sleep(CHECK_INTERVAL).await;
        }
    });
}

async fn save_if_changed(node: &Node) {
    let (database, me) = (&node.database, node.database.identity().node);
    let now = database.now();
    let credentials = database.authenticator().credentials_to_replace(now).into_iter();
    let clients = credentials.filter(|credential| !database.edges().is_edge(credential.user));
    let users: BTreeSet<_> =
        clients.take(NAMED).map(|it| (it.name.to_string(), it.end.millis() <= now)).collect();
    let saved = database.edges().read().and_then(|known| known.clients.get(&me).cloned());
    if users != saved.unwrap_or_default()
        && node.check_writable().is_ok()
        && let Ok(write) = EdgeRecord::Clients(me, users).to_write()
        && let Err(error) = database.write(vec![write]).await
    {
        tracing::debug!(%error, "cannot save the clients that need new credentials");
    }
}

/// The error for the hub.
pub(super) fn expired(node: &Node) -> Option<String> {
    let (code, names) = (Code::CredentialExpired.name(), names(node, true)?);
    Some(format!("{code}: the credential of a client has expired: {names}; {NEXT_STEP}"))
}

/// The event for the hub.
pub(super) fn expiring(node: &Node) -> Option<String> {
    let (code, names) = (Code::CredentialExpiring.name(), names(node, false)?);
    Some(format!("{code}: the credential of a client expires soon: {names}; {NEXT_STEP}"))
}

/// A node that is away cannot take its names back, so they do not count.
fn names(node: &Node, has_expired: bool) -> Option<String> {
    let saved = node.database.edges().read()?.clients.clone();
    let present = saved.into_iter().filter(|(other, _)| is_present(node, *other));
    let users = present.flat_map(|(_, users)| users).filter(|(_, is_over)| *is_over == has_expired);
    let names: BTreeSet<String> = users.map(|(name, _)| format!("{name:?}")).collect();
    names.into_iter().take(NAMED).reduce(|first, next| format!("{first}, {next}"))
}

fn is_present(node: &Node, other: NodeId) -> bool {
    other == node.database.identity().node
        || node.cluster().is_some_and(|cluster| {
            let coverage = &cluster.engine.latest().coverage;
            coverage.confirming.contains(&other)
                || coverage.others_with_data.contains(&other)
                    && !coverage.site_members.contains(&other)
        })
}
