//! `kvs member`.

use clap::{Args, Subcommand};
use kvs_client::{Client, Liveness, Member, PeerStatus};
use kvs_system::config::Environment;

use crate::id_prefix::IdPrefix;
use crate::remote::Remote;
use crate::site::UNKNOWN_NODES;
use crate::{CommandResult, Failure, format, output, question, stranded};

/// List the members of a cluster.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  kvs member list")]
pub struct Members {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    List(List),
}

/// List all current and former members, with their IDs and addresses
#[derive(Debug, Args)]
struct List {
    #[command(flatten)]
    remote: Remote,
}

impl Members {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        match self.action {
            Action::List(list) => list.run(environment).await,
        }
    }
}

impl List {
    async fn run(self, environment: &Environment) -> CommandResult {
        let members = all_members(&self.remote.member_client(environment).await?).await?;
        let heading = ["NAME", "STATE", "ADDRESS", "FIRST STARTED", "VERSION", "ID"];
        output::list(&members, self.remote.json, heading, |member| {
            let Member { id, name, state, address, joined, version, .. } = member.clone();
            let joined = if joined == 0 { String::new() } else { format::time(joined) };
            [name, state, address, joined, version, format::id(id)]
        })
    }
}

/// Removes a lost member, given its name, its id, or the start of its id.
pub(crate) async fn forget(
    node: String,
    yes: bool,
    remote: &Remote,
    environment: &Environment,
) -> CommandResult {
    let client = remote.member_client(environment).await?;
    let mut nodes = lost_namesakes(&client, &node).await;
    if nodes.is_empty() {
        nodes.push(complete_id(&client, node).await?);
    }
    let question = format!(
        "Writes that only {} has will be lost to the cluster, {UNKNOWN_NODES}. Continue?",
        nodes.join(" or ")
    );
    let is_lost = |member: &Member| {
        member.state != Liveness::Alive.name()
            && (nodes.contains(&member.name) || nodes.contains(&member.id.to_string()))
    };
    stranded::warn(&client, is_lost).await;
    question::confirm(&client, yes, &question).await?;
    let mut status = None;
    for node in &nodes {
        status = Some(client.forget(node).await?);
        if !remote.json {
            output::line(format_args!("{node} is no longer a member"))?;
        }
    }
    if remote.json { output::json(&status) } else { Ok(()) }
}

/// The nodes of this site, and what the caller may know of the members at other sites: their names, ids and states.
async fn all_members(client: &Client) -> Result<Vec<Member>, Failure> {
    let mut members = client.members().await?.members;
    let peers = client.cluster().await.map_or_default(|status| status.peers);
    let remote = peers.into_iter().filter(|peer| peer.remote && peer.is_joined());
    members.extend(remote.map(|peer| Member {
        id: peer.id,
        name: peer.name.unwrap_or_default(),
        state: if peer.reachable { Liveness::Alive } else { Liveness::Down }.name().to_owned(),
        address: String::new(),
        joined: 0,
        last_seen: 0,
        zone: None,
        version: String::new(),
        versions_behind: None,
    }));
    Ok(members)
}

/// The ids of the unreachable members among several of one name. A machine gets a new id whenever it loses its data.
async fn lost_namesakes(client: &Client, name: &str) -> Vec<String> {
    // A caller who may not read the cluster can still remove a member by its id.
    let Ok(status) = client.cluster().await else { return Vec::new() };
    let named = || status.other_members().filter(|peer| peer.name.as_deref() == Some(name));
    let is_shared = status.name == name || named().count() > 1;
    // Pods of different sites often have the same names.
    let is_lost_here = |peer: &&PeerStatus| is_shared && !peer.reachable && !peer.remote;
    named().filter(is_lost_here).map(|peer| peer.id.to_string()).collect()
}

/// Completes the first characters of an id. The node itself looks up names.
async fn complete_id(client: &Client, node: String) -> Result<String, Failure> {
    let Ok(prefix) = node.parse::<IdPrefix>() else { return Ok(node) };
    let members = all_members(client).await?;
    if prefix.uuid().is_some() || members.iter().any(|member| member.name == node) {
        return Ok(node);
    }
    let id = prefix.find(members.iter().map(|member| member.id)).map_err(Failure::new)?;
    Ok(id.to_string())
}
