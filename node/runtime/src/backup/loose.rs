//! An archive that was renamed, or copied without its manifest. The manifest is derived from it again, so that it can be
//! read like any other backup.

use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;
use std::{fmt, fs};

use kvs_storage::local;
use kvs_storage::store::{OpenError, RocksStore, StoreError};
use thiserror::Error;

use super::create::Content;
use super::storage::{BackupSource, BackupStorage, BackupStorageError};
use super::{BackupName, DamageError, archive, private_folder};

/// The source of this one backup.
#[derive(Debug)]
pub struct LooseArchive {
    pub name: BackupName,
    storage: Arc<dyn BackupSource>,
    file: String,
    manifest: Vec<u8>,
}

#[derive(Debug, Error)]
pub enum LooseError {
    #[error(transparent)]
    Storage(#[from] BackupStorageError),
    #[error(transparent)]
    Damage(#[from] DamageError),
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl LooseError {
    /// Whether the fault is that of the temporary folder.
    pub const fn lacks_room(&self) -> bool {
        matches!(self, Self::Damage(DamageError::Write { .. }))
    }
}

impl LooseArchive {
    /// Unpacks the file into a temporary folder below `scratch`.
    pub fn inspect(
        storage: Arc<dyn BackupSource>,
        file: &str,
        scratch: &Path,
    ) -> Result<Self, LooseError> {
        let (data, failed) =
            (storage.open(file)?, |source| DamageError::Write { path: scratch.to_owned(), source });
        let folder = private_folder(".kvs-inspect-", scratch).map_err(failed)?;
        let files = RocksStore::directory(folder.path());
        fs::create_dir(&files).map_err(failed)?;
        let packed = archive::survey(data, Some(&files))?;
        let store = RocksStore::open_copy(folder.path())?;
        local::check_format(&store, Path::new(file))?;
        let content = Content::of(&store)?;
        let (node, last_write) = (content.state.identity.node, content.state.clock.millis());
        let at = BackupName::of_archive(file).and_then(|name| name.time()).unwrap_or(last_write);
        let name = BackupName::new(node, at);
        let mut manifest = content.manifest(&name, "", at, packed);
        manifest.program.clear();
        let manifest =
            manifest.to_bytes().map_err(|error| StoreError::Failed(error.to_string()))?;
        Ok(Self { name, storage, file: file.to_owned(), manifest })
    }
}

impl BackupSource for LooseArchive {
    fn open(&self, file: &str) -> Result<Box<dyn Read + Send>, BackupStorageError> {
        if file == self.name.manifest() {
            return Ok(Box::new(io::Cursor::new(self.manifest.clone())));
        }
        self.storage.open(&self.file)
    }

    fn place(&self) -> &dyn BackupStorage {
        self.storage.place()
    }
}

impl fmt::Display for LooseArchive {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.storage, self.file)
    }
}
