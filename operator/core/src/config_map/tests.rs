use kvs_types::UnixMillis;
use serde_json::{Value, json};
use uuid::Uuid;

use super::*;
use crate::crd::{DeploymentStatus, KvsConfigMapStatus, Site};
use crate::status::time;

const NOW: UnixMillis = UnixMillis(1_000_000);
const ADOPTED_BY: &str = "kvs.kalzu.dev/adopted-by";

fn map(fields: Value) -> KvsConfigMap {
    let mut object = json!({
        "apiVersion": "kvs.kalzu.dev/v1alpha1", "kind": "KvsConfigMap",
        "metadata": { "name": "web", "namespace": "shop", "uid": "u1", "generation": 2 },
        "spec": { "cluster": "db", "prefix": "shop/web" },
    });
    let Value::Object(fields) = fields else { panic!() };
    for (name, value) in fields {
        object["spec"][name] = value;
    }
    serde_json::from_value(object).unwrap()
}

fn bytes(pairs: &[(&str, &str)]) -> BTreeMap<String, Vec<u8>> {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), value.as_bytes().to_vec())).collect()
}

fn reason<T: std::fmt::Debug>(result: Result<T, ReadyCondition>) -> (&'static str, String) {
    let ready = result.unwrap_err();
    assert!(!ready.ready);
    (ready.reason, ready.message)
}

#[test]
fn only_keys_below_the_prefix_are_included() {
    let map = map(json!({}));
    for (key, is) in [
        ("shop/web/a", true),
        ("shop/web/a/b", true),
        ("shop/web", false),
        ("shop/website", false),
        ("shop", false),
        ("home/shop/web/a", false),
    ] {
        assert_eq!(includes(&map, key), is, "{key}");
    }
}

#[test]
fn slashes_become_dots() {
    let values = bytes(&[("theme", "dark"), ("db/url", "kvs:1")]);
    let wanted = bytes(&[("theme", "dark"), ("db.url", "kvs:1")]);
    assert_eq!(data(&map(json!({})), &values).unwrap(), wanted);
}

#[test]
fn items_select_and_name_keys() {
    let of = map(json!({ "items": [
        { "key": "db/url", "name": "DB_URL" }, { "key": "db/url", "name": "url" },
    ] }));
    let values = bytes(&[("db/url", "kvs:1"), ("not a name", "x")]);
    let wanted = bytes(&[("DB_URL", "kvs:1"), ("url", "kvs:1")]);
    assert_eq!(data(&of, &values).unwrap(), wanted);
    let (reason, message) = reason(data(&of, &Values::new()));
    assert_eq!(reason, "KeyMissing");
    assert!(message.starts_with("shop/web/db/url"), "{message}");
}

#[test]
fn colliding_and_invalid_names_are_reported_with_their_keys() {
    let (why, message) = reason(data(&map(json!({})), &bytes(&[("a.b", "1"), ("a/b", "2")])));
    assert_eq!(why, "NamesCollide");
    assert!(
        message.starts_with("shop/web/a.b and shop/web/a/b both have the name a.b"),
        "{message}"
    );
    for key in ["a b", "ä", "..a", "a:b", &"x".repeat(254)] {
        let (why, message) = reason(data(&map(json!({})), &bytes(&[(key, "1")])));
        assert_eq!(why, "InvalidName");
        assert!(message.contains(&format!("shop/web/{key} ")), "{message}");
    }
    let longest = "x".repeat(253);
    assert!(data(&map(json!({})), &bytes(&[(&longest, "1"), ("a..b", ""), (".a", "")])).is_ok());
}

#[test]
fn an_object_has_at_most_one_mebibyte() {
    let of = |size: usize| bytes(&[("a", "1"), ("b", &"x".repeat(size - 1))]);
    assert!(data(&map(json!({})), &of(MAX_SIZE)).is_ok());
    let (why, message) = reason(data(&map(json!({ "kind": "Secret" })), &of(MAX_SIZE + 1)));
    assert_eq!(why, "TooLarge");
    assert!(message.contains("below shop/web") && message.contains("a Secret"), "{message}");
}

