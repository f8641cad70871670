//! The `ConfigMap` or Secret of a `KvsConfigMap`.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::ByteString;
use serde_json::{Map, Value, json};
use uuid::Uuid;

use super::timestamps::{self, CURSOR, Timestamps, WRITTEN};
use super::{Data, listed, no_keys, object_name};
use crate::build::hash;
use crate::crd::{KvsConfigMap, ObjectKind};
use crate::names::MANAGER;
use crate::ready::ReadyCondition;

/// Annotation of the object: hash of its values. Pods whose template has it are restarted by a change.
pub const HASH: &str = "kvs.kalzu.dev/hash";

/// Annotation of the object: where its values are from, as `NODE/PREFIX`.
const SOURCE: &str = "kvs.kalzu.dev/source";
/// Annotation of an object that outlives its `KvsConfigMap`: the name of that. It has no owner reference, by which
/// Kubernetes would delete it.
const ADOPTED_BY: &str = "kvs.kalzu.dev/adopted-by";

const MANAGED_BY: &str = "app.kubernetes.io/managed-by";

/// The store that values are read from. It is recognized by its nodes: a new or restored store knows none of the
/// former ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Store {
    /// The node that is read.
    pub node: Uuid,
    /// All that are or were members.
    pub members: BTreeSet<Uuid>,
    /// Of the values that were read.
    pub timestamps: Timestamps,
    /// The position of the stream at which it had these values.
    pub cursor: Option<String>,
}

/// How an object belongs to its `KvsConfigMap`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ownership {
    /// It is deleted with the `KvsConfigMap`.
    Owned,
    /// It outlives the `KvsConfigMap`.
    Adopted,
}

impl Ownership {
    fn of(map: &KvsConfigMap) -> Self {
        if map.spec.adopt { Self::Adopted } else { Self::Owned }
    }
}

/// The next step for the object.
#[derive(Clone, Debug, PartialEq)]
pub enum ObjectStep {
    /// It must not exist.
    Create(Value),
    /// As a merge patch. The object must not have changed.
    Patch(Value),
    Keep,
}

/// Compares an object with what it has to contain. Fails if it belongs to something else, or would lose values
/// whose keys nobody deleted, or would return to older ones.
pub fn next(
    map: &KvsConfigMap,
    data: &Data,
    store: &Store,
    live: Option<&Value>,
) -> Result<ObjectStep, ReadyCondition> {
    let Some(live) = live else {
        let create =
            || ObjectStep::Create(object(map, data, store, store.node, Ownership::of(map)));
        return (!data.is_empty()).then(create).ok_or_else(|| no_keys(map));
    };
    let ownership = check_owner(map, live)?;
    // An earlier operator adopted Secrets of any type. Programs rely on their updates.
    if source(live).is_none() && !owners(live).any(|one| is_named_like(map, one)) {
        check_type(map, live)?;
    }
    let wanted = object(map, data, store, check_source(map, data, store, live)?, ownership);
    let mut patch = Map::new();
    for field in ["data", "binaryData"] {
        let changes = replaced_fields(&wanted[field], &live[field]);
        if !changes.is_empty() {
            patch.insert(field.to_owned(), changes.into());
        }
    }
    let mut metadata = Map::new();
    for field in ["labels", "annotations"] {
        let mut changes = changed_fields(&wanted["metadata"][field], &live["metadata"][field]);
        // The cursor also moves while the values stay.
        if patch.is_empty() && !changes.contains_key(WRITTEN) {
            changes.remove(CURSOR);
        }
        if !changes.is_empty() {
            metadata.insert(field.to_owned(), changes.into());
        }
    }
    let own: Vec<&Value> = owners(live).filter(|one| is_named_like(map, one)).collect();
    if !own.iter().map(|one| &one["uid"]).eq(owners(&wanted).map(|one| &one["uid"])) {
        let all = other_owners(map, live).chain(owners(&wanted));
        metadata.insert("ownerReferences".to_owned(), all.cloned().collect());
    }
    if patch.is_empty() && metadata.is_empty() {
        return Ok(ObjectStep::Keep);
    }
    for field in ["uid", "resourceVersion"] {
        metadata.insert(field.to_owned(), live["metadata"][field].clone());
    }
    patch.insert("metadata".to_owned(), metadata.into());
    Ok(ObjectStep::Patch(patch.into()))
}

