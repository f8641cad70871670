//! A cluster of two sites, with a proxy between them.

use std::net::SocketAddr;
use std::path::PathBuf;

use kvs_client::ClusterStatus;
use kvs_load::proxy::{Line, Proxy};

use super::{Home, Process, Site, all_converged, all_ready, wait};

/// The default link port that belongs to [`super::PORT`].
pub(crate) const LINK_PORT: u16 = 9081;

/// The homes of `fra1`, `fra2`, … and of `iad1`, `iad2`, …. Only `iad` dials, through the proxy.
#[derive(Debug)]
pub(crate) struct TwoSites<const FRA: usize, const IAD: usize> {
    pub(crate) fra: [Home; FRA],
    pub(crate) iad: [Home; IAD],
    pub(crate) proxy: Proxy,
    sites: [Site; 2],
}

impl<const FRA: usize, const IAD: usize> TwoSites<FRA, IAD> {
    /// `settings` are further lines of YAML for all nodes.
    pub(crate) fn new(settings: &str) -> Self {
        Self::over(Line::default(), settings)
    }

    pub(crate) fn over(line: Line, settings: &str) -> Self {
        let sites = [Site::new(), Site::new()];
        std::fs::copy(sites[0].cluster_file("cluster.kvs"), sites[1].path("cluster.kvs")).unwrap();
        let fra: [Home; FRA] = homes(&sites[0], "fra", settings);
        let ports = fra.iter().map(|home| SocketAddr::new(home.address().ip(), LINK_PORT));
        let proxy = Proxy::start(ports.collect(), line).unwrap();
        let iad = homes(&sites[1], "iad", &format!("links: ['{}']\n{settings}", proxy.address()));
        Self { fra, iad, proxy, sites }
    }

    /// Each site has a copy of its own.
    pub(crate) fn cluster_files(&self) -> [PathBuf; 2] {
        self.sites.each_ref().map(|site| site.path("cluster.kvs"))
    }

    /// Starts all nodes, and waits until their link has settled.
    pub(crate) async fn start(&self) -> ([Process; FRA], [Process; IAD]) {
        let (fra, iad) =
            (self.fra.each_ref().map(Home::start), self.iad.each_ref().map(Home::start));
        all_settled(&fra, &iad).await;
        (fra, iad)
    }
}

fn homes<const N: usize>(site: &Site, name: &str, settings: &str) -> [Home; N] {
    // A node whose only seed is itself would wait for others.
    let seeds = if N == 1 { "seed_nodes: []\n" } else { "" };
    // A request may have to wait for a sync over the link, which takes seconds on a busy machine.
    let homes = site.members::<N>(&format!("site: {name}\nsession_wait: 30s\n{seeds}{settings}"));
    std::array::from_fn(|at| homes[at].with_settings(&format!("node_id: {name}{}\n", at + 1)))
}

/// Waits until each node is ready, reaches all others, and has the same data.
pub(crate) async fn all_linked(one: &[Process], other: &[Process]) {
    let nodes: Vec<&Process> = one.iter().chain(other).collect();
    all_ready(&nodes).await;
    let reaches_all = |status: &ClusterStatus| {
        status.peers.iter().filter(|peer| peer.reachable).count() == nodes.len() - 1
    };
    for node in &nodes {
        node.wait_for_status("the members of both sites", reaches_all).await;
    }
    all_converged(&nodes).await;
}

/// Like [`all_linked`], and then until only one link is left and each node has a proof of every other. Before that, a
/// gateway may change, and a write that has arrived may need a sync before a session or an acknowledgement counts it.
pub(crate) async fn all_settled(one: &[Process], other: &[Process]) {
    all_linked(one, other).await;
    let has_settled = |status: &ClusterStatus| {
        status.links.iter().filter(|link| link.up).count() == 1
            && status.peers.iter().all(|peer| !peer.reachable || peer.agreed_age.is_some())
    };
    for node in one.iter().chain(other) {
        node.wait_for_status("one link, and proofs of all members", has_settled).await;
    }
}

/// Waits until exactly one node of a site has a working link, and returns its index.
pub(crate) async fn gateway(site: &[Process]) -> usize {
    wait::until("the site has one gateway", async || {
        let mut gateways = Vec::new();
        for (index, node) in site.iter().enumerate() {
            let status = node.status().await?;
            let own = status.links.iter().filter(|link| link.up && link.gateway == status.node);
            gateways.extend(own.map(|_| index));
        }
        gateways.pop().filter(|_| gateways.is_empty())
    })
    .await
}
