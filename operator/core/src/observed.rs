//! State of a cluster as Kubernetes and its nodes reported it.

mod site;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use kvs_types::UnixMillis;
use uuid::Uuid;

use crate::connection::ClientPort;

pub use self::site::{ObservedSites, SiteNamespace};

/// Number of a pod, its claim and its node: 2 for `db-2`.
pub type Ordinal = u32;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct ObservedState {
    pub now: UnixMillis,
    pub cluster_file: ClusterFileState,
    pub set: Option<ObservedStatefulSet>,
    pub pods: BTreeMap<Ordinal, ObservedPod>,
    pub claims: BTreeMap<Ordinal, ObservedClaim>,
    /// Why pods are not created or do not start, where Kubernetes reports that in events only.
    pub event_reasons: BTreeMap<Ordinal, String>,
    /// Nodes that answered on their peer port. Some may not be members yet, or no longer: see
    /// [`ObservedMember::is_member`].
    pub members: BTreeMap<Ordinal, ObservedMember>,
    /// What is wrong with nodes, in their own words where they answer.
    pub node_problems: BTreeMap<Ordinal, NodeProblem>,
    /// Whether `spec.monitoring` asks for a `ServiceMonitor`, and the API server does not have that kind.
    pub lacks_monitor_kind: bool,
    /// The pod that restores a backup.
    pub restore_pod: Option<ObservedRestorePod>,
    /// Drained pods to which Services still route clients.
    pub in_endpoints: BTreeSet<Ordinal>,
    /// Nodes that the live `ConfigMap` fences: they open neither disk nor port when they start.
    pub fenced: BTreeSet<Ordinal>,
    /// As the live `ConfigMap` records it.
    pub store: StoreState,
    /// The cluster's secrets, where the operator manages them: not with `spec.identitySecret`.
    pub keyring: Option<ObservedKeyring>,
    /// Only for a cluster with `spec.site` or `spec.hub`.
    pub namespace: Option<SiteNamespace>,
    /// The uid of the namespace, if this is a copy of an edge.
    pub copied_edge: Option<String>,
    /// Since when clients have been given the present [`Connection`](crate::connection::Connection).
    pub connection_since: UnixMillis,
    /// The name of the Secret of `spec.tls`, while it is missing or has no certificate.
    pub missing_certificate: Option<String>,
}

/// Whether the cluster has had data. Unless it is `New`, empty nodes only join, and never initialize a store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StoreState {
    /// All disks began empty, or a user has accepted that the data is lost.
    #[default]
    New,
    /// There are disks that may have data, and their nodes have not answered yet.
    Unknown,
    /// A store was initialized. This stays so when all its disks are lost.
    Initialized,
    /// Other sites have had the store, too. If all disks are lost, it is copied from them.
    Shared,
}

/// State of the cluster file in its Secret.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ClusterFileState {
    #[default]
    Absent,
    Present,
    /// The reason.
    Unusable(String),
}

/// The secrets in the cluster file, and the metadata of the Secret that holds it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObservedKeyring {
    pub uid: String,
    /// For optimistic locking.
    pub resource_version: String,
    /// Fingerprints. The first secret is the one in use.
    pub secrets: Vec<String>,
    /// The last rotation that was started.
    pub rotation: Rotation,
}

/// A rotation of the cluster's secret as the Secret's annotation records it: `2/465c28c2` while in progress,
/// `2` when finished.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rotation {
    /// `spec.rotation` at its start; 0 if there was no rotation.
    pub number: u32,
    /// Fingerprint of the new secret while the rotation is in progress.
    pub secret: Option<String>,
}

impl Rotation {
    /// Parses the annotation. An invalid one counts as no rotation.
    pub fn read(note: &str) -> Self {
        let (number, secret) = match note.split_once('/') {
            Some((number, secret)) => (number, Some(secret.to_owned())),
            None => (note, None),
        };
        number.parse().map_or_default(|number| Self { number, secret })
    }
}

