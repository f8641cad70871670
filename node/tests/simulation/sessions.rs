//! Clients that change nodes at every request and carry a session: none is answered with something older
//! than what it wrote or was shown before, and of two of its writes the second wins. None is refused because a node is
//! away, as long as the nodes that it uses reach each other and have its data.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use kvs_core::engine::{Host as _, Input, Phase};
use kvs_core::id::NodeTag;
use kvs_core::session::{ClientSession, Needed, Session};
use kvs_core::{Head, Key, RecordId};
use kvs_storage::store::Store as _;
use rand::RngExt as _;

use crate::ledger;
use crate::network::Network;
use crate::seeds::each_seed;
use crate::trials::{TOMBSTONE_RETENTION, check};
use crate::world::World;

const CLIENTS: usize = 4;
/// Keys that the clients share; few, so that they see each other's writes.
const KEYS: u32 = 6;
/// The default of the setting.
pub(crate) const SESSION_WAIT: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(crate) struct Client {
    session: ClientSession,
    /// The machines and boot ids of the nodes that have its data together: the one that last served its whole session, and
    /// those that it has used since.
    relies_on: BTreeSet<(usize, u64)>,
    /// The last version of each record that the client wrote or was shown.
    known: BTreeMap<Vec<u8>, Head>,
    /// Reads that were answered, and those that had to wait.
    pub(crate) answered: u32,
    pub(crate) delayed: u32,
}

fn session_of(head: &Head) -> Session {
    let mut session = Session::new();
    session.add(head.origin.node, head.timestamp);
    session
}

impl World {
    /// One request of a client to a random node.
    fn request(&mut self, client: &mut Client) -> Result<(), String> {
        let at = self.rng.random_range(0..self.machines.len());
        if self.phase(at) != Some(Phase::Serving) {
            return Ok(());
        }
        let record = record(&format!("s/{}", self.rng.random_range(0..KEYS)));
        if self.rng.random_bool(0.4) {
            return self.write_in_session(client, at, &record);
        }
        let holdings = self.machines[at].node.as_ref().unwrap().holdings();
        let found = ledger::head(&*self.machines[at].disk, &record.encode());
        if !holdings.serves(&client.session, Needed::Everything)
            && found.is_some_and(|found| holdings.is_final_for(&client.session, &found))
        {
            return self.answer(client, at, &record);
        }
        self.read_in_session(client, at, &record)
    }

    fn process(&self, at: usize) -> (usize, u64) {
        (at, self.machines[at].node.as_ref().unwrap().boot)
    }

    pub(crate) fn write_in_session(
        &mut self,
        client: &mut Client,
        at: usize,
        record: &RecordId,
    ) -> Result<(), String> {
        let is_ahead = self.clock(at).is_leap(client.session.known.latest());
        if self.refuses_writes(at) || is_ahead {
            return Ok(());
        }
        let host = &mut self.machines[at].node.as_mut().unwrap().host;
        host.advance_clock(client.session.known.latest()).unwrap();
        let before = self.ledger.len();
        let command = self.random_put();
        self.write(at, record, command);
        if self.ledger.len() == before {
            return Ok(());
        }
        let row = record.encode();
        let written = ledger::head(&*self.machines[at].disk, &row).unwrap();
        if let Some(known) = client.known.get(&row)
            && known.rank() >= written.rank()
        {
            return Err(format!("{at}: {written:?} loses against {known:?}, which was before it"));
        }
        client.session.merge(&session_of(&written).into());
        client.known.insert(row, written);
        client.relies_on.insert(self.process(at));
        Ok(())
    }

    fn read_in_session(
        &mut self,
        client: &mut Client,
        at: usize,
        record: &RecordId,
    ) -> Result<(), String> {
        let holdings = self.machines[at].node.as_ref().unwrap().holdings();
        if holdings.serves(&client.session, Needed::Everything) {
            // The client is told that these writes may be lost.
            for lost in holdings.admit(&mut client.session) {
                client.known.retain(|_, head| NodeTag::of(head.origin.node) != NodeTag::of(lost));
            }
            client.relies_on.clear();
            return self.answer(client, at, record);
        }
        if client.relies_on.iter().all(|process| *process == self.process(at)) {
            return Err(format!("{at} refuses its own {:?}, with {holdings:?}", client.session));
        }
        client.delayed += 1;
        self.step(at, Input::SessionWaits(holdings.missing(&client.session.known)));
        Ok(())
    }

