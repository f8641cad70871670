//! Writes exported keys as files.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use kvs_client::{TreeItem, Value};
use kvs_formats::export::{OWN_VALUE, VERBATIM_LIST, needs_verbatim};
use kvs_system::text::escaped;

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

    /// Writes a key, relative to the exported one, whose own name is empty. The inner error says which key the file system
    /// has no name for, and why.
    pub(super) fn add(&self, name: &str, item: &TreeItem) -> io::Result<Result<(), String>> {
        if name.split('/').next() == Some(VERBATIM_LIST) {
            return Ok(Err(format!("{}: its name is reserved in folders", escaped(&item.key))));
        }
        let Err(error) = self.write(name, &item.value) else {
            return self.exempt(name, &item.value).map(Ok);
        };
        let reason = match error.kind() {
            ErrorKind::InvalidFilename => "its name is too long for a file",
            ErrorKind::InvalidInput => "the file system does not allow its name",
            // Some file systems ignore the case of letters.
            ErrorKind::AlreadyExists => "the file system takes its name for that of another key",
            _ => return Err(error),
        };
        Ok(Err(format!("{}: {reason}", escaped(&item.key))))
    }

    /// Lists a file that an import or a deployment would otherwise refuse, change or skip.
    fn exempt(&self, name: &str, value: &Value) -> io::Result<()> {
        if !needs_verbatim(name, value.as_bytes()) {
            return Ok(());
        }
        let mut list =
            File::options().create(true).append(true).open(self.0.join(VERBATIM_LIST))?;
        writeln!(list, "{}", if name.is_empty() { OWN_VALUE } else { name })
    }

    /// The segments of a name are never `.` or `..`.
    fn write(&self, name: &str, value: &Value) -> io::Result<()> {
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
        File::create_new(folder.join(file))?.write_all(value.as_bytes())
    }
}
