//! Errors of connections, for the person who has to find out why two nodes do not meet or do not replicate.

use std::io::ErrorKind;

use super::PeerError;

/// Begins the explanation of [`PeerError::Outsider`].
pub const OTHER_CLUSTER: &str = "it and this node do not accept each other, so it has another cluster file or is not a peer port";

/// A node that stops causes the same errors, but only for a moment.
const IF_IT_LASTS: &str =
    "if this lasts while the node runs, check firewalls, proxies and the MTU of tunnels";

impl PeerError {
    /// What happened and what to check, without the address.
    pub fn explain(&self) -> String {
        match self {
            Self::Unreachable { address, source }
                if source.kind() == ErrorKind::ConnectionRefused =>
            {
                let check = if address.is_ipv6() {
                    "it accepts IPv6 (`bind_address: '::'`)"
                } else {
                    "this port is open for TCP"
                };
                format!("connection refused; check that the node runs, and that {check}")
            }
            Self::Unreachable { source, .. } => format!(
                "no TCP connection ({source}); check that the machine runs, and the routes and \
                 firewalls in both directions"
            ),
            Self::NotExpected { .. } => "another node answers there; if it has replaced this \
                                         member, run `kvs cluster remove`"
                .to_owned(),
            Self::Outsider { reason, .. } => format!("{OTHER_CLUSTER}: {reason}"),
            // The reason of the TLS library would be a "corrupt message".
            Self::NotANode { .. } => {
                "something other than a peer port answers there, perhaps a client port".to_owned()
            }
            Self::TimedOut { what, after } => {
                format!("timed out (no {what} within {} s); {IF_IT_LASTS}", after.as_secs())
            }
            Self::Closed(reason) => format!("the connection broke off ({reason}); {IF_IT_LASTS}"),
            Self::Refused(reply) => reply.text.clone(),
            Self::TooLarge { .. } | Self::Malformed(_) => self.to_string(),
        }
    }

    /// The same for a member, which is contacted at the address that it advertises. That address may be the cause.
    pub fn explain_for_member(&self) -> String {
        match self {
            Self::Unreachable { address, .. }
            | Self::NotExpected { address, .. }
            | Self::Outsider { address, .. }
            | Self::NotANode { address, .. } => {
                format!("its `advertise_address` {address}: {}", self.explain())
            }
            _ => self.explain(),
        }
    }
}
