//! The peer port, the link port, and the address that other nodes use.

mod detection;

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use kvs_config::{AdvertiseAddress, PEER_PORT_OFFSET, Seed, Settings};
use kvs_network::failure_detector::{self, FailureDetector};
use kvs_network::peer::PeerServer;
use kvs_network::peer::link::LinkPort;
use kvs_system::listener;
use tokio::net::lookup_host;

use self::detection::{Candidates, Evidence};
use super::ClusterError;
use crate::database::Database;

/// Attempts to find a port that is free for both TCP and UDP, if the system chooses it.
const ATTEMPTS: usize = 16;

/// After so many gossip intervals, the address is looked up again.
const RESOLVE_INTERVALS: u32 = 5;

/// What Debian resolves a machine's own name to.
const OWN_NAME_ON_DEBIAN: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 1, 1));

/// The peer port, which has the same number for TCP and UDP.
#[derive(Debug)]
pub(super) struct PeerPort {
    pub(super) server: PeerServer,
    pub(super) socket: UdpSocket,
    /// Where other nodes reach it.
    pub(super) advertised: SocketAddr,
    /// The port for other sites, if this node has a `site`.
    pub(super) link: Option<LinkPort>,
}

pub(super) fn bind(settings: &Settings, seeds: &[Seed]) -> Result<PeerPort, ClusterError> {
    let port = peer_port(settings)?;
    let ip = advertised(settings, seeds, port);
    let wanted = SocketAddr::new(listener::bound_for(settings.bind_address, Some(ip)), port);
    if wanted.ip() != listener::bound(settings) {
        tracing::warn!(
            "other nodes reach this one by IPv6, at {ip}, but clients only by IPv4: to accept \
             both, set `bind_address: '::'`"
        );
    }
    let (server, socket) = bind_both(wanted)?;
    let published = settings.advertise_address.as_ref().and_then(AdvertiseAddress::port);
    let advertised = SocketAddr::new(ip, published.unwrap_or(server.local_addr().port()));
    let link = settings.site.as_ref().map(|_| link_port(settings)).transpose()?;
    let link = link.map(|port| LinkPort::bind(SocketAddr::new(wanted.ip(), port))).transpose()?;
    Ok(PeerPort { server, socket, advertised, link })
}

fn bind_both(wanted: SocketAddr) -> Result<(PeerServer, UdpSocket), ClusterError> {
    let mut left = if wanted.port() == 0 { ATTEMPTS } else { 1 };
    loop {
        left -= 1;
        let server = PeerServer::bind(wanted)?;
        match failure_detector::bind(server.local_addr()) {
            Ok(socket) => return Ok((server, socket)),
            Err(error) if left == 0 => return Err(error.into()),
            Err(_taken) => {}
        }
    }
}

/// The number of the peer port, which is 0 if the system chooses it.
pub fn peer_port(settings: &Settings) -> Result<u16, ClusterError> {
    match (settings.peer_port, settings.port) {
        (Some(port), _) => Ok(port),
        // If the system chooses the port for clients, it also chooses this one.
        (None, 0) => Ok(0),
        (None, port) => port.checked_add(PEER_PORT_OFFSET).ok_or(ClusterError::NoPeerPort { port }),
    }
}

/// The number of the link port, which is 0 if the system chooses it.
pub fn link_port(settings: &Settings) -> Result<u16, ClusterError> {
    match (settings.link_port, peer_port(settings)?) {
        (Some(port), _) => Ok(port),
        (None, 0) => Ok(0),
        (None, port) => port.checked_add(1).ok_or(ClusterError::NoLinkPort),
    }
}

/// The address that this node, whose peer port is `port`, introduces itself with.
///
/// A name that cannot be resolved does not keep the node from starting: it has the default address until
/// [`follow`] finds one.
pub fn advertised(settings: &Settings, seeds: &[Seed], port: u16) -> IpAddr {
    let bound = settings.bind_address;
    let configured = settings.advertise_address.as_ref().and_then(|address| match address.name() {
        Some(name) => choose((name, 0).to_socket_addrs().ok()?, bound, None).ok(),
        None => address.ip(),
    });
    configured.filter(|ip| !ip.is_unspecified()).unwrap_or_else(|| by_default(bound, seeds, port))
}

