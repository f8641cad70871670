//! What the mirror needs from the node that runs it.

use std::collections::BTreeSet;
use std::time::Duration;

use kvs_types::{NodeId, Timestamp, UnixMillis, VersionId};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::assignment::Grants;
use super::history::{Journal, Journals, Pushes, Takeover};
use super::notice::Notice;
use super::prefixes::FormerPrefix;
use super::pulls::Pulls;
use crate::digest::Fingerprints;
use crate::message::{Contact, Entry, Profile, Range, Report, Request, Response};
use crate::receipt::Run;
use crate::status::EdgeStatus;

/// The edge's store, its connection to the hub, and its clocks.
#[expect(
    async_fn_in_trait,
    reason = "only the node's host has to be `Send`, not the simulated one"
)]
pub trait Host {
    fn node(&self) -> NodeId;

    fn run(&self) -> Run;

    /// The saved journals of the edge's nodes, as far as they have arrived here.
    fn journals(&self) -> Journals;

    fn now(&self) -> UnixMillis;

    /// What a write at the edge would be dated now. After a wrong clock, that is not the time.
    fn timestamp(&self) -> UnixMillis {
        self.now()
    }

    /// Returns a time that is after all writes so far and not after any later one, even if the clock is set back.
    async fn separate(&mut self) -> Result<UnixMillis, Fault>;

    fn uptime(&self) -> Duration;

    /// A random time between half of `longest` and all of it, so that edges do not act in step.
    fn jitter(&mut self, longest: Duration) -> Duration;

    /// Sends a request with the session, so that no node of the hub answers with something older than another did.
    async fn call(&mut self, request: Request) -> Result<Response, Fault>;

    /// As [`Self::call`], but returns `None` after `patience`, or once the edge's store has changed since
    /// [`Self::changes`]. The next call can continue the same request, unless values of the hub were read in between.
    async fn poll(
        &mut self,
        request: Request,
        patience: Duration,
    ) -> Result<Option<Response>, Fault>;

    /// The changes at the edge in the mirrored prefixes, except this node's own copies in pulled ones. Without `after`,
    /// only the cursor for later changes.
    async fn changes(&mut self, state: &State, after: Option<&str>) -> Result<LocalChanges, Fault>;

    /// Whether a key of a prefix was written or deleted after a time.
    async fn has_changed(&mut self, prefix: &str, after: Timestamp) -> Result<bool, Fault>;

    /// Up to [`ScanLimit::EDGE`](crate::digest::ScanLimit::EDGE).
    async fn scan(&mut self, range: &Range) -> Result<Fingerprints, Fault>;

    /// The first of these keys, as many as fit into one request, and at least one.
    async fn read(&mut self, keys: &[String]) -> Result<Vec<Local>, Fault>;

    /// Saves the state with the session and this node's journal, and then writes the copies that differ. What a pulled
    /// entry replaces is listed as a conflict if [`State::may_give_up_for`] says so.
    async fn write(&mut self, state: &State, copies: Vec<Incoming>) -> Result<(), Fault>;

    /// Saves the state and writes the pulled entries that differ, all in one commit or not at all.
    async fn write_atomic(&mut self, state: &State, pulled: Vec<Entry>) -> Result<(), Fault>;

    /// Notes that a pushed key is about to get other readers at the hub.
    fn note_new_readers(&mut self, pushed: &Entry);

    /// What the copies since the last call have caused, and what the clients need now.
    fn take_notices(&mut self) -> BTreeSet<Notice>;

    /// Whether the disk has room for new values now.
    fn has_room(&self) -> bool {
        true
    }

    /// Whether a lack of room explains the last refusal.
    fn is_full(&self) -> bool {
        false
    }

    /// Whether this node has the writes of all nodes of the edge.
    fn is_in_sync(&self) -> bool;

    /// Whether an edge of this edge pushes keys of a prefix.
    fn has_pusher(&self, prefix: &str) -> bool;

    /// A report with the store, the machine and the pending writes.
    async fn report(&mut self, state: &State) -> Result<Report, Fault>;

    /// A profile without the prefixes.
    fn profile(&self) -> Profile;

    /// Why the edge does not use the route that the hub has assigned.
    fn route_problem(&self) -> Option<String>;

    /// A problem of the edge's own clients. It is an error at the hub, where somebody is watching, but none of the mirror.
    fn client_problem(&self) -> Option<String>;
}

