//! Stores backups in a folder.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use kvs_storage::store::free_space;
use kvs_system::draft::{Draft, Survives};
use tokio_util::sync::CancellationToken;

use super::{BackupSource, BackupStorage, BackupStorageError, Stored, is_name};
use crate::backup::ended;

/// Unfinished files have names that begin with a dot and end with this.
const PARTIAL: &str = ".partial";
/// Read and write for the owner, since a backup has all data of the node.
const MODE: u32 = 0o600;
/// The free space is checked after this many bytes.
const CHECK_EVERY: u64 = 1 << 20;

/// A folder, which is created when something is written to it.
#[derive(Debug)]
pub struct Folder {
    path: PathBuf,
    /// Disk space to leave free, in bytes.
    reserve: u64,
}

impl Folder {
    /// `reserve` is the node's `disk_reserve`.
    pub fn new(path: &Path, reserve: u64) -> Self {
        Self { path: path.to_owned(), reserve: Self::left_free(reserve) }
    }

    /// A quarter more than `disk_reserve`, since a backup on the same disk must not stop the node's writes.
    pub(crate) const fn left_free(reserve: u64) -> u64 {
        reserve.saturating_add(reserve / 4)
    }

    fn failed(&self, what: impl Into<String>) -> impl FnOnce(io::Error) -> BackupStorageError {
        let place = self.to_string();
        let what = what.into();
        move |error| BackupStorageError::failed(&place, what, error)
    }

    fn fill(
        &self,
        file: &str,
        stop: &CancellationToken,
        fill: &mut dyn FnMut(&mut dyn Write) -> io::Result<()>,
    ) -> io::Result<()> {
        let draft = Draft::at(&self.path.join(format!(".{file}{PARTIAL}")), MODE)?;
        // Access can be ended on a full disk too, so the record of that may use a little of the reserve.
        let unchecked = if ended::is_record(file) { 0 } else { CHECK_EVERY };
        fill(&mut LimitedFile { file: draft.file(), unchecked, folder: self, stop })?;
        draft.publish(&self.path.join(file), Survives::New)
    }

    fn check_room(&self) -> io::Result<()> {
        let free = free_space(&self.path)?;
        if free >= self.reserve {
            return Ok(());
        }
        let kept = self.reserve;
        let reason = format!("{free} bytes of disk are free, and {kept} are kept for the node");
        Err(io::Error::new(io::ErrorKind::StorageFull, reason))
    }
}

/// A file that can be written until the disk is full or the node stops.
struct LimitedFile<'a> {
    file: &'a File,
    /// Bytes written since the free space was checked.
    unchecked: u64,
    folder: &'a Folder,
    stop: &'a CancellationToken,
}

impl Write for LimitedFile<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.stop.is_cancelled() {
            return Err(io::Error::other("the node is stopping"));
        }
        if self.unchecked >= CHECK_EVERY {
            self.folder.check_room()?;
            self.unchecked = 0;
        }
        let written = self.file.write(bytes)?;
        self.unchecked += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

impl BackupSource for Folder {
    fn open(&self, file: &str) -> Result<Box<dyn Read + Send>, BackupStorageError> {
        let absent =
            || BackupStorageError::Absent { place: self.to_string(), file: file.to_owned() };
        if !is_name(file) {
            return Err(absent());
        }
        match File::open(self.path.join(file)) {
            Ok(file) => Ok(Box::new(file)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Err(absent()),
            Err(error) => Err(self.failed(format!("read {file} in"))(error)),
        }
    }

    fn place(&self) -> &dyn BackupStorage {
        self
    }
}

impl BackupStorage for Folder {
    fn list(&self) -> Result<Vec<Stored>, BackupStorageError> {
        let entries = match fs::read_dir(&self.path) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => return Err(self.failed("list")(error)),
        };
        let mut files = Vec::new();
        for entry in entries {
            let entry = entry.map_err(self.failed("list"))?;
            let Ok(metadata) = entry.metadata() else { continue };
            let file = entry.file_name().to_string_lossy().into_owned();
            if metadata.is_file() && !file.starts_with('.') {
                files.push(Stored { file, size: metadata.len() });
            }
        }
        Ok(files)
    }

    fn write(
        &self,
        file: &str,
        stop: &CancellationToken,
        fill: &mut dyn FnMut(&mut dyn Write) -> io::Result<()>,
    ) -> Result<(), BackupStorageError> {
        fs::create_dir_all(&self.path).map_err(self.failed("make"))?;
        self.fill(file, stop, fill).map_err(self.failed(format!("write {file} in")))
    }

    fn delete(&self, file: &str) -> Result<(), BackupStorageError> {
        match fs::remove_file(self.path.join(file)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(self.failed(format!("delete {file} in"))(error))
            }
            _ => Ok(()),
        }
    }

    fn remove_unfinished(&self, prefix: &str) -> Result<(), BackupStorageError> {
        let Ok(entries) = fs::read_dir(&self.path) else { return Ok(()) };
        let begin = format!(".{prefix}");
        for entry in entries {
            let name = entry.map_err(self.failed("list"))?.file_name();
            let name = name.to_string_lossy();
            if name.starts_with(&begin) && name.ends_with(PARTIAL) {
                self.delete(&name)?;
            }
        }
        Ok(())
    }
}

impl fmt::Display for Folder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.path.display())
    }
}
