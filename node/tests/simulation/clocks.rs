//! Wrong clocks: any of them, at any moment, from 1970 to decades ahead. The laws are judged by the true time.
//!
//! 1. No write is refused because of a clock.
//! 2. An outvoted clock changes no answer.
//! 3. Timestamps and watermarks never fall, and timestamps follow no clock that is days ahead for a short time.
//! 4. Once the clocks are right, the nodes converge unaided, and a lead ends within twice its length.
//! 5. Nothing is purged early, and with right clocks everything that is due is purged in the end.
//! 6. A revoked token never works again.
//! 7. The laws for deletes, sessions and watchers hold.
//! 8. With right clocks, the later write wins after stops of up to 30 days and any partitions.
//! 9. A machine that starts days ahead while it is cut off looks the same. Its lead spreads, and it loses nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use kvs_core::engine::Phase;
use kvs_core::{Body, Command, Expiry, Head, Key, RecordId, Timestamp};
use rand::RngExt as _;

use crate::seeds::each_seed;
use crate::trials::{TOMBSTONE_RETENTION, check};
use crate::world::{EPOCH, Machine, World};
use crate::{ledger, sessions, watchers};

const SECOND: Duration = Duration::from_secs(1);
/// Skews are in milliseconds.
const MINUTE: i64 = 60_000;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;
const SKEWS: [i64; 10] = [
    -EPOCH.cast_signed(),
    -20 * DAY,
    -HOUR,
    -5 * MINUTE,
    -20_000,
    20_000,
    5 * MINUTE,
    2 * HOUR,
    40 * DAY,
    30 * 365 * DAY,
];
/// The greatest of these skews that timestamps may follow, and what crashes add to it.
const LONGEST_LEAD: Duration = Duration::from_mins(121);

impl World {
    /// A fault: the clock of one machine changes, or with [`World::has_wild_clocks`] those of any machines alike.
    pub(crate) fn change_clock(&mut self, at: usize) {
        if !self.has_wild_clocks || self.rng.random_bool(0.3) {
            let skew = self.rng.random_range(-10_000..10_000);
            return self.set_clock_skew(at, skew);
        }
        // If two clocks showed it, nothing could tell this error from 20 days without power.
        if at == 1 && self.rng.random_bool(0.2) {
            return self.set_clock_skew(at, 20 * DAY);
        }
        let (skew, share) = (self.any_skew(), [0.0, 0.0, 0.5, 1.0][self.rng.random_range(0..4)]);
        for other in 0..self.machines.len() {
            if other == at || self.rng.random_bool(share) {
                self.set_clock_skew(other, skew);
            }
        }
    }

    pub(crate) fn set_clock_skew(&mut self, at: usize, skew: i64) {
        if std::mem::replace(&mut self.machines[at].clock_skew, skew) != skew {
            self.note(at, format_args!("clock {skew} ms ahead"));
        }
    }

    /// Law 9 has a trial of its own, since law 3 cannot hold for it. So in others, this error ends with the next start.
    pub(crate) fn correct_clock_that_looks_like_a_stop(&mut self, at: usize) {
        if self.has_wild_clocks && self.machines[at].clock_skew == 20 * DAY {
            self.set_clock_skew(at, 0);
        }
    }

    fn any_skew(&mut self) -> i64 {
        SKEWS[self.rng.random_range(0..SKEWS.len())]
    }

    fn set_all_clocks(&mut self, skew: i64) {
        (0..self.machines.len()).for_each(|at| self.set_clock_skew(at, skew));
    }

    fn write_lease(&mut self, at: usize, key: &str, lifetime: Duration) -> Result<Head, String> {
        self.expect(!self.refuses_writes(at), &format!("{at} accepts writes"))?;
        let mut command = self.random_put();
        if let Command::Put { expiry, .. } = &mut command {
            *expiry = Expiry::After(lifetime);
        }
        self.write(at, &record(key), command);
        Ok(self.stored(at, key).unwrap())
    }

    fn stored(&self, at: usize, key: &str) -> Option<Head> {
        ledger::head(&*self.machines[at].disk, &record(key).encode())
    }

    /// Every node dates a write by the true time, and lets it expire by that.
    fn check_dates(&mut self) -> Result<(), String> {
        for at in 0..self.machines.len() {
            let (head, now) = (self.write_lease(at, "dated", SECOND)?, self.true_time());
            let times = [head.timestamp.millis(), head.expires_at.unwrap().before(SECOND)];
            let is_right = times.iter().all(|time| time.0.abs_diff(now.0) < 2_000);
            self.expect(is_right, &format!("{at} dates {head:?} at {now}"))?;
        }
        Ok(())
    }
}

fn record(key: &str) -> RecordId {
    RecordId::value(Key::client(key).unwrap())
}

