//! A bucket whose file of credentials cannot be read yet. That makes backups fail, but must not stop the node.

use std::fmt;
use std::io::{self, Read, Write};
use std::sync::Arc;

use kvs_config::{BackupTarget, Settings};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

use super::{
    BackupSource, BackupStorage, BackupStorageError, CredentialsError, S3Error, Stored, at,
};

/// Reads the credentials again for each operation.
#[derive(Debug)]
struct Deferred {
    target: BackupTarget,
    settings: Settings,
    runtime: Handle,
}

/// Fails only for errors in the configuration.
pub(super) fn open(
    target: BackupTarget,
    settings: &Settings,
    runtime: Handle,
) -> Result<Arc<dyn BackupStorage>, BackupStorageError> {
    let deferred = Deferred { target, settings: settings.clone(), runtime };
    match deferred.bucket() {
        Err(BackupStorageError::S3(S3Error::Credentials(
            CredentialsError::Secret { .. } | CredentialsError::File { .. },
        ))) => Ok(Arc::new(deferred)),
        opened => opened,
    }
}

impl Deferred {
    fn bucket(&self) -> Result<Arc<dyn BackupStorage>, BackupStorageError> {
        at(&self.target, &self.settings, self.runtime.clone())
    }
}

impl BackupSource for Deferred {
    fn open(&self, file: &str) -> Result<Box<dyn Read + Send>, BackupStorageError> {
        self.bucket()?.open(file)
    }

    fn place(&self) -> &dyn BackupStorage {
        self
    }
}

impl BackupStorage for Deferred {
    fn list(&self) -> Result<Vec<Stored>, BackupStorageError> {
        self.bucket()?.list()
    }

    fn write(
        &self,
        file: &str,
        stop: &CancellationToken,
        fill: &mut dyn FnMut(&mut dyn Write) -> io::Result<()>,
    ) -> Result<(), BackupStorageError> {
        self.bucket()?.write(file, stop, fill)
    }

    fn delete(&self, file: &str) -> Result<(), BackupStorageError> {
        self.bucket()?.delete(file)
    }

    fn remove_unfinished(&self, prefix: &str) -> Result<(), BackupStorageError> {
        self.bucket()?.remove_unfinished(prefix)
    }
}

impl fmt::Display for Deferred {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.settings.backup_target.as_deref().unwrap_or_default())
    }
}
