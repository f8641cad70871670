//! What an edge sends to `POST /api/mirror`, and what the hub answers.
//!
//! The public routes for keys would not do: their lists silently leave out what a caller may not read, and their writes
//! apply default lifetimes. An edge can be older than its hub, so messages are JSON, and only gain optional fields. Most
//! fields are omitted while they have their default, since idle edges may pay for each byte.

use bytes::Bytes;
use kvs_types::{NodeId, UnixMillis, UserId, release};
use serde::{Deserialize, Serialize};

use crate::delivery::{Announcement, Confirmation};
use crate::digest::{Digest, Fingerprints};
use crate::fleet::Route;
use crate::invitation::Grant;
use crate::is_default;
use crate::readers::Readers;
use crate::receipt::{Receipt, Ticket};
use crate::roll_call::Call;
use crate::status::{Direction, Event, MirroredPrefix};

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
    Report(Box<Report>),
    Changes(Follow),
    Compare {
        range: Range,
        digest: Digest,
    },
    Read(Vec<String>),
    /// Writes those that differ.
    Write(Push),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Response {
    Report(Box<Welcome>),
    Changes(Changes),
    Compare(Differences),
    /// The first of the keys, as many as fit, and at least one.
    Read(Vec<Entry>),
    Write(Vec<Outcome>),
    /// For a push with a ticket, of which the hub now has a receipt. No write of it is later than this timestamp.
    Received(Vec<Outcome>, UnixMillis),
    /// Nothing was written, because of the push's ticket.
    Outdated,
}

/// Asks for changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is a field of the message")]
pub struct Follow {
    pub prefixes: Vec<String>,
    /// Without it, the answer has only the cursor for later changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    pub wait: bool,
    /// [`Changes::is_cut_off`] of the last answer. The wait ends once that is no longer so.
    pub was_cut_off: bool,
    /// Whether the last answer had [`Changes::stale`]. The wait ends once the hub has no such prefix.
    #[serde(default, skip_serializing_if = "is_default")]
    pub was_stale: bool,
    /// [`Assignment::stamp`]. The wait ends once the hub has another.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stamp: Option<u32>,
    /// Whether the edge needs a whole answer. The wait ends with one, even if it is empty.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_holding: bool,
    /// [`Announcement::stamp`]. The wait ends once a whole answer has another.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub told: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub confirmation: Option<Confirmation>,
    /// Asks whether the node has the writes of the whole hub up to this timestamp.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub awaited: Option<UnixMillis>,
    /// The roll calls that the edge has received lately, so that it gets each once.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub calls: Vec<Call>,
}

/// It is sent as a list of entries. The first one carries the ticket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<TicketedEntry>", into = "Vec<TicketedEntry>")]
pub struct Push {
    pub entries: Vec<Entry>,
    pub ticket: Option<Ticket>,
}

#[derive(Serialize, Deserialize)]
struct TicketedEntry {
    #[serde(flatten)]
    entry: Entry,
    #[serde(skip_serializing_if = "Option::is_none")]
    ticket: Option<Ticket>,
}

/// The body of `POST /api/mirror/login`, which needs no token.
#[derive(Clone, Serialize, Deserialize)]
#[expect(missing_debug_implementations, reason = "it has secrets")]
pub struct Login {
    pub name: String,
    /// Without it, the hub only checks that a device of this name could enrol.
    pub secret: Option<String>,
    pub enrolment: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[expect(missing_debug_implementations, reason = "it has a token")]
pub struct LoggedIn {
    pub token: Option<String>,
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
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    pub events: Vec<Event>,
    /// Whether the pulled prefixes follow the hub despite the error.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_current: bool,
    /// Whether the edge lists pulled values that the hub has lost as conflicts.
    #[serde(default, skip_serializing_if = "is_default")]
    pub has_lost_values: bool,
    /// The hash of the secret in an enrolment file from which the device cannot remove it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kept_file: Option<String>,
    /// The seconds for which the hub itself has had [stale](Changes::stale) prefixes.
    #[serde(default, skip_serializing_if = "is_default")]
    pub stale_for: u64,
    /// `None` from release 0.2, whose reports a hub may have stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub known: Option<Known>,
    /// [`Welcome::received`] for its previous report, unless a request has failed since. A later one is of a clone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<UnixMillis>,
    /// Only after a change, or if the hub lacks it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub profile: Option<Profile>,
}

/// What an edge has, so that neither side repeats it: the stamps of its assignment and its profile, and the number of its
/// last receipt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Known(pub u32, pub u32, pub u64);

/// The part of a report that rarely changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Profile {
    pub version: Option<String>,
    /// The prefixes that the edge has taken over.
    pub grant: Grant,
    /// Those of them that have an error, or no first copy.
    pub paused: Vec<String>,
    /// The addresses in use.
    pub hub: Vec<String>,
    /// The revision of the invitation or route that these come from.
    pub revision: u64,
    /// The hash of the secret with which the edge logs in.
    pub secret: Option<String>,
    /// Always true. Without it, a hub of release 0.5 reports that the edge cannot confirm deployments.
    #[serde(default, skip_serializing_if = "is_default")]
    pub confirms: bool,
    /// While the edge cannot catch up, the pulled prefixes that have not been current since its start. Its disk may be a
    /// snapshot from before its confirmations.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unverified: Vec<String>,
}

/// What the hub wants of an edge.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assignment {
    /// Changes with the prefixes, the route and the groups of the edge.
    pub stamp: u32,
    /// Changes with its groups, which hide and reveal keys, and with the release of the hub.
    pub visibility: u32,
    pub grant: Grant,
    /// The pushed prefixes in which the hub has keys.
    pub filled: Vec<String>,
    /// With the revision of its last change.
    pub route: Option<(Route, u64)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is a field of the message")]
