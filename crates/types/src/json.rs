//! Operations on JSON texts. Texts are stored byte for byte as they were sent, and nothing here
//! rewrites more than it must.

use std::borrow::Cow;
use std::collections::HashMap;
use std::fmt;

use serde::de::{Deserializer as _, IgnoredAny, MapAccess, Visitor};
use serde::ser::Serializer;
use serde_json::value::RawValue;
use thiserror::Error;

#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum JsonError {
    #[error("not UTF-8 at byte {0}; JSON is UTF-8")]
    NotUtf8(usize),
    /// Arrays and objects are nested too deeply.
    #[error("nested more than {limit} deep")]
    TooDeep { limit: usize },
    #[error("not JSON: {0}")]
    Syntax(String),
}

/// Checks that `bytes` are one JSON text, nested at most `limit` deep (a scalar has depth 0).
pub fn check(bytes: &[u8], limit: usize) -> Result<&str, JsonError> {
    let text =
        std::str::from_utf8(bytes).map_err(|error| JsonError::NotUtf8(error.valid_up_to()))?;
    // Depth first: parsing may recurse.
    if deeper_than(bytes, limit) {
        return Err(JsonError::TooDeep { limit });
    }
    serde_json::from_str::<IgnoredAny>(text)
        .map_err(|error| JsonError::Syntax(error.to_string()))?;
    Ok(text)
}

/// About the number of values in a text, at any depth. The memory for its parsed form depends on that more than on its length.
pub fn count_values(bytes: &[u8]) -> usize {
    1 + outside_strings(bytes).filter(|byte| matches!(byte, b',' | b'[' | b'{')).count()
}

fn deeper_than(bytes: &[u8], limit: usize) -> bool {
    let mut depth = 0usize;
    for byte in outside_strings(bytes) {
        match byte {
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth = depth.saturating_sub(1),
            _ => {}
        }
        if depth > limit {
            return true;
        }
    }
    false
}

/// The bytes outside of string literals.
fn outside_strings(bytes: &[u8]) -> impl Iterator<Item = u8> + '_ {
    let mut strings = Strings::default();
    bytes.iter().copied().filter(move |byte| !strings.advance(*byte))
}

/// Follows a text to tell which bytes are in string literals, quotes included.
#[derive(Default)]
struct Strings {
    inside: bool,
    escaped: bool,
}

impl Strings {
    /// Whether the next byte is part of a string literal.
    fn advance(&mut self, byte: u8) -> bool {
        let inside = self.inside || byte == b'"';
        match byte {
            b'"' if !self.escaped => self.inside = !self.inside,
            b'\\' if self.inside && !self.escaped => {
                self.escaped = true;
                return inside;
            }
            _ => {}
        }
        self.escaped = false;
        inside
    }
}

/// Removes white space between tokens: for formats with one item on each line.
pub fn compact(text: &str) -> Cow<'_, str> {
    let blank = |byte: u8| matches!(byte, b' ' | b'\t' | b'\r' | b'\n');
    if !text.bytes().any(blank) {
        return Cow::Borrowed(text);
    }
    let mut strings = Strings::default();
    Cow::Owned(
        text.chars()
            .filter(|character| {
                // Non-ASCII characters only occur in strings; any such byte will do.
                let byte = u8::try_from(*character).unwrap_or(b'x');
                strings.advance(byte) || !blank(byte)
            })
            .collect(),
    )
}

/// The levels that [`pretty`] indents. Without a limit, the spaces would grow with the square of the depth.
const INDENTED_LEVELS: usize = 32;

/// Puts each member and element of the first 32 levels on a line of its own, for people. Tokens keep their bytes.
pub fn pretty(text: &str) -> String {
    let mut strings = Strings::default();
    let mut pretty = String::with_capacity(text.len() * 2);
    let mut depth = 0usize;
    let mut opened = false;
    let new_line = |pretty: &mut String, depth| {
        pretty.push('\n');
        pretty.extend(std::iter::repeat_n("  ", depth));
    };
    for character in compact(text).chars() {
        let is_structure = !strings.advance(u8::try_from(character).unwrap_or(b'x'));
        let closes = is_structure && matches!(character, '}' | ']');
        let is_indented = depth <= INDENTED_LEVELS;
        depth = depth.saturating_sub(usize::from(closes));
        // An empty object or array stays on its line.
        if is_indented && opened != closes {
            new_line(&mut pretty, depth);
        }
        pretty.push(character);
        opened = is_structure && matches!(character, '{' | '[');
        depth += usize::from(opened);
        match character {
            ',' if is_structure && is_indented => new_line(&mut pretty, depth),
            ':' if is_structure && is_indented => pretty.push(' '),
            _ => {}
        }
    }
    pretty
}

