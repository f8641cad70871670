//! A client that waits for changes, as roll calls see it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kvs_storage::records::ChangesCursor;
use kvs_storage::records::roll_calls::{Call, MarkerPosition};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::RollCalls;

#[derive(Debug, Default)]
pub struct Client {
    pub user: String,
    /// Only an edge has one before it answers.
    pub name: String,
    pub prefixes: Vec<String>,
    /// Whether it answers roll calls. Otherwise it counts as unknown.
    pub answers: bool,
    /// The ids of calls that it has got on earlier requests.
    pub heard: Vec<String>,
}

impl Client {
    /// What the node can recognize of a client that returns.
    pub(super) fn identity(&self) -> [String; 2] {
        [self.user.clone(), self.name.clone()]
    }
}

/// The client takes part in roll calls until this is dropped.
#[derive(Debug)]
pub struct Listener {
    pub(super) roll_calls: Arc<RollCalls>,
    pub(super) id: u64,
    pub(super) inbox: Arc<Inbox>,
}

#[derive(Debug)]
pub(super) struct Inbox {
    pub(super) client: Client,
    markers: Mutex<Vec<Marker>>,
    arrival: Notify,
}

/// A question that the client has yet to get.
#[derive(Clone, Debug)]
pub(super) struct Marker {
    pub(super) call: Arc<Call>,
    pub(super) position: MarkerPosition,
    pub(super) until: Instant,
}

impl Inbox {
    pub(super) fn new(client: Client) -> Self {
        Self { client, markers: Mutex::default(), arrival: Notify::new() }
    }

    pub(super) fn add(&self, marker: Marker) {
        self.markers().push(marker);
        self.arrival.notify_one();
    }

    pub(super) fn markers(&self) -> MutexGuard<'_, Vec<Marker>> {
        let mut markers = self.markers.lock().unwrap_or_else(PoisonError::into_inner);
        markers.retain(|marker| Instant::now() < marker.until);
        markers
    }
}

impl Listener {
    /// Waits until there may be a new marker.
    pub async fn called(&self) {
        self.inbox.arrival.notified().await;
    }

    /// Up to where the client has to read for all of its markers, if it has any.
    pub fn awaited(&self) -> Option<MarkerPosition> {
        self.inbox.markers().iter().map(|marker| marker.position).max()
    }

    /// The calls whose markers follow a whole page that ends at this cursor.
    pub fn take_calls(&self, cursor: &ChangesCursor) -> Vec<Arc<Call>> {
        let mut markers = self.inbox.markers();
        let reached = markers.extract_if(.., |marker| marker.position.is_reached_by(cursor));
        reached.map(|marker| marker.call).collect()
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.roll_calls.lock().leave(self.id, Instant::now());
    }
}
