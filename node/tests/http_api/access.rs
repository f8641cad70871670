//! Tests of authentication and authorization: accounts, tokens, scopes, modes, and attempts to bypass them.

mod accounts;
mod audit;
mod consul;
mod contention;
mod delegation;
mod deployments;
mod erasure;
mod escalation;
mod harness;
mod identities;
mod instances;
mod issuer;
mod kubernetes;
mod lists;
mod matrix;
mod modes;
mod past;
mod quotas;
mod rates;
mod shares;
mod sign_in;
mod tokens;
mod transfer;
mod uploads;
mod watchers;
