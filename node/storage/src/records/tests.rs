mod lists;
mod loads;
mod past;
mod permissions;
mod since;

use std::path::Path;

use kvs_core::version_vector::VersionVector;
use kvs_core::{Command, ContentType, Expiry, NodeId, Origin, Prefix, Timestamp, Value, VersionId};
use proptest::prelude::*;
use uuid::Uuid;

use super::*;
use crate::local;
use crate::store::{Flush, MemoryStore};
use crate::writer::CommitObserver as _;
use crate::writer::{Applier, RevisionLimits, Write};

struct Fixture {
    store: MemoryStore,
    applier: Applier,
    quotas: std::sync::Arc<crate::quotas::Quotas>,
    caller: Caller,
    metadata: MetaKeys,
    lists: KeyLists,
    now: u64,
    scan_keys: usize,
    shown: RefCell<Session>,
}

impl Fixture {
    fn new() -> Self {
        let store = MemoryStore::default();
        let state = local::open(&store, Path::new("memory"), UnixMillis(1)).unwrap();
        let quotas = std::sync::Arc::<crate::quotas::Quotas>::default();
        let applier = Applier::new(&state, RevisionLimits { count: 3, max_age: None })
            .with_quotas(quotas.clone());
        let (caller, metadata) = (Caller::without_auth(), MetaKeys::default());
        let shown = RefCell::default();
        Self {
            store,
            applier,
            quotas,
            caller,
            metadata,
            lists: KeyLists::default(),
            now: 1_000,
            scan_keys: 10_000,
            shown,
        }
    }

    fn apply(&mut self, record: RecordId, command: Command) {
        let write = Write { record, command };
        let now = UnixMillis(self.now);
        let done = self.applier.apply(&self.store, [write], &[], now, Flush::Later).unwrap();
        self.metadata.committed(&done);
    }

    fn put(&mut self, key: &str, expiry: Expiry) {
        self.put_number(key, 1, expiry);
    }

    fn put_number(&mut self, key: &str, number: u64, expiry: Expiry) {
        let body = Body::Value(Value::plain(ContentType::JSON, number.to_string().into()));
        let command = Command::Put {
            body,
            expiry,
            condition: kvs_core::Condition::Always,
            uuid: VersionId::new(Uuid::new_v4()),
            author: None,
        };
        self.apply(RecordId::value(Key::client(key).unwrap()), command);
    }

    fn delete(&mut self, key: &str) {
        let command = Command::delete(VersionId::new(Uuid::new_v4()));
        self.apply(RecordId::value(Key::client(key).unwrap()), command);
    }

    fn view(&self) -> View<'_> {
        View {
            read: &self.store,
            caller: &self.caller,
            metadata: &self.metadata,
            lists: &self.lists,
            now: UnixMillis(self.now),
            scan_keys: self.scan_keys,
            shown: &self.shown,
            evicting: None,
        }
    }

    fn children(&self, prefix: &Prefix, limit: usize) -> Vec<(String, bool, bool)> {
        self.children_with("", prefix, limit)
    }

    fn children_with(
        &self,
        part: &str,
        prefix: &Prefix,
        limit: usize,
    ) -> Vec<(String, bool, bool)> {
        children_of_all(limit, |after| self.view().children(prefix, part, after, limit))
    }

    fn search(&self, part: &str, prefix: &Prefix, limit: usize) -> Vec<(String, bool, bool)> {
        children_of_all(limit, |after| self.view().search(prefix, part, after, limit))
    }

    fn tree(&self, prefix: &Prefix, limit: usize, depth: usize) -> Vec<String> {
        self.tree_within(prefix, TreeBounds { limit, depth, own: false, bytes: usize::MAX })
    }

    fn tree_within(&self, prefix: &Prefix, bounds: TreeBounds) -> Vec<String> {
        let entries = all_pages(|after| self.view().tree(prefix, after, bounds));
        entries.iter().map(|entry| entry.key.to_string()).collect()
    }

    fn changes(
        &self,
        prefix: &Prefix,
        mut at: LocalPosition,
        limit: usize,
    ) -> Vec<(&'static str, String)> {
        let mut all = Vec::new();
        loop {
            let (page, more) = self.view().changes_after(prefix, at, limit).unwrap();
            all.extend(
                page.items.iter().map(|change| (change.operation.name(), change.key.to_string())),
            );
            at = LocalPosition::from_text(&page.next.unwrap().to_text()).unwrap();
            if !more {
                return all;
            }
        }
    }

    fn between(
        &self,
        prefix: &Prefix,
        range: TimeRange,
        limit: usize,
    ) -> Vec<(&'static str, String)> {
        let mut after = None;
        let mut all = Vec::new();
        loop {
            let page = self.view().changes_between(prefix, range, after.as_ref(), limit).unwrap();
            all.extend(
                page.items.iter().map(|change| (change.operation.name(), change.key.to_string())),
            );
            match page.next {
                Some(next) => after = Some(TimePosition::from_text(&next.to_text()).unwrap()),
                None => return all,
            }
        }
    }
}

