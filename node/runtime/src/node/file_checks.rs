//! Checks the files of a running node in the background, so that a fault is known before a request or a start meets it.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kvs_storage::audit_log::archive::AuditArchives;
use kvs_storage::store::{RocksStore, Store as _, VerifyPosition};
use kvs_system::time::monotonic;

use crate::audit::verify::{self, VerifyError, VerifyOptions};
use crate::cluster;
use crate::node::Node;

const SAVE_STATE_EVERY: Duration = Duration::from_millis(250);
/// The pause between checks that read only small files.
const CHECK_EVERY: Duration = Duration::from_secs(5);
/// The pause between passes that read everything.
const READ_EVERY: Duration = Duration::from_hours(24);
/// After each step of a pass comes a pause this many times as long, up to [`CHECK_EVERY`].
const PAUSE_FACTOR: u32 = 50;

/// What is wrong with files outside the store, which remembers its damage itself.
#[derive(Debug, Default)]
pub(super) struct FileFaults(Mutex<Faults>);

#[derive(Debug, Default)]
pub(super) struct Faults {
    /// Its path, if it cannot be used. The error may quote secrets.
    pub(super) cluster_file: Option<PathBuf>,
    pub(super) archives: BTreeMap<PathBuf, String>,
    /// Which entries of the audit log have no archive.
    pub(super) archive_gap: Option<String>,
}

impl FileFaults {
    pub(super) fn lock(&self) -> MutexGuard<'_, Faults> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Clone)]
struct Checks {
    node: Arc<Node>,
    store: Arc<RocksStore>,
}

pub(super) fn start(node: &Arc<Node>, store: Arc<RocksStore>) {
    let checks = Checks { node: node.clone(), store };
    node.database.lifecycle().spawn(async move {
        tokio::join!(
            checks.save_state(),
            checks.check_often(),
            checks.read_everything(),
            checks.retry_reads()
        );
    });
}

/// Methods that return an `Option` return `None` when the node stops. They finish their step first, because the store
/// cannot be reopened while a thread has it.
impl Checks {
    async fn save_state(&self) -> Option<()> {
        loop {
            self.pause(SAVE_STATE_EVERY).await?;
            self.blocking(|checks| checks.store.save_state()).await?;
        }
    }

    async fn check_often(&self) -> Option<()> {
        loop {
            self.blocking(Self::check_small_files).await?;
            let damaged: Vec<_> = self.node.file_faults.lock().archives.keys().cloned().collect();
            self.read_archives(damaged).await?;
            if self.node.file_faults.lock().archive_gap.is_some() {
                self.paced(Self::list_archives).await?;
            }
            self.pause(CHECK_EVERY).await?;
        }
    }

    async fn read_everything(&self) -> Option<()> {
        loop {
            self.read_store().await?;
            self.read_archives(self.blocking(Self::list_archives).await?).await?;
            self.pause(READ_EVERY).await?;
        }
    }

    /// Finds out when a disk can be read again.
    async fn retry_reads(&self) -> Option<()> {
        loop {
            self.pause(CHECK_EVERY).await?;
            if self.store.has_read_errors() {
                self.read_store().await?;
            }
        }
    }

    async fn read_store(&self) -> Option<()> {
        let mut at = VerifyPosition::default();
        loop {
            match self.paced(move |checks| checks.store.verify_part(&at)).await? {
                Ok(ControlFlow::Continue(next)) => at = next,
                Ok(ControlFlow::Break(())) => return Some(()),
                Err(error) => {
                    tracing::error!(%error, "cannot read all of the store");
                    return Some(());
                }
            }
        }
    }

    async fn read_archives(&self, paths: Vec<PathBuf>) -> Option<()> {
        for path in paths {
            self.paced(move |checks| checks.check_archive(&path)).await?;
        }
        Some(())
    }

    fn check_small_files(&self) {
        self.store.check_files();
        let (node, settings) = (&self.node, self.node.database.settings());
        let has_secrets = node.cluster().is_some() || !node.is_clustered && settings.auth_enabled;
        let is_unusable =
            has_secrets && cluster::load_own_file(settings, node.is_clustered).is_err();
        let path = is_unusable.then(|| cluster::own_file_path(settings, node.is_clustered));
        node.file_faults.lock().cluster_file = path;
    }

    /// Also notes whether one is missing.
    fn list_archives(&self) -> Vec<PathBuf> {
        let Some(log) = self.node.database.audit().metrics() else { return Vec::new() };
        let archives = AuditArchives::of(&self.node.database.settings().data_dir);
        let error = verify::archives_between(&archives, log.deleted, log.archived, drop).err();
        let gap = error.filter(|error| matches!(error, VerifyError::NoArchive { .. }));
        self.node.file_faults.lock().archive_gap = gap.map(|gap| gap.to_string());
        archives.sizes().unwrap_or_default().into_iter().map(|(path, _)| path).collect()
    }

    fn check_archive(&self, path: &Path) {
        let error =
            verify::archive(path, &VerifyOptions::default()).err().filter(|_| path.exists());
        let archives = &mut self.node.file_faults.lock().archives;
        match error {
            Some(error) => archives.insert(path.to_owned(), error.to_string()),
            None => archives.remove(path),
        };
    }

    async fn paced<T: Send + 'static>(
        &self,
        step: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> Option<T> {
        let began = monotonic();
        let result = self.blocking(step).await?;
        self.pause((began.elapsed() * PAUSE_FACTOR).min(CHECK_EVERY)).await?;
        Some(result)
    }

    async fn blocking<T: Send + 'static>(
        &self,
        step: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> Option<T> {
        let checks = self.clone();
        kvs_system::task::spawn_blocking(move || step(&checks)).await.ok()
    }

    async fn pause(&self, time: Duration) -> Option<()> {
        self.node.database.lifecycle().pause(time).await
    }
}
