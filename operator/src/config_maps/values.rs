//! Reads the keys of a `KvsConfigMap`.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::TryStreamExt as _;
use kvs_client::{
    ChangeOp, ChangesQuery, Client, ClientError, PageOptions, Selection, Stored, TreeItem,
    TreeOptions, Value,
};
use kvs_operator_core::config_map::{self, Hidden, Position, Timestamps, Values, check_size};
use kvs_operator_core::crd::{ConfigSource, KvsConfigMap};
use kvs_operator_core::ready::ReadyCondition;

use super::SyncError;

/// Values in a response. A node limits its size, too.
const PAGE: u32 = 100;
/// Type of values that are not text.
const BINARY: &str = "application/octet-stream";

/// The keys below the prefix, without it.
pub(super) struct Keys {
    pub(super) values: Values,
    pub(super) timestamps: Timestamps,
}

impl Keys {
    /// Fails if the values do not fit into an object.
    pub(super) fn new(
        map: &KvsConfigMap,
        stored: &BTreeMap<String, Stored>,
    ) -> Result<Self, ReadyCondition> {
        let (mut values, mut timestamps) = (Values::new(), Timestamps::new());
        let start = format!("{}/", map.spec.prefix);
        for (key, stored) in stored {
            let key = key.strip_prefix(&start).unwrap_or(key);
            values.insert(key.to_owned(), content(&stored.value));
            timestamps.insert(key.to_owned(), stored.timestamp);
        }
        check_size(map, values.values().map(Vec::len).sum())?;
        Ok(Self { values, timestamps })
    }

    /// Gives the earliest timestamp to each key of an object that is absent only because the node has yet to receive it. After a
    /// restart of the operator, only the object knows of such writes.
    pub(super) async fn add_awaited(
        &mut self,
        client: &Client,
        map: &KvsConfigMap,
        object: &serde_json::Value,
    ) -> Result<(), ClientError> {
        let Position { mut written, cursor: Some(cursor) } = Position::of(object) else {
            return Ok(());
        };
        let (selection, client) =
            (selection(map), client.with_session_wait(0).with_optional_session());
        let key = |name: &str| format!("{}/{name}", map.spec.prefix);
        written
            .retain(|name, _| !self.timestamps.contains_key(name) && selection.has_key(&key(name)));
        if written.is_empty() || !client.is_behind_cursor(&selection, &cursor).await? {
            return Ok(());
        }
        for (name, time) in written {
            let ended = match client.get(&key(&name)).await {
                Err(error) if is_absent(&error) => {
                    error.problem().and_then(|problem| problem.since)
                }
                stored => stored.map(|_arrived| None)?,
            };
            self.timestamps.extend((ended < Some(time)).then_some((name, 0)));
        }
        Ok(())
    }

    /// Removes the keys that an object lacks because of deletes that the node has yet to receive, and returns one of them. A
    /// key that is new instead is among the changes after the cursor of the object.
    pub(super) async fn remove_deleted(
        &mut self,
        client: &Client,
        map: &KvsConfigMap,
        object: &serde_json::Value,
    ) -> Result<Option<String>, ClientError> {
        // With `spec.items`, a delete does not change the object.
        let cursor = Position::of(object).cursor.filter(|_| map.spec.items.is_empty());
        let (selection, has) = (selection(map), config_map::data_of(map.spec.kind, object));
        let key = |name: &str| format!("{}/{name}", map.spec.prefix);
        let lacking = self.values.keys().filter(|name| !has.contains_key(&name.replace('/', ".")));
        let mut deleted: BTreeSet<String> = lacking.map(|name| key(name)).collect();
        let client = client.with_session_wait(0).with_optional_session();
        let Some(cursor) = cursor.filter(|_| !deleted.is_empty()) else { return Ok(None) };
        if !client.is_behind_cursor(&selection, &cursor).await? {
            return Ok(None);
        }
        let mut next = Some(cursor);
        while let Some(after) = next {
            let query = ChangesQuery::new([&map.spec.prefix]).after(Some(&after));
            let page = client.poll_changes(&query, None, 0).await?;
            for change in page.items.iter().filter(|change| change.op == ChangeOp::Put) {
                deleted.remove(&change.key);
            }
            next = page.next;
        }
        self.values.retain(|name, _| !deleted.contains(&key(name)));
        self.timestamps.retain(|name, _| !deleted.contains(&key(name)));
        Ok(deleted.pop_first())
    }

