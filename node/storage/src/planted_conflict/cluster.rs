//! Makes the nodes of data directories members of one cluster.

use std::collections::BTreeMap;

use bytes::Bytes;
use kvs_client::ClusterFile;
use kvs_core::digest::DigestKey;
use kvs_core::members::{Member, MemberRecords, MemberState, PREFIX};
use kvs_core::watermarks::SavedWatermarks;
use kvs_core::{Body, RecordId, Timestamp, Version};
use kvs_system::config;

use super::{ConflictError, EVERY_REVISION, Site};
use crate::local::{self, cluster};
use crate::records;
use crate::store::{Batch, Column, Flush, Read as _, Store as _, StoreError, rows};
use crate::writer::Applier;

/// The cluster that nodes join.
struct Cluster {
    file: ClusterFile,
    digest_key: DigestKey,
    /// Those of an existing member. A new node has no data, so it has missed no delete.
    watermarks: SavedWatermarks,
}

/// Makes all nodes without a cluster members of one.
pub(super) fn form(sites: &mut [Site]) -> Result<(), ConflictError> {
    let Some(cluster) = find_or_create(sites)? else { return Ok(()) };
    let mut records = BTreeMap::new();
    for site in sites.iter() {
        site.add_members(&mut records).map_err(|error| site.failed(error))?;
    }
    let latest = sites.iter().map(|site| site.applier.last_timestamp()).max().unwrap_or_default();
    let mut timestamp = latest.max(now_of(sites));
    for site in sites.iter_mut().filter(|site| site.state.identity.cluster.is_none()) {
        timestamp = timestamp.next();
        let (record, version) = site.membership(timestamp)?;
        records.insert(record.encode(), (record, version));
        site.join(&cluster)?;
    }
    let members: MemberRecords =
        records.values().filter_map(|(_, version)| member(version)).collect();
    for site in sites.iter_mut() {
        let written = site.write_members(&records, &members, &cluster);
        written.map_err(|error| site.failed(error))?;
    }
    Ok(())
}

/// When the youngest of the nodes first started. Records of members must not be older.
fn now_of(sites: &[Site]) -> Timestamp {
    sites
        .iter()
        .map(|site| Timestamp::at(site.state.identity.first_started))
        .max()
        .unwrap_or_default()
}

/// The cluster to join. `None` if all nodes are members of the same one already.
fn find_or_create(sites: &[Site]) -> Result<Option<Cluster>, ConflictError> {
    let of = |site: &Site| site.state.identity.cluster;
    let mut members = sites.iter().filter(|site| of(site).is_some());
    let Some(first) = members.next() else {
        sites.iter().try_for_each(Site::must_be_empty)?;
        let file = ClusterFile::new(rand::random(), rand::random(), rand::random());
        let digest_key = DigestKey::new(file.digest_key());
        let watermarks = SavedWatermarks::default();
        return Ok(Some(Cluster { file, digest_key, watermarks }));
    };
    if let Some(other) = members.find(|other| of(other) != of(first)) {
        return Err(ConflictError::SeveralClusters {
            one: first.dir.clone(),
            first: of(first).unwrap_or_default(),
            other: other.dir.clone(),
            second: of(other).unwrap_or_default(),
        });
    }
    if sites.iter().all(|site| of(site).is_some()) {
        return Ok(None);
    }
    sites.iter().filter(|site| of(site).is_none()).try_for_each(Site::must_be_empty)?;
    let file = ClusterFile::load(&config::own_cluster_file(&first.dir))?;
    let state = cluster::read(&first.store).map_err(|error| first.failed(error))?;
    let digest_key = first.state.identity.digest_key.clone();
    Ok(Some(Cluster { file, digest_key, watermarks: state.watermarks }))
}

fn member(version: &Version) -> Option<Member> {
    let Body::Value(value) = &version.body else { return None };
    Member::parse(&value.bytes().ok()?)
}

/// Records of members, by their key in [`Column::Data`].
type Records = BTreeMap<Vec<u8>, (RecordId, Version)>;

impl Site {
    fn must_be_empty(&self) -> Result<(), ConflictError> {
        let last = self.store.last(Column::Data).map_err(|error| self.failed(error))?;
        match last {
            None => Ok(()),
            Some(_) => Err(ConflictError::NoCluster(self.dir.clone())),
        }
    }

    /// Adds this directory's records of members, where they are newer.
    fn add_members(&self, to: &mut Records) -> Result<(), StoreError> {
        for (row, version) in records::versions_in(&self.store, rows::system_range(PREFIX)?)? {
            let Ok(record) = RecordId::decode(&row) else { continue };
            if to.get(&row).is_none_or(|(_, known)| known.rank() < version.rank()) {
                to.insert(row, (record, version));
            }
        }
        Ok(())
    }

    /// The record of this node as a member.
    fn membership(&self, timestamp: Timestamp) -> Result<(RecordId, Version), ConflictError> {
        let identity = &self.state.identity;
        let name = self.dir.file_name().unwrap_or(self.dir.as_os_str());
        let member = Member {
            node: identity.node,
            name: name.to_string_lossy().into_owned(),
            first_started: identity.first_started,
            admission: rand::random(),
            state: MemberState::Joined,
        };
        let record = Member::record(identity.node)
            .map_err(|error| self.failed(StoreError::Failed(error.to_string())))?;
        Ok((record, self.version(timestamp, Bytes::from(member.to_json()))))
    }

    /// Saves the cluster file, and continues with the cluster's digest key.
    fn join(&mut self, cluster: &Cluster) -> Result<(), ConflictError> {
        cluster.file.save(&config::own_cluster_file(&self.dir))?;
        local::cluster::allow_sharing_file(&self.store).map_err(|error| self.failed(error))?;
        self.state.identity.digest_key = cluster.digest_key.clone();
        self.state.identity.cluster = Some(cluster.file.cluster());
        self.applier = Applier::new(&self.state, EVERY_REVISION);
        Ok(())
    }

    fn write_members(
        &mut self,
        records: &Records,
        members: &MemberRecords,
        cluster: &Cluster,
    ) -> Result<(), StoreError> {
        let saved = local::identity(&self.store)?;
        let is_new = saved.is_none_or(|identity| identity.cluster.is_none());
        for (record, version) in records.values() {
            self.commit(record, version)?;
        }
        if !is_new {
            return Ok(());
        }
        let saved = SavedWatermarks {
            member_list: members.list_id(),
            replicated_up_to: cluster.watermarks.replicated_up_to,
            purge_horizon: cluster.watermarks.purge_horizon,
            ..SavedWatermarks::default()
        };
        let mut batch = Batch::default();
        let identity = local::cluster::identity_row(&self.state.identity);
        for (name, value) in [local::cluster::watermarks_row(&saved), identity] {
            batch.put(Column::Local, &name, &value);
        }
        self.store.write(&batch, Flush::Synced)
    }
}
