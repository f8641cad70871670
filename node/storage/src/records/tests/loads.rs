//! Loads that share their events.

use std::cell::Cell;

use super::lists::Counted;
use super::permissions::{any_caller, any_write, caller_with};
use super::*;
use crate::records::loads::{LoadBounds, Loaded, SharedLoads, Topic};

const WHOLE: LoadBounds = LoadBounds { page: 1 << 20, kept: 8 << 20 };

impl Topic for Prefix {
    fn prefixes(&self) -> &[Prefix] {
        std::slice::from_ref(self)
    }

    /// Padded, so that few events fill a page.
    fn render(
        &self,
        view: &View<'_>,
        change: &Change<ChangesCursor>,
    ) -> Result<Option<Box<[u8]>>, StoreError> {
        let value = view.current(&change.key)?.ok().filter(|_| change.operation == Operation::Put);
        let text = format!("{} {} {:?}", change.key, change.head.uuid, value.map(|it| it.uuid));
        Ok(Some(format!("{text:2000}").into_bytes().into()))
    }
}

/// The operation, the text and the cursor.
type Event = (Operation, String, String);

fn event(operation: Operation, text: &[u8], cursor: &[u8]) -> Event {
    let [text, cursor] = [text, cursor].map(|it| str::from_utf8(it).unwrap().trim_end().to_owned());
    (operation, text, cursor)
}

fn events(page: &Loaded) -> Vec<Event> {
    let mut events = Vec::new();
    page.write(|operation, cursor, text| events.push(event(operation, text, cursor)));
    events
}

fn present(view: &View<'_>) -> Present {
    Present::standalone(view.read, view.now)
}

fn load(view: &View<'_>, loads: &SharedLoads<Prefix>, bounds: LoadBounds) -> Loaded {
    let present = present(view);
    let from = ChangesCursor::beginning(&present);
    loads.read(view, &under("a"), &from, bounds, &present).unwrap().unwrap()
}

/// Compares a page with what its reader would get by itself. It may omit what the log still has for that reader.
fn check_page(view: &View<'_>, topic: &Prefix, from: &ChangesCursor, page: &Loaded) {
    let view = View { lists: &KeyLists::default(), scan_keys: usize::MAX, ..*view };
    let (mut items, mut at) = (Vec::new(), from.clone());
    view.unseen_changes(topic.prefixes(), &mut at, 99, &present(&view), &mut items).unwrap();
    let (shared, end) = (events(page), page.next.scan.as_ref().unwrap().next);
    let text = |change: &Change<_>| topic.render(&view, change).unwrap().unwrap();
    items.retain(|change| {
        let is_meta = change.operation == Operation::Metadata;
        let kind = if is_meta { kvs_core::Kind::Meta } else { kvs_core::Kind::Value };
        let of_conflict = change.conflict.as_ref().map(|conflict| conflict.record().unwrap());
        let record = of_conflict.unwrap_or_else(|| RecordId { kind, key: change.key.clone() });
        let (local, _) = view.row(&record).unwrap().unwrap();
        let is_sent = shared.iter().any(|(_, sent, _)| text(change).starts_with(sent.as_bytes()));
        change.head.timestamp < end && (is_sent || local.sequence <= from.position.sequence)
    });
    let mut own = Changes { items, next: at, more: true, is_whole: false };
    own.separate_positions(from.clone());
    let as_event = |change: &Change<ChangesCursor>| {
        event(change.operation, &text(change), change.position.to_text().as_bytes())
    };
    assert_eq!(shared, own.items.iter().map(as_event).collect::<Vec<_>>());
}

#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "a test has few steps")]
enum Step {
    Write(Write),
    /// Another node has written a key at the same instant as the last write, or long before.
    Merge {
        key: u8,
        is_old: bool,
    },
    Wait(u64),
    Purge,
    Read {
        reader: usize,
        page: usize,
    },
}

fn any_step() -> impl Strategy<Value = Step> {
    let read = (0..3_usize, 1..30_000_usize).prop_map(|(reader, page)| Step::Read { reader, page });
    prop_oneof![
        8 => any_write().prop_map(Step::Write),
        2 => (0..3_u8, any::<bool>()).prop_map(|(key, is_old)| Step::Merge { key, is_old }),
        2 => (0..2_000_u64).prop_map(Step::Wait),
        1 => Just(Step::Purge),
        10 => read,
    ]
}

fn foreign(timestamp: Timestamp) -> Command {
    Command::Merge(Version {
        timestamp,
        origin: Origin { node: NodeId::new(Uuid::new_v4()), first_started: UnixMillis(1) },
        uuid: VersionId::new(Uuid::new_v4()),
        created_at: timestamp.millis(),
        owner: None,
        expires_at: None,
        replaced: VersionVector::default(),
        fields: None,
        lineage: None,
        body: Body::Value(Value::plain(ContentType::JSON, "1".into())),
    })
}

