//! Ends the alarm about a rewritten log, once a person has examined it.
//!
//! An acknowledgement is a replicated record with the head that the log had then. Each node considers it once. If the node has
//! an alarm, it sets that aside as evidence, and checks the log against this head from then on. So a later rewrite is a new
//! alarm, also for a node that was away during both.

use std::collections::BTreeMap;

use kvs_core::audit::{Event, Subject};
use kvs_core::{
    Body, Command, ContentType, Key, NodeId, RecordId, Right, UnixMillis, UserId, Value, VersionId,
    rules,
};
use kvs_storage::audit_log::{AuditEvent, ObservedLog, json, layout};
use kvs_storage::records;
use kvs_storage::store::{Column, Flush, Read, StoreError};
use kvs_storage::writer::Write;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::active::lock;
use super::{Audit, AuditError};

/// Followed by a node's id: its [`Past`], in [`Column::Local`].
const PAST: &[u8] = b"audit/past/";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acknowledgement {
    /// The log as it was then.
    pub accepted: ObservedLog,
    pub at: UnixMillis,
    /// `None` on the admin socket, and without authentication.
    pub user: Option<UserId>,
    /// The node that took the request.
    pub via: NodeId,
}

/// What a node knew of a log, with its alarm, when that was acknowledged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rewrite {
    pub log: ObservedLog,
    pub acknowledgement: Acknowledgement,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Past {
    /// The last acknowledgement that this node has considered.
    considered: Option<Acknowledgement>,
    rewrites: Vec<Rewrite>,
}

impl Acknowledgement {
    pub(crate) fn to_write(&self) -> Result<Write, StoreError> {
        let body = Body::Value(Value::plain(ContentType::JSON, json(self).into()));
        let command = Command::put(body, VersionId::new(Uuid::new_v4()));
        Ok(Write { record: record(self.accepted.head.head.node)?, command })
    }
}

/// The acknowledged rewrites of a node's log that a store has evidence of, oldest first.
pub fn rewrites(store: &dyn Read, node: NodeId) -> Result<Vec<Rewrite>, StoreError> {
    Ok(past(store, node)?.rewrites)
}

impl Audit {
    /// The acknowledgements that this node has yet to consider. Blocks.
    pub(crate) fn new_acknowledgements(
        &self,
    ) -> Result<BTreeMap<NodeId, Acknowledgement>, AuditError> {
        let mut new = BTreeMap::new();
        let Some(log) = &self.log else { return Ok(new) };
        for node in self.peers().into_keys() {
            let row = records::row(&*log.store, &record(node)?)?;
            if let Some(found) = row.and_then(|(_, version)| rules::parse(&version))
                && past(&*log.store, node)?.considered.as_ref() != Some(&found)
            {
                new.insert(node, found);
            }
        }
        Ok(new)
    }

    /// Without an alarm, an acknowledgement is used up only if the log `was_checked` since it arrived: the rewrite may not
    /// have been seen yet. Blocks.
    pub(crate) fn consider(
        &self,
        node: NodeId,
        acknowledgement: &Acknowledgement,
        was_checked: bool,
    ) -> Result<(), AuditError> {
        let Some(log) = &self.log else { return Ok(()) };
        let alarmed = lock(&log.peers).get(&node).filter(|seen| seen.alarm.is_some()).cloned();
        let has_alarm = alarmed.is_some();
        if !has_alarm && !was_checked {
            return Ok(());
        }
        let mut past = past(&*log.store, node)?;
        past.considered = Some(acknowledgement.clone());
        past.rewrites
            .extend(alarmed.map(|log| Rewrite { log, acknowledgement: acknowledgement.clone() }));
        let mut rows = vec![(past_row(node), json(&past))];
        rows.extend(has_alarm.then(|| (layout::peer(node), json(&acknowledgement.accepted))));
        log.writer.merge_blocking(Vec::new(), rows, Flush::Synced)?;
        if has_alarm {
            lock(&log.peers).insert(node, acknowledgement.accepted.clone());
            let via = acknowledgement.via;
            tracing::warn!(peer = %node, %via, "the rewrite of a node's audit log was acknowledged");
            self.record(AuditEvent::done(Event::Admin(Right::UpdateCluster), Subject::Peer(via)));
        }
        Ok(())
    }
}

fn record(node: NodeId) -> Result<RecordId, StoreError> {
    let key = Key::system(&format!("_system/acknowledged/{node}"));
    key.map(RecordId::value).map_err(|error| StoreError::Failed(error.to_string()))
}

fn past_row(node: NodeId) -> Vec<u8> {
    [PAST, node.as_bytes()].concat()
}

fn past(store: &dyn Read, node: NodeId) -> Result<Past, StoreError> {
    let Some(row) = store.get(Column::Local, &past_row(node))? else { return Ok(Past::default()) };
    serde_json::from_slice(&row).map_err(|_malformed| {
        StoreError::Damaged(format!("the acknowledged rewrites of {node} are malformed"))
    })
}
