//! Which changes the log no longer has.

use kvs_core::Timestamp;
use serde::{Deserialize, Serialize};

use super::{json_row, read_json};
use crate::store::rows::local;
use crate::store::{OwnedRow, Read, StoreError};

/// A reader of changes whose position lies before the floor has missed some.
///
/// The purge horizon cannot tell that: a delete that arrives after a long partition is old enough to be purged at once,
/// although it is new to every reader of this node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogFloor {
    /// The last commit whose record was purged.
    pub sequence: u64,
    /// All purged records were deleted or expired before this.
    pub absent_before: Timestamp,
}

impl LogFloor {
    pub fn read(store: &dyn Read) -> Result<Self, StoreError> {
        Ok(read_json(store, local::LOG_FLOOR)?.unwrap_or_default())
    }

    pub fn row(&self) -> OwnedRow {
        json_row(local::LOG_FLOOR.to_vec(), self)
    }

    /// Notes that the record of a commit was purged.
    pub fn raise(&mut self, sequence: u64, absent_from: Timestamp) {
        self.sequence = self.sequence.max(sequence);
        self.absent_before = self.absent_before.max(absent_from.next());
    }
}
