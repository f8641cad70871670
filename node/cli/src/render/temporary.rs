//! Files with content that is not in effect yet, and may be secret.
//!
//! Their names tell which file they are for, and their process holds a lock on them. So a later run can remove those that a
//! killed one has left, while several runs can write the same file at once.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};

/// It is deleted unless it is published.
pub(super) struct Temporary {
    pub(super) path: PathBuf,
    /// It is open only for reading, since a file that is open for writing cannot be run.
    lock: File,
}

impl Temporary {
    /// Creates a file beside `target`, and also returns it for writing.
    pub(super) fn beside(target: &Path, extension: &OsStr, mode: u32) -> io::Result<(Self, File)> {
        loop {
            let name = format!("{}{:016x}", prefix(target), rand::random::<u64>());
            let path = target.with_file_name(name).with_added_extension(extension);
            let created = File::options().write(true).create_new(true).mode(mode).open(&path);
            let file = created.map_err(|error| name_missing_folder(error, &path))?;
            let lock = open(&path);
            if let Ok(lock) = &lock {
                // On a file system without locks, nothing counts as stale.
                let _ = lock.lock_shared();
            }
            // Until it was locked, another run could remove it.
            if file.metadata()?.nlink() > 0 {
                let lock = lock.inspect_err(|_| drop(fs::remove_file(&path)))?;
                return Ok((Self { path, lock }, file));
            }
        }
    }

    pub(super) fn publish(self, target: &Path) -> io::Result<()> {
        self.lock.sync_all()?;
        fs::rename(&self.path, target)
    }
}

impl Drop for Temporary {
    fn drop(&mut self) {
        // This fails if it was published.
        let _ = fs::remove_file(&self.path);
    }
}

/// Removes the temporary files beside `target` that are for it and belong to no process.
pub(super) fn remove_stale(target: &Path) {
    let prefix = prefix(target);
    let entries = target.parent().and_then(|folder| fs::read_dir(folder).ok());
    let is_own = |entry: &fs::DirEntry| {
        entry.file_name().as_encoded_bytes().starts_with(prefix.as_bytes())
            && entry.file_type().is_ok_and(|kind| kind.is_file())
    };
    for path in entries.into_iter().flatten().flatten().filter(is_own).map(|entry| entry.path()) {
        if let Ok(file) = open(&path)
            && file.try_lock().is_ok()
        {
            // That of another user may have to stay.
            let _ = fs::remove_file(path);
        }
    }
}

/// Stands for the name of a file in the names of others, which must have a fixed length.
pub(super) fn name_hash(target: &Path) -> String {
    let hash = blake3::hash(target.file_name().unwrap_or_default().as_encoded_bytes());
    hash.to_hex()[..16].to_owned()
}

fn prefix(target: &Path) -> String {
    format!(".kvs-{}-", name_hash(target))
}

fn open(path: &Path) -> io::Result<File> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    Ok(rustix::fs::open(path, flags, Mode::empty())?.into())
}

fn name_missing_folder(error: io::Error, path: &Path) -> io::Error {
    match path.parent().filter(|folder| error.kind() == io::ErrorKind::NotFound && !folder.exists())
    {
        Some(folder) => {
            io::Error::new(error.kind(), format!("the folder {} does not exist", folder.display()))
        }
        None => error,
    }
}
