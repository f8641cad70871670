//! `kvs cp` and `kvs mv`.

use std::time::Duration;

use clap::Args;
use kvs_client::{Client, ClientError, TransferRequest};
use kvs_system::config::Environment;

use crate::format::counted;
use crate::remote::Remote;
use crate::{CommandResult, Failure, get, hidden, output, question};

const RATE_LIMIT_PAUSE: Duration = Duration::from_secs(1);

/// Copy a key, or a whole prefix with -r.
///
/// Copies only the keys that you can read. A copy keeps the content type, flags and expiry, and the metadata that is
/// set at or below the key. It has only the permissions that both the source and the destination grant. The command
/// checks all keys before it changes any, and asks before it replaces a value. If it is interrupted, run it again.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs cp home/room/lamp home/hall/lamp
  kvs cp -r home backup/home
  kvs cp home/room/lamp backup/           to backup/lamp")]
pub struct Copy {
    #[command(flatten)]
    arguments: Arguments,
}

/// Move a key, or a whole prefix with -r.
///
/// Works like `kvs cp`, but also keeps the owner and group, and deletes each old key once its copy is written. History
/// and metadata also remain at the old key. The exit code is 1 if old keys remain, because they changed during the move
/// or because you cannot read them.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs mv home/room/lamp home/hall/lamp
  kvs mv -r home/room home/study")]
pub struct Move {
    #[command(flatten)]
    arguments: Arguments,
}

#[derive(Debug, Args)]
struct Arguments {
    /// Key to copy or move
    from: String,

    /// Destination key; if it ends with a slash, the source's last segment is appended
    to: String,

    /// Include all keys below the source
    #[arg(short, long, visible_short_alias = 'R')]
    recursive: bool,

    /// Replace existing values without asking
    #[arg(short, long, alias = "force", short_alias = 'f')]
    yes: bool,

    #[command(flatten)]
    remote: Remote,
}

impl Copy {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        self.arguments.run(environment, false).await
    }
}

impl Move {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        self.arguments.run(environment, true).await
    }
}

impl Arguments {
    async fn run(self, environment: &Environment, moves: bool) -> CommandResult {
        let request = self.request()?;
        let client = self.remote.fixed_client(environment).await?;
        let mut transfer = Transfer { client, request, moves, keys: 0 };
        let mut result = transfer.run().await;
        // Once keys were written, declining would not mean that nothing was changed.
        if let Err(ClientError::Problem(problem)) = &result
            && problem.status == 412
            && transfer.keys == 0
        {
            let others = if self.recursive { ", and all others that are in the way" } else { "" };
            let question = format!("{}. Replace it{others}?", problem.detail);
            question::confirm(&transfer.client, false, &question).await?;
            transfer.request.replace = true;
            result = transfer.run().await;
        }
        if let Err(error) = result {
            return Err(transfer.explain(&self.remote, error).await);
        }
        // A move fails at the node if keys remain. A copy promises only the keys that its user can read.
        let from = &transfer.request.from;
        if self.recursive && !moves && hidden::exist(&transfer.client, from).await? == Some(true) {
            output::notice(hidden::describe(from, "copied"));
        }
        self.report(&transfer)
    }

    fn request(&self) -> Result<TransferRequest, Failure> {
        let from = self.from.trim_matches('/').to_owned();
        let name = if self.to.ends_with('/') { from.rsplit('/').next() } else { None };
        let to = format!("{}{}", self.to.trim_start_matches('/'), name.unwrap_or_default());
        let is_below = to.strip_prefix(&from).is_some_and(|rest| rest.starts_with('/'));
        if to == from || is_below && self.recursive {
            return Err(Failure::usage(format!("{to} is {from} itself or below it")));
        }
        Ok(TransferRequest { from, to, recursive: self.recursive, replace: self.yes })
    }

    fn report(&self, transfer: &Transfer) -> CommandResult {
        if self.remote.json {
            output::json(&serde_json::json!({ transfer.verb(): transfer.keys }))
        } else if output::is_terminal() && self.recursive {
            output::line(format_args!("{} {}", transfer.verb(), counted(transfer.keys, "key")))
        } else {
            Ok(())
        }
    }
}

/// The node does the work, a part in each request.
struct Transfer {
    client: Client,
    request: TransferRequest,
    moves: bool,
    /// The number of keys that are done.
    keys: u64,
}

impl Transfer {
    const fn verb(&self) -> &'static str {
        if self.moves { "moved" } else { "copied" }
    }

    async fn run(&mut self) -> Result<(), ClientError> {
        let (mut after, mut has_waited) = (None::<String>, false);
        loop {
            let result = if self.moves {
                self.client.move_keys(&self.request, after.as_deref()).await
            } else {
                self.client.copy_keys(&self.request, after.as_deref()).await
            };
            // Beginning again would check all keys again, and could reach the rate limit at the same place.
            if result.as_ref().is_err_and(|error| error.status() == Some(429)) {
                if !std::mem::replace(&mut has_waited, true) {
                    output::notice("waiting for the rate limit of the node");
                }
                tokio::time::sleep(RATE_LIMIT_PAUSE).await;
                continue;
            }
            let done = result?;
            done.notes.iter().for_each(output::notice);
            (self.keys, after) = (done.keys, done.next);
            if after.is_none() {
                return Ok(());
            }
        }
    }

    async fn explain(&self, remote: &Remote, error: ClientError) -> Failure {
        let from = &self.request.from;
        if self.keys > 0 {
            let done = format!("{} at least {}", self.verb(), counted(self.keys, "key"));
            return Failure::for_key(&format!("{done}, and the command can be repeated"), error);
        }
        if error.absence().is_none() {
            error.into()
        } else if self.request.recursive {
            Failure::new(format!("there is no key at or below {from} that you may read"))
        } else {
            get::explain_absence(&self.client, remote, from, error, "ls").await
        }
    }
}
