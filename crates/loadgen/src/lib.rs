//! The load generator.
//!
//! [`run`] takes the requests of a [`workload`] at the times of a [`schedule`], sends them to a [`Target`] over many
//! connections, and measures their [`latency`]. A [`proxy`] stands for the network between two sites.

pub mod latency;
#[cfg(feature = "node")]
pub mod node;
pub mod number;
pub mod proxy;
mod run;
pub mod schedule;
mod target;
pub mod workload;

pub use kvs_types::causes::with_causes as in_full;
pub use run::{Figures, Load, LoadError, fill, run, write_each};
pub use target::{Connection, ErrorOf, Target};

// Makes Cargo build this crate again for another clone: see `.cargo/config.toml`.
const _: Option<&str> = option_env!("KVS_CLONE");
