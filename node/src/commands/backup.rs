//! `kvs backup`.

mod download;
mod file;
mod offline;
mod report;

use std::time::Duration;

use clap::{Args, Subcommand};
use kvs_cli::output::{self, Table};
use kvs_cli::remote::{Remote, node_name};
use kvs_cli::{CommandResult, Failure, block_on, format, terminal};
use kvs_client::{Backup as BackupView, BackupStatus, Client};
use kvs_system::config::Environment;

pub(super) use self::file::{BackupFile, KeyOptions};
use self::offline::{Restore, Verify};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Create, verify and restore backups of a node.
///
/// A node creates a backup in its `backup_target` on each day on which its store has changed, unless it is an edge or has
/// another `backup_schedule`. It keeps its newest seven, and those within `backup_retention`. On the store's own
/// disk, it keeps only the daily ones that fit into a quarter of it. A backup
/// contains all of the node's data, including history. It does not contain the cluster file, without which the restored
/// tokens are invalid. If `backup_recipients` is set, backups are encrypted.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs backup create                                  create a backup now
  kvs backup list                                    list the backups of the node
  kvs backup verify backups/NAME.tar.zst             check that it can be restored
  kvs backup restore backups/NAME.tar.zst --data-dir data2
  kvs backup restore backups/NAME.tar.zst.age --key-file backup.key --data-dir data2
  kvs backup restore s3://bucket/prefix/NAME.tar.zst --data-dir data2 --cluster cluster.kvs")]
pub(super) struct Backup {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Create a backup on the node, and wait until it is finished
    #[command(after_help = "\
Example:
  kvs backup create")]
    Create(OnNode),
    /// List the backups in the node's backup target
    List(OnNode),
    Download(download::Download),
    /// Delete a backup
    Delete(Delete),
    /// Show the backup schedule, the progress and the latest results
    Status(OnNode),
    Verify(Verify),
    Restore(Restore),
}

#[derive(Debug, Args)]
struct OnNode {
    #[command(flatten)]
    remote: Remote,
}

#[derive(Debug, Args)]
struct Delete {
    /// Name of the backup
    name: String,

    #[command(flatten)]
    remote: Remote,
}

impl Backup {
    pub(super) fn run(self, environment: &Environment) -> CommandResult {
        match self.action {
            Action::Create(OnNode { remote }) => block_on(create(&remote, environment)),
            Action::List(OnNode { remote }) => block_on(list(&remote, environment)),
            Action::Download(download) => block_on(download.run(environment)),
            Action::Delete(delete) => block_on(delete.run(environment)),
            Action::Status(OnNode { remote }) => block_on(print_status(&remote, environment)),
            Action::Verify(verify) => verify.run(),
            Action::Restore(restore) => restore.run(),
        }
    }
}

/// Names the node if it is one of several.
fn client_of_one_node(remote: &Remote, environment: &Environment) -> Result<Client, Failure> {
    let client = remote.node_client(environment)?;
    if remote.urls(environment)?.len() > 1 {
        output::notice(format_args!(
            "this concerns only {}; other nodes can have other backups and schedules",
            node_name(&client)
        ));
    }
    Ok(client)
}

async fn create(remote: &Remote, environment: &Environment) -> CommandResult {
    let client = client_of_one_node(remote, environment)?;
    let name = client.create_backup().await?.name;
    let status = wait_for(&client, &name).await?;
    let Some(backup) = status.last_success.filter(|backup| backup.name == name) else {
        let failure = status.last_failure.filter(|failure| failure.name == name);
        let reason = failure.map_or("the node reports no reason".into(), |failure| failure.reason);
        return Err(Failure::new(format!("backup {name} failed: {reason}")));
    };
    if remote.json {
        return output::json(&backup);
    }
    let (target, records, size) = (status.target, backup.records.unwrap_or(0), backup.size);
    output::line(format_args!(
        "{name}: {records} records, {size} bytes{}, in {target}",
        mark(backup.encrypted)
    ))
}

const fn mark(is_encrypted: bool) -> &'static str {
    if is_encrypted { " (encrypted)" } else { "" }
}

/// Shows the progress until the backup is complete or has failed.
async fn wait_for(client: &Client, name: &str) -> Result<BackupStatus, Failure> {
    let progress = terminal::byte_progress();
    loop {
        let status = client.backup_status().await?;
        let Some(running) = status.running.as_ref().filter(|running| running.name == name) else {
            progress.finish_and_clear();
            return Ok(status);
        };
        progress.set_length(running.total);
        progress.set_position(running.done);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn list(remote: &Remote, environment: &Environment) -> CommandResult {
    let listed = client_of_one_node(remote, environment)?.backups().await?;
    if remote.json {
        return listed.backups.iter().try_for_each(output::json);
    }
    if listed.backups.is_empty() {
        return output::line(format_args!("there is no backup in {}", listed.target));
    }
    let mut table = Table::new(["NAME", "CREATED", "RECORDS", "BYTES", "STATE"]);
    for BackupView { name, created, records, size, damaged, encrypted, .. } in listed.backups {
        let state = if records.is_some() { "ok" } else { "no manifest" };
        table.row([
            name,
            created.map_or_else(String::new, format::utc),
            records.map_or_else(String::new, |records| records.to_string()),
            size.to_string(),
            damaged.unwrap_or_else(|| state.to_owned()) + mark(encrypted),
        ]);
    }
    table.print()
}

impl Delete {
    async fn run(self, environment: &Environment) -> CommandResult {
        self.remote.node_client(environment)?.delete_backup(&self.name).await?;
        if self.remote.json {
            return output::json(&serde_json::json!({ "deleted": self.name }));
        }
        output::line(format_args!("deleted {}", self.name))
    }
}

async fn print_status(remote: &Remote, environment: &Environment) -> CommandResult {
    let status = client_of_one_node(remote, environment)?.backup_status().await?;
    if remote.json {
        return output::json(&status);
    }
    let none = || "none".to_owned();
    output::line(format_args!("target    {}", status.target))?;
    let schedule = match status.schedule.as_deref() {
        Some("daily") => "daily, if the store has changed",
        schedule => schedule.unwrap_or("on demand only"),
    };
    output::line(format_args!("schedule  {schedule}"))?;
    output::line(format_args!("next      {}", status.next.map_or_else(none, format::utc)))?;
    if let Some(running) = status.running {
        let (name, done, total) = (running.name, running.done, running.total);
        output::line(format_args!("running   {name}, {done} of {total} bytes"))?;
    }
    let last = status
        .last_success
        .map(|last| format!("{}, {} bytes{}", last.name, last.size, mark(last.encrypted)));
    output::line(format_args!("last      {}", last.unwrap_or_else(none)))?;
    match status.last_failure {
        Some(failure) => {
            let at = format::utc(failure.at);
            output::line(format_args!("failed    {at}, {}: {}", failure.name, failure.reason))
        }
        None => Ok(()),
    }
}
