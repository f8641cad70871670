//! The actions of `kvs cluster`, which `node/src/commands/cluster.rs` lists.

pub mod file;
pub mod joining;
pub mod remove;
pub mod status;
pub mod sync;

use std::time::Duration;

use clap::{Args, ValueEnum};
use kvs_client::{ClusterStatus, HealthMode, NodeMode};
use kvs_system::config::Environment;
use kvs_types::release::is_before;

use crate::remote::Remote;
use crate::{CommandResult, Failure, output, question, stranded};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Make a node read-only, or writable again.
///
/// The mode survives a restart. A read-only node still replicates the writes of other nodes. `normal` also ends a
/// drain, but it does not override `read_only: true` in the configuration. Without authentication, this command works
/// only on the node's own machine.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs cluster mode read_only
  kvs cluster mode normal")]
pub struct Mode {
    /// Whether the node accepts writes from clients (normal) or refuses them
    mode: ModeArgument,

    #[command(flatten)]
    remote: Remote,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
#[value(rename_all = "snake_case")]
enum ModeArgument {
    Normal,
    ReadOnly,
}

/// Upgrade the cluster's data format to the newest one that all members support.
///
/// Until you run this command, the cluster keeps its format, and every node can return to the previous release. If a
/// member is unreachable or supports no newer format, the command names that member and changes nothing. Without
/// authentication, it works only on the node's own machine.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  kvs cluster upgrade            after all nodes run the new release without problems")]
pub struct Upgrade {
    #[command(flatten)]
    remote: Remote,
}

impl Mode {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        let mode = match self.mode {
            ModeArgument::Normal => NodeMode::Normal,
            ModeArgument::ReadOnly => NodeMode::ReadOnly,
        };
        let health = self.remote.node_client(environment)?.set_mode(mode).await?;
        if self.remote.json {
            return output::json(&health);
        }
        output::line(match (HealthMode::from_name(&health.mode), mode) {
            (HealthMode::Syncing, _) => {
                "The mode takes effect when the node has synced with its cluster"
            }
            (_, NodeMode::ReadOnly) => "The node refuses writes",
            (HealthMode::ReadOnly, NodeMode::Normal) => {
                return Err(Failure::new(
                    "the node still refuses writes; `kvs cluster status` tells whether it is leaving",
                ));
            }
            (_, NodeMode::Normal) => "The node accepts writes",
        })
    }
}

/// Makes the node hand its data over and leave the cluster.
async fn leave(yes: bool, remote: &Remote, environment: &Environment) -> CommandResult {
    let client = remote.node_client(environment)?;
    let before = client.cluster().await?;
    let ClusterStatus { name, cluster, .. } = &before;
    let question = format!("{name} will leave cluster {cluster} permanently. Continue?");
    stranded::warn(&client, |member| member.id == before.node).await;
    question::confirm(&client, yes || before.departure.is_some(), &question).await?;
    let mut status = client.leave().await?;
    let mut last_progress = String::new();
    while !status.has_left() {
        if status.departure.is_none() {
            return Err(Failure::new(format!(
                "{name} stays a member: no other member remains to take over its data, or it has restarted"
            )));
        }
        let progress = leave_progress(&status);
        if progress != last_progress && !remote.json {
            output::notice(&progress);
            last_progress = progress;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        status = client.cluster().await?;
    }
    if remote.json {
        return output::json(&status);
    }
    output::line(format_args!(
        "{name} has left, and every reachable member has all of its data; stop it now"
    ))
}

fn leave_progress(status: &ClusterStatus) -> String {
    let peers = status.other_members().filter(|peer| peer.reachable);
    let names: Vec<String> = peers.map(|peer| status.called(peer.id)).collect();
    match names.as_slice() {
        [] => "waiting: no other member is reachable".to_owned(),
        names => format!(
            "replicating the last writes to {}; unless one of them stays, restart this node to cancel",
            names.join(", ")
        ),
    }
}

impl Upgrade {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        let client = self.remote.node_client(environment)?;
        let health = client.health().await?;
        let status = client.upgrade().await?;
        let (format, is_unchanged) = (status.format, health.format == Some(status.format));
        if is_unchanged && is_before(&health.version, env!("CARGO_PKG_VERSION")) {
            let (name, version) = (&status.name, &health.version);
            return Err(Failure::new(format!(
                "{name} still runs release {version}, which has no newer format than {format}; restart all \
                 nodes with this release first"
            )));
        }
        if self.remote.json {
            return output::json(&status);
        }
        if is_unchanged {
            return output::line(format_args!(
                "The cluster already has the newest format of this release: {format}"
            ));
        }
        if format < status.newest_format {
            let newest = status.newest_format;
            output::notice(format_args!("Format {newest} needs this release on every member."));
        }
        output::line(format_args!("The cluster now writes format {format}"))
    }
}
