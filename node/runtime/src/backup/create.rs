//! Makes a backup.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use kvs_config::Settings;
use kvs_core::UnixMillis;
use kvs_storage::digest;
use kvs_storage::local;
use kvs_storage::store::{Column, OpenError, RocksStore, Store as _, StoreError};
use thiserror::Error;
use tokio::task::JoinError;
use tokio_util::sync::CancellationToken;

use super::archive::{self, Packed, Progress};
use super::manifest::FileDigest;
use super::storage::{BackupStorage, BackupStorageError, Folder};
use super::{BackupName, CatalogError, Manifest, catalog, manifest};

/// A folder in the data directory for the copy of the store while it is packed.
const COPY: &str = "backup.tmp";

/// No backup was made. The next one removes what this one could not.
#[derive(Debug, Error)]
pub enum CreateError {
    #[error("the store cannot be copied to {path}", path = .path.display())]
    Copy { path: PathBuf, source: io::Error },
    /// Its files are kept, since the fault may be that of the network.
    #[error("it cannot be read back, so no older backup was deleted")]
    ReadBack(#[source] CatalogError),
    #[error(
        "a daily backup needs more than the {} MiB that it may take of the store's disk; set `backup_target` to another disk or \
         to S3, or enlarge this disk",
        .0 >> 20
    )]
    NoRoom(u64),
    #[error(transparent)]
    Aborted(#[from] JoinError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    BackupStorage(#[from] BackupStorageError),
}

#[derive(Debug)]
pub(super) struct CreateOptions<'a> {
    pub(super) store: &'a RocksStore,
    pub(super) data_dir: &'a Path,
    pub(super) storage: &'a dyn BackupStorage,
    pub(super) name: &'a BackupName,
    pub(super) node_name: &'a str,
    /// The public keys that it is encrypted for, if any.
    pub(super) recipients: &'a [String],
    pub(super) at: UnixMillis,
    /// The most bytes that the archive may have.
    pub(super) room: u64,
    pub(super) stop: &'a CancellationToken,
    pub(super) progress: &'a Progress,
}

#[derive(Debug)]
pub(super) struct Made {
    pub(super) manifest: Manifest,
    /// That of the archive after its encryption, which the manifest lacks.
    pub(super) encrypted: Option<FileDigest>,
}

/// Makes a backup while the store is in use. Blocks.
pub(super) fn create(options: &CreateOptions<'_>) -> Result<Made, CreateError> {
    let copy = Copy::make(options)?;
    let content = copy.strip(options)?;
    let (packed, encrypted) = options.pack(&copy)?;
    let manifest = content.manifest(options.name, options.node_name, options.at, packed);
    let bytes = manifest.to_bytes().map_err(|error| StoreError::Failed(error.to_string()))?;
    let write = |out: &mut dyn io::Write| out.write_all(&bytes);
    let written = options.storage.write(&options.name.manifest(), options.stop, &mut { write });
    // Retention would never delete the archive alone.
    written.inspect_err(|_| drop(catalog::delete(options.storage, options.name)))?;
    Ok(Made { manifest, encrypted })
}

/// Makes a backup of the store of a node that has not started, and returns the path of its archive. Blocks.
pub fn create_in(
    folder: &Path,
    store: &RocksStore,
    settings: &Settings,
    now: UnixMillis,
) -> Result<PathBuf, CreateError> {
    let node = local::backup::inspect(store)?.identity.node;
    let storage = Folder::new(folder, settings.disk_reserve.as_len() as u64);
    let name = BackupName::new(node, now);
    catalog::remove_interrupted(&storage, node)?;
    create(&CreateOptions {
        store,
        data_dir: &settings.data_dir,
        storage: &storage,
        name: &name,
        node_name: settings.node_id.as_deref().unwrap_or_default(),
        // It stays beside the plain store, and the node must be able to merge it without a key.
        recipients: &[],
        at: now,
        room: u64::MAX,
        stop: &CancellationToken::new(),
        progress: &Progress::default(),
    })?;
    Ok(folder.join(name.archive()))
}

/// A snapshot of the store, which consists of hard links to its files. Deleted when dropped.
struct Copy {
    path: PathBuf,
}

/// Describes what is in the copy.
pub(super) struct Content {
    pub(super) state: local::backup::BackupState,
    root: kvs_core::digest::Summary,
}

