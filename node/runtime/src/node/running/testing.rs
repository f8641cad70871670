//! A node for the unit tests of this crate and of those above it.

use std::path::Path;
use std::sync::Arc;

use kvs_config::Settings;
use kvs_storage::store::Store;
use kvs_system::data_dir::DataLock;
use kvs_system::time::ManualClock;

use super::Running;
use crate::backup::Backups;

impl Running {
    /// Starts a node with the given store.
    pub fn for_test(dir: &Path, store: Arc<dyn Store>) -> Self {
        let (lock, clock) = (DataLock::take(dir).unwrap(), ManualClock::at(1_000_000));
        let (settings, client) = (settings(dir), ([127, 0, 0, 1], 0).into());
        let (backups, clock) = (Backups::new(&settings, None).unwrap(), Arc::new(clock));
        Self::start_on(store, backups, lock, settings, clock, client).unwrap()
    }
}

pub(super) fn settings(dir: &Path) -> Settings {
    let data_dir = dir.to_owned();
    let (clustering_enabled, auth_enabled) = (false, false);
    let digest_leaves = 65_536;
    Settings { data_dir, digest_leaves, clustering_enabled, auth_enabled, ..Settings::default() }
}
