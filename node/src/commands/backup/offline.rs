//! `kvs backup verify` and `kvs backup restore`, which need no running node.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use kvs_cli::remote::Remote;
use kvs_cli::{CommandResult, Failure, format, output, terminal};
use kvs_client::ClusterFile;
use kvs_config::{BackupTarget, Settings};
use kvs_core::causes::with_root_cause;
use kvs_runtime::backup::storage::{self, BackupStorage, BackupStorageError};
use kvs_runtime::backup::{
    self, BackupName, LooseArchive, LooseError, Progress, RestoreError, RestoreOptions, Restored,
};
use kvs_system::config::Environment;
use kvs_system::time::{Clock as _, SystemClock};
use serde_json::json;
use tokio::runtime::{Builder, Runtime};

/// Check that a backup can be restored. This needs no running node.
///
/// The command restores it into a temporary folder: in TMPDIR or, if that has no room, beside the backup.
#[derive(Debug, Args)]
#[command(after_help = "\
For s3://…, set AWS_ENDPOINT_URL, AWS_REGION, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.

Example:
  kvs backup verify backups/kvs-0123456789ab-20261123T030000000Z.tar.zst")]
pub(super) struct Verify {
    /// Backup: NAME.tar.zst or a copy of it under any name, `s3://bucket/prefix/NAME.tar.zst`, or a name that `kvs
    /// backup list` prints
    #[arg(value_name = "FILE")]
    backup: String,

    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// Create the data directory of a new node from a backup. This needs no running node.
///
/// The new node is the first member of its cluster: start it before the others. These join with empty data directories,
/// through `seed_nodes` and with the same cluster file, and copy the data.
#[derive(Debug, Args)]
#[command(after_help = "\
For s3://…, set AWS_ENDPOINT_URL, AWS_REGION, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.

Example:
  kvs backup restore backups/kvs-0123456789ab-20261123T030000000Z.tar.zst --data-dir data")]
pub(super) struct Restore {
    /// Backup: NAME.tar.zst or a copy of it under any name, `s3://bucket/prefix/NAME.tar.zst`, or a name that `kvs
    /// backup list` prints
    #[arg(value_name = "FILE")]
    backup: String,

    /// Data directory of the new node, which must be empty, not exist, or be that of a node without its store
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,

    /// Cluster file of the cluster that was backed up [default: create a new cluster]
    #[arg(long, value_name = "FILE")]
    cluster: Option<PathBuf>,

    /// Revoke all tokens before the node serves, since those that were revoked after the backup would be valid again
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
        let BackupFile { storage, name, folder, .. } = &BackupFile::open(&self.backup)?;
        let progress = Progress::default();
        let verify_in = |scratch: &Path| {
            let verify = || backup::verify(&**storage, name, scratch, &progress);
            terminal::show_progress(|| progress.get(), verify)
        };
        let mut verified = verify_in(&std::env::temp_dir());
        // A container may have no other folder that can be written.
        let beside = Path::new(folder);
        if verified.as_ref().is_err_and(lacks_room) && beside.is_dir() {
            verified = verify_in(beside);
        }
        let manifest = match verified {
            Err(error) if lacks_room(&error) => {
                let reason = with_root_cause(&error);
                return Err(Failure::new(format!(
                    "{name} was not checked: {reason}; set TMPDIR to a folder with room for it"
                )));
            }
            verified => verified?,
        };
        if self.json {
            return output::json(&manifest);
        }
        let (records, created) = (manifest.records, format::utc(manifest.created));
        output::line(format_args!("{} is valid: {records} records as of {created}", manifest.name))
    }
}

const fn lacks_room(error: &RestoreError) -> bool {
    matches!(error, RestoreError::NoRoom { .. } | RestoreError::Io { .. })
}

