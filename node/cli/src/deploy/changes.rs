//! A change of a key as plans, rollbacks and `kvs diff` show it.

use clap::Args;
use kvs_client::{ChangeAction, DeploymentChange, Reversal, Value};
use kvs_system::text::escaped;
use serde::{Serialize, Serializer};

use super::holds;
use super::target::name_below;
use crate::difference::{self, Difference, Extent, Reveal};
use crate::{CommandResult, colour, output};

/// Secrets are hidden on a terminal too, since people paste plans into reviews and chats.
#[derive(Clone, Copy, Debug, Args)]
#[command(about = None, long_about = None)]
pub(crate) struct RevealOptions {
    /// Show which keys and fields differ, but not their values
    #[arg(long)]
    no_values: bool,

    /// Show values whose names look like secrets
    #[arg(long, conflicts_with = "no_values")]
    show_secrets: bool,
}

impl RevealOptions {
    pub(crate) const fn reveal(self) -> Reveal {
        match (self.no_values, self.show_secrets) {
            (true, _) => Reveal::Nothing,
            (false, true) => Reveal::All,
            (false, false) => Reveal::ExceptSecrets,
        }
    }

    pub(crate) const fn is_given(self) -> bool {
        self.no_values || self.show_secrets
    }
}

/// The option of a command that lists values.
#[derive(Clone, Copy, Debug, Args)]
#[command(about = None, long_about = None)]
pub(crate) struct ShowSecrets {
    /// Show values whose names look like secrets
    #[arg(long)]
    show_secrets: bool,
}

impl ShowSecrets {
    pub(crate) const fn reveal(self) -> Reveal {
        Reveal::all_if(self.show_secrets)
    }
}

#[derive(Debug, Serialize)]
#[serde(tag = "event", rename = "key")]
pub(crate) struct KeyChange<'a> {
    prefix: &'a str,
    key: &'a str,
    action: ChangeAction,
    /// A new value, or its beginning.
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    #[serde(flatten)]
    difference: Option<Difference>,
    /// Whether it replaces a write that the current deployment did not mean, such as a manual fix.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) reverts_drift: bool,
    /// The latest rollback or undo whose bad values it brings back.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) reverses: Option<Reversed<'a>>,
}

/// JSON has only its id.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reversed<'a>(pub(super) &'a Reversal);

impl Serialize for Reversed<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        self.0.id.serialize(to)
    }
}

impl<'a> KeyChange<'a> {
    pub(crate) fn new(
        prefix: &'a str,
        key: &'a str,
        values: [Option<&Value>; 2],
        reveal: Reveal,
    ) -> Self {
        Self::with_extent(prefix, key, values, reveal, Extent::Short)
    }

    pub(super) fn with_extent(
        prefix: &'a str,
        key: &'a str,
        [before, after]: [Option<&Value>; 2],
        reveal: Reveal,
        extent: Extent,
    ) -> Self {
        let action = match (before, after) {
            (None, _) => ChangeAction::Create,
            (_, None) => ChangeAction::Delete,
            _ => ChangeAction::Change,
        };
        let value = after
            .filter(|_| before.is_none())
            .map(|value| difference::added(key, value, reveal, extent));
        let difference = before
            .zip(after)
            .map(|(old, new)| difference::compare(key, [old, new], reveal, extent));
        Self { prefix, key, action, value, difference, reverts_drift: false, reverses: None }
    }

    /// The node may lack the values of such a change.
    pub(super) fn of_record(prefix: &'a str, change: &'a DeploymentChange, reveal: Reveal) -> Self {
        let values = [&change.before, &change.after]
            .map(|stored| stored.as_ref().map(|stored| &stored.value));
        let known = Self::new(prefix, &change.key, values, reveal);
        let value = known.value.filter(|_| change.action == ChangeAction::Create);
        Self { action: change.action, value, ..known }
    }

    pub(super) const fn action(&self) -> ChangeAction {
        self.action
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let details = match (&self.difference, self.action) {
            (Some(difference), _) if difference.changes.is_empty() => {
                vec!["the same value, written again".to_owned()]
            }
            (Some(difference), _) => difference.lines(),
            (None, ChangeAction::Change) => {
                vec!["(the node has not returned both values)".to_owned()]
            }
            (None, _) => self.value.iter().flat_map(|it| it.split('\n')).map(Into::into).collect(),
        };
        let mut lines = entry(self.action, &name(self.prefix, self.key), details);
        lines.extend(self.reverts_drift.then(|| {
            "      ! reverts a manual change, or that of a concurrent deployment".to_owned()
        }));
        lines.extend(self.reverses.map(|it| format!("      ! reverses {}", holds::describe(it.0))));
        lines
    }

    pub(crate) fn print(&self, is_json: bool) -> CommandResult {
        if is_json { output::report_json(self) } else { print_lines(&self.lines()) }
    }
}

/// Prints the lines of entries, in the colours of their signs.
pub(super) fn print_lines(lines: &[String]) -> CommandResult {
    lines.iter().try_for_each(|line| {
        let sign = colour::of_sign(line.strip_prefix("  ").unwrap_or_default());
        output::report_in(if line.starts_with("      ! ") { colour::RED } else { sign }, line)
    })
}

/// What a plan calls a key or pattern.
pub(super) fn name(prefix: &str, key: &str) -> String {
    let name = name_below(prefix, key).unwrap_or(key);
    escaped(if name.is_empty() { "." } else { name }).to_string()
}

/// One line, or with several details one more for each of them.
pub(super) fn entry(action: ChangeAction, name: &str, details: Vec<String>) -> Vec<String> {
    let sign = match action {
        ChangeAction::Create => '+',
        ChangeAction::Change => '~',
        ChangeAction::Delete => '-',
    };
    if let [only] = details.as_slice() {
        return vec![format!("  {sign} {name}  {only}")];
    }
    [format!("  {sign} {name}")]
        .into_iter()
        .chain(details.into_iter().map(|line| format!("      {line}")))
        .collect()
}

/// The numbers of keys by action, and of other changes.
#[derive(Clone, Copy, Debug, Default, Serialize)]
#[serde(tag = "event", rename = "plan")]
pub(super) struct Totals {
    create: usize,
    change: usize,
    delete: usize,
    pub(super) settings: usize,
}

impl Totals {
    pub(super) const fn add(&mut self, action: ChangeAction) {
        match action {
            ChangeAction::Create => self.create += 1,
            ChangeAction::Change => self.change += 1,
            ChangeAction::Delete => self.delete += 1,
        }
    }

    pub(super) fn print(self, is_json: bool) -> CommandResult {
        if is_json {
            output::report_json(&self)
        } else {
            output::report_in(colour::HEADING, self.sentence())
        }
    }

    pub(super) fn sentence(self) -> String {
        let keys = [(self.create, "create"), (self.change, "change"), (self.delete, "delete")];
        let keys = keys
            .iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, verb)| format!("{count} to {verb}"));
        let settings = (self.settings > 0)
            .then(|| format!("{} to set", crate::format::counted(self.settings, "setting")));
        let parts: Vec<String> = keys.chain(settings).collect();
        if parts.is_empty() { "No changes.".to_owned() } else { parts.join(", ") + "." }
    }
}
