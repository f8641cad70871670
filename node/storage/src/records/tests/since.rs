//! When a reader of changes has to start over.

use std::collections::VecDeque;
use std::time::Duration;

use super::*;

impl Present {
    /// A node without a cluster that has this store.
    pub(crate) fn standalone(store: &dyn Read, now: UnixMillis) -> Self {
        let purged = local::LogFloor::read(store).unwrap().sequence;
        let sequence = local::last_sequence(store).unwrap().max(purged);
        let expired = Timestamp::at(UnixMillis(now.0 + 1));
        Self {
            node: local::identity(store).unwrap().unwrap().node,
            coverage: None,
            accepted: None,
            position: LocalPosition { log_epoch: 1, sequence, expired },
            purge_horizon: local::purge_horizon(store).unwrap().unwrap_or_default(),
        }
    }
}

fn text<P>(change: &Change<P>) -> String {
    format!("{} {}", change.operation.name(), change.key)
}

impl Fixture {
    fn present(&self) -> Present {
        Present::standalone(&self.store, UnixMillis(self.now))
    }

    fn end(&self) -> ChangesCursor {
        ChangesCursor::end(&self.present())
    }

    fn page(&self, from: &ChangesCursor, limit: usize) -> Option<Changes> {
        self.view().changes_since(&[Prefix::Root], from, limit, &self.present()).unwrap()
    }

    fn events(&self, from: &ChangesCursor) -> Option<Vec<String>> {
        Some(self.page(from, 9)?.items.iter().map(text).collect())
    }

    fn shared(&self, from: LocalPosition) -> Option<(Vec<SharedChange>, SharedProgress)> {
        let mut progress = SharedProgress::at_end(self.present());
        progress.position = from;
        self.view().shared_changes(&Prefix::Root, &progress, 9, &self.present()).unwrap()
    }

    /// The events that a reader takes from those that were read for all after `from`.
    fn followed(&self, reader: &ChangesCursor, from: LocalPosition) -> Option<Vec<String>> {
        let (changes, progress) = self.shared(from).unwrap();
        let mut queue = VecDeque::from(changes);
        let now = UnixMillis(self.now);
        let (page, _) = reader.follow(&mut queue, &progress, 9, &self.caller, now)?;
        Some(page.items.iter().map(text).collect())
    }

    fn purge_before(&mut self, millis: u64) {
        let horizon = Timestamp::at(UnixMillis(millis));
        self.applier.purge(&self.store, horizon, &[], 9).unwrap();
    }
}

#[test]
fn a_late_delete_or_expiry_that_is_purged_at_once_resets_only_those_who_missed_it() {
    for is_delete in [true, false] {
        let mut fixture = Fixture::new();
        fixture.put("a", Expiry::Never);
        let record = RecordId::value(Key::client("a").unwrap());
        let (_, old) = fixture.view().row(&record).unwrap().unwrap();
        let (timestamp, uuid) = (old.timestamp.next(), VersionId::new(Uuid::new_v4()));
        let late = if is_delete {
            Version { timestamp, uuid, body: Body::Tombstone, ..old }
        } else {
            Version { timestamp, uuid, expires_at: Some(UnixMillis(2_000)), ..old }
        };
        fixture.now = 90_000;
        let before = fixture.end();
        fixture.apply(record, Command::Merge(late));
        let after = fixture.page(&before, 9).unwrap().next;
        fixture.purge_before(30_000);
        assert_eq!(fixture.events(&before), None);
        assert_eq!(fixture.events(&after), Some(Vec::new()));
        let shared = |at: ChangesCursor| Some(fixture.shared(at.position)?.0.len());
        assert_eq!((shared(before), shared(after)), (None, Some(0)));
    }
}

#[test]
fn an_idle_reader_starts_over_only_if_an_expiry_was_purged() {
    let mut fixture = Fixture::new();
    fixture.put("a", Expiry::After(MINUTE));
    let idle = fixture.end();
    fixture.now = 50_000;
    fixture.purge_before(40_000);
    assert_eq!(fixture.events(&idle), Some(Vec::new()));
    fixture.now = 90_000;
    fixture.purge_before(80_000);
    assert_eq!(fixture.events(&idle), None);
}