/// A store whose only node has this number.
fn store(node: u128) -> Store {
    let node = Uuid::from_u128(node);
    Store { node, members: [node].into(), timestamps: Timestamps::new(), cursor: None }
}

fn created(map: &KvsConfigMap, data: &Data) -> Value {
    let Ok(ObjectStep::Create(mut object)) = next(map, data, &store(1), None) else { panic!() };
    object["metadata"]["uid"] = json!("o1");
    object["metadata"]["resourceVersion"] = json!("7");
    object
}

#[test]
fn text_and_binary_values_are_read_back() {
    let mut data = bytes(&[("text", "ä\n"), ("empty", "")]);
    data.insert("binary".to_owned(), vec![0xff, 0]);
    let of = map(json!({ "name": "other", "labels": { "team": "a" } }));
    let object = created(&of, &data);
    assert_eq!(object["data"], json!({ "text": "ä\n", "empty": "" }));
    assert_eq!(object["binaryData"], json!({ "binary": "/wA=" }));
    assert_eq!(object["metadata"]["name"], "other");
    assert_eq!(object["metadata"]["labels"]["team"], "a");
    assert_eq!(data_of(ObjectKind::ConfigMap, &object), data);
    let of = map(json!({ "kind": "Secret", "secretType": "example.org/a" }));
    let object = created(&of, &data);
    assert_eq!((&object["kind"], &object["type"]), (&json!("Secret"), &json!("example.org/a")));
    assert_eq!(object["data"], json!({ "text": "w6QK", "empty": "", "binary": "/wA=" }));
    assert_eq!(data_of(ObjectKind::Secret, &object), data);
}

#[test]
fn an_equal_object_is_kept_and_others_are_patched() {
    let of = map(json!({ "labels": { "team": "a" } }));
    let data = bytes(&[("a", "1"), ("b", "2")]);
    let object = created(&of, &data);
    assert_eq!(next(&of, &data, &store(1), Some(&object)), Ok(ObjectStep::Keep));
    // Metadata of others stays.
    let mut live = object.clone();
    live["metadata"]["labels"]["more"] = json!("x");
    assert_eq!(next(&of, &data, &store(1), Some(&live)), Ok(ObjectStep::Keep));
    live["metadata"]["labels"]["team"] = json!("b");
    live["data"] = json!({ "a": "1", "b": "3", "c": "4" });
    live["binaryData"] = json!({ "d": "/wA=" });
    let Ok(ObjectStep::Patch(patch)) = next(&of, &data, &store(1), Some(&live)) else { panic!() };
    assert_eq!(
        patch,
        json!({
            "data": { "b": "2", "c": null }, "binaryData": { "d": null },
            "metadata": { "labels": { "team": "a" }, "uid": "o1", "resourceVersion": "7" },
        })
    );
    let Ok(ObjectStep::Patch(patch)) = next(&of, &bytes(&[("a", "1")]), &store(1), Some(&object))
    else {
        panic!()
    };
    assert_eq!(patch["data"], json!({ "b": null }));
    assert!(patch["metadata"]["annotations"][HASH].is_string(), "{patch}");
}

