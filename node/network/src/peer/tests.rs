//! The transport as a whole: real sockets on loopback, both ends in one thread.

mod certificates;
mod harness;
mod links;
mod messages;
mod outsiders;
mod slow_links;
