//! The past on a node that has accepted all writes, and on one that has missed some, against a model that forgets nothing.

mod quotas;

use std::collections::BTreeMap;
use std::time::Duration;

use kvs_core::erasure;
use kvs_core::retention::RetentionRule;
use kvs_core::rules::RuleKind;

use super::*;
use crate::store::{Batch, Store as _};
use crate::writer::Pruning;

const KEYS: [&str; 5] = ["a", "a/b", "a/b/c", "a-b", "z"];
const PREFIXES: [&str; 3] = ["", "a", "a/b"];

#[derive(Clone, Debug)]
enum Step {
    Put(&'static str, Option<u64>),
    /// Writes one value so many times, a millisecond apart. Other writes have different values.
    Repeat(&'static str, usize),
    Delete(&'static str),
    /// The second node gets the current version, without those before.
    Replicate(&'static str),
    /// With the age of the purge horizon.
    Purge(u64),
    Retain(&'static str, Option<u64>),
    /// With the number of steps after which it is interrupted.
    Prune(usize),
    /// The record of the erasure expires after this time. The second node gets it before the current version.
    Erase(&'static str, u64),
}

fn step() -> impl Strategy<Value = Step> {
    let key = || prop::sample::select(&KEYS[..]);
    prop_oneof![
        10 => (key(), prop::option::weighted(0.3, 1..8_u64)).prop_map(|(key, ttl)| Step::Put(key, ttl)),
        2 => (key(), 1..8_usize).prop_map(|(key, times)| Step::Repeat(key, times)),
        4 => key().prop_map(Step::Delete),
        5 => key().prop_map(Step::Replicate),
        2 => (0..10_u64).prop_map(Step::Purge),
        1 => (prop::sample::select(&PREFIXES[..]), prop::option::weighted(0.7, 1..40_u64))
            .prop_map(|(prefix, period)| Step::Retain(prefix, period)),
        2 => (1..40_usize).prop_map(Step::Prune),
    ]
}

fn record(key: &str) -> RecordId {
    RecordId::value(key.parse().unwrap())
}

impl Fixture {
    /// Returns the record of the erasure, if there is anything to erase.
    fn erase(&mut self, key: &str, lifetime: Duration) -> Option<RecordId> {
        let erasure = self.view().plan_erasure(&record(key).key).unwrap()?.erasure;
        let command = Command::Put {
            body: erasure.body(),
            expiry: Expiry::After(lifetime),
            condition: kvs_core::Condition::Always,
            uuid: VersionId::new(Uuid::new_v4()),
            author: None,
        };
        self.apply(erasure.record().unwrap(), command);
        assert!(!self.view().has_erasable(&erasure).unwrap());
        erasure.record().ok()
    }

    fn put_new(&mut self, key: &str, expiry: Expiry) {
        self.put_number(key, self.applier.last_sequence() + 1, expiry);
    }

    fn retain(&mut self, prefix: &str, period: Option<u64>) {
        let uuid = VersionId::new(Uuid::new_v4());
        let command = period.map_or(Command::delete(uuid), |period| {
            let rule =
                RetentionRule { prefix: prefix.to_owned(), period: Duration::from_millis(period) };
            let json = serde_json::to_vec(&rule).unwrap();
            Command::put(Body::Value(Value::plain(ContentType::JSON, json.into())), uuid)
        });
        self.apply(RuleKind::Retention.record(prefix).unwrap(), command);
    }

    fn prune(&mut self, steps: usize) {
        for (prefix, retention) in local::retentions(&self.store).unwrap().iter() {
            (0..steps).try_fold(Pruning::new(prefix, retention.period.is_zero()), |at, _| {
                self.applier.prune(&self.store, at, UnixMillis(self.now), 2).unwrap()
            });
        }
    }

    fn purge_older_than(&mut self, age: u64) {
        let horizon = Timestamp::at(UnixMillis(self.now - age));
        self.applier.purge(&self.store, horizon, &[], usize::MAX).unwrap();
    }

    /// The versions of a prefix at a time, read in small pages.
    fn content_at(&self, prefix: &Prefix, moment: Moment) -> (BTreeMap<String, VersionId>, Gaps) {
        let view = View { scan_keys: 2, ..self.view() };
        let bounds = TreeBounds { limit: 1, depth: 64, own: true, bytes: usize::MAX };
        let read = |past: &View<'_>| {
            let (mut content, mut after) = (BTreeMap::new(), None);
            loop {
                let page = past.tree(prefix, after.as_ref(), bounds)?;
                for Entry { key, version } in page.items {
                    assert_eq!(content.insert(key.to_string(), version.uuid), None);
                }
                after = page.next;
                if after.is_none() {
                    return Ok(content);
                }
            }
        };
        view.at(prefix, moment, read).unwrap()
    }

    fn revision_count(&self) -> usize {
        let mut rows = self.store.scan(Column::Revisions, &[], &[u8::MAX]);
        std::iter::from_fn(|| rows.next().unwrap().map(drop)).count()
    }
}

struct World {
    nodes: [Fixture; 2],
    /// What the first node had at the end of each millisecond.
    model: BTreeMap<u64, BTreeMap<&'static str, VersionId>>,
}

impl World {
    fn after(steps: impl IntoIterator<Item = (Step, bool)>) -> Self {
        let mut world = Self { nodes: [Fixture::new(), Fixture::new()], model: BTreeMap::new() };
        let single = |(step, is_later)| match step {
            Step::Repeat(key, times) => vec![(Step::Repeat(key, 1), true); times],
            step => vec![(step, is_later)],
        };
        for (step, is_later) in steps.into_iter().flat_map(single) {
            world.on_both(|node| node.now += u64::from(is_later));
            world.take(&step);
            let view = world.nodes[0].view();
            let current = |key| Some((key, view.current(&record(key).key).unwrap().ok()?.uuid));
            world.model.insert(view.now.0, KEYS.into_iter().filter_map(current).collect());
        }
        world.replicate(&KEYS);
        world
    }

    fn take(&mut self, step: &Step) {
        match *step {
            Step::Put(key, ttl) => {
                let expiry = ttl.map(Duration::from_millis).map_or(Expiry::Never, Expiry::After);
                self.nodes[0].put_new(key, expiry);
            }
            Step::Repeat(key, _) => self.nodes[0].put_number(key, 0, Expiry::Never),
            Step::Delete(key) => self.nodes[0].delete(key),
            Step::Replicate(key) => self.replicate(&[key]),
            Step::Purge(age) => {
                self.replicate(&KEYS);
                self.on_both(|node| node.purge_older_than(age));
            }
            Step::Retain(prefix, period) => self.on_both(|node| node.retain(prefix, period)),
            Step::Erase(key, lifetime) => {
                let [first, second] = &mut self.nodes;
                if let Some(record) = first.erase(key, Duration::from_millis(lifetime)) {
                    let (_, version) = first.view().row(&record).unwrap().unwrap();
                    second.apply(record, Command::Merge(version));
                }
            }
            Step::Prune(steps) => self.on_both(|node| node.prune(steps)),
        }
    }

    fn on_both(&mut self, change: impl Fn(&mut Fixture)) {
        self.nodes.iter_mut().for_each(change);
    }

    fn replicate(&mut self, keys: &[&str]) {
        for key in keys {
            if let Some((_, version)) = self.nodes[0].view().row(&record(key)).unwrap() {
                self.nodes[1].apply(record(key), Command::Merge(version));
            }
        }
    }

    /// Checks all that a node claims to know of a time, and returns whether that is everything.
    fn check(&self, node: &Fixture, time: u64) -> bool {
        let (moment, model) =
            (Moment { at: UnixMillis(time), oldest: UnixMillis(0) }, &self.model[&time]);
        let mut knows_all = true;
        for prefix in PREFIXES.map(|path| path.parse().map_or(Prefix::Root, Prefix::Under)) {
            let (content, gaps) = node.content_at(&prefix, moment);
            knows_all &= gaps == Gaps::default();
            for key in KEYS
                .into_iter()
                .filter(|key| *key == prefix.as_str() || prefix.covers(&record(key).key))
            {
                let may_lack = gaps.complete_from.is_some() || gaps.keys.contains(&record(key).key);
                if content.contains_key(key) || !may_lack {
                    assert_eq!(content.get(key), model.get(key), "{key} in {prefix:?} at {time}");
                }
            }
        }
        for key in KEYS {
            let past = node.view().past(&record(key), moment).unwrap();
            knows_all &= past.is_ok();
            if let Ok(past) = past {
                let value = past.filter(|past| past.absence(moment.at).is_none());
                assert_eq!(
                    value.map(|value| value.uuid).as_ref(),
                    model.get(key),
                    "{key} at {time}"
                );
            }
        }
        knows_all
    }
}

proptest! {
    #[test]
    fn what_a_node_claims_to_know_of_the_past_is_true(steps in prop::collection::vec((step(), any::<bool>()), 1..120)) {
        let world = World::after(steps);
        for node in &world.nodes {
            let known = world.model.keys().filter(|time| world.check(node, **time));
            prop_assert_eq!(known.max(), Some(&node.now), "the present is always known");
        }
    }

    #[test]
    fn erased_values_are_unknown_and_never_wrong(
        steps in prop::collection::vec(
            (prop_oneof![8 => step(), 1 => (prop::sample::select(&KEYS[..]), 1..20_u64).prop_map(|(key, lifetime)| Step::Erase(key, lifetime))], any::<bool>()),
            1..120,
        ),
    ) {
        let world = World::after(steps);
        for node in &world.nodes {
            for time in world.model.keys() {
                world.check(node, *time);
            }
        }
    }

    #[test]
    fn a_node_that_missed_nothing_knows_its_whole_retention_period(
        steps in prop::collection::vec((step(), any::<bool>()), 1..120),
    ) {
        let steps = steps.into_iter().filter(|(step, _)| !matches!(step, Step::Retain("", _)));
        let world = World::after([(Step::Retain("", Some(20)), false)].into_iter().chain(steps));
        for (time, _) in world.model.range(world.nodes[0].now - 20..) {
            prop_assert!(world.check(&world.nodes[0], *time), "at {}", time);
        }
    }
}

#[test]
fn retained_versions_are_deleted_after_their_period_or_their_rule() {
    for period in [Some(10), None] {
        let mut node = Fixture::new();
        node.retain("a", Some(10));
        for key in ["a/kept", "a/deleted", "other"].repeat(300) {
            node.put_new(key, Expiry::Never);
        }
        node.delete("a/deleted");
        node.now += 1;
        node.purge_older_than(0);
        node.now += 1_000;
        node.prune(usize::MAX);
        assert_eq!(node.revision_count(), 299 + 301 + 3, "a wall clock alone may be wrong");
        node.retain("a", period);
        node.prune(usize::MAX);
        assert_eq!(node.revision_count(), 3 + 3);
        assert_eq!(local::retentions(&node.store).unwrap().iter().count(), period.iter().count());
    }
}

#[test]
fn an_interrupted_pruning_does_not_uncover_a_value_that_had_ended() {
    let put = |key| Step::Put(key, None);
    for end in [Step::Delete("a"), Step::Put("a", Some(1))] {
        let mut steps = vec![Step::Retain("", Some(1))];
        steps.extend(vec![put("a"); 6]);
        steps.extend([end, put("z"), Step::Purge(0), put("a"), put("a"), put("z"), put("z")]);
        let mut world = World::after(steps.into_iter().map(|step| (step, true)));
        for _ in 0..8 {
            world.take(&Step::Prune(1));
            for time in world.model.keys() {
                world.check(&world.nodes[0], *time);
            }
        }
        assert_eq!(world.nodes[0].revision_count(), 1 + 2, "only recent values of a and z stay");
    }
}

#[test]
fn a_write_that_lost_a_conflict_elsewhere_is_a_part_of_the_past() {
    let mut world = World::after([(Step::Put("a", None), true)]);
    for writer in [1, 0] {
        world.on_both(|node| node.now += 1);
        world.nodes[writer].put("a", Expiry::Never);
    }
    world.replicate(&["a"]);
    let [winner, loser] = &mut world.nodes;
    let conflict = loser.view().conflicts(&Prefix::Root, None, 1).unwrap().items.remove(0);
    let (_, recorded) = loser.view().row(&conflict.record().unwrap()).unwrap().unwrap();
    winner.apply(conflict.record().unwrap(), Command::Merge(recorded));
    let moment = Moment { at: UnixMillis(winner.now - 1), oldest: UnixMillis(0) };
    assert_eq!(winner.view().past(&record("a"), moment).unwrap(), Ok(Some(conflict.lost)));
}

#[test]
fn an_erasure_that_the_last_run_ignored_is_followed_and_its_record_is_purged_in_the_end() {
    let mut world = World::after([(Step::Put("a", None), true), (Step::Put("a", None), true)]);
    let node = &mut world.nodes[0];
    let erasure = node.view().plan_erasure(&record("a").key).unwrap().unwrap().erasure;
    let mut older = Batch::default();
    let mut rows = node.store.scan(Column::Revisions, &[], &[u8::MAX]);
    let (row_key, value) = rows.next().unwrap().unwrap();
    older.put(Column::Revisions, row_key, value);
    drop(rows);
    let recorded = node.erase("a", erasure::KEPT).unwrap();
    node.store.write(&older, Flush::Later).unwrap();
    assert!(node.view().has_erasable(&erasure).unwrap());

    let state = local::open(&node.store, Path::new("memory"), UnixMillis(1)).unwrap();
    node.applier = Applier::new(&state, RevisionLimits { count: 3, max_age: None });
    node.put("z", Expiry::Never);
    assert_eq!(node.revision_count(), 0);
    node.now = UnixMillis(node.now + 1).after(erasure::KEPT).0;
    node.purge_older_than(0);
    assert_eq!(node.view().row(&recorded).unwrap(), None);
}