/// Fails if a Secret has another type than `spec.secretType`.
pub fn check_type(map: &KvsConfigMap, live: &Value) -> Result<(), ReadyCondition> {
    let has = live["type"].as_str().unwrap_or("Opaque");
    let Some(wanted) = map.spec.secret_type.as_deref().filter(|wanted| *wanted != has) else {
        return Ok(());
    };
    let text = format!(
        "Secret {} has the type {has}, not {wanted}, and Kubernetes cannot change that; delete the Secret to have it \
         created again",
        object_name(map)
    );
    Err(ReadyCondition::not_ready("TypeMismatch", text))
}

/// A merge patch that lets an object outlive its `KvsConfigMap`, if `spec.adopt` requires that. Earlier operators
/// owned adopted objects. This must not wait until there are values to copy.
pub fn release(map: &KvsConfigMap, live: &Value) -> Option<Value> {
    let is_owned = owners(live).any(|one| is_named_like(map, one));
    (map.spec.adopt && is_owned).then(|| {
        json!({ "metadata": {
            "uid": live["metadata"]["uid"],
            "resourceVersion": live["metadata"]["resourceVersion"],
            "annotations": { ADOPTED_BY: map.metadata.name },
            "ownerReferences": other_owners(map, live).collect::<Vec<_>>(),
        } })
    })
}

fn owners(object: &Value) -> impl Iterator<Item = &Value> {
    object["metadata"]["ownerReferences"].as_array().into_iter().flatten()
}

fn other_owners<'a>(map: &KvsConfigMap, object: &'a Value) -> impl Iterator<Item = &'a Value> {
    owners(object).filter(|one| !is_named_like(map, one))
}

/// Whether an owner is this `KvsConfigMap`, or an earlier one with its name.
fn is_named_like(map: &KvsConfigMap, owner: &Value) -> bool {
    owner["kind"] == "KvsConfigMap" && owner["name"] == json!(map.metadata.name)
}

/// How an existing object belongs to the `KvsConfigMap`. Fails if it belongs to something else.
fn check_owner(map: &KvsConfigMap, live: &Value) -> Result<Ownership, ReadyCondition> {
    if owners(live).any(|one| is_named_like(map, one)) {
        return Ok(Ownership::of(map));
    }
    let notes = &live["metadata"]["annotations"];
    let is_free = match notes[ADOPTED_BY].as_str() {
        Some(by) => Some(by) == map.metadata.name.as_deref(),
        // Backup tools restore objects without their owners. Other objects of the operator, such as the Secret with
        // a cluster file, have no hash.
        None if live["metadata"]["labels"][MANAGED_BY] == MANAGER => {
            notes[HASH].is_string() && (map.spec.adopt || is_of_prefix(map, live))
        }
        None => map.spec.adopt,
    };
    let is_controlled = owners(live).any(|one| one["controller"] == true);
    if is_free && !is_controlled { Ok(Ownership::Adopted) } else { Err(object_taken(map, live)) }
}

/// The node and the prefix that the values of an object were read from.
fn source(live: &Value) -> Option<(Uuid, &str)> {
    let (node, prefix) = live["metadata"]["annotations"][SOURCE].as_str()?.split_once('/')?;
    Some((node.parse().ok()?, prefix))
}

fn is_of_prefix(map: &KvsConfigMap, live: &Value) -> bool {
    source(live).is_some_and(|(_, prefix)| prefix == map.spec.prefix)
}

/// The node to record as the source. Fails if the object would be emptied by keys that it never had, or would lose
/// values that only an earlier store had, or that are newer than those of its own store.
fn check_source(
    map: &KvsConfigMap,
    data: &Data,
    store: &Store,
    live: &Value,
) -> Result<Uuid, ReadyCondition> {
    let node = source(live).filter(|_| is_of_prefix(map, live)).map(|(node, _)| node);
    if let Some(node) = node.filter(|node| store.members.contains(node)) {
        if *data != data_of(map.spec.kind, live) {
            timestamps::check_not_older(map, &store.timestamps, live)?;
        }
        return Ok(node);
    }
    if data.is_empty() {
        return Err(no_keys(map));
    }
    let has = data_of(map.spec.kind, live);
    let lost: Vec<&String> = has.keys().filter(|name| !data.contains_key(*name)).collect();
    // With `spec.items`, a missing key is an error of its own.
    if node.is_none() || lost.is_empty() || !map.spec.items.is_empty() {
        return Ok(store.node);
    }
    let (kind, name) = (map.spec.kind.name(), object_name(map));
    let text = format!(
        "{kind} {name} has values of an earlier store, for which {} has no keys below {}: {}; write these keys again, \
         or remove the values from the {kind}",
        map.spec.cluster,
        map.spec.prefix,
        listed(&lost)
    );
    Err(ReadyCondition::not_ready("StoreReplaced", text))
}

