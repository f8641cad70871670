//! Free space on the disk of a store, and which writes it allows.

use std::io;
use std::path::Path;

use super::StoreError;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    /// Free bytes.
    pub free: u64,
    /// Bytes that writes leave free: `disk_reserve`.
    pub reserve: u64,
}

impl DiskSpace {
    /// For stores without a disk.
    pub const UNLIMITED: Self = Self { free: u64::MAX, reserve: 0 };

    /// The free space on the disk of an existing directory.
    pub fn of(directory: &Path, reserve: u64) -> io::Result<Self> {
        Ok(Self { free: free_space(directory)?, reserve })
    }

    /// The size of the whole disk of an existing directory.
    pub fn capacity(directory: &Path) -> io::Result<u64> {
        let stat = rustix::fs::statvfs(directory)?;
        Ok(stat.f_blocks.saturating_mul(stat.f_frsize))
    }

    /// Whether all writes are allowed.
    pub const fn allows_writes(self) -> bool {
        self.free >= self.reserve
    }

    /// Whether less than one and a half reserves are free.
    pub const fn is_nearly_full(self) -> bool {
        self.free < self.reserve.saturating_add(self.reserve / 2)
    }

    /// Whether deletes are allowed. They may use half of the reserve, since each takes a little space before its purge
    /// frees more. The other half is for flushes and compactions, without which nothing is freed.
    pub const fn allows_deletes(self) -> bool {
        self.free >= self.reserve / 2
    }

    /// The error for a write that is not allowed.
    pub const fn error(self) -> StoreError {
        StoreError::Full { free: self.free, reserve: self.reserve }
    }
}

/// Bytes on the disk of an existing directory that a process without privileges can use.
pub fn free_space(directory: &Path) -> io::Result<u64> {
    let stat = rustix::fs::statvfs(directory)?;
    Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
}

/// How many more files a process without privileges can create on the disk of a directory. `None` if that is unknown, as on
/// file systems without a fixed number of inodes.
pub fn free_inodes(directory: &Path) -> Option<u64> {
    let stat = rustix::fs::statvfs(directory).ok()?;
    (stat.f_files > 0).then_some(stat.f_favail)
}

/// The system reports a lack of inodes like a lack of bytes.
pub(super) fn describe_free(bytes: u64) -> String {
    match bytes {
        0 => "it has no free bytes or no free inodes".to_owned(),
        bytes => format!("{} MiB are free", bytes >> 20),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_free_space_of_a_disk_is_known() {
        assert!(free_space(Path::new("/")).is_ok());
        assert_eq!(free_space(Path::new("/no/such/folder")).ok(), None);
    }

    #[test]
    fn deletes_may_use_half_of_the_reserve() {
        let allowed = |free| {
            let space = DiskSpace { free, reserve: 100 };
            (space.allows_writes(), space.allows_deletes())
        };
        assert_eq!(allowed(100), (true, true));
        assert_eq!((allowed(99), allowed(50)), ((false, true), (false, true)));
        assert_eq!(allowed(49), (false, false));
    }

    #[test]
    fn only_a_disk_that_takes_nothing_may_lack_inodes() {
        let text = |free| DiskSpace { free, reserve: 4 << 20 }.error().to_string();
        assert!(text(0).contains("inodes") && text(3 << 20).contains(": 3 MiB are free"));
    }
}
