//! The program `kvs`: its [`commands`], which run the layers of the node.
//!
//! The layers are in three crates, each of which uses only those before it: [`kvs_storage`], [`kvs_runtime`] and [`kvs_api`].

pub mod commands;

#[cfg(test)]
mod layers;
