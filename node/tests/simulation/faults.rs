//! What happens to a cluster: writes of clients, faults, and actions of an operator.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::engine::{Cause, Input, Phase, StartOver, Twin};
use kvs_core::members::{MemberListId, MemberState};
use kvs_core::{
    Body, BodyKind, Command, Condition, ContentType, Expiry, Key, NodeId, RecordId, Rejection,
    Value, Version, VersionId,
};
use kvs_storage::{
    local::{cluster, start_over},
    writer::{Applied, Write, WriteError},
};
use rand::RngExt as _;
use uuid::Uuid;

use crate::disk::Disk;
use crate::network::Network;
use crate::node::Running;
use crate::world::{Machine, World};

/// Keys that clients write; few, so that writes conflict.
const KEYS: u32 = 24;
/// After this time, a person looks at a cluster that does not converge.
const ALERT_TIME: Duration = Duration::from_secs(12);

/// Clients.
impl World {
    /// Writes or deletes a random key on a random node, if that accepts writes.
    pub(crate) fn write_randomly(&mut self) {
        let at = self.rng.random_range(0..self.machines.len());
        let serves =
            |phase| phase == Phase::Serving || self.serves_while_syncing && phase == Phase::Syncing;
        let has_disk_fault = self.machines[at].disk.fault().is_some();
        if !self.phase(at).is_some_and(serves) || self.refuses_writes(at) || has_disk_fault {
            return;
        }
        let key = format!("k/{}", self.rng.random_range(0..KEYS));
        let record = RecordId::value(Key::client(&key).unwrap());
        let command = self.random_command();
        self.write(at, &record, command);
    }

    /// Writes on a node, and records the write in the ledger if it is acknowledged.
    pub(crate) fn write(&mut self, at: usize, record: &RecordId, command: Command) {
        let (now, disk) = (self.clock(at), self.machines[at].disk.clone());
        let stored = || crate::ledger::head(&*disk, &record.encode());
        let before = stored();
        let Some(node) = &mut self.machines[at].node else { return };
        let write = Write { record: record.clone(), command };
        let result = node.write(write, now);
        // A delete of an expired value is answered as absent, and may leave a tombstone, which has to last as well.
        let has_left_tombstone = matches!(result, Err(WriteError::Rejected(Rejection::Absent(_))))
            && stored()
                .is_some_and(|head| head.body == BodyKind::Tombstone && Some(head) != before);
        if matches!(result, Ok(Applied::Committed(_))) || has_left_tombstone {
            self.ledger.record(record, &*disk);
            self.send_to_followers(at);
        }
    }

    /// Writes in one batch, without the ledger.
    pub(crate) fn write_all(&mut self, at: usize, writes: Vec<Write>) {
        let now = self.clock(at);
        let Some(node) = &mut self.machines[at].node else { return };
        node.write_all(writes, now);
        self.send_to_followers(at);
    }

    /// Stores a version on a node as if a client had written it there.
    pub(crate) fn merge(&mut self, at: usize, record: &RecordId, version: Version) {
        self.write_all(
            at,
            vec![Write { record: record.clone(), command: Command::Merge(version) }],
        );
    }

    fn random_command(&mut self) -> Command {
        if self.rng.random_bool(0.3) {
            let uuid = VersionId::new(Uuid::from_u128(self.rng.random()));
            return Command::Delete { condition: Condition::Always, uuid };
        }
        self.random_put()
    }

    pub(crate) fn random_put(&mut self) -> Command {
        let uuid = VersionId::new(Uuid::from_u128(self.rng.random()));
        let text = format!("{}", self.rng.random::<u64>());
        let body = Body::Value(Value::plain(ContentType::JSON, text.into()));
        let expiry = if self.rng.random_bool(0.2) {
            Expiry::After(Duration::from_secs(self.rng.random_range(1..10)))
        } else {
            Expiry::Never
        };
        Command::Put { body, expiry, condition: Condition::Always, uuid, author: None }
    }

