//! Runs the commands that wait for the network, on the thread of their caller.

use std::pin::Pin;

use kvs_system::config::Environment;

use crate::CommandResult;

/// Runs a command to its end.
pub fn block_on(command: impl Future<Output = CommandResult>) -> CommandResult {
    block_on_boxed(Box::pin(command))
}

/// It is not generic, so Tokio's code is compiled once for all commands.
fn block_on_boxed(command: Pin<Box<dyn Future<Output = CommandResult> + '_>>) -> CommandResult {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let result = runtime.block_on(command);
    // The lookup of the name of a node that was not used may still run.
    runtime.shutdown_background();
    result
}

/// The same as `block_on(command.run(environment))`, but compiled in this crate. An `async fn` is compiled in the crate that
/// polls it, and the program's crate is built again after every change to the node.
pub trait RunBlocking {
    fn run_blocking(self, environment: &Environment) -> CommandResult;
}

macro_rules! run_blocking {
    ($($module:ident::$command:ident),* $(,)?) => {$(
        impl RunBlocking for crate::$module::$command {
            fn run_blocking(self, environment: &Environment) -> CommandResult {
                block_on(self.run(environment))
            }
        }
    )*};
}

run_blocking! {
    accounts::Groups, accounts::Users, ca::Ca, conflicts::Conflicts, copy::Copy, copy::Move, delete::Delete,
    deploy::Apply, deploy::Deployments, deploy::Plan, diff::Diff, edit::Edit, erase::Erase,
    export::Export, get::Get, grep::Grep, history::History, history::Restore, import::Import,
    instances::Instances, list::Ls,
    list::Tree, login::Login, login::Logout, member::Members, metadata::Chmod, metadata::Chown, metadata::Explain,
    metadata::Stat, put::Put, render::Render, retention::Retentions, rollback::Rollback,
    schema::Schemas, site::Sites, status::Status, token::Tokens, ui::Ui, usage::Du, usage::Quotas,
    watch::Watch,
}
