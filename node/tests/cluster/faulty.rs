//! Three nodes that are killed, stopped, wiped and isolated at random, and whose clocks jump.

use kvs_client::ClusterStatus;
use rand::RngExt as _;
use rand::rngs::StdRng;
use serde::Serialize;

use crate::support::{MAX_SKEW, Network, Process, Site, TestClock, all_connected, all_converged};

pub(super) const NODES: usize = 3;

/// How often each fault has happened.
#[derive(Default, Serialize)]
pub(super) struct Faults {
    kills: u64,
    cuts: u64,
    clock_jumps: u64,
    disks_lost: u64,
}

pub(super) struct FaultyCluster {
    nodes: Vec<Option<Process>>,
    homes: [TestClock; NODES],
    _site: Site,
    /// Without it, there are no partitions.
    network: Option<Network>,
    pub(super) faults: Faults,
}

impl FaultyCluster {
    pub(super) fn on_loopback(settings: &str) -> Self {
        Self::start(None, settings)
    }

    /// Needs root, iproute2 and iptables.
    pub(super) fn with_partitions(settings: &str) -> Self {
        Self::start(Some(Network::new(u8::try_from(NODES).unwrap())), settings)
    }

    fn start(network: Option<Network>, settings: &str) -> Self {
        let site = network.as_ref().map_or_else(Site::new, |network| Site::of(network.prefix));
        let mut homes = site.cluster::<NODES>(settings);
        if let Some(network) = &network {
            for (home, number) in homes.iter_mut().zip(1..) {
                *home = home.in_namespace(&network.namespace(number));
            }
        }
        let homes = homes.map(TestClock::new);
        let nodes = homes.iter().map(|it| Some(it.home.start())).collect();
        Self { nodes, homes, _site: site, network, faults: Faults::default() }
    }

    pub(super) fn running(&self) -> Vec<&Process> {
        self.nodes.iter().flatten().collect()
    }

    pub(super) async fn converge(&self) {
        all_connected(&self.running()).await;
        all_converged(&self.running()).await;
    }

    /// Causes or ends one fault. At most one node is down at a time.
    pub(super) async fn event(&mut self, random: &mut StdRng) {
        let chosen = random.random_range(0..NODES);
        let down = self.nodes.iter().position(Option::is_none);
        match (random.random_range(0..7), down, &self.network) {
            (0..=1, Some(down), _) => self.nodes[down] = Some(self.homes[down].home.start()),
            (0..=1, None, _) => {
                self.faults.kills += 1;
                self.nodes[chosen].take().unwrap().kill();
            }
            (2, _, _) => {
                if let Some(node) = self.nodes[chosen].take() {
                    self.faults.kills += 1;
                    node.kill();
                    self.nodes[chosen] = Some(self.homes[chosen].home.start());
                }
            }
            (3, None, _) => {
                self.nodes[chosen].take().unwrap().stop_at_any_time().await;
            }
            (3, Some(_), Some(network)) => network.heal(),
            (4, _, Some(network)) => {
                self.faults.cuts += 1;
                network.isolate(u8::try_from(chosen + 1).unwrap());
            }
            (5, _, Some(network)) => {
                self.faults.cuts += 1;
                let other = (chosen + random.random_range(1..NODES)) % NODES;
                let [from, to] = [chosen, other].map(|at| u8::try_from(at + 1).unwrap());
                if random.random() { network.cut(from, to) } else { network.cut_one_way(from, to) }
            }
            _ => {
                self.faults.clock_jumps += 1;
                let skew = i64::try_from(MAX_SKEW).unwrap();
                self.homes[chosen].set(random.random_range(-skew..=skew));
            }
        }
    }

    /// Restarts a node without its data. All nodes must be running.
    pub(super) fn wipe(&mut self, random: &mut StdRng) {
        let chosen = random.random_range(0..NODES);
        self.nodes[chosen].take().unwrap().kill();
        self.homes[chosen].home.wipe();
        self.nodes[chosen] = Some(self.homes[chosen].home.start());
        self.faults.disks_lost += 1;
    }

    /// Removes the members whose disks were lost. The nodes must have converged.
    pub(super) async fn forget_wiped_members(&self) {
        let mut statuses = Vec::new();
        for node in self.running() {
            statuses.push(node.wait_for_status("anything", |_| true).await);
        }
        let first = self.running()[0];
        for peer in &statuses[0].peers {
            let runs = statuses.iter().any(|status| status.node == peer.id);
            if !runs && peer.standing.as_deref() == Some("joined") {
                let is_down = |status: &ClusterStatus| {
                    status.peers.iter().all(|other| other.id != peer.id || !other.reachable)
                };
                first.wait_for_status("that a lost member is down", is_down).await;
                self.homes[0].home.run(["cluster", "remove", &peer.id.to_string(), "--yes"]);
            }
        }
    }

    /// Heals the network and starts all stopped nodes.
    pub(super) fn repair(&mut self) {
        self.network.iter().for_each(Network::heal);
        for (node, clock) in self.nodes.iter_mut().zip(&self.homes) {
            node.get_or_insert_with(|| clock.home.start());
        }
    }
}
