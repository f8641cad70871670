//! `kvs plan` and `kvs apply`.
//!
//! 1. `source` turns a folder and its `manifest` into a `target`: `reader` reads the files, and `layers` combines them.
//!    `state` reads what the node has.
//! 2. `plan` finds the differences, and `refusals` the reasons against them, both without I/O. `review` adds `violations` of
//!    schemas, and the reasons of the node, of `commits`, of `holds` and of the `access` to keys.
//! 3. `schedule` decides what each stage needs. `rollout` writes the `stage`, waits for its `delivery`, runs the `check`, and
//!    undoes all stages if that fails. A check is a `script`, an `instance_check` with its `verdict`, or both.
//!
//! `records` has `kvs deployment`, and `revert` what that shares with `kvs rollback`. `run` is the sequence of steps 2 and 3,
//! which [`unattended`] takes for the operator too. These steps print no notice or failure: they pass diagnostics to a `reporter`,
//! or return them.

mod access;
mod changes;
mod check;
mod checkout;
mod commits;
mod delivery;
mod directives;
mod document;
mod exit;
mod git;
mod groups;
pub mod holds;
mod instance_check;
mod instance_report;
mod interruption;
mod large_schemas;
mod layers;
mod lookup;
mod manifest;
mod markdown;
mod offline;
mod outlook;
mod overrides;
mod plan;
mod plan_file;
mod plan_output;
mod progress;
mod quotas;
mod reader;
mod records;
mod refusals;
mod reporter;
mod revert;
mod review;
mod rollout;
mod run;
mod schedule;
mod script;
mod secrets;
mod settings;
mod source;
mod stage;
mod state;
mod status;
mod target;
pub mod unattended;
mod unmatched;
mod verdict;
mod violations;
mod writer;

use std::path::{Path, PathBuf};

use clap::Args;
use kvs_client::Client;
use kvs_system::config::Environment;

pub(crate) use self::access::{CONCURRENCY, by_mode};
pub(crate) use self::changes::{KeyChange, RevealOptions, ShowSecrets};
use self::check::{Check, CheckOptions};
pub(crate) use self::delivery::WaitOptions;
use self::git::Git;
use self::interruption::Interruption;
pub(crate) use self::lookup::is_id;
pub(crate) use self::outlook::note_overwriters;
use self::plan_output::Form;
pub use self::records::Deployments;
use self::refusals::Allowed;
pub(crate) use self::reporter::Reporter;
pub(crate) use self::revert::Revert;
use self::review::{Origin, Review};
use self::run::{Run, Supervisor};
use self::source::{Purpose, SourceOptions};
use self::state::Caller;
pub(crate) use self::state::values;
use self::target::Target;
pub(crate) use self::target::{below, name_below, parse_prefix};
pub(crate) use self::writer::Writer;
pub use self::writer::new_id;
use crate::difference::Extent;
use crate::fault::Fault;
use crate::remote::Remote;
use crate::{CommandResult, Failure, output, question};

/// Show what `kvs apply` would change.
///
/// Fails if the apply would be refused. With a read-only token, it checks everything except write permissions. Values
/// whose names look like secrets are hidden.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs plan config --under shop
  kvs plan config --no-values --exit-code     the stages of config/kvs-apply.yaml
  kvs plan config --out reviewed.plan         for `kvs apply reviewed.plan`
  kvs plan config --skip-secrets              without the SOPS key
  kvs plan config --offline --stage prod      the merged values, without a node")]
#[expect(clippy::struct_excessive_bools, reason = "each is an option of the command")]
pub struct Plan {
    /// Folder or file with the values
    #[arg(required_unless_present = "manifest_schema")]
    folder: Option<PathBuf>,

    /// Print each stage's values without contacting a node, and check them against their schemas and the default limits
    #[arg(long, conflicts_with_all = ["exit_code", "out", "markdown"])]
    offline: bool,