/// A lone node, a cluster, or several sites.
fn any_store(seed: u64) -> Result<World, String> {
    match usize::try_from(seed % 6).unwrap() {
        0 => World::with_any_sites(seed, TOMBSTONE_RETENTION),
        count => cluster(seed, count),
    }
}

fn cluster(seed: u64, count: usize) -> Result<World, String> {
    let mut world = World::new(seed, count, TOMBSTONE_RETENTION);
    world.heal(20 * SECOND)?;
    world.run(3 * SECOND);
    Ok(world)
}

/// The greatest values so far, by machine.
#[derive(Default)]
struct Marks(BTreeMap<usize, [Timestamp; 2]>);

impl Marks {
    fn check(&mut self, world: &mut World, at: usize) -> Result<(), String> {
        let timestamp = world.write_lease(at, &format!("by/{at}"), SECOND)?.timestamp;
        let watermarks = world.machines[at].node.as_ref().unwrap().peer_check().watermarks;
        let now = [timestamp, watermarks.replicated_up_to];
        let before = self.0.insert(at, now).unwrap_or_default();
        world.expect(before[0] < now[0] && before[1] <= now[1], "nothing falls")?;
        let lead = |of: Timestamp| of.millis().since(world.true_time());
        world.expect(lead(timestamp) < LONGEST_LEAD, &format!("{at} takes no leap"))?;
        let is_early = lead(watermarks.purge_horizon) > Duration::from_mins(2);
        world.expect(!is_early, &format!("{at} purges nothing early"))
    }
}

#[test]
fn no_clock_stops_writes_or_costs_data() {
    each_seed("clocks", 60, |seed| {
        let (mut world, mut marks) = (any_store(seed)?, Marks::default());
        world.write_lease(0, "lease", Duration::from_mins(30))?;
        world.has_wild_clocks = true;
        for _ in 0..60 {
            let at = world.rng.random_range(0..world.machines.len());
            if world.rng.random_bool(0.15) {
                world.change_clock(at);
            }
            if world.phase(at) == Some(Phase::Serving) {
                marks.check(&mut world, at)?;
            }
            world.run_with_clients(SECOND / 2, true);
        }
        let ids = |world: &World| world.machines.iter().map(Machine::disk_id).collect::<Vec<_>>();
        let before = ids(&world);
        check(&mut world, Duration::from_mins(3))?;
        world.expect(ids(&world) == before, "no node has to join again")?;
        world.expect(world.stored(0, "lease").is_some(), "the lease is still there")?;
        Ok(format!("{} writes", world.ledger.len()))
    });
}

#[test]
fn an_outvoted_clock_changes_no_date_even_while_its_node_is_cut_off() {
    each_seed("clocks-outvoted", 60, |seed| {
        let mut world = cluster(seed, 3 + usize::try_from(seed % 2).unwrap())?;
        let wrong = world.rng.random_range(0..world.machines.len());
        for _ in 0..2 {
            let skew = world.any_skew();
            world.set_clock_skew(wrong, skew);
            world.check_dates()?;
            if world.rng.random_bool(0.3) {
                world.crash(wrong);
                world.start_within(wrong, SECOND);
            }
            world.run(8 * SECOND);
            world.check_dates()?;
        }
        world.network.island = [wrong].into();
        world.run(15 * SECOND);
        world.check_dates()?;
        world.set_clock_skew(wrong, 0);
        world.check_dates()?;
        check(&mut world, Duration::from_mins(1)).map(|()| String::new())
    });
}

#[test]
fn a_lead_ends_within_twice_its_length_and_purging_goes_on() {
    each_seed("clocks-lead", 20, |seed| {
        let mut world = any_store(seed)?;
        world.set_all_clocks(2 * MINUTE);
        world.run_with_clients(5 * SECOND, false);
        world.set_all_clocks(0);
        world.run(3 * SECOND);
        let lease = world.write_lease(0, "lease", 10 * SECOND)?;
        let left = lease.expires_at.unwrap().since(world.true_time());
        world.expect(left == 10 * SECOND, "a new lease ends on time")?;
        let is_proven = |world: &World| {
            let mut nodes = world.members();
            nodes.all(|(_, node)| node.peer_check().watermarks.replicated_up_to > lease.timestamp)
        };
        world.run(Duration::from_mins(1));
        world.expect(is_proven(&world), "proofs advance during a lead, also without writes")?;
        world.run(Duration::from_mins(3));
        world.check_dates()?;
        world.expect(world.stored(0, "lease").is_none(), "the lease is purged")?;
        check(&mut world, Duration::from_mins(1)).map(|()| String::new())
    });
}

