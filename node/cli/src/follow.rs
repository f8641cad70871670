//! Follows keys for commands that run for long: returns their values, and again after each change.
//!
//! The node may be away at the start or later, for any time, and may come back at another address. The library's subscriber
//! deals with that, and [`subscription`] reports it, also for `kvs watch`.

mod acceptance;
mod notices;
mod scopes;
mod snapshot;
mod subscription;

use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use futures_util::{Stream, future::OptionFuture, stream};
pub(crate) use kvs_client::Selection;
use kvs_client::{
    Acceptance, ClientError, FollowEvent, Instance, RefusalReason, Subscriber, SubscriberEvent,
    WatchUpdate,
};
use kvs_system::config::Environment;
use tokio::time::{Instant, sleep_until, timeout_at};

pub(crate) use self::acceptance::SharedAcceptance;
use self::notices::Notices;
pub(crate) use self::snapshot::{Entry, Snapshot};
pub(crate) use self::subscription::{Purpose, Subscription};
use crate::failure::{FAILED, Failure};
use crate::remote::Remote;
use crate::{CommandResult, output};

/// While changes go on, they are used after this many times the quiet period.
const MAX_QUIET_PERIODS: u32 = 5;

#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct FollowOptions {
    /// Use the current values, and do not follow changes
    #[arg(long)]
    pub(crate) once: bool,

    /// Wait until nothing has changed for this long, so that several writes count as one change
    #[arg(long, value_name = "DURATION", default_value = "200ms")]
    debounce: kvs_config::Duration,

    /// Fail if the node or a key is still missing this long after the start [default: no limit]
    #[arg(long, value_name = "DURATION")]
    timeout: Option<kvs_config::Duration>,
}

/// Returns the values of a selection of keys whenever they have changed.
pub(crate) struct Follower {
    subscription: Subscription,
    options: FollowOptions,
    subscriber: Subscriber,
    acceptance: SharedAcceptance,
    notices: Notices,
    /// Whether keys may be missing for scopes that are not known yet.
    needs_scopes: bool,
    /// What was returned last.
    last: Arc<Snapshot>,
    /// For the start.
    deadline: Option<Instant>,
    /// The values that the command waits for.
    awaited: Option<String>,
}

impl Follower {
    pub(crate) fn new(
        remote: &Remote,
        environment: &Environment,
        options: FollowOptions,
        acceptance: SharedAcceptance,
    ) -> Result<Self, Failure> {
        let purpose = if options.once { Purpose::ValuesOnce } else { Purpose::Values };
        let mut subscriber =
            if options.once { Subscriber::without_changes() } else { Subscriber::answering() };
        // A node without a proof must cause a warning, and not a failed start.
        subscriber.limit_proof_wait(options.timeout.map(|timeout| Duration::from(timeout) / 2));
        Ok(Self {
            subscription: Subscription::new(remote, environment, purpose)?,
            options,
            subscriber,
            acceptance,
            notices: Notices::default(),
            needs_scopes: false,
            last: Arc::default(),
            deadline: options.timeout.map(|timeout| Instant::now() + timeout.into()),
            awaited: None,
        })
    }

    /// Changes what is followed.
    pub(crate) fn select(&mut self, selection: Selection) {
        self.subscription.selection.clone_from(&selection);
        self.subscriber.select(selection);
    }

    /// Ends the start: from now on, the command keeps the last values whatever happens.
    pub(crate) fn finish_start(&mut self) {
        self.subscription.finish_start();
        self.subscriber.limit_proof_wait(None);
        self.deadline = None;
        self.awaited = None;
    }

    /// Reports that the values do not suffice, before the next call of [`Self::next`].
    ///
    /// # Errors
    ///
    /// Changes are not followed, so nothing can come.
    pub(crate) fn wait_for(&mut self, missing: String) -> CommandResult {
        if self.options.once {
            return Err(Failure::new(missing));
        }
        if self.awaited.as_ref() != Some(&missing) {
            output::notice(format_args!("{missing}; waiting for it"));
            self.awaited = Some(missing);
        }
        Ok(())
    }

    /// Returns the values: the first time at once, then whenever they have changed.
    ///
    /// # Errors
    ///
    /// Only during the start.
    pub(crate) async fn next(&mut self) -> Result<Arc<Snapshot>, Failure> {
        let Some(deadline) = self.deadline else { return self.advance().await };
        match timeout_at(deadline, self.advance()).await {
            Ok(result) => result,
            Err(_elapsed) => Err(self.give_up()),
        }
    }

    /// Tells the node that the command ends because of the values, since no roll call will find it.
    pub(crate) async fn report_failed_start(&self, reason: RefusalReason) {
        let stream = &self.subscription.follow;
        let instance = self.subscriber.instance(stream, Acceptance::Pending);
        if let Some(node) = stream.client().filter(|_| !self.options.once) {
            node.report_failed_start(Instance { reason: Some(reason), ..instance }).await;
        }
    }

    /// The results of [`Self::next`]. A wait for the next item can be dropped and loses nothing.
    pub(crate) fn snapshots(&mut self) -> impl Stream<Item = Result<Arc<Snapshot>, Failure>> {
        stream::unfold(self, async |follower| Some((follower.next().await, follower)))
    }

