//! State of the simulation: objects, disks, and time.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use kvs_operator_core::connection::ClientPort;
use kvs_operator_core::desired::DesiredState;
use kvs_operator_core::observed::{
    ClusterFileState, ObservedClaim, ObservedKeyring, ObservedPod, ObservedRestorePod,
    ObservedState, ObservedStatefulSet, Ordinal, Outcome, Readiness, RestoreState, StoreState,
};
use kvs_types::UnixMillis;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use uuid::Uuid;

use crate::nodes::Disk;

/// Largest disk that the storage class can provision.
pub(crate) const LARGEST: u64 = 4 << 30;
/// Pods of templates with this prefix never become ready.
pub(crate) const BROKEN: &str = "broken";

pub(crate) struct World {
    pub(crate) rng: StdRng,
    pub(crate) now: u64,
    pub(crate) desired: DesiredState,
    /// The cluster's secrets, once created.
    pub(crate) keyring: Option<ObservedKeyring>,
    pub(crate) set: Option<Set>,
    /// When the controller last ran.
    pub(crate) looked: u64,
    pub(crate) pods: BTreeMap<Ordinal, Pod>,
    /// Uids of pods to which Services route clients.
    pub(crate) in_endpoints: BTreeSet<String>,
    pub(crate) claims: BTreeMap<Ordinal, Claim>,
    /// The restore pod.
    pub(crate) restore_pod: Option<RestorePod>,
    /// By uid of the claim.
    pub(crate) disks: BTreeMap<String, Disk>,
    pub(crate) written: u32,
    /// Uid of the claim whose disk is unreadable.
    pub(crate) unreadable: Option<String>,
    /// Ordinals whose disks are full, unless the template of their pod makes room.
    pub(crate) full: BTreeSet<Ordinal>,
    /// Uids of claims that users deleted.
    pub(crate) deleted: BTreeSet<String>,
    /// Fenced nodes in the live `ConfigMap`.
    pub(crate) fenced: BTreeSet<Ordinal>,
    /// In the live `ConfigMap`.
    pub(crate) store: StoreState,
    /// The revision of pods whose nodes are too old.
    pub(crate) old_revision: Option<String>,
    /// Whether the disks of all members were lost, and no user has accepted that.
    pub(crate) is_lost: bool,
    /// Ordinals whose disk is on a lost machine: their pods cannot be scheduled.
    pub(crate) stranded: BTreeSet<Ordinal>,
    /// Uids of scheduled pods.
    pub(crate) scheduled: BTreeSet<String>,
    /// Writes that only existed on a lost disk.
    pub(crate) lost: BTreeSet<u32>,
    /// Recent states of the API server, for stale caches.
    pub(crate) past: Vec<Rc<ObservedState>>,
    /// Pods that the operator took out of service and that are not ready again.
    pub(crate) disrupted: BTreeSet<Ordinal>,
    pub(crate) violations: Vec<String>,
    pub(crate) log: Vec<String>,
    next: u64,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Set {
    pub(crate) uid: String,
    pub(crate) version: u64,
    pub(crate) replicas: u32,
    pub(crate) partition: Option<u32>,
    pub(crate) template_hash: String,
    pub(crate) size: u64,
    pub(crate) current: String,
    pub(crate) update: String,
    pub(crate) generation_observed: bool,
    /// Pods and ready pods per revision, as counted by the controller.
    pub(crate) counted: BTreeMap<(String, bool), usize>,
}

#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is so or not, whatever the others are")]
pub(crate) struct Pod {
    pub(crate) uid: String,
    pub(crate) version: u64,
    pub(crate) revision: String,
    pub(crate) terminating: bool,
    pub(crate) ready: Readiness,
    /// Uid of the claim, once it runs.
    pub(crate) runs: Option<String>,
    /// When its node last started.
    pub(crate) started: u64,
    pub(crate) draining: bool,
    pub(crate) leaving_since: Option<u64>,
    /// Nodes that its node has synced with since it started.
    pub(crate) met: BTreeSet<Uuid>,
    pub(crate) caught_up: bool,
    /// The cluster's secrets that its node uses. The first is the one in use.
    pub(crate) secrets: Vec<String>,
    /// Whether its node started with `join_only`.
    pub(crate) joins: bool,
    /// Whether its node was asked to join again since it started.
    pub(crate) asked_to_join: bool,
}

#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is so or not, whatever the others are")]
pub(crate) struct Claim {
    pub(crate) uid: String,
    pub(crate) version: u64,
    pub(crate) requested: u64,
    /// Size that the operator last requested beside the `StatefulSet`.
    pub(crate) operator_requested: Option<u64>,
    /// Size of the disk, once provisioned.
    pub(crate) capacity: Option<u64>,
    pub(crate) node: Option<Uuid>,
    pub(crate) decommissioned: bool,
    pub(crate) rescue: bool,
    /// Whether it is older than the `KvsCluster`.
    pub(crate) inherited: bool,
    pub(crate) deleting: bool,
    pub(crate) restore: Option<RestoreState>,
    /// Whether the `StatefulSet` owns it.
    pub(crate) delete_with_set: bool,
    pub(crate) rejected_requests: BTreeSet<String>,
}

#[derive(Clone, Debug)]
pub(crate) struct RestorePod {
    pub(crate) uid: String,
    pub(crate) version: u64,
    pub(crate) claim: String,
    pub(crate) outcome: Option<Outcome>,
}

impl World {
    pub(crate) fn new(seed: u64, desired: DesiredState) -> Self {
        Self {
            rng: StdRng::seed_from_u64(seed),
            now: 1_000_000,
            desired,
            keyring: None,
            set: None,
            looked: 0,
            pods: BTreeMap::new(),
            in_endpoints: BTreeSet::new(),
            claims: BTreeMap::new(),
            restore_pod: None,
            disks: BTreeMap::new(),
            written: 0,
            unreadable: None,
            full: BTreeSet::new(),
            deleted: BTreeSet::new(),
            fenced: BTreeSet::new(),
            store: StoreState::Unknown,
            old_revision: None,
            is_lost: false,
            stranded: BTreeSet::new(),
            scheduled: BTreeSet::new(),
            lost: BTreeSet::new(),
            past: Vec::new(),
            disrupted: BTreeSet::new(),
            violations: Vec::new(),
            log: Vec::new(),
            next: 0,
        }
    }

