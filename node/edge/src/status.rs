//! What an edge and its hub show of a mirror. Times are in Unix milliseconds.

use std::collections::BTreeMap;
use std::time::Duration;

use kvs_types::UnixMillis;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::invitation::Grant;
use crate::is_within;

pub const REPORT_INTERVAL: Duration = Duration::from_mins(5);
/// An edge is silent once it has missed two reports.
pub const SILENT_AFTER: Duration = Duration::from_mins(11);
pub const MAX_EVENTS: usize = 5;

/// The state of an edge, as the edge knows it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct EdgeStatus {
    /// The name of the edge at its hub.
    pub name: String,
    /// Identifies the invitation that it uses.
    #[serde(default)]
    pub invitation: u32,
    /// The addresses of the hub.
    pub hub: Vec<String>,
    /// The time of the hub's last answer.
    pub last_contact: Option<u64>,
    /// The number of keys whose last change has not reached the hub.
    pub pending_writes: u64,
    /// The most important problem, if there is one.
    pub error: Option<String>,
    /// Whether a change of its prefixes waits for a person, as the error explains.
    #[serde(default)]
    pub is_change_held: bool,
    /// The mirrored prefixes.
    pub prefixes: Vec<MirroredPrefix>,
    /// The pulled prefixes that may lack changes of their owner, each with the time at which it was last current. If the
    /// cause is at an edge above this one, there is no error.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub stale: BTreeMap<String, u64>,
    /// The first of the keys that cannot be copied. They are tried again.
    pub refused: Vec<RefusedKey>,
    /// The last restores, replacements and similar events, the oldest first.
    pub events: Vec<Event>,
}

/// A prefix that an edge pulls or pushes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MirroredPrefix {
    /// A key, with all keys below it.
    pub prefix: String,
    /// Which way its values go.
    pub direction: Direction,
    /// How far its first copy is.
    pub state: CopyState,
    /// Since when it is mirrored. Earlier deletes at the edge are not pushed.
    pub since: u64,
    /// When the last comparison with the hub ended.
    pub last_compared: Option<u64>,
    /// Why it is not mirrored now.
    pub error: Option<String>,
}

/// `pull` from the hub, or `push` to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Direction {
    Pull,
    Push,
}

/// A prefix is `occupied` if it is to be pulled, but has keys of the edge's own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum CopyState {
    Occupied,
    Copying,
    Copied,
}

/// A key that cannot be copied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RefusedKey {
    /// The key.
    pub key: String,
    /// Why it is refused.
    pub reason: String,
}

/// Something that happened to an edge or its hub.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = EdgeEvent)]
pub struct Event {
    /// When the edge noticed it.
    pub time: u64,
    /// What happened, and what follows from it.
    pub text: String,
}

/// An edge as its hub knows it, by its last report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Edge {
    /// The name of its user.
    pub name: String,
    /// One of the machines that share an invitation.
    pub machine: Option<String>,
    /// `invited` until its first report, then `ok`, `updating`, `failing`, `silent`, `disabled` or `revoked`.
    pub state: String,
    /// Prefixes that the hub owns.
    pub pull: Vec<String>,
    /// Prefixes that the edge owns.
    pub push: Vec<String>,
    /// The time of its last report.
    pub last_contact: Option<u64>,
    /// The number of keys whose last change had not reached the hub.
    pub pending_writes: u64,
    /// Its most important problem.
    pub error: Option<String>,
    /// Its last events, the oldest first.
    pub events: Vec<Event>,
    /// The version of its program, once it has reported.
    pub version: Option<String>,
    /// The prefixes that it has copied and follows, if that is known.
    pub mirrored: Option<Grant>,
    /// The time of its last report at which all pulled prefixes were up to date.
    pub current_at: Option<u64>,
    /// The addresses of the hub that it uses, if they are known.
    #[serde(default)]
    pub hub: Vec<String>,
    /// Whether it has yet to confirm its prefixes, or the last change of the hub's addresses or authorities.
    #[serde(default)]
    pub is_outdated: bool,
}

impl Edge {
    pub const STATES: [&str; 7] =
        ["invited", "ok", "updating", "failing", "silent", "disabled", "revoked"];
}

impl EdgeStatus {
    /// Takes over the prefixes of a grant. A pulled one counts as occupied until it is found to have no keys of
    /// the edge's own, unless it was pulled before.
    pub(crate) fn follow(&mut self, grant: &Grant, now: UnixMillis) {
        let mirrored = |prefix: &String, direction, state| {
            let earlier = self.prefixes.iter().filter(|old| old.direction == direction);
            let earlier = earlier.filter(|old| is_within(prefix, &old.prefix));
            let earlier = earlier.max_by_key(|old| old.state);
            let (state, since, last_compared) = earlier.map_or((state, now.0, None), |old| {
                (old.state, old.since.min(now.0), old.last_compared)
            });
            MirroredPrefix {
                prefix: prefix.clone(),
                direction,
                state,
                since,
                last_compared,
                error: None,
            }
        };
        let pulled = grant.pull.iter().map(|at| mirrored(at, Direction::Pull, CopyState::Occupied));
        let pushed = grant.push.iter().map(|at| mirrored(at, Direction::Push, CopyState::Copying));
        self.prefixes = pulled.chain(pushed).collect();
    }

    pub fn in_direction(&self, direction: Direction) -> impl Iterator<Item = &MirroredPrefix> {
        self.prefixes.iter().filter(move |mirrored| mirrored.direction == direction)
    }

    /// Adds an event, in place of an earlier one with the same text.
    pub fn note(&mut self, time: UnixMillis, text: impl Into<String>) {
        let text = text.into();
        self.events.retain(|event| event.text != text);
        self.events.push(Event { time: time.0, text });
        self.events.drain(..self.events.len().saturating_sub(MAX_EVENTS));
    }

    /// The most important problem of a prefix or a key.
    pub(crate) fn problem(&self) -> Option<String> {
        let prefixes = || self.prefixes.iter();
        let failed =
            prefixes().find_map(|at| Some(format!("{}: {}", at.prefix, at.error.as_ref()?)));
        let refused =
            self.refused.first().map(|at| format!("{} is not copied: {}", at.key, at.reason));
        let copying = prefixes().find(|at| at.state != CopyState::Copied);
        let copying = copying.map(|at| format!("the first copy of {} is not complete", at.prefix));
        failed.or(refused).or(copying)
    }
}
