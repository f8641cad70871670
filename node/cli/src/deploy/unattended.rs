//! `kvs apply` for a program that keeps one prefix equal to a folder, as the operator does. It asks no question, and tells a
//! refusal from a failure that may pass.

use std::path::Path;

use kvs_client::{Client, DeploymentWriter, Reversal};
use kvs_config::Duration;
use kvs_formats::diagnostic::Audience;
use serde::{Deserialize, Serialize};

use super::delivery::WaitOptions;
use super::git::Git;
use super::interruption::Interruption;
use super::manifest;
use super::plan::Plan;
use super::refusals::{Allowed, AllowedAccess};
use super::reporter::Reporter;
use super::review::{Origin, Review};
use super::run::{Run, Supervisor};
use super::source::{Purpose, SourceOptions, read_manifest};
use super::state::Caller;
use super::target::{Target, parse_prefix};
use super::writer::Writer;
use crate::block_on;
use crate::fault::Fault;
use crate::import::folder::Secrets;

/// The caller tries again, and the next run continues where this one has ended.
const WAIT: WaitOptions = WaitOptions { wait: None, timeout: Duration::seconds(3) };
const TIMEOUT: Duration = Duration::seconds(20);

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Request {
    /// Nothing outside it is changed, whatever the manifest says.
    pub prefix: String,
    /// By default, the stage with that prefix.
    pub stage: Option<String>,
    pub message: String,
    pub permitted: Permitted,
    pub allows_mass_delete: bool,
    pub allows_wider_access: bool,
    /// How the program names itself in the records of its deployments.
    pub writer: Option<DeploymentWriter>,
    /// Whether it has the files from a Secret of Kubernetes.
    pub is_secret: bool,
}

/// The changes that a run may make.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Permitted {
    #[default]
    Nothing,
    NewKeys,
    Everything,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The prefix is equal to the files.
    Equal { deployment: Option<String>, keys: usize, changed: bool, notices: Vec<String> },
    /// Nothing was changed. These existing keys would have been replaced or deleted.
    NotPermitted(Vec<String>),
    /// Nothing was changed, and a person has to act. The holds are among the reasons.
    Refused { reasons: String, holds: Vec<Reversal> },
    /// Another run may succeed.
    Failed(String),
}

impl Request {
    /// Blocks until the run has ended. Like the command, it prints its progress.
    pub fn run(&self, folder: &Path, client: &Client) -> Outcome {
        let mut permission =
            Permission { permitted: self.permitted, has_changes: false, holds: Vec::new() };
        let mut outcome = Outcome::Failed(format!("the node has not answered within {TIMEOUT}"));
        let ended = block_on(async {
            let applying = Box::pin(self.apply(folder, client, &mut permission));
            if let Ok(Ok(ended) | Err(ended)) = tokio::time::timeout(TIMEOUT.into(), applying).await
            {
                outcome = ended;
            }
            Ok(())
        });
        if let Outcome::Refused { holds, .. } = &mut outcome {
            *holds = permission.holds;
        }
        ended.map_or_else(|failure| Outcome::Failed(failure.to_string()), |()| outcome)
    }

    /// An error is an outcome that has ended the run early.
    async fn apply(
        &self,
        folder: &Path,
        client: &Client,
        permission: &mut Permission,
    ) -> Result<Outcome, Outcome> {
        let reporter = &Reporter::of_resource();
        let target = &self.read(folder, reporter).map_err(Permission::refusal)?;
        if target.has_instances() {
            reporter.notice("`instances` has no effect here, since only `kvs apply` runs checks");
        }
        let review = Review {
            client,
            reporter,
            target,
            origin: &Origin::Files(Git::NotInstalled),
            caller: Caller::read(client).await.map_err(Fault::from)?,
            allowed: self.allowed(),
            message: Some(&self.message),
            shows_plan: false,
            program: self.writer.clone(),
        };
        let writer = Writer { client, reporter, options: WAIT };
        let ends_holds = self.permitted == Permitted::Everything;
        Run { review, writer, check: None, records_commit: false, ends_holds }
            .apply(permission)
            .await?;
        let delivery = client.delivery(&self.prefix, None, false).await;
        Ok(Outcome::Equal {
            deployment: delivery.map_err(Fault::from)?.current,
            keys: target.stages.iter().map(|stage| stage.values.len()).sum(),
            changed: permission.has_changes,
            notices: reporter.notices(),
        })
    }

    fn read(&self, folder: &Path, reporter: &Reporter) -> Result<Target, Fault> {
        let (prefix, name) = (parse_prefix(&self.prefix).map_err(Fault::new)?, manifest::NAME);
        let manifest = read_manifest(folder)?;
        // Nobody sees a plan here, so a forgotten manifest would silently rename the keys, and leave secrets without their modes.
        if !folder.join(name).exists() {
            return Err(Fault::new(format!(
                "there is no {name} among the files; one with `merge: true` parses them"
            )));
        }
        if manifest.secrets != Secrets::Ordinary {
            return Err(Fault::new(format!(
                "{name}: there is no key of SOPS here; remove `read.sops`, and provide decrypted files"
            )));
        }
        let source =
            SourceOptions::of_one_stage(&manifest, prefix, self.stage.clone(), self.is_secret);
        let target =
            source.read(folder, &Git::NotInstalled, Purpose::Deployment, false, reporter)?;
        match target.stages.iter().find(|stage| stage.prefix != self.prefix) {
            Some(other) => Err(Fault::new(format!(
                "{name}: the stage has the prefix {}, and not {}",
                other.prefix, self.prefix
            ))),
            None => Ok(target),
        }
    }

    /// The caller is the only writer of the prefix, so no other job or site can overtake it.
    const fn allowed(&self) -> Allowed {
        let access = AllowedAccess { wider: self.allows_wider_access };
        Allowed {
            mass_delete: self.allows_mass_delete,
            any_commit: true,
            unreachable_sites: true,
            access,
        }
    }
}

impl From<Fault> for Outcome {
    fn from(fault: Fault) -> Self {
        Self::Failed(fault.message(Audience::Resource))
    }
}

/// Decides in place of a person.
struct Permission {
    permitted: Permitted,
    has_changes: bool,
    holds: Vec<Reversal>,
}

impl Supervisor for Permission {
    type Stop = Outcome;

    async fn inspect(&mut self, plans: &[Plan<'_>]) -> Result<(), Outcome> {
        self.has_changes = plans.iter().any(|plan| !plan.is_empty());
        let reversed = plans.iter().flat_map(|plan| &plan.state.report.reversed);
        self.holds = reversed.filter(|it| it.held).cloned().collect();
        let existing = plans.iter().flat_map(|plan| &plan.changes).filter_map(|it| it.before);
        let replaced: Vec<_> = existing.map(|item| item.key.clone()).collect();
        let is_permitted = match self.permitted {
            Permitted::Nothing => !self.has_changes,
            Permitted::NewKeys => replaced.is_empty(),
            Permitted::Everything => true,
        };
        if is_permitted { Ok(()) } else { Err(Outcome::NotPermitted(replaced)) }
    }

    fn refusal(reasons: Fault) -> Outcome {
        Outcome::Refused { reasons: reasons.message(Audience::Resource), holds: Vec::new() }
    }

    async fn confirm(&self, _: &[Plan<'_>]) -> Result<(), Outcome> {
        Ok(())
    }

    async fn watch(
        &self,
        rollout: impl AsyncFnOnce(Interruption) -> Result<(), Fault>,
    ) -> Result<(), Outcome> {
        Ok(rollout(Interruption::never()).await?)
    }
}
