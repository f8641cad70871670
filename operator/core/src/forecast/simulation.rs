//! Simulates a cluster in which every step succeeds: pods start and nodes sync.

use kvs_types::UnixMillis;
use uuid::Uuid;

use crate::connection::ClientPort;
use crate::desired::DesiredState;
use crate::observed::{
    ClusterFileState, Departure, Membership, NodePhase, ObservedClaim, ObservedKeyring,
    ObservedMember, ObservedPeer, ObservedPod, ObservedRestorePod, ObservedSites, ObservedState,
    ObservedStatefulSet, Ordinal, Outcome, Readiness, RestoreState, Rotation, StoreState,
};
use crate::plan::{DesiredStatefulSet, KeyringChange, Plan, Step};

/// Simulated time per step: enough for a pod to start and for nodes to sync.
const STEP_INTERVAL: u64 = 60_000;

pub(super) struct Simulation<'a> {
    pub(super) observed: ObservedState,
    pub(super) desired: &'a DesiredState,
    /// Number of ids given to new nodes.
    new_nodes: u128,
}

impl<'a> Simulation<'a> {
    pub(super) fn new(desired: &'a DesiredState, observed: ObservedState) -> Self {
        Self { observed, desired, new_nodes: 0 }
    }

    /// Finishes everything in progress.
    pub(super) fn finish_pending(&mut self) {
        self.run_controllers();
        self.advance_time();
    }

    /// Whether a plan changes the `StatefulSet`.
    pub(super) fn changes_set(&self, next: &Plan) -> bool {
        let Some(wanted) = &next.set else { return false };
        self.observed.set.as_ref().is_none_or(|set| {
            (set.replicas, set.partition, &set.template_hash, set.size)
                != (wanted.replicas, wanted.partition, &wanted.template_hash, wanted.size)
        })
    }

    /// Applies a plan and advances the time; returns whether anything changed.
    pub(super) fn apply(&mut self, next: &Plan) -> bool {
        let changes = self.changes_set(next);
        let before = self.observed.clone();
        self.observed.fenced.clone_from(&next.fenced);
        self.observed.store = next.store;
        match (&next.set, &next.step) {
            (Some(wanted), _) if changes => self.apply_set(wanted),
            (_, Some(step)) => self.apply_step(step),
            _ => {}
        }
        // A deleted pod is still terminating when the plan runs again.
        let is_terminating =
            matches!(next.step, Some(Step::EvictPod { .. } | Step::DeletePod { .. })) && !changes;
        if !is_terminating {
            self.run_controllers();
        }
        let changed = !is_unchanged(&before, &self.observed);
        self.advance_time();
        changed
    }

    fn apply_set(&mut self, wanted: &DesiredStatefulSet) {
        let was = self.observed.set.take();
        let update = format!("of-{}", wanted.template_hash);
        let kept = was.as_ref().filter(|was| was.template_hash == wanted.template_hash);
        let update = kept.map_or(update, |was| was.update.clone());
        let current = was.as_ref().map_or_else(|| update.clone(), |was| was.current.clone());
        self.observed.set = Some(ObservedStatefulSet {
            uid: was.as_ref().map_or_else(|| "set".into(), |was| was.uid.clone()),
            resource_version: "1".into(),
            replicas: wanted.replicas,
            partition: wanted.partition,
            template_hash: wanted.template_hash.clone(),
            size: wanted.size,
            claim_template: was.as_ref().map_or_else(
                || self.desired.claim_template.clone(),
                |was| was.claim_template.clone(),
            ),
            current,
            update,
            generation_observed: true,
            deleting: false,
        });
    }

