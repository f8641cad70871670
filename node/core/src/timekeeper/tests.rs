use proptest::prelude::*;

use super::*;

const NOON: UnixMillis = UnixMillis(1_800_000_000_000);
/// In milliseconds, like all spans and errors here.
const SECOND: i64 = 1_000;
const MINUTE: i64 = 60 * SECOND;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;

fn span(millis: i64) -> Duration {
    Duration::from_millis(millis.unsigned_abs())
}

/// A node that writes at every reading.
struct Machine {
    keeper: Timekeeper,
    start: Start,
    true_time: UnixMillis,
    uptime: Duration,
    error: i64,
    /// The errors of the members that it hears. Nothing if it is the only one.
    peers: Option<Vec<i64>>,
}

impl Machine {
    fn new(peers: Option<Vec<i64>>) -> Self {
        let start = Start { max_clock_drift: span(MINUTE), ..Start::default() };
        let keeper = Timekeeper::new(start.clone(), NOON);
        let mut new =
            Self { keeper, start, true_time: NOON, uptime: Duration::ZERO, error: 0, peers };
        new.run(MINUTE);
        new
    }

    fn off_by(&self, error: i64) -> UnixMillis {
        UnixMillis(self.true_time.0.saturating_add_signed(error))
    }

    /// Returns the errors of the time and of the timestamp.
    fn write(&mut self) -> (i64, i64) {
        let clock = |error: &i64| PeerClock {
            shows: self.off_by(*error),
            age: Duration::ZERO,
            is_remote: false,
        };
        let peers = self.peers.iter().flatten().map(clock).collect();
        let clocks = OtherClocks {
            peers,
            has_other_members: self.peers.is_some(),
            ..OtherClocks::default()
        };
        self.keeper.note_other_clocks(&clocks, self.uptime);
        let reading = Reading { wall: self.off_by(self.error), uptime: self.uptime };
        let now = self.keeper.read(reading);
        assert!(now.timestamp >= self.start.last_timestamp.millis(), "timestamps never fall");
        self.start.last_timestamp = Timestamp::at(now.timestamp);
        self.keeper.note_timestamp(self.start.last_timestamp, true, reading);
        (offset(now.time, self.true_time), offset(now.timestamp, self.true_time))
    }

    fn run(&mut self, millis: i64) -> (i64, i64) {
        for _ in 0..10 {
            self.write();
            self.true_time = self.true_time.after(span(millis / 10));
            self.uptime += span(millis / 10);
        }
        self.write()
    }

    fn set(&mut self, error: i64) -> (i64, i64) {
        self.error = error;
        self.write()
    }

    fn restart(&mut self, stopped_for: i64, error: i64) -> (i64, i64) {
        let saved = serde_json::to_string(&self.keeper.to_saved()).unwrap();
        self.start.saved = serde_json::from_str(&saved).unwrap();
        (self.true_time, self.uptime) = (self.true_time.after(span(stopped_for)), Duration::ZERO);
        self.keeper = Timekeeper::new(self.start.clone(), self.off_by(error));
        self.set(error)
    }

    fn safe_error(&self) -> i64 {
        offset(self.keeper.last.unwrap().safe, self.true_time)
    }
}

/// The seconds at which an idle node saves its time during a run of this length.
fn saves_within(seconds: u64) -> Vec<u64> {
    let mut keeper = Timekeeper::new(Start::default(), NOON);
    let (mut saved, rest) = (None::<SavedTime>, longest_rest(span(DAY)));
    let saves = |second: &u64| {
        let uptime = Duration::from_secs(*second);
        keeper.read(Reading { wall: NOON.after(uptime), uptime });
        let present = keeper.to_saved();
        let is_due = saved.as_ref().is_none_or(|saved| saved.is_outdated_by(&present, rest));
        if is_due {
            saved = Some(present);
        }
        is_due
    };
    (10..=seconds).step_by(10).filter(saves).collect()
}

#[test]
fn a_crash_leaves_a_fifth_of_the_running_time_although_it_is_rarely_saved() {
    for seconds in (10..4_000).step_by(70) {
        assert!(saves_within(seconds).last().unwrap() * 5 >= seconds, "after {seconds} seconds");
    }
    assert_eq!(saves_within(49), [10]);
    assert!(saves_within(86_400).len() <= 52);
}

