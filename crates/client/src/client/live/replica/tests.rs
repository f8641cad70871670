mod position;

use proptest::prelude::*;
use uuid::Uuid;

use super::load::{CATCH_UP, RELOAD_WHILE_BEHIND};
use super::orders::REMEMBERED_DELETES;
use super::*;
use crate::{Change, Value};

const WHOLE: Mark = Mark::Settled { is_whole: true };
const CAUGHT_UP: Mark = Mark::CaughtUp { lacks: None, is_whole: true };
const BEHIND: Mark = Mark::CaughtUp { lacks: Some(ANY_TIME), is_whole: true };
const LACKS_4_TO_5: Mark = Mark::CaughtUp { lacks: Some([4, 5]), is_whole: true };
const HEARTBEAT: Mark = Mark::EndOfRead { is_within_event: false };

/// A replica of `shop`. The number of a version is its order, its timestamp and its value.
struct Stream {
    replica: Replica,
    moment: Moment<'static>,
}

impl Stream {
    fn new() -> Self {
        let moment =
            Moment { now: 1_000, node_now: 5_000, cut_off: None, stale: None, cursor: Some("c") };
        let mut stream = Self { replica: Replica::new("shop"), moment };
        stream.open(Start::Fresh);
        stream
    }

    fn loaded(versions: &[(&str, u64)]) -> Self {
        let mut stream = Self::new();
        stream.put(versions);
        assert!(stream.mark(CAUGHT_UP).has_loaded);
        stream
    }

    fn apply(&mut self, input: Input) -> Effects {
        self.replica.apply(input, self.moment)
    }

    fn open(&mut self, start: Start) {
        drop(self.apply(Input::Opened(start)));
    }

    fn send(&mut self, op: ChangeOp, name: &str, version: u64) -> Effects {
        self.apply(Input::Change(change(op, name, version)))
    }

    fn put(&mut self, versions: &[(&str, u64)]) {
        for (name, version) in versions {
            assert!(self.send(ChangeOp::Put, name, *version).changed.is_empty());
        }
    }

    fn mark(&mut self, mark: Mark) -> Effects {
        self.apply(Input::Mark(mark))
    }

    fn changed_at(&mut self, mark: Mark) -> Vec<String> {
        self.mark(mark).changed.into_keys().collect()
    }

    /// Lets a second pass, and returns whether the mark makes the age start again.
    fn is_renewed_at(&mut self, mark: Mark) -> bool {
        self.moment.now += 1_000;
        drop(self.mark(mark));
        self.replica.current_at() == Some(self.moment.now)
    }

    fn versions(&self) -> Vec<(&str, u64)> {
        self.replica.items().iter().map(|(name, item)| (name.as_str(), item.timestamp)).collect()
    }
}

fn file(items: Vec<TreeItem>, current_at: u64) -> Saved<TreeItem> {
    Saved { prefix: "shop".to_owned(), current_at, cursor: None, items }
}

fn change(op: ChangeOp, name: &str, version: u64) -> Change {
    let (key, uuid) = (format!("shop/{name}"), Uuid::from_u128(version.into()));
    let (timestamp, cursor) = (version, String::new());
    let order = Some(format!("{version:09}"));
    let value = Value::json(&version).ok().filter(|_| op == ChangeOp::Put);
    Change { op, key, uuid, timestamp, origin: Uuid::nil(), expires: None, cursor, order, value }
}

#[test]
fn changes_are_published_together_also_across_a_reconnection() {
    let mut stream = Stream::loaded(&[("password", 1), ("user", 1)]);
    stream.put(&[("user", 2)]);
    assert!(stream.changed_at(HEARTBEAT).is_empty());
    stream.open(Start::Resumed);
    stream.put(&[("user", 2), ("password", 2)]);
    assert_eq!(stream.versions(), [("password", 1), ("user", 1)]);
    assert_eq!(stream.changed_at(WHOLE), ["password", "user"]);
    assert_eq!(stream.versions(), [("password", 2), ("user", 2)]);
}

#[test]
fn the_age_starts_again_only_at_the_end_of_the_commits() {
    let mut stream = Stream::loaded(&[]);
    assert!(stream.is_renewed_at(HEARTBEAT));
    assert!(!stream.is_renewed_at(Mark::EndOfRead { is_within_event: true }));
    stream.open(Start::Resumed);
    assert!(!stream.is_renewed_at(HEARTBEAT));
    assert!(stream.is_renewed_at(WHOLE));
    stream.put(&[("a", 1)]);
    assert!(!stream.is_renewed_at(HEARTBEAT));
    assert_eq!(stream.mark(Mark::Settled { is_whole: false }).freshness, Some(Freshness::Lagging));
    assert_eq!(stream.versions(), [("a", 1)]);
    assert!(!stream.is_renewed_at(HEARTBEAT));
    assert_eq!(stream.mark(WHOLE).freshness, Some(Freshness::Current));
}

