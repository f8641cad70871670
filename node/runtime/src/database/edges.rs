//! What a store knows as an edge and as a hub. It is kept in system records, and here in memory.

mod change;
mod known;
mod record;
mod routes;
mod silence;
pub mod terms;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use kvs_core::timekeeper::Now;
use kvs_core::{Key, Timestamp, UserId, Version, rules};
use kvs_edge::mirror::State;
use kvs_edge::status::Direction;
use kvs_storage::clock::NodeClock;
use kvs_storage::records;
use kvs_storage::store::{Read, StoreError, rows};
use kvs_storage::writer::{CommitObserver, Outcome};
use tokio::sync::{Mutex, MutexGuard, watch};

pub(super) use self::change::describe_change;
pub use self::known::{KnownEdges, Received};
use self::record::FOLDER;
pub use self::record::{EdgeRecord, OwnMirror, StoredReport};
pub use self::routes::Routes;
pub use self::silence::Arrival;

#[derive(Debug, Default)]
pub struct Edges {
    /// Spares the requests of other stores the lock.
    is_used: AtomicBool,
    known: RwLock<KnownEdges>,
    assignments: watch::Sender<()>,
    /// [`State::is_partial`] of the saved state.
    is_partial: watch::Sender<bool>,
    administration: Mutex<()>,
    /// `None` if the store is only inspected.
    clock: Option<Arc<NodeClock>>,
}

impl Edges {
    pub(crate) fn load(store: &dyn Read) -> Result<Self, StoreError> {
        Self::resume(store, Timestamp::MIN, None)
    }

    /// For a node that has stopped with the timestamp `last`.
    pub(super) fn resume(
        store: &dyn Read,
        last: Timestamp,
        clock: Option<Arc<NodeClock>>,
    ) -> Result<Self, StoreError> {
        let edges = Self { clock, ..Self::default() };
        for (row_key, version) in records::versions_in(store, rows::system_range(FOLDER)?)? {
            edges.update(&rows::record_of(&row_key)?.key, &version, last.millis().into());
        }
        Ok(edges)
    }

    /// `None` if the store never was an edge or a hub.
    pub fn read(&self) -> Option<RwLockReadGuard<'_, KnownEdges>> {
        let is_used = self.is_used.load(Ordering::Acquire);
        is_used.then(|| self.known.read().unwrap_or_else(PoisonError::into_inner))
    }

    pub fn write(&self) -> RwLockWriteGuard<'_, KnownEdges> {
        self.is_used.store(true, Ordering::Release);
        self.known.write().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn is_edge(&self, user: UserId) -> bool {
        self.read().is_some_and(|known| known.terms.contains_key(&user))
    }

    /// Whether this store was an edge, and is none now.
    pub fn has_left(&self) -> bool {
        self.read().is_some_and(|known| known.own.is_none() && known.evicting.is_some())
    }

    pub fn routes(&self) -> Arc<Routes> {
        self.read().map_or_default(|known| known.routes.clone())
    }

    /// Is notified when the assignment of any edge may have changed.
    pub fn assignments(&self) -> watch::Receiver<()> {
        self.assignments.subscribe()
    }

    pub(crate) fn note_new_assignments(&self) {
        self.assignments.send_replace(());
    }

    /// Waits until this store is no edge that may have half of a deployment.
    pub async fn until_whole(&self) {
        let mut is_partial = self.is_partial.subscribe();
        // Boxed: each idle watcher would otherwise keep the memory for it.
        let _sender_is_here = Box::pin(is_partial.wait_for(|is_partial| !is_partial)).await.is_ok();
    }

    /// Hold it from reading terms, routes or the state of a stopped mirror until their change is saved.
    pub async fn turn_of_administrators(&self) -> MutexGuard<'_, ()> {
        self.administration.lock().await
    }

    pub fn own(&self) -> Option<Box<OwnMirror>> {
        self.read()?.own.clone()
    }

    /// `None` if this store never was an edge.
    pub(super) fn evicting(&self) -> Option<Arc<State>> {
        self.read()?.evicting.clone()
    }

    /// Up to where the hub has the deletes of this store. Only a tombstone deletes a key there, so later ones must stay.
    pub fn purge_limit(&self) -> Timestamp {
        let limit = || {
            let known = self.read()?;
            let state = &known.own.as_ref()?.state;
            state.status.in_direction(Direction::Push).next().map(|_| state.confirmed_up_to)
        };
        limit().unwrap_or(Timestamp::MAX)
    }

    fn update(&self, key: &Key, version: &Version, now: Now) {
        if !kvs_edge::is_within(key.as_str(), FOLDER) {
            return;
        }
        let Some(record) = rules::parse(version) else { return };
        let is_assignment = matches!(record, EdgeRecord::Grant(..) | EdgeRecord::Authority(_));
        let mut known = self.write();
        known.apply(record, version, now);
        let is_partial = known.own.as_ref().is_some_and(|own| own.state.is_partial);
        self.is_partial.send_if_modified(|was| std::mem::replace(was, is_partial) != is_partial);
        drop(known);
        if is_assignment {
            self.note_new_assignments();
        }
    }
}

impl CommitObserver for Edges {
    fn committed(&self, outcome: &Outcome) {
        let Some(clock) = &self.clock else { return };
        for (key, version) in &outcome.system {
            self.update(key, version, clock.read());
        }
    }
}
