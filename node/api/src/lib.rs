//! What a node offers its clients.
//!
//! [`operations`] carries out what they ask for: permissions, writes, copies, rollbacks and mirroring. [`http`] serves these
//! operations and the console. `node/src/layers.rs` checks that the operations know nothing of HTTP.

pub mod http;
pub mod operations;
