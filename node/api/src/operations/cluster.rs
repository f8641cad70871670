//! Administration of a node and its cluster, for both the API and the operator.

use std::sync::Arc;

use kvs_client::ClusterStatus;
use kvs_core::engine::{ForgetError, Input, Phase, ReplicationStatus, UpgradeError};
use kvs_core::failure_detector::Liveness;
use kvs_core::members::Member;
use kvs_core::{Body, Command, ContentType, Format, NodeId, Value};
use kvs_runtime::backup::start_over::obstacles;
use kvs_runtime::cluster::audit_heads::{self, NotAcknowledged};
use kvs_runtime::cluster::replication::stored_members;
use kvs_runtime::cluster::{Cluster, phase_name};
use kvs_runtime::database::Database;
use kvs_runtime::node::Node;
use kvs_storage::writer::Write;
use thiserror::Error;
use uuid::Uuid;

use super::values::new_version_id;
use super::{Context, Error};

/// Why a member is not removed from the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum NotForgotten {
    #[error("no member has the ID or name {0}; `kvs member list` and GET /cluster show them")]
    Unknown(String),
    #[error("several members are named {name}; use an ID: {ids}")]
    Ambiguous { name: String, ids: String },
    #[error("a node cannot remove itself: send this to another member, or let this node leave")]
    Itself,
    #[error(
        "{0} is reachable and would lose its data: let it leave (`kvs cluster remove` on it), or stop it first"
    )]
    Reachable(String),
    #[error("this node is not a member of the cluster itself; use another node")]
    NotMember,
    #[error(transparent)]
    Site(ForgetError),
}

pub(crate) fn cluster_of(node: &Node) -> Result<&Cluster, Error> {
    match node.cluster() {
        Some(cluster) => Ok(cluster),
        None if node.phase().is_some() => {
            Err(Error::NotReady("it is waiting for its cluster file"))
        }
        None => Err(Error::SwitchedOff { switch: "clustering_enabled" }),
    }
}

pub(crate) async fn status_of(node: &Node) -> Result<ClusterStatus, Error> {
    cluster_of(node)?.status(node.database()).await?.ok_or(Error::Stopping)
}

/// The setting `read_only` takes precedence over requests.
pub(crate) async fn set_read_only(database: &Arc<Database>, read_only: bool) -> Result<(), Error> {
    if database.settings().read_only && !read_only {
        return Err(Error::ReadOnlyByConfiguration);
    }
    Ok(database.set_read_only(read_only).await?)
}

/// Makes the node unready. It still answers requests.
pub(crate) fn begin_drain(node: &Node) {
    node.database().admin().set_draining(true);
    tracing::info!("draining: /readyz returns 503 from now on");
}

/// Begins to leave the cluster, unless the node is leaving already.
pub(crate) async fn begin_leave(node: &Node, cluster: &Cluster) -> Result<(), Error> {
    if node.database().admin().departure().is_some() {
        return Ok(());
    }
    let view = view(cluster).await?;
    let me = node.database().identity().node;
    if view.phase == Phase::Uninitialized || !view.members.is_joined(me) {
        return Err(Error::NotMember);
    }
    if view.members.joined().all(|member| member.node == me) {
        return Err(Error::OnlyMember);
    }
    tracing::warn!("leaving the cluster permanently: client writes are refused from now on");
    node.database().start_leaving();
    cluster.engine.input(Input::Leave).await;
    Ok(())
}

/// Gives up the store, and joins as a new node. Returns the status before.
pub(crate) async fn rejoin(node: &Node) -> Result<ClusterStatus, Error> {
    let status = status_of(node).await?;
    if !node.database().admin().has_left() && !status.peers.iter().any(|peer| peer.founded_apart) {
        return Err(Error::NothingToRejoin);
    }
    check_start_over(node)?;
    cluster_of(node)?.rejoin().await;
    Ok(status)
}

/// Refuses to give up the store if the node would then stop.
pub(crate) fn check_start_over(node: &Node) -> Result<(), Error> {
    let database = node.database();
    obstacles::check(database.settings(), !database.admin().has_left()).map_err(Error::Content)
}

/// Removes the member with this ID or name.
pub(crate) async fn forget_named(node: &Node, name: &str) -> Result<(), Error> {
    let cluster = cluster_of(node)?;
    let member = find_member(&view(cluster).await?, name)?;
    forget_member(node, cluster, member.node).await
}

/// Removes a member, which must be unreachable.
pub(crate) async fn forget_member(
    node: &Node,
    cluster: &Cluster,
    member: NodeId,
) -> Result<(), Error> {
    if member == node.database().identity().node {
        return Err(NotForgotten::Itself.into());
    }
    let peer = view(cluster).await?.peers.into_iter().find(|peer| peer.node == member);
    if let Some(remote) = peer.filter(|peer| peer.is_remote && peer.reachable) {
        return Err(NotForgotten::Reachable(remote.name.unwrap_or_default()).into());
    }
    let view = cluster.failure_detector.view();
    let known = view.nodes.iter().find(|known| known.info.node == member);
    if let Some(known) = known.filter(|known| known.liveness != Liveness::Down) {
        return Err(NotForgotten::Reachable(known.info.name.clone()).into());
    }
    forget(cluster, Input::Forget(member)).await?;
    tracing::warn!(node = %member, "a member was removed from the cluster");
    Ok(())
}

