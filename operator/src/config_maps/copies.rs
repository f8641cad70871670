//! The values of the `KvsConfigMap`s of a cluster, which one subscriber keeps current. It outlasts a connection, so that the
//! next node cannot take an object back to an older state.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use kube::ResourceExt as _;
use kvs_client::{Acceptance, Client, Selection, Stored, Subscriber};
use kvs_operator_core::crd::KvsConfigMap;
use kvs_operator_core::ready::ReadyCondition;
use tokio::sync::{Mutex, Notify, watch};
use tokio::time::Instant;

use super::SyncError;
use super::values::{self, Keys};

pub(super) struct Copies {
    /// The present connection holds it.
    pub(super) subscriber: Mutex<Subscriber>,
    /// Tells that connection that [`Self::selection`] has changed.
    pub(super) reselected: Notify,
    /// By the name of the `KvsConfigMap`.
    entries: watch::Sender<HashMap<String, Entry>>,
}

struct Entry {
    selection: Selection,
    /// Until the present connection has loaded the selection, the time since which it is awaited.
    current: Result<Arc<Current>, Instant>,
}

impl Entry {
    fn unload(&mut self) {
        if self.current.is_ok() {
            self.current = Err(Instant::now());
        }
    }
}

/// The present content of one `KvsConfigMap`.
pub(super) struct Current {
    values: BTreeMap<String, Stored>,
    pub(super) cursor: Option<String>,
    /// A key of which the node has an older state.
    pub(super) newer_than_node: Option<String>,
    /// Whether the keys have every atomic batch whole.
    pub(super) is_whole: bool,
    /// Whether the cluster is an edge that is not in sync with its hub.
    pub(super) is_stale: bool,
    /// Whether the object has got these values.
    pub(super) acceptance: watch::Sender<Acceptance>,
}

impl Default for Copies {
    fn default() -> Self {
        let subscriber = Mutex::new(Subscriber::answering());
        Self { subscriber, reselected: Notify::new(), entries: watch::Sender::default() }
    }
}

impl Copies {
    /// How long the subscriber may take to load the keys of a `KvsConfigMap`. This includes the 10 seconds in which a
    /// node has to prove that its batches are whole.
    pub(super) const LOAD_TIMEOUT: Duration = Duration::from_secs(30);

    /// What has become of the last values of a `KvsConfigMap`; `None` if it is not followed.
    pub(super) fn acceptance(&self, name: &str) -> Option<Acceptance> {
        let current = self.entries.borrow().get(name)?.current.clone();
        Some(current.map_or(Acceptance::Pending, |current| current.acceptance.borrow().clone()))
    }

    /// The keys of all `KvsConfigMap`s.
    pub(super) fn selection(&self) -> Selection {
        let mut all = Selection::default();
        self.entries.borrow().values().for_each(|entry| all.merge(entry.selection.clone()));
        all
    }

    /// Makes all wait for a new load, since the next connection may have other rights.
    pub(super) fn reload(&self, subscriber: &mut Subscriber) {
        self.entries.send_modify(|entries| entries.values_mut().for_each(Entry::unload));
        subscriber.select(self.selection());
        subscriber.reload();
    }

    /// Takes the values of the `KvsConfigMap`s that have changed, and of those that have none yet. Returns the names of both.
    pub(super) fn publish(
        &self,
        subscriber: &Subscriber,
        has_changed: impl Fn(&str) -> bool,
    ) -> HashSet<String> {
        let mut published = HashSet::new();
        self.entries.send_modify(|entries| {
            for (name, entry) in entries {
                if entry.current.is_ok() && !has_changed(name) {
                    continue;
                }
                if subscriber.has_loaded(&entry.selection) {
                    entry.current = Ok(Current::of(subscriber, &entry.selection).into());
                    published.insert(name.clone());
                } else {
                    entry.unload();
                }
            }
        });
        published
    }

    /// Forgets the values of all other `KvsConfigMap`s.
    pub(super) fn retain(&self, is_kept: impl Fn(&str) -> bool) {
        if self
            .entries
            .send_if_modified(|entries| entries.extract_if(|name, _| !is_kept(name)).count() > 0)
        {
            self.reselected.notify_one();
        }
    }

    /// Reads the keys from the node, and follows them from now on.
    pub(super) async fn read(
        &self,
        client: &Client,
        map: &KvsConfigMap,
    ) -> Result<Keys, SyncError> {
        let keys = values::read(client, map).await.and_then(|read| Ok(Keys::new(map, &read)?));
        let keys = self.unless_too_large(map, keys)?;
        if !self.follows(map) {
            let entry = Entry { selection: values::selection(map), current: Err(Instant::now()) };
            self.entries.send_modify(|entries| drop(entries.insert(map.name_any(), entry)));
            self.reselected.notify_one();
        }
        Ok(keys)
    }

    /// The keys that the subscriber has. New ones are read first, since a stream cannot stop at the size of an object.
    ///
    /// This method does not wait for the subscriber to load new keys, since loads could then begin for only a few
    /// `KvsConfigMap`s at a time.
    pub(super) async fn current(
        &self,
        client: &Client,
        map: &KvsConfigMap,
    ) -> Result<(Keys, Arc<Current>), SyncError> {
        if !self.follows(map) {
            self.read(client, map).await?;
        }
        let current = self.entries.borrow().get(&map.name_any()).map(|entry| entry.current.clone());
        match current {
            Some(Ok(current)) => {
                let keys = Keys::new(map, &current.values).map_err(SyncError::from);
                Ok((self.unless_too_large(map, keys)?, current))
            }
            Some(Err(since)) if since.elapsed() > Self::LOAD_TIMEOUT => {
                Err(undelivered(map).into())
            }
            _ => Err(SyncError::Loading),
        }
    }

