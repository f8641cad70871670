//! The peer port, and the address that other nodes use.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _, UdpSocket};

use kvs_config::{PEER_PORT_OFFSET, Seed, Settings};
use kvs_network::failure_detector;
use kvs_network::peer::PeerServer;
use kvs_system::listener;

use super::ClusterError;

/// Attempts to find a port that is free for both TCP and UDP, if the system chooses it.
const ATTEMPTS: usize = 16;

/// Binds the peer port: the same number for TCP and UDP.
pub(super) fn bind(settings: &Settings) -> Result<(PeerServer, UdpSocket), ClusterError> {
    let wanted = SocketAddr::new(listener::bound(settings), peer_port(settings)?);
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

fn peer_port(settings: &Settings) -> Result<u16, ClusterError> {
    match (settings.peer_port, settings.port) {
        (Some(port), _) => Ok(port),
        // If the system chooses the port for clients, it also chooses this one.
        (None, 0) => Ok(0),
        (None, port) => port.checked_add(PEER_PORT_OFFSET).ok_or(ClusterError::NoPeerPort { port }),
    }
}

/// The address that this node, whose peer port is `port`, introduces itself with.
pub fn advertised(settings: &Settings, seeds: &[Seed], port: u16) -> IpAddr {
    let bound = settings.bind_address;
    if let Some(address) = settings.advertise_address {
        return address;
    }
    if !bound.is_unspecified() {
        return bound;
    }
    let to_seed = seeds.iter().find_map(|seed| {
        let from = route(bound, (seed.host(), seed.port()))?;
        // Machines that share one list of seeds are on it themselves, and Debian resolves a machine's own name to
        // 127.0.1.1.
        let is_this_node = from.to_canonical().is_loopback() && seed.port() == port;
        (!is_this_node).then_some(from)
    });
    // Without a seed: the address of the default route. Nothing is sent to these addresses, which are
    // reserved for documentation.
    let default = || ["192.0.2.1", "2001:db8::1"].iter().find_map(|to| route(bound, (to, 9)));
    to_seed.or_else(default).unwrap_or_else(|| loopback(bound))
}

/// The address that the system would send from to reach `target`; nothing is sent. A node bound to
/// `::` also uses IPv4.
fn route(bound: IpAddr, target: (&str, u16)) -> Option<IpAddr> {
    let is_usable = |to: &SocketAddr| to.is_ipv4() || bound.is_ipv6();
    let from = |to: SocketAddr| {
        let any =
            if to.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        let socket = UdpSocket::bind(SocketAddr::new(any, 0)).ok()?;
        socket.connect(to).ok()?;
        Some(socket.local_addr().ok()?.ip())
    };
    target.to_socket_addrs().ok()?.filter(is_usable).find_map(from)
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
        let (server, socket) = bind(&settings(0, None)).unwrap();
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
    fn a_node_among_its_own_seeds_does_not_advertise_loopback_for_that() {
        let everywhere =
            Settings { bind_address: Ipv4Addr::UNSPECIFIED.into(), ..Settings::default() };
        let with_seed = |seed: &str| advertised(&everywhere, &[seed.parse().unwrap()], 9080);
        assert_eq!(with_seed("127.0.1.1:8080"), advertised(&everywhere, &[], 9080));
        assert!(with_seed("127.0.0.1:8081").is_loopback());
    }
}
