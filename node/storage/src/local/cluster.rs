//! State of the node as a member: how far it has replicated, and whether it may share the cluster file.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use kvs_config::Settings;
use kvs_core::account::AccountPath;
use kvs_core::engine::{BootstrapProgress, LogPosition, PersistedState};
use kvs_core::seen::{LogInterval, Seen};
use kvs_core::watermarks::SavedWatermarks;
use kvs_core::{Head, NodeId, RecordId, Timestamp, format, members};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{Identity, IdentityRow, identity, json_row, number, put_json, read_json};
use crate::store::rows::{self, local};
use crate::store::{Batch, Column, Flush, OwnedRow, Read, Store, StoreError};

/// The peer addresses that a node and the nodes that it knows had last.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerAddresses {
    pub own: Option<SocketAddr>,
    pub peers: BTreeMap<NodeId, SocketAddr>,
    /// The setting `seed_nodes` of that run. Releases before 0.5 saved none.
    #[serde(default)]
    pub seeds: Vec<String>,
}

impl PeerAddresses {
    pub fn read(store: &dyn Read) -> Result<Self, StoreError> {
        Ok(read_json(store, local::ADDRESSES)?.unwrap_or_default())
    }

    pub fn save(&self, store: &dyn Store) -> Result<(), StoreError> {
        let mut batch = Batch::default();
        put_json(&mut batch, local::ADDRESSES, self)?;
        store.write(&batch, Flush::Later)
    }

    /// Returns the addresses of a node that starts at `own`. The node keeps its peers unless both its address and
    /// its seeds have changed, as they do when copies of all disks are to form a cluster of their own.
    ///
    /// In a pod, a new address is enough. Its seed is a Service, which lists all peers, and which has the same name for a
    /// copy in another namespace or Kubernetes cluster.
    #[must_use]
    pub fn at_start(&self, own: SocketAddr, seeds: &[String], is_in_pod: bool) -> Self {
        let keeps_peers = self.own == Some(own) || self.seeds == seeds && !is_in_pod;
        let peers = if keeps_peers { self.peers.clone() } else { BTreeMap::new() };
        Self { own: Some(own), peers, seeds: seeds.to_vec() }
    }
}

/// Whether the settings are those of a node with other members, or of one that `kvs cluster invite` has prepared for them.
pub fn expects_members(settings: &Settings) -> bool {
    settings.clustering_enabled
        && (settings.join_only || !settings.seed_nodes.is_empty() || !settings.links.is_empty())
}

/// What the last run saved.
pub fn read(store: &dyn Read) -> Result<PersistedState, StoreError> {
    Ok(PersistedState {
        initialized: identity(store)?.is_some_and(|identity| identity.cluster.is_some()),
        log_positions: rows_of_peers(store, local::CURSOR)?,
        log_intervals: rows_of_peers(store, local::INTERVAL)?,
        watermarks: read_json(store, local::WATERMARKS)?.unwrap_or_default(),
        bootstrap: read_json::<Option<_>>(store, local::BOOTSTRAP)?.flatten(),
        seen: read_json(store, local::SEEN)?.unwrap_or_default(),
        rejoining: read_json(store, local::REJOINING)?.unwrap_or_default(),
    })
}

/// Whether the node has started over since it was last given a cluster file.
pub fn has_started_over(store: &dyn Read) -> Result<bool, StoreError> {
    Ok(store.get(Column::Local, local::REJOINING)?.is_some())
}

/// Deletes what would outlast a reset, but is wrong in a cluster with another file.
pub fn forget_cluster(store: &dyn Store) -> Result<(), StoreError> {
    let mut batch = Batch::default();
    for row in [local::MAY_SHARE_CLUSTER_FILE, local::REJOINING, local::ADDRESSES] {
        batch.delete(Column::Local, row);
    }
    store.write(&batch, Flush::Synced)
}

/// Increments the number of starts and returns it. It is on disk by then, since the failure detector must never see the
/// same number twice.
pub fn count_start(store: &dyn Store) -> Result<u64, StoreError> {
    let before = store.get(Column::Local, local::STARTS)?;
    let starts = before.as_deref().and_then(number).unwrap_or(0) + 1;
    store.write(&Batch::local(local::STARTS, &starts.to_be_bytes()), Flush::Synced)?;
    Ok(starts)
}

/// Whether this node may offer its cluster file to others on this machine: no administrator placed it there. The node
/// created it, or got it from a seed on this machine.
pub fn may_share_file(store: &dyn Read) -> Result<bool, StoreError> {
    Ok(store.get(Column::Local, local::MAY_SHARE_CLUSTER_FILE)?.is_some())
}

/// Saves that no administrator placed the cluster file.
pub fn allow_sharing_file(store: &dyn Store) -> Result<(), StoreError> {
    store.write(&Batch::local(local::MAY_SHARE_CLUSTER_FILE, &[1]), Flush::Synced)
}

/// Whether the store has only a part of an initial sync. It may then have values without the modes that protect them.
pub fn is_partial(store: &dyn Read) -> Result<bool, StoreError> {
    Ok(read(store)?.bootstrap.is_some())
}

