//! Writes exported keys as files.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use kvs_client::Value;
use kvs_formats::export::OWN_VALUE;

use crate::Failure;

/// A folder with a file for each key. `kvs import` reads it back.
pub(super) struct Folder(PathBuf);

impl Folder {
    /// Creates the folder, or uses an empty one.
    pub(super) fn create(path: &Path) -> Result<Self, Failure> {
        let failed = |error| Failure::new(format!("cannot write {}: {error}", path.display()));
        fs::create_dir_all(path).map_err(failed)?;
        if fs::read_dir(path).map_err(failed)?.next().is_some() {
            let path = path.display();
            return Err(Failure::new(format!("{path} has files already; name a new folder")));
        }
        Ok(Self(path.to_owned()))
    }

    /// Writes a key, relative to the exported one, whose own name is empty. Its segments are never `.` or `..`.
    pub(super) fn add(&self, name: &str, value: &Value) -> io::Result<()> {
        let mut folder = self.0.clone();
        let (above, file) = name.rsplit_once('/').unwrap_or(("", name));
        for segment in above.split('/').filter(|segment| !segment.is_empty()) {
            folder.push(segment);
            if folder.is_file() {
                // The key has a value, which came before the keys below it.
                let value = fs::read(&folder)?;
                fs::remove_file(&folder)?;
                fs::create_dir(&folder)?;
                fs::write(folder.join(OWN_VALUE), value)?;
            }
        }
        fs::create_dir_all(&folder)?;
        let file = if file.is_empty() { OWN_VALUE } else { file };
        fs::write(folder.join(file), value.as_bytes())
    }
}
