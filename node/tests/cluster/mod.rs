//! Clusters of real processes, each with an address of its own: nodes are started, cut off, killed,
//! copied and restored.

mod absent_members;
mod accounts;
mod addresses;
mod anomalies;
mod backups;
mod balancer;
mod changes;
mod chaos;
mod clocks;
mod conflicts;
mod consul;
mod disks;
mod edges;
mod faulty;
mod fields;
mod followers;
mod formation;
mod many_members;
mod operator;
mod outsiders;
mod partitions;
mod problems;
mod reachability;
mod releases;
mod replication;
mod restarts;
mod secrecy;
mod seeds;
mod sessions;
mod sites;
mod stale_nodes;
mod stores;
mod tampering;
mod undo;
mod walkthrough;
