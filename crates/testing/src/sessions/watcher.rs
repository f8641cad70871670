//! A watcher that follows changes through one connection after the other.

use std::collections::{BTreeSet, HashSet};
use std::time::Duration;

use kvs_client::{Watch, WatchEvent};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};
use uuid::Uuid;

use super::report::add_example;
use super::{End, Report};

/// The time between two attempts to open a stream.
const RETRY: Duration = Duration::from_millis(50);

/// A key and one of its versions.
type Change = (String, Uuid);

#[derive(Debug)]
pub(super) struct Watcher {
    watch: Watch,
    /// How long it keeps a connection that works.
    stay: Option<Duration>,
    opened: Instant,
    /// How many watchers were added before it.
    position: usize,
    seen: HashSet<Change>,
    missing: Vec<Change>,
    /// The nodes that accepted the writes.
    origins: BTreeSet<Uuid>,
    events: u64,
    resumed: u64,
    resets: u64,
}

impl Watcher {
    pub(super) fn new(watch: Watch, stay: Option<Duration>, position: usize) -> Self {
        Self {
            watch,
            stay,
            opened: Instant::now(),
            position,
            seen: HashSet::new(),
            missing: Vec::new(),
            origins: BTreeSet::new(),
            events: 0,
            resumed: 0,
            resets: 0,
        }
    }

    /// Follows changes until the end is announced, and everything expected has arrived.
    pub(super) async fn follow(mut self, mut end: watch::Receiver<Option<End>>) -> Self {
        while end.borrow_and_update().is_none() {
            tokio::select! {
                Ok(()) = end.changed() => {}
                () = self.next() => {}
            }
        }
        let End { last, deadline } = end.borrow().clone().expect("the end was announced");
        let expected = last.iter().filter(|(_, write)| self.position < write.watchers);
        self.missing = expected.map(|(key, write)| (key.clone(), write.version)).collect();
        loop {
            self.missing.retain(|change| !self.seen.contains(change));
            if self.missing.is_empty() || timeout_at(deadline, self.next()).await.is_err() {
                return self;
            }
        }
    }

    pub(super) fn add_to(self, report: &mut Report) {
        report.events += self.events;
        report.repeated += self.events - self.seen.len() as u64;
        report.resumed += self.resumed;
        report.resets += self.resets;
        report.origins.extend(self.origins);
        for (key, version) in self.missing {
            add_example(&mut report.missed, format!("{key} of version {version}"));
        }
    }

    /// Receives one event, or opens another connection.
    async fn next(&mut self) {
        let event = match self.stay {
            Some(stay) => timeout_at(self.opened + stay, self.watch.next()).await.ok().flatten(),
            None => self.watch.next().await,
        };
        match event {
            Some(Ok(WatchEvent::Change(change))) => {
                self.events += 1;
                self.origins.insert(change.origin);
                self.seen.insert((change.key, change.uuid));
            }
            Some(Ok(WatchEvent::Reset(_))) => self.resets += 1,
            Some(Err(_)) | None => self.reconnect().await,
        }
    }

    async fn reconnect(&mut self) {
        while self.watch.reconnect().await.is_err() {
            sleep(RETRY).await;
        }
        self.opened = Instant::now();
        self.resumed += 1;
    }
}
