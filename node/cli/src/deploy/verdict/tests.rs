//! Rollouts in a model of instances and nodes. The deployment is written and delivered at second 0.

use std::ops::Range;

use kvs_client::{RefusalReason, RollCallNode};

use super::*;

/// The seconds from the origin of the judge's times to the write.
const WRITE: i64 = 100;
const EVER: Range<i64> = -1_000..1_000;

/// One process. Its times are seconds.
#[derive(Clone)]
struct Process {
    user: &'static str,
    name: String,
    life: Range<i64>,
    /// A state, and the period in which the process has it. At all other times, the process is `Running`.
    phase: (InstanceState, Range<i64>),
    /// The time from which the process no longer answers, although its stream stays open.
    freezes: i64,
}

#[derive(Default)]
struct World {
    processes: Vec<Process>,
    /// The name and the time of each failed start, which has the user of the first process.
    failed_starts: Vec<(&'static str, i64)>,
    /// When the second of two nodes is down. Half of the answers go there.
    outages: Vec<Range<i64>>,
}

fn process(name: impl std::fmt::Display, life: Range<i64>) -> Process {
    let phase = (InstanceState::Running, EVER);
    Process { user: "shop", name: name.to_string(), life, phase, freezes: EVER.end }
}

fn refusing(name: &str, time: Range<i64>) -> Process {
    Process { phase: (InstanceState::Refusing, time), ..process(name, EVER) }
}

fn fleet(count: usize, life: Range<i64>) -> Vec<Process> {
    (1..=count).map(|number| process(format!("web-{number}"), life.clone())).collect()
}

fn world(processes: impl IntoIterator<Item = Vec<Process>>) -> World {
    World { processes: processes.into_iter().flatten().collect(), ..World::default() }
}

fn time(second: i64) -> Duration {
    Duration::from_secs((WRITE + second).unsigned_abs())
}

fn second(time: Duration) -> i64 {
    i64::try_from(time.as_secs()).unwrap() - WRITE
}

fn shares(user: &str, share: &str) -> Shares {
    [(user.to_owned(), share.parse().unwrap())].into()
}

const LIMITS: Limits =
    Limits { period: Duration::from_mins(1), timeout: Duration::from_mins(5), nodes: Share::ALL };

impl World {
    /// Also returns when the roll call ends.
    fn roll_call(&self, now: i64, request: &RollCallRequest) -> (RollCall, i64) {
        let up_since = self
            .outages
            .iter()
            .map(|it| it.end)
            .filter(|end| *end <= now)
            .max()
            .unwrap_or(EVER.start);
        let is_down = self.outages.iter().any(|outage| outage.contains(&now));
        let node = |name: &str, since: i64, is_down: bool| RollCallNode {
            name: name.to_owned(),
            reachable: !is_down,
            uptime: (!is_down).then(|| (now - since).unsigned_abs() * 1_000),
        };
        let mut found = RollCall {
            nodes: vec![node("a", EVER.start, false), node("b", up_since, is_down)],
            ..RollCall::default()
        };
        for (index, it) in
            self.processes.iter().enumerate().filter(|(_, it)| it.life.contains(&now))
        {
            let all = found.users.entry(it.user.to_owned()).or_default();
            // Those of a node that has restarted take some seconds to return.
            if index % 2 == 1 && (is_down || now < up_since + 5) {
                continue;
            }
            let uptime = (now - it.life.start).unsigned_abs() * 1_000;
            let is_old =
                u64::from(request.min_uptime.get(it.user).is_none_or(|least| uptime >= *least));
            let state = if it.phase.1.contains(&now) { it.phase.0 } else { InstanceState::Running };
            match state {
                _ if now >= it.freezes => all.silent += 1,
                InstanceState::Running => {
                    (all.running, all.old_running) = (all.running + 1, all.old_running + is_old);
                }
                InstanceState::Busy => {
                    (all.busy, all.old_busy) = (all.busy + 1, all.old_busy + is_old);
                }
                InstanceState::Refusing => all.refusing += 1,
                _ => all.unknown += 1,
            }
            let (name, reason) = (it.name.clone(), Some(RefusalReason::Invalid));
            all.instances.extend((now < it.freezes).then(|| Instance {
                name,
                state,
                reason,
                ..Instance::default()
            }));
        }
        for (name, at) in self.failed_starts.iter().filter(|(_, at)| *at <= now) {
            let (name, age) = ((*name).to_owned(), Some((now - at).unsigned_abs() * 1_000));
            let failed =
                Instance { name, age, state: InstanceState::Failed, ..Instance::default() };
            found
                .users
                .entry(self.processes[0].user.to_owned())
                .or_default()
                .instances
                .push(failed);
        }
        for all in found.users.values_mut() {
            all.instances.sort_by_key(|it| (it.state, it.name.clone()));
            all.instances.truncate(100);
        }
        let is_complete = found.users.values().all(|all| all.silent == 0);
        (found, if is_complete { now } else { now + 8 })
    }

