//! The check that the other tests rely on notices a lost write.

use crate::faults::inspect;
use crate::faults::io_errors::put;
use crate::support::{Home, Ledger, SMALL_FILES, Seed};

#[tokio::test(flavor = "multi_thread")]
#[should_panic(expected = "lost: k/1")]
async fn a_write_that_disappears_fails_the_check() {
    let (home, ledger) = (Home::new(SMALL_FILES), Ledger::new(Seed::choose()));
    let node = home.start_ready().await;
    let client = node.client();
    for number in 0..3 {
        put(&client, &ledger, number).await.unwrap();
    }
    // The ledger does not learn of this.
    client.delete("k/1").await.unwrap();
    inspect::check(&client, &ledger).await;
}
