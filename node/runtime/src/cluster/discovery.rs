//! Connects the failure detector with the engine: one knows which nodes can be reached, the other which are members.
//!
//! It also remembers where the other nodes were. Seeds alone would not do: a node that joined by an invitation has only
//! the members of that time as seeds, and the first node has none. A node that restarts at a new address looks for them too,
//! since they cannot find it. If it is a copy of a running member, the failure detector then notices both.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::SiteName;
use kvs_core::engine::Input;
use kvs_core::failure_detector::{Event, Liveness, NodeInfo};
use kvs_core::members::MemberRecords;
use kvs_network::failure_detector::FailureDetector;
use kvs_storage::local::cluster::PeerAddresses;
use kvs_system::config::is_in_kubernetes;
use tokio::sync::broadcast::error::RecvError;

use super::waiting::silent_seeds;
use crate::cluster::replication::EngineHandle;
use crate::database::Database;

/// Interval for repeating what the failure detector and the engine report to each other, in case an event was missed.
const REPEAT_INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct Discovery {
    database: Arc<Database>,
    engine: EngineHandle,
    failure_detector: FailureDetector,
    addresses: PeerAddresses,
    /// As on disk.
    saved: PeerAddresses,
    /// As the engine last reported them.
    members: MemberRecords,
}

impl Discovery {
    pub(super) fn new(
        database: Arc<Database>,
        engine: EngineHandle,
        failure_detector: FailureDetector,
        saved: PeerAddresses,
        members: MemberRecords,
    ) -> Self {
        let own = failure_detector.view().me.peer;
        let seeds = &database.settings().seed_nodes;
        let mut addresses = saved.at_start(own, seeds, is_in_kubernetes());
        // Release 0.2 has also saved the addresses of other sites.
        let own_site = members.site_of(database.identity().node);
        addresses
            .peers
            .retain(|node, _| !are_apart(&database, &engine, own_site, members.site_of(*node)));
        Self { database, engine, failure_detector, addresses, saved, members }
    }

    pub(super) const fn addresses(&self) -> &PeerAddresses {
        &self.addresses
    }

    pub(super) async fn run(mut self) {
        let mut events = self.failure_detector.events();
        let mut views = self.failure_detector.watch();
        let mut repeat = kvs_system::time::ticks(REPEAT_INTERVAL);
        let end = self.database.lifecycle().ending_tasks().clone();
        let mut logged_seeds = Vec::new();
        loop {
            tokio::select! {
                () = end.cancelled() => {
                    self.drop_addresses_of_other_sites();
                    return self.save_addresses().await;
                }
                event = events.recv() => match event {
                    Ok(Event::Up(node)) => self.report_up(&node).await,
                    Ok(Event::Down(node)) => {
                        // An empty node must know that a seed is silent before it stops waiting for that seed's hello.
                        if !self.engine.latest().phase.has_data() {
                            self.report_view().await;
                        }
                        self.engine.input(Input::Unreachable(node.node)).await;
                        self.report_members().await;
                    }
                    Ok(Event::Changed(node)) => {
                        // This node may be the next to move, and then needs the new address.
                        self.addresses.peers.entry(node.node).and_modify(|at| *at = node.peer);
                        self.save_addresses().await;
                    }
                    Ok(Event::TcpOnly(_) | Event::DuplicateFound(_)) => {}
                    Err(RecvError::Lagged(_)) => self.report_view().await,
                    Err(RecvError::Closed) => return,
                },
                Ok(()) = views.changed(), if !self.engine.latest().phase.has_data() => {
                    self.report_view().await;
                }
                _ = repeat.tick() => {
                    self.log_seeds(&mut logged_seeds);
                    self.report_view().await;
                    self.report_members().await;
                }
            }
        }
    }

