//! Values that nodes, clients and the operator all handle. They are apart from the rules in `kvs-core`, which
//! re-exports them, so that a change of a rule builds only the node again.

pub mod acks;
pub mod causes;
pub mod clock;
pub mod flags;
pub mod id;
pub mod json;
pub mod key;
pub mod metadata;
pub mod name;
mod named;
pub mod network;
pub mod privacy;
pub mod release;
pub mod scope;
pub mod secret;
pub mod site;

pub use acks::RequiredAcks;
pub use clock::{HybridClock, Timestamp, UnixMillis};
pub use id::{GroupId, NodeId, TokenId, UserId, VersionId};
pub use key::{Key, KeyError, Kind, Prefix, RecordId};
pub use metadata::{Meta, Mode};
pub use privacy::{GroupTag, Privacy};
pub use scope::{Right, Scope, ScopeSet};
pub use site::SiteName;

// Makes Cargo build this crate again for another clone: see `.cargo/config.toml`.
const _: Option<&str> = option_env!("KVS_CLONE");
