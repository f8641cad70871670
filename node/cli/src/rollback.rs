//! `kvs rollback`.

use std::collections::BTreeMap;
use std::str::FromStr;

use clap::Args;
use kvs_client::{
    Client, Deployment, PageOptions, ProblemCode, RollbackAction as Action, RollbackItem,
    RollbackOptions, RollbackPage, RollbackTarget,
};
use kvs_system::config::Environment;
use kvs_system::text::escaped;

use crate::acks::AckOptions;
use crate::deploy::{self, Reporter, RevealOptions, Revert, WaitOptions, Writer};
use crate::format::{self, counted, shell_word};
use crate::past::{self, Time};
use crate::remote::Remote;
use crate::{CommandResult, Failure, colour, hidden, output, question, terminal};

/// The keys of each action that are shown before the question.
const SHOWN: u64 = 10;
const FORMAT_WITH_LINEAGE: u8 = 4;
/// The problems during which the timestamps of a node are not dates.
const MISDATING: [ProblemCode; 2] = [ProblemCode::ClockJumped, ProblemCode::TimestampsAhead];

/// Roll a prefix back to an earlier time, a deployment or a backup.
///
/// Shows what it would change, restore and delete, and asks for confirmation. The old values are written as new
/// versions, with their types, flags and expiries, so you can also roll back a rollback. If it is interrupted, run the
/// command that it printed.
///
/// The command skips and lists keys that are written in the meantime, keys whose past the node does not know, and keys
/// that you may not change. Keys that you may not read are skipped without being listed. The exit code is 1 if it skips
/// any key within your scopes.
///
/// A rollback to a deployment is itself a deployment: it writes all changes or none, and has the exit codes of `kvs
/// apply`. The next apply overwrites it, unless you add --hold.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs rollback shop --to '10m ago'
  kvs rollback shop --to 2026-01-31T12:00:00Z --dry-run
  kvs rollback shop --to d-52e0 --wait     an id from kvs deployment list
  kvs rollback shop --to 4fda46f --hold    a commit, and keep the later values out
  kvs rollback shop --from-backup NAME     a name from kvs backup list")]
pub struct Rollback {
    /// Prefix to roll back, or / for all keys
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    prefix: String,

    /// Time to return to, such as '10m ago' or 2026-01-31T12:00:00Z, or the ID or commit of a deployment
    #[arg(
        long,
        alias = "at",
        value_name = "TIME|ID|COMMIT",
        required_unless_present = "from_backup"
    )]
    to: Option<Destination>,

    /// Treat --to as a timestamp from `kvs history`, for writes that a wrong clock has misdated
    #[arg(long, requires = "to")]
    by_timestamp: bool,

    /// Backup to return to, in the node's backup folder or bucket
    #[arg(long, value_name = "NAME", conflicts_with = "to")]
    from_backup: Option<String>,

    #[command(flatten)]
    with: MetadataOptions,

    /// List every key that differs, without writing anything
    #[arg(long, short = 'n')]
    dry_run: bool,

    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,

    /// Skip keys that were written after this time [default: now]
    #[arg(long, value_name = "TIME")]
    until: Option<Time>,

    #[command(flatten)]
    acks: AckOptions,

    #[command(flatten, next_help_heading = "To a deployment")]
    deployment: DeploymentOptions,

    #[command(flatten)]
    remote: Remote,
}

#[derive(Clone, Debug)]
enum Destination {
    /// With its text, since a short commit can have only digits.
    Time(Time, String),
    /// Ids are free to look like a misspelt time, so this keeps the reason why it is none.
    Deployment { id: String, time_error: &'static str },
}

impl FromStr for Destination {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.parse() {
            Err(time_error) if deploy::is_id(text) => {
                Ok(Self::Deployment { id: text.to_owned(), time_error })
            }
            time => time.map(|time| Self::Time(time, text.to_owned())),
        }
    }
}

