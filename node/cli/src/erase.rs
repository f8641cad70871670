//! `kvs erase`: removes a secret from the history of a key.

use clap::Args;
use kvs_client::Erased;
use kvs_system::config::Environment;
use kvs_system::text::escaped;

use crate::acks::AckOptions;
use crate::remote::Remote;
use crate::{CommandResult, Failure, format, output, question};

/// Erase a key's earlier values on all nodes, for example a pasted secret.
///
/// Erases all earlier values from the history and the conflicts, even within a retention period. This cannot be undone.
/// The current value is kept, so replace or delete the secret first. The command requires the scopes read, delete and
/// admin:resources:update for the key.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs restore shop/db && kvs erase shop/db --keep-current
  kvs rm shop/notes && kvs erase shop/notes")]
pub struct Erase {
    /// Key, such as shop/db
    key: String,

    /// Confirm that the current value contains no secret; required if the key has a value
    #[arg(long)]
    keep_current: bool,

    /// Only show what would be erased
    #[arg(long)]
    dry_run: bool,

    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,

    #[command(flatten)]
    acks: AckOptions,

    #[command(flatten)]
    remote: Remote,
}

impl Erase {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        let client = self.remote.client(environment).await?;
        let preview = client
            .preview_erasure(&self.key)
            .await
            .map_err(|error| Failure::for_key(&self.key, error))?;
        if preview.kept.is_some() && !self.keep_current {
            return Err(self.has_value());
        }
        if self.dry_run {
            return self.report(&preview, &format!("would erase {}", self.contents(&preview)));
        }
        let question = format!(
            "This erases {} and all earlier values of it on other nodes, and cannot be undone. Continue?",
            self.contents(&preview)
        );
        question::confirm(&client, self.yes, &question).await?;
        let erasing = self.acks.apply(client.clone());
        let erased = erasing.erase_history(&self.key, preview.kept).await?;
        self.report(&erased, &format!("erased {}", self.contents(&erased)))?;
        output::notice(
            "Other nodes erase their copies as soon as this reaches them, which `kvs cluster sync --wait` \
             waits for. Change the secret anyway: it may have been read.",
        );
        Ok(())
    }

    fn has_value(&self) -> Failure {
        let key = format::shell_word(&self.key);
        Failure::new(format!(
            "{key} has a value, which cannot be erased. If the secret is in it, first replace it with `kvs put` \
             or `kvs restore {key}`, or delete it with `kvs rm {key}`. Once the value has no secret, add \
             --keep-current. Nothing was erased"
        ))
    }

    fn contents(&self, erased: &Erased) -> String {
        format!(
            "{} and {} of {} on this node",
            format::counted(erased.versions, "earlier value"),
            format::counted(erased.conflicts, "conflict"),
            format::key(&self.key)
        )
    }

    fn report(&self, erased: &Erased, summary: &str) -> CommandResult {
        if self.remote.json {
            return output::json(erased);
        }
        output::line(summary)?;
        output::line("Copies may remain in:")?;
        let print = |place: &String| output::line(format_args!("  - {}", escaped(place)));
        erased.out_of_reach.iter().try_for_each(print)
    }
}
