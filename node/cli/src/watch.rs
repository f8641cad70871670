//! `kvs watch`.

use clap::Args;
use kvs_client::{Change, ChangesQuery, FollowEvent, Reset, Value, WatchUpdate};
use kvs_system::config::Environment;
use serde::Serialize;

use crate::difference::{Reveal, preview};
use crate::follow::{Purpose, Subscription};
use crate::remote::Remote;
use crate::{CommandResult, format, output};

/// Show changes to keys as they happen.
///
/// Runs until you press Ctrl-C. If the node fails, the command reconnects to the same or another node without missing a
/// change. On a terminal, or with --values, it also shows the new values. With --json, each change has a cursor, from
/// which --after can continue.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs watch home
  kvs watch home shop --values --after start
  kvs watch --json | jq -r .key")]
pub struct Watch {
    /// Prefixes to watch [default: all keys]
    #[arg(value_name = "PREFIX", default_value = "", hide_default_value = true)]
    prefixes: Vec<String>,

    /// Start after this cursor, or with all existing keys if it is `start` [default: now]
    #[arg(long, value_name = "CURSOR")]
    after: Option<String>,

    /// Also show new values, including secrets
    #[arg(long, visible_alias = "show-secrets")]
    values: bool,

    /// Print the line `reset` if changes may be missing, followed by all keys, including those that are now in an older
    /// state
    #[arg(long)]
    resets: bool,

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
        let prefixes: Vec<&str> =
            self.prefixes.iter().map(|prefix| prefix.trim_end_matches('/')).collect();
        let on_terminal = output::is_terminal() && !self.remote.json;
        let has_values = self.values || on_terminal;
        let query = ChangesQuery::new(&prefixes).with_values(has_values);
        let mut subscription = Subscription::new(&self.remote, environment, Purpose::Changes)?;
        subscription.watch(&prefixes, query.after(self.after.as_deref()));
        subscription.connect().await?;
        subscription.finish_start();
        if on_terminal {
            let names: Vec<_> = prefixes.iter().map(|prefix| format::prefix(prefix)).collect();
            output::notice(format_args!("watching {}; stop with Ctrl-C", names.join(" and ")));
        }
        loop {
            let Some(FollowEvent::Update(update)) = subscription.next_event().await? else {
                continue;
            };
            match update {
                WatchUpdate::Older(older) if !self.resets => output::notice(format_args!(
                    "the node has an older state of {} than was shown; --resets shows it",
                    format::key(&older.key)
                )),
                WatchUpdate::Change(change) | WatchUpdate::Older(change) => self.print(change)?,
                WatchUpdate::Reset(reset) => self.print_reset(&reset)?,
                _ => {}
            }
        }
    }

    fn print_reset(&self, Reset { reason, cursor }: &Reset) -> CommandResult {
        output::notice(format_args!("changes may be missing: {reason}"));
        match (self.resets, self.remote.json) {
            (false, _) => Ok(()),
            (true, false) => output::line("reset"),
            (true, true) => output::json(&serde_json::json!({ "op": "reset", "cursor": cursor })),
        }
    }

    fn print(&self, mut change: Change) -> CommandResult {
        let value = change.value.take();
        let Change { op, key, uuid, timestamp, .. } = &change;
        if self.remote.json {
            return output::json(&ChangeWithValue { change: &change, value });
        }
        let value = value.map_or_default(|value| {
            format!("  {}", preview(key, &value, Reveal::all_if(self.values)))
        });
        let (time, version, key) = (format::utc(*timestamp), format::id(*uuid), format::key(key));
        output::line(format_args!("{time}  {op:8}  {version}  {key}{value}"))
    }
}
