//! Follows keys for commands that run for long: returns their values, and again after each change.
//!
//! The node may be away at the start or later, for any time, and may come back at another address. The library's follower
//! deals with that, and [`subscription`] reports it, also for `kvs watch`.

mod scopes;
mod snapshot;
mod subscription;

use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use futures_util::{Stream, stream};
pub(crate) use kvs_client::Selection;
use kvs_client::{ClientError, Content, FollowEvent, Reset, WatchUpdate};
use kvs_system::config::Environment;
use kvs_system::time::{Clock as _, SystemClock};
use tokio::time::{Instant, sleep_until, timeout_at};

pub(crate) use self::snapshot::{Entry, Snapshot};
pub(crate) use self::subscription::{Purpose, Subscription};
use crate::failure::{FAILED, Failure};
use crate::remote::Remote;
use crate::{CommandResult, format, output};

/// While changes go on, they are used after this many times the quiet period.
const MAX_QUIET_PERIODS: u32 = 5;

#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct FollowOptions {
    /// Use the values of now, and do not follow changes
    #[arg(long)]
    pub(crate) once: bool,

    /// Wait until nothing has changed for this time, so that several writes are one change
    #[arg(long, value_name = "DURATION", default_value = "200ms")]
    debounce: kvs_config::Duration,

    /// Fail if the node or a key is missing for this time at the start [default: wait for it]
    #[arg(long, value_name = "DURATION")]
    timeout: Option<kvs_config::Duration>,
}

