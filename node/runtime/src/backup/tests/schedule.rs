//! When backups are made, and how long they are kept.

use super::*;

const HOUR: Duration = Duration::from_hours(1);

/// Names of intact backups, oldest first.
fn intact(home: &Home) -> Vec<String> {
    let mut found: Vec<_> = find(&home.storage()).unwrap();
    found.retain(|found| found.manifest.is_ok());
    found.into_iter().rev().map(|found| found.name.to_string()).collect()
}

#[tokio::test]
async fn scheduled_backups_are_made_and_missed_ones_are_made_up_for_once() {
    let home = Home::new();
    let hourly = |settings: &mut Settings| settings.backup_schedule = Some("0 * * * *".into());
    let running = home.start_with(hourly);
    let node = running.node.clone();
    // It is 22:13:20, so the next full hour is in 46 minutes and 40 seconds.
    let due = eventually("it is planned", || node.backups().status().next).await;
    assert_eq!(due, NOW + 2_800_000);
    home.clock.advance(Duration::from_millis(2_799_999));
    assert_eq!(intact(&home).len(), 0);
    home.clock.advance(Duration::from_millis(1));
    let made = eventually("it is made", || node.backups().status().last_success).await;
    assert_eq!(made.created, Some(due));
    eventually("the next is planned", || {
        node.backups().status().next.filter(|next| *next == due + 3_600_000)
    })
    .await;
    drop(node);
    running.stop().await.unwrap();

    // Five backups are missed while the node is down, and one is made.
    home.clock.advance(5 * HOUR + HOUR / 2);
    let running = home.start_with(hourly);
    let node = running.node.clone();
    eventually("it is made up for", || (intact(&home).len() == 2).then_some(())).await;
    let status = idle(&node).await;
    assert_eq!(status.made, 1);
    eventually("the next is planned", || {
        node.backups().status().next.filter(|next| *next == due + 6 * 3_600_000)
    })
    .await;
    drop(node);
    running.stop().await.unwrap();
    assert_eq!(intact(&home).len(), 2);
}

#[tokio::test]
async fn a_missed_backup_is_made_up_for_without_an_earlier_one_and_beside_one_from_the_future() {
    let mut home = Home::new();
    let daily = |settings: &mut Settings| settings.backup_schedule = Some("0 3 * * *".into());
    home.start_with(daily).stop().await.unwrap();
    for day in [40, 1] {
        let now = NOW + day * 86_400_000;
        home.clock = Arc::new(ManualClock::at(now));
        let running = home.start_with(daily);
        let made = eventually("it is made", || running.node.backups().status().last_success).await;
        assert_eq!(made.created, Some(now));
        running.stop().await.unwrap();
    }
    assert_eq!(intact(&home).len(), 2);
}

#[tokio::test]
async fn a_new_schedule_applies_from_then_on() {
    let home = Home::new();
    let running = home.start();
    assert_eq!(running.node.backups().status().schedule, None);
    let mut settings = home.settings("data");
    settings.backup_schedule = Some("30 22 * * *".into());
    running.node.backups().reschedule(&settings);
    let next = eventually("it is planned", || running.node.backups().status().next).await;
    assert_eq!(next, NOW + 1_000_000);
    settings.backup_schedule = Some("never".into());
    running.node.backups().reschedule(&settings);
    eventually("nothing is planned", || {
        running.node.backups().status().next.is_none().then_some(())
    })
    .await;
    running.stop().await.unwrap();
}

#[tokio::test]
async fn a_reloaded_schedule_comes_with_its_target_and_recipients_or_not_at_all() {
    let home = Home::new();
    let running = home.start_with(|settings| settings.backup_target = None);
    let backups = running.node.backups();
    let mut settings = home.settings("data");
    settings.backup_schedule = Some("CRON_TZ=Europe/Helsinki 30 0 * * *".into());
    settings.backup_recipients = vec![kvs_testing::age::RECIPIENT.into()];
    let unusable = Settings { backup_target: Some("s3:/bucket".into()), ..settings.clone() };
    backups.reconfigure(&unusable).unwrap_err();
    assert_eq!(backups.status().schedule, None);

    backups.reconfigure(&settings).unwrap();
    let next = eventually("it is planned", || backups.status().next).await;
    assert_eq!(next, NOW + 1_000_000);
    home.clock.advance(Duration::from_secs(1_000));
    let made = eventually("it is made", || backups.status().last_success).await;
    assert!(home.files().contains(&format!("{}.tar.zst.age", made.name)), "{:?}", home.files());
    assert!(!home.path("data/backups").exists());

    std::fs::write(home.path("file"), "").unwrap();
    settings.backup_target = Some(home.path("file").to_str().unwrap().to_owned());
    backups.reconfigure(&settings).unwrap();
    eventually("the new target is checked", || backups.has_unusable_target().then_some(())).await;
    running.stop().await.unwrap();
}

