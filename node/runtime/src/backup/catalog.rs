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
use super::manifest::FileDigest;
use super::storage::{self, BackupSource, BackupStorage, BackupStorageError};
use super::{BackupName, Manifest, ManifestError, encryption};

/// In [`Found::manifest`], for an archive that is alone. That is no damage.
const NO_MANIFEST: &str = "it has no manifest";
const NO_DATA: &str = "its data is missing";

/// The number of a node's backups that stay whatever their age, so that a backup of a mistake replaces no good one.
pub(super) const KEPT_BACKUPS: usize = 7;

/// Which backups of a node stay.
#[derive(Clone, Copy, Debug)]
pub(super) struct Retention<'a> {
    /// This many of the newest intact ones stay.
    pub(super) count: usize,
    /// So do all from this time on.
    pub(super) since: UnixMillis,
    /// The backups that nobody has asked for. They displace no other, and if the new one is among them, it deletes no other.
    pub(super) daily: &'a [BackupName],
    /// These are deleted nevertheless, to leave room for the store.
    pub(super) surplus: &'a [BackupName],
}

/// A backup in a storage.
#[derive(Debug)]
pub struct Found {
    pub name: BackupName,
    /// Bytes of its archive.
    pub size: u64,
    pub is_encrypted: bool,
    /// The manifest, or why there is none that can be used.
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
    /// Whether this is what retention leaves between deleting an archive and its manifest.
    pub(super) fn is_being_pruned(&self, retention: Duration, now: UnixMillis) -> bool {
        self.manifest.as_ref().is_err_and(|fault| fault == NO_DATA)
            && self.name.time().is_some_and(|made| made <= now.before(retention))
    }

