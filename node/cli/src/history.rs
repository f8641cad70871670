//! `kvs history` and `kvs restore`: the older versions of a key.

use clap::Args;
use futures_util::stream::{self, TryStreamExt as _};
use kvs_client::{
    Client, ClientError, Condition, Page, PageOptions, Revision, RevisionOp, Superseded, Value,
};
use kvs_system::config::Environment;
use serde::Serialize;
use uuid::Uuid;

use crate::difference::{Reveal, preview};
use crate::id_prefix::IdPrefix;
use crate::output::Table;
use crate::remote::Remote;
use crate::{CommandResult, Failure, format, output, put};

/// List the versions of a key, newest first.
///
/// Lists the versions that this node has. On a terminal, or with --values, it also shows their values.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs history home/room/socks
  kvs history -r home                  what changed below a key, when and by whom
  kvs restore home/room/socks          restore the previous version")]
pub struct History {
    /// Key, such as home/room/socks
    #[arg(value_parser = crate::get::listed_key)]
    key: String,

    /// List the latest versions of the key and all keys below it, with their authors
    #[arg(short, long, conflicts_with = "values")]
    recursive: bool,

    /// With -r, the number of versions to list
    #[arg(long, value_name = "NUMBER", default_value_t = 50, requires = "recursive", value_parser = clap::value_parser!(u32).range(1..=1_000))]
    limit: u32,

    /// Also show the value of each version, including secrets
    #[arg(long, visible_alias = "show-secrets")]
    values: bool,

    #[command(flatten)]
    remote: Remote,
}

/// Restore an older version of a key.
///
/// Writes the old value as a new version, with its original expiry. By default, it restores the previous version, or
/// the last value of a deleted key. Running the command again undoes the restore. For a whole prefix, use `kvs
/// deployment undo` or `kvs rollback`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs restore home/room/socks
  kvs restore home/room/socks 3f2b9c01    a version from kvs history home/room/socks")]
pub struct Restore {
    /// Key, such as home/room/socks
    key: String,

    /// Version to restore, from `kvs history` [default: the previous one]
    version: Option<IdPrefix>,

    /// Restore only if the receiving node has this as the current version
    #[arg(long, value_name = "VERSION")]
    if_match: Option<IdPrefix>,

    #[command(flatten)]
    remote: Remote,
}

#[derive(Debug, Serialize)]
struct Entry {
    #[serde(flatten)]
    revision: Revision,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<Value>,
}

impl History {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        let client = self.remote.client(environment).await?;
        if self.recursive {
            return self.print_recent(&client).await;
        }
        let on_terminal = output::is_terminal() && !self.remote.json;
        let mut entries = Vec::new();
        for revision in revisions(&client, &self.key).await? {
            let value = if revision.op == RevisionOp::Put && (self.values || on_terminal) {
                Some(client.get_revision(&self.key, revision.uuid).await?.value)
            } else {
                None
            };
            entries.push(Entry { revision, value });
        }
        match (self.remote.json, on_terminal) {
            (true, _) => entries.iter().try_for_each(output::json),
            (false, true) => print_on_terminal(&self.key, entries, Reveal::all_if(self.values)),
            (false, false) => print_all_columns(entries, self.values),
        }
    }

    async fn print_recent(&self, client: &Client) -> CommandResult {
        let page = PageOptions { limit: Some(self.limit), after: None };
        let versions = client.recent(self.key.trim_end_matches('/'), &page).await?.items;
        output::list(&versions, self.remote.json, ["WRITTEN", "BY", "WHAT", "KEY"], |version| {
            let author = format::author(version.author_name.as_deref(), version.author);
            let what = if version.metadata { "metadata" } else { operation(version.op) };
            let key = format::key(&version.key).into_owned();
            [format::utc(version.timestamp), author, what.to_owned(), key]
        })
    }
}

const fn operation(op: RevisionOp) -> &'static str {
    match op {
        RevisionOp::Put => "put",
        RevisionOp::Delete => "delete",
    }
}

fn print_on_terminal(key: &str, entries: Vec<Entry>, reveal: Reveal) -> CommandResult {
    let mut table = Table::new(["VERSION", "WRITTEN", "", "BY", "VALUE"]);
    for Entry { revision, value } in entries {
        let value = value
            .as_ref()
            .map_or_else(|| "(deleted)".to_owned(), |value| preview(key, value, reveal));
        let note = match revision.superseded {
            None | Some(Superseded::Older) => String::new(),
            Some(conflict) => format!("  (replaced {})", superseded_by(conflict)),
        };
        table.row([
            format::short_id(revision.uuid),
            format::utc(revision.timestamp),
            format::relative_time(revision.timestamp),
            format::author(revision.author_name.as_deref(), revision.author),
            format!("{value}{note}"),
        ]);
    }
    table.print()
}