    /// A unique name.
    pub(crate) fn fresh(&mut self, what: &str) -> String {
        self.next += 1;
        format!("{what}{}", self.next)
    }

    pub(crate) fn fresh_version(&mut self) -> u64 {
        self.next += 1;
        self.next
    }

    pub(crate) fn chance(&mut self, percent: u32) -> bool {
        self.rng.random_range(0..100) < percent
    }

    pub(crate) fn pick<T: Copy>(&mut self, from: &[T]) -> Option<T> {
        (!from.is_empty()).then(|| from[self.rng.random_range(0..from.len())])
    }

    pub(crate) fn say(&mut self, mut what: String) {
        what.insert_str(0, &format!("{} ", self.now));
        self.log.push(what);
    }

    pub(crate) fn violation(&mut self, what: String) {
        self.say(format!("FAULT {what}"));
        self.violations.push(what);
    }

    /// Current state of the API server.
    pub(crate) fn objects(&self) -> ObservedState {
        ObservedState {
            now: UnixMillis(self.now),
            cluster_file: if self.keyring.is_some() {
                ClusterFileState::Present
            } else {
                ClusterFileState::Absent
            },
            set: self.set.as_ref().map(observed_set),
            pods: self
                .pods
                .iter()
                .map(|(ordinal, pod)| (*ordinal, self.observed_pod(*ordinal, pod)))
                .collect(),
            claims: self.claims.iter().map(|(at, claim)| (*at, observed_claim(claim))).collect(),
            members: BTreeMap::new(),
            event_reasons: BTreeMap::new(),
            node_problems: self.disk_problems(),
            lacks_monitor_kind: false,
            copied_edge: None,
            connection_since: UnixMillis(0),
            missing_certificate: None,
            restore_pod: self.restore_pod.as_ref().map(observed_restore_pod),
            in_endpoints: self.in_endpoints().collect(),
            fenced: self.fenced.clone(),
            store: self.store,
            keyring: self.keyring.clone(),
            namespace: None,
        }
    }

    fn observed_pod(&self, ordinal: Ordinal, pod: &Pod) -> ObservedPod {
        let waits = pod.runs.is_none() && pod.ready == Readiness::Never;
        let claim_goes = self.claims.get(&ordinal).is_some_and(|claim| claim.deleting);
        let scheduled = self.scheduled.contains(&pod.uid);
        let claim = self.claims.get(&ordinal);
        let has_disk = claim.is_some_and(|claim| claim.capacity.is_some());
        let problem = match () {
            () if scheduled && pod.revision.starts_with(BROKEN) => Some("it never starts"),
            () if waits && claim_goes => Some("Unschedulable: its claim is being deleted"),
            () if waits && !scheduled && !has_disk => Some("Unschedulable: its disk is not made"),
            // New pods may still be scheduled.
            () if waits && !scheduled && self.stranded.contains(&ordinal) => {
                Some("Unschedulable: no machine is there")
            }
            () => None,
        };
        ObservedPod {
            uid: pod.uid.clone(),
            resource_version: pod.version.to_string(),
            revision: pod.revision.clone(),
            terminating: pod.terminating,
            ready: pod.ready,
            problem: problem.map(str::to_owned),
            scheduled,
            supports_live_config: true,
            client_port: ClientPort::default(),
        }
    }

