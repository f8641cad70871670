//! `kvs import`.

mod batches;
pub(crate) mod boundary;
pub(crate) mod caveat;
mod claims;
mod default_ttl;
mod files;
pub mod folder;
mod journal;
mod layer;
mod reading;
mod sender;
mod sops;
mod source;
mod walk;

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use clap::Args;
use kvs_client::Client;
use kvs_system::config::Environment;
use kvs_system::data_dir::is_rescue_file;
use serde::Serialize;

use self::batches::{Batches, Skipped};
use self::journal::Journal;
use self::reading::{ReadOptions, Reading};
use self::sender::{Mode, Sender};
use self::source::Source;
use crate::difference::Reveal;
use crate::failure::FAILED;
use crate::format::counted;
use crate::remote::Remote;
use crate::{CommandResult, Failure, output};

/// Import keys from a file or folder.
///
/// Recognises exports of KVS, Consul, etcd, Redis and CouchDB; JSON, YAML and TOML; ConfigMaps and Secrets; .env and
/// .properties files; CSV; and folders, in which each file is a value. Files can be UTF-8 or UTF-16, and may be
/// compressed with gzip.
///
/// A file in a folder keeps its name and its bytes, unless you pass --parse. The syntax of JSON, YAML and TOML files is
/// checked, unless the folder's .kvs-verbatim lists them. Text that is valid JSON, such as 5432 or 1.10, is stored as
/// JSON with the same digits. Slashes separate the segments of a key, and empty segments are dropped, so /app//db
/// becomes app/db.
///
/// Invalid entries are reported and skipped, and the exit code is then 1. Unchanged keys are not written again. You can
/// repeat an interrupted import, which keeps what others have changed or deleted since it began. A node's rescue file
/// replaces and deletes only values that are older than its own writes.
#[derive(Debug, Args)]
#[command(after_help = "\
KVS records are JSON objects (one per line, indented, or in an array) with these fields:
  key           the key
  data          the value, if it is JSON
  content_type  the type of any other value, such as text/plain, together with one of:
    text          the value as text
    data_base64   the value as bytes in base64
  ttl           time to live, such as 15m (optional)
  expires       instead of ttl: Unix milliseconds, or a time such as 2030-12-31T18:00:00Z (optional)
  uuid, timestamp  those of the exported version; an import creates new ones, but keeps Consul flags

Examples:
  kvs import all.ndjson
  consul kv export | kvs import - --under consul
  kvs import values.yaml --under app/config --split --dry-run
  kvs import config/ --under app --parse
  kvs import products.csv --under products --key sku")]
#[expect(clippy::struct_excessive_bools, reason = "each is an option of the command")]
pub struct Import {
    /// File or folder to read, or - for standard input [default: -]
    file: Option<PathBuf>,

    /// Key to import under: a document becomes its value, and other keys are written below it
    #[arg(long, value_name = "KEY", default_value = "", hide_default_value = true)]
    under: String,

    #[command(flatten)]
    options: ReadOptions,

    /// Show what would change or be refused, without writing anything
    #[arg(long, short = 'n')]
    dry_run: bool,

    /// Show which keys and fields would change, but not their values
    #[arg(long, requires = "dry_run")]
    no_values: bool,

    /// Show values whose names look like secrets
    #[arg(long, requires = "dry_run", conflicts_with = "no_values")]
    show_secrets: bool,

    /// Also overwrite changes that are newer than the start of an interrupted import, or than a rescue file
    #[arg(long)]
    overwrite: bool,

    /// Write only keys that have no value
    #[arg(long, conflicts_with = "overwrite")]
    if_absent: bool,

    /// Print the error of every entry, not only the first for each cause
    #[arg(long)]
    all_errors: bool,

    #[command(flatten)]
    remote: Remote,
}

/// The numbers of records by result.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
struct Counts {
    written: u64,
    /// The key already had this value.
    unchanged: u64,
    /// The expiry was in the past.
    expired: u64,
    failed: u64,
    /// Others had changed or deleted the key since the import began, or after the write in a rescue file.
    kept: u64,
    /// Written in place of a value that is newer than the exported one, and counted in `written` too.
    #[serde(skip_serializing_if = "is_zero")]
    reverted: u64,
    /// Written in place of an earlier record of the same key, and counted in `written` too.
    #[serde(skip_serializing_if = "is_zero")]
    repeated: u64,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
const fn is_zero(count: &u64) -> bool {
    *count == 0
}

impl Counts {
    const fn total(&self) -> u64 {
        self.written + self.unchanged + self.expired + self.failed + self.kept
    }