#[tokio::test]
async fn old_backups_are_deleted_except_for_the_newest_seven_intact_ones() {
    let home = Home::new();
    let running = home.start_with(|settings| {
        settings.backup_retention = kvs_config::Duration::hours(2);
    });
    let node = &running.node;
    let mut names = Vec::new();
    for _ in 0..8 {
        names.push(back_up(node).await.name);
        home.clock.advance(HOUR);
    }
    assert_eq!(intact(&home), names[1..]);
    let backup = |at: usize| BackupName::parse(&names[at]).unwrap();
    let path = |file: String| home.path("backups").join(file);
    let foreign = BackupName::new(kvs_core::NodeId::new(Uuid::nil()), UnixMillis(NOW - 99));
    std::fs::write(path(foreign.archive()), "another node's").unwrap();
    std::fs::remove_file(path(backup(1).manifest())).unwrap();
    let (id, stop) = (node.database().identity().node, node.database().lifecycle().ending_tasks());
    let prune = |kept: usize, count, since: u32| {
        let retention = catalog::Retention {
            count,
            since: UnixMillis(NOW).after(since * HOUR),
            daily: &[],
            surplus: &[],
        };
        catalog::prune(&home.storage(), (id, &backup(kept)), None, retention, stop)
    };
    // The newest backup is damaged, so the ones before it stay although they are old.
    for file in [backup(7).archive(), backup(7).manifest()] {
        flip(&path(file), 300);
        prune(7, 1, 99).unwrap_err();
    }
    assert_eq!(prune(6, 1, 3).unwrap(), [backup(2)], "the next one is exactly as old as allowed");
    std::fs::write(path(backup(5).archive()), "").unwrap();
    assert_eq!(prune(6, 2, 99).unwrap(), [backup(3)], "a damaged backup does not count");
    let crowded =
        catalog::Retention { count: 7, since: UnixMillis(0), daily: &[], surplus: &[backup(4)] };
    let deleted = catalog::prune(&home.storage(), (id, &backup(6)), None, crowded, stop);
    assert_eq!(deleted.unwrap(), [backup(4)]);
    assert!([foreign, backup(1)].iter().all(|name| path(name.archive()).exists()));
    running.stop().await.unwrap();
}

#[tokio::test]
async fn by_default_a_backup_is_made_on_each_day_with_a_change_and_without_another_backup() {
    let home = Home::new();
    let running = home.start_with(|settings| {
        (settings.backup_schedule, settings.auth_enabled) = (None, true);
    });
    let node = &running.node;
    node.database().authenticator().ready().await;
    let made_after = async |hours: u32| {
        let is_planned = || node.backups().status().next.filter(|at| *at > node.database().now().0);
        eventually("a backup is planned", is_planned).await;
        home.clock.advance(hours * HOUR);
        eventually("the next one is planned", is_planned).await;
        idle(node).await.made
    };
    assert_eq!(made_after(24).await, 0, "no client has written");
    put(node, "a", "1").await;
    assert_eq!([made_after(23).await, made_after(1).await, made_after(24).await], [0, 1, 1]);
    put(node, "a", "2").await;
    assert_eq!(made_after(24).await, 2);
    home.clock.advance(HOUR);
    back_up(node).await;
    put(node, "a", "3").await;
    assert_eq!([made_after(24).await, made_after(1).await], [3, 4]);
    running.stop().await.unwrap();

    let edge = Settings { edge_file: Some("edge.json".into()), ..Settings::default() };
    assert_eq!(schedule_of(&edge), kvs_config::BackupSchedule::Never);
}

#[tokio::test]
async fn daily_backups_displace_only_each_other() {
    let home = Home::new();
    let running =
        home.start_with(|settings| settings.backup_retention = kvs_config::Duration::hours(1));
    let (node, mut names) = (&running.node, Vec::new());
    for is_daily in [[false].as_slice(), &[true; 8], &[false]].concat() {
        home.clock.advance(2 * HOUR);
        names.push(node.backups().start(node.database(), is_daily).unwrap().to_string());
        idle(node).await;
    }
    names.drain(1..3);
    assert_eq!(intact(&home), names);
    running.stop().await.unwrap();
}

