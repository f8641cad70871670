//! The program `kvs`: its [`commands`], and the layers of the node that they run.
//!
//! The layers are in three crates, each of which uses only those before it: [`kvs_storage`], [`kvs_runtime`] and [`kvs_api`].

pub mod commands;

pub use kvs_api::{http, operations};
pub use kvs_runtime::{audit, auth, backup, cluster, database, node};
pub use kvs_storage as storage;

#[cfg(test)]
mod layers;
