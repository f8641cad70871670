//! The sockets between nodes: a transport for requests, and the failure detector. Neither uses the store.

pub mod failure_detector;
pub mod peer;
