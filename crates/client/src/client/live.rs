//! A local copy of a prefix.
//!
//! A follower feeds the stream to a replica, which has the rules. [`Live`] reads the replica, a binding converts it, and a
//! subscriber leaves it to programs that report outages in their own way.

mod binder;
pub(crate) mod bound;
mod cache;
pub(crate) mod error;
pub(crate) mod fake;
mod follower;
pub(crate) mod instance;
mod replica;
pub(crate) mod source;
mod start;
mod state;
pub(crate) mod subscriber;
mod tasks;
mod updates;

use std::collections::{BTreeMap, BTreeSet};
use std::marker::PhantomData;
use std::path::PathBuf;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::future::BoxFuture;
use kvs_types::causes::with_causes;
use serde::de::DeserializeOwned;
use uuid::Uuid;

use self::start::{Origin, Request};
use self::state::{Kind, State};
use self::tasks::Tasks;
use super::Client;
use crate::{ClientError, TreeItem, Value};

/// The values below a prefix, by their names without the prefix. A task keeps them current until this is dropped.
#[derive(Debug)]
pub struct Live {
    tasks: Tasks,
    defaults: BTreeMap<String, Value>,
}

/// The options of a [`Live`] copy from the source `S`. Await it to start the copy.
#[derive(Debug)]
#[must_use = "the copy starts only when this is awaited"]
pub struct LiveBuilder<S = Client> {
    request: Request,
    defaults: Option<BTreeMap<String, Value>>,
    source: PhantomData<fn() -> S>,
}

impl Client {
    /// Loads the values below a prefix, and starts a task that keeps them current.
    pub async fn live(&self, prefix: &str) -> Result<Live, ClientError> {
        self.live_with(prefix).await
    }

    /// As [`Client::live`], and keeps the content in a file. That is used if no node delivers the content within three
    /// seconds at the start.
    pub async fn live_with_cache(
        &self,
        prefix: &str,
        file: impl Into<PathBuf>,
    ) -> Result<Live, ClientError> {
        self.live_with(prefix).cache_file(file).await
    }

    /// As [`Client::live`], with defaults or a cache file.
    pub fn live_with(&self, prefix: &str) -> LiveBuilder {
        LiveBuilder::new(Origin::Nodes(Box::new(self.clone())), prefix)
    }
}

impl<S> LiveBuilder<S> {
    fn new(origin: Origin, prefix: &str) -> Self {
        Self { request: Request::new(origin, prefix), defaults: None, source: PhantomData }
    }

    /// Sets the values of names that the store lacks. The copy starts with them if no node delivers the content within
    /// three seconds.
    pub fn defaults<N: Into<String>>(self, values: impl IntoIterator<Item = (N, Value)>) -> Self {
        let values = values.into_iter().map(|(name, value)| (name.into(), value));
        Self { defaults: Some(values.collect()), ..self }
    }

    /// Keeps the content in a file. The copy starts with it if no node delivers the content within three seconds.
    pub fn cache_file(mut self, file: impl Into<PathBuf>) -> Self {
        self.request.cache_file = Some(file.into());
        self
    }
}

impl<S> IntoFuture for LiveBuilder<S> {
    type Output = Result<Live, ClientError>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(Live::start(self.request, self.defaults))
    }
}

impl Live {
    /// The value with a name such as `db/host`.
    pub fn get(&self, name: &str) -> Option<Value> {
        let state = self.tasks.shared.read();
        let item = state.replica.items().get(name).filter(|item| state.is_shown(item));
        item.map(|item| &item.value).or_else(|| self.defaults.get(name)).cloned()
    }

    /// Parses the JSON value with this name, if there is one. Text that does not parse is [decoded](Value::decode).
    pub fn json<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, serde_json::Error> {
        let parse = |value: Value| {
            let as_text = |error| value.as_text().and_then(|_| value.decode().ok()).ok_or(error);
            serde_json::from_slice(value.as_bytes()).or_else(as_text)
        };
        self.get(name).map(parse).transpose()
    }

