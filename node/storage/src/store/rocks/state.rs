//! The file `store.state`, which says how much a store had on disk, and whether it is damaged.
//!
//! RocksDB takes a log or manifest that was cut short for one that a crash tore off, and opens what is left. Only a file
//! outside the store can tell the two apart. This one names nothing that was not synced before, so it may lag, and
//! needs no sync of its own.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use kvs_system::log_throttle::LogThrottle;
use serde::{Deserialize, Serialize};

use super::{RocksStore, files};
use crate::note;

/// Commits let the file lag by one in this many of the changes since the store was opened. So they write it a few
/// hundred times in all, and even a store that crashes before the first [`StateFile::update`] is covered.
const LAG: u64 = 16;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct State {
    /// All changes up to this sequence number of RocksDB were synced.
    pub(super) sequence: u64,
    /// The name of RocksDB's manifest, and how many of its bytes were synced.
    pub(super) manifest: (String, u64),
    pub(super) damage: Option<String>,
}

#[derive(Debug)]
pub(super) struct StateFile {
    data_dir: PathBuf,
    /// The sequence number at which the store was opened.
    opened_at: u64,
    states: Mutex<States>,
}

#[derive(Debug)]
struct States {
    current: State,
    saved: State,
}

impl StateFile {
    pub(super) fn create(data_dir: &Path, sequence: u64, damage: Option<String>) -> Self {
        let current = State { sequence, ..State::default() };
        let states = Mutex::new(States { current, saved: State::default() });
        let file = Self { data_dir: data_dir.to_owned(), opened_at: sequence, states };
        file.update(damage);
        file
    }

    pub(super) fn get(&self) -> State {
        self.lock().current.clone()
    }

    pub(super) fn is_synced(&self, sequence: u64) -> bool {
        self.lock().current.sequence >= sequence
    }

    /// Notes that all changes up to `sequence` are on disk.
    pub(super) fn synced(&self, sequence: u64) {
        let mut states = self.lock();
        states.current.sequence = states.current.sequence.max(sequence);
        let unsaved = sequence.saturating_sub(states.saved.sequence);
        if unsaved > sequence.saturating_sub(self.opened_at) / LAG {
            self.save(&mut states);
        }
    }

    /// Brings the file up to date. Blocks.
    pub(super) fn update(&self, damage: Option<String>) {
        let known = self.get().manifest;
        let manifest = self.synced_manifest(&known).unwrap_or(known);
        let mut states = self.lock();
        states.current = State { manifest, damage, ..states.current };
        if states.current != states.saved {
            self.save(&mut states);
        }
    }

    fn synced_manifest(&self, known: &(String, u64)) -> io::Result<(String, u64)> {
        let folder = RocksStore::directory(&self.data_dir);
        let name = files::manifest_name(&folder)?;
        let file = File::open(folder.join(&name))?;
        let length = file.metadata()?.len();
        if name == known.0 && length <= known.1 {
            return Ok(known.clone());
        }
        // RocksDB may have appended a record that it has not synced yet.
        file.sync_data()?;
        Ok((name, length))
    }

    fn lock(&self) -> MutexGuard<'_, States> {
        self.states.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn save(&self, states: &mut States) {
        static FAILURES: LogThrottle<()> = LogThrottle::new();
        let path = RocksStore::state_file(&self.data_dir);
        if let Err(error) = note::write(&path, &states.current)
            && let Some(withheld) = FAILURES.admit(())
        {
            tracing::warn!(%error, withheld, path = %path.display(), "cannot write this file");
        }
        // Also after an error, or every commit would try again.
        states.saved = states.current.clone();
    }
}
