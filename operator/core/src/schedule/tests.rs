use super::*;

/// 2023-11-14 22:13:20 UTC.
const NOW: u64 = 1_700_000_000_000;
const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;
/// The beginning of NOW's minute.
const DUE: u64 = NOW / MINUTE * MINUTE;

fn every_minute(spec: Value) -> KvsBackupSchedule {
    let mut object = json!({
        "apiVersion": "kvs.kalzu.dev/v1alpha1", "kind": "KvsBackupSchedule",
        "metadata": {
            "name": "nightly", "namespace": "apps", "uid": "u1", "generation": 1,
            "creationTimestamp": time(UnixMillis(NOW - 2 * HOUR)),
        },
        "spec": { "cluster": "db", "schedule": "* * * * *" },
    });
    let Value::Object(fields) = spec else { panic!() };
    for (name, value) in fields {
        object["spec"][name] = value;
    }
    serde_json::from_value(object).unwrap()
}

/// A `KvsBackup` that was created this many milliseconds before `NOW`.
fn backup(name: &str, before: u64, phase: BackupPhase) -> KvsBackup {
    let made = time(UnixMillis(NOW - before));
    serde_json::from_value(json!({
        "apiVersion": "kvs.kalzu.dev/v1alpha1", "kind": "KvsBackup",
        "metadata": {
            "name": name, "creationTimestamp": made,
            "ownerReferences": [
                { "apiVersion": "kvs.kalzu.dev/v1alpha1", "kind": "KvsBackupSchedule",
                  "name": "nightly", "uid": "u1" },
            ],
        },
        "spec": { "cluster": "db" },
        "status": { "phase": phase, "finished": made, "message": format!("{name} failed") },
    }))
    .unwrap()
}

use BackupPhase::{Failed, Pending, Running, Succeeded};

fn at(schedule: &KvsBackupSchedule, backups: &[KvsBackup]) -> ScheduleDecision {
    decide(schedule, backups, UnixMillis(NOW))
}

#[test]
fn due_backup_is_created_once() {
    let schedule = every_minute(json!({}));
    let first = at(&schedule, &[backup("old", MINUTE, Succeeded)]);
    let made = first.create.unwrap();
    assert_eq!(made["metadata"]["name"], format!("nightly-{}", DUE / MINUTE));
    assert_eq!(made["metadata"]["ownerReferences"][0]["uid"], "u1");
    assert_eq!(made["spec"]["cluster"], "db");
    serde_json::from_value::<KvsBackup>(made).unwrap();
    assert_eq!(first.status.last, Some(time(UnixMillis(NOW))));
    assert_eq!(first.status.next, Some(time(UnixMillis(DUE + MINUTE))));
    // Whether the next reconciliation finds the backup, or only the status.
    let observed = at(&schedule, &[backup("new", 1_000, Succeeded)]);
    let status = Some(first.status);
    let noted = at(&KvsBackupSchedule { status, ..schedule }, &[]);
    for decision in [observed, noted] {
        assert_eq!(decision.create, None);
        assert_eq!(decision.status.next, Some(time(UnixMillis(DUE + MINUTE))));
    }
}

#[test]
fn missed_runs_are_made_up_for_once() {
    let schedule = every_minute(json!({}));
    let decision = at(&schedule, &[backup("old", HOUR, Succeeded)]);
    assert!(decision.create.is_some());
    let status = Some(decision.status);
    let again = at(&KvsBackupSchedule { status, ..schedule }, &[backup("old", HOUR, Succeeded)]);
    assert_eq!(again.create, None);
}

#[test]
fn only_one_backup_is_unfinished() {
    let schedule = every_minute(json!({}));
    for phase in [Pending, BackupPhase::Starting, Running] {
        let decision = at(&schedule, &[backup("old", HOUR, phase)]);
        assert_eq!(
            (decision.create, decision.status.running.as_deref()),
            (None, Some("old")),
            "{phase:?}"
        );
        assert_eq!(decision.requeue_ms, MAX_REQUEUE);
    }
    assert!(at(&schedule, &[backup("old", HOUR, Failed)]).create.is_some());
}