    /// With --offline, accept files that exceed the default limits
    #[arg(long, requires = "offline")]
    skip_limits: bool,

    /// Print the plan as Markdown, for a pull request
    #[arg(long, conflicts_with = "json")]
    markdown: bool,

    /// Do not shorten values or lists of fields; --markdown then fits a job summary (1 MB) instead of a comment
    #[arg(long, conflicts_with = "offline")]
    full: bool,

    /// Print the JSON Schema of kvs-apply.yaml, for editors
    #[arg(long, conflicts_with = "folder")]
    manifest_schema: bool,

    /// Exit with code 4 if there are differences
    #[arg(long)]
    exit_code: bool,

    /// Omit keys with the segment `secrets`, so that nothing is decrypted
    #[arg(long, conflicts_with = "out")]
    skip_secrets: bool,

    /// Save the plan for `kvs apply FILE`; the file contains all new values, including secrets
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,

    #[command(flatten)]
    common: Common,
}

/// Deploy a folder to a prefix, writing all changes or none.
///
/// Shows the plan and asks for confirmation. Keys that have no file are deleted. Files are read as in `kvs import`, but
/// one invalid file stops the deployment. The folder's kvs-apply.yaml can define stages, schemas, modes, groups and a
/// retention period. A stage with `instances` is undone unless those applications accept its values and keep running.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs apply config --under shop -m 'Larger carts'
  kvs apply config --yes --check ./error-rate --for 10m
  kvs apply config --stage prod --yes
  kvs apply reviewed.plan --yes --wait=90%

Exit codes: 0 success, 1 refused, 2 wrong usage, 3 no node at the address, 5 not confirmed within --timeout, \
6 check failed and all stages undone, 7 undo failed or outcome unknown.")]
pub struct Apply {
    /// Folder or file with the values, or a plan saved by `kvs plan --out`
    folder: PathBuf,

    /// Description of the deployment [default: the commit's subject]
    #[arg(long, short)]
    message: Option<String>,

    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,

    #[command(flatten)]
    wait: WaitOptions,

    #[command(flatten)]
    common: Common,

    #[command(flatten)]
    check: CheckOptions,
}

#[derive(Debug, Args)]
struct Common {
    #[command(flatten)]
    reveal: RevealOptions,

    #[command(flatten)]
    source: SourceOptions,

    #[command(flatten)]
    allowed: Allowed,

    #[command(flatten)]
    remote: Remote,
}

impl Plan {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        let (Some(folder), common) = (&self.folder, &self.common) else {
            return output::bytes(manifest::SCHEMA.as_bytes());
        };
        let reporter = &Reporter::of_command(&common.remote);
        if self.offline {
            let (target, _) =
                common.read(folder, Purpose::Validation, self.skip_secrets, reporter)?;
            return offline::run(
                &target,
                (common.allowed, self.skip_limits),
                common.reveal.reveal(),
                reporter,
            );
        }
        let result = Box::pin(self.compare(folder, environment, reporter)).await;
        if self.markdown {
            output::even_if_closed(output::bytes(
                markdown::ending(&result, &reporter.notices()).as_bytes(),
            ))?;
        }
        result
    }

    async fn compare(
        &self,
        folder: &Path,
        environment: &Environment,
        reporter: &Reporter,
    ) -> CommandResult {
        let purpose = if self.out.is_some() { Purpose::PlanFile } else { Purpose::Deployment };
        let (target, origin) = self.common.read(folder, purpose, self.skip_secrets, reporter)?;
        let client = self.common.remote.fixed_client(environment).await?;
        let review = self.common.review(&client, (&target, &origin), None, reporter).await?;
        let states = review.read_states().await?;
        let plans = review.plans(&states).await;
        let form = if self.markdown { Form::Markdown } else { Form::Text };
        let extent = if self.full { Extent::Full } else { Extent::Short };
        self.common.print(&client, &plans, form, extent).await?;
        review::refuse(review.reasons(&plans, None).await?, "This plan cannot be applied.")?;
        if let Some(file) = &self.out {
            plan_file::write(file, &review, &plans).await?;
        }
        let differs = self.exit_code && !plans.iter().all(plan::Plan::is_empty);
        if differs { Err(Failure::Printed { code: exit::DIFFERS }) } else { Ok(()) }
    }
}

