//! Notices that the cluster file of a node is lost or damaged. A new or altered secret would cut the node off, and make
//! its tokens invalid.
//!
//! The file has no checksum, and people may edit it. So the node notes hashes of both halves of each value that it
//! uses. Values are random: one that has only a half in common with a known one is a damaged copy of it.

use std::path::{Path, PathBuf};

use kvs_client::ClusterFile;
use kvs_client::cluster_file::{FileError, ParseError};
use kvs_config::Settings;
use kvs_core::account::AccountPath;
use kvs_core::causes::with_root_cause;
use kvs_core::{Key, Kind, Prefix};
use kvs_storage::store::{Column, Read, StoreError, rows};
use kvs_storage::{local, note};
use kvs_system::config;
use thiserror::Error;

use super::{ClusterError, STANDALONE_CLUSTER_FILE};

const NOTE: &str = "cluster.state";

/// Shorter words of the file are names, or may not be random.
const SHORTEST_VALUE: usize = 16;

type Halves = Vec<[u32; 2]>;

#[derive(Debug, Error)]
#[error(
    "{reason}; if it is lost or damaged, put a copy of it there, such as that of another member"
)]
pub struct UnusableFile {
    reason: String,
}

/// Loads the file with the secrets of a member, or of a standalone node.
pub fn load(settings: &Settings, is_member: bool) -> Result<ClusterFile, UnusableFile> {
    let path = path(settings, is_member);
    let file = ClusterFile::load(&path).map_err(|error| unusable(&path, &error))?;
    let noted = settings.data_dir.join(NOTE);
    if is_altered(&halves(&file), &note::read(&noted).unwrap_or_default()) {
        let (path, noted) = (path.display(), noted.display());
        let reason = format!(
            "the cluster file {path} is damaged: a value in it has changed in part (if that was a \
             correction, delete {noted})"
        );
        return Err(UnusableFile { reason });
    }
    Ok(file)
}

/// Notes the file that the node uses from now on.
pub(super) fn remember(settings: &Settings, file: &ClusterFile) {
    if let Err(error) = note::write(&settings.data_dir.join(NOTE), &halves(file)) {
        tracing::warn!(%error, "cannot write {NOTE} in the data directory");
    }
}

/// Checks that a node has the secrets that its store was used with.
pub fn check(settings: &Settings, store: &dyn Read) -> Result<(), ClusterError> {
    let is_emptied = store.get(Column::Local, rows::local::RESET)?.is_some();
    if is_emptied || !settings.clustering_enabled && !settings.auth_enabled {
        return Ok(());
    }
    let cluster = local::identity(store)?.and_then(|identity| identity.cluster);
    let is_member =
        settings.clustering_enabled && (cluster.is_some() || settings.cluster_file.is_some());
    let path = path(settings, is_member);
    if path.exists() || is_member && settings.cluster_file.is_some() {
        return Ok(load(settings, is_member).map(drop)?);
    }
    let asks_seeds = settings.clustering_enabled
        && settings.bind_address.is_loopback()
        && !settings.seed_nodes.is_empty();
    match cluster {
        _ if asks_seeds => Ok(()),
        Some(found) => {
            let (data_dir, path) = (settings.data_dir.clone(), config::cluster_file(settings));
            Err(ClusterError::FileGone { data_dir, found, path })
        }
        None if settings.auth_enabled && has_tokens(store)? => {
            Err(ClusterError::SecretsGone { path })
        }
        None => Ok(()),
    }
}

/// Where the secrets of a member or a standalone node are.
pub fn path(settings: &Settings, is_member: bool) -> PathBuf {
    let shared = config::cluster_file(settings);
    if is_member || shared.exists() {
        shared
    } else {
        settings.data_dir.join(STANDALONE_CLUSTER_FILE)
    }
}

/// Whether the store has tokens, or keys that sign them.
fn has_tokens(store: &dyn Read) -> Result<bool, StoreError> {
    for prefix in AccountPath::CLUSTER_BOUND.into_iter().flat_map(Key::system) {
        let (start, end) = Prefix::Under(prefix).range(Kind::Value);
        if store.scan(Column::Data, &start, &end).next()?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

fn unusable(path: &Path, error: &FileError) -> UnusableFile {
    let reason = match error {
        // Its own text advises creating a new file.
        FileError::Wrong { wrong: ParseError::NotNames, .. } => {
            format!("the cluster file {} is empty or damaged", path.display())
        }
        _ => with_root_cause(error),
    };
    UnusableFile { reason }
}

fn halves(file: &ClusterFile) -> Halves {
    let hash = |half: &[u8]| crc32c::crc32c(blake3::hash(half).as_bytes());
    let text = file.to_text();
    let values = text.split_whitespace().filter(|word| word.len() >= SHORTEST_VALUE);
    values
        .map(|value| <[_; 2]>::from(value.as_bytes().split_at(value.len() / 2)).map(hash))
        .collect()
}

fn is_altered(found: &Halves, known: &Halves) -> bool {
    let mut new = found.iter().filter(|value| !known.contains(value));
    new.any(|new| known.iter().any(|old| old[0] == new[0] || old[1] == new[1]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_flipped_bit_that_changes_a_file_is_noticed_and_a_rotation_is_accepted() {
        let mut file = ClusterFile::new([1; 16], [2; 32], [3; 32]);
        let (known, text) = (halves(&file), file.to_text());
        let mut changed = 0;
        for bit in 0..text.len() * 8 {
            let mut bytes = text.clone().into_bytes();
            bytes[bit / 8] ^= 1 << (bit % 8);
            let parsed = ClusterFile::parse(&String::from_utf8_lossy(&bytes));
            if let Some(other) = parsed.ok().filter(|other| *other != file) {
                assert!(is_altered(&halves(&other), &known), "bit {bit}");
                changed += 1;
            }
        }
        assert!(changed > 100, "{changed}");
        file.add_secret([4; 32]).unwrap();
        file.promote(1).unwrap();
        file.drop_secret(1).unwrap();
        assert!(!is_altered(&halves(&file), &known));
    }
}