/// Chooses among the addresses of this node's name. `current` stays as long as the name has it, in whatever order.
fn choose(
    found: impl Iterator<Item = SocketAddr>,
    bound: IpAddr,
    current: Option<IpAddr>,
) -> io::Result<IpAddr> {
    let wants_ipv6 = bound.is_ipv6() && !bound.is_unspecified();
    let rank = |ip: &IpAddr| {
        let is_other_scope = ip.is_loopback() != bound.is_loopback();
        (Some(*ip) != current, *ip != bound, is_other_scope, ip.is_ipv6() != wants_ipv6)
    };
    let found = found.map(|address| address.ip());
    let usable = found.filter(|ip| bound.is_loopback() || *ip != OWN_NAME_ON_DEBIAN);
    usable.min_by_key(rank).ok_or_else(|| {
        io::Error::other(format!("it has only {OWN_NAME_ON_DEBIAN} here; see /etc/hosts"))
    })
}

/// Announces each new address of this node, whose peer port is `port`. Ends at once if the settings fix the address.
pub(super) async fn follow(
    database: Arc<Database>,
    failure_detector: FailureDetector,
    seeds: Vec<Seed>,
    port: u16,
) {
    let settings = database.settings();
    let (bound, configured) = (settings.bind_address, settings.advertise_address.as_ref());
    let is_fixed = configured.and_then(AdvertiseAddress::ip).is_some_and(|ip| !ip.is_unspecified());
    let mut source = match configured.and_then(AdvertiseAddress::name) {
        Some(name) => Source::Name { name, has_failed: false },
        None if is_fixed || !bound.is_unspecified() => return,
        None => Source::Machine { seeds, port, evidence: Evidence::Interface },
    };
    let mut current = failure_detector.view().me.peer.ip();
    let listens_on_ipv6 = listener::bound_for(bound, Some(current)).is_ipv6();
    loop {
        match source.look_up(bound, current).await.filter(|ip| *ip != current) {
            None => {}
            Some(ip) if !listens_on_ipv6 && listener::bound_for(bound, Some(ip)).is_ipv6() => {
                tracing::warn!("this node now has the address {ip}: restarting to listen on IPv6");
                return database.lifecycle().request_restart();
            }
            Some(ip) => {
                tracing::info!("this node now has the address {ip}: announcing it to other nodes");
                failure_detector.move_to(ip).await;
                current = ip;
            }
        }
        tokio::time::sleep(Duration::from(settings.gossip_interval) * RESOLVE_INTERVALS).await;
    }
}

/// Where an address comes from that can change.
enum Source<'a> {
    Name { name: &'a str, has_failed: bool },
    Machine { seeds: Vec<Seed>, port: u16, evidence: Evidence },
}

impl Source<'_> {
    async fn look_up(&mut self, bound: IpAddr, current: IpAddr) -> Option<IpAddr> {
        match self {
            Self::Name { name, has_failed } => {
                let found = lookup_host((*name, 0)).await;
                let chosen = found.and_then(|found| choose(found, bound, Some(current)));
                if let (Err(error), false) =
                    (&chosen, std::mem::replace(has_failed, chosen.is_err()))
                {
                    tracing::warn!(
                        %error,
                        "the name {name} in `advertise_address` cannot be resolved: advertising {current} \
                         until it can"
                    );
                }
                chosen.ok()
            }
            Self::Machine { seeds, port, evidence } => {
                let (seeds, port) = (seeds.clone(), *port);
                let finding =
                    kvs_system::task::spawn_blocking(move || Candidates::find(&seeds, port));
                let (ip, reason) = finding.await.ok()?.replace((current, *evidence), bound);
                *evidence = reason;
                Some(ip)
            }
        }
    }
}

fn by_default(bound: IpAddr, seeds: &[Seed], port: u16) -> IpAddr {
    if !bound.is_unspecified() {
        return bound;
    }
    Candidates::find(seeds, port).best(bound).map_or(loopback(bound), |(ip, _)| ip)
}

