//! A backup that a running node reads, for a rollback. It is unpacked into the data directory, and kept there while
//! requests use it.

use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{fs, io};

use kvs_core::UnixMillis;
use kvs_core::causes::with_causes;
use kvs_storage::local;
use kvs_storage::records::Source;
use kvs_storage::store::{OpenError, RocksStore, StoreError, free_space};
use thiserror::Error;
use tokio::sync::{Notify, SetOnce};
use tokio_util::sync::CancellationToken;

use super::storage::{BackupStorage, BackupStorageError};
use super::{BackupName, CatalogError, Progress, archive, catalog, create};
use crate::database::Database;

const FOLDER: &str = "rollback";
/// Time enough to read a preview.
const KEPT_FOR: Duration = Duration::from_mins(5);
/// How long a request waits. Clients and proxies give up after some more.
const WAIT: Duration = Duration::from_secs(3);

#[derive(Debug, Error)]
enum UnpackError {
    #[error(transparent)]
    Backup(#[from] CatalogError),
    #[error("it takes {needed} bytes, and the data directory has room for {free}")]
    NoRoom { needed: u64, free: u64 },
    #[error("it has only a part of an initial sync")]
    Partial,
    #[error(
        "it is encrypted, and a node has no private key; restore it into another directory with `kvs backup restore \
         --key-file`, start a node there, and copy the keys with `kvs export` and `kvs import`"
    )]
    Encrypted,
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error(transparent)]
    Store(#[from] StoreError),
}

#[derive(Debug, Default)]
pub(super) struct Unpacked(Arc<Mutex<Vec<Arc<Entry>>>>);

#[derive(Debug)]
struct Entry {
    name: BackupName,
    result: SetOnce<Result<Source, String>>,
    used: Notify,
    unwanted: CancellationToken,
}

impl Unpacked {
    /// Returns nothing while the backup is still being unpacked.
    pub(super) async fn open(
        &self,
        database: &Arc<Database>,
        storage: &Arc<dyn BackupStorage>,
        name: BackupName,
    ) -> Option<Result<Source, String>> {
        let entry = {
            let mut entries = self.lock();
            entries.retain(|entry| !entry.unwanted.is_cancelled());
            entries.iter().find(|entry| entry.name == name).cloned().unwrap_or_else(|| {
                let unwanted = database.lifecycle().ending_tasks().child_token();
                let entry =
                    Arc::new(Entry { name, result: SetOnce::new(), used: Notify::new(), unwanted });
                entries.push(entry.clone());
                database.lifecycle().spawn(Self(self.0.clone()).keep(
                    entry.clone(),
                    database.clone(),
                    storage.clone(),
                ));
                entry
            })
        };
        entry.used.notify_one();
        let result = tokio::time::timeout(WAIT, entry.result.wait()).await.ok()?;
        // The next request tries again.
        Some(result.clone().inspect_err(|_| entry.unwanted.cancel()))
    }

    async fn keep(
        self,
        entry: Arc<Entry>,
        database: Arc<Database>,
        storage: Arc<dyn BackupStorage>,
    ) {
        let settings = database.settings();
        let folder = settings.data_dir.join(FOLDER).join(uuid::Uuid::new_v4().to_string());
        let (name, into, reserve) =
            (entry.name.clone(), folder.clone(), settings.disk_reserve.as_len() as u64);
        let keeping = async {
            let unpacking = kvs_system::task::spawn_blocking(move || {
                unpack(&*storage, &name, &into, reserve).map_err(|error| with_causes(&error))
            });
            let _ =
                entry.result.set(unpacking.await.unwrap_or_else(|error| Err(error.to_string())));
            while tokio::time::timeout(KEPT_FOR, entry.used.notified()).await.is_ok() {}
        };
        entry.unwanted.run_until_cancelled(keeping).await;
        self.lock().retain(|other| !Arc::ptr_eq(other, &entry));
        let removing = kvs_system::task::spawn_blocking(move || {
            drop(entry);
            create::remove(&folder)
        });
        if let Ok(Err(error)) = removing.await {
            tracing::warn!(%error, "cannot delete an unpacked backup; the next start does");
        }
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Arc<Entry>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Deletes what a node left when it was killed.
pub(super) fn remove_all(data_dir: &Path) {
    let folders = fs::read_dir(data_dir.join(FOLDER)).into_iter().flatten().flatten();
    for folder in folders
        .filter(|folder| uuid::Uuid::try_parse(&folder.file_name().to_string_lossy()).is_ok())
    {
        if let Err(error) = create::remove(&folder.path()) {
            tracing::warn!(%error, "cannot delete an unpacked backup");
        }
    }
}

fn unpack(
    storage: &dyn BackupStorage,
    name: &BackupName,
    folder: &Path,
    reserve: u64,
) -> Result<Source, UnpackError> {
    if storage.open(&name.archive()).is_err() && storage.open(&name.encrypted_archive()).is_ok() {
        return Err(UnpackError::Encrypted);
    }
    let survey = |into: Option<&Path>| {
        archive::survey(storage.open(&name.archive())?, into)
            .map_err(|source| CatalogError::Damage { name: name.clone(), source })
    };
    let manifest = match catalog::read_manifest(storage, name) {
        Err(CatalogError::BackupStorage(BackupStorageError::Absent { .. })) => None,
        manifest => Some(manifest?),
    };
    let needed = match &manifest {
        Some(manifest) => manifest.bytes(),
        None => survey(None)?.files.iter().map(|file| file.size).sum(),
    };
    let files = RocksStore::directory(folder);
    fs::create_dir_all(&files)?;
    let free = free_space(folder)?.saturating_sub(reserve);
    if needed > free {
        return Err(UnpackError::NoRoom { needed, free });
    }
    let created = if manifest.is_some() {
        UnixMillis(catalog::unpack(storage, name, Some(&files), &Progress::default())?.created)
    } else {
        survey(Some(&files))?;
        name.time().unwrap_or_default()
    };
    let store = RocksStore::open_copy(folder)?;
    local::check_format(&store, Path::new(name.as_str()))?;
    if local::cluster::is_partial(&store)? {
        return Err(UnpackError::Partial);
    }
    Ok(Source::Backup(Arc::new(store), created))
}
