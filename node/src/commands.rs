//! The program `kvs`. This file lists and runs its commands. Those that run a node or open its files are in the
//! modules below; all others are in `node/cli`.

pub mod allocator;
mod arguments;
mod audit;
mod backup;
mod cluster;
mod edge;
mod file_check;
mod help;
mod man;
mod offline;
mod planted_conflict;
mod run;

#[cfg(test)]
mod tests;

use std::ffi::OsString;
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use clap_complete::Shell;
use kvs_cli::{
    CommandResult, RunBlocking as _, accounts, background, bench, ca, config, conflicts, copy,
    delete, deploy, diff, edit, env, erase, export, failure, get, grep, history, import, instances,
    list, login, member, metadata, output, put, render, retention, rollback, schema, session, site,
    status, systemd, token, ui, usage, watch,
};
use kvs_system::config::Environment;

pub use self::arguments::with_run;

/// Kalzu KVS, a replicated key-value store.
#[derive(Debug, Parser)]
#[command(
    name = "kvs",
    version = help::version(kvs_system::profile::unless_release()),
    subcommand_required = true,
    after_help = "\
Without a command, `kvs` is `kvs run config.yaml`, and `kvs FILE.yaml` is `kvs run FILE.yaml`.

Try it:
  kvs start                              start a node in the background, with a default config.yaml
  kvs put home/room/socks '[\"red\"]'      write a value
  kvs get home/room/socks                read it
  kvs edit home/room/socks               change it in your editor
  kvs tree                               show all keys
  kvs ui                                 open the web console
  kvs stop                               stop the node

Commands find your own node on this machine, and need no token for it. For other nodes, use
`kvs login`, or --server and --token. Connection options can also precede the command.
Exit codes: 0 success, 1 failure or no such key, 2 wrong usage, 3 no node at the address, 64 invalid configuration.
`kvs COMMAND -h` summarises a command, and `kvs COMMAND --help` describes it in full."
)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Run(run::Run),
    Start(background::Start),
    Stop(background::Stop),
    Restart(background::Restart),
    Reload(background::Reload),
    Status(status::Status),
    #[command(visible_alias = "cat", alias = "read")]
    Get(get::Get),
    #[command(visible_alias = "set", aliases = ["write", "add"])]
    Put(put::Put),
    #[command(visible_alias = "rm", aliases = ["del", "remove", "unset"])]
    Delete(delete::Delete),
    Edit(edit::Edit),
    #[command(name = "cp", visible_alias = "copy")]
    Copy(copy::Copy),
    #[command(name = "mv", visible_alias = "move", alias = "rename")]
    Move(copy::Move),
    #[command(visible_alias = "list", aliases = ["dir", "keys"])]
    Ls(list::Ls),
    Tree(list::Tree),
    #[command(alias = "search")]
    Grep(grep::Grep),
    Du(usage::Du),
    #[command(aliases = ["follow", "tail"])]
    Watch(watch::Watch),
    Env(env::Env),
    Render(render::Render),
    #[command(visible_alias = "console")]
    Ui(ui::Ui),
    #[command(visible_alias = "log", aliases = ["versions", "revisions"])]
    History(history::History),
    Diff(diff::Diff),
    Conflicts(conflicts::Conflicts),
    #[command(alias = "undo", alias = "revert")]
    Restore(history::Restore),
    Rollback(rollback::Rollback),
    Retention(retention::Retentions),
    Erase(erase::Erase),
    Quota(usage::Quotas),
    Schema(schema::Schemas),
    #[command(visible_alias = "info", aliases = ["show", "metadata"])]
    Stat(metadata::Stat),
    Chmod(metadata::Chmod),
    Chown(metadata::Chown),
    Explain(metadata::Explain),
    Login(login::Login),
    Logout(login::Logout),
    Ca(ca::Ca),
    User(accounts::Users),
    Group(accounts::Groups),
    Token(token::Tokens),
    Plan(deploy::Plan),
    #[command(alias = "deploy")]
    Apply(deploy::Apply),
    #[command(alias = "deployments")]
    Deployment(deploy::Deployments),
    Instances(instances::Instances),
    Export(export::Export),
    Import(import::Import),
    Backup(backup::Backup),
    Audit(audit::Audit),
    Bench(bench::Bench),
    Cluster(cluster::Cluster),
    Member(member::Members),
    Site(site::Sites),
    Edge(edge::Edges),
    Clock(offline::Clock),
    // It is for demonstrations, and its name is one letter away from `conflicts`.
    #[command(hide = true)]
    Conflict(planted_conflict::Conflict),
    Config(config::Config),
    Systemd(systemd::Systemd),
    Completions(Completions),
    #[command(hide = true)]
    Man(man::Man),
}

