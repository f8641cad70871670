//! `kvs cluster merge`.

use std::fmt;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use kvs_cli::remote::Remote;
use kvs_cli::{CommandResult, Failure, block_on, format, output, terminal};
use kvs_client::{Client, MergeAction, Merged, MergedRecord};
use kvs_core::store_merge::{MergeBatch, is_merged};
use kvs_core::wire::{EncodedVersion, VersionBatch};
use kvs_core::{Kind, NodeId, RecordId, Timestamp, codec};
use kvs_system::config::Environment;
use kvs_system::data_dir::is_rescue_file;
use kvs_system::time::monotonic;
use serde::Serialize;
use tempfile::TempDir;

use crate::backup::{self, Manifest, Progress};
use crate::program::backup::BackupFile;
use crate::replication::stored_members;
use crate::store::{Column, Read as _, RocksOptions, RocksStore};
use crate::{local, records};

/// Limits of a request, far below those of a node.
const BATCH_BYTES: usize = 512 << 10;
const BATCH_RECORDS: usize = 500;
/// How long the node may take to sync with all members.
const SYNC_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Merge a backup of another store into the cluster, without replacing anything newer.
///
/// Adds its keys, metadata, users and groups, and repeats its deletes. Of two versions of a key the later one wins, as
/// between nodes. An account that both stores created under one name stays as it is here. Each change is a new write, so
/// the command can be interrupted and repeated. It requires all scopes, and that all members can be reached.
///
/// The backup is unpacked into a temporary folder beside it, or else in TMPDIR.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs cluster merge backups/NAME.tar.zst --dry-run
  kvs cluster merge s3://bucket/prefix/NAME.tar.zst --server db1")]
pub(super) struct Merge {
    /// Backup: NAME.tar.zst with NAME.manifest.json beside it, or `s3://bucket/prefix/NAME.tar.zst`
    #[arg(value_name = "FILE")]
    backup: String,

    /// Print what would change, and write nothing
    #[arg(long, short = 'n')]
    dry_run: bool,

    #[command(flatten)]
    remote: Remote,
}

impl Merge {
    pub(super) fn run(self, environment: &Environment) -> CommandResult {
        merge(&self.backup, self.dry_run, &self.remote, environment)
    }
}

/// Lists what is kept and, in a dry run, what would change. Ends with a summary.
pub(super) fn merge(
    backup: &str,
    dry_run: bool,
    remote: &Remote,
    environment: &Environment,
) -> CommandResult {
    if backup.rsplit('/').next().is_some_and(is_rescue_file) {
        return Err(Failure::usage(format!("{backup} is a rescue file: `kvs import` merges it")));
    }
    let source = Source::unpack(backup)?;
    block_on(async {
        let mut merging =
            Merging::begin(remote.client(environment)?, &source, dry_run, remote.json).await?;
        // Modes and accounts come first, so that no key is ever open to more callers than it was.
        merging
            .send_all(&source, |record| record.kind == Kind::Meta || record.key.is_system())
            .await?;
        merging
            .send_all(&source, |record| record.kind == Kind::Value && !record.key.is_system())
            .await?;
        if remote.json { output::json(&merging.summary) } else { output::line(merging.summary) }
    })
}

/// The store of a backup.
struct Source {
    manifest: Manifest,
    store: RocksStore,
    _folder: TempDir,
}

impl Source {
    fn unpack(path: &str) -> Result<Self, Failure> {
        let BackupFile { storage, name, .. } = &BackupFile::open(path)?;
        // A container may have no other folder that can be written.
        let beside = Path::new(path)
            .parent()
            .and_then(|folder| TempDir::with_prefix_in(".merge-", folder).ok());
        let folder = beside.map_or_else(|| TempDir::with_prefix("kvs-merge-"), Ok)?;
        let (files, progress) = (RocksStore::directory(folder.path()), Progress::default());
        std::fs::create_dir(&files)?;
        let unpack = || backup::unpack(&**storage, name, Some(&files), &progress);
        let manifest = terminal::show_progress(|| progress.get(), unpack)?;
        let store = RocksStore::open(folder.path(), &RocksOptions::SMALL)?;
        Ok(Self { manifest, store, _folder: folder })
    }
}

struct Merging {
    client: Client,
    replicated_up_to: Timestamp,
    has_same_cluster_file: bool,
    prints_json: bool,
    summary: Summary,
}

