//! Clients that change nodes at every request and carry a session: none is answered with something older
//! than what it wrote or was shown before, and of two of its writes the second wins.

use std::collections::BTreeMap;
use std::time::Duration;

use kvs_core::engine::{Host as _, Phase};
use kvs_core::session::Session;
use kvs_core::{Head, Key, RecordId};
use rand::RngExt as _;

use crate::ledger;
use crate::seeds::each_seed;
use crate::trials::{TOMBSTONE_RETENTION, check};
use crate::world::World;

const CLIENTS: usize = 4;
/// Keys that the clients share; few, so that they see each other's writes.
const KEYS: u32 = 6;

#[derive(Default)]
pub(crate) struct Client {
    session: Session,
    /// The last version of each record that the client wrote or was shown.
    known: BTreeMap<Vec<u8>, Head>,
    /// Reads that were answered, and those that had to wait.
    pub(crate) answered: u32,
    pub(crate) delayed: u32,
}

impl Client {
    fn note(&mut self, row: Vec<u8>, head: Head) {
        self.session.add(head.origin.node, head.timestamp);
        self.known.insert(row, head);
    }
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
        self.read_in_session(client, at, &record)
    }

    fn write_in_session(
        &mut self,
        client: &mut Client,
        at: usize,
        record: &RecordId,
    ) -> Result<(), String> {
        let is_ahead =
            client.session.latest().millis() > self.wall(at).after(crate::node::MAX_CLOCK_DRIFT);
        if self.refuses_writes(at) || is_ahead {
            return Ok(());
        }
        let host = &mut self.machines[at].node.as_mut().unwrap().host;
        host.advance_clock(client.session.latest()).unwrap();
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
        client.note(row, written);
        Ok(())
    }

    fn read_in_session(
        &mut self,
        client: &mut Client,
        at: usize,
        record: &RecordId,
    ) -> Result<(), String> {
        let node = self.machines[at].node.as_ref().unwrap();
        if !node.has_seen(&client.session) {
            client.delayed += 1;
            return Ok(());
        }
        client.answered += 1;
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
            Some(found) => client.note(row, found),
            None => drop(client.known.remove(&row)),
        }
        Ok(())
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

    fn are_all_serving(&self) -> bool {
        (0..self.machines.len()).all(|at| self.phase(at) == Some(Phase::Serving))
    }

    /// The first node that would not answer a client at once.
    fn unseen(&self, clients: &[Client]) -> Option<String> {
        let nodes = self.machines.iter().filter_map(|machine| machine.node.as_ref()).enumerate();
        let mut pairs = nodes.flat_map(|node| clients.iter().map(move |client| (node, client)));
        let ((at, node), client) =
            pairs.find(|((_, node), client)| !node.has_seen(&client.session))?;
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
        let [answered, delayed] =
            [|client: &Client| client.answered, |client: &Client| client.delayed]
                .map(|count| clients.iter().map(count).sum::<u32>());
        Ok(format!("{answered} reads answered at once, {delayed} not"))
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
    fn read_within(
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
