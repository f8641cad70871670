//! The commands of `kvs` that need no store: they call a running node, or start and stop its process.
//!
//! `node/src/commands.rs` lists all commands, and has those that run a node or open its files.

mod acks;
mod blocking;
mod colour;
pub mod difference;
mod exposure;
pub mod failure;
mod fault;
pub mod format;
mod hidden;
mod id_prefix;
pub mod local_nodes;
pub mod output;
mod past;
mod problems;
pub mod question;
mod release;
pub mod remote;
pub mod session;
mod stranded;
pub mod terminal;

pub mod background;
pub mod config;
pub mod status;
pub mod systemd;

pub mod copy;
pub mod delete;
pub mod diff;
pub mod edit;
pub mod erase;
pub mod get;
pub mod grep;
pub mod history;
pub mod list;
pub mod metadata;
pub mod put;
pub mod retention;
pub mod rollback;
pub mod schema;
pub mod usage;
pub mod watch;

pub mod deploy;
pub mod export;
pub mod import;
pub mod instances;

pub mod env;
mod follow;
mod process;
pub mod render;

pub mod accounts;
pub mod ca;
pub mod login;
pub mod token;
pub mod ui;

pub mod bench;
pub mod cluster;
pub mod conflicts;
pub mod member;
pub mod site;

pub use self::blocking::{RunBlocking, block_on};
pub use self::failure::Failure;

pub type CommandResult = Result<(), Failure>;
