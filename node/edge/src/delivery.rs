//! How a hub learns which deployments its edges have stored.
//!
//! A whole answer names the current deployments of the pulled prefixes if the edge was told others. The edge confirms them
//! once it has written that answer. While nothing changes, its requests carry only the stamp of that list.

mod confirmed;

use kvs_types::UnixMillis;
use serde::{Deserialize, Serialize};

pub use self::confirmed::{Confirmed, EdgeTag};

/// The current deployment of a prefix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deployed {
    pub prefix: String,
    pub id: String,
}

/// The deployments whose changes an edge has received up to an answer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Announcement {
    /// `None` if there are no deployments.
    pub stamp: Option<u32>,
    pub deployments: Vec<Deployed>,
}

/// The deployments that an edge has stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Confirmation {
    /// That of its reports.
    pub machine: String,
    /// [`Contact::joined`](crate::message::Contact::joined), so that no store confirms for the one that has replaced it.
    pub joined: UnixMillis,
    pub deployments: Vec<Deployed>,
}

impl Announcement {
    pub fn new(deployments: Vec<Deployed>) -> Self {
        let stamp = (!deployments.is_empty()).then(|| crate::stamp(&deployments));
        Self { stamp, deployments }
    }
}
