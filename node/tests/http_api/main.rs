//! Tests of the HTTP API. Requests go directly to the router; those in `serving` go through sockets.

mod access;
mod admin;
mod atomic;
mod audit;
mod backups;
mod batch;
mod conditions;
mod console;
mod consul;
mod deployments;
mod document;
mod events;
mod harness;
mod history;
mod limits;
mod metadata;
mod past;
mod rollback;
mod schemas;
mod serving;
mod sessions;
mod transfer;
mod values;

use kvs_testing::wait;
