//! What the test suites share: those of the node, the simulations, and the scenarios on Kubernetes.
//!
//! The [`ledger`] finds lost writes. The clients in [`sessions`] find outdated reads and missed changes.
//! [`manual`] and [`metrics`] generate reference pages, and [`releases`] finds the files of earlier releases.

#![expect(clippy::print_stdout, reason = "tests print their seeds and results")]

pub mod age;
pub mod ledger;
pub mod loopback;
pub mod manual;
pub mod metrics;
pub mod releases;
pub mod seed;
pub mod sessions;
pub mod simulation;
pub mod wait;
