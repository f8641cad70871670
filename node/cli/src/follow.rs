//! Follows keys for commands that run for long: returns their values, and again after each change.
//!
//! The node may be away at the start or later, for any time, and may come back at another address.

mod connection;
mod read;
mod snapshot;

use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use futures_util::future::select_all;
use futures_util::{Stream, stream};
use kvs_client::{Watch, WatchEvent};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use self::connection::{Connection, Trouble};
pub(crate) use self::snapshot::{Entry, Selection, Snapshot};
use kvs_system::config::Environment;

use crate::failure::{FAILED, Failure};
use crate::remote::Remote;
use crate::{CommandResult, output};

/// Each failed attempt to reach the node doubles the wait before the next one.
const FIRST_WAIT: Duration = Duration::from_millis(100);
const MAX_WAIT: Duration = Duration::from_secs(5);
/// While changes go on, they are read after this many times the quiet period.
const MAX_QUIET_PERIODS: u32 = 5;
/// When to read again without a change. Behind a load balancer, a read may get to a node that lacks the change that was just
/// announced.
const REREADS: [Duration; 4] = [
    Duration::from_secs(1),
    Duration::from_secs(10),
    Duration::from_mins(1),
    Duration::from_mins(10),
];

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

/// Reads a selection of keys whenever it has changed.
pub(crate) struct Follower<'a> {
    connection: Connection<'a>,
    options: FollowOptions,
    selection: Selection,
    /// Empty while there is no connection.
    streams: Vec<Watch>,
    /// Whether the values may have changed since they were read.
    is_stale: bool,
    /// How often the values were read again since they changed.
    rereads: usize,
    /// What was returned last.
    last: Arc<Snapshot>,
    outage: Outage,
    /// Until the command has what it needs, errors that will not pass end it, and it waits for a limited time.
    is_starting: bool,
    deadline: Option<Instant>,
    /// What the command waits for, with the exit code if it does not come.
    awaited: Option<(String, u8)>,
}

/// How long the node has been away.
#[derive(Debug, Default)]
struct Outage {
    /// Failed attempts in a row.
    failures: u32,
    /// Whether the user was told.
    is_reported: bool,
    /// Since when the node answers.
    healthy_since: Option<Instant>,
}

impl<'a> Follower<'a> {
    pub(crate) fn new(
        remote: &'a Remote,
        environment: &'a Environment,
        options: FollowOptions,
    ) -> Self {
        Self {
            connection: Connection::new(remote, environment),
            options,
            selection: Selection::default(),
            streams: Vec::new(),
            is_stale: true,
            rereads: 0,
            last: Arc::default(),
            outage: Outage::default(),
            is_starting: true,
            deadline: options.timeout.map(|timeout| Instant::now() + timeout.into()),
            awaited: None,
        }
    }

    /// Changes what is followed.
    pub(crate) fn select(&mut self, selection: Selection) {
        if !self.selection.covers(&selection) {
            self.disconnect();
        }
        self.selection = selection;
    }