    fn apply_step(&mut self, step: &Step) {
        let observed = &mut self.observed;
        match step {
            Step::CreateClusterFile => observed.cluster_file = ClusterFileState::Present,
            Step::ChangeKeyring { change, .. } => {
                if let Some(keyring) = observed.keyring.as_mut() {
                    change_keyring(keyring, change);
                }
            }
            Step::RejectRequests { ordinal, requests, .. } => {
                if let Some(claim) = observed.claims.get_mut(ordinal) {
                    claim.rejected_requests.clone_from(requests);
                }
            }
            Step::AnnotateClaim { ordinal, node, decommissioned, rescue, .. } => {
                if let Some(claim) = observed.claims.get_mut(ordinal) {
                    (claim.node, claim.decommissioned, claim.rescue) =
                        (*node, *decommissioned, *rescue);
                }
            }
            Step::SetClaimOwners { claims, delete_with_set, .. } => {
                for (ordinal, _) in claims {
                    observed
                        .claims
                        .entry(*ordinal)
                        .and_modify(|claim| claim.delete_with_set = *delete_with_set);
                }
            }
            Step::CreateFirstClaim { size } => {
                let claim =
                    ObservedClaim { restore: Some(RestoreState::Begun), ..new_claim(0, *size) };
                observed.claims.insert(0, claim);
            }
            Step::StartRestore { claim } => observed.restore_pod = Some(restore_pod(claim)),
            Step::SetRestoreState { restore, .. } => {
                if let Some(claim) = observed.claims.get_mut(&0) {
                    claim.restore = *restore;
                }
            }
            Step::DeleteRestorePod { .. } => observed.restore_pod = None,
            Step::ExpandClaim { ordinal, size, .. }
            | Step::ReduceClaimRequest { ordinal, size, .. } => {
                if let Some(claim) = observed.claims.get_mut(ordinal) {
                    claim.requested = *size;
                }
            }
            Step::RecreateClaim { ordinal, .. } => {
                observed.claims.insert(*ordinal, new_claim(*ordinal, self.desired.size));
            }
            Step::DeleteClaim { ordinal, .. } => {
                if observed.pods.contains_key(ordinal) {
                    observed.claims.entry(*ordinal).and_modify(|claim| claim.deleting = true);
                } else {
                    observed.claims.remove(ordinal);
                }
            }
            Step::OrphanStatefulSet { .. } => observed.set = None,
            Step::EvictPod { ordinal, .. } | Step::DeletePod { ordinal, .. } => {
                if let Some(pod) = observed.pods.get_mut(ordinal) {
                    pod.terminating = true;
                }
            }
            Step::DrainNode { ordinal, .. } => self.set_draining(*ordinal, true),
            Step::UndrainNode { ordinal, .. } => self.set_draining(*ordinal, false),
            Step::InitializeCluster { .. } => {
                let empty = observed.members.iter().filter(|(_, one)| one.departure.is_none());
                for (ordinal, node) in empty.map(|(at, one)| (*at, one.node)).collect::<Vec<_>>() {
                    self.join(ordinal, node, NodePhase::Serving);
                }
            }
            Step::RejoinNode { ordinal, .. } => {
                let node = self.new_node();
                self.join(*ordinal, node, NodePhase::Serving);
            }
            Step::RemoveNode { ordinal, node } => {
                if let Some(member) = observed.members.get_mut(ordinal) {
                    member.departure = Some(Departure::Left);
                }
                self.set_membership(*node, Membership::Left);
            }
            Step::ForgetNode { node, .. } => self.set_membership(*node, Membership::Forgotten),
        }
    }

    fn set_draining(&mut self, ordinal: Ordinal, draining: bool) {
        let now = self.observed.now;
        if let Some(member) = self.observed.members.get_mut(&ordinal) {
            member.draining = draining;
        }
        if let Some(pod) = self.observed.pods.get_mut(&ordinal) {
            pod.ready = if draining { Readiness::Lost(now) } else { Readiness::Since(now) };
        }
    }

    /// Sets the membership of a node on all others.
    fn set_membership(&mut self, node: Uuid, membership: Membership) {
        for member in self.observed.members.values_mut() {
            if let Some(peer) = member.peers.get_mut(&node) {
                peer.membership = membership;
            }
        }
    }

    /// Simulates Kubernetes' controllers: terminating pods end, missing ones start.
    fn run_controllers(&mut self) {
        let Some(set) = self.observed.set.clone() else { return };
        let gone =
            |ordinal: &Ordinal, pod: &ObservedPod| pod.terminating || *ordinal >= set.replicas;
        let going: Vec<Ordinal> = self
            .observed
            .pods
            .iter()
            .filter(|(at, pod)| gone(at, pod))
            .map(|(at, _)| *at)
            .collect();
        for ordinal in going {
            self.observed.pods.remove(&ordinal);
            self.observed.members.remove(&ordinal);
            if self.observed.claims.get(&ordinal).is_some_and(|claim| claim.deleting) {
                self.observed.claims.remove(&ordinal);
            }
        }
        for ordinal in 0..set.replicas {
            if !self.observed.pods.contains_key(&ordinal) {
                self.start(&set, ordinal);
            }
        }
        self.start_nodes();
        let all_new = self.observed.pods.values().all(|pod| pod.revision == set.update);
        if let Some(set) = self.observed.set.as_mut().filter(|_| all_new) {
            set.current.clone_from(&set.update);
        }
    }

    fn start(&mut self, set: &ObservedStatefulSet, ordinal: Ordinal) {
        let old = set.partition.is_some_and(|partition| ordinal < partition);
        let revision = if old { set.current.clone() } else { set.update.clone() };
        let pod = ObservedPod {
            uid: format!("pod-{ordinal}"),
            resource_version: "1".into(),
            revision,
            terminating: false,
            ready: if self.is_fenced(ordinal) {
                Readiness::Never
            } else {
                Readiness::Since(self.observed.now)
            },
            problem: None,
            scheduled: true,
            supports_live_config: true,
            client_port: ClientPort::of(&self.desired.tls),
        };
        self.observed.pods.insert(ordinal, pod);
        let claim =
            self.observed.claims.entry(ordinal).or_insert_with(|| new_claim(ordinal, set.size));
        let node = claim.node.filter(|_| !claim.decommissioned);
        let node = node.unwrap_or_else(|| self.new_node());
        if !self.is_fenced(ordinal) {
            let phase =
                if self.is_data_lost() { NodePhase::Uninitialized } else { NodePhase::Serving };
            self.join(ordinal, node, phase);
        }
    }

