//! Keeps the large bodies of one user from taking all processors of a shared node. Each needs a seat before it is read.
//!
//! A seat ends with the success of its request, or after [`SEAT_TIME`]. So a request that waits for its client or the disk
//! soon makes way for the next, and a client that repeats refused requests is slowed down.

use std::future::pending;
use std::time::Duration;

use kvs_core::audit::Subject;
use kvs_runtime::database::Database;
use kvs_storage::pool::Lease;
use tokio::sync::oneshot;
use tokio::time::timeout;

const SEAT_TIME: Duration = Duration::from_millis(5);

/// If it is dropped, the seat lasts for its whole time.
pub(super) struct Seat(oneshot::Sender<()>);

impl Seat {
    /// `None` if the node is not shared.
    pub(super) async fn take(database: &Database, user: Subject) -> Option<Self> {
        if !database.writer().sharing().is_shared() {
            return None;
        }
        let (seat, holding) = Self::hold(database.pools().upload_seats.take(user, 1).await);
        database.lifecycle().spawn_until_stop(holding);
        Some(seat)
    }

    pub(super) fn leave(self) {
        // Fails if the time is over.
        let _ = self.0.send(());
    }

    fn hold(lease: Lease) -> (Self, impl Future<Output = ()> + Send) {
        let (seat, left) = oneshot::channel();
        let leaving = async {
            if left.await.is_err() {
                pending::<()>().await;
            }
        };
        let holding = async {
            let _elapsed = timeout(SEAT_TIME, leaving).await;
            drop(lease);
        };
        (Self(seat), holding)
    }
}

#[cfg(test)]
mod tests {
    use kvs_storage::pool::Pool;
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_success_ends_a_seat_early_and_nothing_prolongs_it() {
        let pool = Pool::new(1, 1);
        let time_after = async |request: fn(Seat) -> Option<Seat>| {
            let (seat, holding) = Seat::hold(pool.try_take(Subject::Anonymous, 1).unwrap());
            let (_kept, start) = (request(seat), Instant::now());
            holding.await;
            start.elapsed()
        };
        let succeeds = |seat: Seat| {
            seat.leave();
            None
        };
        assert_eq!(time_after(succeeds).await, Duration::ZERO);
        assert_eq!(time_after(|_refused| None).await, SEAT_TIME);
        assert_eq!(time_after(Some).await, SEAT_TIME, "a stalled upload");
    }
}
