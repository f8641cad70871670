//! Lists, reads and deletes backups.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::time::Duration;

use kvs_client::Backup;
use kvs_core::{NodeId, UnixMillis};
use thiserror::Error;
use tokio_util::sync::CancellationToken;

use super::archive::{self, DamageError, Progress};
use super::storage::{self, BackupStorage, BackupStorageError};
use super::{BackupName, Manifest, ManifestError};

/// A backup in a storage.
#[derive(Debug)]
pub struct Found {
    pub name: BackupName,
    /// Bytes of its archive.
    pub size: u64,
    /// The manifest, or why the backup cannot be restored.
    pub manifest: Result<Manifest, String>,
}

/// Why a backup cannot be used.
#[derive(Debug, Error)]
pub enum CatalogError {
    #[error(transparent)]
    BackupStorage(#[from] BackupStorageError),
    #[error("backup {name}: {source}")]
    Manifest { name: BackupName, source: ManifestError },
    /// Its data does not match the manifest.
    #[error("backup {name}: {source}")]
    Damage { name: BackupName, source: DamageError },
}

impl Found {
    /// The backup as the API returns it.
    pub fn view(&self) -> Backup {
        let name = self.name.to_string();
        let size = self.size;
        match &self.manifest {
            Ok(manifest) => Backup { size, ..view(manifest) },
            Err(reason) => Backup {
                name,
                created: None,
                node: None,
                cluster: None,
                size,
                records: None,
                root: None,
                damaged: Some(reason.clone()),
            },
        }
    }
}

/// An intact backup as the API returns it.
pub(super) fn view(manifest: &Manifest) -> Backup {
    Backup {
        name: manifest.name.clone(),
        created: Some(manifest.created),
        node: Some(manifest.node),
        cluster: manifest.cluster,
        size: manifest.archive.size,
        records: Some(manifest.records),
        root: Some(manifest.root.clone()),
        damaged: None,
    }
}

/// Lists the backups, newest first. Checks the size of their data, but does not read it.
pub fn find(storage: &dyn BackupStorage) -> Result<Vec<Found>, BackupStorageError> {
    Ok(find_among(storage, storage.list()?))
}

pub(super) fn find_among(storage: &dyn BackupStorage, listed: Vec<storage::Stored>) -> Vec<Found> {
    let files: BTreeMap<String, u64> =
        listed.into_iter().map(|stored| (stored.file, stored.size)).collect();
    let mut found = Vec::new();
    for name in files.keys().filter_map(|file| BackupName::of_manifest(file)) {
        let size = files.get(&name.archive()).copied();
        let manifest = match read_manifest(storage, &name) {
            // It was deleted after the listing.
            Err(CatalogError::BackupStorage(BackupStorageError::Absent { .. })) => continue,
            manifest => manifest.map_err(|error| error.to_string()),
        };
        let manifest = manifest.and_then(|manifest| match size {
            Some(size) if size == manifest.archive.size => Ok(manifest),
            Some(size) => Err(format!("its data has {size} bytes of {}", manifest.archive.size)),
            None => Err("its data is missing".to_owned()),
        });
        found.push(Found { size: size.unwrap_or(0), name, manifest });
    }
    // The time is the last part of a name.
    let time = |found: &Found| Reverse(found.name.as_str().rsplit('-').next().map(str::to_owned));
    found.sort_by_cached_key(time);
    found
}

pub(super) fn read_manifest(
    storage: &dyn BackupStorage,
    name: &BackupName,
) -> Result<Manifest, CatalogError> {
    let bytes = storage::read(storage, &name.manifest())?;
    Manifest::read(name, &bytes)
        .map_err(|source| CatalogError::Manifest { name: name.clone(), source })
}

/// Reads a whole backup and compares every hash. With a folder, also writes the files of the store there.
pub fn unpack(
    storage: &dyn BackupStorage,
    name: &BackupName,
    into: Option<&Path>,
    progress: &Progress,
) -> Result<Manifest, CatalogError> {
    let manifest = read_manifest(storage, name)?;
    let data = storage.open(&name.archive())?;
    archive::unpack(&manifest, data, into, progress)
        .map_err(|source| CatalogError::Damage { name: name.clone(), source })?;
    Ok(manifest)
}

/// Deletes a backup, and returns whether any part of it existed. The manifest is deleted first, since the rest is no
/// backup without it.
pub(super) fn delete(
    storage: &dyn BackupStorage,
    name: &BackupName,
) -> Result<bool, BackupStorageError> {
    let files = [name.manifest(), name.archive()];
    let there = storage.list()?.iter().any(|stored| files.contains(&stored.file));
    for file in files {
        storage.delete(&file)?;
    }
    Ok(there)
}

/// Removes what a node left when it was killed during a backup. An archive without a manifest is complete and can be
/// restored, so it stays for as long as other backups.
pub(super) fn remove_interrupted(
    storage: &dyn BackupStorage,
    node: NodeId,
) -> Result<(), BackupStorageError> {
    storage.remove_unfinished(&BackupName::prefix(node))
}

/// Deletes the backups of a node that are older than both `retention` and `kept`, once `kept` was read back intact.
///
/// The caller names that backup because dates cannot tell which one was made last: a clock may have been wrong.
pub(super) fn prune(
    storage: &dyn BackupStorage,
    (node, kept): (NodeId, &BackupName),
    retention: Duration,
    now: UnixMillis,
    stop: &CancellationToken,
) -> Result<Vec<BackupName>, CatalogError> {
    // Names of one node sort by time.
    let oldest = BackupName::new(node, now.before(retention)).min(kept.clone());
    let names = storage.list()?.into_iter().filter_map(|stored| {
        BackupName::of_manifest(&stored.file).or_else(|| BackupName::of_archive(&stored.file))
    });
    let old: BTreeSet<_> = names.filter(|name| name.is_of(node) && *name < oldest).collect();
    if !old.is_empty() {
        let data = UntilStopped(storage.open(&kept.archive())?, stop);
        archive::unpack(&read_manifest(storage, kept)?, data, None, &Progress::default())
            .map_err(|source| CatalogError::Damage { name: kept.clone(), source })?;
    }
    for name in &old {
        delete(storage, name)?;
    }
    Ok(old.into_iter().collect())
}

struct UntilStopped<'a, R>(R, &'a CancellationToken);

impl<R: io::Read> io::Read for UntilStopped<'_, R> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        if self.1.is_cancelled() {
            return Err(io::Error::other("the node is stopping"));
        }
        self.0.read(bytes)
    }
}
