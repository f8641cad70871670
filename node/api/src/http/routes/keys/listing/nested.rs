//! Writes values as nested JSON objects, with a level for each segment of their keys.

use kvs_core::Key;

use super::rendered::{RenderedValue, quoted};

/// The member for the value of a key that has children. No segment can have this name.
const OWN_VALUE: &str = "_value";

/// Writes a tree from keys in order, so that the children of a key follow it directly.
pub(super) struct TreeWriter {
    text: Vec<u8>,
    /// The number of segments in the prefix, which the tree omits.
    skip: usize,
    /// The segments of the objects that are not closed yet.
    open: Vec<String>,
    /// The last value, with its segments. It is a leaf unless the next key is its child.
    pending: Option<(Vec<String>, Vec<u8>)>,
    /// Whether the innermost open object has members.
    has_members: bool,
    /// An upper bound on the size of the tree so far.
    used: usize,
    /// The most bytes that it may have.
    limit: usize,
}

impl TreeWriter {
    pub(super) fn new(skip: usize, limit: usize) -> Self {
        let open = Vec::new();
        let pending = None;
        Self { text: b"{".to_vec(), skip, open, pending, has_members: false, used: 0, limit }
    }

    /// Adds a value if it fits. The first one always does.
    pub(super) fn add(&mut self, key: &Key, value: &RenderedValue) -> bool {
        let segments: Vec<String> = key.segments().skip(self.skip).map(quoted).collect();
        let used = self.used + max_size(&segments, value.len());
        if self.used > 0 && used > self.limit {
            return false;
        }
        self.used = used;
        self.write_pending(&segments);
        let mut text = Vec::with_capacity(value.len());
        value.push_value(&mut text);
        self.pending = Some((segments, text));
        true
    }

    pub(super) const fn size(&self) -> usize {
        self.used
    }

    /// Closes the tree.
    pub(super) fn finish(mut self) -> Vec<u8> {
        self.write_pending(&[]);
        self.close_to(0);
        self.text.push(b'}');
        self.text
    }

    /// Writes the pending value, as `_value` of an object if `next` is its child.
    fn write_pending(&mut self, next: &[String]) {
        let Some((segments, value)) = self.pending.take() else { return };
        // The value of the prefix itself has no segments.
        let has_children =
            segments.is_empty() || next.len() > segments.len() && next.starts_with(&segments);
        let objects = if has_children { &segments[..] } else { &segments[..segments.len() - 1] };
        self.open_objects(objects);
        let own = format!("\"{OWN_VALUE}\"");
        let name = if has_children { &own } else { &segments[segments.len() - 1] };
        self.push_name(name);
        self.text.extend_from_slice(&value);
    }

    /// Closes and opens objects until those of `segments` are open.
    fn open_objects(&mut self, segments: &[String]) {
        let common = self.open.iter().zip(segments).take_while(|(a, b)| a == b).count();
        self.close_to(common);
        for segment in &segments[common..] {
            self.push_name(segment);
            self.text.push(b'{');
            self.has_members = false;
            self.open.push(segment.clone());
        }
    }

    fn close_to(&mut self, depth: usize) {
        while self.open.len() > depth {
            self.open.pop();
            self.text.push(b'}');
            self.has_members = true;
        }
    }

    fn push_name(&mut self, quoted: &str) {
        if self.has_members {
            self.text.push(b',');
        }
        self.text.extend_from_slice(quoted.as_bytes());
        self.text.push(b':');
        self.has_members = true;
    }
}

/// The most bytes that a value adds: its own and, for each segment, the name, `:{`, `,` and `}`.
fn max_size(segments: &[String], value: usize) -> usize {
    let names: usize = segments.iter().map(|segment| segment.len() + 4).sum();
    value + names + OWN_VALUE.len() + 4
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tree(skip: usize, limit: usize, entries: &[(&str, &'static str)]) -> (String, usize) {
        let mut tree = TreeWriter::new(skip, limit);
        let added = entries.iter().take_while(|(key, json)| {
            tree.add(&Key::client(key).unwrap(), &RenderedValue::Json((*json).into()))
        });
        let count = added.count();
        (String::from_utf8(tree.finish()).unwrap(), count)
    }

    #[test]
    fn segments_become_objects_and_a_value_with_keys_below_it_is_named_value() {
        let entries = [
            ("a", "1"),
            ("a/b/c", "2"),
            ("a/b/d", "[ 3 ]"),
            ("a/e", "4"),
            ("f/g", "5"),
            ("h", "6"),
        ];
        let (text, _) = tree(0, 1 << 20, &entries);
        let expected = r#"{"a":{"_value":1,"b":{"c":2,"d":[ 3 ]},"e":4},"f":{"g":5},"h":6}"#;
        assert_eq!(text, expected);
    }

    #[test]
    fn the_prefix_is_left_out_and_names_are_escaped() {
        let (text, _) = tree(1, 1 << 20, &[("a/q\"", "1"), ("a/z", "2")]);
        assert_eq!(text, r#"{"q\"":1,"z":2}"#);
        assert_eq!(tree(0, 1 << 20, &[]).0, "{}");
        assert_eq!(tree(1, 1 << 20, &[("a", "0")]).0, r#"{"_value":0}"#);
        assert_eq!(tree(1, 1 << 20, &[("a", "0"), ("a/z", "2")]).0, r#"{"_value":0,"z":2}"#);
    }

    #[test]
    fn a_tree_that_is_full_takes_nothing_more_but_always_the_first() {
        let entries = [("a", "1"), ("b", "2"), ("c", "3")];
        assert_eq!(tree(0, 0, &entries), (r#"{"a":1}"#.to_owned(), 1));
        let three = 3 * max_size(&[quoted("a")], 1);
        assert_eq!(tree(0, three, &entries).1, 3);
        assert_eq!(tree(0, three - 1, &entries).1, 2);
    }
}