#[test]
fn objects_of_others_are_only_replaced_if_asked() {
    let (of, adopts) = (map(json!({})), map(json!({ "adopt": true })));
    let data = bytes(&[("a", "1")]);
    let mut live = created(&of, &data);
    live["metadata"]["labels"] = json!({});
    for owners in [json!(null), json!([{ "uid": "u2" }])] {
        live["metadata"]["ownerReferences"] = owners.clone();
        let (why, message) = reason(next(&of, &data, &store(1), Some(&live)));
        assert_eq!(why, "ObjectTaken");
        assert!(message.starts_with("ConfigMap web exists"), "{message}");
        let Ok(ObjectStep::Patch(patch)) = next(&adopts, &data, &store(1), Some(&live)) else {
            panic!()
        };
        // With an owner, Kubernetes would delete it.
        assert_eq!(patch["metadata"].get("ownerReferences"), None);
        assert_eq!(patch["metadata"]["annotations"], json!({ ADOPTED_BY: "web" }));
    }
    live["metadata"]["ownerReferences"] = json!([{ "uid": "u2", "controller": true }]);
    assert_eq!(reason(next(&adopts, &data, &store(1), Some(&live))).0, "ObjectTaken");
    // The Secret with a cluster file has no owner.
    live["metadata"]["ownerReferences"] = json!([]);
    live["metadata"]["annotations"] = json!({});
    live["metadata"]["labels"] = json!({ "app.kubernetes.io/managed-by": "kvs-operator" });
    assert_eq!(reason(next(&adopts, &data, &store(1), Some(&live))).0, "ObjectTaken");
}

#[test]
fn adopted_objects_outlive_their_config_map() {
    let (of, adopts) = (map(json!({})), map(json!({ "adopt": true })));
    let data = bytes(&[("a", "1")]);
    let mut live = created(&adopts, &data);
    assert_eq!((live["metadata"].get("ownerReferences"), release(&adopts, &live)), (None, None));
    for of in [&adopts, &of] {
        assert_eq!(next(of, &data, &store(1), Some(&live)), Ok(ObjectStep::Keep));
    }
    live["metadata"]["annotations"][ADOPTED_BY] = json!("other");
    let (_, message) = reason(next(&adopts, &data, &store(1), Some(&live)));
    assert!(message.contains("adopted by KvsConfigMap other"), "{message}");
    // An earlier operator owned what it adopted.
    let owned = created(&of, &data);
    assert_eq!(release(&of, &owned), None);
    assert_eq!(release(&adopts, &owned).unwrap()["metadata"]["ownerReferences"], json!([]));
}

#[test]
fn own_objects_are_taken_back() {
    let (of, data) = (map(json!({})), bytes(&[("a", "1")]));
    let mut live = created(&of, &data);
    live["metadata"]["ownerReferences"][0]["uid"] = json!("earlier");
    let Ok(ObjectStep::Patch(patch)) = next(&of, &data, &store(1), Some(&live)) else { panic!() };
    let owners = &created(&of, &data)["metadata"]["ownerReferences"];
    assert_eq!(&patch["metadata"]["ownerReferences"], owners);
    // As a backup tool restores it.
    live["metadata"]["ownerReferences"] = json!(null);
    assert!(next(&of, &data, &store(1), Some(&live)).is_ok());
    let other = map(json!({ "prefix": "home" }));
    assert_eq!(reason(next(&other, &data, &store(1), Some(&live))).0, "ObjectTaken");
}

#[test]
fn a_new_store_takes_no_value_from_an_object() {
    let (of, none) = (map(json!({ "kind": "Secret" })), Data::new());
    let mut live = created(&of, &bytes(&[("a", "1"), ("b", "2")]));
    assert_eq!(reason(next(&of, &none, &store(2), Some(&live))).0, "NoKeys");
    let (why, message) = reason(next(&of, &bytes(&[("a", "3")]), &store(2), Some(&live)));
    assert_eq!(why, "StoreReplaced");
    assert!(message.contains("below shop/web: b;"), "{message}");
    assert!(next(&of, &bytes(&[("a", "3"), ("b", "2")]), &store(2), Some(&live)).is_ok());
    // Neither does a mistyped prefix, nor a store that an earlier operator may not have read.
    let mistyped = map(json!({ "kind": "Secret", "prefix": "shop/wbe" }));
    assert_eq!(reason(next(&mistyped, &none, &store(1), Some(&live))).0, "NoKeys");
    live["metadata"]["annotations"] = json!({});
    assert_eq!(reason(next(&of, &none, &store(1), Some(&live))).0, "NoKeys");
}

