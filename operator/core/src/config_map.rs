//! Decides for a `KvsConfigMap` what its object or its keys have to contain.
//!
//! Either all keys are copied or none: a program that reads half of its configuration does more harm than one
//! that keeps the previous one. And an object loses a value only if its key was deleted: after the loss of a store,
//! the object may be the last copy.

mod exposure;
mod object;
mod status;
mod timestamps;
mod writers;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use kvs_types::scope::MAX_SCOPES;
use kvs_types::{Key, ScopeSet};

use crate::crd::{ConfigItem, ConfigSource, KvsConfigMap, ObjectKind};
use crate::observed::ObservedState;
use crate::plan::too_old;
use crate::ready::ReadyCondition;

pub use self::exposure::{EXPOSED, Hidden, check_exposure};
pub use self::object::{HASH, ObjectStep, Store, check_type, data_of, next, release};
pub use self::status::{Deployed, is_new_refusal, is_unready, next_check, status};
pub use self::timestamps::{Position, Timestamps};
pub use self::writers::{SiteDeployment, other_owner, other_writer};

/// User of a cluster that can access the prefixes of its `KvsConfigMap`s and nothing else. Each site has its own.
pub const USER: &str = "kvs-operator:config-maps";
/// User with only the scope `read` for those prefixes. It owns no key and is in no group, so a key that it cannot read is
/// private, whether by a mode or as a copy from another store.
pub const OTHERS: &str = "kvs-operator:others";
/// Kubernetes' limit for all values of an object together, in bytes.
pub const MAX_SIZE: usize = 1 << 20;
/// The longest name of a value in an object.
const MAX_NAME: usize = 253;
/// How many names a message lists.
const MAX_LISTED: usize = 5;

/// Values by key, without the prefix.
pub type Values = BTreeMap<String, Vec<u8>>;
/// Values of an object by name.
pub type Data = BTreeMap<String, Vec<u8>>;

/// The name of the object.
pub fn object_name(map: &KvsConfigMap) -> &str {
    let own = map.metadata.name.as_deref().unwrap_or_default();
    map.spec.name.as_deref().unwrap_or(own)
}

/// Whether a `KvsConfigMap` includes a key of its cluster.
pub fn includes(map: &KvsConfigMap, key: &str) -> bool {
    key.strip_prefix(map.spec.prefix.as_str()).is_some_and(|rest| rest.starts_with('/'))
}

/// Fails for a prefix that nodes refuse. The schema of the API server cannot check its length in bytes.
pub fn check_prefix(map: &KvsConfigMap) -> Result<(), ReadyCondition> {
    let invalid =
        |error| ReadyCondition::not_ready("InvalidPrefix", format!("spec.prefix: {error}"));
    Key::client(&map.spec.prefix).map(drop).map_err(invalid)
}

/// Fails while a node is too old. It may ignore a hold, or let a key that it lacks pass for a deleted one.
pub fn check_nodes(observed: &ObservedState) -> Result<(), ReadyCondition> {
    too_old(observed)
        .map_or(Ok(()), |reason| Err(ReadyCondition::not_ready(reason.name(), reason.to_string())))
}

/// Scopes that these `KvsConfigMap`s require, for one user. Modes of keys are ignored: a key that they hide
/// would be missing without notice.
pub fn scopes<'a>(maps: impl IntoIterator<Item = &'a KvsConfigMap>) -> Vec<String> {
    const READ: &[&str] = &["read", "admin:resources:read"];
    const WRITE: &[&str] = &["write", "delete", "admin:resources:update"];
    let (mut all, mut wide) = (BTreeSet::new(), BTreeSet::new());
    for spec in maps.into_iter().map(|map| &map.spec) {
        if Key::client(&spec.prefix).is_err() {
            continue;
        }
        let writes = if spec.source == ConfigSource::Cluster { &[] } else { WRITE };
        for right in READ.iter().chain(writes) {
            if all.len() <= MAX_SCOPES {
                all.insert(format!("{right}:{}", spec.prefix));
            }
            wide.insert(*right);
        }
    }
    // A user can have a limited number of scopes.
    let set = ScopeSet::parse(&all).or_else(|_too_many| ScopeSet::parse(&wide));
    set.map_or_default(Vec::<String>::from)
}

/// The scopes of [`OTHERS`], from those of [`USER`].
pub fn scopes_of_others(scopes: &[String]) -> Vec<String> {
    scopes.iter().filter(|scope| scope.starts_with("read")).cloned().collect()
}

/// Interval for reading an object that the operator cannot watch: it has no right to watch Secrets, and only
/// watches `ConfigMap`s that it owns. All together are read once in two seconds, each at least once a minute.
pub fn poll_interval(objects: usize) -> Duration {
    let seconds = u64::try_from(objects).unwrap_or(u64::MAX).saturating_mul(2);
    Duration::from_secs(seconds.clamp(4, 60))
}