/// A member's name has a lone surrogate, which no patch can name.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("cannot be patched: {0}")]
pub struct PatchError(String);

/// Applies a JSON merge patch (RFC 7396). Members that the patch does not name keep their bytes and
/// their order. Both texts must have passed [`check`].
pub fn merge_patch(target: Option<&str>, patch: &str) -> Result<Box<RawValue>, PatchError> {
    let failed = |error: serde_json::Error| PatchError(error.to_string());
    if !is_object(patch) {
        return serde_json::from_str(patch).map_err(failed);
    }
    let mut members = match target.filter(|text| is_object(text)) {
        Some(text) => Members::parse(text).map_err(failed)?,
        None => Members::default(),
    };
    for (name, change) in Members::parse(patch).map_err(failed)?.entries.into_iter().flatten() {
        if change.get() == "null" {
            members.remove(&name);
        } else {
            let merged = merge_patch(members.get(&name), change.get())?;
            members.set(name, merged);
        }
    }
    serde_json::value::to_raw_value(&members).map_err(failed)
}

fn is_object(text: &str) -> bool {
    text.trim_start().starts_with('{')
}

/// The members of an object in their order, also those whose names repeat.
pub fn members(text: &str) -> serde_json::Result<Vec<(String, &RawValue)>> {
    struct Object;

    impl<'de> Visitor<'de> for Object {
        type Value = Vec<(String, &'de RawValue)>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an object")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
            std::iter::from_fn(|| map.next_entry().transpose()).collect()
        }
    }

    let mut parser = serde_json::Deserializer::from_str(text);
    let members = parser.deserialize_map(Object)?;
    parser.end().map(|()| members)
}

/// The members of an object in order, each value as sent. Of several with the same name, the last
/// one counts.
#[derive(Default)]
struct Members {
    entries: Vec<Option<(String, Box<RawValue>)>>,
    index: HashMap<String, usize>,
}

impl Members {
    fn parse(text: &str) -> serde_json::Result<Self> {
        let mut parsed = Self::default();
        for (name, value) in members(text)? {
            parsed.set(name, value.to_owned());
        }
        Ok(parsed)
    }

    fn get(&self, name: &str) -> Option<&str> {
        let entry = self.entries[*self.index.get(name)?].as_ref();
        entry.map(|(_, value)| value.get())
    }

    fn set(&mut self, name: String, value: Box<RawValue>) {
        if let Some(at) = self.index.get(&name) {
            self.entries[*at] = Some((name, value));
        } else {
            self.index.insert(name.clone(), self.entries.len());
            self.entries.push(Some((name, value)));
        }
    }

    fn remove(&mut self, name: &str) {
        if let Some(at) = self.index.remove(name) {
            self.entries[at] = None;
        }
    }
}

