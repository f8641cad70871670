//! Feeds a replica with a stream, and decides when and how to load all keys.

use std::collections::HashMap;
use std::time::Duration;

use tokio::time::Instant;
use uuid::Uuid;

use super::instance::Respondent;
use super::replica::{Effects, Freshness, Input, Moment, RELOAD_INTERVAL, RELOAD_SOON, Replica};
use super::{millis, now};
use crate::client::follow::listing::{Listing, MAX_UNSELECTED};
use crate::client::follow::read::Read;
use crate::client::pace::paced;
use crate::client::retry;
use crate::client::servers::SECOND;
use crate::client::watch::Received;
use crate::client::watch::copying::{Mark, Preferences, SETTLE};
use crate::{
    Change, ChangeOp, ChangesQuery, ClientError, Follow, FollowEvent, Selection, TreeItem,
    VersionDigest, WatchUpdate,
};

/// Behind a load balancer, a read may get to a node that lacks a write which the stream has passed. So another one follows
/// after this time, which then doubles.
const FIRST_REREAD: Duration = Duration::from_secs(10);

/// The owner of a replica, which may share it with other tasks.
pub(super) trait Holder {
    fn apply(&mut self, input: Input, moment: Moment<'_>) -> Effects;

    fn inspect<T>(&self, read: impl FnOnce(&Replica) -> T) -> T;
}

#[derive(Debug)]
pub(super) struct Follower<H> {
    pub(super) holder: H,
    pub(super) loader: Loader,
    /// The longest wait for the proof that batches are whole.
    pub(super) proof_wait: Duration,
    /// `None` unless the owner answers roll calls.
    pub(super) respondent: Option<Respondent>,
    /// A load by requests waits for the next step, so that a step which is dropped loses nothing.
    is_read_due: bool,
    was_behind: bool,
    /// Whether the present connection has shown how its node relates to the cursor.
    knows_node: bool,
    /// How many keys the present load has listed in vain.
    unselected: usize,
    /// The id and the timestamp of the values that the stream has beside the selected ones. The node's digest has them too.
    extra_versions: HashMap<String, (Uuid, u64)>,
    /// The `extra_versions` from before the present load, which are restored if the node skips its listing.
    earlier_extra_versions: HashMap<String, (Uuid, u64)>,
    reread_pause: Duration,
    reload_at: Option<Instant>,
    ticked_at: Instant,
}

/// How a copy gets all of its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Loader {
    Stream,
    /// The stream has only the changes. Listing a few keys among many in it would be wasteful.
    Requests,
    /// There is no stream. Unlike that, requests pass a proxy that buffers, and extend the session.
    RequestsOnly,
}

/// What has happened in a step. The event is never a change.
#[derive(Default)]
pub(super) struct Step {
    pub(super) event: Option<FollowEvent>,
    pub(super) effects: Effects,
}

impl<H: Holder> Follower<H> {
    pub(super) fn new(holder: H, loader: Loader) -> Self {
        Self {
            holder,
            loader,
            proof_wait: SECOND * SETTLE,
            respondent: None,
            is_read_due: false,
            was_behind: false,
            knows_node: false,
            unselected: 0,
            extra_versions: HashMap::new(),
            earlier_extra_versions: HashMap::new(),
            reread_pause: FIRST_REREAD,
            reload_at: None,
            ticked_at: Instant::now(),
        }
    }

    /// Begins to load all keys, for the first time or again.
    pub(super) fn load(&mut self, stream: &mut Follow) {
        (self.reload_at, self.unselected) = (None, 0);
        if self.holder.inspect(|replica| *replica.selection() == Selection::default()) {
            return;
        }
        let position = self
            .holder
            .inspect(|replica| stream.position().or(replica.cursor()).map(str::to_owned));
        self.is_read_due = self.loader != Loader::Stream;
        match self.loader {
            Loader::Stream => {
                let digest = self.take_digest();
                self.open(stream, Some(ChangesQuery::START), position).digest = digest;
            }
            Loader::Requests => {
                self.open(stream, position.as_deref(), None);
            }
            Loader::RequestsOnly => {}
        }
    }

    /// Returns the digest of all values that the stream has sent, if the next listing can be skipped.
    fn take_digest(&mut self) -> Option<String> {
        let mut extra = std::mem::take(&mut self.extra_versions);
        let digest = self.holder.inspect(|replica| {
            extra.retain(|key, _| !replica.selection().has_key(key));
            let items = replica.items().values().map(|it| (it.key.as_str(), it.uuid, it.timestamp));
            let extra = extra.iter().map(|(key, (uuid, at))| (key.as_str(), *uuid, *at));
            replica.can_skip_listing().then(|| VersionDigest::of(items.chain(extra)))
        });
        self.earlier_extra_versions = extra;
        digest
    }