    fn judge(&self, shares: &Shares, at: i64, stored: Option<Needs>) -> Judge {
        let (found, end) = self.roll_call(at, &first_request(shares));
        Judge::new(
            LIMITS,
            stored.unwrap_or_else(|| needs(shares, &found).unwrap()),
            &found,
            time(end),
        )
    }

    /// The verdict, and its second.
    fn check(&self, mut judge: Judge, mut now: i64) -> (Verdict, i64) {
        judge.note_written(time(now), Duration::from_secs(now.unsigned_abs()));
        loop {
            let (found, end) = self.roll_call(now, &judge.request(time(now)));
            match judge.observe(&found, [time(now), time(end)]) {
                Verdict::Open(next, _) => now = second(next).max(end).max(now + 1),
                verdict => return (verdict, end),
            }
        }
    }

    fn awaited(&self) -> Option<&'static str> {
        let (found, _) = self.roll_call(-3, &RollCallRequest::default());
        self.judge(&shares("shop", "100%"), -3, None).awaited(&found, Duration::from_hours(1))
    }

    fn roll_out(&self, share: &str) -> (Verdict, i64) {
        self.check(self.judge(&shares("shop", share), -3, None), 0)
    }
}

#[track_caller]
fn assert_undone((verdict, at): (Verdict, i64), words: &str, expected: i64) {
    assert!(
        matches!(&verdict, Verdict::Failed(reason) if reason.contains(words)) && at == expected,
        "{verdict:?} at {at}"
    );
}

#[track_caller]
fn assert_undecided((verdict, at): (Verdict, i64), words: &str, expected: i64) {
    assert!(
        matches!(&verdict, Verdict::Undecided(state) if state.contains(words)) && at == expected,
        "{verdict:?} at {at}"
    );
}

#[test]
fn a_wrong_type_is_undone_at_the_first_roll_call() {
    let world = world([fleet(3, EVER), vec![refusing("web-9", 0..1_000)]]);
    assert_undone(world.roll_out("50%"), "the instance web-9 of shop refuses the values", 0);
}

#[test]
fn a_change_of_other_keys_passes_after_the_period() {
    assert_eq!(world([fleet(3, EVER)]).roll_out("100%"), (Verdict::Passed, 60));
}

#[test]
fn a_crash_loop_is_undone() {
    let restarts = (1..100).map(|round| fleet(3, 2 * round..2 * round + 1));
    assert_undone(
        world(restarts.chain([fleet(3, -500..1)])).roll_out("100%"),
        "only 0 of the 3",
        30,
    );
}

#[test]
fn one_crash_is_undone_even_if_the_restarted_processes_are_healthy() {
    assert_undone(
        world([fleet(3, -500..1), fleet(3, 2..1_000)]).roll_out("100%"),
        "have crashed",
        30,
    );
}

#[test]
fn a_frozen_process_is_undone() {
    let frozen = Process { freezes: 1, ..process("web-9", EVER) };
    assert_undone(world([fleet(2, EVER), vec![frozen]]).roll_out("100%"), "only 2 of the 3", 38);
}

#[test]
fn an_instance_that_was_failing_before_is_excused() {
    let mut world = world([fleet(2, EVER), vec![refusing("web-9", EVER)]]);
    world.failed_starts = vec![("web-8", -20), ("web-8", 15)];
    assert_eq!(world.roll_out("100%"), (Verdict::Passed, 60));
}

