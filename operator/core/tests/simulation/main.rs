//! Simulates random clusters: an API server, the StatefulSet controller, kubelets and nodes, with an operator
//! that is killed between any two writes and reads stale caches. In all cases there is one disruption at a
//! time, no disk is deleted whose data is not elsewhere, no acknowledged write is lost, no empty store
//! replaces a lost one unless a user accepts that, and the cluster settles.
//!
//! `KVS_SEED` repeats a seed, and `KVS_ROUNDS` sets the number of seeds per test.

mod controller;
mod full_disks;
mod losses;
mod nodes;
mod operator;
mod restore;
mod scenarios;
mod seeds;
mod sites;
mod stores;
mod trials;
mod user_actions;
mod users;
mod world;