impl Restore {
    pub(super) fn run(self) -> CommandResult {
        let cluster = self.cluster.as_deref().map(ClusterFile::load).transpose()?;
        let BackupFile { storage, name, .. } = &BackupFile::open(&self.backup)?;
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
        if self.json { print_json(&restored) } else { self.print(&restored) }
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
        if restored.new_cluster {
            return Ok(());
        }
        if self.revoke_tokens {
            return output::line(format_args!(
                "the node revokes all tokens at its first start with `auth_enabled`, and writes a new one to {dir}/root-token; users and edges that \
                 were disabled or deleted since the backup are back, and those with a certificate, an external identity or \
                 an invitation can log in: disable or delete them again"
            ));
        }
        output::line(
            "tokens that were revoked and users that were disabled or deleted since the backup are valid again: \
             disable or delete them again, and run `kvs token rotate-key --revoke-old` once the node is ready, or \
             repeat this command with --revoke-tokens before you start it; \
             all clients then need new tokens, and so do edges that were invited after the backup; other edges \
             log in again by themselves, but if \
             `kvs edge list --release 0.2` shows any, which cannot, revoke single tokens instead",
        )
    }
}

fn print_json(restored: &Restored) -> CommandResult {
    output::json(&json!({
        "node": restored.node,
        "cluster": restored.cluster,
        "new_cluster": restored.new_cluster,
        "records": restored.records,
        "backup": restored.manifest,
    }))
}

/// A backup on disk or in S3.
pub(in crate::commands) struct BackupFile {
    pub(in crate::commands) storage: Arc<dyn BackupStorage>,
    pub(in crate::commands) name: BackupName,
    /// The folder or the S3 address that has it.
    pub(in crate::commands) folder: String,
    /// Runs the requests to S3 while this thread waits.
    _runtime: Runtime,
}

impl BackupFile {
    pub(in crate::commands) fn open(path: &str) -> Result<Self, Failure> {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let (folder, file) = split(path);
        let name = BackupName::of_archive(file)
            .or_else(|| BackupName::of_manifest(file))
            .or_else(|| BackupName::parse(file));
        let is_listed_name = name
            .as_ref()
            .is_some_and(|name| path == name.as_str() && !Path::new(&name.manifest()).exists());
        let of_node = is_listed_name.then(|| target_of_local_node(&runtime)).flatten();
        let folder = of_node.unwrap_or_else(|| folder.to_owned());
        let target: BackupTarget =
            folder.parse().map_err(|error| Failure::new(format!("{folder}: {error}")))?;
        let storage = storage::at(&target, &Settings::default(), runtime.handle().clone())?;
        let is_absent =
            |file: &str| matches!(storage.open(file), Err(BackupStorageError::Absent { .. }));
        if let Some(name) = name.clone().filter(|name| !is_absent(&name.manifest())) {
            return Ok(Self { storage, name, folder, _runtime: runtime });
        }
        let file = name.filter(|_| is_absent(file)).map_or(file.to_owned(), |name| name.archive());
        let loose = inspect(&storage, &file, Path::new(&folder))?;
        output::notice(format_args!(
            "{file} has no manifest beside it, so it is checked by its own checksums, and its time may be that of its last write"
        ));
        Ok(Self { name: loose.name.clone(), storage: Arc::new(loose), folder, _runtime: runtime })
    }
}

fn inspect(
    storage: &Arc<dyn BackupStorage>,
    file: &str,
    beside: &Path,
) -> Result<LooseArchive, Failure> {
    let mut found = LooseArchive::inspect(storage.clone(), file, &std::env::temp_dir());
    if found.as_ref().is_err_and(LooseError::lacks_room) && beside.is_dir() {
        found = LooseArchive::inspect(storage.clone(), file, beside);
    }
    found.map_err(|error| {
        let reason = with_root_cause(&error);
        Failure::new(if error.lacks_room() {
            format!("{file} was not checked: {reason}; set TMPDIR to a folder with room for it")
        } else {
            format!("{file} is not a backup that can be read: {reason}; give NAME.tar.zst, or a complete copy of it")
        })
    })
}

fn target_of_local_node(runtime: &Runtime) -> Option<String> {
    let client = Remote::default().node_client(&Environment::read()).ok()?;
    Some(runtime.block_on(client.backup_status()).ok()?.target)
}

/// Splits a path or an S3 address into the folder and the file.
fn split(path: &str) -> (&str, &str) {
    if path.starts_with("s3://") {
        return path.rsplit_once('/').unwrap_or((path, ""));
    }
    let path = Path::new(path);
    let folder = path.parent().and_then(Path::to_str).filter(|folder| !folder.is_empty());
    (folder.unwrap_or("."), path.file_name().and_then(|file| file.to_str()).unwrap_or_default())
}
