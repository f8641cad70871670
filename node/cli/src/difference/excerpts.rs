//! Shortens texts around the place where they differ.

use kvs_system::text::escaped;

use super::{Extent, HIDDEN};

/// The most characters of a text that is not cut, and of the part that differs.
const WIDTH: usize = 80;
/// The equal characters that are kept on each side of that part.
const CONTEXT: usize = 20;

/// Shortens and escapes the old and the new side of a change.
pub(super) fn of_sides(
    sides: [Option<String>; 2],
    are_hidden: bool,
    extent: Extent,
) -> [Option<String>; 2] {
    match sides {
        _ if are_hidden => sides.map(|side| side.map(|_| HIDDEN.to_owned())),
        _ if extent == Extent::Full => sides.map(|side| side.map(|it| escaped(&it).to_string())),
        [Some(old), Some(new)] => around_difference(&old, &new).map(Some),
        _ => sides.map(|side| side.as_deref().map(start)),
    }
}

pub(super) fn start(text: &str) -> String {
    escaped(&head(text, WIDTH)).to_string()
}

/// The part of a text that begins shortly before this byte.
pub(super) fn near(text: &str, at: usize) -> String {
    let is_short = text.chars().nth(WIDTH).is_none();
    let (before, rest) = text.split_at(if is_short { 0 } else { text.floor_char_boundary(at) });
    escaped(&(tail(before, CONTEXT) + &head(rest, WIDTH))).to_string()
}

fn around_difference(old: &str, new: &str) -> [String; 2] {
    let before = equal_bytes(old.chars(), new.chars());
    let [old_rest, new_rest] = [old, new].map(|text| text.get(before..).unwrap_or_default());
    let after = equal_bytes(old_rest.chars().rev(), new_rest.chars().rev());
    let is_short = [old, new].iter().all(|text| text.chars().nth(WIDTH).is_none());
    [old, new].map(|text| {
        if is_short {
            return escaped(text).to_string();
        }
        let (start, rest) = text.split_at(before);
        let (differing, end) = rest.split_at(rest.len() - after);
        let parts = [tail(start, CONTEXT), ends(differing), head(end, CONTEXT)];
        escaped(&parts.concat()).to_string()
    })
}

/// The length of the characters that both begin with, in bytes.
fn equal_bytes(old: impl Iterator<Item = char>, new: impl Iterator<Item = char>) -> usize {
    old.zip(new).take_while(|(old, new)| old == new).map(|(old, _)| old.len_utf8()).sum()
}

fn head(text: &str, count: usize) -> String {
    let cut = text.char_indices().nth(count).and_then(|(at, _)| text.get(..at));
    cut.map_or_else(|| text.to_owned(), |head| format!("{head}…"))
}

fn tail(text: &str, count: usize) -> String {
    let cut = text.char_indices().nth_back(count).and_then(|(at, c)| text.get(at + c.len_utf8()..));
    cut.map_or_else(|| text.to_owned(), |tail| format!("…{tail}"))
}

/// Both ends of a long text.
fn ends(text: &str) -> String {
    if text.chars().nth(WIDTH).is_none() {
        return text.to_owned();
    }
    head(text, WIDTH / 2) + tail(text, WIDTH / 2).trim_start_matches('…')
}
