//! `kvs edge`.

mod image;
mod invite;
mod join;
mod status;

use clap::{Args, Subcommand};
use kvs_cli::{CommandResult, block_on};
use kvs_system::config::Environment;

/// Mirror prefixes between a hub and its edges.
///
/// An edge is a store of its own that holds a part of the data of another one, its hub. It only dials out, and works offline.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs edge invite shop-17 --pull catalog --push shops/17 > shop-17.edge    at the hub
  kvs edge join shop-17.edge                                               at the edge
  kvs edge status                                                          at the edge
  kvs edge list                                                            at the hub")]
pub(super) struct Edges {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    Invite(invite::Invite),
    Join(join::Join),
    Status(status::Status),
    #[command(visible_alias = "ls")]
    List(status::List),
    Leave(join::Leave),
}

impl Edges {
    pub(super) fn run(self, environment: Environment) -> CommandResult {
        match self.action {
            Action::Invite(invite) => block_on(invite.run(&environment)),
            Action::Join(join) => block_on(join.run(environment)),
            Action::Status(status) => block_on(status.run(&environment)),
            Action::List(list) => block_on(list.run(&environment)),
            Action::Leave(leave) => block_on(leave.run(environment)),
        }
    }
}
