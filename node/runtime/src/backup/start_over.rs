//! What a node does before it starts if it is to start over: it keeps its store, and empties it.
//!
//! The engine decides that (`node/core/src/engine/start_over.rs`), or a person does by `kvs cluster rejoin CONFIG` or by an
//! invitation to another cluster.

pub mod obstacles;
mod rescue;

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use kvs_client::ClusterFile;
use kvs_client::cluster_file::FileError;
use kvs_config::Settings;
use kvs_core::engine::{Cause, StartOver};
use kvs_core::members::MemberState;
use kvs_core::{Timestamp, UnixMillis};
use kvs_storage::local::{self, kept};
use kvs_storage::store::{Column, OpenError, Read as _, RocksStore, Store as _, StoreError};
use kvs_system::config;
use thiserror::Error;

use crate::backup::{self, CreateError};
use crate::cluster::replication::stored_members;

/// The file in the data directory in which `kvs cluster join` leaves the cluster file for the next start. The node then
/// changes its own files, whichever user ran the command and whether or not the node was running.
pub const INVITATION: &str = "invitation.kvs";

/// The store has all its data.
#[derive(Debug, Error)]
pub enum StartOverError {
    #[error(
        "this node has to start over, but cannot keep its store in {folder} first, so it stops with all \
         its data; make room there, or give up the data with `kvs cluster rejoin CONFIG --discard`",
        folder = .folder.display()
    )]
    NotKept { folder: PathBuf, source: Box<dyn std::error::Error + Send + Sync> },
    #[error(
        "this node has to start over, but cannot keep its store first, because that is damaged: {0}; keep this \
         data directory, and give the node a new one"
    )]
    Damaged(String),
    #[error("cannot write {path}", path = .path.display())]
    Write { path: PathBuf, source: io::Error },
    #[error("`kvs cluster join` did not finish; run it again")]
    Invitation(#[from] FileError),
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Keeps the store and marks it to be emptied, if that was decided.
pub fn before_start(
    store: &RocksStore,
    settings: &Settings,
    now: UnixMillis,
) -> Result<(), StartOverError> {
    let data_dir = &settings.data_dir;
    local::reset_if_scheduled(store, data_dir)?;
    let path = data_dir.join(INVITATION);
    let invitation = path.exists().then(|| ClusterFile::load(&path)).transpose()?;
    let identity = local::identity(store)?;
    let cluster = identity.as_ref().and_then(|identity| identity.cluster);
    let moves = invitation.as_ref().is_some_and(|file| Some(file.cluster()) != cluster);
    if moves {
        tracing::info!(
            "this node has an invitation to another cluster, so it starts as an empty node"
        );
        local::cluster::forget_cluster(store)?;
        // A person may have given up the data, since there was no room to keep it.
        if local::start_over::scheduled(store)?
            .is_none_or(|earlier| earlier.cause != Cause::NewIdentity)
        {
            local::start_over::schedule(store, &StartOver::new(Cause::Rejoin, Timestamp::MIN))?;
        }
    } else if let (Some(_), Some(identity)) = (&invitation, &identity)
        && stored_members(store)?.get(identity.node).is_some_and(|me| me.state == MemberState::Left)
    {
        local::start_over::ask_to_rejoin(store)?;
    } else if cluster.is_none() && is_to_join(settings) && has_only_first_accounts(store)? {
        let mut start_over = StartOver::new(Cause::Unused, Timestamp::MIN);
        start_over.rejoining.knows_cluster = false;
        local::start_over::schedule(store, &start_over)?;
    }
    local::start_over::carry_out(store, |start_over| {
        keep(store, settings, start_over, now).map_err(|source| match store.damage() {
            Some(damage) => StartOverError::Damaged(damage),
            None => StartOverError::NotKept { folder: kept::folder(data_dir), source },
        })?;
        if moves {
            return cluster.map_or(Ok(()), |id| keep_cluster_file(data_dir, id));
        }
        Ok(local::start_over::save_revocations(store)?)
    })?;
    if invitation.is_some() {
        let own = config::own_cluster_file(data_dir);
        let moved = fs::rename(&path, &own).and_then(|()| File::open(data_dir)?.sync_all());
        moved.map_err(|source| StartOverError::Write { path: own, source })?;
    }
    Ok(())
}

fn is_to_join(settings: &Settings) -> bool {
    local::cluster::expects_members(settings) && config::cluster_file(settings).exists()
}

/// A standalone node with authentication has these from its first start on, but only an empty node can join.
fn has_only_first_accounts(store: &RocksStore) -> Result<bool, StoreError> {
    Ok(store.last(Column::Data)?.is_some() && local::cluster::is_unused(store)?)
}

fn keep(
    store: &RocksStore,
    settings: &Settings,
    start_over: &StartOver,
    now: UnixMillis,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    // For a store that gives way, the file would have every value again. A partial store has no writes of its own, and
    // may not know which values are private.
    let shared_up_to = local::cluster::read(store)?.watermarks.shared_up_to();
    let rescued = match start_over.cause {
        _ if local::cluster::is_partial(store)? => None,
        // The node may join a site that it has forgotten, or stay with its members. A file with all that the former lacks
        // would bring back what the latter have deleted. A merge of the backup knows which of them it writes to.
        Cause::NewIdentity if start_over.replicated_up_to < shared_up_to => {
            tracing::warn!(
                "no rescue file is written, because this node has forgotten members, and only a merge of its \
                 backup can tell which writes its new cluster lacks"
            );
            None
        }
        Cause::Stale | Cause::Forgotten | Cause::NewIdentity => {
            rescue::write(store, settings, start_over.replicated_up_to, now)?
        }
        Cause::Rejoin | Cause::Unused => None,
    };
    let backup = backup::create_in(&kept::folder(&settings.data_dir), store, settings, now);
    let backup = backup.inspect_err(|_: &CreateError| {
        // Each further attempt would leave another one.
        let _ = rescued.as_ref().map(|(path, _)| fs::remove_file(path));
    })?;
    tracing::warn!(
        path = %backup.display(),
        "the old store is kept as a backup; `kvs cluster merge` adds what the cluster lacks of it"
    );
    if let Some((path, keys)) = rescued {
        tracing::warn!(path = %path.display(), keys, "writes that other nodes may lack were exported");
    }
    Ok(())
}

/// The tokens in a kept store are only valid with the file of its cluster.
fn keep_cluster_file(data_dir: &Path, cluster: uuid::Uuid) -> Result<(), StartOverError> {
    let own = config::own_cluster_file(data_dir);
    if own.exists() {
        let copy = kept::cluster_file(&kept::folder(data_dir), cluster);
        ClusterFile::load(&own)?.save(&copy)?;
    }
    Ok(())
}