/// The items of all pages. The cursor of each page is encoded and decoded.
fn all_pages<T, P: Cursor>(read: impl Fn(Option<&P>) -> Result<Page<T, P>, StoreError>) -> Vec<T> {
    let (mut after, mut all) = (None, Vec::new());
    loop {
        let page = read(after.as_ref()).unwrap();
        all.extend(page.items);
        match page.next {
            Some(next) => after = Some(P::from_text(&next.to_text()).unwrap()),
            None => return all,
        }
    }
}

/// Key, whether it has a value, and whether there are keys below it, from pages with at most `limit` items.
fn children_of_all<P: Cursor>(
    limit: usize,
    read: impl Fn(Option<&P>) -> Result<Page<Child, P>, StoreError>,
) -> Vec<(String, bool, bool)> {
    let children =
        all_pages(|after| read(after).inspect(|page| assert!(page.items.len() <= limit)));
    let row = |child: &Child| (child.key.to_string(), child.value.is_some(), child.children);
    children.iter().map(row).collect()
}

fn under(key: &str) -> Prefix {
    if key.is_empty() { Prefix::Root } else { Prefix::Under(Key::client(key).unwrap()) }
}

fn first() -> LocalPosition {
    LocalPosition { log_epoch: 1, sequence: 0, expired: kvs_core::Timestamp::MIN }
}

const MINUTE: std::time::Duration = std::time::Duration::from_mins(1);

#[test]
fn children_are_the_next_segments_each_once() {
    let mut fixture = Fixture::new();
    for key in ["home/a", "home/a/x", "home/a/y/z", "home/a-b", "home/c/d", "homer"] {
        fixture.put(key, Expiry::Never);
    }
    let expected = [("home/a", true, true), ("home/a-b", true, false), ("home/c", false, true)];
    let expected = expected.map(|(key, value, below)| (key.to_owned(), value, below));
    assert_eq!(fixture.children(&under("home"), 100), expected);
    let root: Vec<_> =
        fixture.children(&Prefix::Root, 1).into_iter().map(|child| child.0).collect();
    assert_eq!(root, ["home", "homer"]);
}

#[test]
fn children_can_be_found_by_a_part_of_their_names() {
    let mut fixture = Fixture::new();
    for key in ["a/Tea", "a/Tea/cup", "a/coffee", "a/milk/tea", "a/steam", "a/x", "tea"] {
        fixture.put(key, Expiry::Never);
    }
    let find = |part: &str, limit: usize| -> Vec<_> {
        fixture.children_with(part, &under("a"), limit).into_iter().map(|child| child.0).collect()
    };
    for limit in [1, 2, 9] {
        assert_eq!(find("tea", limit), ["a/Tea", "a/steam"]);
        assert_eq!(find("TEA", limit), ["a/Tea", "a/steam"]);
        assert_eq!(find("none", limit), Vec::<String>::new());
    }
}

#[test]
fn keys_are_found_at_all_levels() {
    let mut fixture = Fixture::new();
    for key in ["a/Tea", "a/Tea/cup", "a/milk/tea", "a/steam/1/x", "a/steam/2", "a/x", "tea"] {
        fixture.put(key, Expiry::Never);
    }
    fixture.put("a/milk/tea/old", Expiry::Never);
    fixture.delete("a/milk/tea/old");
    let expected = [("a/Tea", true, true), ("a/milk/tea", true, false), ("a/steam", false, true)];
    let expected = expected.map(|(key, value, below)| (key.to_owned(), value, below));
    for (limit, scan_keys) in [(1, 9), (2, 1), (9, 2), (9, 99)] {
        fixture.scan_keys = scan_keys;
        assert_eq!(fixture.search("TEA", &under("a"), limit), expected, "{limit} {scan_keys}");
        assert_eq!(fixture.search("none", &Prefix::Root, limit), []);
    }
}

