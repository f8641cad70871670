//! `kill -9` at random moments. Every acknowledged write is there byte for byte, no deleted key comes back, readers of
//! `_changes` miss nothing, and the digest tree matches the records.

use std::time::Duration;

use crate::faults::trial::Trial;
use crate::support::{Home, SMALL_FILES, seed};

#[tokio::test(flavor = "multi_thread")]
async fn no_acknowledged_write_is_lost_by_kill_9() {
    let trial = Trial::new(Home::new(SMALL_FILES), None, Duration::ZERO);
    trial.run(seed::rounds(6)).await.print("kill_9");
}