#[test]
fn a_secret_of_another_type_is_not_adopted() {
    let of = |kind: Value| map(json!({ "kind": "Secret", "adopt": true, "secretType": kind }));
    let (tls, data) = (of(json!("kubernetes.io/tls")), bytes(&[("a", "1")]));
    let mut live = json!({ "metadata": { "name": "web" }, "type": "Opaque" });
    let (why, message) = reason(next(&tls, &data, &store(1), Some(&live)));
    assert_eq!(why, "TypeMismatch");
    assert!(message.contains("type Opaque, not kubernetes.io/tls"), "{message}");
    live["type"] = json!("kubernetes.io/tls");
    for of in [&tls, &of(Value::Null)] {
        assert!(matches!(next(of, &data, &store(1), Some(&live)), Ok(ObjectStep::Patch(_))));
    }
    // One that was adopted before is still updated.
    let mut adopted = created(&tls, &bytes(&[("a", "0")]));
    adopted["type"] = json!("Opaque");
    assert!(matches!(next(&tls, &data, &store(1), Some(&adopted)), Ok(ObjectStep::Patch(_))));
    assert_eq!(reason(check_type(&tls, &adopted)).0, "TypeMismatch");
}

#[test]
fn an_object_does_not_return_to_older_values() {
    let (of, old, new) = (map(json!({})), bytes(&[("a", "old")]), bytes(&[("a", "new")]));
    let at = |node, written| {
        // Only the latest timestamps are recorded.
        let earlier = (0..100).map(|number| (format!("{number}"), 1));
        Store { timestamps: earlier.chain([("a".to_owned(), written)]).collect(), ..store(node) }
    };
    let Ok(ObjectStep::Create(mut live)) = next(&of, &new, &at(1, 20), None) else { panic!() };
    let (why, message) = reason(next(&of, &old, &at(1, 10), Some(&live)));
    assert_eq!(why, "StoreOlder");
    assert!(message.contains("below shop/web: a;"), "{message}");
    // The key was written again; a clock was repaired; a user restored a backup; the key was deleted.
    for (data, store) in
        [(&old, at(1, 30)), (&new, at(1, 10)), (&old, at(2, 10)), (&Data::new(), store(1))]
    {
        assert!(
            matches!(next(&of, data, &store, Some(&live)), Ok(ObjectStep::Patch(_))),
            "{store:?}"
        );
    }
    live["metadata"]["annotations"][timestamps::WRITTEN].take();
    assert!(next(&of, &old, &at(1, 10), Some(&live)).is_ok());
}

#[test]
fn a_prefix_without_keys_is_not_ready() {
    let (of, none) = (map(json!({})), Data::new());
    assert_eq!(reason(next(&of, &none, &store(1), None)).0, "NoKeys");
    // The last key was deleted, as another node of the same store reports.
    let live = created(&of, &bytes(&[("a", "1")]));
    let same = Store { node: Uuid::from_u128(2), ..store(1) };
    let Ok(ObjectStep::Patch(patch)) = next(&of, &none, &same, Some(&live)) else { panic!() };
    assert_eq!(patch["data"], json!({ "a": null }));
    let ready = |keys| Copied { keys, changed: true }.ready(&of).ready;
    assert_eq!((ready(0), ready(1)), (false, true));
}

fn synced(mut map: KvsConfigMap) -> KvsConfigMap {
    let copied = Copied { keys: 1, changed: true };
    map.status = Some(status(
        &map,
        &ReadyCondition::ready("InSync"),
        Some((copied, Deployed::default())),
        NOW,
    ));
    map
}

