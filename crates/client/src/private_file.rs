//! Writes files that only their owner can read, and that are complete even after a crash.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
#[cfg(unix)]
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, fchown};
use std::path::Path;

use uuid::Uuid;

/// Replaces a file atomically, or creates it. If root does that, the owner stays.
pub(crate) fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    let temporary = path.with_file_name(format!(".kvs-{}", Uuid::new_v4()));
    let written = create(&temporary, content).and_then(|file| {
        // The program that uses the file must still be able to read it. Other users than root cannot give a file away.
        #[cfg(unix)]
        if let Ok(old) = fs::metadata(path) {
            let _ = fchown(&file, Some(old.uid()), Some(old.gid()));
        }
        drop(file);
        fs::rename(&temporary, path)
    });
    if written.is_err() {
        let _ = fs::remove_file(&temporary);
    }
    written
}

/// Fails if the file exists.
pub(crate) fn create(path: &Path, content: &[u8]) -> io::Result<File> {
    let mut options = OpenOptions::new();
    #[cfg(unix)]
    options.mode(0o600);
    let mut file = options.write(true).create_new(true).open(path)?;
    file.write_all(content)?;
    file.sync_all()?;
    Ok(file)
}
