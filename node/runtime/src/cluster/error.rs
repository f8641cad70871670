//! Errors of joining and administering a cluster.

use std::io;
use std::path::PathBuf;

use kvs_network::failure_detector;
use kvs_network::peer::CredentialsError;
use kvs_storage::store::StoreError;
use kvs_storage::writer::SubmitError;
use kvs_system::listener::BindError;
use thiserror::Error;
use uuid::Uuid;

use super::UnusableFile;

/// A node cannot start as a member of a cluster.
#[derive(Debug, Error)]
pub enum ClusterError {
    #[error(
        "this node is to reach others at {seeds}, and has no cluster file: make one with `kvs \
         cluster new --out {path}`, once for all nodes, and copy it to each of them as \
         `cluster_file`; only nodes of one user on loopback addresses need no copy",
        path = .path.display()
    )]
    NoFile { seeds: String, path: PathBuf },
    #[error(transparent)]
    File(#[from] kvs_client::cluster_file::FileError),
    #[error(
        "the data in {data_dir} is of cluster {found}, and the cluster file {path} is of cluster \
         {wanted}: give this node the file of its cluster, or another data_dir; to move it to that cluster, use \
         `kvs cluster join`",
        data_dir = .data_dir.display(), path = .path.display()
    )]
    OtherCluster { data_dir: PathBuf, found: Uuid, path: PathBuf, wanted: Uuid },
    #[error(
        "{data_dir} has data of a member of cluster {found}, whose file {path} is gone: restore it \
         from a copy or another member",
        data_dir = .data_dir.display(), path = .path.display()
    )]
    FileGone { data_dir: PathBuf, found: Uuid, path: PathBuf },
    #[error(
        "{path} is gone, which has the secrets for the tokens of this node: restore it from a copy, or run `kvs \
         cluster new --out {path}`, after which all clients need new tokens",
        path = .path.display()
    )]
    SecretsGone { path: PathBuf },
    #[error(transparent)]
    UnusableFile(#[from] UnusableFile),
    /// A standalone node with data is to join: its keys may contradict those of the cluster.
    #[error(
        "{data_dir} has data of a standalone node, and `{setting}` forbids founding a cluster with it: \
         remove that setting, or join with `kvs cluster join` and an invitation, which keeps the data \
         as a backup",
        data_dir = .data_dir.display()
    )]
    HasData { data_dir: PathBuf, setting: &'static str },
    #[error(
        "this node is empty and has `join_only`, but no cluster file {path}: run `kvs cluster invite` on \
         a member and `kvs cluster join` here, restore a backup, or remove `join_only` to begin with an \
         empty store",
        path = .path.display()
    )]
    NothingToJoin { path: PathBuf },
    #[error("the peer port would be {port} + 1000, and ports end at 65535; set `peer_port`")]
    NoPeerPort { port: u16 },
    #[error("the link port would be the peer port + 1, and ports end at 65535; set `link_port`")]
    NoLinkPort,
    #[error(
        "this node has `links`, but no cluster file {path}: run `kvs cluster invite --site NAME` on a \
         member of the other site, and `kvs cluster join` here",
        path = .path.display()
    )]
    NoFileForLinks { path: PathBuf },
    #[error(transparent)]
    Bind(#[from] BindError),
    #[error(transparent)]
    FailureDetector(#[from] failure_detector::StartError),
    #[error(transparent)]
    Credentials(#[from] CredentialsError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Writer(#[from] SubmitError),
    #[error("cannot start the thread for replication")]
    Thread(#[source] io::Error),
}

/// A changed cluster file or certificate is not used. The previous one stays in use.
#[derive(Debug, Error)]
pub enum ReloadError {
    #[error(transparent)]
    File(#[from] UnusableFile),
    #[error(
        "the cluster file {path} is now of cluster {found}, and this node is of cluster {wanted}",
        path = .path.display()
    )]
    OtherCluster { path: PathBuf, found: Uuid, wanted: Uuid },
    #[error(transparent)]
    Credentials(#[from] CredentialsError),
}
