//! `kvs cluster merge`.

mod purged;
mod source;

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use clap::Args;
use kvs_cli::cluster::sync::relay_time;
use kvs_cli::remote::Remote;
use kvs_cli::{CommandResult, Failure, block_on, format, output};
use kvs_client::{Client, MergeAction, Merged, MergedRecord};
use kvs_core::store_merge::{MergeBatch, Offer, is_merged};
use kvs_core::wire::EncodedVersion;
use kvs_core::{Kind, NodeId, RecordId, UnixMillis};
use kvs_storage::store::{Column, Read as _};
use kvs_storage::{local, records};
use kvs_system::config::Environment;
use kvs_system::data_dir::is_rescue_file;
use kvs_system::time::{Clock as _, SystemClock, monotonic};
use serde::Serialize;

use self::source::Source;
use super::kept;
use crate::commands::backup::KeyOptions;

/// Limits of a request, far below those of a node.
const BATCH_BYTES: usize = 512 << 10;
const BATCH_RECORDS: usize = 500;
/// How long the node may take to sync with all members.
const SYNC_TIMEOUT: Duration = Duration::from_secs(20);
/// A longer wait is reported.
const PATIENCE: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Merge a node's old store or a backup into the cluster, without replacing anything newer.
///
/// Without FILE, the command merges the stores that a rejoined node has kept, and must run on that node's machine. It
/// requires all scopes, and all members must be reachable.
///
/// It adds the store's keys, metadata, users, groups and edges, and repeats its deletes. Of two versions of a key, the
/// later one wins, as in replication. If both stores created an account with the same name, the cluster's account is
/// kept. Each change is a new write, so you can interrupt and repeat the command.
///
/// It withholds modes that would expose the cluster's keys, keys that more users could read than in the backup, new
/// access for edges, and future-dated versions that might replace later writes. The exit code is then 1.
///
/// The backup is unpacked into a temporary folder next to it, or into TMPDIR if it is encrypted or if that fails.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs cluster merge --dry-run
  kvs cluster merge backups/NAME.tar.zst --dry-run
  kvs cluster merge s3://bucket/prefix/NAME.tar.zst --server db1")]
pub(super) struct Merge {
    /// Backup file under any name, or `s3://bucket/prefix/NAME.tar.zst` [default: the node's kept stores]
    #[arg(value_name = "FILE")]
    backup: Option<String>,

    #[command(flatten)]
    key: KeyOptions,

    #[command(flatten)]
    options: Options,

    #[command(flatten)]
    remote: Remote,
}

#[derive(Clone, Copy, Debug, Args)]
pub(super) struct Options {
    /// Show what the merge would change, without writing anything
    #[arg(long, short = 'n')]
    dry_run: bool,

    /// Also merge changes that let more users read keys than in their own store, or that give edges access
    #[arg(long)]
    allow_wider_access: bool,

    /// How many records are listed, if not all. With none, there is no summary either.
    #[arg(skip)]
    most_lines: Option<u64>,
}

impl Options {
    pub(super) const PREVIEW: Self =
        Self { dry_run: true, allow_wider_access: false, most_lines: Some(20) };
}

impl Merge {
    pub(super) fn run(self, environment: &Environment) -> CommandResult {
        let Some(backup) = &self.backup else {
            return kept::merge(self.options, &self.remote, environment);
        };
        if backup.rsplit('/').next().is_some_and(is_rescue_file) {
            return Err(Failure::usage(format!(
                "{backup} is a rescue file: `kvs import` merges it"
            )));
        }
        merge(&Source::unpack(backup, &self.key)?, self.options, &self.remote, environment)?.check()
    }
}

/// Merges a store that a node kept, unless other nodes have a later state of it: until that is merged too, clients
/// would see old values and deleted keys.
pub(super) fn merge_kept(
    backup: &str,
    options: Options,
    remote: &Remote,
    environment: &Environment,
) -> CommandResult {
    let source = Source::unpack(backup, &KeyOptions::default())?;
    let later = source.continued_by()?.join(", ");
    if later.is_empty() {
        return merge(&source, options, remote, environment)?.check();
    }
    let summary = merge(&source, Options { dry_run: true, ..options }, remote, environment)?;
    if summary.unmerged() == 0 {
        return Ok(());
    }
    Err(Failure::new(format!(
        "nothing was merged, since this store went on with later writes on {later}: rejoin and merge there \
         first; what is still missing then, `kvs cluster merge {backup}` adds"
    )))
}

