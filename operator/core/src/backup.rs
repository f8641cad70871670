//! Decides the next step of a `KvsBackup`.
//!
//! Each backup is requested once. The status records the node and the time before the node is asked; after a
//! crash in between, the operator looks for a backup that the node started since, and does not ask again.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kvs_types::UnixMillis;
use uuid::Uuid;

use crate::crd::{BackupPhase, KvsBackupStatus};
use crate::names::Names;
use crate::observed::{ObservedMember, Ordinal};
use crate::status::time;
use crate::unchanged::is_same_text;

pub mod volume;

#[cfg(test)]
mod tests;

/// After this time, the status of a running backup points to the log of its node.
const SLOW: Duration = Duration::from_secs(30);

/// The cluster to back up.
#[derive(Clone, Debug)]
pub struct SourceCluster<'a> {
    pub names: &'a Names,
    /// Desired number of nodes; `None` if there is no such cluster.
    pub replicas: Option<u32>,
    /// The nodes that answer.
    pub members: &'a BTreeMap<Ordinal, ObservedMember>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackupStep {
    /// Nothing to do yet, for this reason.
    Wait(String),
    /// Ask this node for a backup.
    Start(Ordinal),
    /// This node was asked; look for the backup that it started since.
    FindStarted(Ordinal),
    /// This node is making the backup; ask for its progress.
    Poll(Ordinal),
    /// The node that made the backup is gone; look for the result through this one.
    FindFinished(Ordinal),
    Fail(String),
    Done,
}

pub fn next(status: &KvsBackupStatus, observed: &SourceCluster<'_>) -> BackupStep {
    let cluster = &observed.names.cluster;
    match (status.phase, observed.replicas) {
        (BackupPhase::Succeeded | BackupPhase::Failed, _) => BackupStep::Done,
        (BackupPhase::Pending, None) => {
            BackupStep::Wait(format!("there is no KvsCluster {cluster} in this namespace"))
        }
        (BackupPhase::Pending, Some(_)) => start(observed),
        (_, None) => BackupStep::Fail(format!("KvsCluster {cluster} was deleted meanwhile")),
        (phase, Some(replicas)) => continue_backup(phase, status, observed, replicas),
    }
}

/// Chooses the highest node that can: it is also the first to restart in a rollout, so a backup delays the
/// others least.
fn start(observed: &SourceCluster<'_>) -> BackupStep {
    let able = |member: &ObservedMember| member.is_serving() && !member.draining;
    let mut members = observed.members.iter().rev();
    match members.find(|(_, member)| able(member)) {
        Some((ordinal, _)) => BackupStep::Start(*ordinal),
        None if observed.replicas == Some(0) => {
            BackupStep::Wait(format!("{} has no running nodes", observed.names.cluster))
        }
        None => {
            BackupStep::Wait(format!("no node of {} can make a backup now", observed.names.cluster))
        }
    }
}

fn continue_backup(
    phase: BackupPhase,
    status: &KvsBackupStatus,
    observed: &SourceCluster<'_>,
    replicas: u32,
) -> BackupStep {
    let node: Option<Uuid> = status.node.as_deref().and_then(|node| node.parse().ok());
    let member = status.member.as_deref().unwrap_or_default();
    let mut members = observed.members.iter();
    if let Some((ordinal, _)) = members.find(|(_, one)| Some(one.node) == node) {
        return match phase {
            BackupPhase::Starting => BackupStep::FindStarted(*ordinal),
            _ => BackupStep::Poll(*ordinal),
        };
    }
    let all =
        replicas > 0 && u32::try_from(observed.members.len()).is_ok_and(|count| count >= replicas);
    match (all, phase, observed.members.keys().next()) {
        (true, BackupPhase::Running, Some(other)) => BackupStep::FindFinished(*other),
        (true, ..) => BackupStep::Fail(format!("the node of {member} is gone; {RETRY}")),
        (false, ..) => BackupStep::Wait(format!("{member} does not answer")),
    }
}

const RETRY: &str = "create another KvsBackup";

/// Records that a node is about to be asked.
pub fn requested(names: &Names, ordinal: Ordinal, member: &ObservedMember) -> KvsBackupStatus {
    KvsBackupStatus {
        phase: BackupPhase::Starting,
        member: Some(names.pod(ordinal)),
        node: Some(member.node.to_string()),
        asked: Some(MicroTime(instant(member.now))),
        ..KvsBackupStatus::default()
    }
}

/// The node refused, and nothing was started.
pub fn rejected(why: &str) -> KvsBackupStatus {
    let message = Some(why.to_owned());
    KvsBackupStatus { message, ..KvsBackupStatus::default() }
}

/// The same, unless the last request was refused for the same reason. Each request is recorded in the status, so asking until
/// the node accepts would write without end.
pub fn refused(before: &KvsBackupStatus, why: String, now: UnixMillis) -> KvsBackupStatus {
    if before.message.as_ref().is_some_and(|last| is_same_text(last, &why)) {
        failed(before, why + "; " + RETRY, now)
    } else {
        rejected(&why)
    }
}

/// The node is making the backup with this name.
pub fn started(status: &KvsBackupStatus, name: &str) -> KvsBackupStatus {
    KvsBackupStatus {
        phase: BackupPhase::Running,
        message: None,
        backup: Some(name.to_owned()),
        started: time_in_name(name).map(time),
        ..status.clone()
    }
}

pub fn waiting(status: &KvsBackupStatus, why: String) -> KvsBackupStatus {
    KvsBackupStatus { message: Some(why), ..status.clone() }
}

