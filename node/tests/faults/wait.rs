//! Waits for conditions, with a deadline.

use std::thread;
use std::time::Duration;

use kvs_system::time::monotonic;

/// Far longer than anything takes on a slow machine.
pub(crate) const DEADLINE: Duration = Duration::from_mins(1);

/// Interval between checks.
const PERIOD: Duration = Duration::from_millis(5);

/// Waits until `ready` returns something. Panics with `what` after [`DEADLINE`].
pub(crate) fn until<T>(what: &str, mut ready: impl FnMut() -> Option<T>) -> T {
    let began = monotonic();
    loop {
        if let Some(ready) = ready() {
            return ready;
        }
        assert!(began.elapsed() < DEADLINE, "waited {DEADLINE:?} in vain: {what}");
        thread::park_timeout(PERIOD);
    }
}