    /// Whether a real node would refuse writes: it is leaving, or it runs twice.
    pub(crate) fn refuses_writes(&self, at: usize) -> bool {
        let machine = &self.machines[at];
        let twin = machine.node.as_ref().and_then(|node| node.engine.twin());
        machine.node.is_none()
            || twin.is_some_and(Twin::refuses_writes)
            || machine.has_duplicate
            || machine.is_leaving
    }
}

/// Faults.
impl World {
    /// Runs for `time` while clients write and, with `faults`, random faults happen.
    pub(crate) fn run_with_clients(&mut self, time: Duration, faults: bool) {
        let end = self.now + time;
        while self.now < end {
            let pause = Duration::from_millis(self.rng.random_range(1..60));
            self.run(pause);
            self.write_randomly();
            if faults && self.rng.random_bool(0.02) {
                self.inject_fault();
            }
        }
    }

    pub(crate) fn inject_fault(&mut self) {
        if self.site_count() > 0 && self.rng.random_bool(0.25) {
            return self.change_site_cuts();
        }
        let at = self.rng.random_range(0..self.machines.len());
        match self.rng.random_range(0..6) {
            0 | 1 => {
                self.crash(at);
                self.start_within(at, Duration::from_secs(8));
            }
            2 => {
                let all = 0..self.machines.len();
                self.network.island = all.filter(|_| self.rng.random_bool(0.5)).collect();
                let island = format!("island {:?}", self.network.island);
                self.note(at, island);
            }
            3 => self.network.island.clear(),
            4 => self.change_clock(at),
            _ => {
                self.network.loss = [0.0, 0.01, 0.2][self.rng.random_range(0..3)];
                self.network.duplicates = [0.0, 0.1][self.rng.random_range(0..2)];
                let max_delay = [2, 20, 400][self.rng.random_range(0..3)];
                self.network.max_delay = Duration::from_millis(max_delay);
            }
        }
    }

    /// Ends all faults and runs until the nodes have converged. A person resolves what nodes must not decide.
    pub(crate) fn heal(&mut self, limit: Duration) -> Result<(), String> {
        self.network = Network::default();
        for at in 0..self.machines.len() {
            self.set_clock_skew(at, 0);
            self.start_within(at, Duration::from_millis(100));
        }
        let end = self.now + limit;
        let mut look_at = self.now + ALERT_TIME;
        while self.now < end {
            self.run(Duration::from_millis(500));
            if self.has_converged() {
                return Ok(());
            }
            if self.now >= look_at {
                look_at = self.now + ALERT_TIME;
                self.end_split();
                self.rejoin_refused_site();
                self.forget_lost_members();
                self.replace_lost_cluster();
            }
        }
        let phases: Vec<_> = (0..self.machines.len()).map(|at| self.phase(at)).collect();
        Err(format!("not converged within {limit:?}: {phases:?}, roots {:?}", self.roots()))
    }

    /// Lost writes and returned deletes on all nodes, once they have converged.
    pub(crate) fn lost_writes(&self) -> Vec<String> {
        let on = |(machine, node): (&Machine, &Running)| {
            self.ledger.faults(&*machine.disk, node.peer_check().watermarks.purge_horizon)
        };
        self.members().flat_map(on).chain(self.stores.violations.iter().cloned()).collect()
    }

    /// Loses a disk: the next node there is a new one. Returns the id of the lost one.
    pub(crate) fn lose_disk(&mut self, at: usize) -> NodeId {
        let lost = self.machines[at].disk_id();
        self.crash_for_good(at);
        self.format_disk(at);
        self.note(at, format_args!("lost its disk with node {lost}"));
        lost
    }

    /// Restores a disk from an earlier copy.
    pub(crate) fn restore_disk(&mut self, at: usize, copy: &Disk) {
        self.crash_for_good(at);
        self.machines[at].disk = Arc::new(copy.image());
        self.stores.may_have_split = true;
        self.note(at, "its disk was restored from a copy");
    }

    /// Excuses what only this disk has.
    fn crash_for_good(&mut self, at: usize) {
        self.crash(at);
        // The cluster cannot use the disk of a node that has left, or of another store, as a copy.
        let is_copy = |(other, machine): &(usize, &Machine)| {
            let has_left = machine.is_retired || self.has_left(*other);
            *other != at && !has_left && self.have_one_store(at, *other)
        };
        let others = self.machines.iter().enumerate().filter(is_copy);
        let others: Vec<Arc<Disk>> = others.map(|(_, machine)| machine.disk.clone()).collect();
        let lost = self.machines[at].disk.clone();
        self.ledger.write_off(&lost, &others);
    }

