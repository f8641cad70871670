//! The HTTP API of KVS: its JSON types and a client.
//!
//! [`types`] has the JSON body of every public route. Nodes serialise the same types. [`Client`] calls the routes, and its
//! errors say whether anything may have been written. Applications create it with [`Client::from_env`], and
//! [`Client::bind`] keeps their configuration current in a type of their own. [`FakeStore`] takes its place in unit tests.
//!
//! ```no_run
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! use kvs_client::{Client, Value};
//!
//! let client = Client::new("http://127.0.0.1:8080", None)?;
//! client.put("home/room/socks", Value::json(&["red", "blue"])?).await?;
//! let stored = client.get("home/room/socks").await?;
//! assert_eq!(stored.value.as_bytes(), br#"["red","blue"]"#);
//! # Ok(())
//! # }
//! ```

#![warn(missing_docs)]

#[cfg(feature = "cluster-file")]
pub mod cluster_file;
#[cfg(feature = "peer")]
pub mod peer;
pub mod transport;
pub mod types;

mod client;
mod document;
mod error;
mod private_file;
mod selection;
mod sse;
mod version_digest;

#[doc(hidden)]
pub use client::live::instance::Acceptance;
pub use client::{
    Client,
    changes::ChangesQuery,
    endpoint::{Endpoint, Endpoints, Readiness},
    follow::{Follow, FollowEvent},
    http_client,
    lists::{ChangesOptions, ListOptions, PageOptions, TreeOptions},
    live::{
        Live, LiveBuilder,
        bound::{BindBuilder, Bound},
        error::{BindError, InvalidConfig},
        fake::FakeStore,
        source::Source,
        subscriber::{Subscriber, SubscriberEvent},
    },
    node::AuditOptions,
    past::{RollbackOptions, RollbackTarget},
    retry::{ErrorClass, OUTCOME_UNKNOWN, UNAVAILABLE},
    settings::{Recipients, Secret, Setting, Settings, SettingsError, with_scheme},
    values::{Condition, Head, PutOptions, Raw},
    watch::{Watch, WatchEvent, WatchUpdate},
};
#[cfg(feature = "cluster-file")]
pub use cluster_file::ClusterFile;
pub use document::DecodeError;
#[doc(hidden)]
pub use document::forms::DocumentForms;
pub use error::ClientError;
pub use selection::Selection;
pub use types::*;
#[doc(hidden)]
pub use version_digest::VersionDigest;

/// The organization in the subject of the certificate authority that every store has for its clients.
pub const STORE_CA_ORGANIZATION: &str = "KVS store CA";