    fn new_node(&mut self) -> Uuid {
        self.new_nodes += 1;
        Uuid::from_u128(u128::MAX - self.new_nodes)
    }

    /// Whether new nodes find no store to join, and may not initialize one.
    fn is_data_lost(&self) -> bool {
        let may_have_data = |claim: &ObservedClaim| {
            !claim.decommissioned && (claim.node.is_some() || claim.restore.is_some())
        };
        self.observed.store == StoreState::Initialized
            && !self.observed.members.values().any(ObservedMember::is_member)
            && !self.observed.claims.values().any(may_have_data)
    }

    fn is_fenced(&self, ordinal: Ordinal) -> bool {
        self.observed.fenced.contains(&ordinal)
    }

    fn join(&mut self, ordinal: Ordinal, node: Uuid, phase: NodePhase) {
        let (observed, names) = (&mut self.observed, &self.desired.names);
        observed.members.remove(&ordinal);
        let peer = |at: Ordinal, membership| ObservedPeer::new(names.node(at), membership);
        let left = observed.claims.iter().filter(|(_, claim)| claim.decommissioned);
        let left = left.filter_map(|(at, claim)| Some((claim.node?, peer(*at, Membership::Left))));
        let others = observed.members.iter().filter(|(_, other)| other.is_member());
        let others = others.map(|(at, other)| (other.node, peer(*at, Membership::Joined)));
        let peers = left.chain(others).collect();
        for other in observed.members.values_mut() {
            other.peers.insert(node, peer(ordinal, Membership::Joined));
        }
        let member = ObservedMember {
            node,
            version: None,
            phase,
            draining: false,
            departure: None,
            now: observed.now,
            peers,
            secrets: Vec::new(),
            rescue: observed.claims.get(&ordinal).is_some_and(|claim| claim.rescue),
            uptime: None,
            sites: ObservedSites::default(),
        };
        observed.members.insert(ordinal, member);
    }

    /// Pods that are starting become ready.
    fn start_nodes(&mut self) {
        let now = self.observed.now;
        for (ordinal, pod) in &mut self.observed.pods {
            let unavailable =
                self.observed.members.get(ordinal).is_some_and(|member| member.draining)
                    || self.observed.fenced.contains(ordinal);
            if !matches!(pod.ready, Readiness::Since(_)) && !unavailable {
                (pod.ready, pod.problem) = (Readiness::Since(now), None);
            }
        }
    }

    /// All nodes sync.
    fn advance_time(&mut self) {
        self.observed.now = UnixMillis(self.observed.now.0.saturating_add(STEP_INTERVAL));
        let now = self.observed.now;
        let secrets =
            self.observed.keyring.as_ref().map_or_default(|keyring| keyring.secrets.clone());
        for member in self.observed.members.values_mut() {
            member.secrets.clone_from(&secrets);
            (member.now, member.uptime) = (now, None);
            member.peers.values_mut().for_each(|peer| peer.synced_until = Some(now));
        }
    }
}

fn change_keyring(keyring: &mut ObservedKeyring, change: &KeyringChange) {
    match change {
        KeyringChange::AddSecret { rotation } => {
            let new = format!("of-{rotation}");
            keyring.secrets.push(new.clone());
            keyring.rotation = Rotation { number: *rotation, secret: Some(new) };
        }
        KeyringChange::PromoteSecret { secret } => {
            keyring.secrets.retain(|other| other != secret);
            keyring.secrets.insert(0, secret.clone());
        }
        KeyringChange::DropOldSecrets => keyring.secrets.truncate(1),
        KeyringChange::Finish { rotation } => {
            keyring.rotation = Rotation { number: *rotation, secret: None };
        }
    }
}

fn new_claim(ordinal: Ordinal, size: u64) -> ObservedClaim {
    ObservedClaim {
        uid: format!("claim-{ordinal}"),
        resource_version: "1".into(),
        requested: size,
        capacity: Some(size),
        ..ObservedClaim::default()
    }
}

fn restore_pod(claim: &str) -> ObservedRestorePod {
    ObservedRestorePod {
        uid: "restorer".into(),
        resource_version: "1".into(),
        claim: claim.to_owned(),
        terminating: false,
        outcome: Some(Outcome::Succeeded),
        problem: None,
    }
}

/// Compares everything but the time.
fn is_unchanged(before: &ObservedState, after: &ObservedState) -> bool {
    before.cluster_file == after.cluster_file
        && before.set == after.set
        && before.pods == after.pods
        && before.claims == after.claims
        && before.members == after.members
        && before.restore_pod == after.restore_pod
        && before.fenced == after.fenced
        && before.keyring == after.keyring
}
