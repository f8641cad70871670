//! What the stream of a live copy has beyond a plain watch. All of it is requested with the header `Prefer` (RFC 7240).

use reqwest::header::HeaderMap;
use serde::Deserialize;

use crate::sse::Event;

/// The seconds for which a copy waits for the proof that it has whole batches.
pub(in crate::client) const SETTLE: u32 = 10;
/// Without the node's proof, a copy could show half of a batch.
pub(in crate::client) const NO_SETTLING: &str = "the response does not confirm the preference settle, so the node is too old or a \
    proxy removes headers; upgrade the nodes to 0.5 or later, or let the proxy pass the headers Prefer and Preference-Applied";

/// The first and the last time of some writes, in Unix milliseconds.
pub(in crate::client) type Span = [u64; 2];
/// For a node that is behind, and does not tell which writes it lacks.
pub(in crate::client) const ANY_TIME: Span = [0, u64::MAX];

#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent preferences")]
pub(in crate::client) struct Preferences {
    /// Fewer seconds than [`SETTLE`].
    pub(in crate::client) settle: Option<u32>,
    /// Whether a prefix that the caller's scopes do not reach is an error.
    pub(in crate::client) is_strict: bool,
    /// Whether a node refuses a cursor of another store.
    pub(in crate::client) keeps_store: bool,
    /// Whether the reader answers roll calls.
    pub(in crate::client) is_instance: bool,
    /// Whether the reload is for content from a cache file.
    pub(in crate::client) is_saved: bool,
    /// The cursor before a reload, until the node has sent a new one.
    pub(in crate::client) reload: Option<String>,
    /// The digest of the content before a reload, with which the node can skip the listing.
    pub(in crate::client) digest: Option<String>,
}

/// How a connection has begun.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::client) enum Start {
    /// The changes after the cursor follow.
    #[default]
    Resumed,
    /// All keys follow, of the same history as the earlier events.
    Reload,
    /// All keys follow, of the same history as a cache file.
    Saved,
    /// All keys follow, and earlier events may be of another history.
    Fresh,
}

/// A point of the stream at which a copy may publish its changes, or has to reload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::client) enum Mark {
    /// The node has proven that the stream has sent whole batches, or else has not for some time.
    Settled { is_whole: bool },
    /// All keys have been sent. A node that is behind lacks writes from before the reload.
    CaughtUp { lacks: Option<Span>, is_whole: bool },
    /// The node would list exactly the versions of the reader's digest, and sends none of them.
    Unchanged,
    /// All complete events of one read from the network have been returned. A heartbeat is such a read too.
    EndOfRead { is_within_event: bool },
    /// The caller's scopes or groups have changed.
    NewRights,
}

/// What the node of a connection has reported beside changes and marks.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::client) struct Standing {
    /// Whether it lacked writes of the reader at the last event `settled`.
    pub(in crate::client) is_behind: bool,
    /// Whether the only cause of the last reset was that deletes were purged.
    pub(in crate::client) has_only_purged: bool,
}

/// The data of the events that are no changes.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Data {
    whole: Option<bool>,
    behind: bool,
    lacks: Option<Span>,
    now: Option<u64>,
    cause: Option<String>,
    calls: Vec<String>,
}

impl Standing {
    pub(super) fn note(&mut self, event: &Event) -> Result<(), serde_json::Error> {
        let data = || serde_json::from_str::<Data>(&event.data);
        match event.name.as_str() {
            "settled" => self.is_behind = data()?.behind,
            "reset" => self.has_only_purged = data()?.cause.as_deref() == Some("purged"),
            _ => {}
        }
        Ok(())
    }
}

impl Preferences {
    pub(in crate::client) fn header(&self, session_wait: Option<u32>) -> String {
        let mut all = vec![format!("settle={}", self.settle.unwrap_or(SETTLE))];
        all.extend(self.reload.as_ref().map(|cursor| format!("reload={cursor}")));
        all.extend(self.digest.as_ref().map(|digest| format!("digest={digest}")));
        all.extend(self.is_strict.then(|| "handling=strict".to_owned()));
        all.extend(self.keeps_store.then(|| "store=same".to_owned()));
        all.extend(self.is_instance.then(|| "instance".to_owned()));
        all.extend(session_wait.map(|seconds| format!("wait={seconds}")));
        all.join(", ")
    }

    pub(super) fn open(&mut self, headers: &HeaderMap, lists_all: bool) -> Start {
        // This connection may begin to replace the content, and the next one must then list all keys.
        self.digest = None;
        match (lists_all, is_applied(headers, "reload")) {
            (false, _) => Start::Resumed,
            (true, false) => Start::Fresh,
            (true, true) if self.is_saved => Start::Saved,
            (true, true) => Start::Reload,
        }
    }
}

impl Mark {
    /// Also returns the node's time in Unix milliseconds, if the event has it. Adds the ids of its roll calls to `calls`.
    pub(super) fn decode(
        event: &Event,
        calls: &mut Vec<String>,
    ) -> Result<Option<(Self, Option<u64>)>, serde_json::Error> {
        let mark: fn(&Data) -> Self = match event.name.as_str() {
            "settled" => |data| Self::Settled { is_whole: data.whole == Some(true) },
            "caught-up" => |data| Self::CaughtUp {
                lacks: data.lacks.or(data.behind.then_some(ANY_TIME)),
                is_whole: data.whole != Some(false),
            },
            "unchanged" => |_| Self::Unchanged,
            "rights" => |_| Self::NewRights,
            _ => return Ok(None),
        };
        let mut data: Data = serde_json::from_str(&event.data)?;
        calls.append(&mut data.calls);
        Ok(Some((mark(&data), data.now)))
    }
}

pub(super) fn is_applied(headers: &HeaderMap, name: &str) -> bool {
    let lists = headers.get_all("preference-applied").iter().filter_map(|list| list.to_str().ok());
    let mut names = lists.flat_map(|list| list.split(',')).filter_map(|one| one.split('=').next());
    names.any(|applied| applied.trim().eq_ignore_ascii_case(name))
}
