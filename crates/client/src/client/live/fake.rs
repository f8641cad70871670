//! A store in memory, which feeds copies with the events that a node would send.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::FutureExt as _;
use serde::de::DeserializeOwned;
use uuid::Uuid;

use super::replica::{Input, Moment};
use super::start::Origin;
use super::state::Shared;
use crate::client::{encode, watch::copying::Mark};
use crate::{
    BindBuilder, BindError, Bound, Change, ChangeOp, ClientError, Live, LiveBuilder, Value,
};

/// There are no heartbeats, so a copy counts as current until the end of time.
const ALWAYS: Moment<'_> =
    Moment { now: u64::MAX, node_now: u64::MAX, cut_off: None, stale: None, cursor: None };

/// A store for unit tests, which needs no node, no settings and no runtime. When a change returns, all copies and bindings
/// have it. They ignore their cache files. Clones share the content.
///
/// ```
/// use kvs_client::{FakeStore, Value};
///
/// #[derive(serde::Deserialize)]
/// struct Settings {
///     port: u16,
/// }
///
/// let store = FakeStore::new([("shop/port", Value::json(&80)?)])?;
/// let config = store.bind::<Settings>("shop").now()?;
/// store.put("shop/port", Value::json(&81)?)?;
/// assert_eq!(config.value().port, 81);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Default)]
pub struct FakeStore(Arc<Mutex<Content>>);

#[derive(Default)]
struct Content {
    /// The last write of each key that has a value.
    puts: BTreeMap<String, Change>,
    listeners: Vec<Listener>,
}

struct Listener {
    copy: Shared,
    notify: Notify,
}

type Notify = Box<dyn FnMut(&[Change]) + Send>;

impl FakeStore {
    /// A store with these keys. [`FakeStore::default`] is an empty one.
    pub fn new<K: AsRef<str>>(
        values: impl IntoIterator<Item = (K, Value)>,
    ) -> Result<Self, ClientError> {
        let store = Self::default();
        store.update(values)?;
        Ok(store)
    }

    /// As [`Client::bind`](crate::Client::bind).
    pub fn bind<T: DeserializeOwned>(&self, key: &str) -> BindBuilder<T, Self> {
        BindBuilder::new(Origin::Fake(self.clone()), key)
    }

    /// As [`Client::live_with`](crate::Client::live_with).
    pub fn live(&self, prefix: &str) -> LiveBuilder<Self> {
        LiveBuilder::new(Origin::Fake(self.clone()), prefix)
    }

    /// Writes a key.
    pub fn put(&self, key: &str, value: Value) -> Result<(), ClientError> {
        self.update([(key, value)])
    }

    /// Deletes a key, if it has a value.
    pub fn delete(&self, key: &str) -> Result<(), ClientError> {
        self.commit(&[change(key, None)?]);
        Ok(())
    }

    /// Writes several keys as one change. If a key is invalid, none is written.
    pub fn update<K: AsRef<str>>(
        &self,
        values: impl IntoIterator<Item = (K, Value)>,
    ) -> Result<(), ClientError> {
        let changes = values.into_iter().map(|(key, value)| change(key.as_ref(), Some(value)));
        self.commit(&changes.collect::<Result<Vec<_>, _>>()?);
        Ok(())
    }

    /// Gives a copy the content, and then each change.
    pub(super) fn feed(&self, copy: Shared) {
        let shared = copy.clone();
        let notify = move |changes: &[Change]| {
            let changes = changes.iter().cloned().map(Input::Change);
            for input in
                changes.chain([Input::Mark(Mark::CaughtUp { lacks: None, is_whole: true })])
            {
                drop(shared.update(|state| state.apply(input, ALWAYS)));
            }
        };
        self.listen(Listener { copy, notify: Box::new(notify) });
    }

    /// Runs `work` now, and whenever a copy that is fed already has received a change.
    pub(super) fn after_each_change(&self, copy: Shared, mut work: impl FnMut() + Send + 'static) {
        self.listen(Listener { copy, notify: Box::new(move |_| work()) });
    }

    fn listen(&self, mut listener: Listener) {
        let mut content = self.lock();
        (listener.notify)(&content.puts.values().cloned().collect::<Vec<_>>());
        content.listeners.push(listener);
    }

    fn commit(&self, changes: &[Change]) {
        let mut content = self.lock();
        for change in changes {
            match change.value {
                Some(_) => content.puts.insert(change.key.clone(), change.clone()),
                None => content.puts.remove(&change.key),
            };
        }
        content.listeners.retain(|listener| !listener.copy.read().is_stopped());
        for listener in &mut content.listeners {
            (listener.notify)(changes);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Content> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for FakeStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FakeStore").field("keys", &self.lock().puts.keys()).finish()
    }
}

impl<T: DeserializeOwned + Send + Sync + 'static> BindBuilder<T, FakeStore> {
    /// Starts the binding without `await`, for a test that has no runtime.
    pub fn now(self) -> Result<Bound<T>, BindError> {
        at_once(self)
    }
}

impl LiveBuilder<FakeStore> {
    /// Starts the copy without `await`, for a test that has no runtime.
    pub fn now(self) -> Result<Live, ClientError> {
        at_once(self)
    }
}

fn at_once<F: IntoFuture>(start: F) -> F::Output {
    start.into_future().now_or_never().expect("the start from a fake store waits for nothing")
}

fn change(key: &str, value: Option<Value>) -> Result<Change, ClientError> {
    encode(key)?;
    Ok(Change {
        op: if value.is_some() { ChangeOp::Put } else { ChangeOp::Delete },
        key: key.strip_prefix('/').unwrap_or(key).to_owned(),
        uuid: Uuid::new_v4(),
        timestamp: super::now(),
        origin: Uuid::nil(),
        expires: None,
        cursor: String::new(),
        order: None,
        value,
    })
}