#[test]
fn keys_become_equal_to_the_object() {
    let of = synced(map(json!({ "source": "configMap" })));
    let (data, values) = (bytes(&[("a", "1"), ("b.c", "2")]), bytes(&[("a", "0"), ("x/y", "3")]));
    let changes = key_changes(&of, &data, &values).unwrap();
    let put = |key: &str, value: &str| (format!("shop/web/{key}"), value.as_bytes().to_vec());
    assert_eq!(changes.put, [put("a", "1"), put("b.c", "2")]);
    assert_eq!(changes.delete, ["shop/web/x/y"]);
    assert_eq!(key_changes(&of, &data, &data).unwrap(), KeyChanges::default());
    let items = json!({ "source": "configMap", "items": [{ "key": "x/y", "name": "a" }] });
    let changes = key_changes(&synced(map(items)), &data, &values).unwrap();
    assert_eq!((changes.put, changes.delete.len()), (vec![put("x/y", "1")], 1));
}

#[test]
fn keys_of_others_are_only_replaced_if_asked() {
    let of = map(json!({ "source": "configMap" }));
    let data = bytes(&[("a", "1"), ("b", "2")]);
    for (values, foreign) in [(&[("a", "0")], "others: a;"), (&[("c", "1")], "others: c;")] {
        let (why, message) = reason(key_changes(&of, &data, &bytes(values)));
        assert_eq!(why, "KeysTaken");
        assert!(message.contains(foreign), "{message}");
        let adopts = map(json!({ "source": "configMap", "adopt": true }));
        assert!(key_changes(&adopts, &data, &bytes(values)).is_ok());
    }
    // An operator that was stopped had written some already.
    assert_eq!(key_changes(&of, &data, &bytes(&[("a", "1")])).unwrap().put.len(), 1);
}

#[test]
fn objects_that_cannot_become_keys_are_reported() {
    let of = map(json!({ "source": "configMap" }));
    let (why, message) = reason(key_changes(&of, &bytes(&[("_a", "1")]), &Values::new()));
    assert_eq!(why, "InvalidName");
    assert!(message.starts_with("shop/web/_a"), "{message}");
    let item = |key: &str, name: &str| json!({ "key": key, "name": name });
    for (items, wanted) in [
        (json!([item("x", "c")]), "KeyMissing"),
        (json!([item("x", "a"), item("x", "b")]), "NamesCollide"),
    ] {
        let of = map(json!({ "source": "configMap", "items": items }));
        let data = bytes(&[("a", "1"), ("b", "2")]);
        assert_eq!(reason(key_changes(&of, &data, &Values::new())).0, wanted);
    }
}

#[test]
fn scopes_are_for_the_prefixes_alone() {
    let (read, write) = (map(json!({})), map(json!({ "prefix": "b", "source": "configMap" })));
    assert_eq!(scopes([&read, &read]), ["read:shop/web", "admin:resources:read:shop/web"]);
    let both = scopes([&read, &write]);
    assert_eq!(scopes_of_others(&scopes([&read])), ["read:shop/web"]);
    assert_eq!(both.len(), 7);
    assert!(
        both.iter().all(|scope| scope.ends_with(":b") || scope.ends_with(":shop/web")),
        "{both:?}"
    );
    // A prefix that nodes refuse gives no right.
    assert_eq!(scopes([&map(json!({ "prefix": "a//b" }))]), Vec::<String>::new());
    // Too many for one user.
    let many: Vec<KvsConfigMap> =
        (0..33).map(|number| map(json!({ "prefix": format!("p{number}") }))).collect();
    assert_eq!(scopes(&many[..32]).len(), 64);
    assert_eq!(scopes(&many), ["read", "admin:resources:read"]);
}

#[test]
fn polling_is_rare_with_many_objects() {
    for (objects, seconds) in [(1, 4), (2, 4), (3, 6), (30, 60), (usize::MAX, 60)] {
        assert_eq!(poll_interval(objects), Duration::from_secs(seconds), "{objects}");
    }
    assert!(!is_polled(&map(json!({}))));
    assert!(is_polled(&map(json!({ "kind": "Secret" }))));
    assert!(is_polled(&map(json!({ "source": "configMap" }))));
}

