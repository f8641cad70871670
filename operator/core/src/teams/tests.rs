use serde_json::{Value, json};

use super::*;

/// A `KvsCluster`, and its store by the names of the entries.
#[derive(Default)]
struct World {
    declared: Vec<Declared>,
    store: BTreeMap<String, Setting>,
    refuses: bool,
    writes: usize,
}

impl World {
    /// Reconciles once, and returns the reason why the cluster is not ready.
    fn reconcile(&mut self, mut spec: Value) -> Option<&'static str> {
        spec["storage"] = json!({ "size": "1Gi" });
        let mut cluster = KvsCluster::new("db", serde_json::from_value(spec).unwrap());
        cluster.status.get_or_insert_default().declared = self.declared.clone();
        let all = entries(&cluster).into_iter();
        let outcomes = all.map(|entry| (entry.clone(), self.apply(&cluster, entry))).collect();
        self.declared = declared(&cluster, &outcomes);
        unmet(&cluster, &outcomes).map(|why| why.reason)
    }

    fn apply(&mut self, cluster: &KvsCluster, entry: Declared) -> Result<(), ReadyCondition> {
        match next(cluster, &entry, self.store.get(&entry.name))? {
            None => return Ok(()),
            Some(_) if self.refuses => return Err(ReadyCondition::not_ready("Refused", "")),
            Some(TeamStep::Create(new) | TeamStep::Update(new)) => {
                self.store.insert(entry.name, new)
            }
            Some(TeamStep::EmptyGroup) => self.store.insert(entry.name, scopes(&[])),
            Some(TeamStep::DeleteQuota) => self.store.remove(&entry.name),
        };
        self.writes += 1;
        Ok(())
    }

    fn with_team() -> Self {
        let mut world = Self::default();
        assert_eq!((world.reconcile(team()), world.writes), (Some("TeamsPending"), 0));
        assert_eq!((world.reconcile(team()), world.writes), (None, 2));
        world
    }
}

fn scopes(all: &[&str]) -> Setting {
    Setting::Scopes(all.iter().map(ToString::to_string).collect())
}

fn team() -> Value {
    json!({
        "groups": [{ "name": "staff", "scopes": ["read:shop/carts", "read:shop"] }],
        "quotas": [{ "prefix": "shop", "maxBytes": "1.5Ki" }],
    })
}

#[test]
fn only_drift_causes_a_write() {
    let mut world = World::with_team();
    assert_eq!(world.store["shop"], Setting::Limits { max_bytes: Some(1536), max_keys: None });
    assert_eq!((world.reconcile(team()), world.writes), (None, 2));
    world.store.insert("staff".into(), scopes(&["*"]));
    assert_eq!(world.reconcile(team()), None);
    assert_eq!(world.store["staff"], scopes(&["read:shop"]));
}

#[test]
fn a_removal_outlasts_a_pause_and_a_refusal_and_spares_what_was_not_declared() {
    let mut world = World { refuses: true, ..World::with_team() };
    world.store.insert("manual".into(), scopes(&["read"]));
    assert_eq!(world.reconcile(json!({ "mode": "Paused" })), None);
    assert_eq!(world.reconcile(json!({})), Some("Refused"));
    world.refuses = false;
    assert_eq!(world.reconcile(json!({})), None);
    let left = [("manual".into(), scopes(&["read"])), ("staff".into(), scopes(&[]))];
    assert_eq!((world.store, world.declared), (left.into(), Vec::new()));
}

#[test]
fn an_invalid_scope_leaves_its_group_unchanged_and_stops_no_other_entry() {
    let mut world = World::with_team();
    let spec = json!({ "groups": [{ "name": "staff", "scopes": ["fly"] }] });
    assert_eq!(world.reconcile(spec), Some("InvalidScope"));
    assert_eq!(world.store, [("staff".into(), scopes(&["read:shop"]))].into());
}

#[test]
fn only_the_owner_site_writes() {
    let (mut world, mut spec) = (World::with_team(), team());
    (spec["site"], spec["quotas"]) = (json!({ "name": "iad", "join": true }), json!([]));
    assert_eq!(world.reconcile(spec.clone()), None);
    spec["groups"][0]["scopes"] = json!(["*"]);
    assert_eq!((world.reconcile(spec.clone()), world.writes), (Some("AwaitingOwner"), 2));
    spec["ownerSite"] = json!("iad");
    world.reconcile(spec.clone());
    assert_eq!((world.reconcile(spec), world.writes), (None, 3));
}
