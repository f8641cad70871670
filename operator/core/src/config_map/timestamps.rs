//! Keeps an object from returning to older values. A node can have those while it is cut off, or after its disk was
//! restored from a snapshot.
//!
//! The object records when its values were written, since a key's timestamp only grows. The latest ones suffice: a
//! store that went back in time has lost its latest writes. A key that is absent may have been deleted, so the
//! object also has a cursor, with which a node can tell whether it is behind.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{listed, object_name};
use crate::crd::KvsConfigMap;
use crate::ready::ReadyCondition;

/// When values were written, in Unix milliseconds, by key without the prefix.
pub type Timestamps = BTreeMap<String, u64>;

/// Annotation of the object: the latest [`Timestamps`], as JSON.
pub(super) const WRITTEN: &str = "kvs.kalzu.dev/written";
/// How many are recorded. All annotations of an object together can have 256 KiB.
const MAX_RECORDED: usize = 32;

/// Annotation of the object. Unlike a field of the status, it is written in one step with the values.
pub(super) const CURSOR: &str = "kvs.kalzu.dev/cursor";

/// Which writes an object has.
#[derive(Debug)]
pub struct Position {
    pub written: Timestamps,
    pub cursor: Option<String>,
}

impl Position {
    pub fn of(object: &Value) -> Self {
        let text = |name: &str| object["metadata"]["annotations"][name].as_str();
        let written = serde_json::from_str(text(WRITTEN).unwrap_or_default()).unwrap_or_default();
        Self { written, cursor: text(CURSOR).map(str::to_owned) }
    }
}

pub(super) fn annotation(timestamps: &Timestamps) -> String {
    let mut all: Vec<(&String, &u64)> = timestamps.iter().collect();
    all.sort_by_key(|(_, written)| Reverse(**written));
    json!(all.into_iter().take(MAX_RECORDED).collect::<BTreeMap<_, _>>()).to_string()
}

/// Fails if a key has an older value than the object.
pub(super) fn check_not_older(
    map: &KvsConfigMap,
    timestamps: &Timestamps,
    live: &Value,
) -> Result<(), ReadyCondition> {
    let recorded = Position::of(live).written;
    let is_older = |key: &&String| recorded.get(*key) > timestamps.get(*key);
    let older: Vec<&String> = timestamps.keys().filter(is_older).collect();
    if older.is_empty() {
        return Ok(());
    }
    let (kind, name) = (map.spec.kind.name(), object_name(map));
    let text = format!(
        "{kind} {name} has newer values than {} has below {}: {}; if the newer ones are lost, write these keys again, or \
         accept the older ones by removing the annotation {WRITTEN} from the {kind}",
        map.spec.cluster,
        map.spec.prefix,
        listed(&older)
    );
    Err(ReadyCondition::not_ready("StoreOlder", text))
}
