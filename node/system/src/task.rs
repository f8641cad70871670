//! Starts Tokio's blocking tasks without telling it their types.
//!
//! Tokio's code for a task is generic, so each closure or future that is passed to it directly gets a copy of several
//! kilobytes. These copies would be a tenth of the node, and of the time to compile it. Futures are boxed for the same reason
//! where they are spawned.

use std::any::Any;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::task::{JoinError, JoinHandle};

type AnyResult = Box<dyn Any + Send>;

/// Like [`tokio::task::spawn_blocking`]: the work begins at once, and goes on if its handle is dropped.
pub fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> BlockingTask<T> {
    BlockingTask(spawn_boxed(Box::new(|| Box::new(work()))), PhantomData)
}

/// Waits for the result of [`spawn_blocking`].
#[derive(Debug)]
pub struct BlockingTask<T>(JoinHandle<AnyResult>, PhantomData<fn() -> T>);

impl<T> BlockingTask<T> {
    pub fn is_finished(&self) -> bool {
        self.0.is_finished()
    }
}

impl<T: 'static> Future for BlockingTask<T> {
    type Output = Result<T, JoinError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let polled = Pin::new(&mut self.0).poll(context);
        polled.map_ok(|result| *result.downcast().expect("`spawn_blocking` has boxed this type"))
    }
}

#[expect(clippy::disallowed_methods, reason = "this is the one copy")]
fn spawn_boxed(work: Box<dyn FnOnce() -> AnyResult + Send>) -> JoinHandle<AnyResult> {
    tokio::task::spawn_blocking(work)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_task_returns_its_result_or_its_panic() {
        assert_eq!(spawn_blocking(|| vec![1, 2]).await.unwrap(), [1, 2]);
        assert!(spawn_blocking::<()>(|| panic!("on purpose")).await.unwrap_err().is_panic());
    }

    #[tokio::test]
    async fn a_task_runs_although_nothing_waits_for_it() {
        let (sender, receiver) = tokio::sync::oneshot::channel();
        drop(spawn_blocking(|| sender.send(7)));
        assert_eq!(receiver.await, Ok(7));
    }
}