#[test]
fn a_scale_down_passes_only_within_the_share_and_a_rolling_update_does_not() {
    let shrinking = |left| world([fleet(left, EVER), fleet(20 - left, -500..40)]);
    assert_eq!(shrinking(16).roll_out("75%"), (Verdict::Passed, 60));
    assert_undone(shrinking(10).roll_out("75%"), "run the command again", 60);
    assert_undone(
        world([fleet(20, -500..40), fleet(20, 35..1_000)]).roll_out("75%"),
        "rolling update",
        60,
    );
}

#[test]
fn without_instances_the_first_ones_form_the_cohort() {
    assert_eq!(world([fleet(1, 60..1_000)]).roll_out("100%"), (Verdict::Passed, 150));
    assert_undecided(world([]).roll_out("100%"), "shop: 0 running of 1 needed", 300);
}

#[test]
fn the_deaths_of_a_crash_loop_do_not_undo_its_fix() {
    let world = world([fleet(3, -10..2), fleet(3, 25..1_000)]);
    assert!(world.awaited().is_some_and(|it| it.contains("30 seconds")));
    assert_eq!(world.roll_out("100%"), (Verdict::Passed, 120));
}

#[test]
fn a_failed_start_after_the_write_is_undone() {
    let mut world = world([fleet(3, EVER)]);
    world.failed_starts = vec![("web-7", -1)];
    assert_eq!(world.roll_out("100%"), (Verdict::Passed, 60));
    world.failed_starts = vec![("web-8", 20)];
    assert_undone(world.roll_out("100%"), "web-8 of shop has failed to start", 20);
}

#[test]
fn roll_calls_that_lack_a_node_prove_neither_loss_nor_success() {
    let mut world = world([fleet(4, EVER)]);
    world.outages.push(15..1_000);
    assert_undecided(
        world.roll_out("100%"),
        "no response from 1 node: b (it cannot be reached)",
        360,
    );
    world.processes[0] = refusing("web-1", 25..1_000);
    assert_undone(world.roll_out("100%"), "web-1", 30);
}

#[test]
fn a_node_that_restarts_before_each_roll_call_undoes_nothing() {
    let mut world = world([fleet(4, EVER)]);
    world.outages = (0..20).map(|round| 10 * round + 5..10 * round + 8).collect();
    assert_eq!(world.roll_out("100%"), (Verdict::Passed, 210));
}

#[test]
fn the_refusal_of_another_team_does_not_count() {
    let other = Process { user: "bi", ..refusing("report-1", 5..1_000) };
    assert_eq!(world([fleet(2, EVER), vec![other]]).roll_out("100%"), (Verdict::Passed, 60));
}

#[test]
fn a_change_that_disconnects_edges_is_undone() {
    let edges = fleet(10, -500..2).into_iter().map(|it| Process { user: "edge:till", ..it });
    let world = world([edges.collect()]);
    assert_undone(
        world.check(world.judge(&shares("edge:till", "90%"), -3, None), 0),
        "only 0 of the 9",
        30,
    );
}

#[test]
fn a_resumed_check_keeps_the_need_and_fixes_a_new_cohort() {
    let shares = shares("shop", "100%");
    let resumed = |world: World| {
        world.check(world.judge(&shares, 25, Some(world.judge(&shares, -3, None).needs())), 25)
    };
    assert_undecided(
        resumed(world([fleet(2, EVER), fleet(2, -500..10)])),
        "2 running of 4 needed",
        325,
    );
    assert_eq!(resumed(world([fleet(4, -500..10), fleet(4, 15..1_000)])), (Verdict::Passed, 105));
}

#[test]
fn busy_instances_are_asked_again_soon_and_fail_after_the_timeout() {
    let busy = |time| Process { phase: (InstanceState::Busy, time), ..process("web-9", EVER) };
    assert_eq!(world([vec![busy(0..3)]]).roll_out("100%"), (Verdict::Passed, 63));
    assert_undone(world([vec![busy(0..1_000)]]).roll_out("100%"), "busy beyond --timeout", 305);
}

