//! Keys that the merged store has deleted so long ago that it has no tombstones for them.
//!
//! A store purges without waiting for members that it has removed, so these may still have such keys. They are only named:
//! copies of a member's disk share its id, and so a receipt is no proof that the store has had a key.

use std::collections::BTreeMap;

use futures_util::TryStreamExt as _;
use kvs_cli::Failure;
use kvs_client::{Change, ChangeOp, ChangesOptions, Client};
use kvs_core::id::NodeTag;
use kvs_core::seen::Seen;
use kvs_core::{Key, NodeId, RecordId, Timestamp, UnixMillis, rules};
use kvs_runtime::cluster::replication::stored_members;
use kvs_storage::records;
use kvs_storage::store::{Column, Read as _};

use super::source::Source;

pub(super) const REASON: &str =
    "the merged store seems to have deleted it, but no longer has its tombstone";

/// The cluster's keys whose current version the store has had, and of which it now has no record.
pub(super) async fn find(source: &Source, client: &Client) -> Result<Vec<String>, Failure> {
    let (receipts, mut keys) = (receipts(source)?, Vec::new());
    if receipts.values().all(Option::is_none) {
        return Ok(keys);
    }
    let until = Some(source.manifest.horizon.millis().to_string());
    let mut changes = client.changes_all("", ChangesOptions { until, ..ChangesOptions::default() });
    while let Some(Change { op, key, timestamp, origin, .. }) = changes.try_next().await? {
        let (origin, written) = (NodeId::new(origin), Timestamp::at(UnixMillis(timestamp)));
        let covers = |seen: &Seen| seen.covers(NodeTag::of(origin), written);
        if op == ChangeOp::Put
            && receipts.get(&origin).is_some_and(|receipt| receipt.as_ref().is_none_or(covers))
            && source
                .store
                .get(Column::Data, &RecordId::value(Key::client(&key)?).encode())?
                .is_none()
        {
            keys.push(key);
        }
    }
    Ok(keys)
}

/// All members of the store. Those that it has removed come with what it had seen by then.
fn receipts(source: &Source) -> Result<BTreeMap<NodeId, Option<Seen>>, Failure> {
    let mut receipts = BTreeMap::new();
    for member in stored_members(&source.store)?.iter() {
        let row_key = member.receipt()?.encode();
        let row = source.store.get(Column::Data, &row_key)?;
        let receipt = row.map(|row| records::decode(&row_key, row)).transpose()?;
        receipts.insert(member.node, receipt.and_then(|(_, version)| rules::parse(&version)));
    }
    Ok(receipts)
}
