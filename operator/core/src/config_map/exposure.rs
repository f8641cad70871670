//! Keeps secret and private keys out of `ConfigMap`s, which many more users may read than Secrets.
//!
//! A `ConfigMap` that already has such a value keeps it until a person acts: its pods rely on it, it may be the last copy, and
//! removing it would not take it back from those who have read it.

use std::collections::BTreeSet;

use kvs_types::secret::is_marked;
use serde_json::Value;

use super::{Values, data_of, listed, object_name};
use crate::crd::{KvsConfigMap, ObjectKind};
use crate::ready::ReadyCondition;

/// The reason of the refusal.
pub const EXPOSED: &str = "SecretInConfigMap";

/// The keys that [`OTHERS`](super::OTHERS) does not find at a node, without the prefix.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Hidden {
    /// The node has these.
    pub private: BTreeSet<String>,
    /// The node lacks these, so it cannot tell who may read them.
    pub absent: BTreeSet<String>,
}

/// Fails if the object is a `ConfigMap`, and must not get these values.
pub fn check_exposure(
    map: &KvsConfigMap,
    values: &Values,
    hidden: &Hidden,
    live: Option<&Value>,
) -> Result<(), ReadyCondition> {
    if map.spec.kind != ObjectKind::ConfigMap {
        return Ok(());
    }
    let has = live.map_or_default(|live| data_of(ObjectKind::ConfigMap, live));
    let whole = |key: &String| format!("{}/{key}", map.spec.prefix);
    let is_closed = |key: &&String| is_marked(&whole(key)) || hidden.private.contains(*key);
    let closed: Vec<&String> = values.keys().filter(is_closed).collect();
    if !closed.is_empty() {
        let is_copy = |name: &&String| closed.iter().any(|key| is_name_of(map, name, key));
        let copies: Vec<&String> = has.keys().filter(is_copy).collect();
        return Err(refusal(map, &closed, &copies));
    }
    let is_copied = |key: &String| {
        has.iter().any(|(name, value)| is_name_of(map, name, key) && values.get(key) == Some(value))
    };
    hidden.absent.iter().find(|key| !is_copied(key)).map_or(Ok(()), |key| {
        let (cluster, key) = (&map.spec.cluster, whole(key));
        let text =
            format!("the node of {cluster} lacks {key}, and cannot tell whether it is private");
        Err(ReadyCondition::not_ready("Retrying", text))
    })
}

fn is_name_of(map: &KvsConfigMap, name: &str, key: &str) -> bool {
    match &map.spec.items[..] {
        [] => name == key.replace('/', "."),
        items => items.iter().any(|item| item.name == name && item.key == key),
    }
}

fn refusal(map: &KvsConfigMap, keys: &[&String], copies: &[&String]) -> ReadyCondition {
    let (name, prefix) = (object_name(map), &map.spec.prefix);
    let left = match copies {
        [] => String::new(),
        _ => format!("; until then, it keeps its earlier copies of them: {}", listed(copies)),
    };
    let text = format!(
        "ConfigMap {name} is not written, because keys below {prefix} are secret or private: {}; copy them with a \
         KvsConfigMap that has `kind: Secret`, and give this one a longer prefix, or the other keys in spec.items{left}",
        listed(keys)
    );
    ReadyCondition::not_ready(EXPOSED, text)
}