    /// Ends the start: from now on, the command keeps the last values whatever happens.
    pub(crate) fn finish_start(&mut self) {
        self.is_starting = false;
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
        if self.awaited.as_ref().is_none_or(|(awaited, _)| *awaited != missing) {
            output::notice(format_args!("{missing}; waiting for it"));
            self.awaited = Some((missing, FAILED));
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
    pub(crate) fn into_stream(self) -> impl Stream<Item = Result<Arc<Snapshot>, Failure>> + 'a {
        stream::unfold(self, async |mut follower| Some((follower.next().await, follower)))
    }

    async fn advance(&mut self) -> Result<Arc<Snapshot>, Failure> {
        loop {
            match self.attempt().await {
                Ok(mut snapshot) => {
                    self.report_recovery();
                    if self.connection.is_behind {
                        self.connection.is_behind = snapshot.keep_newer(&self.last);
                    }
                    if !snapshot.is_same(&self.last) {
                        self.last = snapshot.into();
                        return Ok(self.last.clone());
                    }
                }
                Err(trouble) => self.endure(trouble).await?,
            }
        }
    }

    async fn attempt(&mut self) -> Result<Snapshot, Trouble> {
        if !self.is_stale {
            self.wait_for_change().await?;
            self.is_stale = true;
        }
        let client = self.connection.client()?;
        if self.streams.is_empty() && !self.options.once {
            // Before the read, which then misses no change.
            for prefix in self.selection.watched() {
                self.streams.push(client.watch(&prefix, None).await?);
            }
        }
        let snapshot = read::read(&client, &self.selection).await?;
        self.is_stale = false;
        Ok(snapshot)
    }

    /// Waits for a change, and until no other follows.
    async fn wait_for_change(&mut self) -> Result<(), Trouble> {
        let reread = REREADS[self.rereads.min(REREADS.len() - 1)];
        let (mut due, mut quiet) = (Instant::now() + reread, None);
        self.rereads += 1;
        loop {
            tokio::select! {
                () = sleep_until(due) => return Ok(()),
                event = next_event(&mut self.streams) => {
                    if self.selection.is_affected(&event?) {
                        let (now, period) = (Instant::now(), self.options.debounce.into());
                        due = quiet.get_or_insert_with(|| Quiet::new(now, period)).after(now);
                        self.rereads = 0;
                    }
                }
            }
        }
    }

    fn disconnect(&mut self) {
        self.streams.clear();
        self.is_stale = true;
        self.rereads = 0;
    }

    /// Waits before the next attempt.
    async fn endure(&mut self, trouble: Trouble) -> CommandResult {
        if self.is_starting && !trouble.may_pass {
            return Err(trouble.failure);
        }
        self.disconnect();
        self.connection.change(&trouble);
        let wait = self.outage.add_failure();
        self.report(trouble.failure);
        // All commands that lost the same node would come back in step.
        sleep(wait.mul_f64(rand::random_range(0.5..1.0))).await;
        Ok(())
    }

    /// Reports an outage once. Later on, only if the first attempt to connect again fails too.
    fn report(&mut self, failure: Failure) {
        let Failure::Reason { text, code } = failure else { return };
        if !self.outage.is_reported && (self.is_starting || self.outage.failures > 1) {
            let state =
                if self.is_starting { "waiting for the node" } else { "keeping the last values" };
            output::notice(format_args!("{text}; {state}"));
            self.outage.is_reported = true;
        }
        self.awaited = Some((text, code));
    }

    fn report_recovery(&mut self) {
        self.connection.confirm();
        self.outage.healthy_since.get_or_insert_with(Instant::now);
        if std::mem::take(&mut self.outage.is_reported) {
            output::notice("the node answers again");
        }
    }

    fn give_up(&mut self) -> Failure {
        let (missing, code) = self.awaited.take().unwrap_or(("no answer".to_owned(), FAILED));
        let timeout = self.options.timeout.unwrap_or_default();
        Failure::with_code(format!("{missing}; gave up after {timeout}"), code)
    }
}

impl Outage {
    /// Returns how long to wait before the next attempt.
    fn add_failure(&mut self) -> Duration {
        let was_healthy = self.healthy_since.take().is_some_and(|since| since.elapsed() > MAX_WAIT);
        self.failures = if was_healthy { 1 } else { self.failures.saturating_add(1) };
        let doubled = 1_u32.checked_shl(self.failures - 1).unwrap_or(u32::MAX);
        FIRST_WAIT.saturating_mul(doubled).min(MAX_WAIT)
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

/// Waits for an event of any stream.
async fn next_event(streams: &mut [Watch]) -> Result<WatchEvent, Trouble> {
    if streams.is_empty() {
        return std::future::pending().await;
    }
    let next = streams.iter_mut().map(|stream| Box::pin(stream.next()));
    match select_all(next).await.0 {
        Some(event) => Ok(event?),
        None => Err(Trouble::stream_ended()),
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

    #[test]
    fn attempts_to_reach_a_node_are_rarer_after_each_failure() {
        let mut outage = Outage::default();
        let waits: Vec<_> = (0..40).map(|_| outage.add_failure().as_millis()).collect();
        assert_eq!(waits[..7], [100, 200, 400, 800, 1600, 3200, 5000]);
        assert_eq!(waits[39], 5000);
    }
}