#[tokio::test]
async fn a_daily_backup_without_room_is_skipped_and_reported_but_is_no_failure() {
    let home = Home::new();
    let running = home.start();
    put(&running.node, "a", "1").await;
    running.stop().await.unwrap();
    let mut settings = home.settings("data");
    (settings.backup_schedule, settings.disk_reserve) = (None, kvs_config::Size::gib(u16::MAX));
    home.clock.advance(24 * HOUR);
    let running = Running::start(settings.clone(), home.clock.clone()).unwrap();
    let backups = running.node.backups();
    eventually("it is skipped", || backups.lacks_room().then_some(())).await;
    let status = backups.status();
    assert!(!backups.is_failing() && status.failed == 0 && home.files().is_empty(), "{status:?}");
    assert_eq!(status.next, Some(NOW + 2 * 86_400_000));

    settings.backup_schedule = Some("never".into());
    backups.reschedule(&settings);
    assert!(!backups.lacks_room());
    running.stop().await.unwrap();
}

#[tokio::test]
async fn one_backup_is_made_at_a_time_and_a_daily_one_gives_way() {
    let home = Home::new();
    let running = home.start();
    running.node.backups().start(running.node.database(), true).unwrap();
    home.clock.advance(Duration::from_secs(1));
    let name = running.node.begin_backup().unwrap();
    let busy = running.node.begin_backup().unwrap_err();
    assert!(matches!(&busy, BeginError::Busy(running) if *running == name), "{busy}");
    assert!(running.node.backups().is_making(&name));
    let status = idle(&running.node).await;
    assert_eq!((status.made, status.failed, intact(&home)), (1, 0, vec![name.to_string()]));
    running.stop().await.unwrap();
}

#[tokio::test]
async fn the_next_backup_removes_what_a_killed_one_left() {
    let home = Home::new();
    let running = home.start();
    let id = running.node.database().identity().node;
    let (half, other) = (BackupName::new(id, UnixMillis(1)), kvs_core::NodeId::new(Uuid::nil()));
    let other = BackupName::new(other, UnixMillis(1));
    std::fs::create_dir_all(home.path("backups")).unwrap();
    let leave = |file: String| std::fs::write(home.path("backups").join(file), "half").unwrap();
    leave(half.archive());
    leave(half.manifest());
    leave(format!(".{}.partial", half.archive()));
    leave(other.archive());
    leave(format!(".{}.partial", other.archive()));
    leave("notes.txt".into());
    std::fs::create_dir_all(home.path("data/backup.tmp/store")).unwrap();
    let made = back_up(&running.node).await;
    let files = home.files();
    assert_eq!(files.len(), 7, "{files:?}");
    assert!(!files.contains(&format!(".{}.partial", half.archive())), "{files:?}");
    assert!(files.contains(&format!("{}.manifest.json", made.name)));
    assert!(!home.path("data/backup.tmp").exists());
    running.stop().await.unwrap();
}

#[tokio::test]
async fn a_backup_leaves_the_reserve_of_the_disk_free_and_failures_are_reported() {
    let home = Home::new();
    // A file in place of the folder.
    std::fs::write(home.path("backups"), "").unwrap();
    let running = home.start();
    put(&running.node, "a", "1").await;
    running.node.begin_backup().unwrap();
    let status = idle(&running.node).await;
    let failure = status.last_failure.unwrap();
    assert!(failure.reason.contains("backups"), "{failure:?}");
    assert_eq!((status.made, status.failed), (0, 1));
    put(&running.node, "b", "1").await;
    std::fs::remove_file(home.path("backups")).unwrap();

    let all = Folder::new(&home.path("backups"), u64::MAX);
    let stop = tokio_util::sync::CancellationToken::new();
    let refused = all.write("x", &stop, &mut |out| out.write_all(b"x")).unwrap_err();
    let reason = std::error::Error::source(&refused).unwrap().to_string();
    assert!(reason.contains("are kept for the node"), "{reason}");
    stop.cancel();
    assert!(home.storage().write("x", &stop, &mut |out| out.write_all(b"x")).is_err());
    assert_eq!(home.files(), Vec::<String>::new());
    running.stop().await.unwrap();
}
