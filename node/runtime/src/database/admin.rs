//! What administrators requested of a running node, in addition to its settings.

use std::sync::atomic::{AtomicBool, Ordering};

pub use kvs_client::Departure;
use tokio::sync::watch;

#[derive(Debug)]
pub struct AdminState {
    read_only: AtomicBool,
    draining: watch::Sender<bool>,
    departure: watch::Sender<Option<Departure>>,
}

impl AdminState {
    /// `read_only` is saved across restarts.
    pub fn new(read_only: bool) -> Self {
        let departure = watch::Sender::new(None);
        let draining = watch::Sender::new(false);
        Self { read_only: AtomicBool::new(read_only), draining, departure }
    }

    /// Whether clients' writes are refused.
    pub fn is_read_only(&self) -> bool {
        self.read_only.load(Ordering::Acquire)
    }

    /// Whether load balancers should send no more requests.
    pub fn is_draining(&self) -> bool {
        *self.draining.borrow()
    }

    /// Waits until load balancers should send no more requests.
    pub(crate) async fn until_draining(&self) {
        // The sender exists as long as this.
        let _ = self.draining.subscribe().wait_for(|draining| *draining).await;
    }

    pub fn departure(&self) -> Option<Departure> {
        *self.departure.borrow()
    }

    /// Whether the node is no longer a member. Its data is then out of date, and is not served.
    pub fn has_left(&self) -> bool {
        self.departure() == Some(Departure::Left)
    }

    /// Receivers are notified once, when the node begins to leave. Each notification closes the connections of clients,
    /// and a later one would break off the requests of those who follow the departure.
    pub fn watch_departure(&self) -> watch::Receiver<Option<Departure>> {
        self.departure.subscribe()
    }

    pub(crate) fn set_read_only(&self, read_only: bool) {
        self.read_only.store(read_only, Ordering::Release);
    }

    pub fn set_draining(&self, draining: bool) {
        self.draining.send_replace(draining);
    }

    /// A node that has left does not return to [`Departure::Leaving`].
    pub(crate) fn depart(&self, departure: Departure) {
        self.departure.send_if_modified(|now| {
            *now != Some(Departure::Left) && now.replace(departure).is_none()
        });
    }

    pub(crate) fn cancel_departure(&self) {
        self.departure.send_if_modified(|now| {
            *now = None;
            false
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_beginning_of_a_departure_is_announced() {
        use Departure::{Leaving, Left};
        let admin = AdminState::new(false);
        let steps = [Leaving, Leaving, Left, Leaving, Left].map(|departure| {
            let connection = admin.watch_departure();
            admin.depart(departure);
            (admin.departure().unwrap(), connection.has_changed().unwrap())
        });
        let left = (Left, false);
        assert_eq!(steps, [(Leaving, true), (Leaving, false), left, left, left]);
    }
}