impl Merging {
    async fn begin(
        client: Client,
        source: &Source,
        dry_run: bool,
        prints_json: bool,
    ) -> Result<Self, Failure> {
        let status = match client.cluster().await {
            Err(standalone) if standalone.status() == Some(404) => None,
            status => Some(status?),
        };
        let members = status.iter().flat_map(|status| {
            let joined =
                status.peers.iter().filter(|peer| peer.standing.as_deref() == Some("joined"));
            joined.map(|peer| peer.id).chain([status.node]).map(NodeId::new)
        });
        let (known, node) = (stored_members(&source.store)?, NodeId::new(source.manifest.node));
        let replicated_up_to =
            local::cluster::read(&source.store)?.watermarks.replicated_to(&known, node, members);
        let has_same_cluster_file =
            status.is_some_and(|status| Some(status.cluster) == source.manifest.cluster);
        let summary = Summary { dry_run, ..Summary::default() };
        Ok(Self { client, replicated_up_to, has_same_cluster_file, prints_json, summary })
    }

    async fn send_all(
        &mut self,
        source: &Source,
        is_wanted: impl Fn(&RecordId) -> bool,
    ) -> CommandResult {
        let mut rows = source.store.scan(Column::Data, &[], &[0xff]);
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while let Some((row_key, row)) = rows.next()? {
            let record = RecordId::decode(row_key)?;
            if !is_wanted(&record) {
                continue;
            }
            let (_, version) = records::decode(row_key, row.to_vec())?;
            let encoded = codec::version_in_row_value(row);
            let Some(encoded) =
                encoded.filter(|_| is_merged(&record, &version, self.has_same_cluster_file))
            else {
                continue;
            };
            let encoded =
                EncodedVersion { record: Bytes::copy_from_slice(row_key), version: encoded.into() };
            if bytes + encoded.size() > BATCH_BYTES || batch.len() == BATCH_RECORDS {
                self.send(&std::mem::take(&mut batch)).await?;
                bytes = 0;
            }
            bytes += encoded.size();
            batch.push(encoded);
        }
        self.send(&batch).await
    }

    async fn send(&mut self, versions: &[EncodedVersion]) -> CommandResult {
        let (replicated_up_to, versions) = (self.replicated_up_to, VersionBatch::pack(versions));
        let body = MergeBatch { replicated_up_to, versions }.encode();
        let deadline = monotonic() + SYNC_TIMEOUT;
        let Merged { unchanged, records } = loop {
            match self.client.merge(body.clone(), self.summary.dry_run).await {
                Err(error) if error.status() == Some(503) && monotonic() < deadline => {
                    tokio::time::sleep(RETRY_INTERVAL).await;
                }
                merged => break merged?,
            }
        };
        self.summary.unchanged += unchanged;
        records.iter().try_for_each(|record| self.report(record))
    }

    fn report(&mut self, record: &MergedRecord) -> CommandResult {
        let MergedRecord { kind, name, action, reason } = record;
        let Summary { added, replaced, deleted, kept, dry_run, .. } = &mut self.summary;
        let (count, verb) = match action {
            MergeAction::Add => (added, "add"),
            MergeAction::Replace => (replaced, "replace"),
            MergeAction::Delete => (deleted, "delete"),
            MergeAction::Keep => (kept, "keep"),
        };
        *count += 1;
        if !*dry_run && *action != MergeAction::Keep {
            return Ok(());
        }
        if self.prints_json {
            return output::json(record);
        }
        let reason = reason.as_ref().map(|reason| format!(": {reason}")).unwrap_or_default();
        output::line(format_args!("{verb} {kind} {}{reason}", format::key(name)))
    }
}

/// The numbers of records by what became of them.
#[derive(Debug, Default, Serialize)]
struct Summary {
    added: u64,
    replaced: u64,
    deleted: u64,
    kept: u64,
    unchanged: u64,
    dry_run: bool,
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { added, replaced, deleted, kept, unchanged, dry_run } = self;
        if *dry_run {
            write!(f, "{added} to add, {replaced} to replace, {deleted} to delete")?;
        } else {
            write!(f, "{added} added, {replaced} replaced, {deleted} deleted")?;
        }
        write!(f, ", {kept} kept, {unchanged} unchanged")
    }
}
