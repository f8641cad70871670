//! Files with entries that are no longer in the store.

mod format;

use std::fs::{self, File};
use std::io::{self, BufReader, SeekFrom};
use std::path::{Path, PathBuf};

use kvs_core::NodeId;
use kvs_core::audit::{SignedTreeHead, Tampered};
use kvs_system::draft::{Draft, SHARED, Survives};
use thiserror::Error;

pub use self::format::Header;
use self::format::{ArchiveReader, ArchiveWriter, Trailer};
use super::PublicKey;
use super::layout::{ResumePoint, TILE};
use crate::store::{StoreError, free_space};

/// The folder in the data directory.
const FOLDER: &str = crate::store::AUDIT_FOLDER;
const EXTENSION: &str = "kvsaudit";

/// Upper bound for the size of an entry in an archive. The longest takes about 200 bytes.
const MAX_ENTRY: u64 = 256;

#[derive(Debug, Error)]
pub enum ArchiveError {
    #[error("{path}: {source}", path = .path.display())]
    Io { path: PathBuf, source: io::Error },
    /// Nothing was written.
    #[error(
        "an archive in {folder} takes up to {needed} bytes, with what is to stay free (disk_reserve), \
         and {free} are free",
        folder = .folder.display()
    )]
    Full {
        folder: PathBuf,
        /// Size of the archive and the reserve.
        needed: u64,
        free: u64,
    },
    /// The file was changed.
    #[error("archive {path} is damaged: {reason}", path = .path.display())]
    Damaged { path: PathBuf, reason: String },
    /// The entries to archive were changed.
    #[error("the log is not as it was written: {0}")]
    Tampered(#[from] Tampered),
    /// The entries to archive cannot be read.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Entries to archive.
#[derive(Debug)]
pub struct Part<'a> {
    pub node: NodeId,
    /// The position of the first entry.
    pub begin: &'a ResumePoint,
    pub count: u64,
    /// Whether entries are verified first. The log of a retired node is archived as it is, as evidence.
    pub checked: bool,
    /// Bytes of disk space to leave free.
    pub reserve: u64,
}

/// A signed head and its key.
pub type SignedHeadWithKey = (SignedTreeHead, PublicKey);

/// The archives in a data directory.
#[derive(Clone, Debug)]
pub struct AuditArchives {
    folder: PathBuf,
}

impl AuditArchives {
    pub fn of(data_dir: &Path) -> Self {
        Self { folder: data_dir.join(FOLDER) }
    }

    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// The files, oldest entries first.
    pub fn files(&self) -> Result<Vec<PathBuf>, ArchiveError> {
        let entries = match fs::read_dir(&self.folder) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => return Err(failed(&self.folder)(error)),
        };
        let mut files = Vec::new();
        for entry in entries {
            let path = entry.map_err(failed(&self.folder))?.path();
            if path.extension().is_some_and(|extension| extension == EXTENSION) {
                files.push(path);
            }
        }
        files.sort();
        Ok(files)
    }

    /// The files that begin with entry `first` or a later one.
    pub fn files_from(&self, first: u64) -> Result<Vec<PathBuf>, ArchiveError> {
        let name = self.path(first);
        Ok(self.files()?.into_iter().filter(|path| *path >= name).collect())
    }

    /// The files with their sizes in bytes, oldest entries first. Without copies that a person gave another name.
    pub fn sizes(&self) -> Result<Vec<(PathBuf, u64)>, ArchiveError> {
        let mut sizes = Vec::new();
        let is_named_by_node = |path: &PathBuf| {
            let first = path.file_stem().and_then(|stem| stem.to_str()?.parse::<u64>().ok());
            first.is_some_and(|first| *path == self.path(first))
        };
        for path in self.files()?.into_iter().filter(is_named_by_node) {
            let size = fs::metadata(&path).map_err(failed(&path))?.len();
            sizes.push((path, size));
        }
        Ok(sizes)
    }

    pub fn remove(path: &Path) -> Result<(), ArchiveError> {
        fs::remove_file(path).map_err(failed(path))
    }

    /// The archive with this entry, if it exists.
    pub fn with(&self, sequence: u64) -> Result<Option<Archive>, ArchiveError> {
        let name = self.path(sequence);
        let before = self.files()?.into_iter().rev().find(|path| *path <= name);
        let archive = before.map(|path| Archive::open(&path)).transpose()?;
        Ok(archive.filter(|archive| archive.header.has(sequence)))
    }

    fn path(&self, first: u64) -> PathBuf {
        self.folder.join(format!("{first:020}.{EXTENSION}"))
    }

    /// Archives `part`. `next` returns its rows one by one, and `sign` signs the end of it. Returns the file, which is
    /// on disk then, and the position after the last entry.
    pub fn write(
        &self,
        part: &Part<'_>,
        mut next: impl FnMut(u64) -> Result<Vec<u8>, ArchiveError>,
        sign: impl FnOnce(&ResumePoint) -> Option<SignedHeadWithKey>,
    ) -> Result<(PathBuf, ResumePoint), ArchiveError> {
        let path = self.path(part.begin.size());
        fs::create_dir_all(&self.folder).map_err(failed(&self.folder))?;
        self.check_room(part)?;
        let draft = Draft::at(&path.with_extension("tmp"), SHARED).map_err(failed(&path))?;
        let mut writer = ArchiveWriter::begin(draft.file(), &path, part)?;
        for sequence in part.begin.size()..part.begin.size() + part.count {
            writer.add(sequence, &next(sequence)?)?;
        }
        let end = writer.finish(sign)?;
        draft.publish(&path, Survives::New).map_err(failed(&path))?;
        Ok((path, end))
    }

    /// Whether there is enough space. An archive must not fill the disk, which would stop all writes.
    fn check_room(&self, part: &Part<'_>) -> Result<(), ArchiveError> {
        let free = free_space(&self.folder).map_err(failed(&self.folder))?;
        let needed = part.count.saturating_mul(MAX_ENTRY).saturating_add(part.reserve);
        if free < needed {
            return Err(ArchiveError::Full { folder: self.folder.clone(), needed, free });
        }
        Ok(())
    }
}