/// Interval for trying again while so many are [unready](is_unready). All together try about 20 times a second at most.
pub fn retry_interval(unready: usize) -> Duration {
    Duration::from_secs(u64::try_from(unready / 20).unwrap_or(u64::MAX).clamp(5, 60))
}

/// Interval for planning files again although neither they nor their keys have changed, which finds changes of schemas, modes
/// and quotas. Each plan takes a process, so all folders together get one a second.
pub fn plan_interval(folders: usize) -> Duration {
    Duration::from_secs(u64::try_from(folders).unwrap_or(u64::MAX).max(60))
}

/// Whether the object has to be polled.
pub fn is_polled(map: &KvsConfigMap) -> bool {
    map.spec.kind == ObjectKind::Secret
        || map.spec.source != ConfigSource::Cluster
        || map.spec.adopt
}

/// A value as programs read it: a JSON string without quotation marks, everything else as it is.
pub fn content(bytes: &[u8], is_json: bool) -> Vec<u8> {
    let text = is_json.then(|| serde_json::from_slice::<String>(bytes).ok()).flatten();
    text.map_or_else(|| bytes.to_vec(), String::into_bytes)
}

/// What the object has to contain.
pub fn data(map: &KvsConfigMap, values: &Values) -> Result<Data, ReadyCondition> {
    let items = &map.spec.items;
    let names: Vec<(String, &str)> = if items.is_empty() {
        values.keys().map(|key| (key.replace('/', "."), key.as_str())).collect()
    } else {
        items.iter().map(|item| (item.name.clone(), item.key.as_str())).collect()
    };
    let (mut data, mut keys) = (Data::new(), BTreeMap::new());
    for (name, key) in names {
        check_name(map, key, &name)?;
        let value = values.get(key).ok_or_else(|| {
            let text = format!("{}/{key}, which is in spec.items, has no value", map.spec.prefix);
            ReadyCondition::not_ready("KeyMissing", text)
        })?;
        if let Some(other) = keys.insert(name.clone(), key) {
            return Err(collision(map, other, key, &name));
        }
        data.insert(name, value.clone());
    }
    check_size(map, data.values().map(Vec::len).sum())?;
    Ok(data)
}

/// Fails if an object cannot have so many bytes.
pub fn check_size(map: &KvsConfigMap, size: usize) -> Result<(), ReadyCondition> {
    if size <= MAX_SIZE {
        return Ok(());
    }
    let (kind, prefix) = (map.spec.kind.name(), &map.spec.prefix);
    let text = format!(
        "the values below {prefix} have more than 1 MiB, the most that a {kind} can have; choose a longer \
         prefix, or some keys in spec.items"
    );
    Err(ReadyCondition::not_ready("TooLarge", text))
}

/// The condition after the API server has refused an object for its size, which includes names and metadata.
pub fn refused_as_too_large(map: &KvsConfigMap, why: &str) -> ReadyCondition {
    let (kind, name) = (map.spec.kind.name(), object_name(map));
    let text = format!(
        "{kind} {name} is too large for the API server ({why}); choose a longer prefix, or some keys in spec.items"
    );
    ReadyCondition::not_ready("TooLarge", text)
}

/// The rule of Kubernetes for names of values.
fn check_name(map: &KvsConfigMap, key: &str, name: &str) -> Result<(), ReadyCondition> {
    let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
    if name.bytes().all(is_valid)
        && (1..=MAX_NAME).contains(&name.len())
        && name != "."
        && !name.starts_with("..")
    {
        return Ok(());
    }
    let (kind, prefix) = (map.spec.kind.name(), &map.spec.prefix);
    let text = format!(
        "{prefix}/{key} cannot have the name {name} in a {kind}, which allows letters, digits, '-', '_' and '.', \
         at most {MAX_NAME}, and no '..' at the beginning; give it another name in spec.items"
    );
    Err(ReadyCondition::not_ready("InvalidName", text))
}

fn collision(map: &KvsConfigMap, one: &str, other: &str, name: &str) -> ReadyCondition {
    let prefix = &map.spec.prefix;
    let text = format!(
        "{prefix}/{one} and {prefix}/{other} both have the name {name}; give them names in spec.items"
    );
    ReadyCondition::not_ready("NamesCollide", text)
}

/// Writes that make the keys below the prefix equal to the object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyChanges {
    /// Whole keys with their new values.
    pub put: Vec<(String, Vec<u8>)>,
    /// Whole keys.
    pub delete: Vec<String>,
}

/// Whether existing keys below the prefix may be replaced and deleted.
pub fn owns_keys(map: &KvsConfigMap) -> bool {
    map.spec.adopt || map.status.as_ref().is_some_and(|status| status.last_change.is_some())
}

