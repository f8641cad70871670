//! Limits the time and the stack of the check that runs on this thread.
//!
//! The library passes no context to the accessors of a value, and they cannot return an error. So the budget is local to
//! the thread, and a check that exceeds it is ended by unwinding, without the message of a panic.

use std::cell::Cell;
use std::panic::{self, AssertUnwindSafe};
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};
use thiserror::Error;

/// Time of the processor, so that a busy machine refuses no more values than an idle one.
const MAX_TIME: Duration = Duration::from_secs(1);
/// Threads have 2 MiB.
const MAX_STACK: usize = 768 << 10;
/// A step takes some nanoseconds at most. After this many, a quick check gives up, and others look at the clock.
const SLICE: usize = 200_000;
/// The steps of one access to a value.
const ACCESS: usize = 32;
/// The most steps for one text. A search cannot be interrupted, and in the worst case it takes a step for each byte and
/// each part of the regular expression.
const MAX_SEARCH: usize = 100_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effort {
    Quick,
    Full,
}

#[derive(Clone, Copy, Debug, Error)]
pub(crate) enum Exceeded {
    #[error("the check takes more than {MAX_TIME:?}; simplify the schema, or split the value")]
    Time,
    #[error("the references of the schema nest too deeply for this value")]
    Stack,
    #[error(
        "a text has more than {0} bytes, the most that the patterns of this schema can search in time; use \
         maxLength instead of large counts in them"
    )]
    Search(usize),
}

#[derive(Clone, Copy)]
struct Budget {
    /// What is left of the present slice.
    steps: usize,
    /// Nothing for a quick check.
    deadline: Option<Duration>,
    stack_start: usize,
    regex_size: usize,
}

thread_local! {
    static BUDGET: Cell<Option<Budget>> = const { Cell::new(None) };
}

pub(crate) fn within<T>(
    effort: Effort,
    regex_size: usize,
    check: impl FnOnce() -> T,
) -> Result<T, Exceeded> {
    let deadline = (effort == Effort::Full).then(|| processor_time() + MAX_TIME);
    BUDGET.set(Some(Budget { steps: SLICE, deadline, stack_start: stack_position(), regex_size }));
    let result = panic::catch_unwind(AssertUnwindSafe(check));
    BUDGET.set(None);
    result
        .map_err(|payload| *payload.downcast().unwrap_or_else(|other| panic::resume_unwind(other)))
}

/// Counts an access that takes this many further steps.
pub(crate) fn spend(steps: usize) {
    let Some(budget) = BUDGET.get() else { return };
    if budget.stack_start.abs_diff(stack_position()) > MAX_STACK {
        stop(Exceeded::Stack);
    }
    let steps = budget.steps.checked_sub(steps.saturating_add(ACCESS)).unwrap_or_else(|| {
        if budget.deadline.is_some_and(|deadline| processor_time() < deadline) {
            SLICE
        } else {
            stop(Exceeded::Time)
        }
    });
    BUDGET.set(Some(Budget { steps, ..budget }));
}

/// Ends a quick check, and any other whose time is over. For work that is not counted in steps.
pub(crate) fn check_time() {
    spend(SLICE);
}

/// Counts an access to a text that a regular expression may search.
pub(crate) fn spend_on_search(text: &str) {
    let regex_size = BUDGET.get().map_or(1, |budget| budget.regex_size);
    let steps = text.len().saturating_mul(regex_size);
    if steps > MAX_SEARCH {
        stop(Exceeded::Search(MAX_SEARCH / regex_size));
    }
    spend(steps);
}

fn stop(exceeded: Exceeded) -> ! {
    panic::resume_unwind(Box::new(exceeded))
}

fn processor_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap_or_default()
}

fn stack_position() -> usize {
    let local = 0_u8;
    std::ptr::from_ref(std::hint::black_box(&local)).addr()
}