proptest! {
    #[test]
    fn a_shared_load_has_the_events_that_its_reader_would_get_by_itself(
        steps in prop::collection::vec(any_step(), 1..80),
        (one, other) in (any_caller(), any_caller()),
        prefix in "a?",
        scan_keys in 1..20_usize,
    ) {
        let (mut fixture, topic) = (Fixture { scan_keys, ..Fixture::new() }, under(&prefix));
        let callers = [one, other, Caller::without_auth()];
        let (loads, mut cursors) = (SharedLoads::default(), [const { None::<ChangesCursor> }; 3]);
        for step in steps {
            let now = Timestamp::at(UnixMillis(fixture.now));
            match step {
                Step::Write(Write { record, command }) => fixture.apply(record, command),
                Step::Merge { key, is_old } => {
                    let record = RecordId::value(Key::client(&format!("a/{key}")).unwrap());
                    let timestamp = if is_old { Timestamp::at(UnixMillis(1_000)) } else { now };
                    fixture.apply(record, foreign(timestamp));
                }
                Step::Wait(millis) => fixture.now += millis,
                Step::Purge => drop(fixture.applier.purge(&fixture.store, now.before(), &[], 99).unwrap()),
                Step::Read { reader, page } => {
                    let view = View { caller: &callers[reader], ..fixture.view() };
                    let present = present(&view);
                    let from = cursors[reader].take().unwrap_or_else(|| ChangesCursor::beginning(&present));
                    let read = loads.read(&view, &topic, &from, LoadBounds { page, ..WHOLE }, &present);
                    if let Some(page) = read.unwrap() {
                        check_page(&view, &topic, &from, &page);
                        prop_assert!(!page.is_full || page.next != from);
                        cursors[reader] = page.is_full.then_some(page.next);
                    }
                }
            }
        }
    }
}

fn with_keys(count: usize) -> Fixture {
    let mut fixture = Fixture::new();
    (0..count).for_each(|number| fixture.put(&format!("a/{number}"), Expiry::Never));
    fixture
}

#[test]
fn a_later_load_reads_no_key_again_unless_one_of_them_has_changed() {
    let (mut fixture, loads) = (with_keys(200), SharedLoads::default());
    let rows_after = ["b", "b", "a/7", "b"].map(|key| {
        fixture.put(key, Expiry::Never);
        let rows = Cell::new(0);
        let view = View { read: &Counted(&fixture.store, &rows), ..fixture.view() };
        assert_eq!(events(&load(&view, &loads, WHOLE)).len(), 200);
        rows.get()
    });
    assert_eq!(rows_after.map(|rows| rows < 20), [false, true, false, true], "{rows_after:?}");
}

#[test]
fn a_snapshot_gets_no_later_version_since_that_may_have_other_permissions() {
    let (mut fixture, loads) = (with_keys(1), SharedLoads::default());
    let earlier = with_keys(1);
    let view = earlier.view();
    let expected = events(&load(&view, &SharedLoads::default(), WHOLE));
    fixture.put("a/0", Expiry::Never);
    load(&fixture.view(), &loads, WHOLE);
    assert_eq!(events(&load(&view, &loads, WHOLE)), expected);
}

#[test]
fn events_are_kept_only_within_their_budget_and_while_they_are_used() {
    let (fixture, loads) = (with_keys(100), SharedLoads::default());
    let page = load(&fixture.view(), &loads, LoadBounds { kept: 100_000, ..WHOLE });
    assert_eq!((events(&page).len(), loads.bytes()), (100, 0));
    let is_kept = [true, true, false].map(|is_used| {
        if is_used {
            load(&fixture.view(), &loads, WHOLE);
        }
        loads.sweep();
        loads.bytes() > 200_000
    });
    assert_eq!(is_kept, [true, true, false]);
}

#[test]
fn a_large_load_gives_way_to_a_smaller_one_but_not_the_reverse() {
    let (mut fixture, loads) = (with_keys(100), SharedLoads::default());
    (0..20).for_each(|number| fixture.put(&format!("b/{number}"), Expiry::Never));
    let view = fixture.view();
    load(&view, &loads, WHOLE);
    let (bounds, present) = (LoadBounds { kept: loads.bytes(), ..WHOLE }, present(&view));
    loads.read(&view, &under("b"), &ChangesCursor::beginning(&present), bounds, &present).unwrap();
    let small = loads.bytes();
    assert!((40_000..bounds.kept / 2).contains(&small), "{small}");
    load(&view, &loads, bounds);
    assert_eq!(loads.bytes(), small);
}

#[test]
fn a_page_is_wasteful_if_its_reader_has_rendered_mostly_hidden_events() {
    let (fixture, restricted) = (with_keys(100), caller_with(vec!["read:a/7"]));
    let (view, loads) = (View { caller: &restricted, ..fixture.view() }, SharedLoads::default());
    assert!(load(&view, &loads, WHOLE).was_wasteful());
    assert!(!load(&view, &loads, WHOLE).was_wasteful(), "the events were there");
    assert!(!load(&fixture.view(), &SharedLoads::default(), WHOLE).was_wasteful());
}
