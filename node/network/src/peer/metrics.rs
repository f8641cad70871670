//! Metrics of the peer port, and why connections and requests are refused there.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use kvs_core::SiteName;
use kvs_system::log_throttle::LogLimiter;

use super::PeerRoute;

type Counters<const N: usize> = [AtomicU64; N];

/// Bytes are those of bodies, without framing and TLS. "In" is from peers, whichever side sent the
/// request.
#[derive(Debug, Default)]
pub struct PeerMetrics {
    bytes_in: Counters<{ PeerRoute::COUNT }>,
    bytes_out: Counters<{ PeerRoute::COUNT }>,
    /// Bytes of errors that were sent before the route was known.
    bytes_out_unrouted: AtomicU64,
    requests_in: Counters<{ PeerRoute::COUNT }>,
    requests_out: Counters<{ PeerRoute::COUNT }>,
    refusals: Counters<{ RefusalReason::ALL.len() }>,
    connections_in: AtomicU64,
    connections_out: AtomicU64,
    refusal_log: LogLimiter,
    links: Mutex<BTreeMap<SiteName, Arc<LinkTraffic>>>,
}

/// Bytes on all links of this node with one site, without the headers of TLS, TCP and IP.
#[derive(Debug, Default)]
pub struct LinkTraffic {
    pub sent: AtomicU64,
    pub received: AtomicU64,
}

impl PeerMetrics {
    pub fn bytes_in(&self) -> u64 {
        PeerRoute::all().map(|route| self.route_bytes_in(route)).sum()
    }

    pub fn bytes_out(&self) -> u64 {
        let unrouted = self.bytes_out_unrouted.load(Ordering::Relaxed);
        PeerRoute::all().map(|route| self.route_bytes_out(route)).sum::<u64>() + unrouted
    }

    pub fn route_bytes_in(&self, route: PeerRoute) -> u64 {
        read(&self.bytes_in, route.index())
    }

    pub fn route_bytes_out(&self, route: PeerRoute) -> u64 {
        read(&self.bytes_out, route.index())
    }

    /// Requests of peers that reached the handler.
    pub fn requests_in(&self, route: PeerRoute) -> u64 {
        read(&self.requests_in, route.index())
    }

    pub fn requests_out(&self, route: PeerRoute) -> u64 {
        read(&self.requests_out, route.index())
    }

    pub fn refusals(&self, reason: RefusalReason) -> u64 {
        read(&self.refusals, reason as usize)
    }

    /// Open connections that peers made.
    pub fn connections_in(&self) -> u64 {
        self.connections_in.load(Ordering::Relaxed)
    }

    /// Open connections that this node made.
    pub fn connections_out(&self) -> u64 {
        self.connections_out.load(Ordering::Relaxed)
    }

    /// The traffic with each site for which this node has been a gateway since its start.
    pub fn links(&self) -> BTreeMap<SiteName, Arc<LinkTraffic>> {
        self.links.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn link_traffic(&self, site: SiteName) -> Arc<LinkTraffic> {
        self.links.lock().unwrap_or_else(PoisonError::into_inner).entry(site).or_default().clone()
    }

    pub(super) fn received(&self, route: PeerRoute, bytes: usize) {
        add(&self.bytes_in, route.index(), bytes as u64);
    }

    pub(super) fn sent(&self, route: Option<PeerRoute>, bytes: usize) {
        match route {
            Some(route) => add(&self.bytes_out, route.index(), bytes as u64),
            None => drop(self.bytes_out_unrouted.fetch_add(bytes as u64, Ordering::Relaxed)),
        }
    }

    pub(super) fn count_request_in(&self, route: PeerRoute) {
        add(&self.requests_in, route.index(), 1);
    }

    pub(super) fn count_request_out(&self, route: PeerRoute) {
        add(&self.requests_out, route.index(), 1);
    }

    pub(super) fn open_connection_in(self: &Arc<Self>) -> OpenConnection {
        OpenConnection::new(self.clone(), |metrics| &metrics.connections_in)
    }

    pub(super) fn open_connection_out(self: &Arc<Self>) -> OpenConnection {
        OpenConnection::new(self.clone(), |metrics| &metrics.connections_out)
    }

    /// Counts and logs a refusal.
    pub(super) fn refuse(
        &self,
        reason: RefusalReason,
        address: SocketAddr,
        detail: impl fmt::Display,
    ) {
        add(&self.refusals, reason as usize, 1);
        // Health checks, nodes that stop, and callers that waited in vain for this node all disconnect.
        if reason == RefusalReason::BrokenOff {
            tracing::debug!(%address, %detail, "a caller disconnected from the peer port");
        } else if let Some(withheld) = self.refusal_log.admit() {
            let reason = reason.name();
            tracing::warn!(%address, reason, %detail, withheld, "refused on the peer port");
        }
    }
}

fn add<const N: usize>(counters: &Counters<N>, at: usize, count: u64) {
    if let Some(counter) = counters.get(at) {
        counter.fetch_add(count, Ordering::Relaxed);
    }
}

fn read<const N: usize>(counters: &Counters<N>, at: usize) -> u64 {
    counters.get(at).map_or(0, |counter| counter.load(Ordering::Relaxed))
}

/// Counts a connection as open until it is dropped.
#[derive(Debug)]
pub(super) struct OpenConnection {
    metrics: Arc<PeerMetrics>,
    gauge: fn(&PeerMetrics) -> &AtomicU64,
}

impl OpenConnection {
    fn new(metrics: Arc<PeerMetrics>, gauge: fn(&PeerMetrics) -> &AtomicU64) -> Self {
        gauge(&metrics).fetch_add(1, Ordering::Relaxed);
        Self { metrics, gauge }
    }
}

impl Drop for OpenConnection {
    fn drop(&mut self) {
        (self.gauge)(&self.metrics).fetch_sub(1, Ordering::Relaxed);
    }
}

kvs_core::named! {
    /// Why a connection or request was refused on the peer port. Logs, metrics and error codes have these names.
    RefusalReason {
        /// One of the two sides does not trust the other's certificate.
        Outsider = "outsider",
        /// The connection does not begin with TLS.
        NotTls = "not-tls",
        /// An older TLS version, or another protocol than HTTP/2.
        OtherTls = "other-tls",
        /// The handshake took too long.
        Slow = "slow",
        /// The caller disconnected during the handshake or a request.
        BrokenOff = "broken-off",
        /// Too many connections without a certificate.
        TooManyStrangers = "too-many-strangers",
        TooManyConnections = "too-many-connections",
        /// The route needs a certificate, and the caller has none.
        NoCertificate = "no-certificate",
        /// The route is not for callers of this role.
        NotAllowed = "not-allowed",
        UnknownRoute = "unknown-route",
        /// The request exceeds the limit of its route.
        TooLarge = "too-large",
        /// The body of the request took too long.
        SlowBody = "slow-body",
        /// The handler returned an error of the caller.
        Declined = "declined",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_reason_has_a_counter_of_its_own() {
        let metrics = PeerMetrics::default();
        for (at, reason) in RefusalReason::ALL.into_iter().enumerate() {
            assert_eq!(reason as usize, at);
            metrics.refuse(reason, ([127, 0, 0, 1], 1).into(), "");
            assert_eq!(metrics.refusals(reason), 1, "{}", reason.name());
        }
    }
}
