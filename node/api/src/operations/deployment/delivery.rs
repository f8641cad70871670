//! Reports which nodes and edges have confirmed a deployment. Whoever has sent no receipt lacks it.

use std::collections::{BTreeMap, BTreeSet};

use kvs_client::{Delivery, DeploymentKind, DeploymentLimits, NodeDelivery};
use kvs_core::{Key, Kind, NodeId, Prefix, Right, UnixMillis};
use kvs_runtime::database::deployments::DeployedPrefix;
use kvs_storage::records::View;
use kvs_storage::records::deployments::StoredEntry;

use super::{Shown, checked_prefix, describe, edges, find, holds, read, revert, withheld};
use crate::operations::acks::{AckParameters, Acks};
use crate::operations::{Context, Error, history};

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
    let oldest = context.database().oldest_revision();
    let (is_visible, asked, list, drift, hides_keys, reversals) = read(context, move |view| {
        let is_visible = view.may_read_metadata(&of_prefix)?;
        let list = if is_visible { view.deployments(&of_prefix)? } else { Vec::new() };
        let current = list.iter().find(|stored| Some(&stored.entry.id) == current.as_ref());
        let asked = id.map(|id| find(view, &of_prefix, &id)).transpose()?.or(current.cloned());
        let drift = current
            .filter(|_| verifies)
            .map(|current| drift(view, &of_prefix, current, oldest))
            .transpose()?;
        let hides_keys = drift.is_some().then(|| view.hides_unmarked(&of_prefix)).transpose()?;
        let asked = asked.map(|asked| Shown::of(view, &of_prefix, asked)).transpose()?;
        let reversals = if verifies { holds::list(view, &of_prefix)? } else { Vec::new() };
        Ok((is_visible, asked, list, drift, hides_keys, reversals))
    })
    .await?;
    if !is_visible {
        deployed = DeployedPrefix::default();
    }
    let sufficient = asked.as_ref().map_or_default(|asked| with_successors(&asked.stored, &list));
    let mut nodes = members(context).await?;
    for node in &mut nodes {
        let receipt = deployed.receipts.get(&NodeId::new(node.id));
        node.confirmed = receipt.and_then(|receipt| receipt.id.clone());
        node.delivered = node.confirmed.as_ref().is_some_and(|id| sufficient.contains(id));
    }
    let listing = || edges::deliveries(&context.node, &prefix, &deployed, &list, &sufficient);
    let edges = is_visible.then(listing).unwrap_or_default();
    let withheld = match asked.as_ref().filter(|_| verifies && is_visible) {
        Some(asked) => {
            withheld::of_deployment(context, prefix.clone(), asked.stored.entry.id.clone()).await?
        }
        None => Vec::new(),
    };
    let lacking_acks =
        if verifies { lacking_acks(context, prefix.clone()).await? } else { BTreeMap::new() };
    Ok(Delivery {
        lacking_acks,
        reversals,
        deployment: asked.map(|asked| describe(context, &prefix, asked)),
        current: deployed.current_id().map(str::to_owned),
        drifted: drift.as_ref().map(Option::is_some),
        drifted_keys: drift.flatten().unwrap_or_default(),
        hides_keys,
        withheld,
        nodes,
        edges,
        now: context.database().now().0,
        accepts: Some(limits(context)),
    })
}

/// If the prefix does not have what its current deployment was meant to leave, the keys that are known to differ.
fn drift(
    view: &View<'_>,
    prefix: &Key,
    current: &StoredEntry,
    oldest: UnixMillis,
) -> Result<Option<Vec<String>>, Error> {
    let found = view.content(prefix, current.intent.content)?;
    if found.hash == current.intent.content && found.last_expiring <= Some(current.at) {
        return Ok(None);
    }
    // An undo can have brought direct writes back.
    let origin =
        current.intent.origin.as_ref().filter(|_| current.entry.content != current.intent.content);
    let origin = origin.map(|id| view.deployment(prefix, id)).transpose()?.flatten();
    Ok(Some(revert::differing_keys(view, prefix, origin.as_ref().unwrap_or(current), oldest)?))
}

/// See [`Delivery::lacking_acks`]. A caller who may only read cannot learn this from a dry run.
async fn lacking_acks(
    context: &Context,
    prefix: Key,
) -> Result<BTreeMap<String, Option<String>>, Error> {
    let governing = read(context, move |view| {
        let mut readable = Vec::new();
        for key in view
            .keys_below(Kind::Meta, &prefix, None, usize::MAX)?
            .items
            .into_iter()
            .chain([prefix])
        {
            readable.extend(view.may_read_metadata(&key)?.then_some(key));
        }
        Ok(readable)
    });
    let mut refusals = BTreeMap::new();
    for key in governing.await? {
        let checked = Acks::check(context, AckParameters::default(), std::iter::once(&key)).await;
        refusals.insert(key.to_string(), checked.err().map(|error| error.to_string()));
    }
    Ok(if refusals.values().any(Option::is_some) { refusals } else { BTreeMap::new() })
}

fn limits(context: &Context) -> DeploymentLimits {
    let settings = context.database().settings();
    let limits = &settings.limits;
    let level = if settings.compression_enabled { settings.compression_level } else { 0 };
    DeploymentLimits {
        value_size: limits.value_size.as_len(),
        json_depth: limits.json_depth,
        batch_items: limits.batch_items,
        batch_size: limits.batch_size.as_len(),
        history: history::check_enabled(context).is_ok(),
        compression_level: Some(level),
        holds: true,
    }
}

/// The ids of a deployment and of those that were made on top of it. `list` is sorted newest first.
fn with_successors(deployment: &StoredEntry, list: &[StoredEntry]) -> BTreeSet<String> {
    let mut ids = BTreeSet::from([deployment.entry.id.clone()]);
    // No node confirms the record of a commit, since it never becomes current.
    ids.extend(
        deployment
            .entry
            .previous
            .clone()
            .filter(|_| deployment.intent.kind == DeploymentKind::Commit),
    );
    for later in list.iter().rev().map(|stored| &stored.entry) {
        if later.previous.as_ref().is_some_and(|previous| ids.contains(previous)) {
            ids.insert(later.id.clone());
        }
    }
    ids
}

/// This node and all other members, by site and name, without what they have confirmed.
pub(crate) async fn members(context: &Context) -> Result<Vec<NodeDelivery>, Error> {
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