#[test]
fn a_new_reader_keeps_no_value_whose_expiry_is_purged_between_its_pages() {
    let mut fixture = Fixture::new();
    fixture.put("a", Expiry::After(MINUTE));
    fixture.put("b", Expiry::Never);
    fixture.now = 90_000;
    let page = fixture.page(&ChangesCursor::beginning(&fixture.present()), 1).unwrap();
    assert_eq!(page.items[0].operation, Operation::Expire);
    fixture.purge_before(80_000);
    assert_eq!(fixture.events(&page.next).unwrap(), ["put b"]);
}

#[test]
fn a_reader_that_stops_between_expiries_of_one_instant_gets_the_rest() {
    let mut fixture = Fixture::new();
    fixture.put("a", Expiry::After(MINUTE));
    fixture.put("b", Expiry::After(MINUTE));
    let start = fixture.end();
    fixture.now = 90_000;
    let items = fixture.page(&start, 9).unwrap().items;
    assert_eq!(fixture.events(&items[0].position).unwrap(), ["expire a", "expire b"]);
    assert_eq!(fixture.events(&items[1].position), Some(Vec::new()));
}

#[test]
fn a_clock_that_was_ahead_does_not_make_new_values_expire() {
    let mut fixture = Fixture::new();
    let [little, far] = [20_000, 3_600_000].map(|now| {
        fixture.now = now;
        fixture.end()
    });
    fixture.now = 1_000;
    fixture.put("a", Expiry::After(Duration::from_secs(5)));
    assert_eq!(fixture.events(&far), None);
    assert_eq!(fixture.events(&little).unwrap(), ["put a"]);
    let next = fixture.page(&little, 9).unwrap().next;
    fixture.now = 7_000;
    assert_eq!(fixture.events(&next).unwrap(), ["expire a"]);
}

#[test]
fn a_reader_can_begin_at_the_end_while_the_clock_is_behind_the_purge_horizon() {
    let mut fixture = Fixture::new();
    fixture.put("a", Expiry::After(MINUTE));
    fixture.purge_before(80_000);
    assert_eq!(fixture.events(&fixture.end()), Some(Vec::new()));
}

#[test]
fn a_reader_that_is_ahead_of_the_shared_one_gets_no_change_twice_and_misses_no_expiry() {
    let mut fixture = Fixture::new();
    let behind = fixture.end().position;
    fixture.put("a", Expiry::After(MINUTE));
    let reader = fixture.end();
    fixture.put("b", Expiry::Never);
    assert_eq!(fixture.followed(&reader, behind).unwrap(), ["put b"]);
    fixture.now = 90_000;
    assert_eq!(fixture.followed(&reader, behind).unwrap(), ["put b", "expire a"]);
    assert_eq!(fixture.followed(&fixture.end(), behind), None, "it has passed the expiry");
}

proptest! {
    #[test]
    fn small_prefixes_of_a_large_store_have_the_same_content_however_it_is_read(
        keys in prop::collection::vec("[a-f](/[a-c])?", 0..60),
        prefixes in prop::collection::vec("[a-b](/[a-c])?", 1..3),
        scan_keys in 1usize..40,
        limit in 1usize..5,
    ) {
        let mut fixture = Fixture::new();
        for key in &keys {
            fixture.put(key, Expiry::Never);
        }
        let prefixes: Vec<_> = prefixes.iter().map(|key| Prefix::Under(key.parse().unwrap())).collect();
        let mut at = ChangesCursor::beginning(&fixture.present());
        let all = fixture.page(&at, 99).unwrap().items;
        let expected: Vec<_> = all.iter().filter(|change| prefixes.includes(&change.key)).map(text).collect();
        fixture.scan_keys = scan_keys;
        let mut found = Vec::new();
        while at.is_scanning() {
            let page = fixture.view().changes_since(&prefixes, &at, limit, &fixture.present());
            let page = page.unwrap().unwrap();
            found.extend(page.items.iter().map(text));
            at = page.next;
        }
        prop_assert_eq!(found, expected);
    }
}

#[test]
fn the_content_of_a_small_prefix_takes_one_page_in_a_large_store() {
    let mut fixture = Fixture::new();
    for number in 0..100 {
        fixture.put(&format!("other/{number}"), Expiry::Never);
    }
    fixture.put("a", Expiry::Never);
    fixture.scan_keys = 20;
    let (prefixes, present) = ([Prefix::Under(Key::client("a").unwrap())], fixture.present());
    let start = ChangesCursor::beginning(&present);
    let page = fixture.view().changes_since(&prefixes, &start, 9, &present).unwrap().unwrap();
    assert_eq!((page.items.len(), page.more), (1, false));
}
