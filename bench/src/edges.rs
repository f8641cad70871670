//! The edges of a hub: [`real`] ones, and a [`fleet`] of [`simulated`] ones. All pull a [`catalog`].

mod catalog;
mod fleet;
mod real;
mod simulated;

use catalog::Values;
pub use catalog::{CATALOG, Catalog};
pub use fleet::Fleet;
pub use real::RealEdge;
pub use simulated::Account;

/// The prefix that an edge pushes. It stays empty, but the hub guards, watches and compares it.
fn pushed_prefix(name: &str) -> String {
    format!("shops/{name}")
}