impl serde::Serialize for Members {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.entries.iter().flatten().map(|(name, value)| (name, value)))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::{Value, json};

    use super::*;

    fn any_json() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            Just(Value::Null),
            any::<bool>().prop_map(Value::from),
            any::<i64>().prop_map(Value::from),
            "[a-c\"\\\\ \n\t\u{0}é]{0,4}".prop_map(Value::from),
        ];
        leaf.prop_recursive(4, 32, 4, |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
                prop::collection::btree_map("[a-d]", inner, 0..4)
                    .prop_map(|map| Value::Object(map.into_iter().collect())),
            ]
        })
    }

    #[test]
    fn pretty_texts_have_one_member_or_element_a_line() {
        let text = r#"{"a:b":[1.50,{}],"c":{"d":"x, \"{"},"e":[]}"#;
        let lines = [
            "{",
            r#"  "a:b": ["#,
            "    1.50,",
            "    {}",
            "  ],",
            r#"  "c": {"#,
            r#"    "d": "x, \"{""#,
            "  },",
            r#"  "e": []"#,
            "}",
        ];
        assert_eq!(pretty(text), lines.join("\n"));
        assert_eq!(pretty(" 7 "), "7");
    }

    #[test]
    fn deep_levels_of_a_pretty_text_share_one_line() {
        let inner = r#"{"a":[1,"#.repeat(1_000) + "2" + &"]}".repeat(1_000);
        let pretty = pretty(&("[".repeat(32) + &inner + &"]".repeat(32)));
        assert_eq!(pretty.lines().count(), 65);
        assert_eq!(pretty.lines().nth(32), Some(&*("  ".repeat(32) + &inner)));
    }

    proptest! {
        #[test]
        fn pretty_texts_differ_in_white_space_only(value in any_json()) {
            let text = value.to_string();
            let pretty = pretty(&text);
            prop_assert_eq!(compact(&pretty), compact(&text));
        }
    }

    /// RFC 7396, section 2, as it is written there.
    fn model(target: &Value, patch: &Value) -> Value {
        let Value::Object(changes) = patch else { return patch.clone() };
        let mut object = target.as_object().cloned().unwrap_or_default();
        for (name, change) in changes {
            if change.is_null() {
                object.remove(name);
            } else {
                let merged = model(object.get(name).unwrap_or(&Value::Null), change);
                object.insert(name.clone(), merged);
            }
        }
        Value::Object(object)
    }

    proptest! {
        #[test]
        fn a_merge_patch_follows_the_rfc(target in any_json(), patch in any_json()) {
            let merged = merge_patch(Some(&target.to_string()), &patch.to_string()).unwrap();
            prop_assert_eq!(serde_json::from_str::<Value>(merged.get()).unwrap(), model(&target, &patch));
        }

        #[test]
        fn compacting_changes_white_space_alone(value in any_json()) {
            let pretty = serde_json::to_string_pretty(&value).unwrap();
            prop_assert_eq!(compact(&pretty), value.to_string());
        }

        #[test]
        fn any_bytes_are_json_or_an_error(bytes in prop::collection::vec(any::<u8>(), 0..60)) {
            let ours = check(&bytes, 128).is_ok();
            let theirs = serde_json::from_slice::<Box<RawValue>>(&bytes).is_ok();
            prop_assert_eq!(ours, theirs);
        }
    }

    #[test]
    fn what_a_patch_does_not_name_keeps_its_bytes() {
        let target = r#"{"b": 1.00, "a": {"x" : 1e400, "y":2}, "z": "é"}"#;
        let merged = merge_patch(Some(target), r#"{"a":{"y":null,"w": 3 }}"#).unwrap();
        assert_eq!(merged.get(), r#"{"b":1.00,"a":{"x":1e400,"w":3},"z":"é"}"#);
    }

    #[test]
    fn nulls_of_a_patch_on_nothing_are_dropped() {
        let merged = merge_patch(None, r#"{"a":{"b":null,"c":1}}"#).unwrap();
        assert_eq!(serde_json::from_str::<Value>(merged.get()).unwrap(), json!({"a": {"c": 1}}));
    }

    #[test]
    fn the_deepest_nesting_is_accepted_and_one_more_is_not() {
        let nested = |depth| format!("{}1{}", "[".repeat(depth), "]".repeat(depth));
        assert!(check(nested(128).as_bytes(), 128).is_ok());
        let over = nested(129);
        assert_eq!(check(over.as_bytes(), 128), Err(JsonError::TooDeep { limit: 128 }));
        assert!(check(br#"["[[[", "\"[["]"#, 1).is_ok());
    }

    #[test]
    fn errors_have_the_position() {
        let syntax = check(b"{\"a\":}", 9).unwrap_err();
        assert_eq!(syntax.to_string(), "not JSON: expected value at line 1 column 6");
        assert_eq!(check(b"\"\xff\"", 9), Err(JsonError::NotUtf8(1)));
        assert!(check(b"", 9).is_err());
        assert!(check(b"1 2", 9).is_err());
    }
}
