//! Waits for conditions, never for a fixed time.

use std::fmt::Display;
use std::time::Duration;

use kvs_system::time::monotonic;

/// Far longer than anything takes on a slow machine.
pub const DEADLINE: Duration = Duration::from_mins(1);

/// The result of one attempt. `true`, `Some` and `Ok` end the wait.
pub trait Attempt {
    type Output;

    /// The error is the reason, if there is one, as a suffix for the message of a failed test.
    fn finish(self) -> Result<Self::Output, String>;
}

impl Attempt for bool {
    type Output = ();

    fn finish(self) -> Result<(), String> {
        self.then_some(()).finish()
    }
}

impl<T> Attempt for Option<T> {
    type Output = T;

    fn finish(self) -> Result<T, String> {
        self.ok_or_else(String::new)
    }
}

impl<T, E: Display> Attempt for Result<T, E> {
    type Output = T;

    fn finish(self) -> Result<T, String> {
        self.map_err(|error| format!("; the last error was: {error}"))
    }
}

/// Repeats an attempt until it succeeds, and returns its result. Panics with `what` after [`DEADLINE`].
pub async fn until<A: Attempt>(what: &str, mut attempt: impl AsyncFnMut() -> A) -> A::Output {
    let (began, mut reason) = (monotonic(), String::new());
    let attempts = async {
        loop {
            match attempt().await.finish() {
                Ok(output) => return output,
                Err(why) => reason = why,
            }
            tokio::time::sleep(pause(began.elapsed())).await;
        }
    };
    let output = tokio::time::timeout(DEADLINE, attempts).await;
    output.unwrap_or_else(|_late| panic!("not within {DEADLINE:?}: {what}{reason}"))
}

/// Like [`until`], for tests that are not asynchronous.
pub fn block_until<A: Attempt>(what: &str, mut attempt: impl FnMut() -> A) -> A::Output {
    let began = monotonic();
    loop {
        let reason = match attempt().finish() {
            Ok(output) => return output,
            Err(reason) => reason,
        };
        assert!(began.elapsed() < DEADLINE, "not within {DEADLINE:?}: {what}{reason}");
        std::thread::park_timeout(pause(began.elapsed()));
    }
}

/// Short waits end promptly, and long ones leave the processors to the nodes.
fn pause(waited: Duration) -> Duration {
    (waited / 10).clamp(Duration::from_millis(1), Duration::from_millis(200))
}
