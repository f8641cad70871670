//! `kvs cluster join` with a plain cluster file, which only puts the file into the data directory of a stopped node.

use std::path::{Path, PathBuf};
use std::{fs, io};

use kvs_cli::{CommandResult, Failure, output};
use kvs_client::ClusterFile;
use kvs_config::Settings;
use kvs_runtime::cluster::replication::stored_members;
use kvs_storage::local;
use kvs_storage::store::RocksStore;
use kvs_system::config::cluster_file;
use kvs_system::data_dir::DataLock;

use crate::commands::offline::store_options;

/// Files in the data directory of a node that never ran.
const FILES_WITHOUT_DATA: [&str; 3] = [".gitignore", "kvs.lock", "cluster.kvs"];

/// What a data directory is before the node joins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DataDirState {
    /// It is in this cluster already.
    Member,
    /// No node ran there, or the node has no data.
    Empty,
    /// The node created a cluster, and is its only member and without data.
    OwnEmptyCluster,
}

/// `path` is where `file` was read.
pub(super) fn join(settings: &Settings, file: &ClusterFile, path: &Path) -> CommandResult {
    if is_configured(settings, path)? {
        return output::line(format_args!(
            "the configuration names {}: start the node",
            path.display()
        ));
    }
    let _lock = DataLock::take(&settings.data_dir)?;
    let node = StoppedNode { settings, cluster_file: cluster_file(settings) };
    let state = node.check(file)?;
    if state == DataDirState::OwnEmptyCluster {
        local::schedule_reset_to_join(&node.open()?)?;
    }
    file.save(&node.cluster_file)?;
    let (dir, cluster) = (settings.data_dir.display(), file.cluster());
    if state == DataDirState::Member {
        return output::line(format_args!("updated the cluster file of {dir}"));
    }
    output::line(format_args!(
        "{dir} is now in cluster {cluster}; add another node of it to `seed_nodes`, and start the node"
    ))
}

/// Whether the settings name this file. If they name another one, a copy in the data directory would have no effect.
fn is_configured(settings: &Settings, file: &Path) -> Result<bool, Failure> {
    let Some(configured) = &settings.cluster_file else { return Ok(false) };
    let path = fs::canonicalize(configured);
    if path.is_ok_and(|path| fs::canonicalize(file).ok() == Some(path)) {
        return Ok(true);
    }
    Err(configured_error(configured))
}

pub(super) fn configured_error(configured: &Path) -> Failure {
    Failure::new(format!(
        "the configuration names the cluster file {}: replace that file, or remove `cluster_file` from \
         the configuration",
        configured.display()
    ))
}

struct StoppedNode<'a> {
    settings: &'a Settings,
    cluster_file: PathBuf,
}

impl StoppedNode<'_> {
    /// Fails if the node is in another cluster or has data.
    fn check(&self, file: &ClusterFile) -> Result<DataDirState, Failure> {
        let exists = self.cluster_file.exists();
        let own = exists.then(|| ClusterFile::load(&self.cluster_file)).transpose()?;
        match own {
            Some(own) if own.cluster() == file.cluster() => Ok(DataDirState::Member),
            Some(_) if self.is_alone_and_empty()? => Ok(DataDirState::OwnEmptyCluster),
            Some(_) if self.has_own_cluster_file()? => Err(self.has_data_error()),
            Some(own) => Err(self.other_cluster_error(&own, file)),
            None if self.has_data()? => Err(self.has_data_error()),
            None => Ok(DataDirState::Empty),
        }
    }

    fn is_alone_and_empty(&self) -> Result<bool, Failure> {
        if !self.has_own_cluster_file()? {
            return Ok(false);
        }
        let store = self.open()?;
        Ok(local::cluster::is_unused(&store)? && stored_members(&store)?.joined().count() <= 1)
    }

    fn has_own_cluster_file(&self) -> Result<bool, Failure> {
        let has_store = RocksStore::is_in(&self.settings.data_dir);
        Ok(has_store && local::cluster::may_share_file(&self.open()?)?)
    }

    fn has_data(&self) -> Result<bool, Failure> {
        Ok(!self.is_unused()? && !local::cluster::is_unused(&self.open()?)?)
    }

    /// Whether no node ever ran on the data directory.
    fn is_unused(&self) -> io::Result<bool> {
        for entry in fs::read_dir(&self.settings.data_dir)? {
            let name = entry?.file_name();
            if !FILES_WITHOUT_DATA.iter().any(|known| name == *known) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn open(&self) -> Result<RocksStore, Failure> {
        Ok(RocksStore::open(&self.settings.data_dir, &store_options(self.settings))?)
    }

    fn has_data_error(&self) -> Failure {
        let dir = self.settings.data_dir.display();
        Failure::new(format!(
            "{dir} has data, but a node must be empty to join: use the invitation of `kvs cluster \
             invite` instead of the cluster file, which keeps the data as a backup"
        ))
    }

    fn other_cluster_error(&self, own: &ClusterFile, file: &ClusterFile) -> Failure {
        let dir = self.settings.data_dir.display();
        let (own, wanted) = (own.cluster(), file.cluster());
        Failure::new(format!(
            "{dir} is in cluster {own}, and the file is of cluster {wanted}: use the invitation of \
             `kvs cluster invite` instead, which keeps the data as a backup, or choose another data_dir"
        ))
    }
}