    async fn report_up(&mut self, node: &NodeInfo) {
        let site = node.site.as_ref().or(self.members.site_of(node.node)).cloned();
        // First, since the node may start over as soon as it has met this peer.
        let own_site = self.database.settings().site.as_ref();
        if are_apart(&self.database, &self.engine, own_site, site.as_ref()) {
            self.addresses.peers.remove(&node.node);
        } else {
            self.addresses.peers.insert(node.node, node.peer);
        }
        self.save_addresses().await;
        if self.failure_detector.view().seed_addresses.contains(&node.peer) {
            self.engine.input(Input::Seed(node.node)).await;
        }
        self.engine.input(Input::SiteOf(node.node, site)).await;
        self.engine.input(Input::Reachable(node.node)).await;
    }

    async fn report_view(&mut self) {
        let view = self.failure_detector.view();
        self.addresses.own = Some(view.me.peer);
        for node in view.reachable() {
            self.report_up(&node.info).await;
        }
        let silent = silent_seeds(self.database.settings(), &view.seeds);
        self.engine.input(Input::SilentSeeds(silent)).await;
    }

    /// Logs each error of a seed once, also if the node has joined through another seed. `logged` has those of the last
    /// call.
    fn log_seeds(&self, logged: &mut Vec<String>) {
        let (settings, view) = (self.database.settings(), self.failure_detector.view());
        let mut failing = silent_seeds(settings, &view.seeds);
        // A seed that has not been tried yet has no error.
        failing.retain(|seed| !settings.seed_nodes.contains(seed));
        for seed in failing.iter().filter(|seed| !logged.contains(seed)) {
            tracing::warn!("no answer from the seed {seed}");
        }
        *logged = failing;
    }

    /// Stops the search for nodes that are down and no members, and looks for the members where they were.
    async fn report_members(&mut self) {
        let Some(status) = self.engine.status().await else { return };
        let members = &status.members;
        let view = self.failure_detector.view();
        self.failure_detector.expect_members(members.joined().count()).await;
        // A node without data does not know all members yet.
        let is_wanted = |node| match members.get(node) {
            Some(_) => members.is_joined(node),
            None => !status.phase.has_data(),
        };
        let down = view.nodes.iter().filter(|node| node.liveness == Liveness::Down);
        for node in down.filter(|node| !is_wanted(node.info.node)) {
            self.failure_detector.forget(node.info.node).await;
        }
        let is_reachable = |id| view.reachable().any(|node| node.info.node == id);
        self.addresses.peers.retain(|node, _| is_wanted(*node) || is_reachable(*node));
        self.drop_addresses_of_other_sites();
        self.save_addresses().await;
        // Nodes of another store are not sought, so that a person can part the two.
        let wanted = self.addresses.peers.iter().filter(|(node, _)| is_wanted(**node));
        self.failure_detector.add_addresses(wanted.map(|(_, address)| *address).collect()).await;
        self.members = status.members;
    }

    /// They were saved before a link showed that their site is another one.
    fn drop_addresses_of_other_sites(&mut self) {
        let (members, others) = (&self.members, self.engine.latest().other_sites.clone());
        let is_local = |node| members.site_of(node).is_none_or(|site| !others.contains(site));
        self.addresses.peers.retain(|node, _| is_local(*node));
    }

    /// If that fails, the next event tries again.
    async fn save_addresses(&mut self) {
        if self.addresses == self.saved {
            return;
        }
        let store = self.database.shared_store();
        let present = self.addresses.clone();
        let save = move || present.save(&*store).map(|()| present);
        if let Ok(Ok(saved)) = kvs_system::task::spawn_blocking(save).await {
            self.saved = saved;
        }
    }
}

/// Whether two names are those of different sites, whose addresses are not remembered: a wrong seed would otherwise outlast
/// its correction. In a cluster without links, all nodes have to find each other whatever their names.
fn are_apart(
    database: &Database,
    engine: &EngineHandle,
    own: Option<&SiteName>,
    other: Option<&SiteName>,
) -> bool {
    let has_links =
        !database.settings().links.is_empty() || !engine.latest().other_sites.is_empty();
    has_links && own.zip(other).is_some_and(|(own, other)| own != other)
}
