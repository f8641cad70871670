//! Why a link does not open or has ended, with what to check.

use std::io::{self, ErrorKind};
use std::time::Duration;

use kvs_core::SiteName;
use thiserror::Error;

use crate::peer::PeerError;

const USE_LINK_PORT: &str = "`links` needs the `link_port` of the other site, 9081 by default";

/// No link was opened, and no data was sent. The texts do not repeat the address.
#[derive(Debug, Error)]
pub enum LinkError {
    #[error("the name cannot be resolved ({0}); check its spelling in `links`, and its DNS record")]
    Unresolved(String),
    #[error(
        "connection refused; check that a node of the other site runs with `site` set, and that \
         this is its `link_port`"
    )]
    NothingListens,
    #[error(
        "no TCP connection ({0}); check the address, and the routes and firewalls between the sites"
    )]
    Unreachable(io::Error),
    #[error("this is the peer port of a node; {USE_LINK_PORT}")]
    PeerPort,
    #[error("a client port or some other server answers there; {USE_LINK_PORT}")]
    OtherServer,
    #[error(
        "it belongs to another cluster, or is not a node ({0}); check the address, that both sites \
         have the same cluster file, and that no proxy between them terminates TLS"
    )]
    Foreign(String),
    #[error(
        "a node of this node's own site, {0}, answers there; `links` needs the address of another \
         site, and each site needs a name of its own"
    )]
    OwnSite(SiteName),
    #[error("site {site} refuses the link: {reason}")]
    Refused { site: SiteName, reason: String },
    #[error(
        "the connection was accepted, but no node answered within {0:?}; check that the address \
         leads to the `link_port` of a running node, and the MTU of tunnels"
    )]
    Silent(Duration),
    #[error(
        "the connection ended before a node answered ({0}); check that the address leads to the \
         `link_port` of a running node"
    )]
    BrokenOff(String),
}

impl LinkError {
    pub(super) const fn is_unreachable(&self) -> bool {
        matches!(self, Self::NothingListens | Self::Unreachable(_))
    }
}

impl From<PeerError> for LinkError {
    fn from(error: PeerError) -> Self {
        match error {
            PeerError::Unreachable { source, .. } => match source.kind() {
                ErrorKind::ConnectionRefused => Self::NothingListens,
                _ => Self::Unreachable(source),
            },
            PeerError::Outsider { reason, .. } => Self::Foreign(reason),
            PeerError::NotANode { .. } => Self::OtherServer,
            PeerError::Closed(reason) => Self::BrokenOff(reason),
            other => Self::BrokenOff(other.to_string()),
        }
    }
}

/// Describes the error that has ended an open link.
pub(super) fn explain_end(error: &io::Error) -> String {
    match error.kind() {
        ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe => {
            "the other gateway or a proxy closed the connection".to_owned()
        }
        _ => format!("the connection broke off ({error})"),
    }
}