#[derive(Debug, Args)]
struct DeploymentOptions {
    /// Refuse deployments that bring the replaced values back, until the files no longer contain them
    #[arg(long, help_heading = None::<&str>)]
    hold: bool,

    /// Description of the rollback, for the list of deployments
    #[arg(long, short)]
    message: Option<String>,

    #[command(flatten)]
    reveal: RevealOptions,

    #[command(flatten)]
    wait: WaitOptions,
}

#[derive(Debug, Args)]
struct MetadataOptions {
    /// Also roll back owners, groups, modes and defaults
    #[arg(long)]
    metadata: bool,

    /// Roll back metadata even if more users can then read a key and its newer values
    #[arg(long, requires = "metadata")]
    allow_wider_access: bool,
}

impl Rollback {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        let client = self.acks.apply(self.remote.fixed_client(environment).await?);
        let DeploymentOptions { hold, message, reveal, wait } = &self.deployment;
        let reporter = &Reporter::of_command(&self.remote);
        let writer = Writer { client: &client, reporter, options: *wait };
        if let Some(deployment) = self.find_deployment(writer).await? {
            return self.restore_deployment(writer, &deployment).await;
        }
        if *hold {
            return Err(Failure::usage(format!(
                "--hold needs the id or commit of a deployment as --to; choose one from: kvs deployment list {}{}",
                shell_word(&self.prefix),
                self.remote.to_options()
            )));
        }
        if message.is_some() || reveal.is_given() || wait.wait.is_some() {
            return Err(Failure::usage(
                "--message, --no-values, --show-secrets and --wait need the id of a deployment",
            ));
        }
        let (target, option) = self.target();
        let mut options = RollbackOptions::preview(target);
        options.by_timestamp = self.by_timestamp;
        options.metadata = self.with.metadata;
        options.allow_wider_access = self.with.allow_wider_access;
        options.until = self.until.map(|Time(until)| until);
        let mut shown = Vec::new();
        let preview = self.pass(&client, &mut options, &mut shown).await?;
        preview.notes.iter().for_each(output::notice);
        if preview.counts.is_empty() && preview.warning.is_none() {
            self.check_prefix(&client).await?;
        }
        let [change, restore, delete] = preview.writes();
        self.print(&format!("{change} to change, {restore} to restore, {delete} to delete"))?;
        if change + restore + delete > 0 {
            deploy::note_overwriters(&client, self.path(), &self.remote.to_options()).await;
        }
        if self.dry_run {
            return preview.check(&client, self.path()).await;
        }
        let until = format::utc(options.until.unwrap_or_default());
        let again = self.command(&format!("{option} --until {until}"), self.by_timestamp);
        if change + restore + delete > 0 {
            preview.warning.iter().for_each(output::notice);
            let health = client.health().await?;
            let has_history = health.format >= Some(FORMAT_WITH_LINEAGE);
            if !has_history {
                output::notice(
                    "before `kvs cluster upgrade`, only a new backup can undo a rollback",
                );
            }
            let question = format!("Roll {} back?", format::prefix(self.path()));
            question::confirm(&client, self.yes, &question).await?;
            // Before the first write, since the command may be killed, and '10m ago' is another time by then.
            self.print(&format!("To continue after an interruption: {again}"))?;
            if has_history {
                let misdates = health
                    .problems
                    .iter()
                    .flatten()
                    .any(|problem| MISDATING.contains(&problem.code()));
                let undo = self.command(&format!("--to {until}"), self.by_timestamp || misdates);
                self.print(&format!("To undo: {undo}"))?;
            }
        } else if !self.yes {
            // With --yes it goes on, so that --acks waits for the writes of an earlier run.
            return preview.check(&client, self.path()).await;
        }
        options.preview = false;
        let done = self.pass(&client, &mut options, &mut shown).await.inspect_err(|_| {
            output::notice(format_args!("a part may be rolled back; to continue: {again}"));
        })?;
        let [changed, restored, deleted] = done.writes();
        self.print(&format!("{changed} changed, {restored} restored, {deleted} deleted"))?;
        if self.remote.json {
            let summary = serde_json::json!({ "changed": changed, "restored": restored, "deleted": deleted, "undo_to": options.until });
            output::even_if_closed(output::json(&summary))?;
        }
        done.check(&client, self.path()).await
    }

    /// `None` for a time or a backup.
    async fn find_deployment(&self, writer: Writer<'_>) -> Result<Option<Deployment>, Failure> {
        let prefix = self.path();
        match &self.to {
            None => Ok(None),
            Some(Destination::Time(_, text)) => Ok(writer.search_commit(prefix, text).await?),
            Some(Destination::Deployment { id, .. }) if id.starts_with("d-") => {
                Ok(Some(writer.find(prefix, Some(id)).await?))
            }
            Some(Destination::Deployment { id, time_error }) => {
                let found = match writer.search(prefix, id).await.ok().flatten() {
                    None => writer.search_commit(prefix, id).await?,
                    found => found,
                };
                found.map(Some).ok_or_else(|| {
                    Failure::usage(format!(
                        "found no deployment with the id or commit {id}; the prefix must be exactly the deployed one, \
                         as in `kvs deployment list`; {id} is no time either; {time_error}"
                    ))
                })
            }
        }
    }

    async fn restore_deployment(
        &self,
        writer: Writer<'_>,
        deployment: &Deployment,
    ) -> CommandResult {
        let DeploymentOptions { hold, message, reveal, .. } = &self.deployment;
        if self.by_timestamp
            || self.with.metadata
            || self.until.is_some()
            || !self.acks.to_options().is_empty()
        {
            return Err(Failure::usage(
                "--by-timestamp, --metadata, --until, --acks and --sites need a time or a backup; --wait waits for a deployment",
            ));
        }
        let (reveal, message) = (reveal.reveal(), message.as_deref());
        Revert { writer, reveal, message, dry_run: self.dry_run, yes: self.yes, hold: *hold }
            .restore(deployment)
            .await
    }

    /// A misspelt prefix must not look as if it was as it should be.
    async fn check_prefix(&self, client: &Client) -> CommandResult {
        let one = PageOptions { limit: Some(1), after: None };
        if client.recent(self.path(), &one).await?.items.is_empty() {
            return Err(Failure::new(format!(
                "there is no key at or below {} that you may read, now or then",
                format::prefix(self.path())
            )));
        }
        Ok(())
    }

    fn path(&self) -> &str {
        self.prefix.trim_matches('/')
    }

    /// With the option that selects it for good.
    fn target(&self) -> (RollbackTarget, String) {
        if let Some(Destination::Time(Time(time), _)) = self.to {
            return (RollbackTarget::Time(time), format!("--to {}", format::utc(time)));
        }
        let name = self.from_backup.as_deref().unwrap_or_default();
        let name = name.rsplit('/').next().unwrap_or(name).trim_end_matches(".tar.zst");
        (RollbackTarget::Backup(name.to_owned()), format!("--from-backup {}", shell_word(name)))
    }

    fn command(&self, target: &str, by_timestamp: bool) -> String {
        let metadata = if self.with.metadata { " --metadata" } else { "" };
        let wider = if self.with.allow_wider_access { " --allow-wider-access" } else { "" };
        let (prefix, remote) = (shell_word(&self.prefix), self.remote.to_options());
        let by = if by_timestamp { " --by-timestamp" } else { "" };
        format!(
            "kvs rollback {prefix} {target}{by}{metadata}{wider}{}{remote}",
            self.acks.to_options()
        )
    }

    /// Goes through all keys once. A preview shows the first keys of each action, and the rollback those that it leaves
    /// alone, unless they were `shown`.
    async fn pass(
        &self,
        client: &Client,
        options: &mut RollbackOptions,
        shown: &mut Vec<(Action, bool, String)>,
    ) -> Result<Outcome, Failure> {
        let (mut counts, is_preview) = (BTreeMap::new(), options.preview);
        let progress = terminal::key_counter();
        let passing = past::each_difference(client, self.path(), options, async |item| {
            let count = counts.entry(item.action).or_default();
            *count += 1;
            progress.inc(1);
            let line = (item.action, item.metadata, item.key.clone());
            let is_first = is_preview && *count <= SHOWN && !self.remote.json;
            let is_new = !is_preview && is_left_alone(item.action) && !shown.contains(&line);
            let is_shown = self.dry_run || is_first || is_new;
            shown.extend(is_first.then_some(line));
            if is_shown { progress.suspend(|| self.print_item(&item)) } else { Ok(()) }
        });
        let last_page = passing.await;
        progress.finish_and_clear();
        let RollbackPage { warning, notes, .. } = last_page?;
        for (action, count) in &counts {
            if is_preview && !self.dry_run && *count > SHOWN {
                self.print(&format!(
                    "{:8} {} more, which --dry-run lists",
                    words(*action).0,
                    count - SHOWN
                ))?;
            }
        }
        Ok(Outcome { counts, warning, notes })
    }

    fn print_item(&self, item: &RollbackItem) -> CommandResult {
        if self.remote.json {
            return output::even_if_closed(output::json(item));
        }
        let (word, reason) = words(item.action);
        let of = if item.metadata { "metadata of " } else { "" };
        let reason =
            item.reason.as_deref().or(reason).map(|reason| format!(": {}", escaped(reason)));
        let style = match item.action {
            Action::Restore => colour::GREEN,
            Action::Delete | Action::Refused => colour::RED,
            _ => colour::YELLOW,
        };
        let word = colour::paint(&std::io::stdout(), style, format_args!("{word:8}"));
        self.print(&format!("{word} {of}{}{}", format::key(&item.key), reason.unwrap_or_default()))
    }

    fn print(&self, text: &str) -> CommandResult {
        if self.remote.json { Ok(()) } else { output::even_if_closed(output::line(text)) }
    }
}

