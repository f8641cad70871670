//! The start of a copy or a binding: the wait for the first content, and what happens without it.

use std::path::PathBuf;
use std::time::Duration;

use kvs_types::{Key, causes::with_causes};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use super::cache::Cache;
use super::error::{BindError, InvalidConfig};
use super::fake::FakeStore;
use super::state::{Kind, Shared, Snapshot};
use super::tasks::Tasks;
use super::updates::Updates;
use crate::client::servers::{FIRST_PATIENCE, Servers};
use crate::client::{retry, trim_prefix};
use crate::{Client, ClientError, Instance, RefusalReason};

const NO_CONTENT: &str = "no node has delivered the content in time";

#[derive(Clone, Debug)]
pub(super) enum Origin {
    Nodes(Box<Client>),
    Fake(FakeStore),
}

#[derive(Debug)]
pub(super) struct Request {
    pub(super) origin: Origin,
    pub(super) prefix: String,
    pub(super) cache_file: Option<PathBuf>,
}

pub(super) struct Starting {
    tasks: Tasks,
    cache: Option<Cache>,
    /// The content of the cache file, if that was usable.
    pub(super) saved: Option<Snapshot>,
    /// `None` once the content is there.
    load: Option<FirstLoad>,
    /// The response of another server than a node, which fails a start without a fallback.
    misrouted: Option<ClientError>,
}

struct FirstLoad {
    outcome: oneshot::Receiver<Result<(), ClientError>>,
    began: Instant,
    timeout: Duration,
}

impl Request {
    pub(super) fn new(origin: Origin, prefix: &str) -> Self {
        Self { origin, prefix: trim_prefix(prefix).to_owned(), cache_file: None }
    }

    pub(super) async fn start(self, kind: Kind) -> Result<Starting, ClientError> {
        if !self.prefix.is_empty() {
            let invalid = |source| ClientError::Key { key: self.prefix.clone(), source };
            Key::client(&self.prefix).map_err(invalid)?;
        }
        let shared = Shared::new(&self.prefix, kind);
        let mut tasks = Tasks::new(shared.clone());
        let client = match self.origin {
            Origin::Nodes(client) => client,
            Origin::Fake(store) => {
                store.feed(shared);
                return Ok(Starting {
                    tasks,
                    cache: None,
                    saved: None,
                    load: None,
                    misrouted: None,
                });
            }
        };
        let cache = self.cache_file.map(|file| Cache::new(file, shared.clone()));
        let saved = match &cache {
            Some(cache) if cache.load().await => Some(shared.read().snapshot()),
            _ => None,
        };
        let (started, outcome) = oneshot::channel();
        tasks.spawn(Updates::new(&client, shared, kind, started).run());
        let load =
            FirstLoad { outcome, began: Instant::now(), timeout: Servers::of(&client).timeout };
        Ok(Starting { tasks, cache, saved, load: Some(load), misrouted: None })
    }
}

impl Starting {
    pub(super) const fn shared(&self) -> &Shared {
        &self.tasks.shared
    }

    /// Returns whether the content has arrived within the time that a start with a fallback waits.
    pub(super) async fn wait_briefly(&mut self) -> Result<bool, ClientError> {
        match self.wait(FIRST_PATIENCE).await {
            Err(error) if retry::is_misrouted(&error) => {
                self.misrouted = Some(error);
                Ok(false)
            }
            outcome => outcome,
        }
    }

    /// Waits until the client's timeout. The error also has the `reasons` why there is no fallback.
    pub(super) async fn wait_fully(&mut self, reasons: &[String]) -> Result<(), ClientError> {
        if let Some(error) = self.misrouted.take() {
            return Err(error);
        }
        if self.wait(Duration::MAX).await? {
            return Ok(());
        }
        let state = self.shared().read();
        let cause = state.fault.as_ref().map_or(NO_CONTENT.to_owned(), |fault| with_causes(fault));
        let causes = [&[cause], state.cache_error.as_slice(), reasons].concat();
        Err(retry::unavailable(causes.join("; ")))
    }

    /// Reports that the start goes on with a `fallback`, also if no attempt has failed yet.
    pub(super) fn fall_back(&self, fallback: &str) {
        self.shared().update(|state| {
            if !state.replica.is_loaded() {
                state.fault.get_or_insert_with(|| BindError::Unavailable(NO_CONTENT.to_owned()));
            }
            let prefix = state.replica.prefix();
            state.warn(format!("the live copy of {prefix:?} starts with {fallback}: {NO_CONTENT}"));
        });
    }

    /// Tells the node that the start fails, since no roll call will find this instance.
    pub(super) async fn report_failure(&self, invalid: &InvalidConfig) {
        let Some(node) = self.shared().update(|state| state.first_node.take()) else { return };
        let (name, prefixes) = (super::instance::name(), vec![invalid.key.clone()]);
        let (reason, path) = (Some(RefusalReason::Invalid), invalid.reported_path());
        node.report_failed_start(Instance { name, prefixes, reason, path, ..Instance::default() })
            .await;
    }

    /// The cache file has the first content when this returns.
    pub(super) async fn finish(self) -> Tasks {
        let Self { mut tasks, cache, load, .. } = self;
        // From now on, the follower reports a refusal itself.
        drop(load);
        let loaded = tasks.shared.update(|state| {
            state.first_node.take().filter(|_| state.invalid.is_none())?;
            Some((state.replica.prefix().to_owned(), state.replica.items().len()))
        });
        if let Some((prefix, count)) = loaded {
            log::info!("the live copy of {prefix:?} uses {count} keys from the store");
        }
        if let Some(mut cache) = cache {
            cache.save().await;
            tasks.spawn_to_end(cache.keep_current());
        }
        tasks
    }

    async fn wait(&mut self, limit: Duration) -> Result<bool, ClientError> {
        let Some(load) = &mut self.load else { return Ok(true) };
        let left = limit.min(load.timeout).saturating_sub(load.began.elapsed());
        match timeout(left, &mut load.outcome).await {
            Ok(Ok(outcome)) => outcome?,
            Ok(Err(_ended)) => {
                return Err(retry::unavailable("the updates have stopped".to_owned()));
            }
            Err(_elapsed) => return Ok(self.shared().read().replica.is_loaded()),
        }
        self.load = None;
        Ok(true)
    }
}
