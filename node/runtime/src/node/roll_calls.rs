//! Starts [roll calls](crate::database::roll_calls), and shares them and their tallies with the other members.
//!
//! Both are records that replicate like all others, so a call reaches every site and needs no message of its own.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::{Body, Command, Condition, ContentType, Expiry, NodeId, RecordId, Value, VersionId};
use kvs_storage::caller::Caller;
use kvs_storage::records::roll_calls::{Call, Writes};
use kvs_storage::writer::Write;
use serde::Serialize;
use uuid::Uuid;

use super::Node;
use crate::database::ReadError;
use crate::database::roll_calls::{LIFETIME, Tally};

/// How often the calls of the last minute are looked after.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

impl Node {
    /// Starts a call that follows the current deployments of these prefixes, and all that this node has accepted so far.
    /// Returns its id. It may end the oldest call of the same user.
    pub fn start_roll_call(
        &self,
        user: &str,
        prefixes: Vec<String>,
        min_uptime: BTreeMap<String, u64>,
    ) -> String {
        let deployments = self.database.deployments().overlapping(&prefixes);
        let own = self.database.recent_writes().interval().filter(|own| own.after < own.up_to);
        let mut writes =
            Writes::from_iter(own.map(|own| (self.database.identity().node, own.up_to)));
        for (node, timestamp) in deployments.values().flat_map(|current| &current.writes) {
            writes
                .entry(*node)
                .and_modify(|last| *last = *timestamp.max(last))
                .or_insert(*timestamp);
        }
        let only = deployments.values().next().filter(|_| deployments.len() == 1);
        let (id, deployment) =
            (format!("c-{:016x}", rand::random::<u64>()), only.map(|it| it.id.clone()));
        let call = Call { id: id.clone(), slot: None, prefixes, deployment, min_uptime, writes };
        self.database.roll_calls().start(self.database.identity().node, user, call);
        id
    }

    /// A call of the last minute, with the tallies of the nodes that have responded.
    pub async fn roll_call(
        &self,
        id: &str,
    ) -> Result<Option<(Arc<Call>, BTreeMap<NodeId, Tally>)>, ReadError> {
        let Some((call, own)) = self.database.roll_calls().find(id) else { return Ok(None) };
        let (everyone, wanted) = (Caller::local_admin(), call.clone());
        let reading = self.database.view(&everyone, move |view| {
            let mut tallies: BTreeMap<NodeId, Tally> = view.tallies(wanted.place())?;
            tallies.retain(|_, tally| tally.call == wanted.id);
            tallies.extend(view.tallies::<Tally>(&wanted.id)?);
            Ok(tallies)
        });
        let mut tallies = reading.await?;
        tallies.extend(own.map(|own| (self.database.identity().node, own)));
        Ok(Some((call, tallies)))
    }

    /// After a failure, the call shows that nodes have not responded. A lone node has nobody to tell, and other nodes would
    /// refuse the writes of a duplicate.
    async fn share(&self, writes: Vec<Write>) {
        if !writes.is_empty() && self.complete_up_to().is_some() && self.check_writable().is_ok() {
            let _shown_as_lacking = self.database.write(writes).await;
        }
    }
}

/// Asks the clients of a node once it has the writes of a call, and saves what it has counted. No other task writes
/// these records, so the writes to a slot keep their order.
pub(super) async fn maintain(node: Arc<Node>) {
    let (database, me) = (node.database(), node.database().identity().node);
    let (calls, mut arrivals) = (database.roll_calls(), database.roll_calls().arrivals());
    loop {
        arrivals.mark_unchanged();
        calls.begin_asking((!node.is_empty()).then(|| node.present()).as_ref(), database.uptime());
        let unsaved = calls.take_unsaved(me);
        let is_active = unsaved.is_some();
        let writes = unsaved.into_iter().flatten().filter_map(|(record, it)| write(record, &it));
        node.share(writes.collect()).await;
        tokio::select! {
            _ = arrivals.changed() => {}
            () = tokio::time::sleep(CHECK_INTERVAL), if is_active => {}
        }
    }
}

fn write(record: RecordId, content: &impl Serialize) -> Option<Write> {
    let body =
        Body::Value(Value::plain(ContentType::JSON, serde_json::to_vec(content).ok()?.into()));
    let (expiry, uuid) = (Expiry::After(LIFETIME), VersionId::new(Uuid::new_v4()));
    let command = Command::Put { body, expiry, condition: Condition::Always, uuid, author: None };
    Some(Write { record, command })
}
