//! A watch that reconnects by itself.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep_until, timeout};

use super::Client;
use super::retry::{self, Remedy, within};
use super::servers::{CUT_OFF_TURN, SECOND, Servers};
use crate::{ChangesQuery, ClientError, Watch, WatchUpdate};

pub(super) const CUT_OFF: &str = "the node reaches no other member";
/// The time of three heartbeats.
pub(super) const MAX_SILENCE: Duration = Duration::from_secs(6);

/// A [`Watch`] that continues on the next server when its node is down, frozen or cut off.
#[derive(Debug)]
pub struct Follow {
    servers: Arc<Servers>,
    client: Client,
    query: ChangesQuery,
    node: usize,
    watch: Option<Watch>,
    connected_at: Option<Instant>,
    retry_at: Instant,
    failures: usize,
    has_searched: bool,
    /// For how long the node had reached no other member, and when it reported that.
    cut_off: Option<(Duration, Instant)>,
}

impl Client {
    /// As [`Client::watch_with`], for a stream that reconnects for as long as it takes.
    pub async fn follow(&self, query: ChangesQuery) -> Result<Follow, ClientError> {
        let watch = self.watch_with(query.clone()).await?;
        Ok(Follow {
            watch: Some(watch),
            connected_at: Some(Instant::now()),
            ..Follow::new(self, query)
        })
    }
}

impl Follow {
    pub(super) fn new(client: &Client, query: ChangesQuery) -> Self {
        let servers = Servers::of(client);
        Self {
            node: servers.current(),
            servers,
            client: Client { last_response: Arc::default(), ..client.clone() },
            query,
            watch: None,
            connected_at: None,
            retry_at: Instant::now(),
            failures: 0,
            has_searched: false,
            cut_off: None,
        }
    }

    /// Waits for the next update. The wait can be dropped and loses nothing.
    ///
    /// # Errors
    /// Only if a node refuses the stream, for example for a revoked token.
    pub async fn next(&mut self) -> Result<WatchUpdate, ClientError> {
        loop {
            match self.step().await.inspect_err(|error| self.leave_node(error)) {
                Ok(Some(update)) => return Ok(update),
                Err(error) if Remedy::of(&error) == Remedy::GiveUp => return Err(error),
                _ => {}
            }
        }
    }

    /// The cursor with which another stream can continue.
    pub fn cursor(&self) -> Option<&str> {
        self.watch.as_ref()?.cursor()
    }

    /// Connects, or waits up to a second for an update. An error requires [`Self::leave_node`].
    pub(super) async fn step(&mut self) -> Result<Option<WatchUpdate>, ClientError> {
        let (Some(watch), Some(connected_at)) = (&mut self.watch, self.connected_at) else {
            return self.connect().await.map(|()| None);
        };
        if self.cut_off.is_some() && connected_at.elapsed() > CUT_OFF_TURN {
            return Err(retry::unavailable(CUT_OFF.to_owned()));
        }
        let Ok(update) = timeout(SECOND, watch.next_update()).await else { return Ok(None) };
        let update =
            update.ok_or_else(|| retry::unavailable("the stream has ended".to_owned()))??;
        match update {
            WatchUpdate::CutOff(time) => self.cut_off = Some((time, Instant::now())),
            WatchUpdate::InContact => self.cut_off = None,
            _ => {}
        }
        Ok(Some(update))
    }

    pub(super) fn leave_node(&mut self, error: &ClientError) {
        let was_healthy = self.connected_at.take().is_some_and(|at| at.elapsed() > CUT_OFF_TURN);
        self.failures = if was_healthy { 1 } else { self.failures + 1 };
        let servers = self.servers.urls.len();
        self.node = (self.node + 1) % servers;
        let retry_after = self.client.last_response().retry_after.take().unwrap_or_default();
        let pause = retry::backoff(self.failures, servers, Remedy::of(error));
        self.retry_at = Instant::now() + pause.map_or(Duration::ZERO, |pause| pause + retry_after);
    }

    /// A client of the stream's node, without a session.
    pub(super) fn node_client(&self) -> Client {
        Client { sessions: Arc::default(), ..self.servers.at(self.node, &self.client) }
    }

    /// Until then, the stream may still begin with a reset.
    pub(super) fn has_begun(&self) -> bool {
        self.connected_at.is_some() && self.watch.as_ref().is_some_and(|watch| watch.has_begun)
    }

    pub(super) const fn is_cut_off(&self) -> bool {
        self.cut_off.is_some()
    }

    /// The time since the stream was last known to have the writes of all nodes.
    pub(super) fn age(&self) -> Duration {
        match self.cut_off {
            Some((time, at)) => time.saturating_add(at.elapsed()),
            None => self.watch.as_ref().map_or(Duration::MAX, Watch::silence),
        }
    }

    async fn connect(&mut self) -> Result<(), ClientError> {
        // A live copy has to remove expired values during a long pause too.
        if timeout(SECOND, sleep_until(self.retry_at)).await.is_err() {
            return Ok(());
        }
        let client = self.node_client();
        if let Some(watch) = &mut self.watch {
            within(MAX_SILENCE, &client.base, watch.reconnect_to(&client)).await?;
        } else {
            let opening = client.watch_with(self.query.clone());
            let watch = within(MAX_SILENCE, &client.base, opening).await?;
            if client.cut_off().is_some()
                && !std::mem::replace(&mut self.has_searched, true)
                && let Some(other) =
                    self.servers.find_in_contact(self.node, &self.client, SECOND).await
            {
                self.node = other;
                return Ok(());
            }
            self.watch = Some(watch);
        }
        self.connected_at = Some(Instant::now());
        self.cut_off = client.cut_off().zip(self.connected_at);
        Ok(())
    }
}