    /// Shows a record to a client. Fails if the client knows a later version.
    fn answer(&mut self, client: &mut Client, at: usize, record: &RecordId) -> Result<(), String> {
        let node = self.machines[at].node.as_ref().unwrap();
        client.answered += 1;
        client.relies_on.insert(self.process(at));
        let row = record.encode();
        let found = ledger::head(&*self.machines[at].disk, &row);
        if let Some(known) = client.known.get(&row) {
            let horizon = node.peer_check().watermarks.purge_horizon;
            let is_older = found.as_ref().is_none_or(|found| found.rank() < known.rank());
            if is_older && !self.ledger.may_be_gone(&row, known, horizon) {
                let coverage = node.engine.coverage();
                return Err(format!(
                    "{at} answered {found:?} after {known:?} in {:?}, with {coverage:?}",
                    client.session
                ));
            }
        }
        match found {
            Some(found) => {
                client.session.merge(&self.session_with(at, session_of(&found)));
                client.known.insert(row, found);
            }
            None => drop(client.known.remove(&row)),
        }
        Ok(())
    }

    /// What a client knows that was shown these writes, as a real node decides it.
    fn session_with(&mut self, at: usize, shown: Session) -> ClientSession {
        let holdings = self.machines[at].node.as_ref().unwrap().holdings();
        let (unproven, earlier) = (holdings.unproven(&shown), holdings.coverage.checkpoint);
        if unproven.is_empty() {
            return shown.into();
        }
        self.step(at, Input::Checkpoint { writes: unproven.clone(), earlier });
        let node = self.machines[at].node.as_ref().unwrap();
        node.holdings().session_with(
            shown,
            &unproven,
            node.engine.checkpoint_with(&unproven, earlier),
        )
    }

    /// Runs for `time` with clients, and with faults if `faults`.
    pub(crate) fn run_with_sessions(
        &mut self,
        clients: &mut [Client],
        time: Duration,
        faults: bool,
    ) -> Result<(), String> {
        let end = self.now + time;
        while self.now < end {
            let pause = Duration::from_millis(self.rng.random_range(1..40));
            self.run(pause);
            for client in &mut *clients {
                self.request(client)
                    .map_err(|error| format!("{error}\n{}", self.log.join("\n")))?;
            }
            if faults && self.rng.random_bool(0.02) {
                self.inject_fault();
            }
            if faults && self.rng.random_bool(0.01) {
                self.change_cuts();
            }
        }
        Ok(())
    }

    pub(crate) fn are_all_serving(&self) -> bool {
        (0..self.machines.len()).all(|at| self.phase(at) == Some(Phase::Serving))
    }

    /// The first node that would not answer a client at once.
    fn unseen(&self, clients: &[Client]) -> Option<String> {
        let nodes = self.machines.iter().filter_map(|machine| machine.node.as_ref()).enumerate();
        let mut pairs = nodes.flat_map(|node| clients.iter().map(move |client| (node, client)));
        let ((at, node), client) = pairs.find(|((_, node), client)| {
            !node.holdings().serves(&client.session, Needed::Everything)
        })?;
        let (session, coverage) = (&client.session, node.engine.coverage());
        Some(format!("at {at}, {session:?} with {coverage:?} and {:?}", node.host.accepted()))
    }
}

pub(crate) fn clients() -> Vec<Client> {
    (0..CLIENTS).map(|_| Client::default()).collect()
}

#[test]
fn clients_who_change_nodes_never_go_back() {
    each_seed("sessions", 60, |seed| {
        let count = 2 + usize::try_from(seed % 3).unwrap();
        let mut world = World::new(seed, count, TOMBSTONE_RETENTION);
        for at in 0..count {
            world.start_within(at, Duration::from_millis(500));
        }
        world.heal(Duration::from_secs(20))?;
        never_go_back(world)
    });
}

pub(crate) fn never_go_back(mut world: World) -> Result<String, String> {
    let count = world.machines.len();
    let mut clients = clients();
    for _ in 0..4 {
        world.run_with_sessions(&mut clients, Duration::from_secs(10), true)?;
        // A cluster that lost all of its disks is another one.
        if world.rng.random_bool(0.5) && world.are_all_serving() {
            let at = world.rng.random_range(0..count);
            world.lose_disk(at);
            world.start_within(at, Duration::from_secs(3));
            world.run_with_sessions(&mut clients, Duration::from_secs(4), false)?;
            world.forget_lost_members();
        }
    }
    check(&mut world, Duration::from_mins(2))?;
    // What was only on a lost disk is waited for until the administrator gives up its node.
    world.forget_lost_members();
    world.run(Duration::from_secs(20));
    if let Some(missing) = world.unseen(&clients) {
        return Err(format!("{missing} is still waited for\n{}", world.log.join("\n")));
    }
    let [answered, delayed] = [|client: &Client| client.answered, |client: &Client| client.delayed]
        .map(|count| clients.iter().map(count).sum::<u32>());
    Ok(format!("{answered} reads answered at once, {delayed} not"))
}

