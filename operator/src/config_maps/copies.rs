//! The values of the `KvsConfigMap`s of a cluster, as its stream of changes keeps them current. They outlast a
//! connection, so that the next node cannot take an object back to an older state.

use std::collections::HashMap;
use std::time::Duration;

use kube::ResourceExt as _;
use kvs_client::{Client, Content, FollowEvent, Listing, ListingProgress};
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
    /// Whether the last changes may have had a part of a batch.
    is_unproven: bool,
}

/// The present content of one `KvsConfigMap`.
pub(super) struct Current {
    pub(super) keys: Keys,
    /// The keys of which the node has an older state.
    pub(super) newer_than_node: Vec<String>,
    /// Whether the keys have every atomic batch whole.
    pub(super) is_whole: bool,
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

    pub(super) const fn is_unproven(&self) -> bool {
        self.is_unproven
    }

    /// `cursor` is `None` while the stream holds changes back, which the next connection then gets again.
    pub(super) fn apply(&mut self, event: &FollowEvent, cursor: Option<String>) {
        self.cursor = cursor.or(self.cursor.take());
        let now = context::now().0;
        if let FollowEvent::Settled { is_whole, .. } = event {
            self.is_unproven = !is_whole;
        }
        for content in self.contents.values_mut() {
            match event {
                FollowEvent::Update(update) => content.apply(update, now),
                FollowEvent::Settled { changes, is_whole } => {
                    content.apply_settled(changes, *is_whole, now)
                }
                _ => return,
            };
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
        // Maps are read in turn, so their waits would add up, and hold back the changes of all.
        let has_waited = self.is_unproven || !self.contents.values().all(Content::is_whole);
        let content = self.contents.entry(map.uid()).or_default();
        content.limit_proof_wait(has_waited.then_some(Duration::ZERO));
        let result = current(content, client, map).await;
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
        read(content, client.with_session_wait(SESSION_WAIT).with_optional_session(), map).await?;
    }
    Ok(Current {
        keys: Keys::new(map, &content.values())?,
        newer_than_node: content.newer_than_node().to_vec(),
        is_whole: content.is_whole(),
        valid_for: content.until_read(context::now().0),
    })
}

/// Fails as soon as the values do not fit into an object.
async fn read(
    content: &mut Content,
    mut client: Client,
    map: &KvsConfigMap,
) -> Result<(), SyncError> {
    let mut listing = Listing::new(content);
    loop {
        match listing.advance(&client).await? {
            ListingProgress::More => values::check_fit(map, listing.values())?,
            ListingProgress::Done => {
                break content.merge_listing(listing, &client, context::now().0);
            }
            ListingProgress::Unavailable => {
                break content.merge(values::read(&client, map).await?, &client, context::now().0);
            }
        }
        // Otherwise, each page would wait for the session.
        if client.is_behind() {
            client = client.with_session_wait(0);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use kvs_client::{Change, ChangeOp, FullChange, Value};
    use kvs_operator_core::config_map::MAX_SIZE;
    use serde_json::json;
    use uuid::Uuid;
    use wiremock::{Mock, MockServer, ResponseTemplate, matchers::any};

    use super::*;

    fn put(version: u64, text: &str) -> FollowEvent {
        let (uuid, key) = (Uuid::from_u128(version.into()), "shop/db/host".to_owned());
        let (op, cursor) = (ChangeOp::Put, String::new());
        let change =
            Change { op, key, uuid, timestamp: version, origin: uuid, expires: None, cursor };
        let mut change = FullChange::from(change);
        change.value = Value::json(text).ok();
        FollowEvent::Settled { changes: vec![change], is_whole: true }
    }

    #[tokio::test]
    async fn no_map_waits_for_a_proof_that_is_already_overdue() {
        let node = MockServer::start().await;
        let page = json!({ "items": [], "cursor": "c", "whole": false });
        let response = ResponseTemplate::new(200).set_body_json(page);
        Mock::given(any()).respond_with(response).mount(&node).await;
        let client = Client::new(&node.uri(), None).unwrap();
        let spec = serde_json::from_value(json!({ "cluster": "db", "prefix": "shop" })).unwrap();
        let mut other = Content::default();
        other.apply_settled(&[], false, 0);
        let contents = [(Some("other".to_owned()), other)].into();
        let mut copies = Copies { contents, ..Copies::default() };
        assert!(!copies.current(&client, &KvsConfigMap::new("web", spec)).await.unwrap().is_whole);
        assert_eq!(node.received_requests().await.unwrap().len(), 1);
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
        let mut copies = Copies { contents: [(map.uid(), content)].into(), ..Copies::default() };
        copies.apply(&put(2, "new"), None);
        copies.apply(&put(1, "old"), None);
        let Current { keys, .. } = copies.current(&client, &map).await.unwrap();
        assert_eq!(keys.values, [("db/host".to_owned(), b"new".to_vec())].into());
        assert_eq!(keys.timestamps, [("db/host".to_owned(), 2)].into());

        for is_whole in [false, true] {
            copies.apply(&FollowEvent::Settled { changes: Vec::new(), is_whole }, None);
            assert_eq!(copies.current(&client, &map).await.unwrap().is_whole, is_whole);
        }

        copies.apply(&put(3, &"x".repeat(MAX_SIZE + 1)), None);
        let refused = copies.current(&client, &map).await;
        assert!(matches!(refused, Err(SyncError::NotReady(ready)) if ready.reason == "TooLarge"));
        assert!(copies.contents.is_empty());
    }
}
