use serde::Deserialize;

/// Status that a node reports (`GET /cluster`).
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Status {
    /// Lifecycle state.
    pub life: String,
    /// Root hash of its data, once computed.
    #[serde(default)]
    pub root: Option<String>,
    peers: Vec<Peer>,
    node: Option<String>,
    #[serde(default)]
    links: Vec<Link>,
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
struct Link {
    up: bool,
    gateway: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
struct Peer {
    reachable: bool,
    stream: String,
    #[serde(default)]
    remote: bool,
}

impl Status {
    /// Whether its initial sync is complete.
    pub fn serves(&self) -> bool {
        self.life == "serving"
    }

    /// Whether it has a working link to another site.
    pub fn is_gateway(&self) -> bool {
        self.links.iter().any(|link| link.up && self.node.as_ref() == Some(&link.gateway))
    }

    /// Number of peers whose writes it streams, or gets from a gateway.
    pub fn followed(&self) -> usize {
        self.peers
            .iter()
            .filter(|peer| peer.reachable && (peer.remote || peer.stream == "open"))
            .count()
    }
}