    /// Drained pods to which Services still route clients.
    fn in_endpoints(&self) -> impl Iterator<Item = Ordinal> {
        let found = self
            .pods
            .iter()
            .filter(|(_, pod)| pod.draining && self.in_endpoints.contains(&pod.uid));
        found.map(|(ordinal, _)| *ordinal)
    }

    /// The same from a cache, where each kind may be stale independently.
    pub(crate) fn stale(&mut self) -> ObservedState {
        let mut observed = self.objects();
        let back = |world: &mut Self| {
            let at = world.rng.random_range(0..=world.past.len().min(8));
            (at > 0).then(|| Rc::clone(&world.past[world.past.len() - at]))
        };
        if let Some(old) = back(self) {
            observed.set.clone_from(&old.set);
        }
        if let Some(old) = back(self) {
            observed.pods.clone_from(&old.pods);
        }
        if let Some(old) = back(self) {
            observed.claims.clone_from(&old.claims);
        }
        if let Some(old) = back(self) {
            observed.restore_pod.clone_from(&old.restore_pod);
        }
        observed
    }

    pub(crate) fn remember(&mut self) {
        let now = self.objects();
        self.past.push(Rc::new(now));
        if self.past.len() > 8 {
            self.past.remove(0);
        }
    }

    pub(crate) fn is_ready(&self, ordinal: Ordinal) -> bool {
        self.pods.get(&ordinal).is_some_and(Pod::is_ready)
    }

    /// Other pods that should be ready but are not.
    pub(crate) fn missed_beside(&self, ordinal: Ordinal) -> Vec<Ordinal> {
        let mut unready = self.unready_beside(ordinal);
        unready.retain(|other| self.is_missed(*other));
        unready
    }

    /// Whether restarts wait for a node: not if it has left, or is to be removed and never was a member.
    pub(crate) fn is_missed(&self, ordinal: Ordinal) -> bool {
        let observed = |claim: &Claim| claim.node.is_some() && !claim.decommissioned;
        let observed = self.claims.get(&ordinal).is_some_and(observed);
        !self.has_left(ordinal) && (ordinal < self.desired.replicas || observed)
    }

    /// Whether the node on a disk has left, even if no pod runs on it.
    pub(crate) fn has_left(&self, ordinal: Ordinal) -> bool {
        let disk = self.claims.get(&ordinal).and_then(|claim| self.disks.get(&claim.uid));
        disk.is_some_and(|disk| disk.left)
    }

    pub(crate) fn unready_beside(&self, ordinal: Ordinal) -> Vec<Ordinal> {
        let replicas = self.set.as_ref().map_or(0, |set| set.replicas);
        (0..replicas).filter(|other| *other != ordinal && !self.is_ready(*other)).collect()
    }
}

impl Claim {
    pub(crate) fn new(uid: String, version: u64, size: u64) -> Self {
        let mut claim = Self {
            uid,
            version,
            requested: size,
            operator_requested: None,
            capacity: None,
            node: None,
            decommissioned: false,
            rescue: false,
            inherited: false,
            deleting: false,
            restore: None,
            delete_with_set: false,
            rejected_requests: BTreeSet::new(),
        };
        claim.request(size);
        claim
    }

    /// Requests another size, which is provisioned if possible.
    pub(crate) fn request(&mut self, size: u64) {
        self.requested = size;
        self.capacity = Some(size).filter(|size| *size <= LARGEST).or(self.capacity);
    }
}

impl Pod {
    pub(crate) fn is_ready(&self) -> bool {
        matches!(self.ready, Readiness::Since(_)) && !self.terminating
    }
}

fn observed_set(set: &Set) -> ObservedStatefulSet {
    ObservedStatefulSet {
        uid: set.uid.clone(),
        resource_version: set.version.to_string(),
        replicas: set.replicas,
        partition: set.partition,
        template_hash: set.template_hash.clone(),
        size: set.size,
        claim_template: String::new(),
        current: set.current.clone(),
        update: set.update.clone(),
        generation_observed: set.generation_observed,
        deleting: false,
    }
}

fn observed_claim(claim: &Claim) -> ObservedClaim {
    ObservedClaim {
        uid: claim.uid.clone(),
        resource_version: claim.version.to_string(),
        requested: claim.requested,
        operator_requested: claim.operator_requested,
        class: None,
        unbound: claim.capacity.is_none(),
        node: claim.node,
        decommissioned: claim.decommissioned,
        deleting: claim.deleting,
        restore: claim.restore,
        problem: None,
        capacity: claim.capacity,
        resize_problem: None,
        delete_with_set: claim.delete_with_set,
        rescue: claim.rescue,
        inherited: claim.inherited,
        rejected_requests: claim.rejected_requests.clone(),
    }
}

fn observed_restore_pod(pod: &RestorePod) -> ObservedRestorePod {
    ObservedRestorePod {
        uid: pod.uid.clone(),
        resource_version: pod.version.to_string(),
        claim: pod.claim.clone(),
        terminating: false,
        outcome: pod.outcome,
        problem: None,
    }
}
