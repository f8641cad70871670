//! What a copy concludes from the node's answer to its cursor.

use super::*;

/// Starts from a cache file with a cursor.
fn restarted(versions: &[(&str, u64)], start: Start) -> Stream {
    let items = Stream::loaded(versions).replica.items.into_values().map(Arc::unwrap_or_clone);
    let mut stream = Stream::new();
    stream.replica.restore(
        Saved { cursor: Some("saved".to_owned()), ..file(items.collect(), 9) },
        true,
        0,
    );
    stream.open(start);
    stream
}

#[test]
fn a_node_that_has_the_saved_writes_is_used_although_it_is_cut_off() {
    let mut stream = restarted(&[("gone", 1), ("mode", 1)], Start::Saved);
    stream.moment.cut_off = Some(Duration::ZERO);
    stream.put(&[("mode", 2)]);
    assert_eq!(stream.changed_at(CAUGHT_UP), ["gone", "mode"]);
}

#[test]
fn a_node_that_lacks_saved_writes_only_adds_later_ones() {
    let mut stream = restarted(&[("added", 3), ("changed", 3)], Start::Saved);
    stream.put(&[("changed", 1), ("deleted", 1), ("later", 4)]);
    assert_eq!(stream.mark(BEHIND), Effects { rewinds: true, ..Effects::default() });
    assert_eq!(stream.replica.cursor(), Some("saved"));
    stream.open(Start::Resumed);
    stream.put(&[("changed", 2), ("later", 4)]);
    assert!(stream.mark(WHOLE).has_loaded && stream.replica.is_saved());
    assert_eq!(stream.versions(), [("added", 3), ("changed", 3), ("later", 4)]);
}

#[test]
fn a_node_that_lacks_saved_writes_hides_and_reveals_keys_but_brings_back_no_deleted_one() {
    let mut stream = restarted(&[("added", 4), ("secret", 1)], Start::Saved);
    for (listed, changed) in [
        (&[("deleted", 1)][..], &["secret"][..]),
        (&[("deleted", 1), ("deleted later", 6), ("revealed", 1)], &["revealed"]),
        (&[("deleted", 1), ("secret", 1)], &["revealed", "secret"]),
    ] {
        stream.put(listed);
        assert!(stream.mark(LACKS_4_TO_5).rewinds);
        stream.open(Start::Resumed);
        assert_eq!(stream.changed_at(WHOLE), changed);
        drop(stream.send(ChangeOp::Delete, "deleted later", 7));
        stream.open(Start::Saved);
    }
    assert_eq!(stream.versions(), [("added", 4), ("secret", 1)]);
}

#[test]
fn an_empty_listing_stands_for_deletes_only_if_the_store_has_all_writes_of_the_copy() {
    for (start, resets, is_emptied) in [
        (Start::Saved, &[][..], false),
        (Start::Fresh, &[true], false),
        (Start::Fresh, &[], true),
        (Start::Saved, &[false], true),
        (Start::Fresh, &[false, true], true),
    ] {
        let mut stream = restarted(&[("a", 1)], start);
        for &has_only_purged in resets {
            drop(stream.apply(Input::Reset { has_only_purged }));
        }
        assert!(stream.mark(CAUGHT_UP).has_emptied);
        assert_eq!(stream.replica.is_emptied, is_emptied, "{start:?} {resets:?}");
    }
}

#[test]
fn a_reload_names_the_keys_of_which_the_node_has_an_older_state() {
    let mut stream = Stream::loaded(&[("added", 2), ("changed", 2), ("same", 1)]);
    drop(stream.send(ChangeOp::Delete, "deleted", 2));
    stream.open(Start::Reload);
    stream.put(&[("changed", 1), ("deleted", 1), ("same", 1)]);
    assert!(stream.changed_at(BEHIND).is_empty());
    assert!(stream.replica.newer_than_node().iter().eq(["added", "changed", "deleted"]));
}

#[test]
fn a_subscriber_lets_only_those_values_expire_that_its_node_lacks() {
    let mut stream = Stream::loaded(&[("known", 1), ("lacking", 2)]);
    stream.replica.items.values_mut().for_each(|item| Arc::make_mut(item).expires = Some(9_000));
    stream.open(Start::Reload);
    stream.put(&[("known", 1)]);
    drop(stream.mark(BEHIND));
    assert!(stream.replica.expire_unannounced(9_000).changed.keys().eq(["lacking"]));
}
