//! The alarm on systems without Linux's `timerfd`.

use std::io;

use tokio::time::{Instant, sleep_until};

/// A timer of tokio. It can be a millisecond late, which then counts as latency of a request at a fixed rate. A closed
/// loop, as in `kvs bench`, never waits for it.
#[derive(Debug, Default)]
pub struct Alarm(());

impl Alarm {
    /// Waits until `due`.
    pub async fn wait(&mut self, due: Instant) -> io::Result<()> {
        if due > Instant::now() {
            sleep_until(due).await;
        }
        Ok(())
    }
}
