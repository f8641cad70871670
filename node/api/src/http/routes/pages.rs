//! The web pages that the node serves.

pub(crate) mod console;
pub(crate) mod docs;
