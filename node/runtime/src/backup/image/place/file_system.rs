//! What a file system knows about the origin of a file.

use std::fs;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

/// When a file was created, since the epoch. No program that copies files can preserve this on Linux.
pub(super) fn created(path: &Path) -> Option<Duration> {
    cfg_select! {
        // With musl, the standard library does not ask for this time.
        target_os = "linux" => {
            use rustix::fs::{AtFlags, CWD, StatxFlags, statx};
            let found = statx(CWD, path, AtFlags::empty(), StatxFlags::BTIME).ok()?;
            let time = Duration::new(found.stx_btime.tv_sec.try_into().ok()?, found.stx_btime.tv_nsec);
            (found.stx_mask & StatxFlags::BTIME.bits() != 0 && !time.is_zero()).then_some(time)
        }
        _ => { path.metadata().ok()?.created().ok()?.duration_since(UNIX_EPOCH).ok() }
    }
}

/// Whether a file is younger than its content, as after `cp -a`, `rsync -a` or `tar -x`.
pub(crate) fn was_copied(path: &Path) -> bool {
    let modified = || path.metadata().ok()?.modified().ok()?.duration_since(UNIX_EPOCH).ok();
    created(path).zip(modified()).is_some_and(|(created, modified)| created > modified)
}

/// The major and minor number of the device that has a file.
pub(super) fn device(path: &Path) -> Option<(u32, u32)> {
    let device = rustix::fs::stat(path).ok()?.st_dev;
    Some((rustix::fs::major(device), rustix::fs::minor(device)))
}

/// Whether a file keeps its content and its inode when the machine restarts.
pub(super) fn is_local_disk(path: &Path) -> bool {
    /// The types of ext4, XFS, Btrfs, F2FS, UBIFS and ZFS.
    const TYPES: [i128; 6] =
        [0xef53, 0x5846_5342, 0x9123_683e, 0xf2f5_2010, 0x2405_1905, 0x2fc1_2fc1];
    rustix::fs::statfs(path).is_ok_and(|found| TYPES.contains(&i128::from(found.f_type)))
}

/// Whether this very file is a mount, as one that was passed into a container.
pub(crate) fn is_mounted(path: &Path) -> bool {
    let Ok(path) = path.canonicalize() else { return false };
    let escaped = path.to_string_lossy().replace(' ', "\\040");
    let mounts = fs::read_to_string("/proc/self/mounts").unwrap_or_default();
    mounts.lines().any(|mount| mount.split(' ').nth(1) == Some(&escaped))
}