pub fn failed(status: &KvsBackupStatus, why: String, now: UnixMillis) -> KvsBackupStatus {
    KvsBackupStatus {
        phase: BackupPhase::Failed,
        message: Some(why),
        finished: Some(time(now)),
        ..status.clone()
    }
}

/// What a node reports about its backups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeBackups {
    /// The backup target.
    pub target: String,
    /// Name of the backup in progress.
    pub running: Option<String>,
    pub last: Option<FinishedBackup>,
    /// Name and reason.
    pub failure: Option<(String, String)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FinishedBackup {
    pub name: String,
    /// In bytes.
    pub size: u64,
    pub is_encrypted: bool,
    /// Completion time, if known.
    pub done: Option<UnixMillis>,
}

/// The status from the node's report; `None` if the node no longer knows the backup and the full list is
/// needed.
pub fn polled(
    status: &KvsBackupStatus,
    node: &NodeBackups,
    at: UnixMillis,
) -> Option<KvsBackupStatus> {
    let is = |name: &str| status.backup.as_deref() == Some(name);
    let status = KvsBackupStatus { target: Some(node.target.clone()), ..status.clone() };
    if node.running.as_deref().is_some_and(is) {
        return Some(KvsBackupStatus { message: slow_upload(&status, at), ..status });
    }
    if let Some(made) = node.last.as_ref().filter(|made| is(&made.name)) {
        return Some(succeeded(&status, made, at));
    }
    match &node.failure {
        Some((name, why)) if is(name) => Some(failed(&status, why.clone(), at)),
        _ => None,
    }
}

/// A node only logs the errors that it retries.
fn slow_upload(status: &KvsBackupStatus, now: UnixMillis) -> Option<String> {
    let is_slow = now >= time_in_name(status.backup.as_ref()?)?.after(SLOW);
    let pod = status.member.as_ref()?;
    (is_slow && status.target.as_ref()?.starts_with("s3://")).then(|| format!(
        "it has run for more than {SLOW:?}: if S3 or the source of its credentials fails, the node retries for up to an \
         hour, and `kubectl logs {pod}` shows the errors"
    ))
}

/// The status from the list of all backups, once the node no longer knows the backup.
pub fn find_finished(
    status: &KvsBackupStatus,
    list: &[FinishedBackup],
    at: UnixMillis,
) -> KvsBackupStatus {
    let name = status.backup.as_deref().unwrap_or_default();
    if let Some(made) = list.iter().find(|made| made.name == name) {
        return succeeded(status, made, at);
    }
    let why = format!("its node stopped during the backup; {RETRY}");
    failed(status, why, at)
}

/// Finds the backup of a node that was asked, where the operator crashed before it recorded the answer.
pub fn find_started(
    status: &KvsBackupStatus,
    node: &NodeBackups,
    list: &[FinishedBackup],
    at: UnixMillis,
) -> KvsBackupStatus {
    let asked = status.asked.as_ref().map(|asked| asked.0.as_millisecond());
    let since = |name: &&str| {
        let shown = time_in_name(name).and_then(|at| i64::try_from(at.0).ok());
        shown.zip(asked).is_some_and(|(shown, asked)| shown >= asked)
    };
    let failure = node.failure.as_ref().map(|(name, _)| name.as_str());
    let last = node.last.as_ref().map(|made| made.name.as_str());
    let listed = list.iter().map(|made| made.name.as_str()).filter(|name| is_by(name, status));
    let known = node.running.as_deref().into_iter().chain(last).chain(failure).chain(listed);
    match known.filter(since).min() {
        Some(name) => started(status, name),
        None => failed(
            status,
            format!("the operator stopped before the node started the backup; {RETRY}"),
            at,
        ),
    }
}

fn is_by(name: &str, status: &KvsBackupStatus) -> bool {
    let node = status.node.as_deref().unwrap_or_default().replace('-', "");
    let short = name.strip_prefix("kvs-").and_then(|rest| rest.split('-').next());
    short.is_some_and(|short| !short.is_empty() && node.starts_with(short))
}

fn succeeded(status: &KvsBackupStatus, made: &FinishedBackup, at: UnixMillis) -> KvsBackupStatus {
    KvsBackupStatus {
        phase: BackupPhase::Succeeded,
        message: None,
        size: i64::try_from(made.size).ok(),
        encrypted: Some(made.is_encrypted),
        finished: Some(time(made.done.unwrap_or(at))),
        ..status.clone()
    }
}

/// The time of the snapshot, which ends the name of a backup: `-20231114T221320123Z`.
pub fn time_in_name(name: &str) -> Option<UnixMillis> {
    let (_, text) = name.rsplit_once('-')?;
    let text = text.strip_suffix('Z').filter(|text| text.len() == 18 && text.is_ascii())?;
    let (seconds, millis) = text.split_at(15);
    let at = DateTime::strptime("%Y%m%dT%H%M%S", seconds).ok()?;
    let at = at.to_zoned(TimeZone::UTC).ok()?.timestamp().as_second();
    let millis: u64 = millis.parse().ok()?;
    Some(UnixMillis(u64::try_from(at).ok()?.checked_mul(1_000)?.checked_add(millis)?))
}

fn instant(at: UnixMillis) -> Timestamp {
    let millis = i64::try_from(at.0).unwrap_or_default();
    Timestamp::from_millisecond(millis).unwrap_or_default()
}

/// Completion time from start and duration, both in milliseconds.
pub fn finished_at(created: Option<u64>, took: Option<u64>) -> Option<UnixMillis> {
    Some(UnixMillis(created?.saturating_add(took?)))
}
