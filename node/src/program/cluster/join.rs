//! `kvs cluster join`.

use std::path::{Path, PathBuf};
use std::{fs, io};

use clap::Args;
use kvs_cli::config::{SettingFlags, sources};
use kvs_cli::{CommandResult, Failure, output};
use kvs_client::ClusterFile;
use kvs_config::Settings;
use kvs_system::config::{Environment, cluster_file};
use kvs_system::data_dir::DataLock;
use kvs_system::time::{Clock as _, SystemClock};

use crate::local;
use crate::program::offline::store_options;
use crate::store::{Column, Read as _, RocksStore};

/// Files in the data directory of a node that never ran.
const FILES_WITHOUT_DATA: [&str; 2] = ["kvs.lock", "cluster.kvs"];

/// Add a stopped node without data to a cluster.
///
/// Copies the cluster file to the data directory of the node. When the node starts, it joins through its `seed_nodes` and
/// copies all data from other nodes. For a node that is already in the cluster, this updates the file, for example after
/// `kvs cluster rotate`.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  kvs stop node2
  kvs cluster join cluster.kvs node2
  kvs start node2")]
pub(super) struct Join {
    /// Cluster file
    file: PathBuf,

    /// Configuration file of the node, with or without .yaml [default: config.yaml]
    #[arg(value_name = "CONFIG")]
    config: Option<PathBuf>,

    #[command(flatten)]
    settings: SettingFlags,
}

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

impl Join {
    pub(super) fn run(self, environment: Environment) -> CommandResult {
        let file = ClusterFile::load(&self.file)?;
        let sources = sources(self.config.as_deref(), environment, self.settings.0)?;
        let settings = sources.load()?.settings;
        if is_configured(&settings, &self.file)? {
            let path = self.file.display();
            return output::line(format_args!("the configuration names {path}: start the node"));
        }
        let _lock = DataLock::take(&settings.data_dir)?;
        let node = StoppedNode { settings: &settings, cluster_file: cluster_file(&settings) };
        let state = node.check(&file)?;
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
}

/// Whether the settings name this file. If they name another one, a copy in the data directory would have no effect.
fn is_configured(settings: &Settings, file: &Path) -> Result<bool, Failure> {
    let Some(configured) = &settings.cluster_file else { return Ok(false) };
    let path = fs::canonicalize(configured);
    if path.is_ok_and(|path| fs::canonicalize(file).ok() == Some(path)) {
        return Ok(true);
    }
    let configured = configured.display();
    Err(Failure::new(format!(
        "the configuration names the cluster file {configured}: replace that file, or remove \
         `cluster_file` from the configuration"
    )))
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
        Ok(self.has_own_cluster_file()?
            && local::cluster::is_unused(&self.open()?, SystemClock.now())?)
    }

    fn has_own_cluster_file(&self) -> Result<bool, Failure> {
        let has_store = RocksStore::is_in(&self.settings.data_dir);
        Ok(has_store && local::cluster::may_share_file(&self.open()?)?)
    }

    fn has_data(&self) -> Result<bool, Failure> {
        Ok(!self.is_unused()? && self.open()?.last(Column::Data)?.is_some())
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
            "{dir} has data, but a node must be empty to join: to keep the data, start the node, \
             `kvs export` it, stop the node, remove {dir}, join, and `kvs import` it; otherwise \
             remove {dir} and join again"
        ))
    }

    fn other_cluster_error(&self, own: &ClusterFile, file: &ClusterFile) -> Failure {
        let dir = self.settings.data_dir.display();
        let (own, wanted) = (own.cluster(), file.cluster());
        Failure::new(format!(
            "{dir} is in cluster {own}, and the file is of cluster {wanted}: remove {dir} and join \
             again, or choose another data_dir to keep the data"
        ))
    }
}
