//! Messages between driver and agent.

use serde::{Deserialize, Serialize};

/// An order, and the CAs that the agent trusts while it carries that order out.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Trusting<T> {
    /// Their certificates, as PEM.
    pub(crate) authorities: String,
    pub(crate) order: T,
}

/// Request to put load on a cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Order {
    /// URL of the cluster.
    pub(crate) url: String,
    /// Prefix of all keys.
    pub(crate) prefix: String,
    /// Total number of writes per second.
    pub(crate) writes: u32,
    /// Total number of reads per second.
    pub(crate) reads: u32,
    /// Token, for a cluster with authentication.
    #[serde(default)]
    pub(crate) token: Option<String>,
}

/// Result of a load.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Report {
    /// Requested writes and reads per second.
    pub(crate) ordered: [u32; 2],
    /// Duration.
    pub(crate) seconds: f64,
    /// Number of acknowledged writes.
    pub(crate) written: u64,
    /// Number of successful reads.
    pub(crate) read: u64,
    /// Number of failed requests.
    pub(crate) failed: u64,
    /// Descriptions of the first failures.
    pub(crate) failures: Vec<String>,
    /// Longest response time in milliseconds.
    pub(crate) longest: u64,
}

/// What an application binds.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct BindOrder {
    pub(crate) url: String,
    pub(crate) token: String,
    pub(crate) prefix: String,
}

/// Where clients with sessions write, and watchers watch.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SessionOrder {
    pub(crate) url: String,
    /// Distinguishes its keys from those of other agents. Watchers get the changes of all.
    pub(crate) agent: String,
    /// The number of clients, each of which sends one request at a time.
    pub(crate) clients: u64,
    pub(crate) token: Option<String>,
}

/// Request to check all acknowledged writes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Check {
    /// URLs of the nodes.
    pub(crate) at: Vec<String>,
    #[serde(default)]
    pub(crate) token: Option<String>,
}

/// Result of a check.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Checked {
    /// Number of keys with an acknowledged write.
    pub(crate) keys: u64,
    /// Number of errors: failed reads, reads of older versions, and nodes whose data differ from those of the first one.
    pub(crate) wrong: u64,
    /// Checksum of all keys on the first node, with their versions and values.
    pub(crate) digest: String,
    /// Descriptions of the first errors.
    pub(crate) examples: Vec<String>,
}

/// A request that the agent sends from within the cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Ask {
    pub(crate) method: String,
    pub(crate) url: String,
    #[serde(default)]
    pub(crate) body: Option<String>,
    #[serde(default)]
    pub(crate) token: Option<String>,
    /// Path of a file with the token, in the agent's pod. The agent then trusts only the `ca.crt` beside that file.
    #[serde(default)]
    pub(crate) token_file: Option<String>,
}

/// Response to an [`Ask`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Answer {
    /// 0 if the request failed.
    pub(crate) status: u16,
    pub(crate) body: String,
}

/// Batches of the largest size, which are sent at the same time.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Uploads {
    pub(crate) url: String,
    pub(crate) token: String,
    pub(crate) count: usize,
}