#[test]
fn a_reset_discards_the_buffer_and_replaces_the_content_once_the_node_is_in_contact() {
    let mut stream = Stream::loaded(&[("a", 5), ("b", 5)]);
    stream.put(&[("buffered", 6)]);
    stream.moment.cut_off = Some(Duration::ZERO);
    drop(stream.apply(Input::Reset { has_only_purged: false }));
    stream.put(&[("a", 1)]);
    assert!(!stream.is_renewed_at(CAUGHT_UP));
    assert_eq!(stream.versions(), [("a", 5), ("b", 5)]);
    stream.moment.cut_off = None;
    assert_eq!(stream.changed_at(HEARTBEAT), ["a", "b"]);
    assert_eq!(stream.versions(), [("a", 1)]);
}

#[test]
fn a_node_that_is_cut_off_replaces_a_cache_once_it_has_all_of_it() {
    let mut stream = Stream::new();
    let saved = Stream::loaded(&[("a", 5)]).replica.items["a"].as_ref().clone();
    stream.replica.restore(file(vec![saved], 0), false, 0);
    stream.moment.cut_off = Some(Duration::from_millis(300));
    stream.put(&[("a", 4)]);
    assert!(!stream.mark(CAUGHT_UP).has_loaded);
    stream.put(&[("a", 6)]);
    assert_eq!(stream.mark(WHOLE).freshness, Some(Freshness::CutOff));
    assert_eq!((stream.versions(), stream.replica.current_at()), (vec![("a", 6)], Some(700)));
}

#[test]
fn a_node_that_was_cut_off_with_a_deleted_key_gets_time_to_catch_up() {
    let mut stream = Stream::new();
    stream.replica.restore(file(Vec::new(), 5), false, 0);
    stream.moment.cut_off = Some(Duration::ZERO);
    stream.put(&[("deleted", 4)]);
    assert!(!stream.mark(CAUGHT_UP).has_loaded);
    stream.moment.cut_off = None;
    for pause in [CATCH_UP, CATCH_UP - 1] {
        stream.moment.node_now += pause;
        assert_eq!(stream.mark(HEARTBEAT).freshness, Some(Freshness::CatchingUp));
    }
    stream.moment.node_now += 1;
    assert_eq!(stream.changed_at(HEARTBEAT), ["deleted"]);
}

#[test]
fn only_the_cache_of_a_binding_shows_that_the_own_value_was_deleted() {
    for saves_own_value in [false, true] {
        let mut stream = Stream::new();
        stream.replica.restore(file(Vec::new(), 5), saves_own_value, 0);
        stream.moment.cut_off = Some(Duration::ZERO);
        stream.put(&[("", 4), ("later", 6)]);
        assert_eq!(stream.mark(CAUGHT_UP).has_loaded, !saves_own_value);
    }
}

#[test]
fn new_rights_lead_to_a_reload_also_during_a_load() {
    let mut stream = Stream::new();
    assert_eq!(stream.mark(Mark::NewRights).reload_within, None);
    assert_eq!(stream.mark(CAUGHT_UP).reload_within, Some(RELOAD_SOON));
    assert_eq!(stream.mark(Mark::NewRights).reload_within, Some(RELOAD_SOON));
}

#[test]
fn a_reload_at_a_node_that_is_behind_takes_nothing_back() {
    let mut stream = Stream::loaded(&[("added", 5), ("changed", 5)]);
    drop(stream.send(ChangeOp::Delete, "deleted", 5));
    stream.open(Start::Reload);
    stream.put(&[("changed", 1), ("deleted", 1), ("revealed", 1)]);
    let effects = stream.mark(BEHIND);
    assert_eq!(effects.reload_within, Some(RELOAD_WHILE_BEHIND));
    assert_eq!(stream.versions(), [("added", 5), ("changed", 5), ("revealed", 1)]);
}

#[test]
fn a_reload_at_a_node_that_is_behind_hides_all_but_the_writes_that_it_may_lack() {
    let mut stream = Stream::loaded(&[("before", 3), ("first", 4), ("last", 5), ("after", 6)]);
    stream.put(&[("buffered", 5), ("buffered secret", 6)]);
    stream.open(Start::Reload);
    drop(stream.mark(LACKS_4_TO_5));
    assert_eq!(stream.versions(), [("buffered", 5), ("first", 4), ("last", 5)]);
    stream.open(Start::Reload);
    stream.put(&[("before", 3)]);
    assert_eq!(stream.changed_at(LACKS_4_TO_5), ["before"]);
}

#[test]
fn a_reload_hides_the_keys_that_it_does_not_list_and_the_next_one_reveals_them() {
    let mut stream = Stream::loaded(&[("a", 1), ("b", 1), ("secret", 1)]);
    stream.put(&[("buffered", 2)]);
    stream.open(Start::Reload);
    stream.put(&[("a", 1)]);
    stream.open(Start::Resumed);
    stream.put(&[("b", 1)]);
    assert_eq!(stream.changed_at(CAUGHT_UP), ["secret"]);
    stream.open(Start::Reload);
    stream.put(&[("a", 1), ("b", 1), ("secret", 1), ("buffered", 2)]);
    assert_eq!(stream.changed_at(CAUGHT_UP), ["buffered", "secret"]);
}