/// Returns the values of a selection of keys whenever they have changed.
pub(crate) struct Follower {
    subscription: Subscription,
    options: FollowOptions,
    content: Content,
    /// Whether the content has been read since the selection has grown.
    is_complete: bool,
    /// Whether the last message about batches was a warning.
    has_warned: bool,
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
    ) -> Result<Self, Failure> {
        let purpose = if options.once { Purpose::ValuesOnce } else { Purpose::Values };
        Ok(Self {
            subscription: Subscription::new(remote, environment, purpose)?,
            options,
            content: Content::default(),
            is_complete: false,
            has_warned: false,
            last: Arc::default(),
            deadline: options.timeout.map(|timeout| Instant::now() + timeout.into()),
            awaited: None,
        })
    }

    /// Changes what is followed.
    pub(crate) fn select(&mut self, selection: Selection) {
        self.subscription.selection.clone_from(&selection);
        if !self.content.selection().covers(&selection) {
            self.subscription.open_stream();
            self.is_complete = false;
        }
        self.content.select(selection);
    }

    /// Ends the start: from now on, the command keeps the last values whatever happens.
    pub(crate) fn finish_start(&mut self) {
        self.subscription.finish_start();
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

    /// The results of [`Self::next`]. A wait for the next item can be dropped and loses nothing.
    pub(crate) fn into_stream(self) -> impl Stream<Item = Result<Arc<Snapshot>, Failure>> {
        stream::unfold(self, async |mut follower| Some((follower.next().await, follower)))
    }

    async fn advance(&mut self) -> Result<Arc<Snapshot>, Failure> {
        loop {
            self.wait_for_change().await?;
            // Nodes of another store are recognized by the session, which only a read of a key begins.
            let has_session = self.subscription.session.session().is_some();
            if (self.content.until_read(now()).is_zero() || !has_session)
                && let Err(error) = self.read().await
            {
                self.subscription.endure(error)?;
                continue;
            }
            if !self.is_complete {
                continue;
            }
            let snapshot = self.snapshot();
            if !snapshot.is_same(&self.last) {
                self.last = snapshot.into();
                return Ok(self.last.clone());
            }
        }
    }

    fn snapshot(&self) -> Snapshot {
        let (selection, readable) = (self.content.selection(), self.subscription.scopes.readable());
        let mut snapshot =
            Snapshot::new(selection.clone(), self.content.values(), readable.clone());
        snapshot.keep_unreadable(&self.last);
        snapshot
    }

    async fn read(&mut self) -> Result<(), ClientError> {
        let is_reported = !self.content.newer_than_node().is_empty();
        // A node without a proof must cause a warning, and not a failed start.
        let time_left = self.deadline.map(|deadline| deadline - Instant::now());
        self.content.limit_proof_wait(time_left.map(|time| time / 2));
        Box::pin(self.subscription.follow.read_into(&mut self.content, now)).await?;
        // The scopes are checked after the read, so that they explain every key that it lacks.
        let needs_scopes = !(self.options.once && self.snapshot().is_filled());
        if needs_scopes && self.subscription.check_scopes().await? {
            // The stream has omitted the changes of the keys that are readable again, including deletes.
            let reset = Reset { reason: String::new(), cursor: String::new() };
            self.content.apply(&WatchUpdate::Reset(reset), now());
            self.is_complete = false;
            return Ok(());
        }
        self.subscription.confirm();
        let readable = self.subscription.scopes.readable();
        let newer = self.content.newer_than_node().iter().find(|key| readable.has(key));
        if let Some(key) = newer.filter(|_| !is_reported) {
            output::notice(format_args!(
                "the node lacks writes that another one had, such as of {}; keeping the newer state of each key",
                format::key(key)
            ));
        }
        self.report_batches();
        self.is_complete = true;
        Ok(())
    }

    /// Warns before values are used that may have a part of a batch, and reports when that ends.
    fn report_batches(&mut self) {
        let is_whole = self.content.is_whole();
        match (std::mem::replace(&mut self.has_warned, !is_whole), is_whole) {
            (false, false) => output::notice(
                "the node cannot prove that it has all writes of each batch, so the values may have only a part of one; \
                 `kvs member list` shows whether a member is away",
            ),
            (true, true) => output::notice("the values have whole batches again"),
            _ => {}
        }
    }

    /// Connects, and applies changes until no other follows or a read is due. After a new connection, the changes that were
    /// missed come before the read.
    async fn wait_for_change(&mut self) -> CommandResult {
        let period: Duration = self.options.debounce.into();
        let mut due = Instant::now() + self.content.until_read(now()).max(period);
        let mut quiet = None;
        loop {
            let is_connected = self.subscription.follow.client().is_some();
            if is_connected && !self.is_complete {
                return Ok(());
            }
            let event = tokio::select! {
                () = sleep_until(due), if is_connected => return Ok(()),
                event = self.subscription.next_event() => event?,
            };
            let Some(event) = event else { continue };
            if matches!(event, FollowEvent::Connected(_)) {
                (due, quiet) = (Instant::now() + period, None);
            }
            if self.apply(event) {
                let changed = Instant::now();
                due = quiet.get_or_insert_with(|| Quiet::new(changed, period)).after(changed);
            }
        }
    }

    /// Returns whether the values have changed, or have to be read.
    fn apply(&mut self, event: FollowEvent) -> bool {
        match event {
            FollowEvent::Connected(_) => self.content.note_reconnect(),
            FollowEvent::StoreReplaced => {
                output::notice("the nodes have another store than before; using its values");
                let earlier = std::mem::take(&mut self.content);
                self.content.select(earlier.selection().clone());
            }
            FollowEvent::Update(update) => {
                if let WatchUpdate::Reset(reset) = &update {
                    output::notice(&reset.reason);
                }
                return self.content.apply(&update, now());
            }
            FollowEvent::Settled { changes, is_whole } => {
                let has_changed = self.content.apply_settled(&changes, is_whole, now());
                self.report_batches();
                return has_changed;
            }
            _ => {}
        }
        false
    }

    fn give_up(&mut self) -> Failure {
        let awaited = self.awaited.take().unwrap_or_else(|| "no answer".to_owned());
        let (missing, code) = self.subscription.last_failure.take().unwrap_or((awaited, FAILED));
        let timeout = self.options.timeout.unwrap_or_default();
        Failure::with_code(format!("{missing}; gave up after {timeout}"), code)
    }
}

fn now() -> u64 {
    SystemClock.now().0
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
