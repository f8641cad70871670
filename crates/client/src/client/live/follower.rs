//! The task that feeds a copy with its stream, and decides when to reload.

use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use super::replica::{Input, Moment, RELOAD_SOON};
use super::state::{Kind, Shared};
use super::{millis, now};
use crate::client::retry;
use crate::client::servers::SECOND;
use crate::client::watch::{Received, copying::Preferences};
use crate::{ChangeOp, ChangesQuery, Client, ClientError, Follow, FollowEvent, WatchUpdate};

/// How long the stream may wait for the read that extends the session.
const SESSION_PATIENCE: Duration = Duration::from_secs(2);

/// Receives the outcome of the first load.
pub(super) type Started = oneshot::Sender<Result<(), ClientError>>;

pub(super) struct Follower {
    stream: Follow,
    shared: Shared,
    started: Option<Started>,
    /// Whether a forbidden prefix would have been refused so far.
    is_strict: bool,
    /// Whether the session covers a value of the copy.
    is_anchored: bool,
    reload_at: Option<Instant>,
    ticked_at: Instant,
}

impl Follower {
    pub(super) fn new(client: &Client, shared: Shared, kind: Kind, started: Started) -> Self {
        // `live` was released with an empty copy for a forbidden prefix.
        let is_strict = kind == Kind::Bound;
        let query = ChangesQuery::new([shared.read().replica.prefix()]);
        let mut query = query.with_values(true).after(Some(ChangesQuery::START));
        query.copying = Some(Preferences { is_strict, ..Preferences::default() });
        let mut stream = Follow::of(client);
        stream.watch(query);
        let (started, ticked_at) = (Some(started), Instant::now());
        Self { stream, shared, started, is_strict, is_anchored: false, reload_at: None, ticked_at }
    }

    pub(super) async fn run(mut self) {
        loop {
            match self.stream.step().await.map_or(Ok(None), |received| self.input(received)) {
                Ok(Some(input)) => self.apply(input).await,
                Ok(None) => {}
                Err(error) => self.fail(error),
            }
            if self.ticked_at.elapsed() >= SECOND {
                self.ticked_at = Instant::now();
                self.apply(Input::Tick).await;
            }
            if self.reload_at.is_some_and(|at| at <= Instant::now()) && self.may_reload() {
                self.reload_at = None;
                self.stream.reload();
            }
        }
    }

    fn input(&mut self, received: Received<FollowEvent>) -> Result<Option<Input>, ClientError> {
        let update = match received {
            Received::Mark(mark) => return Ok(Some(Input::Mark(mark))),
            Received::Event(FollowEvent::Update(update)) => update,
            Received::Event(FollowEvent::Failed(error)) => return Err(error),
            Received::Event(_) => return Ok(self.stream.opening().map(Input::Opened)),
        };
        Ok(match update {
            WatchUpdate::Change(full)
                if full.change.op == ChangeOp::Put && full.value.is_none() =>
            {
                // The stream has passed the change, so only a reload can still deliver it.
                self.stream.reload();
                let detail = "the node has sent a change without its value".to_owned();
                return Err(self.stream.leave(retry::unavailable(detail)));
            }
            WatchUpdate::Change(full) => Some(Input::Change(full)),
            WatchUpdate::Reset(_) => {
                // The session may have writes that are lost.
                if self.shared.read().replica.is_loaded() {
                    self.stream.forget_session();
                }
                Some(Input::Reset)
            }
            _ => None,
        })
    }

    async fn apply(&mut self, input: Input) {
        let node_now = self.stream.node_time().map_or_else(now, millis);
        let moment = Moment {
            now: now(),
            node_now,
            cut_off: self.stream.cut_off(),
            stale: self.stream.stale(),
        };
        let effects = self.shared.update(|state| state.apply(input, moment));
        if effects.has_loaded || !(self.is_anchored || effects.changed.is_empty()) {
            self.anchor_session().await;
        }
        if effects.has_loaded {
            self.finish_load();
        }
        if let Some(pause) = effects.reload_within {
            self.reload_within(pause);
        }
    }

    /// Sessions do not cover events. Without a read of the newest value, the stream would take a node that was emptied or
    /// restored for one of its own store. A failure is left to the stream, and the next load tries again.
    async fn anchor_session(&mut self) {
        self.is_anchored = false;
        let items = || {
            self.shared.read().replica.items().values().max_by_key(|item| item.timestamp).cloned()
        };
        let (Some(newest), Some(client)) = (items(), self.stream.client()) else { return };
        drop(timeout(SESSION_PATIENCE, client.get(&newest.key)).await);
        self.is_anchored = true;
    }

    fn finish_load(&mut self) {
        self.stream.finish_load();
        self.reload_at = None;
        // Only a strict request shows whether the content is empty because it is forbidden.
        let was_strict = std::mem::replace(&mut self.is_strict, true);
        if !was_strict && self.shared.read().replica.items().is_empty() {
            self.reload_within(RELOAD_SOON);
        }
        if let Some(started) = self.started.take() {
            drop(started.send(Ok(())));
        }
    }

    fn reload_within(&mut self, pause: Duration) {
        let at = Instant::now() + pause;
        self.reload_at = Some(self.reload_at.map_or(at, |planned| planned.min(at)));
    }

    fn may_reload(&self) -> bool {
        self.stream.opening().is_some() && !self.shared.read().replica.is_loading()
    }

    /// A refusal fails the start, unless that has ended without a node.
    fn fail(&mut self, error: ClientError) {
        let is_refused = self.stream.is_refused(&error);
        let unreported = match self.started.take_if(|_| is_refused) {
            Some(started) => started.send(Err(error)).err().and_then(Result::err),
            None => Some(error),
        };
        if let Some(error) = unreported {
            self.shared.update(|state| state.fail(error.into()));
        }
    }
}