#[test]
fn a_store_that_was_switched_off_for_days_dates_its_first_writes_correctly() {
    each_seed("clocks-off", 10, |seed| {
        let mut world = any_store(seed)?;
        (0..world.machines.len()).for_each(|at| world.crash(at));
        world.skipped += Duration::from_hours(world.rng.random_range(1..29 * 24));
        check(&mut world, Duration::from_mins(1))?;
        world.check_dates().map(|()| String::new())
    });
}

#[test]
fn with_right_clocks_the_later_write_wins_after_any_stops_and_partitions() {
    each_seed("clocks-weekend", 10, |seed| {
        let mut world = any_store(seed)?;
        let (all, mut last) = (0..world.machines.len(), None);
        for _ in 0..2 {
            all.clone().for_each(|at| world.crash(at));
            world.skipped += Duration::from_hours(world.rng.random_range(1..=30 * 24));
            all.clone().for_each(|at| world.start_within(at, 3 * SECOND));
            for step in 0..40 {
                if step % 13 == 0 {
                    world.network.island =
                        all.clone().filter(|_| world.rng.random_bool(0.5)).collect();
                }
                world.run(SECOND);
                let at = world.rng.random_range(all.clone());
                if world.phase(at) == Some(Phase::Serving) && world.rng.random_bool(0.3) {
                    let head = world.write_lease(at, "price", Duration::from_hours(2_400))?;
                    let is_right = head.timestamp.millis().0.abs_diff(world.true_time().0) < 1_000;
                    world.expect(is_right, &format!("{at} gives {head:?} its true date"))?;
                    last = Some(head.uuid);
                }
            }
        }
        check(&mut world, Duration::from_mins(2))?;
        let winner = world.stored(0, "price").map(|head| head.uuid);
        world.expect(winner == last, "the last write wins").map(|()| String::new())
    });
}

#[test]
fn a_member_that_starts_days_ahead_is_contradicted_or_loses_nothing() {
    each_seed("clocks-boot", 10, |seed| {
        let mut world = any_store(seed)?;
        let at = world.rng.random_range(0..world.machines.len());
        let (days, id) = (world.rng.random_range(2..=30), world.id(at));
        let is_cut_off = world.machines.len() == 1 || world.rng.random_bool(0.5);
        world.write_lease(at, "lease", Duration::from_mins(30))?;
        world.crash(at);
        world.network.island.extend(is_cut_off.then_some(at));
        world.set_clock_skew(at, days * DAY);
        world.start_within(at, SECOND);
        world.run_with_clients(20 * SECOND, false);
        if !is_cut_off {
            Marks::default().check(&mut world, at)?;
        }
        world.run_with_clients(10 * SECOND, true);
        check(&mut world, Duration::from_mins(2))?;
        world.expect(world.id(at) == id, "it does not have to join again")?;
        world.expect(world.stored(0, "lease").is_some(), "the lease is still there")?;
        Ok(String::new())
    });
}

#[test]
fn no_clock_revives_a_revoked_token() {
    each_seed("clocks-revoked", 20, |seed| {
        let mut world = any_store(seed)?;
        world.has_wild_clocks = true;
        world.change_clock(0);
        let revocation = world.revoke_token(0);
        for _ in 0..5 {
            world.change_clock(0);
            world.run_with_clients(3 * SECOND, true);
            world.check_revoked(0, &revocation)?;
        }
        check(&mut world, Duration::from_mins(3))?;
        (0..world.machines.len()).try_for_each(|at| world.check_revoked(at, &revocation))?;
        Ok(String::new())
    });
}

#[test]
fn a_member_with_timestamps_a_year_ahead_does_not_delay_the_start_of_another() {
    each_seed("clocks-leap", 3, |seed| {
        let mut world = cluster(seed, 2)?;
        world.crash(0);
        let mut version = world.write_lease(1, "ahead", SECOND)?.with_body(Body::Tombstone);
        version.timestamp = Timestamp::at(world.true_time().after(Duration::from_hours(365 * 24)));
        version.expires_at = None;
        world.merge(1, &record("ahead"), version);
        world.start_within(0, SECOND);
        world.run(10 * SECOND);
        world.expect(world.phase(0) == Some(Phase::Serving), "it serves").map(|()| String::new())
    });
}

#[test]
fn sessions_never_go_back_whatever_the_clocks_show() {
    each_seed("clocks-sessions", 30, |seed| {
        let mut world = cluster(seed, 2 + usize::try_from(seed % 3).unwrap())?;
        world.has_wild_clocks = true;
        sessions::never_go_back(world)
    });
}

#[test]
fn watchers_miss_nothing_whatever_the_clocks_show() {
    each_seed("clocks-watchers", 30, |seed| {
        let mut world = any_store(seed)?;
        world.has_wild_clocks = true;
        let watchers = watchers::watchers(world.rng.random());
        watchers::miss_nothing(world, watchers)
    });
}
