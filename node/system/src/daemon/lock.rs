//! The lock on the pid file of a running instance.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, fcntl_lock};
use thiserror::Error;

use super::{InstanceName, InstanceRecord, Registry, RegistryError};
use crate::draft::{self, SHARED, Survives};

/// Held while an instance runs.
///
/// A POSIX lock, since others can query its holder without taking it. The process loses it when it closes any handle of
/// the file, so it must not open the file again.
#[derive(Debug)]
pub struct InstanceLock {
    registry: Registry,
    name: InstanceName,
    file: File,
    published: Option<InstanceRecord>,
}

#[derive(Debug, Error)]
pub enum LockError {
    #[error("{0} is running already")]
    Running(InstanceName),
    #[error(transparent)]
    Registry(#[from] RegistryError),
}

impl InstanceLock {
    /// Locks the pid file of `name` and writes the pid of this process there.
    pub fn acquire(registry: &Registry, name: &InstanceName) -> Result<Self, LockError> {
        let path = registry.pid_file(name);
        let failed = || RegistryError::new("write", &path);
        let mut file = loop {
            let file = open(&path).map_err(failed())?;
            if fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive).is_err() {
                return Err(LockError::Running(name.clone()));
            }
            // The previous holder may have removed the file after it was opened here.
            if is_at(&file, &path) {
                break file;
            }
        };
        file.set_len(0).map_err(failed())?;
        writeln!(file, "{}", std::process::id()).map_err(failed())?;
        Ok(Self { registry: registry.clone(), name: name.clone(), file, published: None })
    }

    /// The locked file. This process must not open it.
    pub fn pid_file(&self) -> PathBuf {
        self.registry.pid_file(&self.name)
    }

    /// Tells other processes of this user that the instance is ready.
    pub fn publish(&mut self, record: &InstanceRecord) -> Result<(), RegistryError> {
        self.published = Some(record.clone());
        self.write(record)
    }

    /// Creates the files of the instance again if someone has deleted them. A deleted home folder stays deleted.
    pub fn restore(&mut self) -> Result<(), LockError> {
        if !is_at(&self.file, &self.pid_file()) && self.registry.home.is_dir() {
            self.file = Self::acquire(&self.registry, &self.name)?.file;
        } else if self.registry.record_file(&self.name).exists() {
            return Ok(());
        }
        Ok(self.published.iter().try_for_each(|record| self.write(record))?)
    }

    fn write(&self, record: &InstanceRecord) -> Result<(), RegistryError> {
        let path = self.registry.record_file(&self.name);
        let failed = || RegistryError::new("write", &path);
        let text = serde_json::to_vec(record).map_err(io::Error::from).map_err(failed())?;
        draft::replace(&path, &text, SHARED, Survives::Nothing).map_err(failed())
    }

    /// Removes the files of the instance, which marks it as stopped and not crashed.
    pub fn release(self) -> Result<(), RegistryError> {
        self.registry.remove(&self.name)
    }
}

fn open(path: &Path) -> io::Result<File> {
    if let Some(folder) = path.parent() {
        fs::create_dir_all(folder)?;
    }
    OpenOptions::new().write(true).create(true).truncate(false).open(path)
}

/// Whether the path still leads to the opened file.
fn is_at(file: &File, path: &Path) -> bool {
    let id = |metadata: fs::Metadata| (metadata.dev(), metadata.ino());
    let opened = file.metadata().map(id);
    opened.is_ok_and(|opened| fs::metadata(path).map(id).is_ok_and(|found| found == opened))
}