#[test]
fn unknown_instances_count_toward_the_need_and_never_as_success() {
    let unknown =
        |user| Process { user, phase: (InstanceState::Unknown, EVER), ..process("", EVER) };
    let edge = Process { user: "edge:till", ..process("store-1", EVER) };
    let world = world([fleet(3, EVER), vec![unknown("shop"), unknown(ANY_EDGE), edge]]);
    let (found, _) = world.roll_call(0, &RollCallRequest::default());
    assert_eq!(needs(&shares("shop", "75%"), &found).unwrap()["shop"].count, 3);
    for (user, share) in [("shop", "76%"), ("edge:till", "51%"), ("edge:other", "1%")] {
        assert!(
            needs(&shares(user, share), &found).is_err_and(|it| it.contains("unknown")),
            "{user}"
        );
    }
}

#[test]
fn more_refusals_than_a_roll_call_lists_are_judged_by_their_number() {
    let many = |numbers: Range<u32>, time: Range<i64>| {
        numbers.map(|it| refusing(&format!("web-{it}"), time.clone())).collect()
    };
    // The listed ones recover, and so others come into view.
    assert_eq!(
        world([many(100..200, -500..0), many(200..250, EVER)]).roll_out("100%"),
        (Verdict::Passed, 60)
    );
    let growing = world([fleet(1, EVER), many(100..250, EVER), many(300..301, 0..1_000)]);
    assert_undone(growing.roll_out("100%"), "151 instances of shop", 0);
}

#[test]
fn instances_that_were_busy_before_an_outage_have_not_stayed_busy() {
    let busy = |name| Process { phase: (InstanceState::Busy, 0..1), ..process(name, EVER) };
    let mut world = world([vec![busy("web-1"), busy("web-2")]]);
    world.outages.push(1..299);
    assert_undecided(world.roll_out("100%"), "1 running of 2 needed", 301);
}

#[test]
fn a_crash_loop_at_an_edge_is_excused_although_the_edge_is_running() {
    let edge = |it| Process { user: "edge:till", ..it };
    let mut world = world([vec![edge(process("store-1", EVER))]]);
    world.failed_starts = vec![("store-1", -20), ("store-1", 15)];
    let roll_out =
        |world: &World| world.check(world.judge(&shares("edge:till", "100%"), -3, None), 0);
    assert_eq!(roll_out(&world), (Verdict::Passed, 60));
    world.processes[0] = edge(refusing("store-1", 0..1_000));
    assert_undone(roll_out(&world), "store-1 of edge:till refuses", 0);
}

#[test]
fn a_refusal_counts_even_if_the_list_had_no_room_for_it() {
    let world = world([fleet(3, EVER), vec![refusing("web-9", 0..1_000)]]);
    let judge = world.judge(&shares("shop", "50%"), -3, None);
    let (mut found, _) = world.roll_call(0, &judge.request(time(0)));
    found.users.values_mut().for_each(|all| all.instances.clear());
    assert_eq!(judge.objections(&found, time(0)), ["refusing the values: 1 instance of shop"]);
}

#[test]
fn the_write_waits_for_instances_that_are_busy_or_have_yet_to_return() {
    let mut world = world([fleet(4, EVER)]);
    assert_eq!(world.awaited(), None);
    world.outages.push(-10..-4);
    assert!(world.awaited().is_some_and(|it| it.contains("restarted node")));
    world.outages.clear();
    world.processes[0].phase = (InstanceState::Busy, -5..0);
    assert_eq!(world.awaited(), Some("no instance is busy"));
}

#[test]
fn a_resumed_check_counts_the_failed_starts_since_the_write() {
    let (mut world, shares) = (world([fleet(2, EVER)]), shares("shop", "100%"));
    world.failed_starts = vec![("web-8", 20)];
    let resumed = world.judge(&shares, 40, Some(world.judge(&shares, -3, None).needs()));
    assert_undone(world.check(resumed, 40), "web-8 of shop has failed to start", 40);
}

#[test]
fn the_instances_that_a_pass_leaves_out_are_named() {
    let frozen = Process { freezes: -100, ..process("web-8", EVER) };
    let world = world([fleet(2, EVER), vec![refusing("web-9", EVER), frozen]]);
    let (found, _) = world.roll_call(60, &RollCallRequest::default());
    let lines = world.judge(&shares("shop", "100%"), -9, None).exceptions(&found);
    assert!(
        matches!(&lines[..], [first, second]
        if first.contains("web-9 of shop refuses") && second == "silent: 1 instance of shop"),
        "{lines:?}"
    );
}
