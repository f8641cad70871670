//! How a request reached the node, and for which client a proxy forwards it.

use std::net::{IpAddr, SocketAddr};

use http::HeaderMap;
use kvs_config::Network;

use crate::operations::ClientAddress;

const X_FORWARDED_FOR: &str = "x-forwarded-for";

/// How a request reached the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transport {
    /// The client port.
    Network(ClientAddress),
    /// The Unix socket in the data directory, which only the owner of the data can open.
    AdminSocket,
}

impl Transport {
    /// The client's address; the default one for the admin socket.
    pub(crate) fn client(self) -> ClientAddress {
        match self {
            Self::Network(client) => client,
            Self::AdminSocket => ClientAddress::default(),
        }
    }
}

/// The client that trusted proxies forward a request for: the last address in `X-Forwarded-For` that is
/// not a trusted proxy. Addresses before it may be forged by the client.
pub(crate) fn forwarded_for(proxies: &[Network], headers: &HeaderMap) -> Option<ClientAddress> {
    let listed = headers.get_all(X_FORWARDED_FOR).iter().flat_map(|value| {
        // A malformed value becomes a malformed address, which ends the search.
        value.to_str().unwrap_or("?").split(',').map(str::trim)
    });
    let mut client = None;
    for text in listed.collect::<Vec<_>>().into_iter().rev() {
        let Some(address) = parse_address(text) else { break };
        client = Some(address.into());
        if !proxies.iter().any(|proxy| proxy.has(address)) {
            break;
        }
    }
    client
}

/// Parses an address with or without a port.
fn parse_address(text: &str) -> Option<IpAddr> {
    let with_port = || text.parse::<SocketAddr>().ok().map(|address| address.ip());
    text.parse().ok().or_else(with_port)
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    fn client(text: &str) -> ClientAddress {
        text.parse::<IpAddr>().unwrap().into()
    }

    fn check(forwarded: &[&str], wanted: Option<&str>) {
        let proxies = ["10.0.0.0/8", "::1"].map(|text| text.parse().unwrap());
        let mut headers = HeaderMap::new();
        for value in forwarded {
            headers.append(X_FORWARDED_FOR, HeaderValue::from_bytes(value.as_bytes()).unwrap());
        }
        assert_eq!(forwarded_for(&proxies, &headers), wanted.map(client), "{forwarded:?}");
    }

    #[test]
    fn the_client_is_the_last_address_that_is_not_a_trusted_proxy() {
        check(&[], None);
        check(&["1.2.3.4"], Some("1.2.3.4"));
        check(&["127.0.0.1, 1.2.3.4"], Some("1.2.3.4"));
        check(&["127.0.0.1", "1.2.3.4 , 10.0.0.7,::1"], Some("1.2.3.4"));
        check(&["[2001:db8::1]:443, 10.1.1.1:9"], Some("2001:db8::1"));
        check(&["10.0.0.1, 10.0.0.2"], Some("10.0.0.1"));
    }

    #[test]
    fn addresses_before_a_malformed_one_are_ignored() {
        check(&["1.2.3.4, unknown"], None);
        check(&["1.2.3.4, unknown, 10.0.0.9"], Some("10.0.0.9"));
        check(&["1.2.3.4,"], None);
        check(&["1.2.3.4, é"], None);
        check(&["1.2.3.4, 5.6.7.8x"], None);
    }
}
