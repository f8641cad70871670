//! Waits for a condition with a deadline.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::failure::Failure;

/// Interval between checks.
const EVERY: Duration = Duration::from_millis(200);

/// Waits until `look` returns a value; returns the time that took, too. Failed checks are repeated.
pub(crate) async fn until<T>(
    what: &str,
    within: Duration,
    mut look: impl AsyncFnMut() -> Result<Option<T>, Failure>,
) -> Result<(T, Duration), Failure> {
    let began = Instant::now();
    let mut last = String::new();
    loop {
        match look().await {
            Ok(Some(found)) => return Ok((found, began.elapsed())),
            Ok(None) => {}
            Err(failure) => last = format!(" (the last check failed: {failure})"),
        }
        if began.elapsed() > within {
            return Err(Failure::new(format!("not within {within:?}: {what}{last}")));
        }
        sleep(EVERY).await;
    }
}
