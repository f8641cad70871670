//! What a node and the commands need from their machine: clocks, files, sockets, the environment and the log.

pub mod config;
pub mod daemon;
pub mod data_dir;
pub mod draft;
pub mod format;
pub mod listener;
pub mod log_throttle;
pub mod logging;
pub mod memory;
pub mod open_files;
pub mod profile;
pub mod task;
pub mod text;
pub mod time;
