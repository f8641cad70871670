//! A key and those below it as one value of the application's type.

use std::fmt;
use std::marker::PhantomData;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use serde::{Serialize, de::DeserializeOwned};

use super::binder::{self, Current};
use super::error::BindError;
use super::start::{Origin, Request};
use super::state::State;
use super::tasks::Tasks;
use crate::Client;
use crate::document::{DecodeError, Document};

/// The last valid value of a key and those below it. It stays current until it is closed, or its last clone is dropped.
pub struct Bound<T> {
    tasks: Arc<Tasks>,
    current: Current<T>,
    /// The number of the value that [`Self::changed`] has returned last.
    seen: AtomicU64,
}

/// The options of a [`Bound`] value from the source `S`. Await it to start the binding.
#[must_use = "the binding starts only when this is awaited"]
pub struct BindBuilder<T, S = Client> {
    request: Request,
    defaults: Option<Result<Document, DecodeError>>,
    types: PhantomData<fn() -> (T, S)>,
}

impl Client {
    /// Follows a key and those below it as one document, in which `shop/db/host` is the member `host` of `db`, and
    /// [converts](crate::Value::decode) that to `T` after each change. An invalid change keeps the last valid value.
    ///
    /// ```no_run
    /// # async fn example(client: kvs_client::Client) -> Result<(), kvs_client::BindError> {
    /// #[derive(serde::Deserialize)]
    /// struct Settings {
    ///     port: u16,
    /// }
    ///
    /// let config = client.bind::<Settings>("shop").cache_file("shop.json").await?;
    /// println!("starting on port {}", config.value().port);
    /// while let Some(settings) = config.changed().await {
    ///     println!("moving to port {}", settings.port);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn bind<T: DeserializeOwned>(&self, key: &str) -> BindBuilder<T> {
        BindBuilder::new(Origin::Nodes(Box::new(self.clone())), key)
    }
}

impl<T, S> BindBuilder<T, S> {
    pub(super) fn new(origin: Origin, key: &str) -> Self {
        Self { request: Request::new(origin, key), defaults: None, types: PhantomData }
    }

    /// Sets a document that lies beneath the stored one, such as a `T` or `json!({"db/host": "localhost"})`. With `()`, only
    /// the type's own defaults count. The binding starts with the defaults alone if no node delivers valid content within
    /// three seconds, and no cache file has any.
    pub fn defaults(self, defaults: impl Serialize) -> Self {
        Self { defaults: Some(Document::of_defaults(&defaults)), ..self }
    }

    /// Keeps the last valid content in a file. The binding starts with it if no node delivers valid content within three
    /// seconds.
    pub fn cache_file(mut self, file: impl Into<PathBuf>) -> Self {
        self.request.cache_file = Some(file.into());
        self
    }
}

impl<T: DeserializeOwned + Send + Sync + 'static, S> IntoFuture for BindBuilder<T, S> {
    type Output = Result<Bound<T>, BindError>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let Self { request, defaults, .. } = self;
        Box::pin(async move {
            let (tasks, current) = binder::start(request, defaults).await?;
            Ok(Bound { tasks: Arc::new(tasks), current, seen: AtomicU64::new(0) })
        })
    }
}

impl<T> Bound<T> {
    /// The current value, which all callers share until the next change.
    pub fn value(&self) -> Arc<T> {
        self.current.borrow().0.clone()
    }

    /// Waits for a value that is newer than the last one that this has returned, and returns the newest. Returns `None` once
    /// the updates have stopped. The wait can be dropped and loses nothing.
    ///
    /// All tasks that are waiting get the value. Give each task that calls this in a loop a clone of its own, so that it also
    /// gets a change that arrives while it is busy.
    pub async fn changed(&self) -> Option<Arc<T>> {
        let (seen, mut current) = (self.seen.load(Ordering::Relaxed), self.current.subscribe());
        let newer = async {
            current.wait_for(|(_, number)| *number > seen).await.ok().map(|it| it.clone())
        };
        let (value, number) = tokio::select! {
            biased;
            newer = newer => newer?,
            () = self.tasks.shared.wait_for(State::is_stopped) => return None,
        };
        self.seen.fetch_max(number, Ordering::Relaxed);
        Some(value)
    }

    /// The time since the value was last known to be current. Up to three seconds are normal. With only the defaults, it is
    /// [`Duration::MAX`].
    pub fn age(&self) -> Duration {
        super::age(self.tasks.shared.read().current_at())
    }

    /// Why the value is not current. Invalid content takes precedence over an outage, which passes by itself.
    pub fn error(&self) -> Option<BindError> {
        let state = self.tasks.shared.read();
        let invalid = state.invalid.clone().filter(|_| !state.is_stopped());
        invalid.map(BindError::InvalidConfig).or_else(|| state.fault.clone())
    }

    /// Reports that the application cannot use a value. Until there is another one, roll calls list this binding as
    /// refusing, which undoes a checked deployment. Does nothing if the value is no longer the current one.
    pub fn refuse(&self, value: &Arc<T>) {
        self.tasks.shared.update(|state| {
            if Arc::ptr_eq(value, &self.current.borrow().0) {
                state.refuse();
            }
        });
    }

    /// Why the cache file could not be read or written the last time.
    pub fn cache_error(&self) -> Option<String> {
        self.tasks.shared.read().cache_error.clone()
    }

    /// Stops the updates for all clones, and waits until the cache file has the content of the value.
    pub async fn close(&self) {
        self.tasks.close().await;
    }
}

impl<T> Clone for Bound<T> {
    fn clone(&self) -> Self {
        let seen = AtomicU64::new(self.seen.load(Ordering::Relaxed));
        Self { tasks: self.tasks.clone(), current: self.current.clone(), seen }
    }
}

/// Omits the value, which may have secrets.
impl<T> fmt::Debug for Bound<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key = self.tasks.shared.read().replica.prefix().to_owned();
        f.debug_struct("Bound")
            .field("key", &key)
            .field("error", &self.error())
            .finish_non_exhaustive()
    }
}

impl<T, S> fmt::Debug for BindBuilder<T, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BindBuilder").field("request", &self.request).finish_non_exhaustive()
    }
}
