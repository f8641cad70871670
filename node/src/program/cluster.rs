//! `kvs cluster`. Only `join` opens a store; the other actions are in `node/cli`.

mod join;

use clap::{Args, Subcommand};
use kvs_cli::cluster::{Leave, Mode, Upgrade, file, status, sync};
use kvs_cli::{CommandResult, block_on};
use kvs_system::config::Environment;

/// Create a cluster, and administer its nodes.
///
/// The cluster file is the secret that the nodes of a cluster share. Anyone who has it can join the cluster, and read and
/// write all data.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs cluster new --out cluster.kvs      create the file of a new cluster
  kvs cluster join cluster.kvs node1     add the stopped, empty node of node1.yaml
  kvs cluster status                     show all nodes and their replication lag
  kvs cluster sync                       compare a node with all others now
  kvs cluster rotate cluster.kvs add     begin to replace the secret")]
pub(super) struct Cluster {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    New(file::New),
    Join(join::Join),
    Status(status::Status),
    Sync(sync::Sync),
    Mode(Mode),
    Leave(Leave),
    Rotate(file::Rotate),
    Upgrade(Upgrade),
}

impl Cluster {
    pub(super) fn run(self, environment: Environment) -> CommandResult {
        match self.action {
            Action::New(new) => new.run(),
            Action::Join(join) => join.run(environment),
            Action::Status(status) => block_on(status.run(&environment)),
            Action::Sync(sync) => block_on(sync.run(&environment)),
            Action::Mode(mode) => block_on(mode.run(&environment)),
            Action::Leave(leave) => block_on(leave.run(&environment)),
            Action::Upgrade(upgrade) => block_on(upgrade.run(&environment)),
            Action::Rotate(rotate) => rotate.run(),
        }
    }
}