    async fn advance(&mut self) -> Result<Arc<Snapshot>, Failure> {
        loop {
            self.wait_for_change().await?;
            let snapshot = self.snapshot();
            if !snapshot.is_same(&self.last) {
                notices::report_disappeared(snapshot.lost_since(&self.last));
                self.last = snapshot.into();
                self.acceptance.begin();
                return Ok(self.last.clone());
            }
        }
    }

    fn snapshot(&self) -> Snapshot {
        let Subscription { selection, scopes, .. } = &self.subscription;
        let mut snapshot = Snapshot::new(
            selection.clone(),
            self.subscriber.values(selection),
            scopes.readable().clone(),
        );
        snapshot.keep_unreadable(&self.last);
        snapshot
    }

    fn is_usable(&self) -> bool {
        self.subscriber.has_loaded(&self.subscription.selection)
            && !self.subscriber.is_emptied()
            && !self.needs_scopes
    }

    /// Waits until a new selection is loaded, or until no other change follows one.
    async fn wait_for_change(&mut self) -> CommandResult {
        let (is_first, mut quiet, mut due) = (!self.is_usable(), None, None);
        loop {
            let is_usable = self.is_usable();
            if is_usable && (is_first || due.is_some_and(|due| due <= Instant::now())) {
                return Ok(());
            }
            let event = tokio::select! {
                Some(()) = OptionFuture::from(due.map(sleep_until)), if is_usable => continue,
                event = self.subscriber.next(&mut self.subscription.follow) => event,
            };
            if self.apply(event)? {
                let changed = Instant::now();
                due = Some(
                    quiet
                        .get_or_insert_with(|| Quiet::new(changed, self.options.debounce.into()))
                        .after(changed),
                );
            }
            if let Err(error) = self.check_scopes().await {
                self.subscription.endure(error)?;
            }
            if !self.needs_scopes {
                self.notices.report(&self.subscriber, &self.subscription);
            }
            self.answer_roll_calls(due.is_some() || is_first);
        }
    }

    fn answer_roll_calls(&mut self, has_change: bool) {
        let acceptance = match self.acceptance.get() {
            _ if self.subscriber.is_emptied() => Acceptance::Refused(RefusalReason::Invalid, None),
            _ if has_change || self.last.has_unreadable() => Acceptance::Pending,
            acceptance => acceptance,
        };
        let stream = &mut self.subscription.follow;
        self.subscriber.answer_roll_calls(stream, |instance| vec![instance(acceptance.clone())]);
    }

    /// Returns whether the values may have changed.
    fn apply(&mut self, event: SubscriberEvent) -> Result<bool, Failure> {
        match event {
            SubscriberEvent::Changed(keys) => return Ok(!keys.is_empty()),
            SubscriberEvent::Loaded => {
                self.needs_scopes = true;
                return Ok(true);
            }
            SubscriberEvent::Stream(event) => match self.subscription.note(event)? {
                Some(FollowEvent::StoreReplaced) => {
                    output::notice("the nodes have another store than before; following that one");
                }
                Some(FollowEvent::Update(WatchUpdate::Reset(reset))) => {
                    output::notice(&reset.reason);
                }
                _ => {}
            },
            _ => {}
        }
        Ok(false)
    }

    /// The scopes are checked after each load, so that they explain every key that it lacks.
    async fn check_scopes(&mut self) -> Result<(), ClientError> {
        if self.subscription.follow.client().is_none() {
            return Ok(());
        }
        let is_filled = || self.options.once && self.snapshot().is_filled();
        let has_new_scopes = if self.needs_scopes {
            !is_filled() && self.subscription.check_scopes().await?
        } else {
            self.subscription.look_for_scopes().await
        };
        if has_new_scopes {
            self.subscriber.reload();
        }
        if std::mem::take(&mut self.needs_scopes) {
            self.subscription.confirm();
        }
        Ok(())
    }

    fn give_up(&mut self) -> Failure {
        let awaited = self.awaited.take().unwrap_or_else(|| "no answer".to_owned());
        let (missing, code) = self.subscription.last_failure.take().unwrap_or((awaited, FAILED));
        let timeout = self.options.timeout.unwrap_or_default();
        Failure::with_code(format!("{missing}; gave up after {timeout}"), code)
    }
}

/// Joins changes that follow each other closely.
#[derive(Clone, Copy, Debug)]
struct Quiet {
    period: Duration,
    latest: Instant,
}

impl Quiet {
    fn new(first_change: Instant, period: Duration) -> Self {
        Self { period, latest: first_change + period * MAX_QUIET_PERIODS }
    }

    /// When the changes count as one, unless another follows before.
    fn after(&self, change: Instant) -> Instant {
        self.latest.min(change + self.period)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_are_one_until_a_quiet_period_and_never_wait_for_more_than_five() {
        let (start, second) = (Instant::now(), Duration::from_secs(1));
        let quiet = Quiet::new(start, second);
        assert_eq!(quiet.after(start), start + second);
        assert_eq!(quiet.after(start + second * 3), start + second * 4);
        assert_eq!(quiet.after(start + second * 4), start + second * 5);
        assert_eq!(quiet.after(start + second * 4 + second / 2), start + second * 5);
    }
}
