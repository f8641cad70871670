//! `kvs watch`.

use std::time::Duration;

use clap::Args;
use kvs_client::{Change, ChangeOp, Client, Value, Watch as Stream, WatchEvent};
use kvs_system::config::Environment;
use serde::Serialize;

use crate::failure::with_cause;
use crate::remote::Remote;
use crate::{CommandResult, format, output};

/// Each failed attempt to reconnect doubles the wait before the next one.
const FIRST_WAIT: Duration = Duration::from_millis(250);
const MAX_WAIT: Duration = Duration::from_secs(15);

/// Show changes at and below a key as they happen.
///
/// Runs until Ctrl-C. After a restart of the node it reconnects and misses no change. Shows new values too, on a
/// terminal or with --values. With --json each change has a cursor, and --after continues from there.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs watch home
  kvs watch --json | jq -r .key")]
pub struct Watch {
    /// Key [default: the root]
    #[arg(default_value = "", hide_default_value = true)]
    prefix: String,

    /// Start after this change [default: now]
    #[arg(long, value_name = "CURSOR")]
    after: Option<String>,

    /// Also show new values
    #[arg(long)]
    values: bool,

    #[command(flatten)]
    remote: Remote,
}

#[derive(Debug, Serialize)]
struct ChangeWithValue<'a> {
    #[serde(flatten)]
    change: &'a Change,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<Value>,
}

impl Watch {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        let client = self.remote.client(environment)?;
        let prefix = self.prefix.trim_end_matches('/');
        let mut stream = client.watch(prefix, self.after.as_deref()).await?;
        if output::is_terminal() && !self.remote.json {
            output::notice(format_args!("watching {}; stop with Ctrl-C", format::prefix(prefix)));
        }
        loop {
            match stream.next().await {
                Some(Ok(WatchEvent::Change(change))) => self.print(&client, &change).await?,
                Some(Ok(WatchEvent::Reset(reset))) => output::notice(format_args!(
                    "{}; changes may be missing before the next one",
                    reset.reason
                )),
                Some(Err(error)) => {
                    output::notice(with_cause(&error));
                    reconnect(&mut stream).await;
                }
                None => reconnect(&mut stream).await,
            }
        }
    }

    async fn print(&self, client: &Client, change: &Change) -> CommandResult {
        let on_terminal = output::is_terminal() && !self.remote.json;
        let with_value = self.values || on_terminal;
        let value = if with_value { written_value(client, change).await } else { None };
        let Change { op, key, uuid, timestamp, .. } = change;
        if self.remote.json {
            return output::json(&ChangeWithValue { change, value });
        }
        let value = value.map(|value| format!("  {}", format::excerpt(&value))).unwrap_or_default();
        let (time, version, key) = (format::utc(*timestamp), format::id(*uuid), format::key(key));
        output::line(format_args!("{time}  {op:8}  {version}  {key}{value}"))
    }
}

/// `None` if the change wrote no value, or the node has removed that version since.
async fn written_value(client: &Client, change: &Change) -> Option<Value> {
    match change.op {
        ChangeOp::Put => Some(client.get_revision(&change.key, change.uuid).await.ok()?.value),
        ChangeOp::Delete | ChangeOp::Expire | ChangeOp::Metadata => None,
    }
}

async fn reconnect(stream: &mut Stream) {
    let mut wait = FIRST_WAIT;
    output::notice("the stream has ended; reconnecting");
    while let Err(error) = stream.reconnect().await {
        tokio::time::sleep(wait).await;
        if wait == MAX_WAIT {
            output::notice(with_cause(&error));
        }
        wait = (wait * 2).min(MAX_WAIT);
    }
}