    /// Finds the keys that a node does not show to the user with `other_token`.
    pub(super) async fn hidden(
        &self,
        client: &Client,
        other_token: &str,
        map: &KvsConfigMap,
    ) -> Result<Hidden, SyncError> {
        let key = |name: &str| format!("{}/{name}", map.spec.prefix);
        let open = read(&client.with_token(other_token)?, map).await?;
        let names: Vec<String> =
            self.values.keys().filter(|name| !open.contains_key(&key(name))).cloned().collect();
        if names.is_empty() {
            return Ok(Hidden::default());
        }
        let all = read(client, map).await?;
        let (private, absent) = names.into_iter().partition(|name| all.contains_key(&key(name)));
        Ok(Hidden { private, absent })
    }
}

/// All keys below the prefix. Of a cluster as the source, only those of `spec.items`, if it has some.
pub(super) fn selection(map: &KvsConfigMap) -> Selection {
    let (prefix, items) = (&map.spec.prefix, &map.spec.items);
    let mut selection = Selection::default();
    if map.spec.source == ConfigSource::Cluster && !items.is_empty() {
        for item in items {
            selection.add_key(&format!("{prefix}/{}", item.key));
        }
    } else {
        selection.add_below(prefix);
    }
    selection
}

/// Reads the [`selection`]. Fails as soon as the values of a prefix do not fit into an object.
pub(super) async fn read(
    client: &Client,
    map: &KvsConfigMap,
) -> Result<BTreeMap<String, Stored>, SyncError> {
    let selection = selection(map);
    let keys: Vec<String> = selection.single_keys().map(str::to_owned).collect();
    let mut values = BTreeMap::new();
    for key in keys {
        match client.get(&key).await {
            Err(error) if is_absent(&error) => {}
            stored => drop(values.insert(key, stored?)),
        }
    }
    if !selection.has_below(&map.spec.prefix) {
        return Ok(values);
    }
    let page = PageOptions { limit: Some(PAGE), after: None };
    let mut all = client.tree_all(&map.spec.prefix, TreeOptions { page, depth: None });
    let mut size = 0;
    while let Some(TreeItem { key, uuid, timestamp, value, .. }) = all.try_next().await? {
        size += content(&value).len();
        check_size(map, size)?;
        values.insert(key, Stored { uuid, timestamp, value });
    }
    Ok(values)
}

pub(super) fn is_absent(error: &ClientError) -> bool {
    error.problem().is_some_and(|problem| problem.status == 404)
}

fn content(value: &Value) -> Vec<u8> {
    config_map::content(value.as_bytes(), matches!(value, Value::Json(_)))
}