/// The number of records that the cluster lacks of a kept store. Prints nothing.
pub(super) fn count_unmerged(
    backup: &str,
    remote: &Remote,
    environment: &Environment,
) -> Result<u64, Failure> {
    let source = Source::unpack(backup, &KeyOptions::default())?;
    let options = Options { dry_run: true, allow_wider_access: true, most_lines: Some(0) };
    Ok(merge(&source, options, remote, environment)?.unmerged())
}

/// Lists what is kept or withheld and, in a dry run, what would change. Ends with a summary.
fn merge(
    source: &Source,
    options: Options,
    remote: &Remote,
    environment: &Environment,
) -> Result<Summary, Failure> {
    if local::cluster::is_partial(&source.store)? && !options.allow_wider_access {
        return Err(Failure::new(
            "nothing was merged, since this store has only a part of an initial sync, which may lack the \
             modes of its keys; set the modes in the cluster first, and add --allow-wider-access",
        ));
    }
    let mut summary = Summary::default();
    block_on(async {
        let mut merging =
            Merging::begin(remote.node_client(environment)?, source, options, remote.json).await?;
        // Modes and accounts come first, so that no key is ever open to more callers than it was.
        merging
            .send_all(source, |record| record.kind == Kind::Meta || record.key.is_system())
            .await?;
        merging
            .send_all(source, |record| record.kind == Kind::Value && !record.key.is_system())
            .await?;
        for name in purged::find(source, &merging.client).await? {
            let (kind, reason) = ("key".to_owned(), Some(purged::REASON.to_owned()));
            merging.summary.maybe_deleted += 1;
            merging.report(MergedRecord { kind, name, action: MergeAction::Keep, reason })?;
        }
        summary = merging.summary;
        match options.most_lines {
            Some(0) => Ok(()),
            _ if remote.json => output::json(&summary),
            _ => output::line(&summary),
        }
    })?;
    Ok(summary)
}

struct Merging {
    client: Client,
    /// What all requests have in common.
    empty_batch: MergeBatch,
    has_same_cluster_file: bool,
    names: BTreeMap<String, String>,
    sync_timeout: Duration,
    prints_json: bool,
    lines_left: u64,
    summary: Summary,
}

