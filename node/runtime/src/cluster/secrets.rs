//! Reports to the engine which secrets this node uses, so that all sites see how far a rotation is.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::engine::Input;

use super::ClusterSlot;
use crate::database::Database;

/// The fingerprints also depend on the signing keys, which any member may change.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub(super) async fn report(database: Arc<Database>, slot: Arc<ClusterSlot>) {
    let Some(cluster) = slot.get() else { return };
    let mut file = cluster.file.subscribe();
    let mut reported = Vec::new();
    loop {
        let secrets = cluster.secrets(&database);
        if secrets != reported {
            reported.clone_from(&secrets);
            cluster.engine.input(Input::Secrets(secrets)).await;
        }
        let _changed = tokio::time::timeout(CHECK_INTERVAL, file.changed()).await;
    }
}
