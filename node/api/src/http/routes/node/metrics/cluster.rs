//! Metrics of the cluster, as this node sees it.

use std::collections::BTreeMap;
use std::fmt;

use kvs_client::{ClusterStatus, PeerStatus, Phase, SiteStatus, StreamState};
use kvs_network::failure_detector;
use kvs_network::peer::{PeerMetrics, PeerRoute, RefusalReason};
use kvs_runtime::cluster::replication;
use kvs_runtime::cluster::{Cluster, phase_name};

use super::encoder::{BYTES, MetricsEncoder, SECONDS, load};
use super::scrape::Scrape;

/// The most peers that are reported, to bound the size of the response.
const MAX_PEERS: usize = 1_000;
/// The most characters of a peer's name, which the peer chooses.
const MAX_NAME_LENGTH: usize = 64;

/// The labels of a peer.
struct PeerLabels {
    peer: String,
    name: String,
}

impl Scrape {
    pub(super) fn cluster(&self, encoder: &mut MetricsEncoder<'_, '_>) -> fmt::Result {
        let Some(current) = self.node.phase() else { return Ok(()) };
        encoder.state(
            "life",
            "1 for the current phase of the node: initial sync, catching up or serving",
            Phase::ALL.map(Phase::name),
            phase_name(current),
        )?;
        if let Some(status) = &self.cluster {
            self.convergence(status, encoder)?;
            peers(status, encoder)?;
            sites(status, encoder)?;
        }
        self.node.cluster().map_or(Ok(()), |cluster| traffic(cluster, encoder))
    }

    fn convergence(
        &self,
        status: &ClusterStatus,
        encoder: &mut MetricsEncoder<'_, '_>,
    ) -> fmt::Result {
        let now = self.node.database().times().timestamp.0;
        for (name, help, timestamp) in [
            (
                "held_age",
                "Age of the point in time up to which this node has all writes of the cluster",
                status.held,
            ),
            (
                "horizon_age",
                "Age of the purge horizon: tombstones older than this are purged",
                status.horizon,
            ),
        ] {
            // 0 until this node has synced with all members.
            if timestamp > 0 {
                encoder.gauge(name, help, SECONDS, &seconds(now.saturating_sub(timestamp)))?;
            }
        }
        let joined = status.other_members().count() as u64;
        let help = "Members of the cluster, including this node and unreachable ones";
        encoder.gauge("members", help, None, &(joined + 1))?;
        let help = "Completed share of the initial sync";
        let whole = if status.phase() == Phase::Uninitialized { 0.0 } else { 1.0 };
        encoder.gauge("bootstrap_ratio", help, None, &status.filled.unwrap_or(whole))?;
        if let Some(records) = status.records {
            let help = "Records in the digest tree, including tombstones";
            encoder.gauge("digest_records", help, None, &records)?;
        }
        let help = "Time by which the clock of this node is ahead of its peers";
        encoder.gauge("clock_ahead", help, SECONDS, &signed_seconds(status.clock_ahead))?;
        let apart = status.peers.iter().filter(|peer| peer.founded_apart).count() as u64;
        let help = "Reachable nodes with another store, which was founded apart from this one";
        encoder.gauge("peers_founded_apart", help, None, &apart)?;
        let help = "Files in which this node kept its store when it started over";
        encoder.gauge("kept_stores", help, None, &(status.kept_stores.len() as u64))?;
        let twin = u64::from(status.twin.is_some());
        encoder.gauge("twin", "1 while another process uses the ID of this node", None, &twin)
    }
}

