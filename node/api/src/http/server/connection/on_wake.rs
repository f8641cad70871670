//! Polls a future only after it was woken, and at once if it has woken itself.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use futures_util::task::AtomicWaker;

/// How often a future is polled in one run of its task. Those that keep waking themselves then yield to other tasks.
const POLLS: usize = 3;

/// A future that is polled only after it was woken, however often its task runs for other reasons. The task of a
/// connection runs several times for each request, and what ends the connection hardly ever happens.
///
/// If the future wakes itself, it is polled again without the scheduler, which would wake another thread in vain. A connection
/// does so twice for each request with a body: its handler asks it for the body, and it passes the body to the handler.
pub(super) struct OnWake<F> {
    future: Pin<Box<F>>,
    signal: Arc<Signal>,
    /// Of `signal`, for the future.
    waker: Waker,
}

struct Signal {
    is_woken: AtomicBool,
    task: AtomicWaker,
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.is_woken.store(true, Ordering::Release);
        self.task.wake();
    }
}

impl<F: Future> OnWake<F> {
    pub(super) fn new(future: F) -> Self {
        let signal = Arc::new(Signal { is_woken: AtomicBool::new(true), task: AtomicWaker::new() });
        Self { future: Box::pin(future), waker: signal.clone().into(), signal }
    }
}

impl<F: Future> Future for OnWake<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let Self { future, signal, waker } = &mut *self;
        for _ in 0..POLLS {
            // Before the check, so that no wake is missed.
            signal.task.register(context.waker());
            if !signal.is_woken.swap(false, Ordering::AcqRel) {
                return Poll::Pending;
            }
            // A wake during the poll only sets the flag.
            drop(signal.task.take());
            if let ready @ Poll::Ready(_) = future.as_mut().poll(&mut Context::from_waker(waker)) {
                return ready;
            }
        }
        signal.task.register(context.waker());
        if signal.is_woken.load(Ordering::Acquire) {
            context.waker().wake_by_ref();
        }
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::poll_fn;

    use super::*;

    #[test]
    fn a_future_is_polled_again_only_after_it_was_woken() {
        let (sender, mut receiver) = tokio::sync::oneshot::channel::<()>();
        let polls = Cell::new(0);
        let mut waiting = OnWake::new(poll_fn(|context| {
            polls.set(polls.get() + 1);
            Pin::new(&mut receiver).poll(context)
        }));
        let mut poll = || Pin::new(&mut waiting).poll(&mut Context::from_waker(Waker::noop()));
        assert!(poll().is_pending() && poll().is_pending());
        assert_eq!(polls.get(), 1);
        sender.send(()).unwrap();
        assert!(poll().is_ready());
        assert_eq!(polls.get(), 2);
    }

    #[test]
    fn a_future_that_wakes_itself_wakes_its_task_only_if_it_keeps_doing_so() {
        for (wakes, is_task_woken) in [(1, false), (POLLS - 1, false), (POLLS, true)] {
            let polls = Cell::new(0);
            let mut waking = OnWake::new(poll_fn(|context| {
                if polls.replace(polls.get() + 1) < wakes {
                    context.waker().wake_by_ref();
                }
                Poll::<()>::Pending
            }));
            let task =
                Arc::new(Signal { is_woken: AtomicBool::new(false), task: AtomicWaker::new() });
            let waker = Waker::from(task.clone());
            assert!(Pin::new(&mut waking).poll(&mut Context::from_waker(&waker)).is_pending());
            assert_eq!(polls.get(), POLLS.min(wakes + 1));
            assert_eq!(task.is_woken.load(Ordering::Acquire), is_task_woken);
        }
    }
}
