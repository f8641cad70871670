//! Where a request comes from.

use std::net::{IpAddr, Ipv6Addr};

/// The address by which anonymous clients are told apart. Of IPv6 addresses only the first 64 bits count,
/// since a client usually has a whole /64 network. Unset for requests that did not come by network.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct ClientAddress(Option<IpAddr>);

impl From<IpAddr> for ClientAddress {
    fn from(address: IpAddr) -> Self {
        let network = match address.to_canonical() {
            IpAddr::V6(address) if !address.is_loopback() => {
                let [a, b, c, d, ..] = address.segments();
                Ipv6Addr::new(a, b, c, d, 0, 0, 0, 0).into()
            }
            whole => whole,
        };
        Self(Some(network))
    }
}

impl ClientAddress {
    /// The IPv4 address or IPv6 network; `::` if unset.
    pub fn ip(self) -> IpAddr {
        self.0.unwrap_or(IpAddr::V6(Ipv6Addr::UNSPECIFIED))
    }

    /// Whether the client runs on this machine.
    pub fn is_local(self) -> bool {
        self.0.is_none_or(|address| address.is_loopback())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client(text: &str) -> ClientAddress {
        text.parse::<IpAddr>().unwrap().into()
    }

    #[test]
    fn only_loopback_addresses_are_local() {
        assert!(ClientAddress::default().is_local());
        for local in ["127.0.0.1", "127.1.2.3", "::1", "::ffff:127.0.0.1"] {
            assert!(client(local).is_local(), "{local}");
        }
        for remote in ["10.0.0.1", "::2", "::", "fe80::1", "0.0.0.0"] {
            assert!(!client(remote).is_local(), "{remote}");
        }
    }

    #[test]
    fn addresses_of_one_ipv6_network_are_one_client_and_ipv4_addresses_are_not() {
        assert_eq!(client("2001:db8::1"), client("2001:db8::ffff:2"));
        assert_ne!(client("2001:db8::1"), client("2001:db8:0:1::1"));
        assert_ne!(client("10.0.0.1"), client("10.0.0.2"));
        assert_eq!(client("::ffff:10.0.0.1"), client("10.0.0.1"));
    }
}
