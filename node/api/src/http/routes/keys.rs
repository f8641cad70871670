//! The routes below `/kv/` for values and their metadata, and those that read and write files of keys.

pub(crate) mod batch;
pub(crate) mod export;
pub(crate) mod import;
pub(crate) mod kv;
pub(crate) mod listing;
pub(crate) mod metadata;
pub(crate) mod schemas;
pub(crate) mod transfer;
pub(crate) mod usage;