pub struct Welcome {
    pub contact: Contact,
    pub time: UnixMillis,
    /// The bytes of the largest value that can be pushed.
    pub max_value: usize,
    /// The hub was restored from a backup since the last contact.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_restored: bool,
    /// The machine of the last report, if that came from another store.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replaces: Option<String>,
    /// Whether another store has joined under this name since the edge did.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_replaced: bool,
    /// A new token, if the present one is due.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    /// The timestamp of the last report that the hub has saved. A hub without it is too old for this edge.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub received: Option<UnixMillis>,
    /// The same before this report, if that came from the same store.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub previous: Option<UnixMillis>,
    /// Unless it is [`Known`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub assignment: Option<Assignment>,
    /// Unless it is [`Known`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub receipt: Option<Receipt>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub lacks_profile: bool,
    /// Whether the hub has a deployment for the edge, and no [`Confirmation`] of it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub lacks_confirmation: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is a field of the message")]
pub struct Changes {
    pub cursor: String,
    /// Whether there may be more already.
    #[serde(default, skip_serializing_if = "is_default")]
    pub more: bool,
    /// Whether this node of the hub reaches no other, and may lack their changes.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_cut_off: bool,
    /// The pulled prefixes in which this node may lack the changes of so many seconds: it is cut off, or an edge itself.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stale: Vec<(String, u64)>,
    /// Whether the hub has another assignment, which the next report gets.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_reassigned: bool,
    /// Whether the node may lack writes from before [`Follow::awaited`].
    #[serde(default, skip_serializing_if = "is_default")]
    pub lacks_awaited: bool,
    /// Changed keys that the edge pulls.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub entries: Vec<Entry>,
    /// Changed keys that it pushes, which mostly are the echo of its own writes, each with its hash if it has a value.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub echoes: Vec<(String, Option<u64>)>,
    /// Prefixes in which metadata or an owner has changed, which may hide or reveal keys.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub metadata: Vec<String>,
    /// Changes with the readers of the pulled prefixes themselves, which metadata above them can decide. The wait then ends.
    #[serde(default, skip_serializing_if = "is_default")]
    pub privacy: u32,
    /// Prefixes that the edge may not follow, each with the reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refused: Vec<(String, String)>,
    /// `None` if a wait ends with nothing for an edge that holds nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub settlement: Option<Settlement>,
    /// Only in a whole answer, and unless the edge was [told](Follow::told) the same.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub announcement: Option<Announcement>,
    /// New roll calls. Only a whole answer has them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub calls: Vec<Call>,
}

/// Whether the values that an edge has received up to an answer can be half of an atomic batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Settlement {
    /// They are those of one snapshot, which has all of each batch that they have a part of.
    Whole,
    /// More changes follow at once.
    Behind,
    /// They are all that this node has, but a repair may still be bringing the rest.
    Unproven,
}

/// A part of a prefix, in the order of the store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Range {
    pub prefix: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last: Option<String>,
    /// Tells which store has the originals. Without it, only values are compared, and not their readers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub direction: Option<Direction>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Differences {
    /// The buckets of the digest that differ.
    pub buckets: Vec<usize>,
    /// What the hub has in them.
    pub found: Fingerprints,
}

/// A key as one store has it now.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub key: String,
    /// `None` if it has no value.
    pub content: Option<Content>,
    /// When it was last written or deleted. `None` if the store knows nothing of it.
    pub written: Option<UnixMillis>,
    /// Whether another user has written this pushed key at the hub, while the edge did not own it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_foreign: bool,
    /// Whether the hub would hide a value of this key. Without it, a key of which nothing is known may also be purged.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_hidden: bool,
    /// Whether the version of this pulled key comes from a backup of the hub.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_restored: bool,
    /// Of an original, those that it passes on. Of a copy, those that it was copied with. `None` if they are not known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub readers: Option<Readers>,
    /// The name of the group of these readers, for messages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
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
    /// It was not written, since its ticket [guards](Ticket::guards) the value of the hub.
    Guarded,
}

impl Report {
    /// Whether the report shows that a hub must refuse its edge. A report without a profile shows that only for release 0.2.
    pub fn is_too_old(&self) -> bool {
        let version = self.profile.as_ref().and_then(|profile| profile.version.as_deref());
        self.known.is_none() || version.is_some_and(release::is_too_old)
    }
}

impl From<Vec<TicketedEntry>> for Push {
    fn from(mut sent: Vec<TicketedEntry>) -> Self {
        let ticket = sent.first_mut().and_then(|first| first.ticket.take());
        Self { entries: sent.into_iter().map(|sent| sent.entry).collect(), ticket }
    }
}

impl From<Push> for Vec<TicketedEntry> {
    fn from(Push { entries, mut ticket }: Push) -> Self {
        entries.into_iter().map(|entry| TicketedEntry { entry, ticket: ticket.take() }).collect()
    }
}

impl Changes {
    pub fn is_empty(&self) -> bool {
        let Self { entries, echoes, metadata, refused, calls, .. } = self;
        entries.len() + echoes.len() + metadata.len() + refused.len() + calls.len() == 0
            && !self.is_reassigned
            && self.announcement.is_none()
    }
}

impl Range {
    pub fn whole(prefix: &str) -> Self {
        Self { prefix: prefix.to_owned(), after: None, last: None, direction: None }
    }

    /// A whole prefix, with the readers of its keys.
    pub fn of(mirrored: &MirroredPrefix) -> Self {
        Self { direction: Some(mirrored.direction), ..Self::whole(&mirrored.prefix) }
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