    /// Ends a load by the stream, and uses requests from now on.
    fn load_by_requests(&mut self, stream: &mut Follow) {
        (self.loader, self.is_read_due) = (Loader::Requests, true);
        self.extra_versions = HashMap::new();
        self.rewind(stream);
    }

    pub(super) fn reload_within(&mut self, pause: Duration) {
        // A shorter regular pause would hide from the tests that a copy has missed the reason for a reload.
        let at = Instant::now() + if pause == RELOAD_SOON { paced(pause) } else { spread(pause) };
        self.reload_at = Some(self.reload_at.map_or(at, |planned| planned.min(at)));
    }

    /// Whether a load runs or is about to begin, so that the items may change without another event.
    pub(super) fn has_load_ahead(&self) -> bool {
        self.holder.inspect(Replica::is_loading)
            || self.is_read_due
            || self.reload_at.is_some_and(|at| at <= Instant::now() + RELOAD_SOON)
    }

    /// Sends a request that is due, or waits up to a second for an event.
    pub(super) async fn step(&mut self, stream: &mut Follow) -> Step {
        if self.ticked_at.elapsed() >= paced(SECOND) {
            self.ticked_at = Instant::now();
            return self.apply(Input::Tick, stream);
        }
        let may_reload =
            || self.loader != Loader::Stream || !self.holder.inspect(Replica::is_loading);
        if self.reload_at.is_some_and(|at| at <= Instant::now())
            && stream.opening().is_some()
            && may_reload()
        {
            if self.loader == Loader::Stream {
                self.load(stream);
            } else {
                (self.is_read_due, self.reload_at) = (true, None);
            }
        }
        // The stream has to show first whether its node is behind or has another store, which a read cannot.
        let may_read = self.knows_node || self.loader != Loader::Requests;
        let step = if self.is_read_due && may_read && stream.client().is_some() {
            Box::pin(self.read(stream)).await
        } else {
            self.receive(stream).await
        };
        step.unwrap_or_else(|error| Step {
            event: Some(FollowEvent::Failed(error)),
            ..Step::default()
        })
    }

    async fn receive(&mut self, stream: &mut Follow) -> Result<Step, ClientError> {
        let received = stream.step().await;
        self.knows_node = match &received {
            Some(Received::Event(FollowEvent::Connected(_))) => false,
            Some(Received::Mark(Mark::Settled { .. })) => true,
            _ => self.knows_node,
        };
        if matches!(received, Some(Received::Mark(Mark::Unchanged))) {
            self.extra_versions = std::mem::take(&mut self.earlier_extra_versions);
        }
        match received {
            Some(Received::Mark(mark)) => Ok(self.apply(Input::Mark(mark), stream)),
            Some(Received::Event(FollowEvent::Update(WatchUpdate::Change(change)))) => {
                self.change(change, stream)
            }
            Some(Received::Event(event)) => Ok(self.note(event, stream)),
            None => Ok(Step::default()),
        }
    }

    /// Gives up a listing, and continues with the changes after the published items.
    fn rewind(&self, stream: &mut Follow) {
        let cursor = self.holder.inspect(|replica| replica.cursor().map(str::to_owned));
        self.open(stream, cursor.as_deref(), None);
    }

