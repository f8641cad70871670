//! The commands of `kvs`, as a user types them. Each test has its own home directory.

pub(crate) mod accounts;
mod audit;
mod backup;
mod backup_age;
mod backup_s3;
mod certificates;
mod client;
mod cluster;
mod daemon;
mod deploy;
#[cfg(target_os = "linux")]
mod edge_memory;
mod edges;
mod first_steps;
pub(crate) mod growth;
mod hidden_keys;
mod images;
mod import;
mod json_log;
mod memory;
mod merge;
mod nearby;
mod offline;
mod previews;
mod programs;
mod released;
mod routes;
mod run;
mod secret;
mod starts;
mod texts;
mod tls;
mod tombstones;
mod transfer;
mod undo;