#[test]
fn a_clock_is_outvoted_only_by_a_majority_and_beyond_the_tolerance() {
    for (peers, error, expected) in [
        (vec![0, 0], 15 * SECOND, 15 * SECOND),
        (vec![0, 0], 15 * SECOND + 1, 0),
        (vec![0, 0], -20 * SECOND, 0),
        (vec![0, 0, 0, HOUR], HOUR, 0),
        (vec![0, 0, HOUR], HOUR, HOUR),
        (vec![0, -HOUR], HOUR, HOUR),
        (vec![0], HOUR, HOUR),
        // Clocks that were never set have no vote.
        (vec![-9_000 * DAY; 2], 0, 0),
    ] {
        assert_eq!(Machine::new(Some(peers.clone())).set(error).0, expected, "{peers:?} {error}");
    }
}

#[test]
fn one_of_two_clocks_moves_no_timestamp_however_long_it_is_ahead() {
    for error in [MINUTE, 2 * HOUR, 20 * DAY] {
        let mut machine = Machine::new(Some(vec![0]));
        machine.set(error);
        assert_eq!(machine.run(3 * DAY), (error, 0));
        assert_eq!(machine.safe_error(), 0);
    }
}

#[test]
fn a_member_that_wakes_up_cut_off_dates_its_writes_correctly() {
    let mut machine = Machine::new(Some(vec![0, 0]));
    machine.true_time = machine.true_time.after(span(HOUR));
    // Messages from before the suspension.
    machine.peers = Some(vec![-HOUR; 2]);
    machine.run(SECOND);
    machine.peers = Some(Vec::new());
    assert_eq!(machine.write(), (0, 0));
}

#[test]
fn a_lead_ends_after_twice_its_length_and_its_span_stays_misdated() {
    let mut machine = Machine::new(None);
    let before = machine.off_by(-1);
    assert_eq!(machine.set(2 * HOUR), (2 * HOUR, 2 * HOUR));
    machine.run(HOUR);
    assert_eq!(machine.restart(0, 0), (0, 2 * HOUR));
    assert_eq!(machine.run(2 * HOUR), (0, HOUR));
    assert_eq!(machine.run(2 * HOUR), (0, 0));
    let times = [before, before.after(span(MINUTE)), machine.off_by(-HOUR), machine.true_time];
    assert_eq!(times.map(|time| machine.keeper.is_misdated(time)), [false, true, true, false]);
}

#[test]
fn a_leap_that_is_corrected_during_its_trial_leaves_no_trace() {
    for (error, trial) in [(3 * DAY, 6 * MINUTE), (40 * DAY, HOUR), (9_000 * DAY, HOUR)] {
        let mut machine = Machine::new(None);
        machine.set(error);
        machine.run(trial - SECOND);
        assert_eq!(machine.restart(0, error), (error, 0));
        assert_eq!(machine.set(0), (0, 0));
        assert!(!machine.keeper.is_misdated(machine.off_by(-MINUTE)));
    }
}

#[test]
fn a_lone_node_believes_a_stop_of_a_month_at_once_and_a_longer_one_after_an_hour() {
    let mut machine = Machine::new(None);
    assert_eq!(machine.restart(30 * DAY, 0), (0, 0));
    assert_eq!(machine.restart(31 * DAY, 0), (0, -31 * DAY));
    machine.run(40 * MINUTE);
    assert_eq!(machine.restart(DAY, 0), (0, -32 * DAY));
    assert_eq!(machine.run(20 * MINUTE), (0, 0));
    assert!(machine.keeper.is_misdated(machine.off_by(-MINUTE)));
}

#[test]
fn a_member_takes_no_leap_beyond_a_stop_until_another_one_agrees() {
    let mut machine = Machine::new(Some(Vec::new()));
    assert_eq!(machine.restart(26 * HOUR, 0), (0, 0));
    machine.restart(0, 900 * DAY);
    assert_eq!(machine.run(20 * DAY), (900 * DAY, 0));
    machine.set(0);
    assert_eq!(machine.restart(30 * DAY, 0), (0, 0));
    machine.restart(31 * DAY, 0);
    assert_eq!(machine.run(DAY), (0, -31 * DAY));
    machine.peers = Some(vec![0]);
    assert_eq!(machine.write(), (0, 0));
}

#[test]
fn a_contradicted_stop_stays_in_doubt_until_another_clock_confirms_it() {
    let mut machine = Machine::new(Some(vec![0]));
    assert_eq!(machine.restart(0, 10 * DAY), (10 * DAY, 0));
    machine.peers = Some(Vec::new());
    assert_eq!(machine.run(DAY), (10 * DAY, 0));
    machine.peers = Some(vec![10 * DAY]);
    assert_eq!(machine.write(), (10 * DAY, 10 * DAY));
}