impl fmt::Display for Rotation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.secret {
            Some(secret) => write!(f, "{}/{secret}", self.number),
            None => write!(f, "{}", self.number),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObservedStatefulSet {
    pub uid: String,
    pub resource_version: String,
    pub replicas: u32,
    /// Pods from this ordinal on get the current revision. `None`: update strategy `OnDelete`.
    pub partition: Option<u32>,
    /// Hash of its pod template.
    pub template_hash: String,
    /// Size of new claims, in bytes.
    pub size: u64,
    /// Hash of everything else in the claim template, by [`crate::build::claim_template_hash`].
    pub claim_template: String,
    /// `status.currentRevision`: the revision of all pods before the rollout.
    pub current: String,
    /// `status.updateRevision`.
    pub update: String,
    /// Whether its controller has processed the latest generation.
    pub generation_observed: bool,
    /// Whether it is being deleted.
    pub deleting: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObservedPod {
    pub uid: String,
    pub resource_version: String,
    /// `controller-revision-hash`.
    pub revision: String,
    pub terminating: bool,
    pub ready: Readiness,
    /// Why it does not start, as Kubernetes reports it.
    pub problem: Option<String>,
    /// Whether it is assigned to a machine.
    pub scheduled: bool,
    /// Whether it reads the live `ConfigMap`, for fencing and for settings that need no restart. Pods from
    /// templates of older operators do not.
    pub supports_live_config: bool,
    pub client_port: ClientPort,
}

/// Whether a pod is ready, by its `Ready` condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Readiness {
    /// Has never been ready.
    Never,
    /// Ready since this time, by the clock of its machine.
    Since(UnixMillis),
    /// Was ready until this time.
    Lost(UnixMillis),
}

impl ObservedPod {
    pub const fn is_ready(&self) -> bool {
        matches!(self.ready, Readiness::Since(_)) && !self.terminating
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is one note on the claim, and any may be there"
)]
pub struct ObservedClaim {
    pub uid: String,
    pub resource_version: String,
    /// In bytes.
    pub requested: u64,
    /// The size that the operator itself last requested beside the claim template, in bytes.
    pub operator_requested: Option<u64>,
    pub class: Option<String>,
    /// Whether it is pending without a chosen volume, so that it can be replaced by another claim.
    pub unbound: bool,
    /// The node whose data is on it, if known.
    pub node: Option<Uuid>,
    /// Whether its node has left the cluster or never joined it.
    pub decommissioned: bool,
    pub deleting: bool,
    /// Progress of a restore onto it, until its node has served.
    pub restore: Option<RestoreState>,
    /// Why it has no volume, as Kubernetes reports it.
    pub problem: Option<String>,
    /// Size of its volume in bytes; `None` while there is no volume, which cannot be expanded either.
    pub capacity: Option<u64>,
    /// Why its volume has not grown to the requested size, as Kubernetes reports it.
    pub resize_problem: Option<String>,
    /// Whether the `StatefulSet` owns it, so that both are deleted together.
    pub delete_with_set: bool,
    /// Whether it holds a kept store or a rescue file: writes that its node set aside and that may exist
    /// nowhere else.
    pub rescue: bool,
    /// Whether it is older than the `KvsCluster`, which did not restore a backup onto it either.
    pub inherited: bool,
    /// Requests to forget its node or replace its disk that came while the node was serving.
    pub rejected_requests: BTreeSet<String>,
}

/// Progress of restoring a backup onto a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestoreState {
    /// The backup is not on the disk yet, or only in part.
    Begun,
    /// The backup is complete, and its node has not served yet.
    Done,
}

impl RestoreState {
    /// As in the claim's annotation.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Begun => "begun",
            Self::Done => "done",
        }
    }

    /// Parses the annotation. An unknown value counts as incomplete.
    pub fn read(text: &str) -> Self {
        if text == Self::Done.name() { Self::Done } else { Self::Begun }
    }
}

/// The pod that restores a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObservedRestorePod {
    pub uid: String,
    pub resource_version: String,
    /// The uid of the claim that it restores onto.
    pub claim: String,
    pub terminating: bool,
    /// Set once it has finished.
    pub outcome: Option<Outcome>,
    /// Why it makes no progress, from its own message or from Kubernetes.
    pub problem: Option<String>,
}

/// How a pod ended that runs to completion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Succeeded,
    /// Its machine evicted or lost it.
    Failed,
}

/// A node, as it reports itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObservedMember {
    pub node: Uuid,
    pub version: Option<String>,
    pub phase: NodePhase,
    pub draining: bool,
    /// Set once it was asked to leave.
    pub departure: Option<Departure>,
    /// Its time, which is that of its machine unless the other nodes have outvoted that clock.
    pub now: UnixMillis,
    /// How long it has run, whatever its clock did meanwhile. Nodes before 0.3 do not report it, and the
    /// operator restarts them for their upgrade.
    pub uptime: Option<Duration>,
    /// Other nodes, as it knows them.
    pub peers: BTreeMap<Uuid, ObservedPeer>,
    /// Fingerprints of the cluster's secrets that it uses. The first is the one in use.
    pub secrets: Vec<String>,
    /// Whether there is a kept store or a rescue file on its disk.
    pub rescue: bool,
    pub sites: ObservedSites,
}

