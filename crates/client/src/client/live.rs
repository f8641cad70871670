//! A local copy of a prefix.

mod cache;
mod follower;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::de::DeserializeOwned;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use self::cache::Cache;
use self::follower::Follower;
use super::servers::{FIRST_PATIENCE, Servers};
use super::{Client, retry};
use crate::{ClientError, TreeItem, Value};

/// The values below a prefix, by their names without the prefix. A task keeps them current until this is dropped.
#[derive(Debug)]
pub struct Live {
    state: watch::Sender<State>,
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

#[derive(Debug, Default)]
struct State {
    items: BTreeMap<String, TreeItem>,
    /// The names that [`Live::changed`] has yet to return, and whether each had a value before.
    changed: BTreeMap<String, bool>,
    /// In Unix milliseconds.
    current_at: u64,
    error: Option<String>,
    cache_error: Option<String>,
}

impl Client {
    /// Loads the values below a prefix, and starts a task that keeps them current.
    pub async fn live(&self, prefix: &str) -> Result<Live, ClientError> {
        Live::start(self, prefix, None).await
    }

    /// As [`Client::live`], and keeps the content in a file. That is used if no node delivers the content within three
    /// seconds at the start.
    pub async fn live_with_cache(
        &self,
        prefix: &str,
        file: impl Into<PathBuf>,
    ) -> Result<Live, ClientError> {
        Live::start(self, prefix, Some(file.into())).await
    }
}

impl Live {
    /// The value with a name such as `db/host`.
    pub fn get(&self, name: &str) -> Option<Value> {
        self.state.borrow().items.get(name).map(|item| item.value.clone())
    }

    /// Parses the JSON value with this name, if there is one.
    pub fn json<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, serde_json::Error> {
        self.get(name).map(|value| serde_json::from_slice(value.as_bytes())).transpose()
    }

    /// All entries at one moment.
    pub fn snapshot(&self) -> BTreeMap<String, TreeItem> {
        self.state.borrow().items.clone()
    }

    /// Waits for changes, and returns the names that have changed since the last call. The wait can be dropped and loses
    /// nothing. If several tasks wait, one of them gets each name.
    pub async fn changed(&self) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        while names.is_empty() {
            drop(self.state.subscribe().wait_for(|state| !state.changed.is_empty()).await);
            self.state
                .send_modify(|state| names.extend(std::mem::take(&mut state.changed).into_keys()));
        }
        names
    }

    /// The time since the copy was last known to be current. Up to three seconds are normal.
    pub fn age(&self) -> Duration {
        Duration::from_millis(now().saturating_sub(self.state.borrow().current_at))
    }

    /// Why the copy is not current.
    pub fn error(&self) -> Option<String> {
        self.state.borrow().error.clone()
    }

    /// Why the cache file could not be read or written the last time.
    pub fn cache_error(&self) -> Option<String> {
        self.state.borrow().cache_error.clone()
    }

    /// Stops the updates, and waits until the cache file has the last changes.
    pub async fn close(self) {
        drop(self.stop);
        drop(self.task.await);
    }

    async fn start(
        client: &Client,
        prefix: &str,
        file: Option<PathBuf>,
    ) -> Result<Self, ClientError> {
        let prefix = prefix.strip_prefix('/').unwrap_or(prefix);
        let cache = file.map(|file| Cache { file, prefix: prefix.to_owned() });
        let mut state = State::default();
        let is_cached = match &cache {
            Some(cache) => cache.load(&mut state).await,
            None => false,
        };
        let ((stop, stopped), (started, start)) = (oneshot::channel(), oneshot::channel());
        let state = watch::Sender::new(state);
        let follower = Follower::new(client, prefix, state.clone(), cache);
        #[expect(clippy::disallowed_methods, reason = "the task ends when `stop` is dropped")]
        let live = Self { state, stop, task: tokio::spawn(follower.run(started, stopped)) };
        let limit = Servers::of(client).timeout;
        match timeout(if is_cached { limit.min(FIRST_PATIENCE) } else { limit }, start).await {
            Ok(Ok(result)) => result?,
            _ if is_cached => {}
            _ => {
                let cause = live.error().unwrap_or_else(|| "no response".to_owned());
                let causes: Vec<String> = [cause].into_iter().chain(live.cache_error()).collect();
                return Err(retry::unavailable(causes.join("; ")));
            }
        }
        live.state.send_modify(|state| state.changed.clear());
        Ok(live)
    }
}

impl State {
    /// Expiry does not rely on the node, which may be away or may never have had the value.
    fn set(&mut self, prefix: &str, key: &str, item: Option<TreeItem>) {
        let name = key.strip_prefix(prefix).unwrap_or(key).trim_start_matches('/');
        let item = item.filter(|item| !is_expired(item));
        let after = item.as_ref().map(|item| item.uuid);
        let before = match item {
            Some(item) => self.items.insert(name.to_owned(), item),
            None => self.items.remove(name),
        };
        if before.as_ref().map(|item| item.uuid) != after {
            // Keys that come and go must not pile up in a program that never asks for changes.
            let existed = *self.changed.entry(name.to_owned()).or_insert(before.is_some());
            if !existed && after.is_none() {
                self.changed.remove(name);
            }
        }
    }

    fn remove_if(&mut self, prefix: &str, is_gone: impl Fn(&TreeItem) -> bool) {
        let gone = self.items.values().filter(|item| is_gone(item));
        for key in gone.map(|item| item.key.clone()).collect::<Vec<_>>() {
            self.set(prefix, &key, None);
        }
    }
}

fn is_expired(item: &TreeItem) -> bool {
    item.expires.is_some_and(|at| at <= now())
}

#[expect(clippy::disallowed_methods, reason = "applications do not have the clock of the node")]
fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, millis)
}

fn millis(time: Duration) -> u64 {
    time.as_millis().try_into().unwrap_or(u64::MAX)
}
