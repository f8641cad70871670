//! The values of the `KvsConfigMap`s of a cluster, as its stream of changes keeps them current. They outlast a
//! connection, so that the next node cannot take an object back to an older state.

use std::collections::HashMap;
use std::time::Duration;

use kube::ResourceExt as _;
use kvs_client::{Client, Content, WatchUpdate};
use kvs_operator_core::crd::KvsConfigMap;

use super::SyncError;
use super::values::{self, Keys};
use crate::context;

/// Seconds for which a node may wait for what was read before. Between nodes in contact, that takes milliseconds.
const SESSION_WAIT: u32 = 1;

#[derive(Default)]
pub(super) struct Copies {
    /// By the uid of the `KvsConfigMap`.
    contents: HashMap<Option<String>, Content>,
    /// Up to where changes have been applied.
    cursor: Option<String>,
}

/// The present content of one `KvsConfigMap`.
pub(super) struct Current {
    pub(super) keys: Keys,
    /// The keys of which the node has an older state.
    pub(super) newer_than_node: Vec<String>,
    /// When to ask again without a change.
    pub(super) valid_for: Duration,
}

impl Copies {
    pub(super) fn cursor(&self) -> Option<&str> {
        self.cursor.as_deref()
    }

    pub(super) fn note_reconnect(&mut self) {
        self.contents.values_mut().for_each(Content::note_reconnect);
    }

    pub(super) fn apply(&mut self, update: Option<&WatchUpdate>, cursor: Option<String>) {
        self.cursor = cursor;
        let Some(update) = update else { return };
        let now = context::now().0;
        for content in self.contents.values_mut() {
            content.apply(update, now);
        }
    }

    /// Forgets the values of all other `KvsConfigMap`s.
    pub(super) fn retain<'a>(&mut self, maps: impl Iterator<Item = &'a KvsConfigMap>) {
        let kept = maps.filter_map(|map| self.contents.remove_entry(&map.uid())).collect();
        self.contents = kept;
    }

    /// Reads from the node only if the changes do not suffice.
    pub(super) async fn current(
        &mut self,
        client: &Client,
        map: &KvsConfigMap,
    ) -> Result<Current, SyncError> {
        let result = current(self.contents.entry(map.uid()).or_default(), client, map).await;
        // A prefix that is too large for an object must not fill the memory.
        if matches!(result, Err(SyncError::NotReady(_))) {
            self.contents.remove(&map.uid());
        }
        result
    }
}

async fn current(
    content: &mut Content,
    client: &Client,
    map: &KvsConfigMap,
) -> Result<Current, SyncError> {
    content.select(values::selection(map));
    if content.until_read(context::now().0).is_zero() {
        let client = client.with_session_wait(SESSION_WAIT).with_optional_session();
        let read = values::read(&client, map).await?;
        content.merge(read, &client, context::now().0);
    }
    Ok(Current {
        keys: Keys::new(map, &content.values())?,
        newer_than_node: content.newer_than_node().to_vec(),
        valid_for: content.until_read(context::now().0),
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use kvs_client::{Change, ChangeOp, FullChange, Value};
    use kvs_operator_core::config_map::MAX_SIZE;
    use serde_json::json;
    use uuid::Uuid;

    use super::*;

    fn put(version: u64, text: &str) -> WatchUpdate {
        let (uuid, key) = (Uuid::from_u128(version.into()), "shop/db/host".to_owned());
        let (op, cursor) = (ChangeOp::Put, String::new());
        let change =
            Change { op, key, uuid, timestamp: version, origin: uuid, expires: None, cursor };
        let mut change = FullChange::from(change);
        change.value = Value::json(text).ok();
        WatchUpdate::Change(change)
    }

    #[tokio::test]
    async fn values_come_from_changes_and_are_dropped_once_they_are_too_large() {
        let spec = serde_json::from_value(json!({ "cluster": "db", "prefix": "shop" })).unwrap();
        let map = KvsConfigMap::new("web", spec);
        // No node listens there.
        let client = Client::new("http://127.0.0.1:9", None).unwrap();
        let mut content = Content::default();
        content.select(values::selection(&map));
        // After several reads, the next one is due in minutes.
        for _ in 0..9 {
            content.merge(BTreeMap::new(), &client, context::now().0);
        }
        let mut copies = Copies { contents: [(map.uid(), content)].into(), cursor: None };
        copies.apply(Some(&put(2, "new")), None);
        copies.apply(Some(&put(1, "old")), None);
        let Current { keys, .. } = copies.current(&client, &map).await.unwrap();
        assert_eq!(keys.values, [("db/host".to_owned(), b"new".to_vec())].into());
        assert_eq!(keys.timestamps, [("db/host".to_owned(), 2)].into());

        copies.apply(Some(&put(3, &"x".repeat(MAX_SIZE + 1))), None);
        let refused = copies.current(&client, &map).await;
        assert!(matches!(refused, Err(SyncError::NotReady(ready)) if ready.reason == "TooLarge"));
        assert!(copies.contents.is_empty());
    }
}
