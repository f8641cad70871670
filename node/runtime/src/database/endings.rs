//! Follows the records by which access can end, so that the node can keep them beside its backups.

use std::sync::{Mutex, MutexGuard, PoisonError};

use kvs_core::store_merge::endings::Endings;
use kvs_core::{Kind, Prefix, RecordId, UnixMillis};
use kvs_storage::store::{Column, Read, StoreError, rows};
use kvs_storage::writer::{CommitObserver, Outcome};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// What was committed since the start, and what was added from the store and from earlier runs.
#[derive(Debug, Default)]
pub(crate) struct KnownEndings {
    known: Mutex<Endings>,
    /// The number of changes since the start.
    changes: watch::Sender<u64>,
}

impl KnownEndings {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Endings> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    pub(crate) fn note_secrets(&self, fingerprints: &[String], now: UnixMillis) {
        if self.lock().note_secrets(fingerprints, now) {
            self.changes.send_modify(|count| *count += 1);
        }
    }

    /// Adds the records that a store had before the start. Blocks, but does not hold up the writer.
    pub(crate) fn load(
        &self,
        store: &dyn Read,
        stop: &CancellationToken,
    ) -> Result<(), StoreError> {
        let folders = Endings::FOLDERS.map(rows::system_range);
        for range in folders.into_iter().chain([Ok(Prefix::Root.range(Kind::Meta))]) {
            let (start, end) = range?;
            let mut data = store.scan_once(Column::Data, &start, &end);
            while let Some((row_key, row)) = data.next()? {
                if stop.is_cancelled() {
                    return Err(StoreError::Failed("the node is stopping".into()));
                }
                let record = rows::record_of(row_key)?;
                if record.kind == Kind::Meta || Endings::includes(&record.key) {
                    let (_, version) = rows::decode(row_key, row.to_vec())?;
                    self.lock().add(&record, &version);
                }
            }
        }
        Ok(())
    }
}

impl CommitObserver for KnownEndings {
    fn committed(&self, outcome: &Outcome) {
        let system = outcome.system.iter().filter(|(key, _)| Endings::includes(key));
        let system = system.map(|(key, version)| (RecordId::value(key.clone()), version));
        let metadata =
            outcome.metadata.iter().map(|(key, version)| (RecordId::meta(key.clone()), version));
        let mut is_changed = false;
        for (record, version) in system.chain(metadata) {
            self.lock().add(&record, version);
            is_changed = true;
        }
        for (key, head) in &outcome.closed_copies {
            self.lock().add_closed_copy(key, head);
            is_changed = true;
        }
        for (key, value) in &outcome.successors {
            is_changed |= self.lock().add_successor(key, value);
        }
        if is_changed {
            self.changes.send_modify(|count| *count += 1);
        }
    }
}