    /// Prints what the names of the counts do not say.
    fn explain(&self) {
        if self.expired > 0 {
            let keys = counted(self.expired, "key");
            output::notice(format_args!("left out {keys} whose time of expiry has passed"));
        }
        if self.reverted > 0 {
            let keys = counted(self.reverted, "key");
            output::notice(format_args!(
                "for {keys}, the file has an older value than the store; `kvs history` shows the one that is replaced"
            ));
        }
        if self.kept > 0 {
            let keys = counted(self.kept, "key");
            output::notice(format_args!(
                "kept {keys} as others changed or deleted them later; --overwrite \
                 writes them too"
            ));
        }
    }
}

#[derive(Debug, Serialize)]
struct Summary {
    #[serde(flatten)]
    counts: Counts,
    /// The numbers of entries that have no meaning here, by kind.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    left_out: BTreeMap<&'static str, u64>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    dry_run: bool,
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Counts { written, unchanged, expired, failed, kept, .. } = &self.counts;
        let verb = if self.dry_run { "to write" } else { "written" };
        write!(f, "{}: {written} {verb}", counted(self.counts.total(), "key"))?;
        let others =
            [(unchanged, "unchanged"), (kept, "kept"), (expired, "expired"), (failed, "failed")];
        for (count, label) in others {
            if *count > 0 {
                write!(f, ", {count} {label}")?;
            }
        }
        let mut separator = "; left out:";
        for (kind, count) in &self.left_out {
            write!(f, "{separator} {}", counted(count, kind))?;
            separator = ",";
        }
        Ok(())
    }
}

impl Import {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        let Self {
            file,
            under,
            options,
            dry_run,
            no_values,
            show_secrets,
            overwrite,
            if_absent,
            all_errors,
            remote,
        } = self;
        let client = remote.fixed_client(environment).await?;
        let path = file.as_deref().and_then(|file| file.canonicalize().ok()).unwrap_or_default();
        let identity = format!("{}\n{under}\n{}", cluster(&client).await, path.display());
        let is_rescue_file =
            path.file_name().and_then(|name| name.to_str()).is_some_and(is_rescue_file);

        let reading = Reading::new(options, under, None)?;
        let open = move || Source::open(file.as_deref(), reading, all_errors);
        let (mut batches, progress) = Batches::start(open).await?;
        let mode = Mode {
            dry_run,
            overwrite,
            if_absent,
            is_rescue_file,
            prints_changes: dry_run && !remote.json,
            reveal: if no_values { Reveal::Nothing } else { Reveal::all_if(show_secrets) },
        };
        let journal = Journal::open(environment.home.as_deref(), &identity, !dry_run)?;
        let mut sender = Sender::new(client, journal, mode, progress.clone());
        let sent = sender.send_all(&mut batches).await;
        progress.finish();
        sent?;
        let Skipped { invalid, left_out } = batches.skipped().await?;
        sender.expiry_warning.iter().for_each(output::notice);
        if sender.is_unchecked {
            output::notice(
                "permissions and schemas were not checked, which requires a caller that may write",
            );
        }
        let mut counts = sender.finish()?;
        counts.failed += invalid;
        if !if_absent {
            counts.explain();
        }
        let summary = Summary { counts, left_out, dry_run };
        let printed = if remote.json { output::json(&summary) } else { output::line(summary) };
        output::even_if_closed(printed)?;
        // The export of an empty store is no error, but a command that fails in a pipe may print the same.
        if counts.total() == 0 {
            output::notice("nothing was imported: the input has no keys");
        }
        if counts.failed == 0 { Ok(()) } else { Err(Failure::Printed { code: FAILED }) }
    }
}

/// The id of the cluster, which is the same through each of its nodes. Callers who may not read it get the address.
async fn cluster(client: &Client) -> String {
    let can_read = client.health().await.is_ok_and(|health| health.node_id.is_some());
    let status = if can_read { client.cluster().await.ok() } else { None };
    status.map_or_else(|| client.base_url().to_string(), |status| status.cluster.to_string())
}
