//! Records which supporting objects exist, and which of them are up to date, so that a reconciliation reads only those that have
//! changed.
//!
//! The inventory holds versions instead of objects. It can therefore only cause a read to be skipped, and every write still
//! follows from a fresh read. If it lags behind, the event that updates it triggers another reconciliation.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kube::runtime::watcher::Event;
use kube::{Resource, ResourceExt as _};
use serde_json::{Value, json};

/// The API version and the name of a kind.
pub(crate) type Kind = (&'static str, &'static str);

/// The kinds that support a cluster, beside `ConfigMap`. The API server may lack `ServiceMonitor`.
pub(crate) const KINDS: [Kind; 5] = [
    ("v1", "Service"),
    ("v1", "ServiceAccount"),
    ("policy/v1", "PodDisruptionBudget"),
    ("networking.k8s.io/v1", "NetworkPolicy"),
    ("monitoring.coreos.com/v1", "ServiceMonitor"),
];

#[derive(Clone, Debug, Default)]
pub(crate) struct Inventory(Arc<Mutex<BTreeMap<Key, Entry>>>);

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    namespace: String,
    kind: Kind,
    name: String,
}

#[derive(Debug, Default)]
struct Entry {
    /// The uids of the owners, according to the watch.
    owners: Vec<String>,
    /// The version that the watch reported last.
    watched: Option<String>,
    /// A version that was up to date, and the hash of the object that was wanted then.
    confirmed: Option<(String, String)>,
}

impl Key {
    fn of(object: &Value) -> Option<Self> {
        let text = |field| object["metadata"][field].as_str().map(str::to_owned);
        let kind = KINDS.into_iter().find(|(_, kind)| object["kind"] == *kind)?;
        Some(Self { namespace: text("namespace")?, kind, name: text("name")? })
    }
}

impl Inventory {
    /// Records an event of the watch of a kind in a namespace, or in all if it is empty.
    pub(crate) fn record<K: Resource>(&self, namespace: &str, kind: Kind, event: &Event<K>) {
        let key = |object: &K| Key {
            namespace: object.namespace().unwrap_or_default(),
            kind,
            name: object.name_any(),
        };
        let mut entries = self.entries();
        match event {
            Event::Init => entries.retain(|key, _| {
                key.kind != kind || !(namespace.is_empty() || key.namespace == namespace)
            }),
            Event::InitApply(object) | Event::Apply(object) => {
                let entry = entries.entry(key(object)).or_default();
                entry.owners = object.owner_references().iter().map(|it| it.uid.clone()).collect();
                entry.watched = object.resource_version();
            }
            Event::Delete(object) => drop(entries.remove(&key(object))),
            Event::InitDone => {}
        }
    }

    /// Records that this version of an object matches the wanted one, which has this hash.
    pub(crate) fn confirm(&self, object: &Value, version: String, hash: String) {
        if let Some(key) = Key::of(object) {
            self.entries().entry(key).or_default().confirmed = Some((version, hash));
        }
    }

    /// Whether the latest known version of an object was confirmed with this hash.
    pub(crate) fn is_up_to_date(&self, object: &Value, hash: &str) -> bool {
        let entries = self.entries();
        Key::of(object).and_then(|key| entries.get(&key)).is_some_and(|entry| {
            let confirmed = entry.confirmed.as_ref().filter(|(_, with)| with == hash);
            confirmed.is_some_and(|(version, _)| entry.watched.as_ref() == Some(version))
        })
    }

    /// The kinds and names of the objects whose owner has this uid.
    pub(crate) fn owned_by(&self, uid: &str) -> Vec<Value> {
        let reference = |Key { namespace, kind: (version, kind), name }: &Key| {
            let metadata = json!({ "name": name, "namespace": namespace });
            json!({ "apiVersion": version, "kind": kind, "metadata": metadata })
        };
        let entries = self.entries();
        let owned = entries.iter().filter(|(_, entry)| entry.owners.iter().any(|it| it == uid));
        owned.map(|(key, _)| reference(key)).collect()
    }

    fn entries(&self) -> MutexGuard<'_, BTreeMap<Key, Entry>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use kube::api::DynamicObject;

    use super::*;

    fn service(version: &str) -> Value {
        let owner = json!({ "apiVersion": "v", "kind": "KvsCluster", "name": "db", "uid": "u" });
        let metadata = json!({
            "name": "db", "namespace": "a", "resourceVersion": version, "ownerReferences": [owner],
        });
        json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata })
    }

    fn watched(version: &str) -> DynamicObject {
        serde_json::from_value(service(version)).unwrap()
    }

    #[test]
    fn an_object_is_up_to_date_only_while_the_watch_reports_the_confirmed_version() {
        let inventory = Inventory::default();
        let record = |event| inventory.record("", KINDS[0], &event);
        let confirm = |version: &str| inventory.confirm(&service(""), version.into(), "h".into());
        let is_up_to_date = |hash| inventory.is_up_to_date(&service(""), hash);
        confirm("1");
        assert!(!is_up_to_date("h"), "the watch may not work");
        record(Event::Apply(watched("1")));
        assert!(is_up_to_date("h") && !is_up_to_date("another spec"));
        record(Event::Apply(watched("2")));
        confirm("1");
        assert!(!is_up_to_date("h"), "a late confirmation hides a change");
        confirm("2");
        record(Event::Delete(watched("3")));
        confirm("2");
        assert!(!is_up_to_date("h"), "a late confirmation hides a deletion");
    }

    #[test]
    fn a_watch_that_starts_over_forgets_only_its_own_objects() {
        let inventory = Inventory::default();
        let start_over = |at, kind| inventory.record(at, kind, &Event::<DynamicObject>::Init);
        for namespace in ["a", ""] {
            inventory.record(namespace, KINDS[0], &Event::InitApply(watched("1")));
            start_over("b", KINDS[0]);
            start_over(namespace, KINDS[1]);
            assert_eq!((inventory.owned_by("u").len(), inventory.owned_by("other").len()), (1, 0));
            start_over(namespace, KINDS[0]);
            assert!(inventory.owned_by("u").is_empty());
        }
    }
}
