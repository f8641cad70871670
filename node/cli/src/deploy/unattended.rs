//! `kvs apply` for a program that keeps one prefix equal to a folder, as the operator does. It asks no question, and tells a
//! refusal from a failure that may pass.

use std::path::Path;

use kvs_client::Client;
use kvs_config::Duration;
use serde::{Deserialize, Serialize};

use super::delivery::WaitOptions;
use super::git::Git;
use super::interruption::Interruption;
use super::plan::Plan;
use super::refusals::{self, Allowed, AllowedAccess};
use super::review::{self, Origin, Review};
use super::rollout::Rollout;
use super::source::{Purpose, SourceOptions, read_manifest};
use super::state::Caller;
use super::target::{Target, parse_prefix};
use super::writer::Writer;
use super::{access, manifest};
use crate::import::folder::Secrets;
use crate::remote::Remote;
use crate::{Failure, block_on, output};

/// The caller tries again, and the next run continues where this one has ended.
const WAIT: WaitOptions = WaitOptions { wait: None, timeout: Duration::seconds(3) };
const TIMEOUT: Duration = Duration::seconds(20);
/// The keys that a message names.
const NAMED: usize = 5;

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
    /// Nothing was changed, and a person has to act.
    Refused(String),
    /// Another run may succeed.
    Failed(String),
}

impl Request {
    /// Blocks until the run has ended. Like the command, it prints its progress.
    pub fn run(&self, folder: &Path, client: &Client) -> Outcome {
        let mut outcome = Outcome::Failed(format!("the node has not answered within {TIMEOUT}"));
        let ended = block_on(async {
            let applying = output::with_notices(Box::pin(self.apply(folder, client)));
            if let Ok((result, printed)) = tokio::time::timeout(TIMEOUT.into(), applying).await {
                outcome = result?;
                if let Outcome::Equal { notices, .. } = &mut outcome {
                    *notices = printed;
                }
            }
            Ok(())
        });
        ended.map_or_else(|failure| Outcome::Failed(failure.to_string()), |()| outcome)
    }

    async fn apply(&self, folder: &Path, client: &Client) -> Result<Outcome, Failure> {
        let target = match self.read(folder) {
            Ok(target) => target,
            Err(invalid) => return Ok(Outcome::Refused(invalid.to_string())),
        };
        if target.has_instances() {
            output::notice("`instances` has no effect here, since only `kvs apply` runs checks");
        }
        let (remote, origin, message) =
            (&Remote::default(), &Origin::Files(Git::NotInstalled), &self.message);
        let (caller, allowed) = (Caller::read(client).await?, self.allowed());
        let review = Review {
            client,
            remote,
            target: &target,
            origin,
            caller,
            allowed,
            message: Some(message),
        };
        let states = review.read_states().await?;
        let plans = &review.plans(&states).await;
        let changed = plans.iter().any(|plan| !plan.is_empty());
        let existing =
            plans.iter().flat_map(|plan| &plan.changes).filter_map(|change| change.before);
        let replaced: Vec<_> = existing.map(|item| item.key.clone()).collect();
        let is_permitted = match self.permitted {
            Permitted::Nothing => !changed,
            Permitted::NewKeys => replaced.is_empty(),
            Permitted::Everything => true,
        };
        if !is_permitted {
            return Ok(Outcome::NotPermitted(replaced));
        }
        if let Err(refusal) =
            review::refuse(self.reasons(&review, plans).await?, "Nothing was changed.")
        {
            return Ok(Outcome::Refused(refusal.to_string()));
        }
        let (writer, interruption) =
            (Writer { client, remote, options: WAIT }, Interruption::never());
        Box::pin(Rollout { writer, plans, message, commit: None, check: None, interruption }.run())
            .await?;
        let deployment = client.full().delivery(&self.prefix, None, false).await?.current;
        let keys = target.stages.iter().map(|stage| stage.values.len()).sum();
        Ok(Outcome::Equal { deployment, keys, changed, notices: Vec::new() })
    }

    /// Those of the command, and what its user would have seen in the plan.
    async fn reasons(
        &self,
        review: &Review<'_>,
        plans: &[Plan<'_>],
    ) -> Result<Vec<String>, Failure> {
        let mut reasons = review.reasons(plans, None).await?;
        for plan in plans {
            if reasons.is_empty() && !self.allows_wider_access {
                reasons.extend(access::renamed_secret(plan, |_, _| true));
            }
            let deleted: Vec<_> = plan
                .changes
                .iter()
                .filter(|it| it.after.is_none())
                .map(|it| it.key)
                .take(NAMED)
                .collect();
            if !self.allows_mass_delete
                && !deleted.is_empty()
                && refusals::mass_delete(plan).is_some()
            {
                reasons.push(format!("the keys without a file include {}", deleted.join(", ")));
            }
        }
        Ok(reasons)
    }

    fn read(&self, folder: &Path) -> Result<Target, Failure> {
        let (prefix, name) = (parse_prefix(&self.prefix).map_err(Failure::new)?, manifest::NAME);
        let manifest = read_manifest(folder)?;
        // Nobody sees a plan here, so a forgotten manifest would silently rename the keys, and leave secrets without their modes.
        if !folder.join(name).exists() {
            return Err(Failure::new(format!(
                "there is no {name} among the files; one with `merge: true` parses them"
            )));
        }
        if manifest.secrets != Secrets::Ordinary {
            return Err(Failure::new(format!(
                "{name}: there is no key of SOPS here; remove `read.sops`, and provide decrypted files"
            )));
        }
        let source = SourceOptions::of_one_stage(&manifest, prefix, self.stage.clone());
        let target = source.read(folder, &Git::NotInstalled, Purpose::Deployment, false)?;
        match target.stages.iter().find(|stage| stage.prefix != self.prefix) {
            Some(other) => Err(Failure::new(format!(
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