const fn loopback(bound: IpAddr) -> IpAddr {
    match bound {
        IpAddr::V4(_) => IpAddr::V4(Ipv4Addr::LOCALHOST),
        IpAddr::V6(_) => IpAddr::V6(Ipv6Addr::LOCALHOST),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(port: u16, peer_port: Option<u16>) -> Settings {
        Settings { port, peer_port, ..Settings::default() }
    }

    #[test]
    fn the_link_port_follows_the_peer_port_unless_it_is_set() {
        assert_eq!(link_port(&settings(8080, None)).unwrap(), 9081);
        assert_eq!(link_port(&settings(0, None)).unwrap(), 0);
        assert_eq!(link_port(&settings(8080, Some(65_534))).unwrap(), 65_535);
        let last = settings(8080, Some(65_535));
        assert!(link_port(&last).unwrap_err().to_string().contains("`link_port`"));
        assert_eq!(link_port(&Settings { link_port: Some(443), ..last }).unwrap(), 443);
    }

    #[test]
    fn the_peer_port_is_a_thousand_above_unless_it_is_set() {
        assert_eq!(peer_port(&settings(8080, None)).unwrap(), 9080);
        assert_eq!(peer_port(&settings(8080, Some(7000))).unwrap(), 7000);
        assert_eq!(peer_port(&settings(0, None)).unwrap(), 0);
        assert_eq!(peer_port(&settings(64_535, None)).unwrap(), 65_535);
        let error = peer_port(&settings(64_536, None)).unwrap_err().to_string();
        assert!(error.contains("64536 + 1000") && error.contains("`peer_port`"), "{error}");
    }

    #[test]
    fn tcp_and_udp_have_the_same_port() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let _within = runtime.enter();
        let PeerPort { server, socket, .. } = bind(&settings(0, None), &[]).unwrap();
        assert_eq!(server.local_addr().port(), socket.local_addr().unwrap().port());
    }

    #[test]
    fn the_advertised_address_is_reachable_by_others() {
        let advertised = |settings: &Settings| super::advertised(settings, &[], 9080);
        let bound = |address: &str| Settings {
            bind_address: address.parse().unwrap(),
            ..Settings::default()
        };
        assert!(advertised(&Settings::default()).is_loopback());
        assert_eq!(advertised(&bound("10.1.2.3")).to_string(), "10.1.2.3");
        assert!(!advertised(&bound("0.0.0.0")).is_unspecified());
        let configured =
            Settings { advertise_address: "10.9.9.9".parse().ok(), ..bound("0.0.0.0") };
        assert_eq!(advertised(&configured).to_string(), "10.9.9.9");
    }

    #[test]
    fn of_several_addresses_of_its_name_a_node_advertises_one_that_others_can_reach() {
        for (found, bound, current, wanted) in [
            ("::1 127.0.0.1", "127.0.0.1", None, Some("127.0.0.1")),
            ("fd00::1 10.0.0.1", "0.0.0.0", None, Some("10.0.0.1")),
            ("10.0.0.1 fd00::1", "fd00::7", None, Some("fd00::1")),
            ("127.0.0.1 fd00::1", "0.0.0.0", None, Some("fd00::1")),
            ("10.0.0.1 10.0.0.2", "10.0.0.2", None, Some("10.0.0.2")),
            ("10.0.0.1 10.0.0.2", "0.0.0.0", Some("10.0.0.2"), Some("10.0.0.2")),
            ("10.0.0.1", "0.0.0.0", Some("10.0.0.2"), Some("10.0.0.1")),
            ("127.0.1.1", "0.0.0.0", None, None),
        ] {
            let ip = |text: &str| text.parse::<IpAddr>().unwrap();
            let addresses = found.split(' ').map(|text| SocketAddr::new(ip(text), 0));
            let chosen = choose(addresses, ip(bound), current.map(ip)).ok();
            assert_eq!(chosen, wanted.map(ip), "{found} with {bound}");
        }
    }

    #[test]
    fn a_node_among_its_own_seeds_does_not_advertise_loopback_for_that() {
        let everywhere =
            Settings { bind_address: Ipv4Addr::UNSPECIFIED.into(), ..Settings::default() };
        let with_seed = |seed: &str| advertised(&everywhere, &[seed.parse().unwrap()], 9080);
        assert_eq!(with_seed("127.0.1.1:8080"), advertised(&everywhere, &[], 9080));
        assert!(with_seed("127.0.0.1:8081").is_loopback());
    }
}