/// The most serious problem of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeProblem {
    pub effect: Effect,
    pub text: String,
    /// Whether a person has to act. Problems that come with restarts and scaling need no action.
    pub degrades: bool,
    /// Whether the disk is full, fails or hangs, or the store on it is damaged. No other field decides a step.
    pub disk_fault: bool,
}

/// What a [`NodeProblem`] means for clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The node is not ready, or does not answer.
    NotServing,
    /// The node is ready, so Services route writes to it, but it refuses them.
    RefusesWrites,
    /// The node serves, but does not replicate with every member.
    NotReplicating,
    /// Any other problem, such as a certificate that expires soon.
    Other,
}

/// Where a node is in its lifecycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodePhase {
    /// Belongs to no cluster yet.
    Uninitialized,
    /// A member that copies the data of its cluster, or syncs recent changes.
    Bootstrapping,
    /// In sync, and serving clients.
    Serving,
}

/// How far a node is that was asked to leave.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Departure {
    /// Other nodes lack some of its data.
    Leaving,
    /// Is no longer a member.
    Left,
}

/// A node, as another node reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObservedPeer {
    /// The name of its pod.
    pub name: Option<String>,
    pub membership: Membership,
    pub reachable: bool,
    /// Both nodes hold everything that either had at this time of the reporting node.
    pub synced_until: Option<UnixMillis>,
    /// Whether it has another store, so that the two refuse each other.
    pub founded_apart: bool,
    /// Whether it is at another site. No step waits for such a node, or removes it.
    pub remote: bool,
}

impl ObservedPeer {
    /// A peer of the same store that has not synced yet. It is reachable if it is a member.
    pub fn new(name: String, membership: Membership) -> Self {
        let reachable = membership == Membership::Joined;
        Self {
            name: Some(name),
            membership,
            reachable,
            synced_until: None,
            founded_apart: false,
            remote: false,
        }
    }

    /// Whether it is a member at the site of this operator.
    pub fn is_local_member(&self) -> bool {
        self.membership == Membership::Joined && !self.remote
    }

    /// Whether it runs at this site with a store that was founded apart.
    pub const fn has_other_store(&self) -> bool {
        self.founded_apart && self.reachable && !self.remote
    }
}

/// Membership of a node in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Membership {
    NonMember,
    Joined,
    Left,
    /// Removed by `spec.forget`.
    Forgotten,
}

impl ObservedMember {
    /// Whether it is a member, by its own account.
    pub fn is_member(&self) -> bool {
        self.phase != NodePhase::Uninitialized && self.departure != Some(Departure::Left)
    }

    /// Whether it is in sync and stays a member. Only such a node has current data.
    pub fn is_serving(&self) -> bool {
        self.phase == NodePhase::Serving && self.departure.is_none()
    }
}

impl ObservedState {
    /// The latest time up to which all serving nodes hold the same data; `None` if two never synced.
    pub fn synced_until(&self) -> Option<UnixMillis> {
        let serving = || self.members.values().filter(|member| member.phase == NodePhase::Serving);
        let pairs = serving().flat_map(|one| serving().map(move |other| (one, other)));
        let mut pairs = pairs.filter(|(one, other)| one.node != other.node);
        pairs.try_fold(self.now, |least, (one, other)| {
            Some(least.min(one.peers.get(&other.node)?.synced_until?))
        })
    }

    /// Nodes of this site that any member counts as members, with their pod names where known.
    pub fn known_members(&self) -> BTreeMap<Uuid, Option<&str>> {
        // A node that has left still lists the members of that time.
        let members = || self.members.values().filter(|member| member.is_member());
        let own = members().map(|member| (member.node, None));
        let others = members().flat_map(|member| member.peers.iter());
        let others = others.filter(|(_, peer)| peer.is_local_member());
        let left: BTreeSet<Uuid> = self.left().collect();
        let others = others.filter(|(id, _)| !left.contains(id));
        own.chain(others.map(|(id, peer)| (*id, peer.name.as_deref()))).collect()
    }

    /// Nodes that report themselves as having left.
    fn left(&self) -> impl Iterator<Item = Uuid> {
        let has_left = |member: &&ObservedMember| member.departure == Some(Departure::Left);
        self.members.values().filter(has_left).map(|member| member.node)
    }