/// An open archive.
#[derive(Debug)]
pub struct Archive {
    path: PathBuf,
    file: BufReader<File>,
    header: Header,
    begin: ResumePoint,
    trailer: Trailer,
}

impl Archive {
    /// Opens an archive, and reads its header and trailer.
    pub fn open(path: &Path) -> Result<Self, ArchiveError> {
        let mut reader = ArchiveReader::open(path)?;
        let header = reader.header()?;
        let begin = header.begin().filter(|begin| begin.size() == header.first);
        let begin = begin.ok_or_else(|| damaged(path, "its header contradicts itself"))?;
        let trailer = reader.trailer()?;
        Ok(Self { path: path.to_owned(), file: reader.file, header, begin, trailer })
    }

    pub const fn header(&self) -> &Header {
        &self.header
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The position of the first entry.
    pub const fn begin(&self) -> &ResumePoint {
        &self.begin
    }

    /// The head over its entries. The signature is not verified.
    pub fn signed_head(&self) -> Option<SignedHeadWithKey> {
        let key = self.trailer.key.as_deref().and_then(super::from_hex)?;
        Some((self.trailer.head.clone()?, key))
    }

    /// Calls `each` with the sequence and row of every entry.
    pub fn rows<E: From<ArchiveError>>(
        self,
        mut each: impl FnMut(u64, &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        let Header { first, count, .. } = self.header;
        let mut reader = ArchiveReader { path: &self.path, file: self.file };
        reader.header()?;
        for sequence in first..first.saturating_add(count) {
            each(sequence, &reader.row()?)?;
        }
        Ok(())
    }

    /// The rows of the tile that begins with entry `first`, or as many as there are.
    pub fn tile(self, first: u64) -> Result<Vec<Vec<u8>>, ArchiveError> {
        let Header { first: begin, count, .. } = self.header;
        let number = first.saturating_sub(begin) / TILE;
        let at = usize::try_from(number).ok().and_then(|number| self.trailer.tiles.get(number));
        let at = *at.ok_or_else(|| damaged(&self.path, "its trailer has too few places"))?;
        let mut reader = ArchiveReader { path: &self.path, file: self.file };
        reader.seek(SeekFrom::Start(at))?;
        let rows = begin.saturating_add(count).saturating_sub(first).min(TILE);
        (0..rows).map(|_| reader.row()).collect()
    }
}

fn damaged(path: &Path, reason: &str) -> ArchiveError {
    ArchiveError::Damaged { path: path.to_owned(), reason: reason.to_owned() }
}

fn failed(path: &Path) -> impl Fn(io::Error) -> ArchiveError {
    move |source| ArchiveError::Io { path: path.to_owned(), source }
}