#[test]
fn no_client_is_refused_because_a_node_is_away_that_it_does_not_rely_on() {
    each_seed("sessions-away", 120, |seed| {
        let count = 2 + usize::try_from(seed % 3).unwrap();
        let mut world = World::new(seed, count, TOMBSTONE_RETENTION);
        world.heal(Duration::from_secs(20))?;
        let mut clients = clients();
        let time = Duration::from_millis(world.rng.random_range(2_000..15_000));
        world.run_with_sessions(&mut clients, time, true)?;
        let away = world.rng.random_range(0..count);
        let emptied = (count > 2 && world.rng.random_bool(0.3)).then_some((away + 1) % count);
        let stays = |(at, boot): &(usize, u64)| {
            *at != away && Some(*at) != emptied && world.runs(*at, *boot)
        };
        clients.retain(|client| client.relies_on.iter().all(stays));
        let remaining = world.continue_without(away, emptied)?;
        for client in &mut clients {
            for at in &remaining {
                world.read_within(client, *at, "s/0", SESSION_WAIT)?;
            }
        }
        Ok(format!("{} clients were served", clients.len()))
    });
}

#[test]
fn without_faults_sessions_are_hardly_ever_waited_for() {
    each_seed("sessions-calm", 10, |seed| {
        let mut world = calm_cluster(seed)?;
        let mut clients = clients();
        world.run_with_sessions(&mut clients, Duration::from_secs(20), false)?;
        let answered: u32 = clients.iter().map(|client| client.answered).sum();
        let delayed: u32 = clients.iter().map(|client| client.delayed).sum();
        // Streams take up to 5 ms here, and the next request comes after 1 to 40 ms.
        if delayed * 4 > answered {
            return Err(format!("{delayed} reads had to wait, {answered} had not"));
        }
        Ok(format!("{answered} at once, {delayed} not"))
    });
}

/// Three nodes that have synced with each other.
fn calm_cluster(seed: u64) -> Result<World, String> {
    let mut world = World::new(seed, 3, TOMBSTONE_RETENTION);
    world.heal(Duration::from_secs(20))?;
    world.run(Duration::from_secs(3));
    Ok(world)
}

fn record(key: &str) -> RecordId {
    RecordId::value(Key::client(key).unwrap())
}

impl World {
    /// Tries a read every millisecond, until it is answered.
    pub(crate) fn read_within(
        &mut self,
        client: &mut Client,
        at: usize,
        key: &str,
        limit: Duration,
    ) -> Result<(), String> {
        let (end, before) = (self.now + limit, client.answered);
        while client.answered == before {
            if self.now >= end {
                return Err(format!(
                    "{at} did not answer within {limit:?}\n{}",
                    self.log.join("\n")
                ));
            }
            self.run(Duration::from_millis(1));
            self.read_in_session(client, at, &record(key))?;
        }
        Ok(())
    }

    fn restart(&mut self, at: usize) {
        self.crash(at);
        self.start_within(at, Duration::from_millis(100));
        self.run(Duration::from_secs(5));
    }

    /// Keeps one machine away and ends all other faults. Some of the other processes are killed, which loses nothing, and
    /// one may lose its disk. Returns the other machines once they serve.
    fn continue_without(
        &mut self,
        away: usize,
        emptied: Option<usize>,
    ) -> Result<Vec<usize>, String> {
        self.crash(away);
        // A start of it may be due.
        self.network = Network { island: [away].into(), ..Network::default() };
        if let Some(at) = emptied {
            self.lose_disk(at);
        }
        let remaining: Vec<usize> = (0..self.machines.len()).filter(|at| *at != away).collect();
        for &at in &remaining {
            self.set_clock_skew(at, 0);
            if self.rng.random_bool(0.5) {
                self.machines[at].disk.sync().unwrap();
                self.crash(at);
            }
            self.start_within(at, Duration::from_millis(100));
        }
        self.run_until("the others serve", Duration::from_millis(100), |world| {
            remaining.iter().all(|at| world.phase(*at) == Some(Phase::Serving))
        })?;
        Ok(remaining)
    }

    pub(crate) fn run_until(
        &mut self,
        what: &str,
        step: Duration,
        condition: impl Fn(&Self) -> bool,
    ) -> Result<(), String> {
        let end = self.now + Duration::from_mins(2);
        while !condition(self) {
            if self.now >= end {
                return Err(format!("not in time: {what}\n{}", self.log.join("\n")));
            }
            self.run(step);
        }
        Ok(())
    }