#[test]
fn status_only_changes_with_the_content() {
    let of = synced(map(json!({})));
    let (before, later) = (of.status.clone().unwrap(), UnixMillis(NOW.0 + 60_000));
    let ready = ReadyCondition::ready("InSync");
    let same = Copied { keys: 1, changed: false };
    assert_eq!(status(&of, &ready, Some((same, Deployed::default())), later), before);
    let more = Copied { keys: 2, changed: true };
    let changed = status(&of, &ready, Some((more, Deployed::default())), later);
    assert_eq!((changed.keys, changed.last_change), (Some(2), Some(time(later))));
    // The last content stays while a cluster is away.
    let away = status(&of, &ReadyCondition::not_ready("ClusterUnreachable", "no"), None, later);
    assert_eq!((away.keys, &away.last_change), (Some(1), &before.last_change));
    assert_eq!(away.message.as_deref(), Some("no"));
}

#[test]
fn only_the_owner_site_writes_keys() {
    let data = bytes(&[("a", "1")]);
    let writes = |name: &str, owner: Option<&str>, values: &Values| {
        let site = Site { name: name.into(), join: name != "fra", ..Site::default() };
        let map = map(json!({ "source": "configMap", "ownerSite": owner }));
        let changes = key_changes_beside(other_writer(Some(&site), &map, []), &map, &data, values);
        changes.map(|changes| changes.put.len()).map_err(|ready| ready.reason)
    };
    for (owner, writer, other) in [(None, "fra", "iad"), (Some("iad"), "iad", "fra")] {
        assert_eq!(writes(writer, owner, &Values::new()), Ok(1));
        assert_eq!(writes(other, owner, &Values::new()), Err("AwaitingOwner"));
        assert_eq!(writes(other, owner, &data), Ok(0));
    }
}

#[test]
fn of_two_owners_the_one_whose_keys_were_replaced_waits() {
    let fra = Site { name: "fra".into(), ..Site::default() };
    let waits = |map: &KvsConfigMap, id, site, minutes| {
        other_owner(&fra, map, SiteDeployment { id, site, age: Duration::from_mins(minutes) })
    };
    let mut map = map(json!({ "source": "files" }));
    assert_eq!(waits(&map, "d-2", "iad", 0), None, "a new owner writes at once");

    let deployment = Some(DeploymentStatus { id: "d-1".into(), ..DeploymentStatus::default() });
    let copied = Copied { keys: 1, changed: true };
    let synced = Some((copied, Deployed { deployment, not_atomic: None }));
    map.status = Some(status(&map, &copied.ready(&map), synced, NOW));
    assert_eq!(waits(&map, "d-1", "iad", 0), None, "a former owner has left these keys");
    assert_eq!(waits(&map, "d-2", "fra", 0), None);
    let waiting = waits(&map, "d-2", "iad", 0).unwrap();
    assert!(!waiting.ready && waiting.message.starts_with("site iad also writes"), "{waiting:?}");

    map.status = Some(status(&map, &waiting, None, NOW));
    assert_eq!(waits(&map, "d-2", "iad", 9), Some(waiting));
    assert_eq!(waits(&map, "d-2", "iad", 10), None, "the other site may have given way");
    map.metadata.generation = Some(3);
    assert_eq!(waits(&map, "d-2", "iad", 0), None, "the spec has changed");
}

