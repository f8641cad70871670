//! What the tests of processes share. What other suites use too is in the crate `kvs-testing`.
//!
//! A [`Home`] describes a node and starts it as a [`Process`]. A [`Site`] has the homes of a cluster. A [`Machine`]
//! runs commands as a user does, including `kvs start`, in a site of its own. [`TwoSites`] has the homes of a cluster
//! with a link, and a [`Scene`] those that an earlier release has left.

mod application;
pub(crate) mod deployment;
mod disk;
mod home;
mod machine;
pub(crate) mod namespace;
mod network;
mod pauses;
mod process;
mod program;
mod requests;
mod scene;
mod site;
mod sites;

pub(crate) use application::Application;
pub(crate) use disk::{Disk, DiskFault};
pub(crate) use home::{Home, SMALL_FILES, TestClock};
pub(crate) use kvs_testing::ledger::{Allowance, KeyState, Ledger, Lost, MAX_SKEW, Ticket, noise};
pub(crate) use kvs_testing::seed::{self, Seed};
pub(crate) use kvs_testing::wait::{self, DEADLINE};
pub(crate) use machine::{
    Foreground, LOCALHOST, Machine, NO_AUTH, OneNode, closed_pipe, one_line, stderr, stdout,
    terminal, text,
};
pub(crate) use network::{Network, PartitionedSite};
pub(crate) use process::Process;
pub(crate) use program::{KVS, import, kvs, last_release, signal};
pub(crate) use requests::{all_connected, all_converged, all_ready, fetch, http, json, problem};
pub(crate) use scene::Scene;
pub(crate) use site::{PEER_PORT, PORT, Site};
pub(crate) use sites::{LINK_PORT, TwoSites, all_linked, all_settled, gateway};
