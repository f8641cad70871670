//! `kvs backup verify` and `kvs backup restore`, which need no running node.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use clap::Args;
use kvs_cli::{CommandResult, Failure, format, output, terminal};
use kvs_client::ClusterFile;
use kvs_core::UnixMillis;
use kvs_core::causes::with_root_cause;
use kvs_runtime::backup::{self, Findings, Progress, RestoreError, RestoreOptions, Restored};
use kvs_system::time::{Clock as _, SystemClock};
use serde_json::json;

use super::file::{BackupFile, KeyOptions};
use super::report::Report;

/// Check that a backup can be restored.
///
/// No node has to be running. The command restores the backup into a temporary folder in TMPDIR. If there is no room
/// there and the backup is not encrypted, it uses a folder next to the backup.
#[derive(Debug, Args)]
#[command(after_help = "\
For s3://…, set AWS_ENDPOINT_URL, AWS_REGION, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.

Example:
  kvs backup verify backups/kvs-0123456789ab-20261123T030000000Z.tar.zst")]
pub(super) struct Verify {
    /// Backup file under any name, `s3://bucket/prefix/NAME.tar.zst`, or a name from `kvs backup list`
    #[arg(value_name = "FILE")]
    backup: String,

    #[command(flatten)]
    key: KeyOptions,

    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// Create a new node's data directory from a backup.
///
/// No node has to be running. The new node is the first member of its cluster, so start it before the others. They then
/// join with empty data directories, `seed_nodes` and the same cluster file, and copy the data.
///
/// Access that was ended after the backup stays ended, and erased values stay erased. The nodes record both in the files
/// `ended-*` beside their backups, so copy those along with a backup. Without the cluster file, all tokens, edge
/// invitations and enrolment files are invalid.
#[derive(Debug, Args)]
#[command(after_help = "\
For s3://…, set AWS_ENDPOINT_URL, AWS_REGION, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.

Example:
  kvs backup restore backups/kvs-0123456789ab-20261123T030000000Z.tar.zst --data-dir data")]
pub(super) struct Restore {
    /// Backup file under any name, `s3://bucket/prefix/NAME.tar.zst`, or a name from `kvs backup list`
    #[arg(value_name = "FILE")]
    backup: String,

    #[command(flatten)]
    key: KeyOptions,

    /// Data directory of the new node; it must be empty, not exist yet, or belong to a node that has lost its store
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,

    /// Cluster file of the backed-up cluster, or accounts.kvs of a standalone node [default: the one in DIR, or a new
    /// cluster]
    #[arg(long, value_name = "FILE")]
    cluster: Option<PathBuf>,

    /// Revoke all tokens before the node serves requests, for a backup that has no record of ended access beside it
    #[arg(long)]
    revoke_tokens: bool,

    /// Display name of the new node [default: host name]
    #[arg(long = "node-id", value_name = "NAME")]
    node_name: Option<String>,

    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl Verify {
    pub(super) fn run(self) -> CommandResult {
        let BackupFile { storage, name, called, scratch, .. } =
            &BackupFile::open(&self.backup, &self.key)?;
        let progress = Progress::default();
        let verify_in = |scratch: &Path| {
            let verify = || backup::verify(&**storage, name, scratch, &progress);
            terminal::show_progress(|| progress.get(), verify)
        };
        let mut verified = verify_in(&std::env::temp_dir());
        if verified.as_ref().is_err_and(lacks_room)
            && let Some(beside) = scratch
        {
            verified = verify_in(beside);
        }
        let manifest = match verified {
            Err(error) if lacks_room(&error) => {
                let reason = with_root_cause(&error);
                return Err(Failure::new(format!(
                    "{called} was not checked: {reason}; set TMPDIR to a folder with room for it"
                )));
            }
            verified => verified?,
        };
        if self.json {
            return output::json(&manifest);
        }
        let (records, created) = (manifest.records, format::utc(manifest.created));
        output::line(format_args!("{called} is valid: {records} records as of {created}"))
    }
}

const fn lacks_room(error: &RestoreError) -> bool {
    matches!(error, RestoreError::NoRoom { .. } | RestoreError::Io { .. })
}

impl Restore {
    pub(super) fn run(self) -> CommandResult {
        let cluster = self.cluster.as_deref().map(ClusterFile::load).transpose()?;
        let BackupFile { storage, name, .. } = &BackupFile::open(&self.backup, &self.key)?;
        let host_name = || rustix::system::uname().nodename().to_string_lossy().into_owned();
        let order = RestoreOptions {
            storage: &**storage,
            name,
            data_dir: &self.data_dir,
            cluster,
            node_name: &self.node_name.clone().unwrap_or_else(host_name),
            revoke_tokens: self.revoke_tokens,
            now: SystemClock.now(),
        };
        let progress = Progress::default();
        let restore = || backup::restore(&order, &progress);
        let restored = terminal::show_progress(|| progress.get(), restore)?;
        let findings = Findings::of(&self.data_dir, order.now)?;
        let is_standalone = restored.manifest.cluster.is_none();
        let report = Report {
            data_dir: &self.data_dir,
            is_new_cluster: restored.new_cluster || is_standalone && !findings.has_signing_keys,
            revokes_tokens: self.revoke_tokens,
            findings,
            replayed: &restored.replayed,
            created: UnixMillis(restored.manifest.created),
        };
        if self.json {
            return print_json(&restored, &report.lines());
        }
        self.print(&restored)?;
        output::line(report.text())
    }

    fn print(&self, restored: &Restored) -> CommandResult {
        let (records, created) =
            (restored.manifest.records, format::utc(restored.manifest.created));
        let (dir, node, cluster) = (self.data_dir.display(), restored.node, restored.cluster);
        output::line(format_args!("restored {records} records as of {created} to {dir}"))?;
        let kind = if restored.new_cluster { "new cluster" } else { "cluster" };
        output::line(format_args!("the node is {node}, the first member of {kind} {cluster}"))?;
        output::line(format_args!(
            "start it first; other nodes join with new data directories and {dir}/cluster.kvs"
        ))?;
        if self.data_dir.metadata()?.uid() == 0 {
            output::line(format_args!(
                "{dir} belongs to root: if the node runs as another user, first run `chown -R USER: {dir}`"
            ))?;
        }
        Ok(())
    }
}

fn print_json(restored: &Restored, notes: &[String]) -> CommandResult {
    output::json(&json!({
        "node": restored.node,
        "cluster": restored.cluster,
        "new_cluster": restored.new_cluster,
        "records": restored.records,
        "backup": restored.manifest,
        "notes": notes,
    }))
}
