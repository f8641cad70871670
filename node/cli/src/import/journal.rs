//! Remembers what an import has written, until it is complete.
//!
//! If it is interrupted and repeated, this tells its own versions from those that others wrote meanwhile. It is a file,
//! since the memory of an import does not grow with the number of keys.

use std::collections::HashSet;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, BufReader, Read as _, Seek as _, SeekFrom, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use uuid::Uuid;

/// Entries have 16 bytes: the id of a version, or a time, whose second half is zero. No id ends like that.
const ENTRY: usize = 16;

#[derive(Debug)]
pub(super) struct Journal {
    file: File,
    /// `None` for a file without a name, which ends with the process.
    path: Option<PathBuf>,
    /// When the first version was written, in Unix milliseconds.
    started: Option<u64>,
}

impl Journal {
    /// Continues the journal of an interrupted import of the same source. Otherwise begins one, in a file that a repetition
    /// finds if `is_kept`.
    pub(super) fn open(home: Option<&Path>, source: &str, is_kept: bool) -> io::Result<Self> {
        let name = blake3::hash(source.as_bytes()).to_hex();
        let path = home.map(|home| home.join(".kvs/imports").join(&name[..ENTRY]));
        // Without a folder that can be written, only a repetition is not recognised.
        let (file, path) = match path.and_then(|path| Some((open(&path, is_kept).ok()?, path))) {
            Some((file, path)) => (file, Some(path)),
            None => (unnamed_file()?, None),
        };
        let mut journal = Self { file, path, started: None };
        let started = journal.entries()?.take(2).filter_map(time).last();
        journal.started = started;
        Ok(journal)
    }

    /// When the import wrote its first version, in Unix milliseconds of the node. `None` before.
    pub(super) fn started(&self) -> Option<u64> {
        self.started
    }

    /// Notes a time shortly before the first write, in case that its answer is lost.
    pub(super) fn prepare(&mut self, now: u64) -> io::Result<()> {
        self.append(&Uuid::from_u64_pair(now, 0).into_bytes())
    }

    /// Adds versions that were written, with their times.
    pub(super) fn add(&mut self, written: &[(Uuid, u64)]) -> io::Result<()> {
        let mut entries = Vec::with_capacity((written.len() + 1) * ENTRY);
        if self.started.is_none() {
            self.started = written.iter().map(|(_, time)| *time).min();
            let started = self.started.unwrap_or_default();
            entries.extend(Uuid::from_u64_pair(started, 0).into_bytes());
        }
        entries.extend(written.iter().flat_map(|(version, _)| version.into_bytes()));
        self.append(&entries)
    }

    fn append(&mut self, entries: &[u8]) -> io::Result<()> {
        self.file.seek(SeekFrom::End(0))?;
        self.file.write_all(entries)
    }

    /// Returns those of the versions that this import wrote.
    pub(super) fn own(&self, versions: &HashSet<Uuid>) -> io::Result<HashSet<Uuid>> {
        if versions.is_empty() {
            return Ok(HashSet::new());
        }
        Ok(self.entries()?.filter(|version| versions.contains(version)).collect())
    }

    /// Forgets everything: the import is complete.
    pub(super) fn finish(self) -> io::Result<()> {
        match self.path.map_or(Ok(()), fs::remove_file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }

    fn entries(&self) -> io::Result<impl Iterator<Item = Uuid>> {
        let mut file = &self.file;
        file.rewind()?;
        let mut entries = BufReader::with_capacity(ENTRY << 12, file);
        Ok(std::iter::from_fn(move || {
            let mut entry = [0; ENTRY];
            entries.read_exact(&mut entry).ok().map(|()| Uuid::from_bytes(entry))
        }))
    }
}

fn time(entry: Uuid) -> Option<u64> {
    let (time, rest) = entry.as_u64_pair();
    (rest == 0).then_some(time)
}

fn unnamed_file() -> io::Result<File> {
    let file = tempfile::tempfile();
    // A container may have no folder for temporary files, and then gets one in memory.
    #[cfg(target_os = "linux")]
    if file.is_err() {
        use rustix::fs::{MemfdFlags, memfd_create};
        return Ok(memfd_create("kvs-import", MemfdFlags::CLOEXEC)?.into());
    }
    file
}

/// Opens a file that several processes can extend.
fn open(path: &Path, creates: bool) -> io::Result<File> {
    if let Some(folder) = path.parent().filter(|_| creates) {
        DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    }
    OpenOptions::new().read(true).append(true).create(creates).mode(0o600).open(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn versions<const N: usize>(ids: [u64; N]) -> HashSet<Uuid> {
        ids.into_iter().map(version).collect()
    }

    fn version(id: u64) -> Uuid {
        Uuid::from_u64_pair(id, 1)
    }

    #[test]
    fn a_repeated_import_knows_its_versions_until_it_is_complete() {
        let home = tempfile::tempdir().unwrap();
        let open = |source| Journal::open(Some(home.path()), source, true).unwrap();
        let mut first = open("a.csv");
        assert_eq!(first.started(), None);
        first.prepare(90).unwrap();
        assert_eq!(open("a.csv").started(), Some(90));
        first.add(&[(version(1), 101), (version(2), 100)]).unwrap();
        first.add(&[(version(3), 200)]).unwrap();
        assert_eq!(first.own(&versions([2, 3, 4])).unwrap(), versions([2, 3]));

        let again = open("a.csv");
        assert_eq!(again.started(), Some(100));
        assert_eq!(again.own(&versions([1, 4])).unwrap(), versions([1]));
        assert_eq!(open("b.csv").started(), None);
        again.finish().unwrap();
        assert_eq!(open("a.csv").started(), None);
    }

    #[test]
    fn an_import_without_a_home_knows_its_own_versions() {
        let mut journal = Journal::open(None, "-", true).unwrap();
        journal.add(&[(version(1), 100)]).unwrap();
        journal.add(&[(version(2), 110)]).unwrap();
        assert_eq!(journal.own(&versions([1, 2, 3])).unwrap(), versions([1, 2]));
        journal.finish().unwrap();
    }
}
