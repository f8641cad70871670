//! Detects that the disk of a data directory is not mounted.
//!
//! Without the mount there is an empty folder. A node that created a store in it would answer 404 for every key, and
//! accept writes that the mount hides later. So a node whose data directory is on a mount saves this in a file on
//! another disk, and does not create a store there while nothing is mounted. An emptied or replaced disk is fine, since
//! it is mounted.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use kvs_system::draft::{self, SHARED, Survives};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::store::RocksStore;

/// A data directory, and the file that says where its disk is mounted.
#[derive(Clone, Debug)]
pub struct MountCheck {
    data_dir: PathBuf,
    file: PathBuf,
}

/// The content of the file.
#[derive(Debug, Serialize, Deserialize)]
struct SavedMount {
    data_dir: PathBuf,
    mounted_at: PathBuf,
}

/// Nothing was written.
#[derive(Debug, Error)]
#[error(
    "{data_dir} is empty, and no disk is mounted at {mount}, where this node's data was before: mount it; to \
     begin with an empty store instead, remove {file}",
    data_dir = .data_dir.display(), mount = .mount.display(), file = .file.display()
)]
pub struct NotMounted {
    data_dir: PathBuf,
    mount: PathBuf,
    file: PathBuf,
}

impl MountCheck {
    /// `folder` is where the file is saved.
    pub fn new(data_dir: &Path, folder: &Path) -> Self {
        let name = data_dir.to_string_lossy().replace('%', "%25").replace('/', "%2F");
        Self { data_dir: data_dir.to_owned(), file: folder.join(format!("{name}.json")) }
    }

    /// Fails if the data directory has no store, and the disk that had one is not mounted.
    pub fn check(&self) -> Result<(), NotMounted> {
        if RocksStore::is_in(&self.data_dir) {
            return Ok(());
        }
        match self.read().filter(|saved| !is_mount(&saved.mounted_at)) {
            None => Ok(()),
            Some(SavedMount { data_dir, mounted_at: mount }) => {
                Err(NotMounted { data_dir, mount, file: self.file.clone() })
            }
        }
    }

    /// Saves where the disk of the data directory is mounted. Deletes the file if it has no disk of its own.
    pub fn remember(&self) -> io::Result<()> {
        let mount = mount_of(&self.data_dir)?.filter(|mount| self.is_useful_for(mount));
        let Some(mounted_at) = mount else {
            return match fs::remove_file(&self.file) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
                _removed => Ok(()),
            };
        };
        if self.read().is_some_and(|saved| saved.mounted_at == mounted_at) {
            return Ok(());
        }
        let saved = SavedMount { data_dir: self.data_dir.clone(), mounted_at };
        if let Some(folder) = self.file.parent() {
            fs::create_dir_all(folder)?;
        }
        draft::replace(&self.file, &serde_json::to_vec(&saved)?, SHARED, Survives::OldOrNew)
    }

    /// Whether the file is on another disk, and the disk keeps its content when the machine restarts.
    fn is_useful_for(&self, mount: &Path) -> bool {
        let existing = self.file.ancestors().find_map(|folder| folder.canonicalize().ok());
        existing.is_some_and(|folder| !folder.starts_with(mount)) && !is_in_memory(mount)
    }

    fn read(&self) -> Option<SavedMount> {
        let saved: SavedMount = serde_json::from_slice(&fs::read(&self.file).ok()?).ok()?;
        (saved.data_dir == self.data_dir).then_some(saved)
    }
}

/// The mount point of the file system that a folder is on. `None` for the root file system.
fn mount_of(folder: &Path) -> io::Result<Option<PathBuf>> {
    let folder = folder.canonicalize()?;
    Ok(folder.ancestors().find(|folder| is_mount(folder)).map(Path::to_owned))
}

/// Whether a file system begins here. The kernel's list of mounts would not help: systemd mounts the folders that a
/// service may write to onto themselves.
fn is_mount(folder: &Path) -> bool {
    let device = |path: &Path| fs::metadata(path).map(|metadata| metadata.dev()).ok();
    let above = folder.parent().and_then(device);
    above.is_some_and(|above| device(folder).is_some_and(|own| own != above))
}

/// Whether the content is lost when the machine restarts.
#[cfg(target_os = "linux")]
fn is_in_memory(mount: &Path) -> bool {
    /// `TMPFS_MAGIC` of `linux/magic.h`.
    const TMPFS: u64 = 0x0102_1994;
    rustix::fs::statfs(mount)
        .is_ok_and(|found| u64::try_from(found.f_type).is_ok_and(|found| found == TMPFS))
}

#[cfg(not(target_os = "linux"))]
const fn is_in_memory(_mount: &Path) -> bool {
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A missing data directory whose disk was mounted at `mount`.
    fn saved(dir: &Path, mount: &Path) -> MountCheck {
        let disk = MountCheck::new(&dir.join("data"), &dir.join("saved"));
        let saved = SavedMount { data_dir: disk.data_dir.clone(), mounted_at: mount.to_owned() };
        fs::create_dir_all(dir.join("saved")).unwrap();
        fs::write(&disk.file, serde_json::to_vec(&saved).unwrap()).unwrap();
        disk
    }

    #[test]
    fn an_empty_folder_without_its_disk_is_refused_until_the_file_is_removed() {
        let dir = tempfile::tempdir().unwrap();
        for mount in [dir.path().to_owned(), dir.path().join("gone")] {
            let disk = saved(dir.path(), &mount);
            let refused = disk.check().unwrap_err().to_string();
            assert!(refused.contains(disk.file.to_str().unwrap()), "{refused}");
            fs::remove_file(&disk.file).unwrap();
            disk.check().unwrap();
        }
    }

    #[test]
    fn an_empty_disk_that_is_mounted_is_accepted() {
        let dir = tempfile::tempdir().unwrap();
        // On every Linux, this is another file system than the root.
        saved(dir.path(), Path::new("/proc")).check().unwrap();
    }

    #[test]
    fn an_existing_store_is_always_accepted_and_needs_no_file_on_the_same_disk() {
        let dir = tempfile::tempdir().unwrap();
        let disk = saved(dir.path(), dir.path());
        fs::create_dir_all(RocksStore::directory(&disk.data_dir)).unwrap();
        disk.check().unwrap();
        disk.remember().unwrap();
        assert!(!disk.file.exists(), "it is on the disk that the data is on");
    }
}
