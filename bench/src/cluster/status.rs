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
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
struct Peer {
    reachable: bool,
    stream: String,
}

impl Status {
    /// Whether its initial sync is complete.
    pub fn serves(&self) -> bool {
        self.life == "serving"
    }

    /// Number of peers whose writes it streams.
    pub fn followed(&self) -> usize {
        self.peers.iter().filter(|peer| peer.reachable && peer.stream == "open").count()
    }
}
