//! Reads and writes the file, which only its owner and group may access.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use super::{ClusterFile, Invitation, ParseError};
use crate::private_file;

/// The most bytes of a file. One with eight secrets has less than 1 KiB.
pub const MAX_SIZE: u64 = 64 << 10;
/// The permission bits of users outside the group.
const OTHERS: u32 = 0o007;

/// A cluster file cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The file cannot be read.
    #[error("cannot read the cluster file {path}", path = .path.display())]
    Read {
        /// The path of the file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The file cannot be written. An existing one is unchanged.
    #[error("cannot write the cluster file {path}", path = .path.display())]
    Write {
        /// The path of the file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The file exists, and was not replaced.
    #[error("{path} already exists, and may be the only copy of a secret; choose another name", path = .0.display())]
    Exists(PathBuf),
    /// All users of the machine can access the secret.
    #[error(
        "all users of this machine can access the cluster file {path} (mode {mode:04o}); run: \
         chmod 600 {path}",
        path = .path.display()
    )]
    Exposed {
        /// The path of the file.
        path: PathBuf,
        /// The permissions of the file.
        mode: u32,
    },
    /// The content is invalid.
    #[error("the cluster file {path} is invalid: {wrong}", path = .path.display())]
    Wrong {
        /// The path of the file.
        path: PathBuf,
        /// The error in the content.
        wrong: ParseError,
    },
}

impl Invitation {
    /// Reads an invitation or a plain cluster file, as [`ClusterFile::load`] does.
    pub fn load(path: &Path) -> Result<Self, FileError> {
        let text =
            read(path).map_err(|source| FileError::Read { path: path.to_owned(), source })?;
        let invitation = Self::parse(&text)
            .map_err(|wrong| FileError::Wrong { path: path.to_owned(), wrong })?;
        check_mode(path).map(|()| invitation)
    }
}

impl ClusterFile {
    /// Reads a cluster file.
    ///
    /// # Errors
    ///
    /// The file cannot be read, is invalid, or is accessible to users outside its group.
    pub fn load(path: &Path) -> Result<Self, FileError> {
        Invitation::load(path).map(|invitation| invitation.file)
    }

    /// Writes the file with mode 0600, and atomically replaces an existing one. If root does that, the owner stays.
    ///
    /// # Errors
    ///
    /// The file cannot be written.
    pub fn save(&self, path: &Path) -> Result<(), FileError> {
        private_file::replace(path, self.to_text().as_bytes())
            .and_then(|()| sync_folder(path))
            .map_err(|source| FileError::Write { path: path.to_owned(), source })
    }

    /// Creates the file with mode 0600.
    ///
    /// # Errors
    ///
    /// The file exists, or cannot be written.
    pub fn save_new(&self, path: &Path) -> Result<(), FileError> {
        match private_file::create(path, self.to_text().as_bytes()).and_then(|_| sync_folder(path))
        {
            Ok(()) => Ok(()),
            Err(source) if source.kind() == io::ErrorKind::AlreadyExists => {
                Err(FileError::Exists(path.to_owned()))
            }
            Err(source) => Err(FileError::Write { path: path.to_owned(), source }),
        }
    }
}

fn read(path: &Path) -> io::Result<String> {
    let mut text = String::new();
    let length = File::open(path)?.take(MAX_SIZE + 1).read_to_string(&mut text)?;
    if length as u64 > MAX_SIZE {
        let reason = format!("it has more than {MAX_SIZE} bytes, so it is not a cluster file");
        return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
    }
    Ok(text)
}

fn check_mode(path: &Path) -> Result<(), FileError> {
    let failed = |source| FileError::Read { path: path.to_owned(), source };
    let mode = fs::metadata(path).map_err(failed)?.permissions().mode() & 0o7777;
    if mode & OTHERS == 0 {
        return Ok(());
    }
    Err(FileError::Exposed { path: path.to_owned(), mode })
}

/// A new or renamed file is durable only once its folder is.
fn sync_folder(path: &Path) -> io::Result<()> {
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    File::open(folder.unwrap_or(Path::new(".")))?.sync_all()
}
