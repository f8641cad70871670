use super::*;
use crate::observed::NodePhase;
use crate::observed::{Departure, ObservedSites};

const NODE: Uuid = Uuid::from_u128(0x0123_4567_89ab_cdef << 64);
/// The time in `NAME`.
const REQUESTED: UnixMillis = UnixMillis(1_700_000_000_123);
const NAME: &str = "kvs-0123456789ab-20231114T221320123Z";
const EARLIER: &str = "kvs-0123456789ab-20231114T221320122Z";
const OTHERS: &str = "kvs-ffffffffffff-20231114T221321000Z";

fn member(node: Uuid, phase: NodePhase) -> ObservedMember {
    ObservedMember {
        node,
        version: None,
        phase,
        draining: false,
        departure: None,
        now: REQUESTED,
        peers: BTreeMap::new(),
        secrets: Vec::new(),
        rescue: false,
        uptime: None,
        sites: ObservedSites::default(),
    }
}

fn ask(
    status: &KvsBackupStatus,
    replicas: Option<u32>,
    members: &[(u32, ObservedMember)],
) -> BackupStep {
    let (names, members) = (Names::new("db", "apps"), members.iter().cloned().collect());
    next(status, &SourceCluster { names: &names, replicas, members: &members })
}

fn starting() -> KvsBackupStatus {
    requested(&Names::new("db", "apps"), 2, &member(NODE, NodePhase::Serving))
}

fn running() -> KvsBackupStatus {
    started(&starting(), NAME)
}

fn made(name: &str) -> FinishedBackup {
    FinishedBackup {
        name: name.to_owned(),
        size: 5,
        is_encrypted: true,
        done: Some(UnixMillis(REQUESTED.0 + 2_000)),
    }
}

#[test]
fn highest_serving_node_makes_the_backup() {
    let fresh = KvsBackupStatus::default();
    let [zero, one, two] = [1, 2, 3].map(|id| member(Uuid::from_u128(id), NodePhase::Serving));
    let mut members = [(0, zero), (1, one), (2, two)];
    assert_eq!(ask(&fresh, Some(3), &members), BackupStep::Start(2));
    members[2].1.draining = true;
    assert_eq!(ask(&fresh, Some(3), &members), BackupStep::Start(1));
    members[1].1.departure = Some(Departure::Leaving);
    assert_eq!(ask(&fresh, Some(3), &members), BackupStep::Start(0));
    members[0].1.phase = NodePhase::Bootstrapping;
    let BackupStep::Wait(why) = ask(&fresh, Some(3), &members) else { panic!() };
    assert_eq!(why, "no node of db can make a backup now");
}

#[test]
fn pending_backup_reports_what_it_waits_for() {
    let fresh = KvsBackupStatus::default();
    for (replicas, says) in [
        (None, "there is no KvsCluster db in this namespace"),
        (Some(0), "db has no running nodes"),
        (Some(3), "no node of db can make a backup now"),
    ] {
        assert_eq!(ask(&fresh, replicas, &[]), BackupStep::Wait(says.to_owned()));
    }
}

#[test]
fn backup_is_requested_only_once() {
    let there = [(2, member(NODE, NodePhase::Serving))];
    let moved =
        [(0, member(NODE, NodePhase::Bootstrapping)), (1, member(Uuid::nil(), NodePhase::Serving))];
    assert_eq!(ask(&starting(), Some(3), &there), BackupStep::FindStarted(2));
    assert_eq!(ask(&starting(), Some(3), &moved), BackupStep::FindStarted(0));
    assert_eq!(ask(&running(), Some(3), &there), BackupStep::Poll(2));
    let waits = BackupStep::Wait("db-2 does not answer".to_owned());
    for status in [starting(), running()] {
        assert_eq!(ask(&status, Some(3), &[(0, member(Uuid::nil(), NodePhase::Serving))]), waits);
        assert_eq!(ask(&status, Some(0), &[]), waits);
        assert!(matches!(ask(&status, None, &[]), BackupStep::Fail(_)));
    }
}

#[test]
fn backup_fails_when_its_node_is_gone() {
    let others =
        [0, 1].map(|at| (at, member(Uuid::from_u128(9 + u128::from(at)), NodePhase::Serving)));
    assert!(matches!(ask(&starting(), Some(2), &others), BackupStep::Fail(_)));
    assert_eq!(ask(&running(), Some(2), &others), BackupStep::FindFinished(0));
    for phase in [BackupPhase::Succeeded, BackupPhase::Failed] {
        let over = KvsBackupStatus { phase, ..running() };
        assert_eq!(ask(&over, Some(2), &others), BackupStep::Done);
        assert_eq!(ask(&over, None, &[]), BackupStep::Done);
    }
}

