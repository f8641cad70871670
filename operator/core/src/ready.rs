//! The condition `Ready` of all kinds but `KvsCluster` and `KvsBackup`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kvs_types::UnixMillis;

use crate::status::time;

/// The condition `Ready` before it has a time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadyCondition {
    pub ready: bool,
    /// CamelCase reason, which programs may match.
    pub reason: &'static str,
    /// Empty if there is nothing to explain.
    pub message: String,
}

impl ReadyCondition {
    pub const fn ready(reason: &'static str) -> Self {
        Self { ready: true, reason, message: String::new() }
    }

    pub fn not_ready(reason: &'static str, message: impl Into<String>) -> Self {
        Self { ready: false, reason, message: message.into() }
    }

    /// The time of the last transition is kept while the status stays the same.
    pub fn condition(
        &self,
        before: &[Condition],
        generation: Option<i64>,
        now: UnixMillis,
    ) -> Condition {
        self.condition_of_type(READY, before, generation, now)
    }

    /// The same as a condition other than `Ready`.
    pub(crate) fn condition_of_type(
        &self,
        kind: &str,
        before: &[Condition],
        generation: Option<i64>,
        now: UnixMillis,
    ) -> Condition {
        let status = if self.ready { "True" } else { "False" };
        let same = |was: &&Condition| was.type_ == kind && was.status == status;
        let since = before.iter().find(same).map(|was| was.last_transition_time.clone());
        Condition {
            last_transition_time: since.unwrap_or_else(|| time(now)),
            message: self.message.clone(),
            observed_generation: generation,
            reason: self.reason.to_owned(),
            status: status.to_owned(),
            type_: kind.to_owned(),
        }
    }

    pub fn status_message(&self) -> Option<String> {
        Some(self.message.clone()).filter(|message| !message.is_empty())
    }
}

const READY: &str = "Ready";

/// The condition at a site that leaves a change, such as "create the user", to `spec.ownerSite`. A refusal is not in the
/// store, so this site cannot tell it from a manifest that the owner lacks, or from a link that is down.
pub fn awaiting_owner(owner_site: Option<&str>, change: &str) -> ReadyCondition {
    let owner =
        owner_site.map_or_else(|| "the first site".to_owned(), |site| format!("site {site}"));
    let message = format!(
        "{owner} has to {change}: apply the same manifest there, see whether its status reports a refusal, \
         and check the links; or change spec.ownerSite at all sites"
    );
    ReadyCondition::not_ready("AwaitingOwner", message)
}
