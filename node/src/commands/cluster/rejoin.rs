//! `kvs cluster rejoin`.

use std::path::PathBuf;

use clap::Args;
use kvs_cli::cluster::joining::{print_joined, until_joined};
use kvs_cli::cluster::status::founded_apart;
use kvs_cli::remote::Remote;
use kvs_cli::{CommandResult, Failure, block_on, output, question};
use kvs_client::{Client, ClusterStatus, PeerStatus};
use kvs_runtime::cluster::refusal_of_site;
use kvs_system::config::{Environment, existing};
use kvs_system::time::monotonic;
use uuid::Uuid;

use super::{POLL_INTERVAL, RESTART_TIMEOUT, kept};
use crate::commands::offline::reset_identity;

/// Replace the store of a node or a whole site with a fresh copy of the cluster's data.
///
/// Each node keeps its old store as a backup, and joins under a new ID. It repeats the old store's revocations before
/// it accepts tokens. The command then shows what `kvs cluster merge` would add.
///
/// On a node of a site whose link is refused, all reachable nodes of that site rejoin. On a node that has left, or that
/// reaches a separately founded store, only that node rejoins.
///
/// With CONFIG, the command prepares a stopped node, which rejoins when it starts. Use this for a copy of another
/// node's disk. Add --discard if the copy was used in a recovery drill, since the drill's revocations would otherwise
/// reach the cluster.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs cluster rejoin
  kvs cluster rejoin --local node3
  kvs stop node2 && kvs cluster rejoin node2 && kvs start node2")]
pub(super) struct Rejoin {
    /// Configuration file of a stopped node, with or without .yaml
    #[arg(value_name = "CONFIG", conflicts_with_all = ["server", "local", "store"])]
    config: Option<PathBuf>,

    /// Do not keep the stopped node's store, for example because the disk has no room for a backup
    #[arg(long, requires = "config")]
    discard: bool,

    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,

    #[command(flatten)]
    remote: Remote,
}

impl Rejoin {
    pub(super) fn run(self, environment: Environment) -> CommandResult {
        if let Some(named) = self.config.as_deref().filter(|named| existing(named).is_none()) {
            return Err(Failure::usage(format!(
                "there is no configuration {}; run this command on the machine of the node that is to rejoin, \
                 and name its file only if it is stopped",
                named.display()
            )));
        }
        if let Some(config) = &self.config {
            return reset_identity(config, self.discard, self.yes, environment);
        }
        let mut has_kept = false;
        block_on(async {
            let status = self.rejoin(&self.remote.node_client(&environment)?).await?;
            has_kept = !status.kept_stores.is_empty();
            if self.remote.json { output::json(&status) } else { print_joined(&status) }
        })?;
        if has_kept && !self.remote.json {
            kept::preview(&self.remote, &environment);
        }
        Ok(())
    }

    async fn rejoin(&self, client: &Client) -> Result<ClusterStatus, Failure> {
        let before = client.cluster().await?;
        if let Some(others) = founded_apart(&before) {
            let name = &before.name;
            let question = format!(
                "{name} will keep its store as a backup, and serve the store of {others} instead. Continue?"
            );
            question::confirm(client, self.yes, &question).await?;
        } else if before.departure.is_none() && refusal_of_site(&before).is_some() {
            return self.rejoin_site(client, &before).await;
        }
        client.rejoin().await?;
        until_joined(client, |status| status.node != before.node).await
    }

    async fn rejoin_site(
        &self,
        client: &Client,
        before: &ClusterStatus,
    ) -> Result<ClusterStatus, Failure> {
        let (reachable, away): (Vec<_>, Vec<_>) =
            local_members(before).partition(|peer| peer.reachable);
        let mut names: Vec<String> =
            reachable.iter().filter_map(|peer| peer.name.clone()).collect();
        names.push(before.name.clone());
        let question = format!(
            "The nodes of site {} ({}) will keep their stores as backups, and serve nothing until they have \
             copied the data of another site. Their present ids are then removed from the cluster, so these \
             nodes must not be copies of a site that still exists. Continue?",
            before.site.as_deref().unwrap_or_default(),
            names.join(", ")
        );
        question::confirm(client, self.yes, &question).await?;
        client.rejoin_site().await?;
        until_joined(client, |status| status.node != before.node).await?;
        let former: Vec<Uuid> =
            local_members(before).map(|peer| peer.id).chain([before.node]).collect();
        let status = until_replaced(client, &former, &names).await?;
        for peer in away {
            output::notice(format_args!(
                "{} was unreachable, and still has its old store; if it comes back, run `kvs cluster merge` there too",
                before.called(peer.id)
            ));
        }
        Ok(status)
    }
}

fn local_members(status: &ClusterStatus) -> impl Iterator<Item = &PeerStatus> {
    status.other_members().filter(|peer| !peer.remote)
}

/// Removes the former ids of a site, unless another site has done so, and waits until its nodes are members again.
async fn until_replaced(
    client: &Client,
    former: &[Uuid],
    names: &[String],
) -> Result<ClusterStatus, Failure> {
    let deadline = monotonic() + RESTART_TIMEOUT;
    loop {
        let status = client.cluster().await?;
        let (old, new): (Vec<_>, Vec<_>) =
            local_members(&status).partition(|peer| former.contains(&peer.id));
        let is_back = |name: &&String| {
            **name == status.name || new.iter().any(|peer| peer.name.as_ref() == Some(name))
        };
        let obstacle = match (old.first(), names.iter().find(|name| !is_back(name))) {
            (None, None) => return Ok(status),
            // This is refused until the node has noticed that nothing answers under that id.
            (Some(peer), _) => match client.forget(&peer.id.to_string()).await {
                Ok(_) => continue,
                Err(error) => format!("the former id {} is still a member: {error}", peer.id),
            },
            (None, Some(name)) => format!("{name} has not joined yet; see its log"),
        };
        if monotonic() > deadline {
            return Err(Failure::new(format!("{} has joined, but {obstacle}", status.name)));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