/// What the nodes of an edge share about their mirror. It has no cursors: a mirror that starts compares, which costs
/// little, and is right whatever happened to either store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is a field of the stored record")]
pub struct State {
    /// Its `pending_writes` counts only the refused keys. Its prefixes are those in force, and then the narrower
    /// ones that they have not replaced yet, the wider ones first.
    pub status: EdgeStatus,
    pub contact: Option<Contact>,
    /// Later writes count as pending.
    pub pushed_up_to: Timestamp,
    /// The hub has the deletes of all nodes up to here. The edge's purge stays `tombstone_retention` behind this.
    pub confirmed_up_to: Timestamp,
    /// The hub has the writes of all nodes up to here, and has refused none. It says nothing of prefixes that began later.
    #[serde(default)]
    pub delivered_up_to: Timestamp,
    #[serde(default)]
    pub(super) grants: Grants,
    #[serde(default)]
    pub(super) pushes: Pushes,
    #[serde(default)]
    pub(super) pulls: Pulls,
    #[serde(default)]
    pub(super) takeover: Takeover,
    /// Pushed prefixes that wider ones have replaced, each with the time since which its deletes are pushed.
    #[serde(default)]
    pub(super) widened: Vec<(String, u64)>,
    /// That of this node. It is saved apart, so that no other node's state replaces it.
    #[serde(skip)]
    pub journal: Journal,
    /// Whether pulled changes were written since the last whole answer, so that the store may have half of a deployment.
    #[serde(default)]
    pub is_partial: bool,
    /// Whether the error of the status only says that the mirror has yet to make its first attempt.
    #[serde(default)]
    pub is_starting: bool,
    /// Whether the last invitation is shared.
    #[serde(default)]
    pub is_shared: bool,
    /// Whether all prefixes of an earlier invitation were copied.
    #[serde(default)]
    pub(super) had_copy: bool,
    /// The oldest first.
    #[serde(default)]
    pub(super) former: Vec<FormerPrefix>,
    /// False in the state of an earlier release, until [`Self::recover`].
    #[serde(default)]
    pub knows_former: bool,
    /// The prefixes that the earlier release served although it had stopped pulling them.
    #[serde(skip)]
    pub(super) recovered: Vec<String>,
}

impl State {
    /// The hub may lack old writes too. All keys of the pushed prefixes count as pending until those are compared.
    pub(super) const fn mark_all_pending(&mut self) {
        self.pushed_up_to = Timestamp::MIN;
    }

    /// A key that the hub lacks now proves no delete.
    pub(super) fn note_loss_at_hub(&mut self) {
        self.mark_all_pending();
        self.delivered_up_to = Timestamp::MIN;
        self.pushes.note_loss_at_hub();
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Fault {
    /// Nothing can be mirrored now. The request may still be executed, at any time.
    #[error("{0}")]
    Unavailable(String),
    #[error("{0}")]
    TokenRefused(String),
    /// This request is refused, and others may work.
    #[error("{0}")]
    Refused(String),
    #[error("a proxy before the hub refuses the request as too large (413)")]
    TooLarge,
    #[error("the hub is busy with other edges")]
    Busy,
    #[error(
        "the hub has a later report or push under this name, so the edge checks what has changed"
    )]
    Outdated,
    #[error(
        "the hub has given up a node with writes that this edge had seen, so pulled keys may go back"
    )]
    WritesLost,
    /// A cursor is no longer valid.
    #[error("changes were missed, so all prefixes are compared")]
    Reset,
    #[error(
        "the hub has another store than the one that this edge mirrors, or a backup from before its \
         first invitation, so nothing is copied; to mirror it, run `kvs edge leave`, empty the pulled \
         prefixes, and join again"
    )]
    OtherStore,
    #[error(
        "the hub runs a release that is too old for this edge; upgrade the hub to {oldest} or later, and \
         the edge continues with its keys and pending writes",
        oldest = kvs_types::release::OLDEST
    )]
    HubTooOld,
}

#[derive(Clone, Debug, Default)]
pub struct LocalChanges {
    pub keys: Vec<String>,
    /// The pushed prefixes in which the readers of keys may have changed.
    pub metadata: Vec<String>,
    pub cursor: String,
    pub more: bool,
    /// The latest timestamp on this node before the changes were read.
    pub latest: Timestamp,
    /// Up to here, this node had the writes of all nodes by then.
    pub complete_up_to: Timestamp,
}

/// A key at the edge.
#[derive(Clone, Debug)]
pub struct Local {
    pub entry: Entry,
    /// Its newest version, which may be a tombstone.
    pub version: Option<VersionId>,
    /// That of the version, or the least one.
    pub timestamp: Timestamp,
    /// True for [`Incoming::Returned`], and for versions from before the store could be an edge.
    pub lacks_lineage: bool,
    /// Whether the version comes from a backup.
    pub is_restored: bool,
}

/// A write of the mirror at the edge.
#[derive(Clone, Debug)]
pub enum Incoming {
    Pulled(Entry),
    /// A key of a pushed prefix. It is written unless the key has another version than this by then.
    Returned(Entry, Option<VersionId>),
    /// The same, and the edge's version is listed as the loser of a conflict.
    Winning(Entry, Option<VersionId>),
    /// The hub's version of a key that is about to be pushed. It is listed as the loser, unless a write after this
    /// timestamp has replaced the same content at the edge.
    Losing(Entry, Timestamp),
    /// A copy that is no longer pulled. It is deleted under the same condition.
    Evicted(String, Option<VersionId>),
}
