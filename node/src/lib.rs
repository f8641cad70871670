//! A KVS node: its store, its HTTP API and the program `kvs`.
//!
//! The modules are layers, and each uses only those above it in this table. A test in `layers.rs` checks that.
//!
//! | module | what it does |
//! | --- | --- |
//! | [`storage`] | keeps rows in RocksDB, writes versions on one thread, and reads records |
//! | [`auth`] | finds out who a caller is, and limits its requests |
//! | [`audit`] | keeps the tamper-evident log |
//! | [`database`] | combines these three into the database of one node |
//! | [`cluster`] | replicates that database to other nodes |
//! | [`backup`] | creates and restores backups, and keeps the store of a node that starts over |
//! | [`node`] | starts and stops all parts, and administers accounts |
//! | [`operations`] | carries out what clients ask for: permissions, writes, copies, rollbacks, mirroring |
//! | [`http`] | serves the API and the console |
//! | [`commands`] | runs the commands of `kvs` |

pub mod audit;
pub mod auth;
pub mod backup;
pub mod cluster;
pub mod commands;
pub mod database;
pub mod http;
pub mod node;
pub mod operations;
pub mod storage;

#[cfg(test)]
mod layers;