impl Copy {
    fn make(options: &CreateOptions<'_>) -> Result<Self, CreateError> {
        let path = options.data_dir.join(COPY);
        let failed = |source| CreateError::Copy { path: path.clone(), source };
        remove(&path).and_then(|()| fs::create_dir(&path)).map_err(failed)?;
        let copy = Self { path };
        options.store.checkpoint(&copy.path)?;
        Ok(copy)
    }

    /// Deletes what does not belong into a backup, and checks and describes the rest as a restore will.
    fn strip(&self, options: &CreateOptions<'_>) -> Result<Content, CreateError> {
        let store =
            self.open_verified(options).inspect_err(|error| options.store.note_damage(error))?;
        local::backup::strip(&store)?;
        // Otherwise the deleted rows would still be in the files.
        store.compact(Column::Local)?;
        Ok(Content::of(&store)?)
    }

    /// The copy shares its tables with the store, so an error names the store's file.
    fn open_verified(&self, options: &CreateOptions<'_>) -> Result<RocksStore, StoreError> {
        let damaged = |reason: String| StoreError::Damaged(reason.replace(&format!("/{COPY}"), ""));
        let store = RocksStore::open_copy(&self.path).map_err(|error| match error {
            OpenError::Damaged { path, reason } => damaged(format!("{}: {reason}", path.display())),
            error => StoreError::Failed(error.to_string()),
        })?;
        match store.verify(|| options.stop.is_cancelled()) {
            Ok(()) => Ok(store),
            Err(error) => Err(store.damage().map_or(error, damaged)),
        }
    }
}

impl Drop for Copy {
    fn drop(&mut self) {
        if let Err(error) = remove(&self.path) {
            tracing::warn!(%error, "cannot delete the store's copy after a backup; the next one will");
        }
    }
}

impl CreateOptions<'_> {
    fn pack(&self, copy: &Copy) -> Result<(Packed, Option<FileDigest>), CreateError> {
        let (mut packed, is_plain) = (None, self.recipients.is_empty());
        let (store, mut size) = (RocksStore::directory(&copy.path), 0);
        let mut pack = |out: &mut dyn io::Write| {
            let out: &mut dyn io::Write = &mut Limited { out, size: &mut size, room: self.room };
            packed = Some(if is_plain {
                (archive::pack(&store, out, self.progress)?, None)
            } else {
                let (packed, digest) =
                    archive::pack_encrypted(&store, self.recipients, out, self.progress)?;
                (packed, Some(digest))
            });
            Ok(())
        };
        let file = if is_plain { self.name.archive() } else { self.name.encrypted_archive() };
        let written = self.storage.write(&file, self.stop, &mut pack);
        if size > self.room {
            return Err(CreateError::NoRoom(self.room));
        }
        written?;
        packed.ok_or_else(|| StoreError::Failed("nothing was packed".into()).into())
    }
}

/// Fails once a daily backup has used up its room.
struct Limited<'a> {
    out: &'a mut dyn io::Write,
    /// The bytes so far, including those that did not fit.
    size: &'a mut u64,
    room: u64,
}

impl io::Write for Limited<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        *self.size += bytes.len() as u64;
        if *self.size > self.room {
            return Err(io::ErrorKind::QuotaExceeded.into());
        }
        self.out.write_all(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

impl Content {
    pub(super) fn of(store: &RocksStore) -> Result<Self, StoreError> {
        let state = local::backup::inspect(store)?;
        Ok(Self { root: digest::derive(store, &state.identity.digest_key)?, state })
    }

    pub(super) fn manifest(
        self,
        name: &BackupName,
        node_name: &str,
        at: UnixMillis,
        packed: Packed,
    ) -> Manifest {
        let Self { state, root } = self;
        Manifest {
            format: manifest::FORMAT,
            name: name.to_string(),
            program: env!("CARGO_PKG_VERSION").to_owned(),
            created: at.0,
            cluster: state.identity.cluster,
            node: state.identity.node.uuid(),
            node_name: node_name.to_owned(),
            store_format: state.format.number().into(),
            clock: state.clock,
            held: state.replicated_up_to,
            horizon: state.purge_horizon,
            root: root.to_string(),
            records: root.count.into(),
            archive: packed.archive,
            files: packed.files,
        }
    }
}

/// Deletes a folder, if it exists.
pub(super) fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}
