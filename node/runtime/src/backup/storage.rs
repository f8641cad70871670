//! Where backups are stored: a folder, or a bucket of S3. Files appear there complete or not at all.

mod bucket;
mod deferred;
mod folder;

use std::fmt;
use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::Arc;

use kvs_config::{BackupTarget, Settings};
use thiserror::Error;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

pub use bucket::{Bucket, CredentialsError, S3Error};
pub use folder::Folder;

use kvs_system::config::AwsVariables;

/// The default folder, in the data directory.
pub(super) const DEFAULT: &str = "backups";

/// Limit for a file that is read at once. A manifest has a hundred bytes for each file of the store.
const MAX_SMALL_FILE: u64 = 64 << 20;

/// What a restore reads the files of a backup from.
pub trait BackupSource: fmt::Debug + fmt::Display + Send + Sync + 'static {
    /// Blocks, as does the result.
    fn open(&self, file: &str) -> Result<Box<dyn Read + Send>, BackupStorageError>;

    /// The storage that has these files, and others beside them.
    fn place(&self) -> &dyn BackupStorage;
}

/// A flat collection of files. All methods block.
pub trait BackupStorage: BackupSource {
    /// Lists the files. A storage that does not exist yet has none.
    fn list(&self) -> Result<Vec<Stored>, BackupStorageError>;

    /// Writes what `fill` writes to the file, until `stop` is cancelled. After an error, the file does not exist.
    fn write(
        &self,
        file: &str,
        stop: &CancellationToken,
        fill: &mut dyn FnMut(&mut dyn Write) -> io::Result<()>,
    ) -> Result<(), BackupStorageError>;

    /// Deletes a file. It need not exist.
    fn delete(&self, file: &str) -> Result<(), BackupStorageError>;

    /// Removes unfinished files whose names begin with `prefix`. Their writers were killed.
    fn remove_unfinished(&self, prefix: &str) -> Result<(), BackupStorageError>;
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored {
    pub file: String,
    pub size: u64,
}

#[derive(Debug, Error)]
pub enum BackupStorageError {
    #[error("there is no {file} in {place}")]
    Absent { place: String, file: String },
    #[error("cannot {what} {place}")]
    Failed {
        /// The failed action, such as `write a in`.
        what: String,
        place: String,
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    #[error(transparent)]
    S3(#[from] S3Error),
    #[error(transparent)]
    Target(#[from] kvs_config::TargetError),
}

impl BackupStorageError {
    pub(super) fn failed(
        place: &impl fmt::Display,
        what: impl Into<String>,
        source: impl Into<Box<dyn std::error::Error + Send + Sync>>,
    ) -> Self {
        Self::Failed { what: what.into(), place: place.to_string(), source: source.into() }
    }
}

/// The storage of `backup_target`. `runtime` runs network requests.
pub fn of_settings(
    settings: &Settings,
    runtime: Handle,
) -> Result<Arc<dyn BackupStorage>, BackupStorageError> {
    let target = target_of(settings)?;
    let reserve = settings.disk_reserve.as_len() as u64;
    match target {
        BackupTarget::Folder(path) => Ok(Arc::new(Folder::new(&path, reserve))),
        BackupTarget::Bucket { .. } => deferred::open(target, settings, runtime),
    }
}

pub(super) fn target_of(settings: &Settings) -> Result<BackupTarget, kvs_config::TargetError> {
    let folder = || BackupTarget::Folder(settings.data_dir.join(DEFAULT));
    settings.backup_target.as_deref().map_or_else(|| Ok(folder()), str::parse)
}

/// The storage of a target that was given on the command line.
pub fn at(
    target: &BackupTarget,
    settings: &Settings,
    runtime: Handle,
) -> Result<Arc<dyn BackupStorage>, BackupStorageError> {
    match target {
        BackupTarget::Folder(path) => Ok(Arc::new(Folder::new(path, 0))),
        BackupTarget::Bucket { bucket, prefix } => {
            let variables = AwsVariables::read();
            let bucket = Bucket::open(bucket, prefix, &settings.backup_s3, &variables, runtime)?;
            Ok(Arc::new(bucket))
        }
    }
}

/// Reads a small file.
pub fn read(storage: &dyn BackupSource, file: &str) -> Result<Vec<u8>, BackupStorageError> {
    let mut bytes = Vec::new();
    let failed =
        |error: io::Error| BackupStorageError::failed(&storage, format!("read {file} in"), error);
    storage.open(file)?.take(MAX_SMALL_FILE + 1).read_to_end(&mut bytes).map_err(failed)?;
    if bytes.len() as u64 > MAX_SMALL_FILE {
        return Err(failed(io::Error::other(format!("it has more than {MAX_SMALL_FILE} bytes"))));
    }
    Ok(bytes)
}

/// Whether a name has no path that leads out of the storage.
fn is_name(file: &str) -> bool {
    Path::new(file).file_name().is_some_and(|name| name == file)
}
