//! What an edge sends to `POST /api/mirror`, and what the hub answers.
//!
//! The public routes for keys would not do: their lists silently leave out what a caller may not read, and their writes
//! apply default lifetimes. An edge can be years older than its hub, so messages are JSON, and only gain optional fields.

use bytes::Bytes;
use kvs_types::{NodeId, UnixMillis, UserId};
use serde::{Deserialize, Serialize};

use crate::digest::{Digest, Fingerprints};
use crate::status::Event;

/// The most keys that one request reads or writes.
pub const MAX_KEYS: usize = 1_000;
/// The longest wait for changes. Many proxies close a connection after a minute of silence.
pub const WAIT_SECONDS: u64 = 55;

/// The additional time that both sides allow for a request of this size: a link may carry only 16 kbit/s.
pub const fn transfer_time(bytes: u64) -> std::time::Duration {
    std::time::Duration::from_millis(bytes / 2)
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    /// The first request after each interruption, and every few minutes.
    Report(Report),
    /// Without `after`, only the cursor for later changes.
    Changes {
        prefixes: Vec<String>,
        after: Option<String>,
        wait: bool,
        /// [`Changes::is_cut_off`] of the last answer. The wait ends once that is no longer so.
        was_cut_off: bool,
    },
    Compare {
        range: Range,
        digest: Digest,
    },
    Read(Vec<String>),
    /// Writes those that differ.
    Write(Vec<Entry>),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Response {
    Report(Welcome),
    Changes(Changes),
    Compare(Differences),
    /// The first of the keys, as many as fit, and at least one.
    Read(Vec<Entry>),
    Write(Vec<Outcome>),
}

/// What an edge keeps for its hub, which tells by it what has happened to either store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contact {
    /// A store without a grant for this user is another one, even if it has the same cluster file.
    pub user: UserId,
    /// The node that answered. A restored store has no record of it.
    pub node: NodeId,
    /// The time of the first contact.
    pub joined: UnixMillis,
}

/// What an edge says about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// Identifies the edge's store.
    pub store: String,
    pub machine: String,
    /// From the last [`Welcome`].
    pub contact: Option<Contact>,
    pub pending_writes: u64,
    pub error: Option<String>,
    pub events: Vec<Event>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Welcome {
    pub contact: Contact,
    pub time: UnixMillis,
    /// The bytes of the largest value that can be pushed.
    pub max_value: usize,
    /// The hub was restored from a backup since the last contact.
    pub is_restored: bool,
    /// The machine of the last report, if that came from another store.
    pub replaces: Option<String>,
    /// Whether another store has joined under this name since the edge did.
    pub is_replaced: bool,
    /// A new token, if the present one is due.
    pub token: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Changes {
    pub cursor: String,
    /// Whether there may be more already.
    pub more: bool,
    /// Whether this node of the hub reaches no other, and may lack their changes.
    pub is_cut_off: bool,
    /// Changed keys that the edge pulls.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub entries: Vec<Entry>,
    /// Changed keys that it pushes, which mostly are the echo of its own writes, each with its hash if it has a value.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub echoes: Vec<(String, Option<u64>)>,
    /// Changed keys that did not fit.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keys: Vec<String>,
    /// Prefixes in which metadata has changed, which may hide or reveal keys.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub metadata: Vec<String>,
    /// Prefixes that the edge may not follow, each with the reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refused: Vec<(String, String)>,
}

/// A part of a prefix, in the order of the store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Range {
    pub prefix: String,
    pub after: Option<String>,
    pub last: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Differences {
    /// The buckets of the digest that differ.
    pub buckets: Vec<usize>,
    /// What the hub has in them.
    pub found: Fingerprints,
}

/// A key as one store has it now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub key: String,
    /// `None` if it has no value.
    pub content: Option<Content>,
    /// When it was last written or deleted. `None` if the store knows nothing of it.
    pub written: Option<UnixMillis>,
}

/// Everything that is copied of a value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Content {
    #[serde(with = "as_base64")]
    pub data: Bytes,
    /// `None` for JSON.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content_type: Option<String>,
    /// A time and not a lifetime, which each repeated copy would extend.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires: Option<UnixMillis>,
    /// What a client of Consul has set: the flags, and whether its path had a double slash.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consul: Option<(u64, bool)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    Written,
    Unchanged,
    Refused(String),
}

impl Changes {
    pub fn is_empty(&self) -> bool {
        let Self { entries, echoes, keys, metadata, refused, .. } = self;
        entries.len() + echoes.len() + keys.len() + metadata.len() + refused.len() == 0
    }
}

impl Range {
    pub fn whole(prefix: &str) -> Self {
        Self { prefix: prefix.to_owned(), after: None, last: None }
    }
}

impl Entry {
    /// The bytes of the value.
    pub fn size(&self) -> usize {
        self.content.as_ref().map_or(0, |content| content.data.len())
    }
}

pub(crate) mod as_base64 {
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;
    use bytes::Bytes;
    use serde::de::Error as _;
    use serde::{Deserialize as _, Deserializer, Serializer};

    pub(crate) fn serialize<S: Serializer>(bytes: &Bytes, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&STANDARD.encode(bytes))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Bytes, D::Error> {
        STANDARD.decode(String::deserialize(from)?).map(Bytes::from).map_err(D::Error::custom)
    }
}