/// Print a completion script for a shell.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Example, for this session of bash:
  source <(kvs completions bash)")]
struct Completions {
    /// Name of the shell
    shell: Shell,
}

/// Runs the program. The first argument is its own name.
pub fn main(arguments: impl IntoIterator<Item = OsString>) -> ExitCode {
    let environment = Environment::read();
    let cli = match arguments::parse(arguments.into_iter().collect(), environment.home.as_deref()) {
        Ok(cli) => cli,
        Err(error) => return print_usage(&error),
    };
    let result = cli.command.run(environment);
    session::save();
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(),
    }
}

/// To clap, `--help` and `--version` are errors too.
fn print_usage(error: &clap::Error) -> ExitCode {
    // If the output is closed, the exit code must do.
    let _ = error.print();
    if error.use_stderr() { failure::USAGE.into() } else { ExitCode::SUCCESS }
}

impl Command {
    fn run(self, environment: Environment) -> CommandResult {
        match self {
            Self::Run(run) => run.run(environment),
            Self::Start(start) => start.run(&environment),
            Self::Stop(stop) => stop.run(&environment),
            Self::Restart(restart) => restart.run(&environment),
            Self::Reload(reload) => reload.run(&environment),
            Self::Status(status) => status.run_blocking(&environment),
            Self::Get(get) => get.run_blocking(&environment),
            Self::Put(put) => put.run_blocking(&environment),
            Self::Delete(delete) => delete.run_blocking(&environment),
            Self::Edit(edit) => edit.run_blocking(&environment),
            Self::Copy(copy) => copy.run_blocking(&environment),
            Self::Move(moving) => moving.run_blocking(&environment),
            Self::Ls(ls) => ls.run_blocking(&environment),
            Self::Tree(tree) => tree.run_blocking(&environment),
            Self::Watch(watch) => watch.run_blocking(&environment),
            Self::Env(env) => env.run(&environment),
            Self::Render(render) => render.run_blocking(&environment),
            Self::Ui(ui) => ui.run_blocking(&environment),
            Self::Erase(erase) => erase.run_blocking(&environment),
            Self::History(history) => history.run_blocking(&environment),
            Self::Du(du) => du.run_blocking(&environment),
            Self::Quota(quotas) => quotas.run_blocking(&environment),
            Self::Grep(grep) => grep.run_blocking(&environment),
            Self::Diff(diff) => diff.run_blocking(&environment),
            Self::Conflicts(conflicts) => conflicts.run_blocking(&environment),
            Self::Restore(restore) => restore.run_blocking(&environment),
            Self::Rollback(rollback) => rollback.run_blocking(&environment),
            Self::Retention(retention) => retention.run_blocking(&environment),
            Self::Schema(schema) => schema.run_blocking(&environment),
            Self::Stat(stat) => stat.run_blocking(&environment),
            Self::Chmod(chmod) => chmod.run_blocking(&environment),
            Self::Chown(chown) => chown.run_blocking(&environment),
            Self::Explain(explain) => explain.run_blocking(&environment),
            Self::Login(login) => login.run_blocking(&environment),
            Self::Logout(logout) => logout.run_blocking(&environment),
            Self::Ca(ca) => ca.run_blocking(&environment),
            Self::User(user) => user.run_blocking(&environment),
            Self::Group(group) => group.run_blocking(&environment),
            Self::Token(token) => token.run_blocking(&environment),
            Self::Plan(plan) => plan.run_blocking(&environment),
            Self::Apply(apply) => apply.run_blocking(&environment),
            Self::Deployment(deployment) => deployment.run_blocking(&environment),
            Self::Instances(instances) => instances.run_blocking(&environment),
            Self::Export(export) => export.run_blocking(&environment),
            Self::Import(import) => import.run_blocking(&environment),
            Self::Backup(backup) => backup.run(&environment),
            Self::Audit(audit) => audit.run(&environment),
            Self::Bench(bench) => bench.run(&environment),
            Self::Cluster(cluster) => cluster.run(environment),
            Self::Member(member) => member.run_blocking(&environment),
            Self::Site(site) => site.run_blocking(&environment),
            Self::Edge(edge) => edge.run(environment),
            Self::Clock(clock) => clock.run(environment),
            Self::Conflict(conflict) => conflict.run(),
            Self::Config(config) => config.run(environment, file_check::problems),
            Self::Systemd(systemd) => systemd.run(&environment),
            Self::Completions(completions) => completions.run(),
            Self::Man(man) => man.run(),
        }
    }
}

impl Completions {
    fn run(self) -> CommandResult {
        let mut script = Vec::new();
        clap_complete::generate(self.shell, &mut arguments::program(), "kvs", &mut script);
        output::bytes(&script)
    }
}