/// A merge patch that sets the wanted fields, and keeps others.
fn changed_fields(wanted: &Value, live: &Value) -> Map<String, Value> {
    let fields = wanted.as_object().into_iter().flatten();
    let changed = fields.filter(|(name, value)| live.get(name.as_str()) != Some(*value));
    changed.map(|(name, value)| (name.clone(), value.clone())).collect()
}

/// A merge patch that sets the wanted fields, and removes others.
fn replaced_fields(wanted: &Value, live: &Value) -> Map<String, Value> {
    let names = live.as_object().into_iter().flat_map(Map::keys);
    let obsolete = names.filter(|name| wanted.get(name.as_str()).is_none());
    let mut patch = changed_fields(wanted, live);
    patch.extend(obsolete.map(|name| (name.clone(), Value::Null)));
    patch
}

fn object_taken(map: &KvsConfigMap, live: &Value) -> ReadyCondition {
    let (kind, name) = (map.spec.kind.name(), object_name(map));
    let by = live["metadata"]["annotations"][ADOPTED_BY].as_str();
    if let Some(by) = by.filter(|by| Some(*by) != map.metadata.name.as_deref()) {
        let text = format!(
            "{kind} {name} was adopted by KvsConfigMap {by}; if that is gone, remove the annotation {ADOPTED_BY}"
        );
        return ReadyCondition::not_ready("ObjectTaken", text);
    }
    let text = format!(
        "{kind} {name} exists and was not created by this KvsConfigMap; delete it, choose another name, or, unless it has \
         another controller, set spec.adopt to replace its content"
    );
    ReadyCondition::not_ready("ObjectTaken", text)
}

fn owner(map: &KvsConfigMap) -> Value {
    json!({
        "apiVersion": "kvs.kalzu.dev/v1alpha1",
        "kind": "KvsConfigMap",
        "name": map.metadata.name,
        "uid": map.metadata.uid,
        "controller": true,
    })
}

fn object(
    map: &KvsConfigMap,
    data: &Data,
    store: &Store,
    node: Uuid,
    ownership: Ownership,
) -> Value {
    let spec = &map.spec;
    let mut object = json!({
        "apiVersion": "v1",
        "kind": spec.kind.name(),
        "metadata": {
            "name": object_name(map),
            "namespace": map.metadata.namespace,
            "labels": spec.labels,
            "annotations": spec.annotations,
        },
    });
    let metadata = &mut object["metadata"];
    metadata["annotations"][SOURCE] = json!(format!("{node}/{}", spec.prefix));
    metadata["annotations"][WRITTEN] = json!(timestamps::annotation(&store.timestamps));
    if let Some(cursor) = &store.cursor {
        metadata["annotations"][CURSOR] = json!(cursor);
    }
    if ownership == Ownership::Adopted {
        metadata["annotations"][ADOPTED_BY] = json!(map.metadata.name);
    } else {
        metadata["labels"][MANAGED_BY] = json!(MANAGER);
        metadata["ownerReferences"] = json!([owner(map)]);
    }
    for (name, value) in data {
        let (field, value) = match (spec.kind, std::str::from_utf8(value)) {
            (ObjectKind::ConfigMap, Ok(text)) => ("data", json!(text)),
            (ObjectKind::ConfigMap, Err(_)) => ("binaryData", json!(ByteString(value.clone()))),
            (ObjectKind::Secret, _) => ("data", json!(ByteString(value.clone()))),
        };
        object[field][name] = value;
    }
    if let Some(kind) = &spec.secret_type {
        object["type"] = json!(kind);
    }
    object["metadata"]["annotations"][HASH] =
        hash(&json!([object["data"], object["binaryData"]])).into();
    object
}

/// The values of an existing object.
pub fn data_of(kind: ObjectKind, object: &Value) -> Data {
    let bytes = |field: &str| {
        let read = serde_json::from_value::<BTreeMap<String, ByteString>>(object[field].clone());
        read.unwrap_or_default().into_iter().map(|(name, ByteString(value))| (name, value))
    };
    if kind == ObjectKind::Secret {
        return bytes("data").collect();
    }
    let texts = object["data"].as_object().into_iter().flatten();
    let texts = texts.filter_map(|(name, text)| Some((name.clone(), text.as_str()?.into())));
    texts.chain(bytes("binaryData")).collect()
}
