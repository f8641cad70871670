//! Where a reader of changes continues on this node.

use kvs_storage::records::{ChangesCursor, Present, ResetCause};
use kvs_storage::store::StoreError;

use crate::node::Node;

impl Node {
    /// What this node has now. A read of changes that follows has all of it.
    pub fn present(&self) -> Present {
        let database = &self.database;
        // One borrow of the engine's snapshot, which ends here.
        let coverage = self.cluster().map(|cluster| (*cluster.engine.latest().coverage).clone());
        Present {
            node: database.identity().node,
            coverage,
            accepted: database.recent_writes().interval(),
            position: database.present_position(),
            purge_horizon: database.purge_horizon(),
        }
    }

    /// Where a reader of changes continues, which may come from another node. `None` if it has to start over.
    pub fn resume(&self, reader: ChangesCursor) -> Result<Option<ChangesCursor>, StoreError> {
        let own = self.database.own_position(reader.position)?;
        Ok(reader.resume(own, &self.present()))
    }

    /// Why a reader of changes has to start over.
    pub fn reset_cause(&self, reader: &ChangesCursor) -> Result<ResetCause, StoreError> {
        let is_own = self.database.own_position(reader.position)?.is_some();
        Ok(reader.reset_cause(is_own, &self.present()))
    }
}
