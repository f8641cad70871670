//! Tests of the HTTP API over real connections: lists, streams, health, metrics, TLS and limits.

mod browser;
mod changes;
mod client_certificates;
mod connections;
mod consul;
mod copies;
mod early_answers;
mod issuers;
mod lists;
mod lost_writes;
mod metrics;
mod node;
mod served;
mod tls;
mod watching;
