//! Keeps a node's record of ended access current, from the time at which its target has a backup.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use kvs_client::BackupFailure;
use kvs_core::causes::with_causes;
use kvs_core::store_merge::endings::SavedEndings;
use kvs_storage::local::{self, Identity};
use kvs_storage::store::StoreError;
use kvs_system::task::spawn_blocking;
use kvs_system::time::monotonic;
use thiserror::Error;
use tokio::task::JoinError;
use tokio_util::sync::CancellationToken;

use super::RecordFiles;
use crate::backup::storage::{self, BackupStorage, BackupStorageError};
use crate::backup::{BackupName, Backups};
use crate::database::Database;

/// The shortest and the longest pause after an attempt, in which further changes gather.
const PAUSE: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(30));
/// A pause is this many times as long as the attempt before it.
const PAUSE_FACTOR: u32 = 10;
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// How long a node that stops tries to record its last changes.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, Error)]
enum RecordError {
    #[error(transparent)]
    Storage(#[from] BackupStorageError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Aborted(#[from] JoinError),
}

/// The state of a node's file.
#[derive(Debug, Default)]
pub(in crate::backup) struct Recorder {
    /// The file whose earlier content the node has in memory.
    place: Option<String>,
    /// The number of changes that the file has, if it was written in this run.
    written: Option<u64>,
}

impl Backups {
    /// Whether a restore would bring back access that was ended lately.
    pub fn has_outdated_record(&self) -> bool {
        self.lock().record_fault.is_some()
    }

    /// Records each change until the node stops.
    pub(in crate::backup) async fn record_endings(self: Arc<Self>, database: Arc<Database>) {
        let (stopping, stop) = (database.lifecycle().ending_tasks(), CancellationToken::new());
        let recording = async {
            let (mut plans, mut endings) = (self.plan.subscribe(), database.endings().changes());
            let mut secrets = database.authenticator().changes();
            loop {
                let (began, is_last) = (monotonic(), stopping.is_cancelled());
                self.record(&database, &stop).await;
                if is_last {
                    return;
                }
                let waiting = async {
                    let pause = (began.elapsed() * PAUSE_FACTOR).clamp(PAUSE.0, PAUSE.1);
                    tokio::time::sleep(pause).await;
                    tokio::select! {
                        _ = plans.changed() => {}
                        _ = endings.changed() => {}
                        _ = secrets.changed() => {}
                        () = tokio::time::sleep(RETRY_INTERVAL), if self.has_outdated_record() => {}
                    }
                };
                stopping.run_until_cancelled(waiting).await;
            }
        };
        let giving_up = async {
            stopping.cancelled().await;
            tokio::time::sleep(STOP_TIMEOUT).await;
        };
        tokio::select! {
            () = recording => {}
            () = giving_up => stop.cancel(),
        }
    }

    /// Writes the file even if nothing has changed, since whatever deletes old backups may have deleted it.
    pub(in crate::backup) async fn record_anew(&self, database: &Arc<Database>) {
        self.recorder.lock().await.written = None;
        self.record(database, database.lifecycle().ending_tasks()).await;
    }

    async fn record(&self, database: &Arc<Database>, stop: &CancellationToken) {
        let mut recorder = self.recorder.lock().await;
        let failure = recorder.update(database, self.present_storage(), stop).await.err();
        self.lock().record_fault = failure.map(|error| BackupFailure {
            name: "the record of ended access".to_owned(),
            at: database.now().0,
            reason: with_causes(&error),
        });
    }
}

impl Recorder {
    /// No thread that waits for the storage holds the database, which must close when the node stops.
    async fn update(
        &mut self,
        database: &Arc<Database>,
        storage: Arc<dyn BackupStorage>,
        stop: &CancellationToken,
    ) -> Result<(), RecordError> {
        note_secrets(database);
        // An empty node takes another key when it joins a cluster.
        let reading = database.shared_store();
        let identity = spawn_blocking(move || local::identity(&*reading)).await??;
        let Some(Identity { node, digest_key, cluster, .. }) = identity else { return Ok(()) };
        let files = Arc::new(RecordFiles::of(&digest_key));
        let file = files.name(node);
        let place = Some(format!("{storage}/{file}"));
        if self.place != place {
            if !load(database, &storage, (&files, &file), stop).await? {
                return Ok(());
            }
            note_secrets(database);
            *self = Self { place, written: None };
        }
        let changes = Some(*database.endings().changes().borrow());
        if self.written == changes {
            return Ok(());
        }
        let mut saved = SavedEndings {
            cluster: cluster.or_else(|| Some(database.authenticator().cluster_keys()?.cluster)),
            written: database.now(),
            endings: database.endings().lock().clone(),
        };
        let stop = stop.clone();
        let writing = spawn_blocking(move || {
            saved.endings.drop_former_successors(saved.written);
            storage.write(&file, &stop, &mut |out| {
                let sealed = files.seal(&saved);
                out.write_all(&sealed.ok_or_else(|| io::Error::other("it cannot be encrypted"))?)
            })
        });
        writing.await??;
        self.written = changes;
        Ok(())
    }
}

fn note_secrets(database: &Database) {
    if let Some(keys) = database.authenticator().cluster_keys() {
        database.endings().note_secrets(&keys.fingerprints, database.now());
    }
}

/// Adds what the node's file and its store have to the endings in memory. Returns false if the storage has no backup that
/// they could apply to.
async fn load(
    database: &Arc<Database>,
    storage: &Arc<dyn BackupStorage>,
    (files, file): (&Arc<RecordFiles>, &str),
    stop: &CancellationToken,
) -> Result<bool, RecordError> {
    let (storage, files, file) = (storage.clone(), files.clone(), file.to_owned());
    let reading = spawn_blocking(move || {
        let listed = storage.list().ok();
        let counts = |name: &str| name == file || BackupName::of_archive(name).is_some();
        if listed.as_ref().is_some_and(|all| !all.iter().any(|stored| counts(&stored.file))) {
            return Ok(None);
        }
        match storage::read(&*storage, &file) {
            // A damaged file is replaced with what the store still has.
            Ok(bytes) => Ok(Some(files.open(&bytes))),
            Err(BackupStorageError::Absent { .. }) => Ok(Some(None)),
            // A bucket may allow nothing but uploads.
            Err(_) if listed.is_none() => Ok(Some(None)),
            Err(error) => Err(error),
        }
    });
    let Some(earlier) = reading.await?? else { return Ok(false) };
    let (database, stop) = (database.clone(), stop.clone());
    let loading = spawn_blocking(move || {
        if let Some(SavedEndings { endings: mut all, .. }) = earlier {
            // The writer waits for the lock, so the few recent changes are added to the many earlier ones.
            let mut known = database.endings().lock();
            all.extend(&known);
            *known = all;
        }
        database.endings().load(database.store(), &stop)
    });
    loading.await??;
    Ok(true)
}
