//! `kvs deployment`.

use clap::{Args, Subcommand};
use kvs_client::{CheckResult, Deployment, DeploymentState};
use kvs_system::config::Environment;
use kvs_system::text::escaped;

use super::access::masked;
use super::changes::RevealOptions;
use super::delivery::WaitOptions;
use super::progress::Event;
use super::reporter::Reporter;
use super::revert::Revert;
use super::target::parse_prefix;
use super::writer::Writer;
use super::{git, lookup, status};
use crate::remote::Remote;
use crate::{CommandResult, Failure, format, output, question};

/// List, inspect and undo deployments.
///
/// You can shorten an ID to its first six characters, such as d-7f3a.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs deployment list shop
  kvs deployment status shop --wait
  kvs deployment show shop d-7f3a
  kvs deployment undo shop --hold
  kvs deployment lift shop")]
pub struct Deployments {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// List the deployments at, below and above a prefix, newest first
    #[command(visible_alias = "ls")]
    List(List),
    /// Show which nodes and edges have a deployment
    ///
    /// The exit code is 5 if some of them lack the deployment, or if its values have not passed their check yet. It is
    /// 1 if the keys on this node differ from the current deployment, or if the deployment failed its check or was
    /// undone.
    Status {
        #[command(flatten)]
        wait: WaitOptions,
        #[command(flatten)]
        selection: Selection,
    },
    /// Show a deployment with its changes
    Show {
        #[command(flatten)]
        reveal: RevealOptions,
        #[command(flatten)]
        selection: Selection,
    },
    Undo(Undo),
    Lift(Lift),
    Release(Release),
}

#[derive(Debug, Args)]
struct List {
    /// Prefix to list the deployments of [default: all keys]
    #[arg(default_value = "", hide_default_value = true)]
    prefix: String,

    /// Number of deployments to list
    #[arg(long, default_value_t = 20, value_parser = clap::builder::RangedU64ValueParser::<usize>::new().range(1..))]
    limit: usize,

    #[command(flatten)]
    remote: Remote,
}

#[derive(Debug, Args)]
struct Selection {
    /// Prefix of the deployment
    #[arg(value_parser = parse_prefix)]
    prefix: String,

    /// ID of the deployment [default: the current one, or for an undo the last change]
    id: Option<String>,

    #[command(flatten)]
    remote: Remote,
}

/// Undo the changes of a deployment by writing a new one
///
/// Shows the differences and asks for confirmation. Without an ID, it undoes the last deployment that changed
/// something. Schemas are undone too, but modes and retention periods are not. If one of the keys has changed since the
/// deployment, nothing is written; use `kvs rollback --to` to overwrite such keys.
#[derive(Debug, Args)]
struct Undo {
    /// Refuse deployments that bring the undone values back, until the files no longer contain them
    #[arg(long)]
    hold: bool,

    /// Description of the undo, for the list of deployments
    #[arg(long, short)]
    message: Option<String>,

    /// Show the differences without writing anything
    #[arg(long, short = 'n')]
    dry_run: bool,

    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,

    #[command(flatten)]
    reveal: RevealOptions,

    #[command(flatten)]
    wait: WaitOptions,

    #[command(flatten)]
    selection: Selection,
}

/// Lift the hold of a rollback or undo, so that the next apply can bring the values back
#[derive(Debug, Args)]
struct Lift {
    /// Prefix that has the hold
    #[arg(value_parser = parse_prefix)]
    prefix: String,

    /// ID of the rollback or undo [default: all that have a hold]
    id: Option<String>,

    #[command(flatten)]
    remote: Remote,
}

/// Stop managing a prefix with deployments
///
/// You can then deploy to prefixes above or below it. Its keys and its list of deployments are kept.
#[derive(Debug, Args)]
struct Release {
    /// Prefix that has a current deployment
    #[arg(value_parser = parse_prefix)]
    prefix: String,

    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,

    #[command(flatten)]
    remote: Remote,
}

impl Deployments {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        match self.action {
            Action::List(list) => list.run(environment).await,
            Action::Lift(lift) => lift.run(environment).await,
            Action::Release(release) => release.run(environment).await,
            Action::Status { wait, selection } => {
                let reporting = async |writer: Writer<'_>, found: &Deployment| {
                    status::run(writer, found, environment).await
                };
                selection.with(environment, wait, reporting).await
            }
            Action::Show { reveal, selection } => {
                let showing = async |writer: Writer<'_>, found: &Deployment| {
                    show(writer, found, reveal).await
                };
                selection.with(environment, WaitOptions::NONE, showing).await
            }
            Action::Undo(Undo { hold, message, dry_run, yes, reveal, wait, selection }) => {
                let undoing = async |writer: Writer<'_>, found: &Deployment| {
                    let (reveal, message) = (reveal.reveal(), message.as_deref());
                    let revert = Revert { writer, reveal, message, dry_run, yes, hold };
                    if selection.id.is_some() {
                        revert.undo(found).await
                    } else {
                        revert.undo_last(found).await
                    }
                };
                selection.with(environment, wait, undoing).await
            }
        }
    }
}

