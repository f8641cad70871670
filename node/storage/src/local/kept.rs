//! The files in which a node kept its stores when it started over. Only a person deletes them.

use std::path::{Path, PathBuf};
use std::{fs, io};

use kvs_client::KeptStore;
use kvs_system::data_dir::is_rescue_file;
use uuid::Uuid;

/// The folder with the backups of whole stores. Unlike in `backup_target`, they never become too old.
pub fn folder(data_dir: &Path) -> PathBuf {
    data_dir.join("kept")
}

/// The copy of a cluster's file, in that folder.
pub fn cluster_file(folder: &Path, cluster: Uuid) -> PathBuf {
    folder.join(format!("cluster-{cluster}.kvs"))
}

/// Deletes those copies: they are secrets, and of no use without the backups.
pub fn delete_cluster_files(folder: &Path) -> io::Result<()> {
    let is_copy = |name: &str| name.starts_with("cluster-") && name.strip_suffix(".kvs").is_some();
    files(folder, is_copy).into_iter().try_for_each(|file| fs::remove_file(file.path))
}

/// The archives of the backups and the rescue files, each oldest first.
pub fn list(data_dir: &Path) -> Vec<KeptStore> {
    let mut kept = files(&folder(data_dir), |name| name.strip_suffix(".tar.zst").is_some());
    kept.extend(files(data_dir, is_rescue_file));
    kept
}

fn files(folder: &Path, is_wanted: impl Fn(&str) -> bool) -> Vec<KeptStore> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let wanted = entries.filter(|entry| entry.file_name().to_str().is_some_and(&is_wanted));
    let describe = |entry: fs::DirEntry| KeptStore {
        path: entry.path().to_string_lossy().into_owned(),
        bytes: entry.metadata().map_or(0, |metadata| metadata.len()),
    };
    let mut files: Vec<KeptStore> = wanted.map(describe).collect();
    // The time is the last part of each name.
    files.sort_by_cached_key(|file| file.path.rsplit('-').next().map(str::to_owned));
    files
}
