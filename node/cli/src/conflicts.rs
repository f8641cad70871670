//! `kvs conflicts`: writes that lost against concurrent ones.

use clap::Args;
use futures_util::TryStreamExt as _;
use kvs_client::{Conflict, ConflictVersion, PageOptions};
use kvs_system::config::Environment;

use crate::deploy::ShowSecrets;
use crate::difference::{Reveal, preview};
use crate::output::Table;
use crate::remote::Remote;
use crate::{CommandResult, format, output};

/// List the writes that lost against concurrent writes, newest first.
///
/// Two writes to a key are concurrent if they were sent to different nodes, and neither node had received the other
/// write yet. All nodes keep the later write, and the losing one is listed here for 7 days. The list also includes
/// concurrent changes to the same metadata field (`KEY/_metadata`) and, if you give no prefix, to users, groups and
/// edges (`/api/…`).
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs conflicts home
  kvs restore home/room/lamp 3f2b9c01    restore the losing value by its VERSION")]
pub struct Conflicts {
    /// Prefix to list the conflicts of [default: all keys]
    #[arg(default_value = "", hide_default_value = true)]
    prefix: String,

    #[command(flatten)]
    secrets: ShowSecrets,

    #[command(flatten)]
    remote: Remote,
}

impl Conflicts {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        let client = self.remote.client(environment).await?;
        let prefix = self.prefix.trim_end_matches('/');
        let mut conflicts = client.conflicts_all(prefix, PageOptions::default());
        if self.remote.json {
            while let Some(conflict) = conflicts.try_next().await? {
                output::json(&conflict)?;
            }
            return Ok(());
        }
        let conflicts: Vec<Conflict> = conflicts.try_collect().await?;
        if conflicts.is_empty() {
            output::notice(format_args!("no write below {} has lost", format::prefix(prefix)));
            return Ok(());
        }
        let mut table =
            Table::new(["LOST", "VERSION", "KEY", "VALUE", "AGAINST", "LOSER", "WINNER"]);
        for Conflict { key, lost, winner, .. } in conflicts {
            table.row([
                format::utc(lost.timestamp),
                format::short_id(lost.uuid),
                format::key(&key).to_string(),
                excerpt(&key, &lost, self.secrets.reveal()),
                excerpt(&key, &winner, self.secrets.reveal()),
                format::author(lost.author_name.as_deref(), lost.author),
                format::author(winner.author_name.as_deref(), winner.author),
            ]);
        }
        table.print()
    }
}

fn excerpt(key: &str, version: &ConflictVersion, reveal: Reveal) -> String {
    match (version.value(), version.op) {
        (Some(value), _) => preview(key, &value, reveal),
        (None, Some(_)) => "(deleted)".to_owned(),
        (None, None) => "(no longer kept)".to_owned(),
    }
}