impl Selection {
    async fn with(
        &self,
        environment: &Environment,
        options: WaitOptions,
        work: impl AsyncFnOnce(Writer<'_>, &Deployment) -> CommandResult,
    ) -> CommandResult {
        let client = self.remote.fixed_client(environment).await?;
        let reporter = &Reporter::of_command(&self.remote);
        let writer = Writer { client: &client, reporter, options };
        work(writer, &writer.find(&self.prefix, self.id.as_deref()).await?).await
    }
}

impl List {
    async fn run(self, environment: &Environment) -> CommandResult {
        let (client, prefix) =
            (self.remote.fixed_client(environment).await?, self.prefix.trim_matches('/'));
        let mut found =
            lookup::list(&client, prefix, self.limit.saturating_add(1), |_| true).await?;
        let has_more = found.len() > self.limit;
        found.truncate(self.limit);
        let heading = ["ID", "PREFIX", "WHEN", "BY", "COMMIT", "STATE", "MESSAGE"];
        output::list(&found, self.remote.json, heading, |deployment| {
            let commit = format::or_dash(deployment.commit.as_deref().map(git::short));
            let Deployment { id, prefix, timestamp, message, state: found, .. } = deployment;
            let held = if deployment.held { ",held" } else { "" };
            let subject = message.lines().next().unwrap_or_default();
            let cells: [&str; 7] = [
                id,
                prefix,
                &format::time(*timestamp),
                &author(deployment),
                &commit,
                &format!("{}{held}", state(*found)),
                subject,
            ];
            cells.map(|cell| escaped(cell).to_string())
        })?;
        if has_more {
            output::notice("there are earlier deployments; a higher --limit lists them");
        }
        Ok(())
    }
}

impl Lift {
    async fn run(self, environment: &Environment) -> CommandResult {
        let (client, prefix) = (&self.remote.fixed_client(environment).await?, &self.prefix);
        let reporter = &Reporter::of_command(&self.remote);
        let writer = Writer { client, reporter, options: WaitOptions::NONE };
        // A hold outlasts its entry in the list, so an id that is not found there may still be right.
        let found = match &self.id {
            Some(id) => writer.search(prefix, id).await?.map(|found| found.id),
            None => None,
        };
        let id = found.or(self.id);
        let lifted = client.lift_holds(prefix, id.as_deref()).await?;
        if lifted.is_empty() {
            let of = id.map_or_default(|id| format!(" of {id}"));
            let list = writer.command("list", prefix);
            return Err(Failure::new(format!("{prefix} has no hold{of}; see: {list}")));
        }
        for hold in &lifted {
            writer.report(prefix, &Event::HoldEnded { id: &hold.id });
        }
        Ok(())
    }
}

impl Release {
    async fn run(self, environment: &Environment) -> CommandResult {
        let (client, prefix) = (self.remote.fixed_client(environment).await?, &self.prefix);
        Writer {
            client: &client,
            reporter: &Reporter::of_command(&self.remote),
            options: WaitOptions::NONE,
        }
        .find(prefix, None)
        .await?;
        let question =
            format!("The next apply to {} then accepts any commit. Release it?", escaped(prefix));
        question::confirm(&client, self.yes, &question).await?;
        let last = client.release_prefix(prefix).await?;
        if self.remote.json {
            return output::report_json(&last);
        }
        output::report(format_args!("{} is released, and keeps its keys", escaped(prefix)))
    }
}

async fn show(writer: Writer<'_>, found: &Deployment, reveal: RevealOptions) -> CommandResult {
    let details = writer.client.deployment(&found.prefix, Some(&found.id)).await?;
    let is_json = writer.reporter.is_json;
    if is_json {
        output::report_json(&details.deployment)?;
    } else {
        print_record(&details.deployment)?;
    }
    let changes = masked(writer.client, &found.prefix, &details.changes, reveal.reveal()).await;
    changes.iter().try_for_each(|change| change.print(is_json))?;
    if (changes.len() as u64) < found.created + found.changed + found.deleted {
        output::notice(
            "some changes are not shown: you may not read them, or they have not reached this node",
        );
    }
    Ok(())
}

fn print_record(deployment: &Deployment) -> CommandResult {
    let Deployment { id, prefix, created, changed, deleted, .. } = deployment;
    let current = if deployment.current { ", current" } else { "" };
    let rows = [
        ("id", Some(id.clone())),
        ("prefix", Some(prefix.clone())),
        ("stage", deployment.intent.as_ref().and_then(|intent| intent.stage.clone())),
        ("state", Some(format!("{}{current}", state(deployment.state)))),
        (
            "check",
            deployment.intent.as_ref().and_then(|intent| check(intent.check)).map(str::to_owned),
        ),
        ("written", Some(format::time(deployment.timestamp))),
        ("by", Some(author(deployment))),
        ("commit", deployment.commit.clone()),
        ("message", Some(deployment.message.clone()).filter(|message| !message.is_empty())),
        ("undoes", deployment.undoes.clone()),
        ("restores", deployment.restores.clone()),
        ("hold", deployment.held.then(|| "keeps the bad values out".to_owned())),
        (
            "reverses",
            deployment
                .intent
                .as_ref()
                .map(|it| it.reverses.join(", "))
                .filter(|ids| !ids.is_empty()),
        ),
        ("schemas", Some(deployment.schemas().join(", ")).filter(|patterns| !patterns.is_empty())),
        ("keys", Some(format!("{created} created, {changed} changed, {deleted} deleted"))),
    ];
    let mut rows = rows.into_iter().filter_map(|(label, text)| Some((label, text?)));
    rows.try_for_each(|(label, text)| output::report(format_args!("{label:8}  {}", escaped(&text))))
}

fn author(deployment: &Deployment) -> String {
    format::author(deployment.author_name.as_deref(), deployment.author)
}

pub(super) const fn state(state: DeploymentState) -> &'static str {
    match state {
        DeploymentState::Applied => "applied",
        DeploymentState::Checking => "checking",
        DeploymentState::Failed => "failed",
        DeploymentState::Undone => "undone",
    }
}

const fn check(result: CheckResult) -> Option<&'static str> {
    match result {
        CheckResult::None => None,
        CheckResult::Pending => Some("not ended"),
        CheckResult::Passed => Some("passed"),
        CheckResult::Failed => Some("failed"),
    }
}
