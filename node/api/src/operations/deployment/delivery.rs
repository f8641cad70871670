//! Reports which nodes and edges have confirmed a deployment. Whoever has sent no receipt lacks it.

use std::collections::BTreeSet;

use kvs_client::{Delivery, NodeDelivery};
use kvs_core::{NodeId, Prefix, Right};
use kvs_runtime::database::deployments::DeployedPrefix;
use kvs_storage::records::deployments::StoredEntry;

use super::{checked_prefix, describe, edges, find, read};
use crate::operations::{Context, Error};

/// The delivery of a deployment, by default of the current one. `verifies` also compares the keys with the current one.
pub(crate) async fn status(
    context: &Context,
    prefix: Prefix,
    id: Option<String>,
    verifies: bool,
) -> Result<Delivery, Error> {
    let prefix = checked_prefix(context, prefix, &[Right::Read])?;
    let mut deployed = context.database().deployments().of(&prefix);
    let own = context.node.receipt(prefix.as_str(), &deployed);
    deployed.receipts.insert(context.database().identity().node, own);
    let (of_prefix, current) = (prefix.clone(), deployed.current_id().map(str::to_owned));
    let (is_visible, asked, list, drifted) = read(context, move |view| {
        let is_visible = view.may_read_metadata(&of_prefix)?;
        let list = if is_visible { view.deployments(&of_prefix)? } else { Vec::new() };
        let current = list.iter().find(|stored| Some(&stored.entry.id) == current.as_ref());
        let asked = id.map(|id| find(view, &of_prefix, &id)).transpose()?.or(current.cloned());
        let differs = |expected: &StoredEntry| {
            let found = view.content(&of_prefix, expected.entry.content)?;
            Ok::<_, Error>(
                found.hash != expected.entry.content || found.last_expiring > Some(expected.at),
            )
        };
        let drifted = current.filter(|_| verifies).map(differs).transpose()?;
        Ok((is_visible, asked, list, drifted))
    })
    .await?;
    if !is_visible {
        deployed = DeployedPrefix::default();
    }
    let sufficient = asked.as_ref().map(|asked| with_successors(asked, &list)).unwrap_or_default();
    let mut nodes = members(context).await?;
    for node in &mut nodes {
        let receipt = deployed.receipts.get(&NodeId::new(node.id));
        node.confirmed = receipt.and_then(|receipt| receipt.id.clone());
        node.delivered = node.confirmed.as_ref().is_some_and(|id| sufficient.contains(id));
    }
    let listing = || edges::deliveries(&context.node, &prefix, &deployed, &list, &sufficient);
    let edges = is_visible.then(listing).unwrap_or_default();
    Ok(Delivery {
        deployment: asked.map(|asked| describe(context, &prefix, asked)),
        current: deployed.current_id().map(str::to_owned),
        drifted,
        nodes,
        edges,
        now: context.database().now().0,
    })
}

/// The ids of a deployment and of those that were made on top of it. `list` is sorted newest first.
fn with_successors(deployment: &StoredEntry, list: &[StoredEntry]) -> BTreeSet<String> {
    let mut ids = BTreeSet::from([deployment.entry.id.clone()]);
    for later in list.iter().rev().map(|stored| &stored.entry) {
        if later.previous.as_ref().is_some_and(|previous| ids.contains(previous)) {
            ids.insert(later.id.clone());
        }
    }
    ids
}

/// This node and all other members, by site and name, without what they have confirmed.
async fn members(context: &Context) -> Result<Vec<NodeDelivery>, Error> {
    let node = |id: NodeId, name, site, reachable| NodeDelivery {
        id: id.uuid(),
        name,
        site,
        reachable,
        delivered: false,
        confirmed: None,
    };
    let (me, name) = (context.database().identity().node, context.database().name());
    let Some(cluster) = context.node.cluster() else { return Ok(vec![node(me, name, None, true)]) };
    let status = cluster.engine.status().await.ok_or(Error::Stopping)?;
    let mut nodes = vec![node(me, name, status.site.as_ref().map(ToString::to_string), true)];
    for member in status.members.joined().filter(|member| member.node != me) {
        let site = status.members.site_of(member.node).map(ToString::to_string);
        let reachable = status.peers.iter().any(|peer| peer.node == member.node && peer.reachable);
        nodes.push(node(member.node, member.name.clone(), site, reachable));
    }
    nodes.sort_by(|one, other| (&one.site, &one.name).cmp(&(&other.site, &other.name)));
    Ok(nodes)
}