/// What has to change below the prefix. The first time, keys must not exist yet, unless `spec.adopt` is set.
pub fn key_changes(
    map: &KvsConfigMap,
    data: &Data,
    values: &Values,
) -> Result<KeyChanges, ReadyCondition> {
    let wanted = wanted_values(map, data)?;
    let obsolete: Vec<&String> = values.keys().filter(|key| !wanted.contains_key(*key)).collect();
    let changed = wanted.iter().filter(|(key, value)| values.get(*key) != Some(*value));
    let changed: Vec<(&String, &Vec<u8>)> = changed.collect();
    if !owns_keys(map) {
        let replaced = changed.iter().map(|(key, _)| *key).filter(|key| values.contains_key(*key));
        let foreign: Vec<&String> = obsolete.iter().copied().chain(replaced).collect();
        if !foreign.is_empty() {
            return Err(keys_taken(map, &foreign));
        }
    }
    let whole = |key: &String| format!("{}/{key}", map.spec.prefix);
    Ok(KeyChanges {
        put: changed.into_iter().map(|(key, value)| (whole(key), value.clone())).collect(),
        delete: obsolete.into_iter().map(whole).collect(),
    })
}

/// The same, unless there is [another writer](other_writer). Two with different objects would overwrite each other forever.
pub fn key_changes_beside(
    other_writer: Option<ReadyCondition>,
    map: &KvsConfigMap,
    data: &Data,
    values: &Values,
) -> Result<KeyChanges, ReadyCondition> {
    match other_writer {
        Some(other) if wanted_values(map, data)? != *values => Err(other),
        _ => key_changes(map, data, values),
    }
}

/// The condition while these keys would be replaced or deleted, although they are not its own.
pub fn keys_taken(map: &KvsConfigMap, foreign: &[&String]) -> ReadyCondition {
    let text = format!(
        "below {} there are keys of others: {}; choose another prefix, or set spec.adopt to replace \
         everything there",
        map.spec.prefix,
        listed(foreign)
    );
    ReadyCondition::not_ready("KeysTaken", text)
}

fn listed(names: &[&String]) -> String {
    let first: Vec<&str> = names.iter().take(MAX_LISTED).map(|name| name.as_str()).collect();
    let more = if names.len() > MAX_LISTED { ", …" } else { "" };
    format!("{}{more}", first.join(", "))
}

/// The files of `source: files`, by their paths within their folder.
pub fn files(map: &KvsConfigMap, data: &Data) -> Result<Values, ReadyCondition> {
    let files = selected(map, data)?;
    let is_outside = |path: &&String| path.split('/').any(|name| ["", ".", ".."].contains(&name));
    match files.keys().find(is_outside) {
        Some(path) => Err(ReadyCondition::not_ready(
            "InvalidName",
            format!("spec.items: {path} is no path within a folder"),
        )),
        None => Ok(files),
    }
}

/// The entries of the object by their keys in `spec.items`, or else all by their names.
fn selected(map: &KvsConfigMap, data: &Data) -> Result<Values, ReadyCondition> {
    let items = &map.spec.items;
    let mut values = if items.is_empty() { data.clone() } else { Values::new() };
    for ConfigItem { key, name } in items {
        let value = data.get(name).ok_or_else(|| {
            let (kind, object) = (map.spec.kind.name(), object_name(map));
            let text = format!("{kind} {object} has no {name}, which is in spec.items");
            ReadyCondition::not_ready("KeyMissing", text)
        })?;
        if values.insert(key.clone(), value.clone()).is_some() {
            let text = format!("spec.items gives the key {key} two values");
            return Err(ReadyCondition::not_ready("NamesCollide", text));
        }
    }
    Ok(values)
}

fn wanted_values(map: &KvsConfigMap, data: &Data) -> Result<Values, ReadyCondition> {
    let values = selected(map, data)?;
    for key in values.keys() {
        let whole = format!("{}/{key}", map.spec.prefix);
        if let Err(error) = Key::client(&whole) {
            let text = format!("{whole}: {error}; give it another key in spec.items");
            return Err(ReadyCondition::not_ready("InvalidName", text));
        }
    }
    Ok(values)
}

/// Result of a successful comparison of object and keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Copied {
    pub keys: usize,
    /// Whether something had to be written.
    pub changed: bool,
}

impl Copied {
    /// The condition to report.
    pub fn ready(self, map: &KvsConfigMap) -> ReadyCondition {
        if self.keys == 0 { no_keys(map) } else { ReadyCondition::ready("InSync") }
    }
}

fn no_keys(map: &KvsConfigMap) -> ReadyCondition {
    let (cluster, prefix) = (&map.spec.cluster, &map.spec.prefix);
    ReadyCondition::not_ready("NoKeys", format!("{cluster} has no keys below {prefix}"))
}