/// The reachability and replication lag of each peer of this site. Members of other sites would all seem to be down
/// when a link is.
fn peers(status: &ClusterStatus, encoder: &mut MetricsEncoder<'_, '_>) -> fmt::Result {
    let shown = status
        .peers
        .iter()
        .filter(|peer| !peer.remote && (peer.reachable || peer.is_joined()))
        .take(MAX_PEERS);
    let all: Vec<(PeerLabels, &PeerStatus)> =
        shown.map(|peer| (PeerLabels::of(peer), peer)).collect();
    let reachable = all.iter().map(|(of, peer)| (of.set(), u64::from(peer.reachable)));
    encoder.gauges("peer_reachable", "1 for a reachable peer", None, reachable)?;
    let known = all.iter().filter(|(_, peer)| peer.is_lag_known());
    let behind = known.clone().map(|(of, peer)| (of.set(), peer.versions_behind));
    let help = "Log positions of a peer that this node has not received; an upper bound on missing versions";
    encoder.gauges("peer_versions_behind", help, None, behind)?;
    let behind = known.map(|(of, peer)| (of.set(), peer.bytes_behind));
    let help = "Bytes of a peer's writes that this node has not received, as far as the peer has them in memory";
    encoder.gauges("peer_behind", help, BYTES, behind)?;
    let agreed = all.iter().filter_map(|(of, peer)| Some((of.set(), seconds(peer.agreed_age?))));
    let help = "Age of the point in time up to which this node and a peer have the same writes";
    encoder.gauges("peer_agreed_age", help, SECONDS, agreed)?;
    let offset =
        all.iter().filter_map(|(of, peer)| Some((of.set(), signed_seconds(peer.clock_offset?))));
    let help = "Time by which the clock of a peer is ahead of this node";
    encoder.gauges("peer_clock_offset", help, SECONDS, offset)?;
    let refused = all.iter().map(|(of, peer)| (of.set(), u64::from(peer.refusal.is_some())));
    let help = "1 while this node and a peer refuse to replicate";
    encoder.gauges("peer_refused", help, None, refused)?;
    let streams = all.iter().flat_map(|(of, peer)| {
        StreamState::ALL
            .map(|state| (of.and_state(state.name()), u64::from(peer.stream() == state)))
    });
    encoder.gauges(
        "peer_stream",
        "1 for the current state of replication from a peer",
        None,
        streams,
    )
}

/// The other sites, and the links to them.
fn sites(status: &ClusterStatus, encoder: &mut MetricsEncoder<'_, '_>) -> fmt::Result {
    if status.site.is_none() {
        return Ok(());
    }
    // Not `site`, which Prometheus often adds for the place that it scrapes.
    let others = status
        .sites
        .iter()
        .filter(|site| !site.is_local())
        .map(|site| ([("peer_site", site.name.as_str())], site));
    let each = |value: fn(&SiteStatus) -> u64| {
        others.clone().map(move |(labels, site)| (labels, value(site)))
    };
    let help = "1 while another site is linked to this one, directly or through a third";
    encoder.gauges("site_connected", help, None, each(|site| site.is_connected().into()))?;
    encoder.gauges("site_members", "Members of another site", None, each(|site| site.members))?;
    let help = "Members of another site whose heartbeats arrive";
    encoder.gauges("site_members_reachable", help, None, each(|site| site.reachable))?;
    let lags = others.clone().filter_map(|(labels, site)| Some((labels, seconds(site.lag?))));
    let help = "Age of the point in time up to which this node has all writes of another site";
    encoder.gauges("site_lag", help, SECONDS, lags)?;
    let lags = others.filter_map(|(labels, site)| Some((labels, seconds(site.reachable_lag?))));
    let help =
        "The lag of another site without its unreachable members, unless all are unreachable";
    encoder.gauges("site_reachable_lag", help, SECONDS, lags)?;
    // Several nodes can report the same link.
    let mut links = BTreeMap::<_, u64>::new();
    for link in &status.links {
        let [site, address] =
            [&link.site, &link.address].map(|text| text.as_deref().unwrap_or_default());
        *links.entry([("peer_site", site), ("address", address)]).or_default() |=
            u64::from(link.up);
    }
    let help = "1 for a working link of this site; without an address if the other site dials";
    encoder.gauges("link_up", help, None, links)
}

fn traffic(cluster: &Cluster, encoder: &mut MetricsEncoder<'_, '_>) -> fmt::Result {
    peer_port(&cluster.peer_metrics, encoder)?;
    link_traffic(&cluster.peer_metrics, encoder)?;
    gossip(cluster.failure_detector.metrics(), encoder)?;
    repairs(&cluster.replication, encoder)
}

