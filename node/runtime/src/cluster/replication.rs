//! Runs the replication engine ([`kvs_core::engine`]) in a node. The engine makes every decision; the
//! files here only do its I/O.
//!
//! - [`acks`]: which members have this node's writes on disk.
//! - [`driver`]: the engine's thread, which carries out its effects.
//! - [`host`]: the store, as the engine uses it.
//! - [`connections`]: sends requests to peers. Their requests arrive in `cluster/peer_api.rs`.
//! - [`log_stream`]: follows the logs of peers, and streams this node's log to them.
//! - [`forwarding`]: what a gateway adds to the streams of its log.
//! - [`metrics`]: metrics, and what the status API shows of replication.
//! - [`spread`]: whether all members have what a client was shown.

pub mod acks;
pub mod connections;
pub mod driver;
pub mod forwarding;
pub mod host;
pub mod log_stream;
pub mod metrics;
mod reports;
pub mod spread;

pub use acks::{Acks, Confirmed, Copies};
pub use connections::PeerConnections;
pub use driver::{EngineHandle, EngineSnapshot};
pub use host::{Commit, NodeHost, stored_members};
pub use metrics::ReplicationMetrics;
pub use spread::Spread;