#[test]
fn suspended_schedule_creates_nothing() {
    let decision = at(&every_minute(json!({ "suspend": true })), &[backup("old", HOUR, Succeeded)]);
    assert_eq!((decision.create, decision.status.next), (None, None));
    assert_eq!(decision.status.conditions[0].reason, "Suspended");
    assert_eq!(decision.status.conditions[0].status, "False");
}

#[test]
fn newest_backups_and_last_success_are_kept() {
    let schedule = every_minute(json!({ "keep": 2 }));
    let backups = [
        backup("d", 1_000, Running),
        backup("a", 9 * MINUTE, Succeeded),
        backup("b", 8 * MINUTE, Succeeded),
        backup("c", 7 * MINUTE, Failed),
        backup("e", 6 * MINUTE, Failed),
        backup("0", 10 * MINUTE, Failed),
    ];
    assert_eq!(at(&schedule, &backups).delete, ["a", "0"]);
    let mut others = backups.clone();
    for other in &mut others {
        other.metadata.owner_references = None;
    }
    assert_eq!(at(&schedule, &others).delete, Vec::<String>::new());
}

#[test]
fn readiness_follows_the_last_finished_backup() {
    let schedule = every_minute(json!({}));
    let well = at(&schedule, &[backup("a", 9, Succeeded)]).status;
    assert_eq!((well.conditions[0].status.as_str(), well.message), ("True", None));
    assert_eq!(well.last_success, Some(time(UnixMillis(NOW - 9))));
    let ill =
        at(&schedule, &[backup("a", 9 * MINUTE, Succeeded), backup("b", MINUTE, Failed)]).status;
    assert_eq!(ill.conditions[0].reason, "LastFailed");
    assert_eq!(ill.message.as_deref(), Some("b: b failed"));
    assert_eq!(ill.last_success, Some(time(UnixMillis(NOW - 9 * MINUTE))));
}

#[test]
fn a_backup_that_waits_for_long_is_reported() {
    let reason =
        |backup| at(&every_minute(json!({})), &[backup]).status.conditions[0].reason.clone();
    assert_eq!(reason(backup("a", MINUTE, Pending)), "Scheduled");
    assert_eq!(reason(backup("a", HOUR, Pending)), "BackupWaits");
    let mut large = backup("a", HOUR, Running);
    large.status.as_mut().unwrap().message = None;
    assert_eq!(reason(large), "Scheduled");
}

#[test]
fn impossible_schedule_is_reported() {
    let decision = at(&every_minute(json!({ "schedule": "0 0 30 2 *" })), &[]);
    assert_eq!(
        (decision.create, decision.status.conditions[0].reason.as_str()),
        (None, "InvalidSchedule")
    );
    assert_eq!(decision.status.message.as_deref(), Some("spec.schedule: no month has such a day"));
}

#[test]
fn clock_set_back_does_not_delay_backups() {
    let schedule = every_minute(json!({}));
    let ahead = backup("ahead", 0, Succeeded);
    let decision = decide(&schedule, &[ahead], UnixMillis(NOW - HOUR));
    assert!(decision.requeue_ms <= MINUTE, "{}", decision.requeue_ms);
}

#[test]
fn unchanged_status_is_equal() {
    let schedule = every_minute(json!({ "schedule": "0 3 * * *" }));
    let first = at(&schedule, &[backup("a", 9, Succeeded)]).status;
    let schedule = KvsBackupSchedule { status: Some(first.clone()), ..schedule };
    assert_eq!(
        decide(&schedule, &[backup("a", 9, Succeeded)], UnixMillis(NOW + 5_000)).status,
        first
    );
}

#[test]
fn a_schedule_runs_in_its_time_zone() {
    let in_zone = |zone: &str| {
        at(&every_minute(json!({ "schedule": format!("CRON_TZ={zone} 0 3 * * *") })), &[]).status
    };
    assert_eq!(json!(in_zone("Europe/Helsinki").next), "2023-11-15T01:00:00Z");
    assert!(in_zone("Europe/Espoo").message.unwrap().contains("is not a time zone"));
}