/// Requests on the peer port, received and sent.
fn peer_port(of: &PeerMetrics, encoder: &mut MetricsEncoder<'_, '_>) -> fmt::Result {
    let both = |route: PeerRoute, came: u64, went: u64| {
        let labels = |direction| [("route", route.name()), ("direction", direction)];
        [(labels("in"), came), (labels("out"), went)]
    };
    let bytes = PeerRoute::all()
        .flat_map(|route| both(route, of.route_bytes_in(route), of.route_bytes_out(route)));
    let help = "Size of request and response bodies between nodes, without framing and TLS";
    encoder.counters("peer", help, BYTES, bytes)?;
    let requests = PeerRoute::all()
        .flat_map(|route| both(route, of.requests_in(route), of.requests_out(route)));
    encoder.counters("peer_requests", "Requests between nodes", None, requests)?;
    let refusals = RefusalReason::ALL.map(|why| ([("reason", why.name())], of.refusals(why)));
    let help = "Connections and requests refused on the peer port";
    encoder.counters("peer_refusals", help, None, refusals)?;
    let open = directions(of.connections_in(), of.connections_out());
    encoder.gauges("peer_connections", "Open connections between nodes", None, open)
}

fn link_traffic(of: &PeerMetrics, encoder: &mut MetricsEncoder<'_, '_>) -> fmt::Result {
    let links = of.links();
    if links.is_empty() {
        return Ok(());
    }
    let bytes = links.iter().flat_map(|(site, traffic)| {
        directions(load(&traffic.received), load(&traffic.sent))
            .map(|([direction], bytes)| ([("peer_site", site.as_str()), direction], bytes))
    });
    encoder.counters(
        "link",
        "Traffic on the links of this node, without TLS and TCP headers",
        BYTES,
        bytes,
    )
}

fn gossip(
    of: &failure_detector::GossipMetrics,
    encoder: &mut MetricsEncoder<'_, '_>,
) -> fmt::Result {
    let datagrams = directions(load(&of.datagrams_in), load(&of.datagrams_out));
    encoder.counters("gossip_datagrams", "Gossip datagrams between nodes", None, datagrams)?;
    let bytes = directions(load(&of.bytes_in), load(&of.bytes_out));
    encoder.counters(
        "gossip",
        "Size of gossip datagrams, without IP and UDP headers",
        BYTES,
        bytes,
    )?;
    let help = "Gossip datagrams that could not be sent";
    encoder.counter("gossip_unsent", help, load(&of.unsent))?;
    let dropped = failure_detector::DropReason::ALL
        .map(|why| ([("reason", why.name())], of.datagrams_dropped(why)));
    encoder.counters("gossip_refusals", "Gossip datagrams that were ignored", None, dropped)
}

/// Comparisons that this node started. Peers report their own.
fn repairs(
    of: &replication::ReplicationMetrics,
    encoder: &mut MetricsEncoder<'_, '_>,
) -> fmt::Result {
    let help = "Comparisons with peers after which both had the same data";
    encoder.counter("comparisons", help, load(&of.syncs))?;
    let help = "Records that differed in comparisons";
    encoder.counter("comparison_differences", help, load(&of.differing))?;
    let repaired = directions(load(&of.fetched), load(&of.pushed));
    let help = "Versions transferred by comparisons";
    encoder.counters("repaired_versions", help, None, repaired)
}

impl PeerLabels {
    fn of(peer: &PeerStatus) -> Self {
        let name = peer.name.iter().flat_map(|name| name.chars());
        Self { peer: peer.id.to_string(), name: name.take(MAX_NAME_LENGTH).collect() }
    }

    fn set(&self) -> [(&'static str, &str); 2] {
        [("peer", &self.peer), ("name", &self.name)]
    }

    fn and_state<'a>(&'a self, state: &'a str) -> [(&'static str, &'a str); 3] {
        let [peer, name] = self.set();
        [peer, name, ("state", state)]
    }
}

const fn directions<T>(came: T, went: T) -> [([(&'static str, &'static str); 1], T); 2] {
    [([("direction", "in")], came), ([("direction", "out")], went)]
}

#[expect(clippy::cast_precision_loss, reason = "as milliseconds, 2^53 are 285,000 years")]
fn seconds(millis: u64) -> f64 {
    millis as f64 / 1_000.0
}

#[expect(clippy::cast_precision_loss, reason = "as milliseconds, 2^53 are 285,000 years")]
fn signed_seconds(millis: i64) -> f64 {
    millis as f64 / 1_000.0
}