#[test]
fn a_skipped_listing_keeps_the_items_and_their_orders() {
    let mut stream = Stream::loaded(&[("changed", 5), ("deleted", 5), ("kept", 5)]);
    stream.open(Start::Reload);
    assert_eq!(stream.mark(Mark::Unchanged), Effects::default());
    stream.open(Start::Resumed);
    stream.put(&[("changed", 6), ("kept", 4)]);
    drop(stream.send(ChangeOp::Delete, "deleted", 6));
    assert!(stream.mark(CAUGHT_UP).has_loaded);
    assert_eq!(stream.versions(), [("changed", 6), ("kept", 5)]);
}

#[test]
fn a_listing_is_needed_unless_all_changes_are_published_and_came_from_a_node() {
    let mut stream = Stream::new();
    stream.replica.restore(file(Vec::new(), 5), false, 0);
    assert!(!stream.replica.can_skip_listing());
    drop(stream.mark(CAUGHT_UP));
    stream.put(&[("held back", 1)]);
    assert!(!stream.replica.can_skip_listing());
    drop(stream.mark(WHOLE));
    assert!(stream.replica.can_skip_listing());
    drop(stream.apply(Input::Reset { has_only_purged: true }));
    assert!(!stream.replica.can_skip_listing());
}

#[test]
fn a_reload_that_one_node_has_not_applied_replaces_the_content() {
    let mut stream = Stream::loaded(&[("a", 5), ("b", 5)]);
    stream.open(Start::Fresh);
    stream.open(Start::Reload);
    stream.put(&[("a", 1)]);
    assert!(stream.changed_at(WHOLE).is_empty());
    drop(stream.mark(BEHIND));
    assert_eq!(stream.versions(), [("a", 1)]);
}

#[test]
fn only_new_metadata_leads_to_a_reload() {
    let mut stream = Stream::new();
    let mut load = |start, version| {
        stream.open(start);
        assert_eq!(stream.send(ChangeOp::Metadata, "a", version).reload_within, None);
        stream.mark(CAUGHT_UP).reload_within
    };
    assert_eq!(load(Start::Fresh, 1), Some(RELOAD_INTERVAL));
    assert_eq!(load(Start::Reload, 1), Some(RELOAD_INTERVAL));
    assert_eq!(load(Start::Reload, 2), Some(RELOAD_SOON));
    assert_eq!(load(Start::Fresh, 2), Some(RELOAD_INTERVAL));
    assert_eq!(stream.send(ChangeOp::Metadata, "b", 1).reload_within, Some(RELOAD_SOON));
}

#[test]
fn a_value_expires_without_the_node() {
    let mut stream = Stream::loaded(&[]);
    let mut change = change(ChangeOp::Put, "a", 1);
    change.expires = Some(stream.moment.node_now + 1);
    drop(stream.apply(Input::Change(change)));
    assert_eq!(stream.changed_at(WHOLE), ["a"]);
    assert!(stream.apply(Input::Tick).changed.is_empty());
    stream.moment.node_now += 1;
    assert_eq!(stream.apply(Input::Tick).changed, [("a".to_owned(), true)].into());
}

#[test]
fn only_the_oldest_deletes_are_forgotten() {
    let mut stream = Stream::loaded(&[("kept", 2)]);
    let last = 2 * REMEMBERED_DELETES as u64 + 2;
    for version in 2..=last {
        drop(stream.send(ChangeOp::Delete, &version.to_string(), version));
    }
    assert!(stream.replica.buffer.is_empty());
    drop(stream.mark(WHOLE));
    stream.put(&[("kept", 1), ("2", 1), (&last.to_string(), 1)]);
    assert_eq!(stream.changed_at(WHOLE), ["2"]);
}

proptest! {
    #[test]
    fn each_key_ends_with_its_newest_change_in_any_order(
        events in prop::collection::vec(("[a-c]", 1..12_u64, any::<bool>()), 0..30),
    ) {
        let (mut stream, mut newest) = (Stream::loaded(&[]), BTreeMap::new());
        let is_put = |version: u64| !version.is_multiple_of(3);
        for (name, version, settles) in &events {
            let op = if is_put(*version) { ChangeOp::Put } else { ChangeOp::Delete };
            drop(stream.send(op, name, *version));
            let known = newest.entry(name.as_str()).or_insert(0);
            *known = (*version).max(*known);
            if *settles {
                drop(stream.mark(WHOLE));
                let expected: Vec<_> = newest.clone().into_iter().filter(|(_, it)| is_put(*it)).collect();
                prop_assert_eq!(stream.versions(), expected);
            }
        }
    }
}
