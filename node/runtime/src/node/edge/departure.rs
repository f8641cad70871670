//! What a node does once it has no invitation: it gives up the mirror by itself, and leaves the hub if it is asked to.
//!
//! `kvs edge leave` causes both at the same moment, and both write the same record, so they take turns.

use kvs_core::audit::Subject;
use kvs_storage::writer::{SubmitError, WriteResult};

use crate::database::edges::{EdgeRecord, Routes};
use crate::node::Node;

impl Node {
    /// Makes the mirrored prefixes this store's own.
    pub async fn leave_hub(&self, author: Subject) -> Result<Vec<WriteResult>, SubmitError> {
        let _turn = self.database.edges().turn_of_administrators().await;
        let records = [EdgeRecord::Routes(Routes::default()), EdgeRecord::Own(None)];
        self.database
            .write_for(author, records.iter().flat_map(EdgeRecord::to_write).collect())
            .await
    }
}

/// Lets another node take over the mirror from this one.
pub(super) async fn resign(node: &Node) {
    let _turn = node.database.edges().turn_of_administrators().await;
    let me = Some(node.database.identity().node);
    let Some(mut own) = node.database.edges().own().filter(|own| own.runner == me) else { return };
    own.runner = None;
    let writes = EdgeRecord::Own(Some(own)).to_write().into_iter().collect();
    if let Err(error) = node.database.write(writes).await {
        tracing::warn!(%error, "cannot hand the mirror over to another node");
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use kvs_storage::store::MemoryStore;

    use super::*;
    use crate::database::edges::OwnMirror;
    use crate::node::running::Running;

    #[tokio::test]
    async fn a_node_that_resigns_while_it_leaves_is_no_edge_afterwards() {
        let dir = tempfile::tempdir().unwrap();
        let running = Running::for_test(dir.path(), Arc::new(MemoryStore::default()));
        let (node, database) = (&running.node, running.node.database());
        // Now and then, the writer has committed the first write before the second one begins.
        for _ in 0..20 {
            let own = OwnMirror { runner: Some(database.identity().node), ..OwnMirror::default() };
            let joining = EdgeRecord::Own(Some(own.into())).to_write().unwrap();
            database.write(vec![joining]).await.unwrap();
            assert!(!database.edges().has_left());
            tokio::join!(biased; node.leave_hub(Subject::Node), resign(node)).0.unwrap();
            assert!(database.edges().has_left());
        }
        running.stop().await.unwrap();
    }
}
