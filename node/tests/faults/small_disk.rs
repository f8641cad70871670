//! A file system that is small enough to be filled: a tmpfs in a mount namespace of its own.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use crate::support::namespace;

/// Runs `body` with a folder on a new disk of `mib` MiB. It must be all that the calling test does.
pub(crate) fn with(mib: u32, body: impl AsyncFnOnce(&Path)) {
    namespace::run(&[], |folder| {
        let disk = folder.join("disk");
        fs::create_dir(&disk).unwrap();
        namespace::mount_tmpfs(&disk, mib);
        tokio::runtime::Runtime::new().unwrap().block_on(body(&disk));
    });
}

/// A file that takes up disk space. Deleted when dropped.
#[derive(Debug)]
pub(crate) struct Ballast {
    path: PathBuf,
    file: File,
}

impl Ballast {
    pub(crate) fn new(folder: &Path) -> Self {
        let path = folder.join("ballast");
        let file = OpenOptions::new().create(true).append(true).open(&path).unwrap();
        Self { path, file }
    }

    /// Grows until only about `leave` bytes are free.
    pub(crate) fn fill(&mut self, leave: u64) {
        loop {
            let stat = rustix::fs::fstatvfs(&self.file).unwrap();
            let free = (stat.f_bavail * stat.f_frsize).saturating_sub(leave);
            let step = usize::try_from(free.min(1 << 20)).unwrap();
            match self.file.write(&vec![0; step]) {
                Ok(0) => return,
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::StorageFull => return,
                Err(error) => panic!("{}: {error}", self.path.display()),
            }
        }
    }
}

impl Drop for Ballast {
    fn drop(&mut self) {
        // The disk is removed after the test anyway.
        let _ = fs::remove_file(&self.path);
    }
}
