//! The tasks of a copy, which end with it.

use tokio::sync::Mutex;
use tokio::task::JoinHandle;

use super::error::BindError;
use super::state::{Shared, State};

/// Closes the copy when it is dropped.
#[derive(Debug)]
pub(super) struct Tasks {
    pub(super) shared: Shared,
    handles: Mutex<Vec<JoinHandle<()>>>,
}

/// Reports that a task has ended before its copy.
struct Guard(Shared);

impl Tasks {
    pub(super) fn new(shared: Shared) -> Self {
        Self { shared, handles: Mutex::default() }
    }

    /// Runs work that is cancelled when the copy stops.
    pub(super) fn spawn(&mut self, work: impl Future<Output = ()> + Send + 'static) {
        let shared = self.shared.clone();
        self.spawn_to_end(async move {
            tokio::select! {
                () = shared.wait_for(State::is_stopped) => {}
                () = work => {}
            }
        });
    }

    /// Runs work that ends by itself once the copy has stopped.
    #[expect(
        clippy::disallowed_methods,
        reason = "applications do not have the tracker of the node"
    )]
    pub(super) fn spawn_to_end(&mut self, work: impl Future<Output = ()> + Send + 'static) {
        let guard = Guard(self.shared.clone());
        self.handles.get_mut().push(tokio::spawn(async move {
            let _guard = guard;
            work.await;
        }));
    }

    pub(super) async fn close(&self) {
        self.shared.update(State::close);
        let mut handles = self.handles.lock().await;
        while let Some(handle) = handles.last_mut() {
            drop(handle.await);
            handles.pop();
        }
    }
}

impl Drop for Tasks {
    fn drop(&mut self) {
        self.shared.update(State::close);
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        let reason = if std::thread::panicking() {
            "the updates have stopped, because their task has panicked"
        } else {
            "the updates have stopped, because their Tokio runtime has shut down"
        };
        self.0.update(|state| state.fail(BindError::Stopped(reason)));
    }
}