/// The word for an action, and its usual reason.
const fn words(action: Action) -> (&'static str, Option<&'static str>) {
    match action {
        Action::Change => ("change", None),
        Action::Restore => ("restore", None),
        Action::Delete => ("delete", None),
        Action::Expired => ("expired", Some("its value of that time has expired")),
        Action::Unknown => ("unknown", Some("this node does not know what it had then")),
        Action::Changed => ("keep", Some("it was written after the rollback began")),
        Action::Refused => ("refused", None),
    }
}

const fn is_left_alone(action: Action) -> bool {
    matches!(action, Action::Unknown | Action::Changed | Action::Refused)
}

struct Outcome {
    counts: BTreeMap<Action, u64>,
    warning: Option<String>,
    notes: Vec<String>,
}

impl Outcome {
    fn writes(&self) -> [u64; 3] {
        [Action::Change, Action::Restore, Action::Delete]
            .map(|action| self.counts.get(&action).copied().unwrap_or_default())
    }

    /// Asks for hidden keys only now, since a rollback of metadata can hide or reveal some.
    async fn check(self, client: &Client, path: &str) -> CommandResult {
        let has_hidden = hidden::exist(client, path).await? == Some(true);
        let left: u64 = self
            .counts
            .iter()
            .filter(|(action, _)| is_left_alone(**action))
            .map(|(_, count)| count)
            .sum();
        let lacks_past = self.warning.is_some() || self.counts.contains_key(&Action::Unknown);
        let reasons = [
            (left > 0).then(|| format!("the rollback leaves out {}", counted(left, "key"))),
            self.warning,
            lacks_past.then(|| "another node or a backup may know more".to_owned()),
            has_hidden.then(|| hidden::describe(path, "rolled back")),
        ];
        let reasons: Vec<String> = reasons.into_iter().flatten().collect();
        if reasons.is_empty() { Ok(()) } else { Err(Failure::new(reasons.join("; "))) }
    }
}
