//! The operator's program: reconciles each custom resource in steps that [`kvs_operator_core::plan`] decides.
//!
//! Reading order: [`observe`] reads, [`objects`] and [`steps`] write, [`nodes`] sends requests to the nodes'
//! peer port, [`reconcile`] combines them, and [`lease`] elects the operator that runs. [`backups`],
//! [`schedules`], [`users`] and [`config_maps`] are the controllers of the other custom resources. [`plugin`]
//! is `kubectl kvs`.

pub mod api_error;
mod api_support;
pub mod backups;
pub mod config_maps;
pub mod context;
mod inventory;
pub mod lease;
pub mod lease_guard;
pub mod metrics;
pub mod nodes;
pub mod objects;
pub mod observe;
pub mod plugin;
pub mod reconcile;
pub mod run;
pub mod schedules;
pub mod settings;
pub mod steps;
mod triggers;
mod turns;
pub mod users;
