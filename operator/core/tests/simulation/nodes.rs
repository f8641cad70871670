//! Simulates the nodes: membership, data, and synchronization.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use kvs_operator_core::observed::{
    Departure, Membership, NodePhase, ObservedMember, ObservedPeer, Ordinal, Readiness,
};
use kvs_types::UnixMillis;
use uuid::Uuid;

use crate::world::{Pod, World};

/// State on a node's disk.
#[derive(Clone, Debug)]
pub(crate) struct Disk {
    pub(crate) node: Uuid,
    pub(crate) name: String,
    /// The founder of its store; `None` while it is empty.
    pub(crate) store: Option<Uuid>,
    pub(crate) left: bool,
    pub(crate) data: BTreeSet<u32>,
    /// The writes of the stores that it set aside.
    pub(crate) kept: BTreeSet<u32>,
    /// Whether it has started over, so that it founds no store by itself.
    pub(crate) started_over: bool,
    /// Membership of all nodes, as this node knows it.
    pub(crate) members: BTreeMap<Uuid, (String, Membership)>,
    pub(crate) synced_until: BTreeMap<Uuid, u64>,
}

impl World {
    pub(crate) fn new_disk(&mut self, ordinal: Ordinal) -> Disk {
        let node = Uuid::from_u128(u128::from(self.fresh_version()));
        Disk {
            node,
            name: self.desired.names.node(ordinal),
            store: None,
            left: false,
            data: BTreeSet::new(),
            kept: BTreeSet::new(),
            started_over: false,
            members: BTreeMap::new(),
            synced_until: BTreeMap::new(),
        }
    }

    /// Starts a node on a disk.
    pub(crate) fn boot(&mut self, claim: &str, ordinal: Ordinal) {
        if !self.disks.contains_key(claim) {
            let disk = self.new_disk(ordinal);
            self.say(format!("node {} begins at {ordinal}", disk.node.as_u128()));
            self.disks.insert(claim.to_owned(), disk);
        }
    }

    /// Running nodes: ordinals and disks.
    pub(crate) fn running(&self) -> Vec<(Ordinal, String)> {
        let running = self.pods.iter().filter_map(|(at, pod)| Some((*at, pod.runs.clone()?)));
        running.collect()
    }

    /// Syncs two nodes: both then have the data of either. A new node joins by it.
    pub(crate) fn meet(&mut self, left: usize, right: usize) {
        let running = self.running();
        let ((a, one), (b, other)) = (running[left].clone(), running[right].clone());
        let (mut one, mut other) = (self.disks[&one].clone(), self.disks[&other].clone());
        if self.is_full(a) || self.is_full(b) {
            return;
        }
        if one.is_apart_from(&other) {
            self.meet_other_store(a, b);
            self.meet_other_store(b, a);
            return;
        }
        if one.left || other.left {
            // Only members learn and remember it.
            if !(one.is_member() || other.is_member()) {
                return;
            }
            pass_on(&mut one, &mut other);
        } else if self.take_in(&mut one, &mut other) {
            pass_on(&mut one, &mut other);
            let unshared = Vec::from_iter(one.data.symmetric_difference(&other.data).copied());
            one.data.extend(&unshared);
            other.data.extend(unshared);
            one.synced_until.insert(other.node, self.now);
            other.synced_until.insert(one.node, self.now);
            self.met(a, other.node);
            self.met(b, one.node);
        }
        self.disks.insert(running[left].1.clone(), one);
        self.disks.insert(running[right].1.clone(), other);
        self.rejoin(a, b);
        self.rejoin(b, a);
    }

    fn met(&mut self, ordinal: Ordinal, node: Uuid) {
        self.pods.get_mut(&ordinal).unwrap().met.insert(node);
    }

    /// Whether both are members afterwards. Nodes that know only empty ones initialize a cluster.
    fn take_in(&mut self, one: &mut Disk, other: &mut Disk) -> bool {
        if !one.is_born() && !other.is_born() {
            let born = |(_, claim): &(Ordinal, String)| self.disks[claim].is_born();
            let joins = |(at, _): &(Ordinal, String)| self.pods[at].joins || one.started_over;
            let running = self.running();
            let first = running.iter().find(|(_, claim)| self.disks[claim].node == one.node);
            if running.iter().any(born) || first.is_some_and(joins) {
                return false;
            }
            self.founds_beside("empty nodes");
            one.found();
        }
        for (newcomer, member) in [(0, 1), (1, 0)] {
            let both = [&mut *one, &mut *other];
            if !both[newcomer].is_born() && both[member].is_born() {
                let (node, name) = (both[newcomer].node, both[newcomer].name.clone());
                both[member].members.insert(node, (name, Membership::Joined));
                both[newcomer].store = both[member].store;
            }
        }
        true
    }

    /// A leaving node leaves once all others have its data. A node that has synced with all reachable ones
    /// finishes its initial sync.
    pub(crate) fn think(&mut self, ordinal: Ordinal) {
        let Some(pod) = self.pods.get(&ordinal).cloned() else { return };
        let Some(claim) = pod.runs.clone() else { return };
        let others: Vec<Uuid> = self.reachable(ordinal);
        let disk = &self.disks[&claim];
        let counted = others.iter().filter(|node| disk.counts(**node));
        let met = counted.clone().all(|node| pod.met.contains(node) || self.is_node_full(*node));
        let caught_up = pod.caught_up || (disk.is_member() && met);
        if let Some(since) = pod.leaving_since.filter(|_| !disk.left) {
            let synced_until =
                |node: &Uuid| disk.synced_until.get(node).is_some_and(|at| *at > since);
            if counted.clone().count() > 0 && counted.clone().all(synced_until) {
                let disk = self.disks.get_mut(&claim).unwrap();
                disk.left = true;
                disk.members.insert(disk.node, (disk.name.clone(), Membership::Left));
                let node = disk.node.as_u128();
                self.say(format!("node {node} left"));
            }
        }
        self.pods.get_mut(&ordinal).unwrap().caught_up = caught_up;
    }

