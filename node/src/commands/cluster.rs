//! `kvs cluster`. The actions that need the files of a node are below; the others are in `node/cli`.

mod invite;
mod join;
mod kept;
mod merge;
mod new_site;
pub(super) mod originals;
pub(super) mod own_node;
mod plain_file;
mod rejoin;

use std::time::Duration;

use clap::{Args, Subcommand};
use kvs_cli::cluster::{Mode, Upgrade, file, remove, status, sync};
use kvs_cli::{CommandResult, Failure, block_on};
use kvs_system::config::Environment;

pub(super) const RESTART_TIMEOUT: Duration = Duration::from_mins(2);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Create a cluster, and administer its nodes.
///
/// The cluster file contains the secret that the nodes of a cluster share. Anyone with this file can join the cluster,
/// and read and write all data.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs cluster invite > db.invite         let other machines join this node
  kvs cluster join db.invite             on each of them
  kvs cluster invite --site iad          let the machines of another site join
  kvs cluster status                     show all nodes and their replication lag
  kvs cluster sync                       compare a node with all others now
  kvs cluster rotate cluster.kvs add     begin to rotate the secret")]
pub(super) struct Cluster {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    New(file::New),
    Invite(invite::Invite),
    Join(join::Join),
    Remove(remove::Remove),
    Rejoin(rejoin::Rejoin),
    Merge(merge::Merge),
    Kept(kept::Kept),
    Status(status::Status),
    Sync(sync::Sync),
    Mode(Mode),
    Rotate(file::Rotate),
    Upgrade(Upgrade),
}

impl Cluster {
    pub(super) fn run(self, environment: Environment) -> CommandResult {
        match self.action {
            Action::New(new) => new.run(),
            Action::Invite(invite) => block_on(invite.run(environment)),
            Action::Join(join) => block_on(join.run(environment)),
            Action::Status(status) => block_on(status.run(&environment)),
            Action::Sync(sync) => block_on(sync.run(&environment)),
            Action::Mode(mode) => block_on(mode.run(&environment)),
            Action::Remove(remove) => block_on(remove.run(&environment)),
            Action::Rejoin(rejoin) => rejoin.run(environment),
            Action::Merge(merge) => merge.run(&environment),
            Action::Kept(kept) => kept.run(&environment),
            Action::Upgrade(upgrade) => block_on(upgrade.run(&environment)),
            Action::Rotate(rotate) => rotate.run(),
        }
    }
}

/// Polls a node that restarts with a changed configuration.
pub(super) async fn until_restarted(has_restarted: impl AsyncFn() -> bool) -> CommandResult {
    let waiting = async {
        while !has_restarted().await {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    tokio::time::timeout(RESTART_TIMEOUT, waiting).await.map_err(|_elapsed| {
        Failure::new(
            "the node has not restarted with its new settings; see its log, and check that no variable \
             or option overrides them",
        )
    })
}
