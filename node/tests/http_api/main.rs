//! Tests of the HTTP API without sockets: requests go directly to the router.

mod access;
mod admin;
mod audit;
mod backups;
mod batch;
mod conditions;
mod console;
mod consul;
mod document;
mod harness;
mod history;
mod limits;
mod metadata;
mod sessions;
mod values;
