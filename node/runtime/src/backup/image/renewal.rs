//! Gives a store a new cluster file, node id and digest key, in place. Its tokens and signing keys are deleted, as in a
//! restore as a new cluster.
//!
//! The first step saves the new cluster file under another name, and the last one renames it. A start that finds that name
//! repeats all steps with yet another file, so even copies of an interrupted renewal end with different secrets.

use std::error::Error;
use std::fs::{self, File};
use std::path::Path;

use kvs_client::ClusterFile;
use kvs_config::Settings;
use kvs_core::digest::DigestKey;
use kvs_core::{NodeId, UnixMillis};
use kvs_storage::local::{self, kept};
use kvs_storage::store::{Flush, RocksStore};
use kvs_storage::writer::{Applier, RevisionLimits};
use kvs_storage::{audit_log, digest};

use super::birthplace;
use crate::backup::restore::add_member;
use crate::cluster::own_file_path;
use crate::database::edges::{EdgeRecord, Edges};

/// A file in the data directory that exists until the node has written a new `root-token`.
pub const ROOT_TOKEN_DUE: &str = "root-token.due";

const NEXT_CLUSTER_FILE: &str = "renewal.kvs";

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

pub(super) fn is_interrupted(data_dir: &Path) -> bool {
    data_dir.join(NEXT_CLUSTER_FILE).exists()
}

/// Returns the new id of the node.
pub(super) fn run(store: &RocksStore, settings: &Settings, now: UnixMillis) -> Result<NodeId> {
    let (data_dir, next) = (&settings.data_dir, settings.data_dir.join(NEXT_CLUSTER_FILE));
    let file = ClusterFile::new(rand::random(), rand::random(), rand::random());
    file.save(&next)?;
    let identity = convert(store, settings, &file, now)?;
    let own = own_file_path(settings, identity.cluster.is_some());
    keep_cluster_file(&own, data_dir)?;
    File::create(data_dir.join(ROOT_TOKEN_DUE))?;
    birthplace::write(data_dir, false)?;
    fs::rename(next, own)?;
    File::open(data_dir)?.sync_all()?;
    Ok(identity.node)
}

fn convert(
    store: &RocksStore,
    settings: &Settings,
    file: &ClusterFile,
    now: UnixMillis,
) -> Result<local::Identity> {
    let data_dir = &settings.data_dir;
    let old = local::open(store, data_dir, now)?.identity;
    audit_log::retire(store, data_dir, Some(old.node))?;
    let key = DigestKey::new(file.digest_key());
    let new = local::backup::convert_to_new_store(store, file.cluster(), key, now)?;
    digest::delete_saved(data_dir);
    digest::rewrite_index(store, &new.digest_key)?;
    if new.cluster.is_some() {
        add_member(store, data_dir, settings.node_id.as_deref().unwrap_or_default(), now)?;
    }
    release_mirror(store, data_dir, now)?;
    Ok(new)
}

/// An image that ran offline names its node as the one with the mirror, which would look like a restore.
fn release_mirror(store: &RocksStore, data_dir: &Path, now: UnixMillis) -> Result<()> {
    let Some(mut own) = Edges::load(store)?.own() else { return Ok(()) };
    own.runner = None;
    let state = local::open(store, data_dir, now)?;
    let mut applier = Applier::new(&state, RevisionLimits { count: 0, max_age: None });
    applier.apply(store, [EdgeRecord::Own(Some(own)).to_write()?], &[], now, Flush::Synced)?;
    Ok(local::close(store, applier.last_sequence() + 1, applier.last_timestamp())?)
}

/// The tokens in earlier backups are only valid with the old file.
fn keep_cluster_file(own: &Path, data_dir: &Path) -> Result<()> {
    if own.exists() {
        let (file, folder) = (ClusterFile::load(own)?, kept::folder(data_dir));
        fs::create_dir_all(&folder)?;
        file.save(&kept::cluster_file(&folder, file.cluster()))?;
    }
    Ok(())
}
