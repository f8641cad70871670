//! The records of roll calls, and when a reader of changes may get the marker of one.
//!
//! | below `_system/deployments` | value | written |
//! | --- | --- | --- |
//! | `calls/{slot}` | [`Call`] | by the node that starts it |
//! | `tallies/{slot}/{node}` | what that node has counted | by that node, a few times |
//! | `tallies/{id}/{node}` | the same | instead, once a node of release 0.5 takes part in the call |
//!
//! All expire after a minute, and their writers then empty them. Later calls use the same slots. No backup has these records,
//! and the audit log ignores them.
//!
//! The law, tested in `node/tests/simulation/batches.rs`: no reader gets a marker before the writes that its call names.

use std::collections::BTreeMap;

use kvs_core::engine::Coverage;
use kvs_core::id::NodeTag;
use kvs_core::seen::Interval;
use kvs_core::{Key, Kind, NodeId, Prefix, RecordId, Timestamp, rules};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::deployments::record;
use super::{ChangesCursor, Present, View, versions_in};
use crate::local::backup::ROLL_CALL_FOLDERS;
use crate::store::StoreError;

const CALLS_FOLDER: &str = ROLL_CALL_FOLDERS[0];
const TALLIES_FOLDER: &str = ROLL_CALL_FOLDERS[1];

/// For each of some nodes, the timestamp up to which its writes are meant.
pub type Writes = BTreeMap<NodeId, Timestamp>;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Call {
    pub id: String,
    /// The name of its records. The calls of release 0.5 have none, and use their id.
    #[serde(default)]
    pub slot: Option<String>,
    /// Only the call of an edge for its hub has more than one.
    pub prefixes: Vec<String>,
    /// See [`kvs_client::RollCall::deployment`].
    pub deployment: Option<String>,
    /// See [`kvs_client::RollCallRequest::min_uptime`].
    pub min_uptime: BTreeMap<String, u64>,
    pub writes: Writes,
}

/// A place in this node's log that lies behind the writes of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MarkerPosition {
    pub sequence: u64,
}

impl Call {
    pub fn is_record(key: &Key) -> bool {
        kvs_edge::is_within(key.as_str(), CALLS_FOLDER)
    }

    /// The slot or id under which this key has a tally.
    pub fn place_of_tally(key: &Key) -> Option<&str> {
        key.as_str().strip_prefix(TALLIES_FOLDER)?.strip_prefix('/')?.split('/').next()
    }

    /// Its slot, or else its id.
    pub fn place(&self) -> &str {
        self.slot.as_deref().unwrap_or(&self.id)
    }

    pub fn record(&self) -> Result<RecordId, StoreError> {
        record(&format!("{CALLS_FOLDER}/{}", self.place()))
    }

    /// `place` is the slot or the id of a call.
    pub fn tally_record(place: &str, node: NodeId) -> Result<RecordId, StoreError> {
        record(&format!("{TALLIES_FOLDER}/{place}/{node}"))
    }

    /// `None` until the node has the writes of the call.
    pub fn marker_position(&self, present: &Present) -> Option<MarkerPosition> {
        let has = |coverage| has_writes(&self.writes, present.node, present.accepted, coverage);
        let sequence = present.position.sequence;
        present.coverage.as_ref().is_none_or(has).then_some(MarkerPosition { sequence })
    }
}

impl MarkerPosition {
    /// Whether the marker may follow a page that [is whole](super::Changes::is_whole), and ends at this cursor. Being
    /// whole is not enough, since the reader that all streams share may lag behind the log.
    pub const fn is_reached_by(self, cursor: &ChangesCursor) -> bool {
        cursor.position.sequence >= self.sequence
    }
}

/// Whether the member `me` has these writes, or later ones to their keys. `accepted` has its own since its start.
pub fn has_writes(
    writes: &Writes,
    me: NodeId,
    accepted: Option<Interval>,
    coverage: &Coverage,
) -> bool {
    let has = |(node, timestamp): (&NodeId, &Timestamp)| {
        *node == me && accepted.is_some_and(|interval| interval.contains(*timestamp))
            || coverage.seen.covers(NodeTag::of(*node), *timestamp)
    };
    coverage.is_only_member || writes.iter().all(has)
}

impl View<'_> {
    /// The tallies that have arrived here under a slot or an id, by their nodes. This checks no permissions.
    pub fn tallies<T: DeserializeOwned>(
        &self,
        place: &str,
    ) -> Result<BTreeMap<NodeId, T>, StoreError> {
        let folder = Prefix::Under(record(&format!("{TALLIES_FOLDER}/{place}"))?.key);
        let versions = versions_in(self.read, folder.range(Kind::Value))?.into_iter();
        Ok(versions.filter_map(|(_, it)| Some((it.origin.node, rules::parse(&it)?))).collect())
    }
}