#[test]
fn the_cursor_is_saved_only_together_with_new_writes() {
    let (map, data) = (map(json!({})), bytes(&[("a", "1")]));
    let at = |cursor: &str, written| Store {
        cursor: Some(cursor.to_owned()),
        timestamps: [("a".to_owned(), written)].into(),
        ..store(1)
    };
    let Ok(ObjectStep::Create(object)) = next(&map, &data, &at("first", 1), None) else { panic!() };
    assert_eq!(Position::of(&object).cursor.unwrap(), "first");
    assert_eq!(next(&map, &data, &at("second", 1), Some(&object)).unwrap(), ObjectStep::Keep);
    let Ok(ObjectStep::Patch(patch)) = next(&map, &data, &at("third", 2), Some(&object)) else {
        panic!()
    };
    assert_eq!(Position::of(&patch).cursor.unwrap(), "third");
}

#[test]
fn the_cursor_is_saved_with_the_delete_of_a_key_whose_time_is_not_recorded() {
    let (map, before) = (map(json!({})), bytes(&[("a", "1"), ("old", "1")]));
    let at = |cursor: &str| Store { cursor: Some(cursor.to_owned()), ..store(1) };
    let Ok(ObjectStep::Create(object)) = next(&map, &before, &at("first"), None) else { panic!() };
    let step = next(&map, &bytes(&[("a", "1")]), &at("second"), Some(&object));
    let Ok(ObjectStep::Patch(patch)) = step else { panic!() };
    assert_eq!(Position::of(&patch).cursor.as_deref(), Some("second"));
}

#[test]
fn secret_and_private_keys_are_refused_for_a_config_map_without_their_values() {
    let (secret, open) = (bytes(&[("a", "1"), ("secrets/db", "plum7")]), bytes(&[("a", "plum7")]));
    let (none, private) =
        (Hidden::default(), Hidden { private: ["a".into()].into(), absent: [].into() });
    for (prefix, values, hidden, named) in [
        ("shop", &secret, &none, "secrets/db"),
        ("shop/secrets", &open, &none, "a"),
        ("shop", &open, &private, "a"),
    ] {
        let (why, text) =
            reason(check_exposure(&map(json!({ "prefix": prefix })), values, hidden, None));
        assert_eq!(why, EXPOSED);
        assert!(
            text.contains(&format!("below {prefix} are secret or private: {named};")),
            "{text}"
        );
        assert!(!text.contains("plum7") && !text.contains("earlier copies"), "{text}");
        let of_secret = map(json!({ "prefix": prefix, "kind": "Secret" }));
        assert_eq!(check_exposure(&of_secret, values, hidden, None), Ok(()));
    }
    assert_eq!(check_exposure(&map(json!({})), &open, &none, None), Ok(()));
}

#[test]
fn earlier_copies_of_secrets_are_named_and_go_once_the_spec_leaves_them_out() {
    let (all, values) = (map(json!({})), bytes(&[("a", "1"), ("secrets/db", "plum7")]));
    let live = created(&all, &data(&all, &values).unwrap());
    let (_, text) = reason(check_exposure(&all, &values, &Hidden::default(), Some(&live)));
    assert!(text.ends_with("earlier copies of them: secrets.db"), "{text}");

    let (some, open) =
        (map(json!({ "items": [{ "key": "a", "name": "a" }] })), bytes(&[("a", "1")]));
    assert_eq!(check_exposure(&some, &open, &Hidden::default(), Some(&live)), Ok(()));
    let Ok(ObjectStep::Patch(patch)) = next(&some, &open, &store(1), Some(&live)) else { panic!() };
    assert_eq!(patch["data"], json!({ "secrets.db": null }));
}

#[test]
fn a_value_whose_readers_are_unknown_stays_in_a_config_map_but_never_enters_it() {
    let (of, hidden) = (map(json!({})), Hidden { private: [].into(), absent: ["a".into()].into() });
    let live = created(&of, &bytes(&[("a", "1")]));
    let check = |value| check_exposure(&of, &bytes(&[("a", value)]), &hidden, Some(&live));
    assert_eq!((check("1"), reason(check("2")).0), (Ok(()), "Retrying"));
}

fn true_conditions(status: &KvsConfigMapStatus) -> Vec<&str> {
    status.conditions.iter().filter(|it| it.status == "True").map(|it| it.type_.as_str()).collect()
}

