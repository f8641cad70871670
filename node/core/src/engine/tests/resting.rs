//! What ends or limits the rest of an idle node.

use super::*;

const RETENTION: Duration = Duration::from_hours(5);

fn timestamp(seconds: u64) -> Timestamp {
    Timestamp::at(at(seconds).timestamp)
}

/// An engine whose store has no tombstones.
fn idle(tombstone_retention: Duration, initialized: bool) -> (Engine, Empty) {
    let host = Empty { absences: Some(Vec::new()), ..Empty::default() };
    let config = Config { tombstone_retention, ..engine(&host, false, false).config };
    let resumed = PersistedState { initialized, ..PersistedState::default() };
    let mut engine = Engine::new(config, resumed, at(0), &host).unwrap();
    engine.note_silent_seeds(Vec::new());
    (engine, host)
}

fn idle_founder(tombstone_retention: Duration) -> (Engine, Empty) {
    let (mut engine, mut host) = idle(tombstone_retention, false);
    engine.step(Input::Tick, at(0), 0, &mut host);
    engine.step(Input::Tick, at(0), 0, &mut host);
    (engine, host)
}

#[test]
fn after_a_restart_proofs_pass_the_lost_writes_by_a_minute_even_at_half_speed() {
    let (mut engine, host) = idle(RETENTION, true);
    engine.has_compared_clock = true;
    let leading = |seconds| Now { timestamp: at(2_000 + seconds / 2).timestamp, ..at(seconds) };
    for seconds in 0..=200 {
        engine.note_changes(leading(seconds), &host);
    }
    let wanted = |proven| engine.wanted_clock(Some(timestamp(proven)), leading(200), &host);
    assert_eq!(wanted(2_059), timestamp(2_100));
    assert!(wanted(2_061) < timestamp(2_061), "then the clock rests");
}

#[test]
fn the_watermark_of_an_idle_node_lags_by_at_most_a_tenth_of_the_retention() {
    let (mut engine, mut host) = idle_founder(Duration::from_mins(10));
    let lag = |seconds| {
        run_until(&mut engine, &mut host, seconds);
        at(seconds).age_of(engine.tracker.replicated_up_to()).as_secs()
    };
    let longest = (30..600).step_by(10).map(lag).max().unwrap();
    // Syncs are ten seconds apart.
    assert!((40..=75).contains(&longest), "{longest} seconds");
}

#[test]
fn a_purge_that_has_failed_is_repeated_without_a_rest() {
    let (mut engine, mut host) = idle_founder(RETENTION);
    let due_at = |seconds| Timestamp::at(at(seconds).timestamp.before(RETENTION));
    run_until(&mut engine, &mut host, 100);
    assert!(host.purged < due_at(50), "the horizon rests");
    // A failed purge leaves a tombstone below the horizon.
    host.absences = Some(vec![due_at(50)]);
    assert!(engine.tracker.adopt_purge_horizon(due_at(60)));
    run_until(&mut engine, &mut host, 120);
    assert_eq!(host.absences, Some(Vec::new()));
    run_until(&mut engine, &mut host, 200);
    assert!(host.purged < due_at(130), "the horizon rests again");
}
