//! The HTTP API. Its handlers parse a request, call [`operations`](crate::operations) or the node, and write the response.
//! Only this module knows status codes.
//!
//! | module | what it does |
//! | --- | --- |
//! | [`server`] | accepts connections, with or without TLS |
//! | `request` | takes each request through its stages: route, session, authentication, rate limit, body |
//! | `routes` | has the table of all routes, and their handlers by area; `route` defines a row |
//! | `handler` | has what handlers share: their signature, and the parsing of queries, headers and bodies |
//! | `problem` | gives each error its status code |
//! | `openapi` | generates the description of the API |

mod app;
mod handler;
mod openapi;
mod problem;
mod request;
mod route;
mod routes;
pub mod server;

pub use app::App;
pub(crate) use handler::acks::{ACKS, SITES};
pub use handler::{Call, Handler, HandlerResult};
pub use openapi::document;
pub use problem::Problem;
pub(crate) use request::cut_off::CUT_OFF;
pub(crate) use request::rate_limit::HEADERS as RATE_LIMIT_HEADERS;
pub(crate) use request::session::{SESSION, SESSION_LOST};
pub(crate) use request::unread_body::{BodyUnread, Lingering};
pub use request::{respond, router};
pub use route::{Access, BodyRule, Endpoint, Route, Switch};
pub use routes::ROUTES;
pub(crate) use routes::changes::sse::{HEARTBEAT, PREFERENCE_APPLIED};
pub(crate) use routes::operator::OperatorApi;

#[cfg(test)]
mod tests;