#[test]
fn a_refused_source_is_stalled_and_not_delivered_but_keeps_its_last_deployment() {
    for source in ["configMap", "files"] {
        let mut of = map(json!({ "source": source }));
        let copied = Copied { keys: 1, changed: true };
        for (awaited, conditions) in
            [(vec!["shop-7".to_owned()], &["Ready"][..]), (vec![], &["Ready", "Delivered"])]
        {
            let deployment =
                Some(DeploymentStatus { id: "d-1".to_owned(), awaited, ..Default::default() });
            let status = status(
                &of,
                &copied.ready(&of),
                Some((copied, Deployed { deployment, not_atomic: None })),
                NOW,
            );
            assert_eq!(true_conditions(&status), conditions);
            of.status = Some(status);
        }
        for (reason, conditions) in [
            ("Refused", &["Stalled"][..]),
            ("Held", &["Stalled"]),
            ("NodesTooOld", &["Stalled"]),
            ("ObjectAbsent", &[]),
            ("ClusterUnreachable", &[]),
        ] {
            let status = status(&of, &ReadyCondition::not_ready(reason, ""), None, NOW);
            assert_eq!(true_conditions(&status), conditions);
            assert_eq!(status.deployment.as_ref().unwrap().id, "d-1");
            of.status = Some(status);
        }
    }
}

#[test]
fn a_change_that_was_not_atomic_is_reported_until_the_next_one() {
    let mut of = map(json!({ "source": "configMap" }));
    let note = Some("the last change was not atomic: too large");
    for (changed, not_atomic, message) in
        [(true, Some("too large".to_owned()), note), (false, None, note), (true, None, None)]
    {
        let copied = Copied { keys: 1, changed };
        let status = status(
            &of,
            &copied.ready(&of),
            Some((copied, Deployed { deployment: None, not_atomic })),
            NOW,
        );
        assert_eq!((status.message.as_deref(), true_conditions(&status)), (message, vec!["Ready"]));
        of.status = Some(status);
    }
}

#[test]
fn items_put_files_into_folders_but_never_outside() {
    let at = |path: &str| {
        files(
            &map(json!({ "items": [{ "key": path, "name": "a" }] })),
            &bytes(&[("a", "1"), ("b", "2")]),
        )
    };
    assert_eq!(at("prod/a.yaml").unwrap(), bytes(&[("prod/a.yaml", "1")]));
    for path in ["../a", "prod/../../a", "/a", "."] {
        assert_eq!(reason(at(path)).0, "InvalidName", "{path}");
    }
}

#[test]
fn an_unconfirmed_deployment_leaves_the_status_once_its_counts_are_no_longer_read() {
    let mut of = synced(map(json!({ "source": "files" })));
    of.status.as_mut().unwrap().deployment =
        Some(DeploymentStatus { awaited: vec!["db-1".to_owned()], ..Default::default() });
    assert_eq!(status(&of, &ReadyCondition::not_ready("Refused", ""), None, NOW).deployment, None);
}

#[test]
fn of_two_with_overlapping_prefixes_only_the_older_one_writes() {
    let own = synced(map(json!({ "source": "files" })));
    for (source, prefix, is_rival) in [
        ("files", "shop/web", true),
        ("configMap", "shop", true),
        ("configMap", "shop/web/a", true),
        ("files", "shop/website", false),
        ("cluster", "shop/web", false),
    ] {
        let mut older = map(json!({ "source": source, "prefix": prefix }));
        older.metadata.name = Some("first".to_owned());
        assert_eq!(other_writer(None, &own, [&older, &own]), None, "it has never written");
        let older = synced(older);
        assert_eq!(other_writer(None, &own, [&older, &own]).is_some(), is_rival, "{prefix}");
        assert_eq!(other_writer(None, &older, [&older, &own]), None);
    }
}
