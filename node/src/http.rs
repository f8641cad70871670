//! The HTTP API. Only this module knows status codes.
//!
//! [`dispatch`] finds the row of the [`routes`] table for a request, authenticates and authorizes the caller, and
//! calls the row's handler. All errors become a [`problem::Problem`].

mod accounts;
mod acks;
mod app;
mod audit;
mod audit_context;
mod auth;
mod backups;
mod batch;
mod call;
mod changes;
mod client_address;
mod cluster;
mod conflicts;
mod console;
mod consul;
mod csrf;
mod cursor_cipher;
mod cut_off;
mod denial;
mod dispatch;
mod docs;
mod edges;
mod export;
mod health;
mod history;
mod import;
mod json_body;
mod key_access;
mod kv;
mod listing;
mod metadata;
mod metrics;
mod openapi;
mod operator;
mod past;
mod problem;
mod query;
mod rate_limit;
mod recent;
mod response;
mod retention;
mod rollback;
mod route;
mod routes;
mod rules;
mod schemas;
pub mod server;
mod session;
mod sign_in;
mod sse;
mod streams;
mod strict;
mod transfer;
mod unread_body;
mod value;
mod watchers;
mod write;

pub(crate) use acks::{ACKS, SITES};
pub use app::App;
pub use call::{Call, Handler, HandlerResult};
pub(crate) use cut_off::CUT_OFF;
pub use denial::Denial;
pub use dispatch::{respond, router};
pub use openapi::document;
pub(crate) use operator::OperatorApi;
pub use problem::Problem;
pub(crate) use rate_limit::HEADERS as RATE_LIMIT_HEADERS;
pub use rate_limit::TooManyRequests;
pub use route::{Access, BodyRule, Endpoint, Route, Switch};
pub use routes::ROUTES;
pub(crate) use session::{SESSION, SESSION_LOST};
pub(crate) use sse::HEARTBEAT;
pub(crate) use unread_body::{BodyUnread, Lingering};

#[cfg(test)]
mod tests;
