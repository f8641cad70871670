//! What is on a node's disk, and the code that reads and writes it.
//!
//! The [`store`] holds rows. The [`writer`] is the only thread that changes versions in it, and [`records`] reads them
//! for a [`caller`]. The last two modules work on the data directory of a node that is not running.

pub mod audit_log;
pub mod caller;
pub mod clock;
pub mod digest;
pub mod erased;
pub mod local;
pub mod note;
pub mod pool;
pub mod quotas;
pub mod records;
pub mod store;
pub mod usage;
pub mod writer;

pub mod mount_check;
pub mod planted_conflict;
