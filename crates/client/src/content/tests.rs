use super::Node::{Behind, Current, CutOff};
use super::*;
use crate::ChangeOp::{Delete, Expire, Metadata, Put};
use crate::Reset;

const KEY: &str = "app/key";

/// Follows one key, whose versions are named by their timestamps.
struct Reader {
    content: Content,
    now: u64,
}

fn stored(timestamp: u64) -> Stored {
    let value = Value::json(&timestamp).expect("a number");
    Stored { uuid: Uuid::from_u128(timestamp.into()), timestamp, value }
}

fn change(op: ChangeOp, version: u64) -> FullChange {
    let Stored { uuid, timestamp, value } = stored(version);
    let (key, cursor) = (KEY.to_owned(), String::new());
    let change = Change { op, key, uuid, timestamp, origin: uuid, expires: None, cursor };
    FullChange { change, order: None, value: (op == Put).then_some(value) }
}

impl Reader {
    fn after_read(version: Option<u64>) -> Self {
        let mut selection = Selection::default();
        selection.add_below("app");
        let mut reader = Self { content: Content::default(), now: 100 };
        reader.content.select(selection);
        assert!(reader.must_read());
        assert_eq!(reader.read(Current, version), version);
        reader
    }

    fn version(&self) -> Option<u64> {
        let values = self.content.values();
        let text = String::from_utf8_lossy(values.get(KEY)?.value.as_bytes());
        Some(text.parse().expect("a number"))
    }

    fn must_read(&self) -> bool {
        self.content.until_read(self.now).is_zero()
    }

    /// Reads when that is due.
    fn read(&mut self, node: Node, version: Option<u64>) -> Option<u64> {
        self.now += u64::try_from(self.content.until_read(self.now).as_millis()).expect("short");
        let values = version.map(|version| (KEY.to_owned(), stored(version)));
        self.content.merge_from(values.into_iter().collect(), node, self.now);
        self.version()
    }

    fn apply(&mut self, change: FullChange) -> Option<u64> {
        self.content.apply(&WatchUpdate::Change(change), self.now);
        self.version()
    }

    fn reset(&mut self) {
        let reset = Reset { reason: String::new(), cursor: String::new() };
        assert!(self.content.apply(&WatchUpdate::Reset(reset), self.now) && self.must_read());
    }
}

#[test]
fn changes_with_values_need_no_read() {
    let mut reader = Reader::after_read(Some(2));
    let changes = [(Put, 1), (Put, 3), (Delete, 4), (Put, 3), (Put, 5), (Expire, 5), (Put, 5)];
    let versions = changes.map(|(op, version)| reader.apply(change(op, version)));
    assert_eq!(versions, [Some(2), Some(3), None, None, Some(5), None, None]);
    let mut other = change(Put, 6);
    other.change.key = "application/key".to_owned();
    assert!(!reader.content.apply(&WatchUpdate::Change(other), reader.now));
    assert!(reader.content.values().is_empty() && !reader.must_read());
    reader.apply(change(Metadata, 7));
    assert!(reader.must_read());
}

#[test]
fn a_change_without_a_value_is_read_even_in_the_millisecond_of_a_delete() {
    let mut reader = Reader::after_read(Some(1));
    let mut delete = change(Delete, 2);
    delete.change.uuid = Uuid::max();
    reader.apply(delete);
    assert_eq!(reader.apply(change(Put, 2).change.into()), None);
    assert!(reader.must_read());
    assert_eq!(reader.read(Current, Some(2)), Some(2));
}

#[test]
fn a_node_that_lacks_an_announced_change_undoes_it_only_once_it_is_lost() {
    for (op, of_node, expected) in
        [(Put, Some(1), Some(2)), (Put, None, Some(2)), (Delete, Some(1), None)]
    {
        let mut reader = Reader::after_read(of_node);
        reader.apply(change(op, 2));
        reader.content.note_reconnect();
        while reader.now < 2 * STREAM_TRUST {
            assert_eq!(reader.read(Current, of_node), expected);
        }
        assert_eq!(reader.content.newer_than_node(), [KEY]);
        // The member that had the write is removed.
        reader.reset();
        let reads = [Behind, Behind, Current].map(|node| reader.read(node, of_node));
        assert_eq!(reads, [expected, expected, of_node]);
        assert!(reader.content.newer_than_node().is_empty());
    }
}

#[test]
fn a_node_that_lacks_the_session_adds_only_what_is_newer() {
    assert_eq!(Reader::after_read(Some(2)).read(Behind, Some(1)), Some(2));
    assert_eq!(Reader::after_read(Some(2)).read(Behind, None), Some(2));
    assert_eq!(Reader::after_read(Some(2)).read(Behind, Some(3)), Some(3));
    let mut reader = Reader::after_read(None);
    assert_eq!(reader.read(Behind, Some(1)), None);
    reader.apply(change(Put, 3).change.into());
    assert_eq!(reader.read(Behind, Some(3)), Some(3));
}

#[test]
fn after_a_reset_the_content_of_the_node_counts_unless_it_is_cut_off() {
    let mut reader = Reader::after_read(None);
    reader.apply(change(Put, 1));
    reader.content.note_reconnect();
    reader.reset();
    assert_eq!([Current; 2].map(|node| reader.read(node, None)), [Some(1), None]);
    assert!(reader.content.newer_than_node().is_empty());

    reader.apply(change(Put, 2));
    reader.reset();
    assert_eq!([CutOff; 9].map(|node| reader.read(node, None)), [Some(2); 9]);
    assert_eq!([Current; 3].map(|node| reader.read(node, None)), [Some(2), Some(2), None]);
}

#[test]
fn a_key_that_was_hidden_disappears_without_an_event() {
    assert_eq!(Reader::after_read(Some(1)).read(Current, None), None);
    let mut reader = Reader::after_read(None);
    reader.apply(change(Put, 1));
    assert_eq!(reader.read(Current, None), Some(1));
    reader.now += STREAM_TRUST;
    assert_eq!(reader.read(Current, None), None);
}

#[test]
fn a_value_that_the_node_lacks_still_expires() {
    let mut reader = Reader::after_read(None);
    let mut put = change(Put, 1);
    put.change.expires = Some(reader.now + 1_500);
    reader.apply(put);
    let written = reader.now;
    assert_eq!([Current; 2].map(|node| reader.read(node, None)), [Some(1), None]);
    assert_eq!(reader.now, written + 1_500);
}

#[test]
fn an_expired_value_does_not_return_from_a_node_whose_clock_is_behind() {
    let mut reader = Reader::after_read(Some(1));
    reader.apply(change(Expire, 1));
    assert_eq!(reader.read(Current, Some(1)), None);
}

#[test]
fn deletes_are_forgotten() {
    let mut reader = Reader::after_read(Some(1));
    reader.apply(change(Delete, 2));
    reader.content.note_reconnect();
    reader.now += STREAM_TRUST;
    reader.read(Current, None);
    assert!(reader.content.entries.is_empty());
}