#[test]
fn deleted_and_expired_values_are_not_listed() {
    let mut fixture = Fixture::new();
    fixture.put("a/b", Expiry::Never);
    fixture.put("a/c", Expiry::After(MINUTE));
    fixture.delete("a/b");
    assert_eq!(fixture.tree(&Prefix::Root, 9, 9), ["a/c"]);
    fixture.now += 60_000;
    assert_eq!(fixture.tree(&Prefix::Root, 9, 9), Vec::<String>::new());
    assert_eq!(fixture.children(&Prefix::Root, 9), []);
}

#[test]
fn system_records_are_not_listed() {
    let mut fixture = Fixture::new();
    let key = Key::system("_system/users/x").unwrap();
    let body = Body::Value(Value::plain(ContentType::JSON, "1".into()));
    let uuid = VersionId::new(Uuid::new_v4());
    fixture.apply(RecordId::value(key), Command::put(body, uuid));
    fixture.put("a", Expiry::Never);
    assert_eq!(fixture.tree(&Prefix::Root, 9, 9), ["a"]);
    assert_eq!(fixture.children(&Prefix::Root, 9).len(), 1);
    assert_eq!(fixture.changes(&Prefix::Root, first(), 9), [("put", "a".to_owned())]);
}

#[test]
fn a_limited_scan_continues_where_it_stopped_even_among_tombstones() {
    let mut fixture = Fixture::new();
    fixture.put("a", Expiry::Never);
    for number in 0..20 {
        let key = format!("a/{number:02}");
        fixture.put(&key, Expiry::Never);
        fixture.delete(&key);
    }
    fixture.put("a/99", Expiry::Never);
    fixture.put("b", Expiry::Never);
    fixture.scan_keys = 3;
    let expected = [("a".to_owned(), true, true), ("b".to_owned(), true, false)];
    assert_eq!(fixture.children(&Prefix::Root, 10), expected);
    assert_eq!(fixture.tree(&Prefix::Root, 10, 9), ["a", "a/99", "b"]);
    assert_eq!(fixture.changes(&under("b"), first(), 10), [("put", "b".to_owned())]);
}

#[test]
fn a_tree_is_limited_in_depth() {
    let mut fixture = Fixture::new();
    for key in ["a", "a/b", "a/b/c", "a/b/c/d", "a/e"] {
        fixture.put(key, Expiry::Never);
    }
    assert_eq!(fixture.tree(&Prefix::Root, 9, 2), ["a", "a/b", "a/e"]);
    assert_eq!(fixture.tree(&under("a"), 1, 1), ["a/b", "a/e"]);
    assert_eq!(fixture.tree(&under("a"), 2, 9), ["a/b", "a/b/c", "a/b/c/d", "a/e"]);
}