/// The reverse of [`content`].
pub(super) fn value(content: Vec<u8>) -> Result<Value, ClientError> {
    match String::from_utf8(content) {
        Ok(text) => Value::json(&text).map_err(ClientError::Body),
        Err(binary) => Ok(Value::bytes(BINARY, binary.into_bytes())),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use uuid::Uuid;
    use wiremock::matchers::{header, path, query_param};
    use wiremock::{Mock, MockServer, ResponseTemplate};

    use super::*;

    #[tokio::test]
    async fn an_absent_key_is_awaited_if_the_node_is_behind_and_has_no_later_delete() {
        let spec = serde_json::from_value(json!({ "cluster": "db", "prefix": "shop" })).unwrap();
        let map = KvsConfigMap::new("web", spec);
        let notes = json!({ "kvs.kalzu.dev/written": r#"{"a":5}"#, "kvs.kalzu.dev/cursor": "c" });
        let object = json!({ "metadata": { "annotations": notes } });
        for (behind, since, is_awaited) in [
            (true, None, true),
            (true, Some(4), true),
            (true, Some(6), false),
            (false, None, false),
        ] {
            let node = MockServer::start().await;
            let page = ResponseTemplate::new(200)
                .set_body_json(json!({ "items": [], "cursor": "d", "behind": behind }));
            Mock::given(path("/kv/shop/_changes")).respond_with(page).mount(&node).await;
            let problem =
                json!({ "type": "", "title": "", "detail": "", "status": 404, "since": since });
            let absent = ResponseTemplate::new(404)
                .set_body_raw(problem.to_string(), "application/problem+json");
            Mock::given(path("/kv/shop/a")).respond_with(absent).mount(&node).await;
            let mut keys = Keys::new(&map, &BTreeMap::new()).unwrap();
            keys.add_awaited(&Client::new(&node.uri(), None).unwrap(), &map, &object)
                .await
                .unwrap();
            assert_eq!(keys.timestamps.get("a"), is_awaited.then_some(&0), "{behind} {since:?}");
        }
    }

    #[tokio::test]
    async fn a_key_that_the_object_lacks_was_deleted_if_the_node_is_behind_and_has_no_later_write()
    {
        let spec = serde_json::from_value(json!({ "cluster": "db", "prefix": "shop" })).unwrap();
        let map = KvsConfigMap::new("web", spec);
        let notes = json!({ "kvs.kalzu.dev/cursor": "c" });
        let object = json!({ "metadata": { "annotations": notes }, "data": { "db.host": "" } });
        let put = json!({
            "op": "put", "key": "shop/new", "uuid": Uuid::nil(), "timestamp": 1, "origin": Uuid::nil(), "cursor": "e",
        });
        for (behind, left) in
            [(true, &["db/host", "new"][..]), (false, &["db/host", "deleted", "new"])]
        {
            let node = MockServer::start().await;
            for (after, page) in [
                ("c", json!({ "items": [], "next": "d", "cursor": "d", "behind": behind })),
                ("d", json!({ "items": [put], "cursor": "e" })),
            ] {
                let page = ResponseTemplate::new(200).set_body_json(page);
                Mock::given(query_param("after", after)).respond_with(page).mount(&node).await;
            }
            let values = ["db/host", "deleted", "new"].map(|key| (key.to_owned(), Vec::new()));
            let mut keys = Keys { values: values.into(), timestamps: Timestamps::new() };
            let client = Client::new(&node.uri(), None).unwrap();
            let deleted = keys.remove_deleted(&client, &map, &object).await.unwrap();
            assert_eq!(deleted.as_deref(), behind.then_some("shop/deleted"));
            assert!(keys.values.keys().eq(left), "{behind}");
        }
    }

    #[tokio::test]
    async fn a_key_is_private_if_the_node_has_it_and_hides_it_from_others() {
        let spec = serde_json::from_value(json!({ "cluster": "db", "prefix": "shop" })).unwrap();
        let (map, node) = (KvsConfigMap::new("web", spec), MockServer::start().await);
        let item = |key| json!({ "key": key, "uuid": Uuid::nil(), "timestamp": 1, "data": 1 });
        for (token, items) in [
            ("Bearer others", vec![item("shop/open")]),
            ("Bearer own", vec![item("shop/open"), item("shop/private")]),
        ] {
            let page =
                ResponseTemplate::new(200).set_body_json(json!({ "items": items, "total": 0 }));
            Mock::given(header("authorization", token)).respond_with(page).mount(&node).await;
        }
        let values = ["deleted", "open", "private"].map(|key| (key.to_owned(), Vec::new()));
        let keys = Keys { values: values.into(), timestamps: Timestamps::new() };
        let client = Client::new(&node.uri(), Some("own")).unwrap();
        let hidden = keys.hidden(&client, "others", &map).await.unwrap();
        assert_eq!(
            hidden,
            Hidden { private: ["private".into()].into(), absent: ["deleted".into()].into() }
        );
    }

    #[test]
    fn values_are_read_as_programs_need_them_and_written_back() {
        let json = |text: &str| {
            Value::Json(serde_json::value::RawValue::from_string(text.into()).unwrap())
        };
        for (stored, read) in [
            (json(r#""dark""#), &b"dark"[..]),
            (json(r#""a\nb""#), b"a\nb"),
            (json(r#"{"on": true}"#), br#"{"on": true}"#),
            (json("1.0"), b"1.0"),
            (Value::bytes("text/csv", "lamp,3"), b"lamp,3"),
            (Value::bytes("image/png", vec![0xff, 0]), &[0xff, 0]),
        ] {
            assert_eq!(content(&stored), read, "{stored:?}");
            assert_eq!(content(&value(read.to_vec()).unwrap()), read, "{stored:?}");
        }
    }
}
