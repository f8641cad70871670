//! A log file that can be reopened after it was moved.

use std::fs::{File, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

#[derive(Clone, Debug)]
pub struct LogFile(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    path: PathBuf,
    open: Mutex<Open>,
}

#[derive(Debug)]
struct Open {
    file: Arc<File>,
    /// Whether standard output and standard error are redirected to the file.
    has_output: bool,
}

impl LogFile {
    /// Opens or creates a log file and its folder.
    pub fn append_to(path: &Path) -> io::Result<Self> {
        if let Some(folder) = path.parent() {
            std::fs::create_dir_all(folder)?;
        }
        let open = Open { file: open(path)?, has_output: false };
        Ok(Self(Arc::new(Inner { path: path.to_owned(), open: Mutex::new(open) })))
    }

    pub fn path(&self) -> &Path {
        &self.0.path
    }

    pub(super) fn current(&self) -> Arc<File> {
        self.with(|open| open.file.clone())
    }

    /// Redirects standard output and standard error to the file.
    pub fn redirect_output(&self) -> io::Result<()> {
        self.with(|open| {
            open.has_output = true;
            redirect(&open.file)
        })
    }

    /// Whether standard output and standard error go to the file.
    pub fn has_output(&self) -> bool {
        self.with(|open| open.has_output)
    }

    /// Opens the path again, which creates a new file if the old one was moved. If that fails, the old file stays in use.
    pub fn reopen(&self) -> io::Result<()> {
        let file = open(&self.0.path)?;
        self.with(|open| {
            open.file = file;
            if open.has_output { redirect(&open.file) } else { Ok(()) }
        })
    }

    fn with<T>(&self, then: impl FnOnce(&mut Open) -> T) -> T {
        // The file is still valid after a panic.
        then(&mut self.0.open.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

fn open(path: &Path) -> io::Result<Arc<File>> {
    OpenOptions::new().append(true).create(true).open(path).map(Arc::new)
}

fn redirect(to: &File) -> io::Result<()> {
    rustix::stdio::dup2_stdout(to)?;
    rustix::stdio::dup2_stderr(to)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[test]
    fn a_moved_file_is_replaced_when_it_is_reopened() {
        let dir = tempfile::tempdir().unwrap();
        let (path, moved) = (dir.path().join("logs/a.log"), dir.path().join("a.log.1"));
        let log = LogFile::append_to(&path).unwrap();
        log.current().write_all(b"one\n").unwrap();
        std::fs::rename(&path, &moved).unwrap();
        log.current().write_all(b"two\n").unwrap();
        log.reopen().unwrap();
        log.current().write_all(b"three\n").unwrap();
        let read = |path| std::fs::read_to_string(path).unwrap();
        assert_eq!((read(&moved), read(&path)), ("one\ntwo\n".into(), "three\n".into()));

        std::fs::remove_dir_all(path.parent().unwrap()).unwrap();
        assert!(log.reopen().is_err());
        log.current().write_all(b"four\n").unwrap();
    }
}
