//! The address of a node that listens on all interfaces, and has no `advertise_address`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _, UdpSocket};

use kvs_config::Seed;

/// Why other nodes may reach an address. The best reason is first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Evidence {
    RouteToSeed,
    DefaultRoute,
    Interface,
}

/// The addresses of this machine at one moment.
pub(super) struct Candidates(Vec<(IpAddr, Evidence)>);

impl Candidates {
    /// Blocks while the names of seeds are resolved. `port` is this node's peer port.
    pub(super) fn find(seeds: &[Seed], port: u16) -> Self {
        let to_seeds = seeds.iter().map(|seed| {
            // Machines that share one list of seeds are on it themselves, and may resolve their own name to a loopback
            // address.
            let is_this_node =
                |from: &IpAddr| from.to_canonical().is_loopback() && seed.port() == port;
            routes((seed.host(), seed.port()))
                .filter(|from| !is_this_node(from))
                .collect::<Vec<_>>()
        });
        let mut all = Vec::new();
        for found in to_seeds {
            all.extend(found.iter().map(|ip| (*ip, Evidence::RouteToSeed)));
            // No later seed would be preferred, and each name can take seconds.
            if found.iter().any(IpAddr::is_ipv4) {
                break;
            }
        }
        // Nothing is sent to these addresses, which are reserved for documentation.
        let default = ["192.0.2.1", "2001:db8::1"].into_iter().flat_map(|to| routes((to, 9)));
        all.extend(default.map(|ip| (ip, Evidence::DefaultRoute)));
        all.extend(of_interfaces().map(|ip| (ip, Evidence::Interface)));
        Self(all)
    }

    /// A node bound to `::` uses both families. One bound to `0.0.0.0` prefers IPv4.
    pub(super) fn best(&self, bound: IpAddr) -> Option<(IpAddr, Evidence)> {
        self.0
            .iter()
            .copied()
            .min_by_key(|(ip, evidence)| (*evidence, ip.is_ipv6() && bound.is_ipv4()))
    }

    /// An address that the machine still has gives way to none with weaker evidence, as while a name server fails.
    pub(super) fn replace(
        &self,
        (ip, evidence): (IpAddr, Evidence),
        bound: IpAddr,
    ) -> (IpAddr, Evidence) {
        let is_present = ip.is_loopback() || self.0.iter().any(|(other, _)| *other == ip);
        match self.best(bound) {
            Some((_, best)) if self.0.contains(&(ip, best)) => (ip, best.min(evidence)),
            Some((other, best)) if best <= evidence || !is_present => (other, best),
            _ => (ip, evidence),
        }
    }
}

/// The addresses at which other machines may reach this one. An isolated network has no default route.
fn of_interfaces() -> impl Iterator<Item = IpAddr> {
    let interfaces = if_addrs::get_if_addrs().unwrap_or_default().into_iter();
    interfaces
        .filter(|found| found.is_oper_up() && !found.is_loopback() && !found.is_link_local())
        .map(|found| found.ip())
}

/// The addresses that the system would send from to reach `target`; nothing is sent.
fn routes(target: (&str, u16)) -> impl Iterator<Item = IpAddr> {
    let from = |to: SocketAddr| {
        let any =
            if to.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        let socket = UdpSocket::bind(SocketAddr::new(any, 0)).ok()?;
        socket.connect(to).ok()?;
        Some(socket.local_addr().ok()?.ip())
    };
    target.to_socket_addrs().into_iter().flatten().filter_map(from)
}

#[cfg(test)]
mod tests {
    use super::Evidence::{DefaultRoute, Interface, RouteToSeed};
    use super::*;

    #[test]
    fn an_address_changes_with_the_routes_but_not_because_they_are_missing() {
        let [bridge, cable, tunnel] = [1, 2, 3].map(|net| IpAddr::from([10, net, 0, 1]));
        let mut current = (Ipv4Addr::LOCALHOST.into(), Interface);
        for (found, expected) in [
            (vec![(bridge, Interface)], bridge),
            (vec![(cable, RouteToSeed), (bridge, Interface)], cable),
            (vec![(tunnel, RouteToSeed), (cable, DefaultRoute)], tunnel),
            (vec![(cable, RouteToSeed), (tunnel, RouteToSeed)], tunnel),
            (vec![(cable, DefaultRoute), (tunnel, Interface)], tunnel),
            (vec![], tunnel),
            (vec![(cable, DefaultRoute)], cable),
        ] {
            current = Candidates(found.clone()).replace(current, Ipv4Addr::UNSPECIFIED.into());
            assert_eq!(current.0, expected, "{found:?}");
        }
    }
}