impl Apply {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        let remote = &self.common.remote;
        let script = self.check.script(script::CheckedStore::of(remote, environment))?;
        let reporter = &Reporter::of_command(remote);
        let (target, origin) =
            self.common.read(&self.folder, Purpose::Deployment, false, reporter)?;
        let check = self.check.check(script, &target, self.wait)?;
        let message = self.message.as_deref().or(target.subject.as_deref()).unwrap_or_default();
        let (client, check) = (&remote.fixed_client(environment).await?, check.as_ref());
        let review =
            self.common.review(client, (&target, &origin), Some(message), reporter).await?;
        let writer = Writer { client, reporter, options: self.wait };
        let run = Run { review, writer, check, records_commit: self.yes, ends_holds: true };
        Box::pin(run.apply(&mut Person { command: &self, client, check })).await
    }
}

/// Whoever runs `kvs apply`.
struct Person<'a> {
    command: &'a Apply,
    client: &'a Client,
    check: Option<&'a Check>,
}

impl Supervisor for Person<'_> {
    type Stop = Failure;

    async fn inspect(&mut self, plans: &[plan::Plan<'_>]) -> CommandResult {
        self.command.common.print(self.client, plans, Form::Text, Extent::Short).await
    }

    fn refusal(reasons: Fault) -> Failure {
        reasons.into()
    }

    async fn confirm(&self, plans: &[plan::Plan<'_>]) -> CommandResult {
        let question = if !plans.iter().all(plan::Plan::is_empty) {
            "Apply?"
        } else if plans.iter().any(|plan| check::resumes(self.check, plan)) {
            "Repeat the unfinished check, and undo its rollout if it fails?"
        } else {
            return Ok(());
        };
        question::confirm(self.client, self.command.yes, question).await
    }

    async fn watch(
        &self,
        rollout: impl AsyncFnOnce(Interruption) -> Result<(), Fault>,
    ) -> CommandResult {
        Interruption::during(rollout).await
    }
}

impl Common {
    fn read(
        &self,
        path: &Path,
        purpose: Purpose,
        skips_secrets: bool,
        reporter: &Reporter,
    ) -> Result<(Target, Origin), Failure> {
        if !plan_file::is_at(path) {
            let git = Git::find(path);
            return Ok((
                self.source.read(path, &git, purpose, skips_secrets, reporter)?,
                Origin::Files(git),
            ));
        }
        if self.source.is_given() || skips_secrets {
            return Err(Failure::usage(
                "a plan file has its prefixes, values and commit; omit the options for them",
            ));
        }
        let file = plan_file::read(path)?;
        Ok((file.target, Origin::PlanFile(file.basis)))
    }

    async fn review<'a>(
        &'a self,
        client: &'a Client,
        (target, origin): (&'a Target, &'a Origin),
        message: Option<&'a str>,
        reporter: &'a Reporter,
    ) -> Result<Review<'a>, Failure> {
        let caller = Caller::read(client).await?;
        Ok(Review {
            client,
            reporter,
            target,
            origin,
            caller,
            allowed: self.allowed,
            message,
            shows_plan: true,
            program: Some(writer::command_line()),
        })
    }

    async fn print(
        &self,
        client: &Client,
        plans: &[plan::Plan<'_>],
        form: Form,
        extent: Extent,
    ) -> CommandResult {
        let form = if self.remote.json { Form::Json } else { form };
        let reveal = self.reveal.reveal();
        output::even_if_closed(plan_output::print(client, plans, reveal, form, extent).await)
    }
}