impl Merging {
    async fn begin(
        client: Client,
        source: &Source,
        options: Options,
        prints_json: bool,
    ) -> Result<Self, Failure> {
        let status = match client.cluster().await {
            Err(standalone) if standalone.status() == Some(404) => None,
            status => Some(status?),
        };
        let peers = status.iter().flat_map(|status| &status.peers);
        let joined = peers.filter(|peer| peer.is_joined()).map(|peer| peer.id);
        let members: Vec<NodeId> =
            joined.chain(client.health().await?.node_id).map(NodeId::new).collect();
        let empty_batch = MergeBatch {
            replicated_up_to: source.replicated_to(&members)?,
            remote_members: source.remote_among(&members)?,
            member: source.member()?,
            began: status
                .as_ref()
                .map_or_else(|| SystemClock.now(), |status| UnixMillis(status.now)),
            may_open: options.allow_wider_access,
            offers: Vec::new(),
        };
        let sync_timeout = SYNC_TIMEOUT + status.as_ref().map_or(Duration::ZERO, relay_time);
        let has_same_cluster_file =
            status.is_some_and(|status| Some(status.cluster) == source.manifest.cluster);
        let names = source.names()?;
        let summary = Summary { dry_run: options.dry_run, ..Summary::default() };
        Ok(Self {
            client,
            empty_batch,
            has_same_cluster_file,
            names,
            sync_timeout,
            prints_json,
            lines_left: options.most_lines.unwrap_or(u64::MAX),
            summary,
        })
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
            if !is_merged(&record, &version, self.has_same_cluster_file) {
                continue;
            }
            let offer = source.offer(&record, &version, self.empty_batch.began)?;
            let size = offer.current.size()
                + offer.governing.as_ref().map_or(0, EncodedVersion::size)
                + size_of_val(offer.earlier.as_slice());
            if bytes + size > BATCH_BYTES || batch.len() == BATCH_RECORDS {
                self.send(std::mem::take(&mut batch)).await?;
                bytes = 0;
            }
            bytes += size;
            batch.push(offer);
        }
        self.send(batch).await
    }

    async fn send(&mut self, offers: Vec<Offer>) -> CommandResult {
        let body = MergeBatch { offers, ..self.empty_batch.clone() }.encode();
        let began = monotonic();
        let deadline = began + self.sync_timeout;
        let mut has_reported = false;
        let Merged { unchanged, records } = loop {
            match self.client.merge(body.clone(), self.summary.dry_run).await {
                Err(error) if error.status() == Some(503) && monotonic() < deadline => {
                    if monotonic() > began + PATIENCE && !std::mem::replace(&mut has_reported, true)
                    {
                        output::notice("waiting until the node has synced with all members");
                    }
                    tokio::time::sleep(RETRY_INTERVAL).await;
                }
                merged => break merged?,
            }
        };
        self.summary.unchanged += unchanged;
        records.into_iter().try_for_each(|record| self.report(record))
    }

    fn report(&mut self, mut record: MergedRecord) -> CommandResult {
        if matches!(
            record.kind.as_str(),
            "membership" | "edge" | "edge secret" | "enrolment" | "deployment"
        ) {
            let named = |id| self.names.get(id).map_or(id, String::as_str);
            record.name = record.name.split('/').map(named).collect::<Vec<_>>().join("/");
        }
        let MergedRecord { kind, name, action, reason } = &record;
        let Summary { added, replaced, deleted, kept, withheld, uncertain, dry_run, .. } =
            &mut self.summary;
        let (count, verb) = match action {
            MergeAction::Add => (added, "add"),
            MergeAction::Replace => (replaced, "replace"),
            MergeAction::Delete => (deleted, "delete"),
            MergeAction::Keep => (kept, "keep"),
            MergeAction::Withhold => (withheld, "withhold"),
        };
        *count += 1;
        *uncertain += u64::from(*action == MergeAction::Add && reason.is_some());
        if !*dry_run && reason.is_none() || self.lines_left == 0 {
            return Ok(());
        }
        self.lines_left -= 1;
        if self.prints_json {
            return output::json(&record);
        }
        let reason = reason.as_ref().map_or_default(|reason| format!(": {reason}"));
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
    withheld: u64,
    unchanged: u64,
    /// Those of `added` that the cluster may have deleted.
    uncertain: u64,
    /// Those of `kept` that the other store seems to have deleted.
    maybe_deleted: u64,
    dry_run: bool,
}

impl Summary {
    /// For a dry run, the records that a merge would write or withhold.
    const fn unmerged(&self) -> u64 {
        self.added + self.replaced + self.deleted + self.withheld
    }

    fn check(&self) -> CommandResult {
        if self.withheld == 0 {
            return Ok(());
        }
        Err(Failure::new(
            "some records are withheld, so keep the backup; if more users could read them, correct the \
             modes with `kvs chmod` and repeat the command, or add --allow-wider-access, which also admits edges; if their \
             dates are unknown or in the future, restore the backup on a separate node, and copy those that you need",
        ))
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            added,
            replaced,
            deleted,
            kept,
            withheld,
            unchanged,
            uncertain,
            maybe_deleted,
            dry_run,
        } = self;
        if *dry_run {
            write!(f, "{added} to add, {replaced} to replace, {deleted} to delete")?;
        } else {
            write!(f, "{added} added, {replaced} replaced, {deleted} deleted")?;
        }
        if *withheld > 0 {
            write!(f, ", {withheld} withheld")?;
        }
        write!(f, ", {kept} kept, {unchanged} unchanged")?;
        if *maybe_deleted > 0 {
            write!(
                f,
                "; the merged store seems to have deleted {maybe_deleted} of the kept keys, so check them"
            )?;
        }
        if *uncertain > 0 {
            write!(
                f,
                "; the cluster cannot know whether it has deleted {uncertain} of the new records"
            )?;
        }
        Ok(())
    }
}
