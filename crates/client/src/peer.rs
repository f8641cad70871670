//! TLS between nodes: a certificate authority derived from the cluster's secret signs the certificates of both sides.
//! Clients trust another authority, the [`StoreCa`].

mod authority;
mod store_ca;
mod verifier;

use std::fmt;
use std::sync::Arc;

use kvs_types::NodeId;
use rustls::client::Resumption;
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, aws_lc_rs};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::time_provider::TimeProvider;
use rustls::version::TLS13;
use rustls::{ClientConfig, Error};
use uuid::Uuid;

pub use self::authority::{Authority, Signed};
pub use self::store_ca::{StoreCa, ca_fingerprint};
pub use self::verifier::{Anybody, Expiry, Verifier, name_of};

/// The only ALPN protocol between nodes: HTTP/2.
pub const PROTOCOL: &[u8] = b"h2";

const NODE: &str = "kvs:node:";
const OPERATOR: &str = "kvs:operator:";
/// The longest name that Kubernetes allows.
const MAX_OPERATOR_NAME: usize = 253;

/// Makes the TLS configuration of the side that connects to a node, with this client certificate. Nothing is connected
/// here.
///
/// # Errors
///
/// The key does not belong to the certificate.
pub fn connecting(
    time: Arc<dyn TimeProvider>,
    verifier: Arc<Verifier>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<ClientConfig, Error> {
    let config = ClientConfig::builder_with_details(provider(), time)
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_client_auth_cert(chain, key)?;
    Ok(for_peers(config))
}

/// Sets the protocol, and disables session resumption: a resumed session would outlive a secret that was replaced.
pub fn for_peers(mut config: ClientConfig) -> ClientConfig {
    config.alpn_protocols = vec![PROTOCOL.to_vec()];
    config.resumption = Resumption::disabled();
    config.enable_sni = false;
    config
}

/// The cryptography of all connections between nodes.
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}

fn algorithms() -> WebPkiSupportedAlgorithms {
    provider().signature_verification_algorithms
}

/// The holder of a certificate, as a URI in its subject alternative names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerName {
    /// `kvs:node:UUID`.
    Node(NodeId),
    /// `kvs:operator:NAME`.
    Operator(String),
}

impl PeerName {
    /// The id, if this is a node.
    pub const fn node(&self) -> Option<NodeId> {
        match self {
            Self::Node(node) => Some(*node),
            Self::Operator(_) => None,
        }
    }

    /// Parses a URI. `None` for URIs of other programs.
    pub fn from_uri(uri: &str) -> Option<Self> {
        if let Some(node) = uri.strip_prefix(NODE) {
            return Some(Self::Node(NodeId::new(canonical_uuid(node)?)));
        }
        let name = uri.strip_prefix(OPERATOR)?;
        let is_valid =
            |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-' || b == b'.';
        let fits = (1..=MAX_OPERATOR_NAME).contains(&name.len()) && name.bytes().all(is_valid);
        fits.then(|| Self::Operator(name.to_owned()))
    }
}

/// Accepts only one spelling of a uuid, so that names can be compared as text.
fn canonical_uuid(text: &str) -> Option<Uuid> {
    let uuid: Uuid = text.parse().ok()?;
    (uuid.to_string() == text).then_some(uuid)
}

impl fmt::Display for PeerName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(node) => write!(f, "{NODE}{node}"),
            Self::Operator(name) => write!(f, "{OPERATOR}{name}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_can_be_parsed_from_its_text() {
        let node = PeerName::Node(NodeId::from_bytes([7; 16]));
        let operator = PeerName::Operator("kvs-system.one".into());
        for name in [node, operator] {
            assert_eq!(PeerName::from_uri(&name.to_string()), Some(name));
        }
    }

    #[test]
    fn other_uris_are_not_names() {
        let longest = "a".repeat(MAX_OPERATOR_NAME);
        assert!(PeerName::from_uri(&format!("{OPERATOR}{longest}")).is_some());
        for uri in [
            "",
            "kvs:node:",
            "kvs:node:07070707070707070707070707070707",
            "kvs:node:0707070A-0707-0707-0707-070707070707",
            "KVS:node:07070707-0707-0707-0707-070707070707",
            "kvs:operator:",
            "kvs:operator:UP",
            &format!("{OPERATOR}{longest}a"),
            "spiffe://example.org/kvs",
        ] {
            assert_eq!(PeerName::from_uri(uri), None, "{uri}");
        }
    }
}