/// Ends the alarm about the audit log of the member with this ID or name.
pub(crate) async fn acknowledge_rewrite(context: &Context, name: &str) -> Result<(), Error> {
    let cluster = cluster_of(&context.node)?;
    let member = find_member(&view(cluster).await?, name)?.node;
    let acknowledged =
        audit_heads::acknowledge(cluster, context.database(), &context.caller, member);
    acknowledged.await.map_err(|error| match error {
        NotAcknowledged::NoAlarm | NotAcknowledged::NoHead(_) => Error::Content(error.to_string()),
        NotAcknowledged::Submit(error) => error.into(),
        NotAcknowledged::Write(error) => error.into(),
        NotAcknowledged::Audit(error) => Error::Internal(error.to_string()),
    })
}

/// Removes all members of a site that does not come back.
pub(crate) async fn forget_site(node: &Node, site: &str) -> Result<(), Error> {
    let name = site.parse().map_err(|error| Error::Content(format!("site: {error}")))?;
    forget(cluster_of(node)?, Input::ForgetSite(name)).await?;
    tracing::warn!(site, "a site was removed from the cluster");
    Ok(())
}

async fn forget(cluster: &Cluster, input: Input) -> Result<(), Error> {
    cluster.engine.forget(input).await.ok_or_else(no_response)?.map_err(|error| match error {
        ForgetError::Itself => NotForgotten::Itself.into(),
        ForgetError::NotAMember => NotForgotten::NotMember.into(),
        ForgetError::OwnSite | ForgetError::UnknownSite | ForgetError::ReachableSite => {
            NotForgotten::Site(error).into()
        }
        // The member existed a moment before.
        ForgetError::Unknown => Error::Internal(error.to_string()),
    })
}

/// Makes the cluster write in the newest format that all members read.
pub(crate) async fn upgrade_format(node: &Node) -> Result<ClusterStatus, Error> {
    if node.phase().is_none() {
        return upgrade_standalone(node.database()).await;
    }
    match cluster_of(node)?.engine.upgrade_format().await.ok_or_else(no_response)? {
        Ok(_) => status_of(node).await,
        Err(UpgradeError::NotAMember) => Err(Error::NotMember),
        Err(refused) => Err(Error::NotUpgraded(refused)),
    }
}

async fn upgrade_standalone(database: &Database) -> Result<ClusterStatus, Error> {
    let (node, newest) = (database.identity().node, Format::NEWEST);
    if database.writer().format() < newest {
        // A member may run without its cluster for a while.
        let members = stored_members(database.store())?;
        if let Some(other) = members.joined().find(|member| member.node != node) {
            return Err(Error::NotUpgraded(UpgradeError::Unreachable(other.name.clone())));
        }
        let body = Body::Value(Value::plain(ContentType::JSON, newest.to_json().into()));
        let write =
            Write { record: Format::record()?, command: Command::put(body, new_version_id()) };
        database.write(vec![write]).await?.pop().transpose()?;
    }
    Ok(ClusterStatus {
        node: node.uuid(),
        name: database.name(),
        life: phase_name(Phase::Serving).to_owned(),
        now: database.now().0,
        format: newest.number(),
        newest_format: newest.number(),
        ..ClusterStatus::default()
    })
}

/// The change may have been made or not.
fn no_response() -> Error {
    Error::Internal("the node is stopping or its store failed; see its log".to_owned())
}

async fn view(cluster: &Cluster) -> Result<ReplicationStatus, Error> {
    cluster.engine.status().await.ok_or(Error::Stopping)
}

/// Finds a member by ID or, among joined ones, by name.
pub(super) fn find_member(view: &ReplicationStatus, name: &str) -> Result<Member, NotForgotten> {
    let id = Uuid::parse_str(name).ok().map(NodeId::new);
    if let Some(member) = id.and_then(|id| view.members.get(id)) {
        return Ok(member.clone());
    }
    let joined = view.members.joined().filter(|member| member.name == name);
    match joined.collect::<Vec<_>>().as_slice() {
        [] => Err(NotForgotten::Unknown(name.to_owned())),
        [one] => Ok((*one).clone()),
        several => {
            let describe = |member: &&Member| {
                let peer = view.peers.iter().find(|peer| peer.node == member.node);
                let is_away = peer.is_some_and(|peer| !peer.reachable);
                format!("{}{}", member.node, if is_away { " (unreachable)" } else { "" })
            };
            let ids: Vec<String> = several.iter().map(describe).collect();
            Err(NotForgotten::Ambiguous { name: name.to_owned(), ids: ids.join(", ") })
        }
    }
}
