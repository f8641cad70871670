//! The condition `BackedUp`. The nodes report their backups, so it also covers those of `config.backup_schedule`.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kvs_types::UnixMillis;

use crate::backup::time_in_name;
use crate::crd::{KvsCluster, KvsClusterStatus};
use crate::names::Names;
use crate::observed::Ordinal;
use crate::ready::ReadyCondition;

const KIND: &str = "BackedUp";
const FAILED: &str = "BackupFailed";
/// Precedes the name at the end of the message, which keeps it while its node is away.
const LAST: &str = "the last backup is ";

/// The answers of the nodes.
#[derive(Clone, Debug, Default)]
pub struct BackupReport(pub BTreeMap<Ordinal, MemberBackups>);

#[derive(Clone, Debug, Default)]
pub struct MemberBackups {
    /// The name of its last backup.
    pub last: Option<String>,
    /// Why it has failed to make one, or to write to its target, since then.
    pub failure: Option<String>,
}

impl BackupReport {
    pub fn add_to(&self, status: &mut KvsClusterStatus, cluster: &KvsCluster, now: UnixMillis) {
        let before = cluster.status.clone().unwrap_or_default();
        let reported = self.0.values().filter_map(|member| with_time(member.last.as_ref()?));
        let last = reported.chain(last(&before)).max().map(|(_, name)| format!("{LAST}{name}"));
        let failure = self.0.iter().find_map(|(ordinal, member)| {
            Some(format!("{}: {}", Names::of(cluster).pod(*ordinal), member.failure.as_ref()?))
        });
        // A node that does not answer has not recovered.
        let is_incomplete = self.0.len() < status.members.len().max(1);
        let failure = failure.or_else(|| last_failure(&before).filter(|_| is_incomplete));
        let ready = match (failure, last) {
            (Some(why), Some(last)) => ReadyCondition::not_ready(FAILED, format!("{why}; {last}")),
            (Some(why), None) => ReadyCondition::not_ready(FAILED, why),
            (None, Some(message)) => {
                ReadyCondition { message, ..ReadyCondition::ready("Succeeded") }
            }
            (None, None) => ReadyCondition::not_ready("NoBackup", "no node has reported a backup"),
        };
        let generation = cluster.metadata.generation;
        status.conditions.push(ready.condition_of_type(KIND, &before.conditions, generation, now));
    }
}

/// The time and the name of the last backup.
pub(super) fn last(status: &KvsClusterStatus) -> Option<(UnixMillis, &str)> {
    with_time(condition(status)?.message.rsplit_once(LAST)?.1)
}

fn last_failure(status: &KvsClusterStatus) -> Option<String> {
    let message = &condition(status).filter(|it| it.reason == FAILED)?.message;
    message.split(&format!("; {LAST}")).next().map(str::to_owned)
}

fn condition(status: &KvsClusterStatus) -> Option<&Condition> {
    status.conditions.iter().find(|it| it.type_ == KIND)
}

fn with_time(name: &str) -> Option<(UnixMillis, &str)> {
    Some((time_in_name(name)?, name))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::status::with_summary;

    const OLD: &str = "kvs-ff-20270104T030000000Z";
    const NEW: &str = "kvs-aa-20270105T030000000Z";

    #[test]
    fn the_last_backup_and_a_failure_stay_while_their_node_is_away() {
        let spec = serde_json::from_value(json!({ "storage": { "size": "1Gi" } })).unwrap();
        let mut cluster = KvsCluster::new("db", spec);
        let members = [0, 1].map(|ordinal| json!({ "ordinal": ordinal, "state": "InSync" }));
        let failing = format!("db-1: full; the last backup is {NEW}");
        let fine = format!("the last backup is {NEW}");
        for (answers, reason, message) in [
            (&[(None, None), (None, None)][..], "NoBackup", "no node has reported a backup"),
            (&[(None, None), (None, Some("full"))], FAILED, "db-1: full"),
            (&[(Some(OLD), None), (Some(NEW), None)], "Succeeded", &fine),
            (&[(Some(OLD), None)], "Succeeded", &fine),
            (&[(Some(OLD), None), (Some(NEW), Some("full"))], FAILED, &failing),
            (&[(Some(OLD), None)], FAILED, &failing),
            (&[], FAILED, &failing),
            (&[(Some(OLD), None), (None, None)], "Succeeded", &fine),
        ] {
            let answers = answers.iter().map(|(last, failure)| MemberBackups {
                last: last.map(str::to_owned),
                failure: failure.map(str::to_owned),
            });
            let mut status = serde_json::from_value(json!({ "members": members })).unwrap();
            BackupReport((0..).zip(answers).collect()).add_to(&mut status, &cluster, UnixMillis(0));
            let found = condition(&status).unwrap();
            assert_eq!((found.reason.as_str(), found.message.as_str()), (reason, message));
            let last = json!({ "name": NEW, "time": "2027-01-05T03:00:00Z" });
            assert_eq!(
                json!(with_summary(status.clone()).last_backup),
                json!(message.ends_with(NEW).then_some(last))
            );
            cluster.status = Some(status);
        }
    }
}