#[test]
fn changes_are_in_commit_order_followed_by_expiries() {
    let mut fixture = Fixture::new();
    fixture.put("a", Expiry::After(MINUTE));
    fixture.put("b", Expiry::Never);
    fixture.put("c", Expiry::Never);
    fixture.delete("b");
    let all = |fixture: &Fixture, limit| fixture.changes(&Prefix::Root, first(), limit);
    let owned = |changes: &[(&'static str, &str)]| -> Vec<(&'static str, String)> {
        changes.iter().map(|(operation, key)| (*operation, (*key).to_owned())).collect()
    };
    assert_eq!(all(&fixture, 9), owned(&[("put", "a"), ("put", "c"), ("delete", "b")]));
    fixture.now += 60_000;
    let after = owned(&[("put", "a"), ("put", "c"), ("delete", "b"), ("expire", "a")]);
    assert_eq!(all(&fixture, 9), after);
    assert_eq!(all(&fixture, 1), after);
}

#[test]
fn a_reader_of_changes_sees_an_expiry_once() {
    let mut fixture = Fixture::new();
    fixture.put("a", Expiry::After(MINUTE));
    let (page, _) = fixture.view().changes_after(&Prefix::Root, first(), 9).unwrap();
    let seen = page.next.unwrap();
    fixture.now += 60_000;
    assert_eq!(fixture.changes(&Prefix::Root, seen, 9), [("expire", "a".to_owned())]);
    let (page, _) = fixture.view().changes_after(&Prefix::Root, seen, 9).unwrap();
    assert_eq!(fixture.changes(&Prefix::Root, page.next.unwrap(), 9), []);
}

#[test]
fn a_value_that_arrives_after_its_expiry_is_told_as_expired() {
    let mut fixture = Fixture::new();
    fixture.put("a", Expiry::Never);
    fixture.now = 5_000;
    let (page, _) = fixture.view().changes_after(&Prefix::Root, first(), 9).unwrap();
    let seen = page.next.unwrap();
    let value = |expires_at| Version {
        timestamp: Timestamp::at(UnixMillis(2_000)),
        origin: Origin { node: NodeId::new(Uuid::from_u128(9)), first_started: UnixMillis(1) },
        uuid: VersionId::new(Uuid::new_v4()),
        created_at: UnixMillis(2_000),
        owner: None,
        expires_at: Some(UnixMillis(expires_at)),
        replaced: VersionVector::default(),
        fields: None,
        lineage: None,
        body: Body::Value(Value::plain(ContentType::JSON, "1".into())),
    };
    for (key, expires_at) in [("late", 3_000), ("soon", 6_000)] {
        let record = RecordId::value(Key::client(key).unwrap());
        fixture.apply(record, Command::Merge(value(expires_at)));
    }
    let changes = |fixture: &Fixture| fixture.changes(&Prefix::Root, seen, 9);
    let told = [("expire", "late".to_owned()), ("put", "soon".to_owned())];
    assert_eq!(changes(&fixture), told);
    fixture.now = 7_000;
    assert_eq!(changes(&fixture)[2..], [("expire", "soon".to_owned())]);
}

#[test]
fn changes_by_time_are_limited_to_the_span_and_include_expiries() {
    let mut fixture = Fixture::new();
    fixture.put("a", Expiry::After(MINUTE));
    fixture.now = 30_000;
    fixture.put("b", Expiry::Never);
    fixture.now = 90_000;
    fixture.put("c", Expiry::Never);
    let range = |since, until| TimeRange { since: UnixMillis(since), until: UnixMillis(until) };
    for limit in [1, 9] {
        let of = |since, until| fixture.between(&Prefix::Root, range(since, until), limit);
        let keys = |changes: Vec<(&'static str, String)>| -> Vec<String> {
            changes.into_iter().map(|(operation, key)| format!("{operation} {key}")).collect()
        };
        assert_eq!(keys(of(0, u64::MAX)), ["put a", "put b", "expire a", "put c"]);
        assert_eq!(keys(of(1_000, 30_000)), ["put a"]);
        assert_eq!(keys(of(1_001, 30_001)), ["put b"]);
        assert_eq!(keys(of(61_000, 61_001)), ["expire a"]);
    }
}

#[test]
fn the_history_begins_with_the_newest_version() {
    let mut fixture = Fixture::new();
    for _ in 0..3 {
        fixture.put("a", Expiry::Never);
        fixture.now += 10;
    }
    let key = Key::client("a").unwrap();
    let since = |oldest| {
        let mut history = Vec::new();
        let visit = |revision| {
            history.push(revision);
            true
        };
        fixture.view().visit_history(&key, UnixMillis(oldest), Timestamp::MAX, visit).unwrap();
        history
    };
    let history = since(0);
    let timestamps: Vec<_> =
        history.iter().map(|revision| revision.version.timestamp.millis().0).collect();
    assert_eq!(timestamps, [1_020, 1_010, 1_000]);
    assert_eq!(history[0].superseded, None);
    // The age of a version counts from when it was replaced.
    assert_eq!([1_010, 1_011, 1_021].map(|oldest| since(oldest).len()), [3, 2, 1]);
    let uuid = history[2].version.uuid;
    let found = fixture.view().revision(&key, uuid, UnixMillis(0)).unwrap().unwrap();
    assert_eq!(found.version, history[2].version);
    assert!(fixture.view().revision(&key, uuid, UnixMillis(1_011)).unwrap().is_none());
}

#[test]
fn the_nearest_metadata_applies() {
    let mut fixture = Fixture::new();
    let mut set = |key: &str, ttl| {
        let meta = Meta { ttl: Some(std::time::Duration::from_secs(ttl)), ..Meta::default() };
        let uuid = VersionId::new(Uuid::new_v4());
        let record = RecordId::meta(Key::client(key).unwrap());
        fixture.apply(record, Command::put(Body::Meta(meta), uuid));
    };
    set("a", 1);
    set("a/b/c", 2);
    let governs = |key: &str| {
        let key = Key::client(key).unwrap();
        fixture.view().governing_metadata(&key).unwrap().map(|(key, _)| key.to_string())
    };
    assert_eq!(governs("a/b"), Some("a".to_owned()));
    assert_eq!(governs("a/b/c/d"), Some("a/b/c".to_owned()));
    assert_eq!(governs("b"), None);
    assert_eq!(fixture.changes(&under("a"), first(), 9).len(), 2);
}

#[test]
fn a_cursor_of_another_list_is_refused() {
    let position = first().to_text();
    assert_eq!(ListPosition::from_text(&position), Err(BadCursor));
    for text in ["", "!", "AAAA", &position[1..]] {
        assert_eq!(LocalPosition::from_text(text), Err(BadCursor), "{text}");
    }
}

fn keys() -> impl Strategy<Value = Vec<String>> {
    prop::collection::vec("[ab-]{1,2}(/[ab-]{1,2}){0,3}", 1..25)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn lists_equal_those_of_a_sorted_set_whatever_the_page_size(
        keys in keys(),
        prefix in "([ab]{1,2})?",
        limit in 1usize..5,
        depth in 1usize..4,
        scan_keys in 1usize..6,
    ) {
        let mut fixture = Fixture::new();
        fixture.scan_keys = scan_keys;
        for key in &keys {
            fixture.put(key, Expiry::Never);
        }
        let mut sorted = keys.clone();
        sorted.sort_by(|a, b| a.split('/').cmp(b.split('/')));
        sorted.dedup();
        let prefix = under(&prefix);
        let below = |key: &&String| prefix.covers(&Key::client(key).unwrap());
        let below: Vec<_> = sorted.iter().filter(below).collect();

        let deep = |key: &str| key.split('/').count() - prefix.depth();
        let tree: Vec<_> = below.iter().filter(|key| deep(key) <= depth).map(|key| (*key).clone()).collect();
        prop_assert_eq!(&fixture.tree(&prefix, limit, depth), &tree);
        let own = sorted.iter().filter(|key| Prefix::Under(Key::client(key).unwrap()) == prefix);
        let with_own: Vec<_> = own.cloned().chain(tree).collect();
        let bounds = TreeBounds { limit, depth, own: true, bytes: usize::MAX };
        prop_assert_eq!(fixture.tree_within(&prefix, bounds), with_own);

        let mut all: Vec<(String, bool, bool)> = Vec::new();
        for key in &below {
            let segments: Vec<_> = key.split('/').collect();
            for length in prefix.depth() + 1..=segments.len() {
                let found = segments[..length].join("/");
                if all.iter().all(|(known, ..)| *known != found) {
                    all.push((found, length == segments.len(), false));
                }
            }
        }
        let keys: Vec<_> = all.iter().map(|(key, ..)| format!("{key}/")).collect();
        for (key, _, children) in &mut all {
            *children = keys.iter().any(|other| other.starts_with(&format!("{key}/")) && other.len() > key.len() + 1);
        }
        all.retain(|(key, ..)| key.rsplit('/').next().is_some_and(|name| name.contains('b')));
        prop_assert_eq!(fixture.search("B", &prefix, limit), all);

        let mut children: Vec<(String, bool, bool)> = Vec::new();
        for key in below {
            let child: Vec<_> = key.split('/').take(prefix.depth() + 1).collect();
            let child = child.join("/");
            if children.last().is_none_or(|(last, ..)| *last != child) {
                children.push((child.clone(), false, false));
            }
            let last = children.last_mut().unwrap();
            if child == *key { last.1 = true } else { last.2 = true }
        }
        prop_assert_eq!(fixture.children(&prefix, limit), children);
    }
}

#[test]
fn defaults_are_looked_up_only_below_metadata_that_has_set_some() {
    let mut fixture = Fixture::new();
    let ttl = Meta { ttl: Some(std::time::Duration::from_mins(1)), ..Meta::default() };
    let mode = Meta { mode: Some(kvs_core::Mode::DEFAULT), ..Meta::default() };
    for (key, meta) in [("a", mode), ("a/b", ttl)] {
        let command = Command::put(Body::Meta(meta), VersionId::new(Uuid::new_v4()));
        fixture.apply(RecordId::meta(Key::client(key).unwrap()), command);
    }
    for metadata in [&fixture.metadata, &MetaKeys::load(&fixture.store).unwrap()] {
        let has = |key| metadata.may_have_defaults(&Key::client(key).unwrap());
        assert_eq!(["a/b", "a/b/c", "a", "a/bc"].map(has), [true, true, false, false]);
    }
}
