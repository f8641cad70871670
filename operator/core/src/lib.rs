//! Decision logic of the operator, as pure functions: no I/O, no clock, no Kubernetes client.
//!
//! [`crd`] defines the custom resources. [`desired`] and [`observed`] hold desired and observed state;
//! [`plan`](fn@plan::plan) derives the one next step from the two, [`notice`] what was skipped or set aside, and
//! [`status`] the status of the resource. [`connection`] decides how clients reach the cluster.
//! [`build`] renders Kubernetes objects, and [`forecast`] runs the plan ahead of time. [`teams`] decides about groups and quotas.
//! [`backup`], [`schedule`], [`user`] and [`config_map`] decide for the
//! other custom resources. `kvs-operator` reads the cluster and carries the steps out.

pub mod crd;
pub mod names;
pub mod quantity;
pub mod text;

pub mod connection;
pub mod desired;
pub mod observed;

pub mod notice;
pub mod plan;

pub mod forecast;

pub mod build;
pub mod compare;

pub mod status;
pub mod unchanged;

pub mod backup;
pub mod config_map;
pub mod ready;
pub mod schedule;
pub mod teams;
pub mod user;

#[cfg(test)]
mod golden;
