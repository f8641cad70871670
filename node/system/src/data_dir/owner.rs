//! Keeps the files of a data directory usable for its node when root runs a command there.

use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt as _, fchown};
use std::path::Path;

use rustix::fs::{Access, AtFlags, CWD, Dir, Mode, OFlags, accessat, openat};
use rustix::io::Errno;
use rustix::path::Arg;
use rustix::process::geteuid;

use super::{GIT_IGNORE, LOCK_FILE, LockError};
use crate::config::CLUSTER_FILE;

/// What a node cannot start without.
pub(super) const NEEDED: [&str; 4] = [LOCK_FILE, CLUSTER_FILE, "accounts.kvs", "store"];

/// What else it reads or changes later. Other files may be those of another program.
pub(super) const USED: [&str; 13] = [
    GIT_IGNORE,
    "audit",
    "backups",
    "birthplace.state",
    "cluster.state",
    "digest.tree",
    "kept",
    "renewal.kvs",
    "restored",
    "restoring",
    "root-token",
    "root-token.due",
    "store.state",
];

/// Names the owner of a file that this process cannot use, where the system only says "Permission denied".
pub(super) fn check_access(data_dir: &Path) -> Result<(), LockError> {
    let user = geteuid().as_raw();
    let needed = NEEDED.map(|name| data_dir.join(name));
    let below = needed.iter().flat_map(fs::read_dir).flatten().flatten().map(|entry| entry.path());
    // The advice to take over a folder is wrong for one that others use, such as `/var/lib`.
    let folder = super::is_dedicated(data_dir).unwrap_or(true).then(|| data_dir.to_owned());
    for path in folder.into_iter().chain(needed.clone()).chain(below) {
        let Some(file) = path.metadata().ok().filter(|file| file.uid() != user) else { continue };
        let is_written = file.is_dir() || path.ends_with(LOCK_FILE) || path.ends_with("LOCK");
        let access = if is_written { Access::WRITE_OK } else { Access::READ_OK };
        if accessat(CWD, &path, access, AtFlags::EACCESS) == Err(Errno::ACCESS) {
            let (data_dir, owner) = (data_dir.to_owned(), file.uid());
            return Err(LockError::OtherOwner { data_dir, path, owner, user });
        }
    }
    Ok(())
}

/// Gives root's files to the owner of the directory. If that fails, [`check_access`] explains it at the next start.
pub(super) fn hand_over(data_dir: &Path) {
    if geteuid().is_root()
        && let Ok(folder) = File::open(data_dir)
        && let Ok(owner) = folder.metadata()
        && owner.uid() != 0
    {
        for name in NEEDED.into_iter().chain(USED) {
            let _ = give(&folder, name, &owner);
        }
    }
}

/// Follows no link, since the owner of the folder could point one at any file of root.
fn give(folder: &File, name: impl Arg, owner: &Metadata) -> io::Result<()> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = File::from(openat(folder, name, flags, Mode::empty())?);
    let found = file.metadata()?;
    if found.dev() != owner.dev() {
        return Ok(());
    }
    if found.is_dir() {
        let entries = Dir::read_from(&file)?.flatten();
        for entry in entries.filter(|entry| ![c".", c".."].contains(&entry.file_name())) {
            let _ = give(&file, entry.file_name(), owner);
        }
    }
    if found.uid() == 0 && (found.is_dir() || found.is_file() && found.nlink() == 1) {
        fchown(&file, Some(owner.uid()), Some(owner.gid()))?;
    }
    Ok(())
}
