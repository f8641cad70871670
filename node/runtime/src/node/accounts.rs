//! Administration of accounts: creates, changes and deletes users, groups, tokens and signing keys. What they permit
//! is decided in [`auth`](crate::auth).

mod change;
mod credentials;
mod edges;
mod error;
mod last_use;
mod maintenance;
mod reach;
mod revocations;
mod revoke;
mod tokens;

pub use change::{AccountAdmin, MembershipChange, UserChange, find_group, find_user};
pub use edges::{TOKEN_LIFETIME as EDGE_TOKEN_LIFETIME, device_of, has_edge_token, is_renewal_due};
pub use error::AccountError;
pub use maintenance::{ROOT_TOKEN, maintain};
pub use reach::widest_scopes;
pub use revoke::RevocationPlan;
pub use tokens::{CreatedToken, NewToken};
