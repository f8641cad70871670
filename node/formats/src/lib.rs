//! The file formats that keys are imported from and exported to, by commands and by the HTTP API.

pub mod diagnostic;
pub mod export;
pub mod import;
