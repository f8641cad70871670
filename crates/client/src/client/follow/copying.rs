//! How a copy directs its stream, and what it learns about the connection.

use std::time::Duration;

use super::Follow;
use crate::ChangesQuery;
use crate::client::watch::copying::{Preferences, Standing, Start};

impl Follow {
    /// How the present connection has begun, if there is one.
    pub(in crate::client) fn opening(&self) -> Option<Start> {
        self.connection.as_ref().and(self.watch.as_ref()).map(|watch| watch.start)
    }

    /// The last time that the stream of a live copy had from a node, continued with the monotonic clock.
    pub(in crate::client) fn node_time(&self) -> Option<Duration> {
        let (time, received_at) = self.watch.as_ref()?.node_time?;
        Some(Duration::from_millis(time).saturating_add(received_at.elapsed()))
    }

    pub(in crate::client) fn standing(&self) -> Standing {
        self.watch.as_ref().map_or_default(|watch| watch.standing)
    }

    /// The last cursor that a node has sent, also if a reload is about to begin.
    pub(in crate::client) fn position(&self) -> Option<&str> {
        self.watch.as_ref()?.position()
    }

    /// The ids of the roll calls that have arrived since the last time.
    pub(in crate::client) fn take_calls(&mut self) -> Vec<String> {
        self.watch.as_mut().map_or_default(|watch| std::mem::take(&mut watch.calls))
    }

    /// What the next connection asks for.
    pub(in crate::client) fn preferences(&mut self) -> Option<&mut Preferences> {
        self.query.as_mut().or(self.watch.as_mut().map(|watch| &mut watch.query))?.copying.as_mut()
    }

    /// Opens another stream at the same node, from the position of the query. The preferences stay.
    pub(in crate::client) fn reopen(&mut self, mut query: ChangesQuery) -> &mut Preferences {
        let preferences = self.preferences().cloned().unwrap_or_default();
        self.disconnect();
        let query = match &mut self.watch {
            Some(watch) => {
                watch.seek(query.after.take());
                watch.query = query;
                &mut watch.query
            }
            None => self.query.insert(query),
        };
        query.copying.insert(preferences)
    }

    /// Sets whether the stream continues only within its store.
    pub(in crate::client) fn keep_store(&mut self, keeps: bool) {
        if let Some(preferences) = self.preferences() {
            preferences.keeps_store = keeps;
        }
    }
}