    fn run_until_stored(&mut self, at: usize, key: &str) -> Result<(), String> {
        let row = record(key).encode();
        self.run_until(key, Duration::from_micros(100), |world| {
            ledger::head(&*world.machines[at].disk, &row).is_some()
        })
    }
}

#[test]
fn a_node_that_restarts_alone_serves_what_a_log_had_brought() {
    each_seed("sessions-alone", 10, |seed| {
        let (mut world, mut client) = (calm_cluster(seed)?, Client::default());
        world.crash(2);
        // Each start begins another interval.
        for start in 0..40 {
            world.restart(0);
            world.write_in_session(&mut client, 0, &record(&format!("k/{start}")))?;
            world.run_until_stored(1, &format!("k/{start}"))?;
        }
        world.crash(0);
        world.machines[1].disk.sync().unwrap();
        world.restart(1);
        world.read_within(&mut client, 1, "k/0", Duration::from_millis(1))?;
        if client.session.alternative.is_empty() {
            Ok("served".to_owned())
        } else {
            Err("the first interval was dropped".to_owned())
        }
    });
}

#[test]
fn a_write_that_was_shown_before_earlier_ones_arrived_does_not_depend_on_its_origin() {
    each_seed("sessions-checkpoint", 10, |seed| {
        let (mut world, mut client) = (calm_cluster(seed)?, Client::default());
        world.network.island = [0].into();
        for number in 0..100 {
            world.write_in_session(&mut Client::default(), 0, &record(&format!("k/{number}")))?;
        }
        world.restart(0);
        world.network = Network { cuts: [(0, 2)].into(), ..Network::default() };
        world.run_until_stored(1, "k/0")?;
        world.crash(0);
        world.read_in_session(&mut client, 1, &record("k/0"))?;
        if client.session.alternative.is_empty() {
            return Err("the node had caught up, so the trial shows nothing".to_owned());
        }
        world.read_in_session(&mut client, 1, &record("k/99"))?;
        // What was shown is on disk, so it outlasts a power cut.
        world.restart(1);
        world.read_within(&mut client, 1, "k/0", Duration::from_millis(1))?;
        world.read_within(&mut client, 2, "k/0", SESSION_WAIT)?;
        world.crash(1);
        world.read_within(&mut client, 2, "k/0", Duration::from_millis(1))?;
        Ok(format!("waited for {} ms", client.delayed))
    });
}

#[test]
fn a_request_that_waits_starts_a_sync_with_the_nodes_that_can_be_reached() {
    each_seed("sessions-search", 10, |seed| {
        let (mut world, mut client) = (calm_cluster(seed)?, Client::default());
        world.network.cuts = [(0, 2)].into();
        for round in 0..5 {
            world.run(Duration::from_millis(2_500));
            let key = format!("k/{round}");
            world.write_in_session(&mut client, 0, &record(&key))?;
            world.run_until_stored(1, &key)?;
            // Far less than the time between two periodic syncs.
            world.read_within(&mut client, 2, &key, Duration::from_millis(700))?;
        }
        Ok(format!("waited for {} ms", client.delayed))
    });
}

#[test]
fn a_write_that_is_missing_in_a_log_is_not_taken_for_seen_with_the_next_one() {
    each_seed("sessions-gap", 10, |seed| {
        let (mut world, mut client) = (calm_cluster(seed)?, Client::default());
        world.network.island = [2].into();
        world.write_in_session(&mut client, 0, &record("replaced"))?;
        world.run(Duration::from_secs(1));
        world.write_in_session(&mut Client::default(), 1, &record("replaced"))?;
        world.run(Duration::from_secs(5));
        // From here on, its log is read from disk, where the client's write is replaced.
        world.restart(0);
        world.crash(1);
        // More than a frame holds.
        for number in 0..50 {
            world.write_in_session(&mut client, 0, &record(&format!("later/{number}")))?;
        }
        world.network.island.clear();
        world.read_within(&mut client, 2, "replaced", Duration::from_secs(5))?;
        Ok(format!("answered after {} ms", client.delayed))
    });
}

#[test]
fn the_first_write_after_a_restart_is_read_elsewhere_without_a_sync() {
    each_seed("sessions-restart", 10, |seed| {
        let (mut world, mut client) = (calm_cluster(seed)?, Client::default());
        for at in [0, 1, 2, 0] {
            world.restart(at);
            world.write_in_session(&mut client, at, &record("key"))?;
            // Enough for one message.
            let limit = world.network.max_delay + Duration::from_millis(2);
            world.read_within(&mut client, (at + 1) % 3, "key", limit)?;
        }
        Ok(format!("waited for {} ms", client.delayed))
    });
}
