//! Creates a conflict to see how it is resolved: several data directories get different versions of one key with the
//! same timestamp, as if nodes had accepted writes at the same instant.

mod cluster;

use std::path::{Path, PathBuf};

use bytes::Bytes;
use kvs_client::cluster_file::FileError;
use kvs_core::version_vector::VersionVector;
use kvs_core::{
    Body, Command, ContentType, Key, NodeId, RecordId, Timestamp, UnixMillis, Value, Version,
    VersionId,
};
use kvs_system::data_dir::{DataLock, LockError};
use thiserror::Error;
use uuid::Uuid;

use crate::local::{self, LocalState};
use crate::records;
use crate::store::{
    Column, Flush, OpenError, Read as _, RocksOptions, RocksStore, Store as _, StoreError,
};
use crate::writer::{Applier, RevisionLimits, Write};

/// What to write to a data directory.
#[derive(Clone, Debug)]
pub struct Side {
    /// Created with a new node if it does not exist.
    pub dir: PathBuf,
    /// JSON text.
    pub value: Bytes,
}

/// The version that was written to a data directory.
#[derive(Clone, Debug)]
pub struct Planted {
    pub dir: PathBuf,
    pub node: NodeId,
    pub version: Version,
}

/// Some directories may have their version already. Trying again is safe.
#[derive(Debug, Error)]
pub enum ConflictError {
    #[error(transparent)]
    Locked(#[from] LockError),
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error(
        "{one} is of cluster {first}, and {other} of cluster {second}: use directories of one \
         cluster, or new ones",
        one = .one.display(), other = .other.display()
    )]
    SeveralClusters { one: PathBuf, first: Uuid, other: PathBuf, second: Uuid },
    #[error(
        "{dir} has data of a node without a cluster, which cannot join one: use a directory of a \
         cluster, or a new one",
        dir = .0.display()
    )]
    NoCluster(PathBuf),
    #[error(transparent)]
    File(#[from] FileError),
    #[error("{dir}: {source}", dir = .dir.display())]
    Store { dir: PathBuf, source: StoreError },
}

/// Keeps the whole history of the key.
const EVERY_REVISION: RevisionLimits =
    RevisionLimits { count: kvs_core::codec::MAX_REVISIONS, max_age: None };

/// An open data directory.
struct Site {
    dir: PathBuf,
    value: Bytes,
    state: LocalState,
    store: RocksStore,
    applier: Applier,
    _lock: DataLock,
}

/// Writes a version of `key` to each directory, all with the same timestamp, which is later than all others. The nodes
/// are members of one cluster then: the one that some of them have, or a new one. New nodes join in the order given.
pub fn plant(key: &Key, sides: &[Side], now: UnixMillis) -> Result<Vec<Planted>, ConflictError> {
    let record = RecordId::value(key.clone());
    let joins = (now.0..).map(UnixMillis);
    let sites = sides.iter().zip(joins).map(|(side, joined)| Site::open(side, joined));
    let mut sites = sites.collect::<Result<Vec<_>, _>>()?;
    cluster::form(&mut sites)?;
    let mut timestamp = Timestamp::at(now);
    for site in &sites {
        timestamp = timestamp.max(site.latest(&record)?);
    }
    sites.into_iter().map(|site| site.write(&record, timestamp.next())).collect()
}

/// The version that all nodes have once they are in sync.
pub fn winner(planted: &[Planted]) -> Option<&Planted> {
    planted.iter().max_by_key(|planted| planted.version.rank())
}

impl Site {
    fn open(side: &Side, joined: UnixMillis) -> Result<Self, ConflictError> {
        let lock = DataLock::take(&side.dir)?;
        let store = RocksStore::open(&side.dir, &RocksOptions::SMALL)?;
        let state = local::open(&store, &side.dir, joined)?;
        let applier = Applier::new(&state, EVERY_REVISION);
        let (dir, value) = (side.dir.clone(), side.value.clone());
        Ok(Self { dir, value, state, store, applier, _lock: lock })
    }

    /// The latest timestamp in this directory.
    fn latest(&self, record: &RecordId) -> Result<Timestamp, ConflictError> {
        let row = record.encode();
        let value = self.store.get(Column::Data, &row).map_err(|error| self.failed(error))?;
        let Some(value) = value else { return Ok(self.applier.last_timestamp()) };
        let (_, version) = records::decode(&row, value).map_err(|error| self.failed(error))?;
        Ok(version.timestamp.max(self.applier.last_timestamp()))
    }

    fn write(mut self, record: &RecordId, timestamp: Timestamp) -> Result<Planted, ConflictError> {
        let version = self.version(timestamp, self.value.clone());
        self.commit(record, &version).map_err(|error| self.failed(error))?;
        self.close().map_err(|error| self.failed(error))?;
        Ok(Planted { dir: self.dir, node: self.state.identity.node, version })
    }

    /// A version that this node wrote.
    fn version(&self, timestamp: Timestamp, json: Bytes) -> Version {
        Version {
            timestamp,
            origin: self.state.identity.origin(),
            uuid: VersionId::new(Uuid::new_v4()),
            created_at: timestamp.millis(),
            owner: None,
            expires_at: None,
            replaced: VersionVector::default(),
            fields: None,
            lineage: None,
            body: Body::Value(Value::plain(ContentType::JSON, json)),
        }
    }

    fn commit(&mut self, record: &RecordId, version: &Version) -> Result<(), StoreError> {
        let command = Command::Merge(version.clone());
        let write = Write { record: record.clone(), command };
        let now = version.timestamp.millis();
        self.applier.apply(&self.store, [write], &[], now, Flush::Synced)?;
        Ok(())
    }

    fn close(&self) -> Result<(), StoreError> {
        self.store.sync()?;
        local::close(&self.store, self.applier.last_sequence() + 1, self.applier.last_timestamp())
    }

    fn failed(&self, source: StoreError) -> ConflictError {
        ConflictError::Store { dir: self.dir.clone(), source }
    }
}

/// Reads the version of `key` in the data directory of a stopped node.
pub fn read(key: &Key, dir: &Path) -> Result<Option<Version>, ConflictError> {
    let failed = |source| ConflictError::Store { dir: dir.to_owned(), source };
    let _lock = DataLock::take(dir)?;
    let store = RocksStore::open(dir, &RocksOptions::SMALL)?;
    let row = RecordId::value(key.clone()).encode();
    let value = store.get(Column::Data, &row).map_err(failed)?;
    value
        .map(|value| records::decode(&row, value).map(|(_, version)| version))
        .transpose()
        .map_err(failed)
}