/// Whether the store has nothing that a client wrote, not even a delete.
pub fn is_unused(store: &dyn Read) -> Result<bool, StoreError> {
    let mut data = store.scan(Column::Data, &[], &[0xff]);
    while let Some((row_key, value)) = data.next()? {
        let (_, head) = rows::read_head(row_key, value)?;
        if !RecordId::decode(row_key).is_ok_and(|record| is_of_nodes(&record, &head)) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether nodes write this by themselves: members, the format, and the first accounts with the first token. The record
/// of any other token only lists it, and needs a user that a client created or is valid in every store of the cluster.
fn is_of_nodes(record: &RecordId, head: &Head) -> bool {
    let key = record.key.as_str();
    match AccountPath::parse(&record.key) {
        Some(AccountPath::Token(_)) => true,
        Some(_) => head.timestamp == Timestamp::MIN.next(),
        None => {
            members::is_about_member(&record.key) || record.key.is_system() && key == format::KEY
        }
    }
}

pub fn identity_row(identity: &Identity) -> OwnedRow {
    json_row(local::IDENTITY.to_vec(), &IdentityRow::from(identity))
}

/// How far the log of `node` was read.
pub fn log_position_row(node: NodeId, position: &LogPosition) -> OwnedRow {
    json_row([local::CURSOR, node.as_bytes()].concat(), position)
}

/// What has arrived of the log of `node` without a gap.
pub fn log_interval(store: &dyn Read, node: NodeId) -> Result<Option<LogInterval>, StoreError> {
    read_json(store, &[local::INTERVAL, node.as_bytes()].concat())
}

pub fn log_interval_row(node: NodeId, interval: &LogInterval) -> OwnedRow {
    json_row([local::INTERVAL, node.as_bytes()].concat(), interval)
}

/// The latest write of each node that was received from a peer, also by a repair.
///
/// System records do not count, since they replace nothing that a reader of changes gets. A reader must not wait for an
/// interval with the record that a member has left: that record can overtake the member's log, which then ends.
pub fn latest_writes(store: &dyn Read) -> Result<BTreeMap<NodeId, Timestamp>, StoreError> {
    rows_of_peers(store, local::LATEST)
}

/// Adds a write to [`latest_writes`]. A row that cannot be read is replaced, since replication must go on.
pub fn raise_latest_write(store: &dyn Read, batch: &mut Batch, node: NodeId, timestamp: Timestamp) {
    let (name, value) = json_row([local::LATEST, node.as_bytes()].concat(), &timestamp);
    if read_json::<Timestamp>(store, &name).ok().flatten() < Some(timestamp) {
        batch.put(Column::Local, &name, &value);
    }
}

pub fn watermarks_row(saved: &SavedWatermarks) -> OwnedRow {
    json_row(local::WATERMARKS.to_vec(), saved)
}

pub fn seen_row(seen: &Seen) -> OwnedRow {
    json_row(local::SEEN.to_vec(), seen)
}

/// How much of its cluster's data a new node has copied. `None` once it has all.
pub fn bootstrap_row(bootstrap: Option<&BootstrapProgress>) -> OwnedRow {
    json_row(local::BOOTSTRAP.to_vec(), &bootstrap)
}

/// The rows whose names are `prefix` and the id of a node.
fn rows_of_peers<T: DeserializeOwned>(
    store: &dyn Read,
    prefix: &[u8],
) -> Result<BTreeMap<NodeId, T>, StoreError> {
    let end = [prefix, &[0xff; 17]].concat();
    let mut rows = store.scan(Column::Local, prefix, &end);
    let mut found = BTreeMap::new();
    while let Some((name, _)) = rows.next()? {
        if let Ok(node) = Uuid::from_slice(&name[prefix.len()..])
            && let Some(value) = read_json(store, name)?
        {
            found.insert(NodeId::new(node), value);
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::MemoryStore;

    #[test]
    fn a_node_forgets_its_peers_only_at_a_new_address_with_other_seeds_or_in_a_pod() {
        let [old, new, peer] = [1, 2, 3].map(|host| SocketAddr::from(([10, 0, 0, host], 9080)));
        let peers = BTreeMap::from([(NodeId::new(Uuid::new_v4()), peer)]);
        let list = |seeds: &str| seeds.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        for (before, own, seeds, is_in_pod, is_kept) in [
            ("", new, "", false, true),
            ("db1:8080", new, "db1:8080", false, true),
            ("db1:8080", old, "db2:8080", false, true),
            ("db1:8080", new, "copy1:8080", false, false),
            ("db-peers:8080", old, "db-peers:8080", true, true),
            ("db-peers:8080", new, "db-peers:8080", true, false),
        ] {
            let store = MemoryStore::default();
            let addresses =
                PeerAddresses { own: Some(old), peers: peers.clone(), seeds: list(before) };
            addresses.save(&store).unwrap();
            let started =
                PeerAddresses::read(&store).unwrap().at_start(own, &list(seeds), is_in_pod);
            assert_eq!(started.peers == peers, is_kept, "{before} {own} {seeds}");
        }
    }

    #[test]
    fn rows_keep_the_names_of_the_first_release() {
        let position = LogPosition { log_epoch: 7, position: 3 };
        let (_, row) = log_position_row(NodeId::new(Uuid::nil()), &position);
        assert_eq!(String::from_utf8(row).unwrap(), r#"{"incarnation":7,"position":3}"#);
        let (_, row) = watermarks_row(&SavedWatermarks::default());
        let names = r#"{"list":0,"agreed":{},"held":0,"published":null,"horizon":0,"parted":{}}"#;
        assert_eq!(String::from_utf8(row).unwrap(), names);
        let (_, row) = bootstrap_row(Some(&BootstrapProgress::default()));
        let names = r#"{"position":0,"versions":0,"members":[]}"#;
        assert_eq!(String::from_utf8(row).unwrap(), names);
    }
}
