//! Finds files of a store that are lost or cut short, without changing any.
//!
//! When RocksDB opens a store for writing, it creates what is missing, and deletes the tables that it does not know. So
//! these checks come first.

use std::path::{Path, PathBuf};
use std::{fs, io};

use kvs_system::data_dir::{SOCKET, file_names};
use rocksdb::{DB, LiveFile, Options};

use super::state::State;
use super::{RocksOptions, RocksStore, open_error};
use crate::store::{AUDIT_FOLDER, Column, DIGEST_FILE, OpenError, Store as _, wal};

/// The file with the name of the manifest, which lists the tables.
const CURRENT: &str = "CURRENT";

/// Checks the files in a data directory, and returns its store for reading. `None` if it never had one, or if the store
/// does not have all columns yet.
pub(super) fn inspect(data_dir: &Path, state: &State) -> Result<Option<RocksStore>, OpenError> {
    let folder = RocksStore::directory(data_dir);
    let names = names(&folder)?;
    let traces = traces(data_dir);
    // An interrupted creation leaves neither tables nor logs.
    if !has(&names, ".sst") && !has(&names, ".log") {
        if traces.is_empty() {
            return Ok(None);
        } else if !has(&names, CURRENT) {
            return Err(OpenError::Lost { path: folder, traces });
        }
    }
    let manifest = check_manifest(&folder, &names, state)?;
    if let Some(at) = wal::damage_of(&manifest).map_err(unreadable(&manifest))? {
        return Err(wal::Damage { log: manifest, at }.into());
    }
    let known = DB::list_cf(&Options::default(), &folder);
    let known = known.map_err(|error| open_error(&folder, error))?;
    let mut columns = Column::ALL.to_vec();
    columns.retain(|column| known.iter().any(|name| name == column.name()));
    let store = RocksStore::read_columns(data_dir, &RocksOptions::SMALL, &columns)?;
    store.check_tables()?;
    if store.sequence() < state.sequence || !has(&names, ".log") && !traces.is_empty() {
        return Err(OpenError::LostWrites { path: folder, traces });
    }
    Ok((columns.len() == Column::ALL.len()).then_some(store))
}

impl RocksStore {
    /// Checks that the files of an open store are still there. It may go on using deleted ones until it is closed.
    pub(super) fn check_present(&self, state: &State) -> Result<(), OpenError> {
        let names = names(&self.path)?;
        if !has(&names, ".log") {
            return Err(damaged(&self.path, "its write-ahead log is missing"));
        }
        check_manifest(&self.path, &names, state)?;
        self.check_tables()
    }

    fn check_tables(&self) -> Result<(), OpenError> {
        let tables = || self.db.live_files().map_err(|error| open_error(&self.path, error));
        for LiveFile { name, size, .. } in tables()? {
            let checked = check_length(&self.path.join(name.trim_start_matches('/')), size as u64);
            // A compaction may have replaced it in the meantime.
            if checked.is_err() && tables()?.iter().any(|table| table.name == name) {
                return checked;
            }
        }
        Ok(())
    }
}

pub(super) fn manifest_name(folder: &Path) -> io::Result<String> {
    Ok(fs::read_to_string(folder.join(CURRENT))?.trim_end().to_owned())
}

/// Returns the path of the manifest.
fn check_manifest(folder: &Path, names: &[String], state: &State) -> Result<PathBuf, OpenError> {
    let path = folder.join(CURRENT);
    let current = match fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        read => read.map_err(unreadable(&path))?,
    };
    let manifests: Vec<_> = names.iter().filter(|name| name.starts_with("MANIFEST-")).collect();
    let Some(name) = manifests.iter().find(|name| current == format!("{name}\n").as_bytes()) else {
        return Err(match manifests[..] {
            [] => damaged(folder, "its file MANIFEST is missing"),
            [only] if *only == state.manifest.0 => {
                damaged(&path, format!("it must exist, and have the single line {only}"))
            }
            _ => damaged(&path, "it is missing, or names no MANIFEST of the store"),
        });
    };
    let manifest = folder.join(name);
    check_length(&manifest, if **name == state.manifest.0 { state.manifest.1 } else { 1 })?;
    Ok(manifest)
}

fn check_length(path: &Path, written: u64) -> Result<(), OpenError> {
    match fs::metadata(path).map(|file| file.len()) {
        Ok(length) if length >= written => Ok(()),
        Ok(length) => Err(damaged(path, format!("it was cut short to {length} bytes"))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            Err(damaged(path, "it is missing"))
        }
        Err(error) => Err(unreadable(path)(error)),
    }
}

/// The files that prove that a data directory had a store. Releases without `store.state` leave the digest tree when they
/// stop, and the socket when they are killed.
fn traces(data_dir: &Path) -> Vec<PathBuf> {
    let mut traces =
        vec![RocksStore::state_file(data_dir), data_dir.join(DIGEST_FILE), data_dir.join(SOCKET)];
    if !RocksStore::directory(data_dir).join(CURRENT).exists() {
        // A new store would overwrite these archives with its own.
        traces.push(data_dir.join(AUDIT_FOLDER));
    }
    let is_empty_folder = |path: &Path| fs::read_dir(path).is_ok_and(|files| files.count() == 0);
    traces.retain(|path| path.exists() && !is_empty_folder(path));
    traces
}

fn names(folder: &Path) -> Result<Vec<String>, OpenError> {
    file_names(folder).map_err(unreadable(folder))
}

fn has(names: &[String], ending: &str) -> bool {
    names.iter().any(|name| name.ends_with(ending))
}

fn damaged(path: &Path, reason: impl Into<String>) -> OpenError {
    OpenError::Damaged { path: path.to_owned(), reason: reason.into() }
}

fn unreadable(path: &Path) -> impl Fn(io::Error) -> OpenError {
    move |error| OpenError::Failed { path: path.to_owned(), reason: error.to_string() }
}