    /// Whether all these ordinals answered, and none counts the node as a member.
    pub fn is_removed_for(&self, node: Uuid, ordinals: impl IntoIterator<Item = Ordinal>) -> bool {
        let mut count = 0;
        let all = ordinals.into_iter().all(|ordinal| {
            count += 1;
            let member = self.members.get(&ordinal);
            member.is_some_and(|member| {
                member.phase == NodePhase::Serving
                    && member.is_member()
                    && !member.counts_as_member(node)
            })
        });
        all && count > 0
    }

    /// Whether a member that answers ever counted the node as a member. If none did, the node belongs to
    /// another store, or the nodes that it joined are gone.
    pub fn is_of_this_store(&self, node: Uuid) -> bool {
        self.members.values().any(|member| member.is_member() && member.has_known(node))
    }

    /// Two ordinals that run the same node: one disk is a copy of the other.
    pub fn duplicate_node(&self) -> Option<(Ordinal, Ordinal)> {
        let mut at = BTreeMap::new();
        let mut members = self.members.iter();
        members.find_map(|(ordinal, member)| Some((at.insert(member.node, *ordinal)?, *ordinal)))
    }

    /// Members that no pod runs and whose data is on no disk, with their pod names where known. This happens
    /// when a disk is lost or emptied.
    pub fn members_without_pod(&self) -> BTreeMap<Uuid, Option<&str>> {
        let mut members = self.known_members();
        for member in self.members.values() {
            members.remove(&member.node);
        }
        for (at, claim) in self.claims.iter().filter(|(at, _)| !self.members.contains_key(at)) {
            match claim.node {
                Some(node) => members.retain(|member, _| *member != node),
                None if claim.unbound || !self.pods.contains_key(at) => {}
                // Any of them may be on a disk that no node has reported on, such as one from a snapshot.
                None => members.clear(),
            }
        }
        members
    }

    /// Why a pod does not serve. Kubernetes' reason comes first, since a node that does not run has none.
    pub fn why_not_ready(&self, ordinal: Ordinal) -> Option<&String> {
        let of_pod = self.pods.get(&ordinal).and_then(|pod| pod.problem.as_ref());
        let of_node = self.node_problem(ordinal, Effect::NotServing);
        of_pod.or(self.event_reasons.get(&ordinal)).or(of_node)
    }

    /// The problem of a node, if it has this effect.
    pub fn node_problem(&self, ordinal: Ordinal, effect: Effect) -> Option<&String> {
        let problem = self.node_problems.get(&ordinal)?;
        (problem.effect == effect).then_some(&problem.text)
    }

    pub fn is_ready(&self, ordinal: Ordinal) -> bool {
        self.pods.get(&ordinal).is_some_and(ObservedPod::is_ready)
    }

    /// For how long a pod has been unready. Its kubelet has dated that, so the time of its node is preferred. A date
    /// in the future counts like one in the past: no step waits until a wrong clock is right.
    pub fn unready_for(&self, ordinal: Ordinal) -> Option<Duration> {
        let now = self.members.get(&ordinal).map_or(self.now, |member| member.now);
        match self.pods.get(&ordinal)?.ready {
            Readiness::Never => Some(Duration::MAX),
            Readiness::Since(_) => None,
            Readiness::Lost(since) => Some(Duration::from_millis(now.0.abs_diff(since.0))),
        }
    }

    pub fn has_disk_fault(&self, ordinal: Ordinal) -> bool {
        self.node_problems.get(&ordinal).is_some_and(|problem| problem.disk_fault)
    }

    /// Whether a node runs, but is not ready and has a disk fault. Waiting does not make it ready.
    pub fn is_disabled_by_disk(&self, ordinal: Ordinal) -> bool {
        let is_unready = |pod: &ObservedPod| !pod.terminating && !pod.is_ready();
        self.has_disk_fault(ordinal) && self.pods.get(&ordinal).is_some_and(is_unready)
    }
}

impl ObservedMember {
    /// Whether this node counts another one as a member.
    pub fn counts_as_member(&self, node: Uuid) -> bool {
        if node == self.node {
            return self.is_member();
        }
        self.peers.get(&node).is_some_and(|peer| peer.membership == Membership::Joined)
    }

    /// Whether this node ever counted another one as a member.
    pub fn has_known(&self, node: Uuid) -> bool {
        let known = |peer: &ObservedPeer| peer.membership != Membership::NonMember;
        node == self.node || self.peers.get(&node).is_some_and(known)
    }

    /// Whether this node counts a member of its site with this name.
    pub fn counts_pod_as_member(&self, name: &str) -> bool {
        let named = |peer: &&ObservedPeer| peer.name.as_deref() == Some(name);
        self.peers.values().filter(named).any(ObservedPeer::is_local_member)
    }
}