#[test]
fn rejected_backup_stays_pending() {
    let status = rejected("one at a time is");
    assert_eq!((status.phase, status.node), (BackupPhase::Pending, None));
    assert_eq!(status.message.as_deref(), Some("one at a time is"));
}

#[test]
fn backup_is_polled_until_it_ends() {
    let target = "s3://b/p".to_owned();
    let node = |running: Option<&str>| NodeBackups {
        target: target.clone(),
        running: running.map(str::to_owned),
        ..NodeBackups::default()
    };
    let now = polled(&running(), &node(Some(NAME)), REQUESTED).unwrap();
    assert_eq!((now.phase, now.target.as_deref()), (BackupPhase::Running, Some("s3://b/p")));
    assert_eq!(now.started, Some(time(REQUESTED)));

    let last = NodeBackups { last: Some(made(NAME)), ..node(None) };
    let now = polled(&running(), &last, UnixMillis(0)).unwrap();
    assert_eq!((now.phase, now.size), (BackupPhase::Succeeded, Some(5)));
    assert_eq!(now.finished, Some(time(UnixMillis(REQUESTED.0 + 2_000))));

    let failure = Some((NAME.to_owned(), "the disk is full".to_owned()));
    let now = polled(&running(), &NodeBackups { failure, ..node(None) }, REQUESTED).unwrap();
    assert_eq!(now.phase, BackupPhase::Failed);
    assert_eq!(now.message.as_deref(), Some("the disk is full"));
}

#[test]
fn restarted_node_is_checked_by_the_backup_list() {
    let others = NodeBackups { last: Some(made(OTHERS)), ..NodeBackups::default() };
    assert_eq!(polled(&running(), &others, REQUESTED), None);
    let found = find_finished(&running(), &[made(OTHERS), made(NAME)], REQUESTED);
    assert_eq!((found.phase, found.size), (BackupPhase::Succeeded, Some(5)));
    let gone = find_finished(&running(), &[made(OTHERS)], REQUESTED);
    assert_eq!(gone.phase, BackupPhase::Failed);
}

#[test]
fn backup_started_since_the_request_is_found() {
    let running = NodeBackups { running: Some(NAME.into()), ..NodeBackups::default() };
    let last = NodeBackups { last: Some(made(NAME)), ..NodeBackups::default() };
    let failure = Some((NAME.to_owned(), String::new()));
    let failed = NodeBackups { failure, ..NodeBackups::default() };
    let none = NodeBackups::default();
    for (node, list) in
        [(running, vec![]), (last, vec![]), (failed, vec![]), (none, vec![made(NAME)])]
    {
        let found = find_started(&starting(), &node, &list, REQUESTED);
        assert_eq!((found.phase, found.backup.as_deref()), (BackupPhase::Running, Some(NAME)));
    }
}

#[test]
fn older_or_foreign_backups_are_ignored() {
    let node = NodeBackups { running: Some(EARLIER.into()), ..NodeBackups::default() };
    let found = find_started(&starting(), &node, &[made(EARLIER), made(OTHERS)], REQUESTED);
    assert_eq!((found.phase, found.backup), (BackupPhase::Failed, None));
    assert!(found.message.unwrap().contains("create another KvsBackup"));
}

#[test]
fn backup_name_contains_the_snapshot_time() {
    assert_eq!(time_in_name(NAME), Some(REQUESTED));
    for text in [
        "",
        "kvs",
        "kvs-0123456789ab-20231114T22132012Z",
        "kvs-0123456789ab-20231314T221320123Z",
        "kvs-0123456789ab-20231114T221320123",
        "kvs-0123456789ab-2023111éT22132012Z",
    ] {
        assert_eq!(time_in_name(text), None, "{text}");
    }
}

#[test]
fn a_slow_backup_to_s3_names_the_log_with_its_errors() {
    let message = |target: &str, after: u64| {
        let (target, name) = (target.to_owned(), Some(NAME.to_owned()));
        let node = NodeBackups { target, running: name, ..NodeBackups::default() };
        polled(&running(), &node, UnixMillis(REQUESTED.0 + after)).unwrap().message
    };
    assert_eq!((message("s3://b", 5_000), message("/backups/db", 60_000)), (None, None));
    assert!(message("s3://b", 60_000).unwrap().contains("`kubectl logs db-2`"));
}

#[test]
fn a_backup_fails_once_it_is_refused_twice_for_one_reason() {
    let after = |reasons: &[&str]| {
        let refuse = |status, why: &&str| refused(&status, (*why).to_owned(), REQUESTED);
        reasons.iter().fold(KvsBackupStatus::default(), refuse).phase
    };
    assert_eq!(after(&["busy", "not caught up"]), BackupPhase::Pending);
    assert_eq!(after(&["no (request 1a)", "no (request 2b)"]), BackupPhase::Failed);
}