    /// Starts a copy of a node's disk on a machine of its own, so that two nodes have one id.
    pub(crate) fn copy_disk(&mut self, at: usize) -> usize {
        let disk = self.machines[at].disk.image();
        let seeds = self.machines[at].seeds.clone();
        self.machines.push(Machine { seeds, ..Machine::new(disk) });
        let copy = self.machines.len() - 1;
        self.note(copy, format_args!("is a copy of {at}"));
        self.start_within(copy, Duration::from_millis(10));
        copy
    }
}

/// Actions of an operator.
impl World {
    /// Makes a node a new, empty one, like `kvs cluster rejoin CONFIG`.
    pub(crate) fn reset_identity(&mut self, at: usize) {
        self.crash(at);
        let disk = self.machines[at].disk.clone();
        let replicated_up_to = cluster::read(&*disk)
            .unwrap()
            .watermarks
            .shared_with_forgotten(self.machines[at].site.is_some());
        start_over::schedule(&*disk, &StartOver::new(Cause::NewIdentity, replicated_up_to))
            .unwrap();
        self.start_within(at, Duration::from_millis(100));
    }

    /// Forgets `node`, by a command to another node.
    pub(crate) fn forget(&mut self, at: usize, node: NodeId) {
        self.stores.may_have_split = true;
        self.step(at, Input::Forget(node));
    }

    /// Forgets all members whose disks are lost.
    pub(crate) fn forget_lost_members(&mut self) {
        let existing: Vec<NodeId> = self.machines.iter().map(Machine::disk_id).collect();
        for at in 0..self.machines.len() {
            let Some(node) = &self.machines[at].node else { continue };
            if !matches!(node.engine.phase(), Phase::Serving | Phase::Bootstrapping) {
                continue;
            }
            let members = node.engine.status(self.clock(at)).members;
            let joined = members.joined().map(|member| member.node);
            let lost: Vec<NodeId> = joined.filter(|node| !existing.contains(node)).collect();
            for node in lost {
                self.forget(at, node);
            }
        }
    }

    /// If all data is lost, resets the nodes that wait to copy it.
    pub(crate) fn reset_empty_cluster(&mut self) {
        let machines = 0..self.machines.len();
        let phases: Vec<Option<Phase>> = machines.map(|at| self.phase(at)).collect();
        let is_empty = |phase: &Option<Phase>| {
            matches!(phase, Some(Phase::Uninitialized | Phase::Bootstrapping))
        };
        if phases.iter().all(is_empty) {
            for at in (0..phases.len()).filter(|at| phases[*at] == Some(Phase::Bootstrapping)) {
                self.reset_identity(at);
            }
        }
    }

    /// Whether a real node would begin to leave.
    pub(crate) fn can_leave(&self, at: usize) -> bool {
        let Some(node) = &self.machines[at].node else { return false };
        let members = node.engine.status(self.clock(at)).members;
        members.is_joined(node.id) && members.joined().count() > 1
    }

    pub(crate) fn has_left(&self, at: usize) -> bool {
        self.machines[at].node.as_ref().is_some_and(|node| node.engine.has_left())
    }

    pub(crate) fn leave(&mut self, at: usize) {
        self.machines[at].is_leaving = true;
        self.note(at, "leaves");
        self.step(at, Input::Leave);
    }

    /// The list of members that each running node has.
    pub(crate) fn member_lists(&self) -> Vec<MemberListId> {
        let of = |at: usize| {
            let node = self.machines[at].node.as_ref()?;
            Some(node.engine.status(self.clock(at)).member_list)
        };
        (0..self.machines.len()).filter_map(of).collect()
    }

    /// The state of a member by the records of one node.
    pub(crate) fn member_state(&self, at: usize, node: NodeId) -> Option<MemberState> {
        let status = self.machines[at].node.as_ref()?.engine.status(self.clock(at));
        status.members.get(node).map(|member| member.state)
    }
}
