//! The routes about this node alone: its health, metrics, CA, backups and audit log.

pub(crate) mod audit;
pub(crate) mod backups;
pub(crate) mod ca;
pub(crate) mod health;
pub(crate) mod metrics;