    fn follows(&self, map: &KvsConfigMap) -> bool {
        self.entries
            .borrow()
            .get(&map.name_any())
            .is_some_and(|entry| entry.selection == values::selection(map))
    }

    /// A prefix that is too large for an object must not fill the memory.
    fn unless_too_large(
        &self,
        map: &KvsConfigMap,
        keys: Result<Keys, SyncError>,
    ) -> Result<Keys, SyncError> {
        if matches!(keys, Err(SyncError::NotReady(_))) {
            self.retain(|name| name != map.name_any());
        }
        keys
    }
}

pub(super) fn undelivered(map: &KvsConfigMap) -> ReadyCondition {
    let cluster = &map.spec.cluster;
    let text = format!("the node of {cluster} has not delivered the keys; it may be cut off");
    ReadyCondition::not_ready("ClusterUnreachable", text)
}

impl Current {
    fn of(subscriber: &Subscriber, selection: &Selection) -> Self {
        Self {
            values: subscriber.values(selection),
            cursor: subscriber.cursor().map(str::to_owned),
            newer_than_node: subscriber
                .newer_than_node()
                .find(|key| selection.has_key(key))
                .map(str::to_owned),
            is_whole: subscriber.is_whole(),
            is_stale: subscriber.is_stale(),
            acceptance: watch::Sender::default(),
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use futures_util::FutureExt as _;
    use futures_util::future::BoxFuture;
    use kvs_client::{Endpoint, Endpoints, Follow, SubscriberEvent};
    use kvs_operator_core::config_map::MAX_SIZE;
    use serde_json::json;
    use uuid::Uuid;
    use wiremock::{Mock, MockServer, ResponseTemplate, matchers::path};

    use super::*;

    struct OneNode(Client);

    impl Endpoints for OneNode {
        fn list(&self) -> BoxFuture<'_, Result<Vec<Endpoint>, String>> {
            async { Ok(vec![Endpoint::new("node", self.0.clone())]) }.boxed()
        }
    }

    pub(in crate::config_maps) fn follow(client: &Client) -> Follow {
        Follow::new(Arc::new(OneNode(client.clone())), client)
    }

    fn put(version: u8, text: &str) -> String {
        let data = json!({
            "op": "put", "key": "shop/db/host", "uuid": Uuid::from_u128(version.into()), "timestamp": version,
            "origin": Uuid::nil(), "expires": null, "cursor": "c", "order": version.to_string(), "data": text,
        });
        format!("event: put\ndata: {data}\n\n")
    }

    #[tokio::test]
    async fn values_come_from_the_stream_and_are_dropped_once_they_are_too_large() {
        let node = MockServer::start().await;
        let mark = |name| format!("event: {name}\ndata: {{\"whole\":false}}\n\n");
        let events = [
            put(2, "new"),
            put(1, "old"),
            mark("caught-up"),
            put(3, &"x".repeat(MAX_SIZE + 1)),
            mark("settled"),
        ];
        let stream = ResponseTemplate::new(200).set_body_raw(events.concat(), "text/event-stream");
        let stream = stream.append_header("preference-applied", "settle=10, store=any");
        Mock::given(path("/kv/shop/_changes")).respond_with(stream).mount(&node).await;
        let tree = ResponseTemplate::new(200)
            .set_body_json(json!({ "items": [], "next": null, "total": 0 }));
        Mock::given(path("/kv/shop/_tree")).respond_with(tree).mount(&node).await;
        let client = Client::new(&node.uri(), None).unwrap();
        let spec = serde_json::from_value(json!({ "cluster": "db", "prefix": "shop" })).unwrap();
        let (map, copies) = (KvsConfigMap::new("web", spec), Copies::default());
        let (mut subscriber, mut follow) = (Subscriber::default(), follow(&client));

        copies.read(&client, &map).await.unwrap();
        copies.reload(&mut subscriber);
        copies.publish(&subscriber, |_name| true);
        assert!(matches!(copies.current(&client, &map).await, Err(SyncError::Loading)));
        tokio::time::pause();
        tokio::time::advance(Copies::LOAD_TIMEOUT * 2).await;
        tokio::time::resume();
        copies.reload(&mut subscriber);
        assert!(matches!(copies.current(&client, &map).await, Err(SyncError::NotReady(_))));
        while !matches!(subscriber.next(&mut follow).await, SubscriberEvent::Loaded) {}
        assert!(copies.publish(&subscriber, |_name| false).contains("web"));
        let (keys, current) = copies.current(&client, &map).await.unwrap();
        assert_eq!(keys.values, [("db/host".to_owned(), b"new".to_vec())].into());
        assert_eq!(keys.timestamps, [("db/host".to_owned(), 2)].into());
        assert!(!current.is_whole);

        while !matches!(subscriber.next(&mut follow).await, SubscriberEvent::Changed(keys) if !keys.is_empty())
        {
        }
        copies.publish(&subscriber, |_name| true);
        let refused = copies.current(&client, &map).await;
        assert!(matches!(refused, Err(SyncError::NotReady(ready)) if ready.reason == "TooLarge"));
        assert_eq!(copies.selection(), Selection::default());
    }
}
