//! How one run of a node ends: a restart, the stages of a stop, a fatal error, and the tasks that it waits for.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::runtime::Handle;
use tokio::sync::SetOnce;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

#[derive(Debug)]
pub struct Lifecycle {
    /// Cancelled to request a restart.
    restart: CancellationToken,
    /// Whether the restart is to read the configuration again.
    wants_new_settings: AtomicBool,
    draining: CancellationToken,
    ending_streams: CancellationToken,
    finishing_requests: CancellationToken,
    ending_tasks: CancellationToken,
    /// The fatal error after which the node stops.
    failure: SetOnce<String>,
    tasks: TaskTracker,
}

impl Lifecycle {
    pub(super) fn new() -> Self {
        let ending_tasks = CancellationToken::new();
        // A node without a server for clients stops all at once.
        let finishing_requests = ending_tasks.child_token();
        Self {
            restart: CancellationToken::new(),
            wants_new_settings: AtomicBool::new(false),
            draining: CancellationToken::new(),
            ending_streams: finishing_requests.child_token(),
            finishing_requests,
            ending_tasks,
            failure: SetOnce::new(),
            tasks: TaskTracker::new(),
        }
    }

    /// Requests a restart of the node within its process, with what its store has then.
    pub fn request_restart(&self) {
        self.restart.cancel();
    }

    /// Like [`Self::request_restart`], with the settings that the configuration has then.
    pub fn request_restart_with_new_settings(&self) {
        self.wants_new_settings.store(true, Ordering::Release);
        self.request_restart();
    }

    pub fn wants_new_settings(&self) -> bool {
        self.wants_new_settings.load(Ordering::Acquire)
    }

    pub fn is_restart_requested(&self) -> bool {
        self.restart.is_cancelled()
    }

    /// Waits until a restart is requested.
    pub async fn until_restart_requested(&self) {
        self.restart.cancelled().await;
    }

    /// Asks clients to connect elsewhere, shortly before the node stops. It still serves requests.
    pub fn begin_draining(&self) {
        self.draining.cancel();
    }

    /// Cancelled by [`Self::begin_draining`].
    pub const fn draining(&self) -> &CancellationToken {
        &self.draining
    }

    /// Cancelled when the node stops accepting connections of clients, and only finishes requests in flight. What would
    /// keep a client waiting ends then: streams of changes and blocking queries. Replication goes on.
    pub const fn finishing_requests(&self) -> &CancellationToken {
        &self.finishing_requests
    }

    /// Cancelled with [`Self::finishing_requests`], or when the node has left its cluster and learns of no more changes.
    pub const fn ending_streams(&self) -> &CancellationToken {
        &self.ending_streams
    }

    /// Cancelled after the last request of a client, when another node was sent its writes. Replication, backups and
    /// maintenance end then.
    pub const fn ending_tasks(&self) -> &CancellationToken {
        &self.ending_tasks
    }

    /// Stops the node after an error that it cannot recover from.
    pub(crate) fn fail(&self, reason: String) {
        tracing::error!(reason, "the node stops after a fatal error");
        // Later errors are consequences of the first.
        let _ = self.failure.set(reason);
    }

    /// Waits until a fatal error.
    pub async fn until_failed(&self) {
        self.failure.wait().await;
    }

    /// Why the node stopped by itself.
    pub fn failure_reason(&self) -> String {
        let known = self.failure.get().cloned();
        known.unwrap_or_else(|| "the node ended by itself; its log has the reason".to_owned())
    }

    /// Runs a task that the node waits for when it stops. It must end once [`Self::ending_tasks`] is cancelled, or after
    /// a bounded time.
    pub fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        // Tasks are boxed, since Tokio's code is compiled again for each type: see `kvs_system::task`.
        self.tasks.spawn(task.boxed())
    }

    /// Runs a task that may be interrupted anywhere, until [`Self::ending_tasks`] is cancelled.
    pub fn spawn_until_stop(&self, task: impl Future<Output: Send> + Send + 'static) {
        let task = task.map(drop).boxed();
        self.spawn(self.ending_tasks.clone().run_until_cancelled_owned(task));
    }

    /// Sleeps between two steps of a task that must finish each of them. `None` if the task has to end.
    pub async fn pause(&self, time: Duration) -> Option<()> {
        self.ending_tasks.run_until_cancelled(tokio::time::sleep(time)).await
    }

    /// Like [`Self::spawn`], from a thread outside the runtime.
    pub(crate) fn spawn_on<T: Send + 'static>(
        &self,
        runtime: &Handle,
        task: impl Future<Output = T> + Send + 'static,
    ) {
        drop(self.tasks.spawn_on(task.map(drop).boxed(), runtime));
    }

    pub(crate) const fn tasks(&self) -> &TaskTracker {
        &self.tasks
    }
}
