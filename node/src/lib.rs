//! A KVS node: its store, its HTTP API and the program `kvs`.
//!
//! The modules are layers, lowest first: one node's database, its cluster, a node with all that it
//! offers, the HTTP API, the commands. `layers.rs` has their exact order, and a test that holds them to it.

pub mod admin;
pub mod audit;
pub mod audit_log;
pub mod auth;
pub mod caller;
pub mod database;
pub mod digest;
mod jwt;
pub mod local;
pub mod records;
pub mod store;
pub mod writer;

pub mod cluster;
pub mod replication;

pub mod accounts;
pub mod backup;
pub mod identities;
pub mod node;
pub mod rate_limiter;
pub mod running;
pub mod sessions;
pub mod start_over;

pub mod http;
pub mod server;

pub mod mount_check;
pub mod planted_conflict;
pub mod program;
pub mod restamp;

#[cfg(test)]
mod layers;