    pub(crate) fn reachable(&self, ordinal: Ordinal) -> Vec<Uuid> {
        let others = self.running().into_iter().filter(|(at, _)| *at != ordinal);
        others.map(|(_, claim)| self.disks[&claim].node).collect()
    }

    /// Writes to a serving node, as a client.
    pub(crate) fn write(&mut self) {
        let ready: Vec<Ordinal> =
            self.pods.keys().copied().filter(|at| self.is_ready(*at)).collect();
        let Some(ordinal) = self.pick(&ready) else { return };
        let pod = &self.pods[&ordinal];
        if pod.leaving_since.is_some() || !pod.caught_up || self.is_full(ordinal) {
            return;
        }
        let claim = pod.runs.clone().unwrap();
        self.written += 1;
        let write = self.written;
        self.disks.get_mut(&claim).unwrap().data.insert(write);
    }

    /// Restarts the process.
    pub(crate) fn crash(&mut self, ordinal: Ordinal) {
        let now = UnixMillis(self.now);
        let version = self.fresh_version();
        let Some(pod) = self.pods.get_mut(&ordinal).filter(|pod| pod.runs.is_some()) else {
            return;
        };
        if matches!(pod.ready, Readiness::Since(_)) {
            pod.ready = Readiness::Lost(now);
        }
        (pod.runs, pod.draining, pod.leaving_since) = (None, false, None);
        (pod.caught_up, pod.version) = (false, version);
        pod.asked_to_join = false;
        pod.met.clear();
        self.say(format!("pod {ordinal} crashed"));
    }

    /// Responses of nodes to the operator; some do not answer.
    pub(crate) fn members(&mut self, silent: u32) -> BTreeMap<Ordinal, ObservedMember> {
        let running = self.running();
        let mut members = BTreeMap::new();
        for (ordinal, claim) in running {
            if !self.chance(silent) {
                let (pod, disk) = (&self.pods[&ordinal], &self.disks[&claim]);
                members.insert(ordinal, self.member(ordinal, pod, disk));
            }
        }
        members
    }

    fn member(&self, ordinal: Ordinal, pod: &Pod, disk: &Disk) -> ObservedMember {
        let reachable = self.reachable(ordinal);
        let peer = |(node, (name, membership)): (&Uuid, &(String, Membership))| {
            let observed = ObservedPeer {
                name: Some(name.clone()),
                membership: *membership,
                reachable: reachable.contains(node),
                synced_until: disk.synced_until.get(node).map(|at| UnixMillis(*at)),
                founded_apart: false,
                remote: false,
            };
            (*node, observed)
        };
        let others = disk.members.iter().filter(|(node, _)| **node != disk.node);
        let running = self.running().into_iter().map(|(_, claim)| &self.disks[&claim]);
        let apart =
            running.filter(|other| other.is_member() && other.is_apart_from(disk)).map(|other| {
                let peer = ObservedPeer::new(other.name.clone(), Membership::NonMember);
                (other.node, ObservedPeer { reachable: true, founded_apart: true, ..peer })
            });
        let departs = pod.leaving_since.is_some() || disk.left;
        let leaving = departs.then_some(Departure::Leaving);
        ObservedMember {
            node: disk.node,
            version: (self.old_revision.as_ref() == Some(&pod.revision)).then(|| "0.4.0".into()),
            phase: match (disk.is_born(), pod.caught_up) {
                (false, _) => NodePhase::Uninitialized,
                (true, false) => NodePhase::Bootstrapping,
                (true, true) => NodePhase::Serving,
            },
            draining: pod.draining,
            departure: leaving.map(|leaving| if disk.left { Departure::Left } else { leaving }),
            now: UnixMillis(self.now),
            uptime: Some(Duration::from_millis(self.now - pod.started)),
            peers: others.map(peer).chain(apart).chain(self.remote_peers(disk)).collect(),
            secrets: pod.secrets.clone(),
            rescue: !disk.kept.is_empty(),
            sites: self.sites(disk),
        }
    }
}

impl Disk {
    pub(crate) fn found(&mut self) {
        self.store = Some(self.node);
        self.members.insert(self.node, (self.name.clone(), Membership::Joined));
    }

    pub(crate) const fn is_born(&self) -> bool {
        self.store.is_some()
    }

    pub(crate) const fn is_member(&self) -> bool {
        self.is_born() && !self.left
    }

    pub(crate) fn is_apart_from(&self, other: &Self) -> bool {
        self.is_born() && other.is_born() && self.store != other.store
    }

    pub(crate) fn counts(&self, node: Uuid) -> bool {
        self.members.get(&node).is_some_and(|(_, membership)| *membership == Membership::Joined)
    }
}

/// Merges what both know about membership. A departure is never forgotten.
fn pass_on(one: &mut Disk, other: &mut Disk) {
    let mut all = one.members.clone();
    for (node, (name, membership)) in &other.members {
        let known = all.entry(*node).or_insert_with(|| (name.clone(), *membership));
        if *membership != Membership::Joined {
            known.1 = *membership;
        }
    }
    one.members.clone_from(&all);
    other.members = all;
}
