//! The condition `BackedUp`. The nodes report their backups, so it also covers those of `config.backup_schedule`.

use std::collections::BTreeMap;
use std::path::Path;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kvs_types::UnixMillis;

use crate::backup::time_in_name;
use crate::crd::{KvsCluster, KvsClusterStatus};
use crate::names::{DATA_DIRECTORY, Names};
use crate::observed::Ordinal;
use crate::ready::ReadyCondition;

const KIND: &str = "BackedUp";
const FAILED: &str = "BackupFailed";
/// Precedes the name at the end of the message, which keeps it while its node is away.
const LAST: &str = "the last backup is ";
/// Follows that name, with a pod's, if the backup is not in a separate target.
const ON_DISK: &str = ", on the disk of ";
const SET_TARGET: &str = "a backup is lost together with the disk of its node, so set spec.config.backup_target to a bucket, \
     or spec.storage.backupClaim, and then make a backup";

/// The answers of the nodes.
#[derive(Clone, Debug, Default)]
pub struct BackupReport(pub BTreeMap<Ordinal, MemberBackups>);

#[derive(Clone, Debug, Default)]
pub struct MemberBackups {
    /// Where it writes its backups.
    pub target: String,
    /// The name of its last backup.
    pub last: Option<String>,
    /// Why it has failed to make one, or to write to its target, since then.
    pub failure: Option<String>,
}

/// Of two reports of one backup, the one with a pod is greater. A node keeps reporting its last backup after its target has
/// changed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Backup {
    pub(super) time: UnixMillis,
    pub(super) name: String,
    /// The pod on whose disk it is, unless it is in a separate target.
    pod: Option<String>,
}

impl Backup {
    fn new(name: &str, pod: Option<String>) -> Option<Self> {
        Some(Self { time: time_in_name(name)?, name: name.to_owned(), pod })
    }

    /// The end of a message, which [`last`] reads.
    fn describe(&self) -> String {
        let place = self.pod.as_ref().map_or_default(|pod| format!("{ON_DISK}{pod}"));
        format!("{LAST}{}{place}", self.name)
    }
}

impl BackupReport {
    pub fn add_to(&self, status: &mut KvsClusterStatus, cluster: &KvsCluster, now: UnixMillis) {
        let before = cluster.status.clone().unwrap_or_default();
        let names = Names::of(cluster);
        let reported = self.0.iter().filter_map(|(ordinal, member)| {
            let is_on_disk = Path::new(&member.target).starts_with(DATA_DIRECTORY);
            Backup::new(member.last.as_ref()?, is_on_disk.then(|| names.pod(*ordinal)))
        });
        let last = reported.chain(last(&before)).max();
        let failure = self.0.iter().find_map(|(ordinal, member)| {
            Some(format!("{}: {}", names.pod(*ordinal), member.failure.as_ref()?))
        });
        // A node that does not answer has not recovered.
        let is_incomplete = self.0.len() < status.members.len().max(1);
        let failure = failure.or_else(|| last_failure(&before).filter(|_| is_incomplete));
        let ready = match (failure, last) {
            (Some(why), Some(last)) => {
                ReadyCondition::not_ready(FAILED, format!("{why}; {}", last.describe()))
            }
            (Some(why), None) => ReadyCondition::not_ready(FAILED, why),
            (None, Some(last)) if last.pod.is_some() => ReadyCondition::not_ready(
                "OnDataDisk",
                format!("{SET_TARGET}; {}", last.describe()),
            ),
            (None, Some(last)) => {
                ReadyCondition { message: last.describe(), ..ReadyCondition::ready("Succeeded") }
            }
            (None, None) => ReadyCondition::not_ready("NoBackup", "no node has reported a backup"),
        };
        let generation = cluster.metadata.generation;
        status.conditions.push(ready.condition_of_type(KIND, &before.conditions, generation, now));
    }
}

pub(super) fn last(status: &KvsClusterStatus) -> Option<Backup> {
    let (_, text) = condition(status)?.message.rsplit_once(LAST)?;
    match text.split_once(ON_DISK) {
        Some((name, pod)) => Backup::new(name, Some(pod.to_owned())),
        None => Backup::new(text, None),
    }
}

fn last_failure(status: &KvsClusterStatus) -> Option<String> {
    let message = &condition(status).filter(|it| it.reason == FAILED)?.message;
    message.split(&format!("; {LAST}")).next().map(str::to_owned)
}

fn condition(status: &KvsClusterStatus) -> Option<&Condition> {
    status.conditions.iter().find(|it| it.type_ == KIND)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::status::with_summary;

    const OLD: &str = "kvs-ff-20270104T030000000Z";
    const NEW: &str = "kvs-aa-20270105T030000000Z";

    fn cluster() -> KvsCluster {
        let spec = serde_json::from_value(json!({ "storage": { "size": "1Gi" } })).unwrap();
        KvsCluster::new("db", spec)
    }

    #[test]
    fn only_a_backup_in_a_separate_target_counts() {
        let mut cluster = cluster();
        for (answer, holds, name) in [
            (Some(("/data/kvs/backups", OLD)), "False", OLD),
            (None, "False", OLD),
            (Some(("/backups/db", OLD)), "False", OLD),
            (Some(("/backups/db", NEW)), "True", NEW),
        ] {
            let answer = answer.map(|(target, last)| MemberBackups {
                target: target.to_owned(),
                last: Some(last.to_owned()),
                failure: None,
            });
            let mut status = KvsClusterStatus::default();
            BackupReport((2..).zip(answer).collect()).add_to(&mut status, &cluster, UnixMillis(0));
            let found = condition(&status).unwrap();
            assert_eq!(found.status, holds, "{found:?}");
            assert_eq!(found.message.ends_with("on the disk of db-2"), holds == "False");
            assert_eq!(with_summary(status.clone()).last_backup.unwrap().name, name);
            cluster.status = Some(status);
        }
    }

    #[test]
    fn the_last_backup_and_a_failure_stay_while_their_node_is_away() {
        let mut cluster = cluster();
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
                target: "s3://backups/db".to_owned(),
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
