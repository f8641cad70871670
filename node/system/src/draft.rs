//! Replaces files atomically: readers see either the old file or the whole new one.

use std::fs::{self, File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use tempfile::{Builder, NamedTempFile};

/// The mode of a file that only its owner can read.
pub const PRIVATE: u32 = 0o600;
/// The mode of a file that only the umask restricts.
pub const SHARED: u32 = 0o666;

/// What is left after a power cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Survives {
    /// The file may be empty.
    Nothing,
    OldOrNew,
    New,
}

/// A new file under a temporary name. It is deleted unless it is published.
#[derive(Debug)]
pub struct Draft(NamedTempFile);

impl Draft {
    /// Uses a random name, for a file that several processes may replace at once.
    pub fn beside(target: &Path, mode: u32) -> io::Result<Self> {
        Self::create(Builder::new().prefix(".kvs-"), target, mode)
    }

    /// Uses this name, and replaces what a crash has left there.
    pub fn at(temporary: &Path, mode: u32) -> io::Result<Self> {
        let _absent = fs::remove_file(temporary);
        let name = temporary.file_name().unwrap_or_default();
        Self::create(Builder::new().prefix(name).rand_bytes(0), temporary, mode)
    }

    fn create(builder: &mut Builder<'_, '_>, beside: &Path, mode: u32) -> io::Result<Self> {
        builder.permissions(Permissions::from_mode(mode)).tempfile_in(folder(beside)).map(Self)
    }

    pub fn file(&self) -> &File {
        self.0.as_file()
    }

    pub fn publish(mut self, target: &Path, survives: Survives) -> io::Result<()> {
        if survives != Survives::Nothing {
            self.file().sync_all()?;
        }
        // `persist` would bypass the C library, in which the tests of power cuts record each rename.
        fs::rename(self.0.path(), target)?;
        self.0.disable_cleanup(true);
        if survives == Survives::New { File::open(folder(target))?.sync_all() } else { Ok(()) }
    }
}

/// Replaces a file that only this process writes.
pub fn replace(path: &Path, content: &[u8], mode: u32, survives: Survives) -> io::Result<()> {
    let draft = Draft::at(&path.with_added_extension("new"), mode)?;
    draft.file().write_all(content)?;
    draft.publish(path, survives)
}

fn folder(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_published_draft_remains_and_it_has_its_own_mode() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("token");
        fs::write(folder.path().join("token.new"), "left by a crash").unwrap();
        replace(&path, b"new", PRIVATE, Survives::New).unwrap();
        Draft::beside(&path, SHARED).unwrap().file().write_all(b"unfinished").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, PRIVATE);
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }
}
