//! A running node, without its API.
//!
//! The modules are layers, and each uses only those above it in this table. `node/src/layers.rs` checks that.
//!
//! | module | what it does |
//! | --- | --- |
//! | [`auth`] | finds out who a caller is, and limits its requests |
//! | [`audit`] | keeps the tamper-evident log |
//! | [`database`] | combines these two with [`kvs_storage`] into the database of one node |
//! | [`cluster`] | replicates that database to other nodes |
//! | [`backup`] | creates and restores backups, and keeps the store of a node that starts over |
//! | [`node`] | starts and stops all parts, and administers accounts |

pub mod audit;
pub mod auth;
pub mod backup;
pub mod cluster;
pub mod database;
pub mod node;