#[test]
fn a_stop_is_still_believed_after_a_small_correction_of_the_clock() {
    let start = Machine::new(None).start;
    let monday = NOON.after(span(3 * DAY));
    for (correction, is_believed) in [(MINUTE, true), (2 * DAY, false)] {
        let mut keeper = Timekeeper::new(start.clone(), monday);
        keeper.note_other_clocks(&OtherClocks::default(), Duration::ZERO);
        keeper.read(Reading { wall: monday, uptime: Duration::ZERO });
        let now =
            keeper.read(Reading { wall: monday.after(span(correction)), uptime: span(SECOND) });
        assert_eq!(now.timestamp == now.time, is_believed);
    }
}

#[test]
fn an_edge_takes_no_long_leap_until_its_hub_agrees() {
    let mut machine = Machine::new(None);
    machine.start.is_edge = true;
    machine.restart(60 * DAY, 0);
    assert_eq!(machine.run(DAY), (0, -60 * DAY));
    machine.keeper.note_hub_time(machine.true_time, machine.uptime);
    assert_eq!(machine.write(), (0, 0));
}

#[test]
fn an_edge_believes_a_long_stop_as_soon_as_its_hub_shows_the_same_date() {
    for (hub_error, expected) in [(0, 0), (-40 * DAY, -40 * DAY)] {
        let mut machine = Machine::new(None);
        machine.start.is_edge = true;
        assert_eq!(machine.restart(40 * DAY, 0), (0, -40 * DAY));
        machine.keeper.note_hub_time(machine.off_by(hub_error), machine.uptime);
        assert_eq!(machine.write(), (0, expected));
    }
}

#[test]
fn a_running_edge_takes_a_leap_at_once_only_if_the_timestamps_of_its_hub_have() {
    let mut machine = Machine::new(None);
    machine.start.is_edge = true;
    machine.restart(0, 0);
    let (before, after) = (machine.true_time, machine.off_by(40 * DAY));
    machine.keeper.note_hub_time(after, machine.uptime);
    machine.keeper.note_hub_timestamp(before, machine.uptime);
    assert_eq!(machine.set(40 * DAY), (40 * DAY, 0));
    machine.keeper.note_hub_timestamp(after, machine.uptime);
    assert_eq!(machine.write(), (40 * DAY, 40 * DAY));
}

#[test]
fn a_clock_that_was_never_set_goes_on_from_the_last_timestamp() {
    let mut machine = Machine::new(None);
    machine.restart(HOUR, -NOON.0.cast_signed());
    assert_eq!(machine.run(DAY), (-HOUR, -HOUR));
    assert_eq!(machine.set(0), (0, 0));
}

#[test]
fn a_device_that_runs_an_hour_daily_deletes_about_24_days_late() {
    let mut machine = Machine::new(None);
    for _ in 0..100 {
        assert_eq!(machine.restart(23 * HOUR, 0), (0, 0));
        machine.run(HOUR);
    }
    assert!((-24 * DAY..-21 * DAY).contains(&machine.safe_error()), "{}", machine.safe_error());
}

#[test]
fn a_new_store_purges_nothing_until_it_has_run_for_the_retention() {
    let machine = Machine::new(None);
    assert_eq!(machine.keeper.purge_limit(span(MINUTE + 1)), Timestamp::MIN);
    assert_eq!(machine.keeper.purge_limit(span(MINUTE)), Timestamp::at(machine.true_time));
}

proptest! {
    #[test]
    fn errors_that_end_within_a_day_delete_nothing_early_and_delay_nothing_for_good(
        steps in prop::collection::vec(
            (prop_oneof![-40_i64..40, -500_000_i64..500_000], prop::option::of(0_i64..2_000), 0_i64..60),
            1..24,
        )
    ) {
        let mut machine = Machine::new(None);
        for (hours, stop, minutes) in steps {
            match stop {
                Some(stop) => machine.restart(stop * HOUR, hours * HOUR),
                None => machine.set(hours * HOUR),
            };
            machine.run(minutes * MINUTE);
            prop_assert!(machine.safe_error() <= 2 * MINUTE);
        }
        machine.set(0);
        machine.run(2 * DAY);
        prop_assert_eq!(machine.safe_error(), 0);
    }
}