    /// All entries at one moment. A default has the nil id and the timestamp 0.
    pub fn snapshot(&self) -> BTreeMap<String, TreeItem> {
        self.entries(&self.tasks.shared.read())
    }

    /// Reports that the application cannot use the values of a snapshot. Until one of them changes, roll calls list this copy
    /// as refusing, which undoes a checked deployment. Does nothing if the snapshot is outdated.
    pub fn refuse(&self, snapshot: &BTreeMap<String, TreeItem>) {
        self.tasks.shared.update(|state| {
            if self.entries(state) == *snapshot {
                state.refuse();
            }
        });
    }

    fn entries(&self, state: &State) -> BTreeMap<String, TreeItem> {
        let defaults = self.defaults.iter();
        let defaults =
            defaults.map(|(name, value)| (name, default(state.replica.prefix(), name, value)));
        let stored = state.replica.items().iter().filter(|(_, item)| state.is_shown(item));
        let stored = stored.map(|(name, item)| (name, TreeItem::clone(item)));
        let mut all = BTreeMap::new();
        all.extend(defaults.chain(stored).map(|(name, item)| (name.clone(), item)));
        all
    }

    /// Waits for changes, and returns the names that have changed since the last call. Those of one batch come together. The
    /// wait can be dropped and loses nothing. If several tasks wait, one of them gets each name.
    pub async fn changed(&self) -> BTreeSet<String> {
        loop {
            self.tasks.shared.wait_for(|state| !state.unreported.is_empty()).await;
            let names = self.tasks.shared.update(|state| std::mem::take(&mut state.unreported));
            if !names.is_empty() {
                return names.into_keys().collect();
            }
        }
    }

    /// The time since the copy was last known to be current. Up to three seconds are normal. With only its defaults, it is
    /// [`Duration::MAX`].
    pub fn age(&self) -> Duration {
        age(self.tasks.shared.read().replica.current_at())
    }

    /// Why the copy is not current.
    pub fn error(&self) -> Option<String> {
        self.tasks.shared.read().fault.as_ref().map(|fault| with_causes(fault))
    }

    /// Why the cache file could not be read or written the last time.
    pub fn cache_error(&self) -> Option<String> {
        self.tasks.shared.read().cache_error.clone()
    }

    /// Stops the updates, and waits until the cache file has the last changes.
    pub async fn close(self) {
        self.tasks.close().await;
    }

    async fn start(
        request: Request,
        defaults: Option<BTreeMap<String, Value>>,
    ) -> Result<Self, ClientError> {
        let mut starting = request.start(Kind::Live).await?;
        if !starting.wait_briefly().await? {
            match (&starting.saved, &defaults) {
                (Some(_), _) => starting.fall_back("its cache file"),
                (None, Some(_)) => starting.fall_back("its defaults"),
                (None, None) => starting.wait_fully(&[]).await?,
            }
        }
        let tasks = starting.finish().await;
        tasks.shared.update(|state| state.unreported.clear());
        Ok(Self { tasks, defaults: defaults.unwrap_or_default() })
    }
}

fn default(prefix: &str, name: &str, value: &Value) -> TreeItem {
    let key = if prefix.is_empty() { name.to_owned() } else { format!("{prefix}/{name}") };
    TreeItem { key, uuid: Uuid::nil(), timestamp: 0, expires: None, value: value.clone() }
}

fn age(current_at: Option<u64>) -> Duration {
    current_at.map_or(Duration::MAX, |at| Duration::from_millis(now().saturating_sub(at)))
}

#[expect(clippy::disallowed_methods, reason = "applications do not have the clock of the node")]
fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, millis)
}

fn millis(time: Duration) -> u64 {
    time.as_millis().try_into().unwrap_or(u64::MAX)
}