    fn open<'a>(
        &self,
        stream: &'a mut Follow,
        after: Option<&str>,
        reload: Option<String>,
    ) -> &'a mut Preferences {
        let preferences = stream
            .reopen(self.holder.inspect(|replica| replica.selection().changes()).after(after));
        (preferences.reload, preferences.digest) = (reload, None);
        preferences.is_saved = self.holder.inspect(Replica::is_saved);
        preferences.settle = self.proof_wait.as_secs().max(1).try_into().ok();
        preferences.is_instance = self.respondent.is_some();
        preferences
    }

    fn note(&mut self, event: FollowEvent, stream: &mut Follow) -> Step {
        let input = match &event {
            FollowEvent::Connected(_) => {
                self.reread_pause = FIRST_REREAD;
                stream.opening().map(Input::Opened)
            }
            FollowEvent::Update(WatchUpdate::Reset(_)) => {
                if self.loader == Loader::Requests {
                    self.is_read_due = true;
                    self.open(stream, None, None);
                } else if self.holder.inspect(Replica::is_loaded) {
                    // The session may have writes that are lost.
                    stream.forget_session();
                }
                Some(Input::Reset { has_only_purged: stream.standing().has_only_purged })
            }
            _ => None,
        };
        Step { event: Some(event), ..input.map_or_default(|input| self.apply(input, stream)) }
    }

    fn change(&mut self, change: Change, stream: &mut Follow) -> Result<Step, ClientError> {
        let Change { op, key, uuid, timestamp, .. } = &change;
        let is_selected = |keys: &Selection| {
            keys.has_key(key) || *op == ChangeOp::Metadata && keys.has_below(key)
        };
        if !self.holder.inspect(|replica| is_selected(replica.selection())) {
            // A mistake here only makes the digest differ.
            let has_room = self.extra_versions.len() <= MAX_UNSELECTED;
            if *op == ChangeOp::Put && has_room && self.loader == Loader::Stream {
                self.extra_versions.insert(key.clone(), (*uuid, *timestamp));
            } else if *op != ChangeOp::Metadata {
                self.extra_versions.remove(key);
            }
            self.unselected += usize::from(self.holder.inspect(Replica::is_loading));
            if self.unselected > MAX_UNSELECTED && self.loader == Loader::Stream {
                self.load_by_requests(stream);
            }
        } else if *op != ChangeOp::Put || change.value.is_some() {
            return Ok(self.apply(Input::Change(change), stream));
        } else {
            // The stream has passed the change, so only a reload can still deliver it.
            self.load(stream);
            let detail = "the node has sent a change without its value".to_owned();
            return Err(stream.leave(retry::unavailable(detail)));
        }
        Ok(Step::default())
    }

    async fn read(&mut self, stream: &mut Follow) -> Result<Step, ClientError> {
        let selection = self.holder.inspect(|replica| replica.selection().clone());
        let has_waited =
            self.holder.inspect(|replica| replica.freshness == Some(Freshness::Lagging));
        let patience = if has_waited { Duration::ZERO } else { self.proof_wait };
        let (read, client) = stream.read_selection(Listing::of(selection, patience)).await?;
        let (is_whole, changes) = match read {
            Read::Listed(listing) => (listing.is_whole, listing.changes.into_values().collect()),
            Read::Items(items) => (true, items.into_iter().map(as_change).collect()),
        };
        self.is_read_due = false;
        let is_behind = client.is_behind() || stream.standing().is_behind;
        let step = self.apply(Input::Read { changes, is_behind, is_whole }, stream);
        self.reload_within(if step.effects.has_loaded { self.reread_pause } else { RELOAD_SOON });
        self.reread_pause = (self.reread_pause * 2).min(RELOAD_INTERVAL);
        Ok(step)
    }

    fn apply(&mut self, input: Input, stream: &mut Follow) -> Step {
        let moment = Moment {
            now: now(),
            node_now: self.node_now(stream),
            cut_off: stream.cut_off(),
            stale: stream.stale(),
            cursor: stream.position(),
        };
        let (effects, standing) = (self.holder.apply(input, moment), stream.standing());
        if effects.rewinds {
            self.rewind(stream);
        }
        if effects.has_loaded {
            stream.keep_store(true);
            (self.reload_at, self.unselected) = (None, 0);
            self.earlier_extra_versions = HashMap::new();
        }
        if let Some(pause) = effects.reload_within {
            self.reload_within(pause);
        }
        // The last load could drop nothing, and now the node has caught up.
        if std::mem::replace(&mut self.was_behind, standing.is_behind)
            && !standing.is_behind
            && self
                .holder
                .inspect(|replica| replica.is_saved() || !replica.newer_than_node().is_empty())
        {
            self.reload_within(RELOAD_SOON);
        }
        Step { event: None, effects }
    }

    /// The time by which values expire. The clock of this machine may be wrong, so it counts only for those of a cache file.
    fn node_now(&self, stream: &Follow) -> u64 {
        let has_only_file = |replica: &Replica| !replica.is_loaded() && !replica.items().is_empty();
        let own = || if self.holder.inspect(has_only_file) { now() } else { 0 };
        stream.node_time().map_or_else(own, millis)
    }
}

/// Shortens the regular pause by up to a half, so that copies which have started together do not reload together.
fn spread(pause: Duration) -> Duration {
    if pause < RELOAD_INTERVAL {
        return pause;
    }
    let share = f64::from(Uuid::new_v4().as_fields().0) / f64::from(u32::MAX);
    pause.div_f64(2.0).mul_f64(1.0 + share)
}

fn as_change(TreeItem { key, uuid, timestamp, expires, value }: TreeItem) -> Change {
    let (op, origin, cursor) = (ChangeOp::Put, Uuid::nil(), String::new());
    let (order, value) = (None, Some(value));
    Change { op, key, uuid, timestamp, origin, expires, cursor, order, value }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn only_regular_reloads_are_spread_and_none_is_delayed() {
        let minutes: BTreeSet<_> =
            (0..500).map(|_| spread(RELOAD_INTERVAL).as_secs() / 60).collect();
        assert_eq!(minutes, (5..10).collect());
        assert_eq!(spread(RELOAD_SOON), RELOAD_SOON);
    }
}