    /// The backup as the API returns it.
    pub fn view(&self) -> Backup {
        let manifest = self.manifest.as_ref().ok();
        let fault = self.manifest.as_ref().err();
        let is_alone = fault.is_some_and(|fault| fault == NO_MANIFEST);
        let named = self.name.time().filter(|_| is_alone).map(|time| time.0);
        Backup {
            name: self.name.to_string(),
            created: manifest.map(|it| it.created).or(named),
            node: manifest.map(|it| it.node),
            cluster: manifest.and_then(|it| it.cluster),
            size: self.size,
            records: manifest.map(|it| it.records),
            root: manifest.map(|it| it.root.clone()),
            damaged: fault.filter(|_| !is_alone).cloned(),
            encrypted: self.is_encrypted,
        }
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
    let name_of = |file: &String| BackupName::of_manifest(file).or(BackupName::of_archive(file));
    for name in files.keys().filter_map(name_of).collect::<BTreeSet<_>>() {
        // A decrypted copy beside it needs no key, so that one counts.
        let [plain, encrypted] =
            [name.archive(), name.encrypted_archive()].map(|file| files.get(&file).copied());
        let (size, is_encrypted) = (plain.or(encrypted), plain.is_none() && encrypted.is_some());
        let manifest = files.contains_key(&name.manifest()).then(|| read_manifest(storage, &name));
        let manifest = match manifest {
            None => Err(NO_MANIFEST.to_owned()),
            // It was deleted after the listing.
            Some(Err(CatalogError::BackupStorage(BackupStorageError::Absent { .. }))) => continue,
            Some(manifest) => manifest.map_err(|error| error.to_string()),
        };
        let manifest = manifest.and_then(|manifest| {
            let size = size.ok_or(NO_DATA)?;
            match complete_size(storage, &name, is_encrypted, &manifest) {
                Some(complete) if complete != size => {
                    Err(format!("its data has {size} bytes of {complete}"))
                }
                _ => Ok(manifest),
            }
        });
        found.push(Found { size: size.unwrap_or(0), name, is_encrypted, manifest });
    }
    // The time is the last part of a name.
    let time = |found: &Found| Reverse(found.name.as_str().rsplit('-').next().map(str::to_owned));
    found.sort_by_cached_key(time);
    found
}

/// The size that an archive must have. It is unknown while an encrypted one cannot be read, such as in cold storage.
pub(super) fn complete_size(
    storage: &dyn BackupSource,
    name: &BackupName,
    is_encrypted: bool,
    manifest: &Manifest,
) -> Option<u64> {
    if !is_encrypted {
        return Some(manifest.archive.size);
    }
    encryption::complete_size(storage.open(&name.encrypted_archive()).ok()?, manifest.archive.size)
        .ok()
}

pub(super) fn read_manifest(
    storage: &dyn BackupSource,
    name: &BackupName,
) -> Result<Manifest, CatalogError> {
    let bytes = storage::read(storage, &name.manifest())?;
    Manifest::read(name, &bytes)
        .map_err(|source| CatalogError::Manifest { name: name.clone(), source })
}

/// Reads a whole backup and compares every hash. With a folder, also writes the files of the store there.
pub fn unpack(
    storage: &dyn BackupSource,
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

/// Deletes a backup, and returns whether any part of it existed. The manifest is deleted last, since retention
/// would keep an archive without it.
pub(super) fn delete(
    storage: &dyn BackupStorage,
    name: &BackupName,
) -> Result<bool, BackupStorageError> {
    let files = name.files();
    let there = storage.list()?.iter().any(|stored| files.contains(&stored.file));
    for file in files {
        storage.delete(&file)?;
    }
    Ok(there)
}

/// Removes what a node left when it was killed during a backup. An archive without a manifest is complete and can be
/// restored, so it stays.
pub(super) fn remove_interrupted(
    storage: &dyn BackupStorage,
    node: NodeId,
) -> Result<(), BackupStorageError> {
    storage.remove_unfinished(&BackupName::prefix(node))
}

/// Deletes the backups of a node that precede `kept` and are beyond `retention`, once `kept` was read back intact.
///
/// The caller names that backup because dates cannot tell which one was made last: a clock may have been wrong.
/// If it is `encrypted`, it is compared with that digest.
///
/// An archive without a manifest stays: a person has usually copied it here to use it, and it may be the only copy.
pub(super) fn prune(
    storage: &dyn BackupStorage,
    (node, kept): (NodeId, &BackupName),
    encrypted: Option<&FileDigest>,
    retention: Retention<'_>,
    stop: &CancellationToken,
) -> Result<Vec<BackupName>, CatalogError> {
    let old = expired(storage, (node, kept), retention)?;
    if !old.is_empty() {
        let manifest = read_manifest(storage, kept)?;
        let open = |file: String| storage.open(&file).map(|data| UntilStopped(data, stop));
        let checked = match encrypted {
            Some(written) => archive::check_digest(open(kept.encrypted_archive())?, written),
            None => archive::unpack(&manifest, open(kept.archive())?, None, &Progress::default()),
        };
        checked.map_err(|source| CatalogError::Damage { name: kept.clone(), source })?;
    }
    for name in &old {
        delete(storage, name)?;
    }
    Ok(old)
}

/// The backups that [`prune`] deletes, oldest first.
fn expired(
    storage: &dyn BackupStorage,
    (node, kept): (NodeId, &BackupName),
    retention: Retention<'_>,
) -> Result<Vec<BackupName>, BackupStorageError> {
    let listed = storage.list()?;
    let names = listed.iter().filter_map(|stored| BackupName::of_manifest(&stored.file));
    // Names of one node sort by time.
    let earlier: BTreeSet<_> = names.filter(|name| name.is_of(node) && name < kept).collect();
    let is_intact = |name: &BackupName| {
        let files = name.files();
        let own = listed.iter().filter(|stored| files.contains(&stored.file)).cloned().collect();
        find_among(storage, own).iter().any(|found| found.manifest.is_ok())
    };
    let without_newest = |mut names: BTreeSet<BackupName>| {
        let mut intact = 1;
        while intact < retention.count
            && let Some(newest) = names.pop_last()
        {
            intact += usize::from(is_intact(&newest));
        }
        names
    };
    let (is_daily, mut old) = (|name: &BackupName| retention.daily.contains(name), BTreeSet::new());
    if !is_daily(kept) {
        old = without_newest(earlier.iter().filter(|name| !is_daily(name)).cloned().collect());
    }
    if earlier.iter().any(is_daily) {
        old.extend(without_newest(earlier).into_iter().filter(is_daily));
    }
    let oldest = BackupName::new(node, retention.since);
    old.retain(|name| *name < oldest);
    old.extend(retention.surplus.iter().filter(|name| *name != kept).cloned());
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