fn print_all_columns(entries: Vec<Entry>, with_values: bool) -> CommandResult {
    let last = if with_values { "VALUE" } else { "" };
    let mut table =
        Table::new(["WRITTEN", "VERSION", "WHAT", "SIZE", "TYPE", "SUPERSEDED", "BY", last]);
    for Entry { revision, value } in entries {
        table.row([
            format::utc(revision.timestamp),
            revision.uuid.to_string(),
            operation(revision.op).to_owned(),
            format::or_dash(revision.size),
            format::or_dash(revision.content_type),
            revision.superseded.map_or("current", superseded_by).to_owned(),
            format::author(revision.author_name.as_deref(), revision.author),
            value.as_ref().map_or_default(format::excerpt),
        ]);
    }
    table.print()
}

const fn superseded_by(superseded: Superseded) -> &'static str {
    match superseded {
        Superseded::Older => "by a later one",
        Superseded::YoungerOrigin => "by one with the same timestamp, of an older node",
        Superseded::Uuid => "by one with the same timestamp and a greater uuid",
    }
}

impl Restore {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        let client = self.remote.client(environment).await?;
        let version = version_or_previous(self.version.as_ref(), &client, &self.remote, &self.key);
        let version = match version.await {
            Ok(version) => version,
            Err(failure) => return Err(self.explain_prefix(&client, failure).await),
        };
        let condition = match &self.if_match {
            Some(current) => {
                Condition::Matches(current.version(&client, &self.remote, &self.key).await?)
            }
            None => Condition::Always,
        };
        if self.version.is_none() && has_value_of(&client, &self.key, version).await {
            output::notice(format_args!(
                "the previous version has the same value as the current one; `kvs history {}` lists earlier ones",
                format::shell_word(&self.key)
            ));
        }
        let written = client.restore_with(&self.key, version, condition).await?;
        let (key, version) = (&self.key, format::short_id(version));
        put::print_written(
            &written,
            &self.remote,
            format_args!("restored {key} to version {version}"),
        )
    }

    /// People who type `kvs undo PREFIX` mean the keys below it.
    async fn explain_prefix(&self, client: &Client, failure: Failure) -> Failure {
        let prefix = self.key.trim_end_matches('/');
        let may_mean_prefix = self.version.is_none() && !prefix.is_empty();
        if !may_mean_prefix || !crate::get::is_folder(client, prefix).await {
            return failure;
        }
        let (prefix, options) = (format::shell_word(prefix), self.remote.to_options());
        failure.map_reason(|reason| {
            format!(
                "this command restores a single key ({reason}). For the keys below {prefix}, use \
                 `kvs deployment undo {prefix}{options}` or `kvs rollback {prefix} --to TIME{options}`"
            )
        })
    }
}

/// Whether the current value of a key is known to be that of a version.
async fn has_value_of(client: &Client, key: &str, version: Uuid) -> bool {
    let (current, older) = (client.get(key).await, client.get_revision(key, version).await);
    current.is_ok_and(|current| older.is_ok_and(|older| older.value == current.value))
}

/// The versions of a key that the node has, newest first.
pub async fn revisions(client: &Client, key: &str) -> Result<Vec<Revision>, ClientError> {
    let pages = stream::try_unfold(Some(PageOptions::default()), async |page| {
        let Some(page) = page else { return Ok(None) };
        let Page { items, next } = client.history(key, &page).await?;
        let next_page = next.map(|next| PageOptions { after: Some(next), ..page });
        Ok(Some((items, next_page)))
    });
    pages.try_concat().await
}

/// The newest version with a value before the current version.
pub(crate) async fn previous(client: &Client, key: &str) -> Result<Uuid, Failure> {
    let revisions = revisions(client, key).await?;
    let is_value = |revision: &&Revision| !revision.current && revision.op == RevisionOp::Put;
    let previous = revisions.iter().find(is_value).map(|revision| revision.uuid);
    previous.ok_or_else(|| Failure::new(format!("the node has no earlier value of {key}")))
}

pub(crate) async fn version_or_previous(
    version: Option<&IdPrefix>,
    client: &Client,
    remote: &Remote,
    key: &str,
) -> Result<Uuid, Failure> {
    match version {
        Some(version) => version.version(client, remote, key).await,
        None => previous(client, key).await,
    }
}
