//! Shares the spans of time in which timestamps were not dates. A member that was stopped during such a span, or has joined
//! since, has the misdated writes too.
//!
//! One record has the spans of all members. If two members write it at once, the loser adds its spans again.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::timekeeper::MisdatedSpans;
use kvs_core::{Body, Command, ContentType, Key, RecordId, UnixMillis, Value, VersionId, rules};
use kvs_storage::records;
use kvs_storage::store::StoreError;
use kvs_storage::writer::Write;
use uuid::Uuid;

use super::Node;

const KEY: &str = "_system/cluster/misdated";
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

impl Node {
    /// Whether timestamps do not tell which writes were made before this time.
    pub fn is_misdated(&self, time: UnixMillis) -> Result<bool, StoreError> {
        let is_own = self.database.clock().with_keeper(|keeper, _| keeper.is_misdated(time));
        Ok(is_own || self.shared_spans()?.contains(time))
    }

    fn shared_spans(&self) -> Result<MisdatedSpans, StoreError> {
        let found = record().map(|record| records::row(self.database.store(), &record));
        let version = found.transpose()?.flatten();
        Ok(version.and_then(|(_, version)| rules::parse(&version)).unwrap_or_default())
    }
}

/// Adds the spans of this node to the record, once it has other members.
pub(super) async fn share(node: Arc<Node>) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let has_others = node.present_members().len() > 1;
        if has_others
            && node.is_synced()
            && node.check_writable().is_ok()
            && let Some(write) = due(&node)
        {
            let _still_due = node.database().write(vec![write]).await;
        }
    }
}

fn due(node: &Node) -> Option<Write> {
    let own = node.database().clock().with_keeper(|keeper, _| keeper.misdated_spans().clone());
    if own == MisdatedSpans::default() {
        return None;
    }
    let shared = node.shared_spans().ok()?;
    let all = Some(shared.clone().with(&own)).filter(|all| *all != shared)?;
    let value = Value::plain(ContentType::JSON, serde_json::to_vec(&all).ok()?.into());
    let command = Command::put(Body::Value(value), VersionId::new(Uuid::new_v4()));
    Some(Write { record: record()?, command })
}

fn record() -> Option<RecordId> {
    Key::system(KEY).ok().map(RecordId::value)
}
