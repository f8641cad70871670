//! What differs between two values: JSON, YAML and TOML by field, other text by line, and other bytes by size.
//!
//! All texts in the results are short, unless [`Extent::Full`] is asked for, and have their control characters escaped, so they can be printed as they are.

mod excerpts;
mod fields;
mod search;
mod secrets;
#[cfg(test)]
mod tests;

use std::fmt;
use std::hash::Hash;
use std::time::{Duration, Instant};

use kvs_client::{JSON_CONTENT_TYPE, Value};
use kvs_formats::import::{Syntax, quoted};
use kvs_system::text::escaped;
use serde::Serialize;
use serde_json::value::RawValue;
use similar::Algorithm;
use similar::algorithms::{Capture, Replace, diff_slices_deadline};

use self::fields::Node;
pub use self::search::{Match, Needle};
use self::secrets::is_suspect;
pub use self::secrets::{Reveal, looks_secret};
use crate::format::{excerpt, readable};

/// The most changes that are listed for one value.
const MAX_CHANGES: usize = 50;
/// After this time, lines and elements are paired by position. The result is then still true, but longer.
pub(crate) const MAX_ALIGNMENT: Duration = Duration::from_millis(200);
/// The bytes that the aliases of YAML may add. A document that needs more is compared by line.
const MAX_EXPANSION: usize = 4 << 20;
const HIDDEN: &str = "(hidden)";

/// How much of long values is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Extent {
    Short,
    Full,
}

/// The differences between two values. It has no changes only if [`is_same`] holds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Difference {
    pub changes: Vec<Change>,
    /// The number of further changes, which are not listed.
    pub omitted: usize,
}

/// One difference. `old` is absent for what is added, and `new` for what is removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Change {
    /// The path is written as in jq, such as `.hosts[2].name`. It is empty for the whole value.
    Field {
        path: String,
        old: Option<String>,
        new: Option<String>,
    },
    /// Lines are counted from 1, in the new text unless the line is removed.
    Line {
        number: usize,
        old: Option<String>,
        new: Option<String>,
    },
    /// One of the values is not text.
    Bytes {
        old_size: usize,
        new_size: usize,
    },
    ContentType {
        old: String,
        new: String,
    },
    /// The fields are equal.
    Formatting,
    /// The lines are equal.
    LineEndings,
}

impl Difference {
    /// A line for each change, such as `.limit: 20 -> 50`.
    pub fn lines(&self) -> Vec<String> {
        let more = (self.omitted > 0).then(|| format!("and {} more", self.omitted));
        self.changes.iter().map(Change::to_string).chain(more).collect()
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (place, old, new) = match self {
            Self::Field { path, old, new } if path.is_empty() => (String::new(), old, new),
            Self::Field { path, old, new } => (format!("{path}: "), old, new),
            Self::Line { number, old, new } => (format!("line {number}: "), old, new),
            Self::Bytes { old_size, new_size } => {
                return write!(f, "{old_size} bytes -> {new_size} other bytes");
            }
            Self::ContentType { old, new } => return write!(f, "content type: {old} -> {new}"),
            Self::Formatting => {
                return f.write_str("the same data; formatting, order or comments differ");
            }
            Self::LineEndings => return f.write_str("the same lines; line endings differ"),
        };
        match (old, new) {
            (Some(old), Some(new)) => write!(f, "{place}{old} -> {new}"),
            (Some(old), None) => write!(f, "{place}removed {old}"),
            (None, new) => write!(f, "{place}added {}", new.as_deref().unwrap_or_default()),
        }
    }
}

/// Whether writing `new` would leave a value that was read as it is. A read omits the white space around JSON.
pub fn is_same(stored: &Value, new: &Value) -> bool {
    stored.content_type() == new.content_type() && content(stored) == content(new)
}

fn content(value: &Value) -> &[u8] {
    let is_json = value.content_type() == JSON_CONTENT_TYPE;
    if is_json { value.as_bytes().trim_ascii() } else { value.as_bytes() }
}

/// Compares two values of `key`, whose name only matters to [`Reveal::ExceptSecrets`].
pub fn between(key: &str, old: &Value, new: &Value, reveal: Reveal) -> Difference {
    compare(key, [old, new], reveal, Extent::Short)
}

pub(crate) fn compare(
    key: &str,
    [old, new]: [&Value; 2],
    reveal: Reveal,
    extent: Extent,
) -> Difference {
    let deadline = (tokio::time::Instant::now() + MAX_ALIGNMENT).into_std();
    let mut comparison = Comparison { difference: Difference::default(), deadline, extent };
    if old.content_type() != new.content_type() {
        let [old, new] = [old, new].map(|value| escaped(value.content_type()).to_string());
        comparison.add(|_| Change::ContentType { old, new });
    }
    if content(old) != content(new) && old.as_bytes() != new.as_bytes() {
        comparison.values(old, new, reveal.within(key));
    }
    comparison.difference
}

/// Whether previews hide any part of a value, including its comments.
pub fn has_secret(key: &str, value: &Value) -> bool {
    let reveal = Reveal::ExceptSecrets;
    let in_value = || {
        let json = to_json(value, syntax(value), reveal);
        let is_json = json.is_some() && syntax(value) == Some(Syntax::Json);
        json.is_some_and(|json| Node::parse(&json).has_secret())
            || !is_json && text(value).is_some_and(|text| hides(text, reveal))
    };
    is_named_secret(key) || is_suspect(value.as_bytes()) && in_value()
}

pub(crate) fn is_named_secret(key: &str) -> bool {
    is_suspect(key.as_bytes()) && looks_secret(key)
}

/// The beginning of a value in a list. Unlike in a [`summary`], one without secrets is shown as it was written.
pub fn preview(key: &str, value: &Value, reveal: Reveal) -> String {
    let is_open = reveal == Reveal::ExceptSecrets && !has_secret(key, value);
    summary(key, value, if is_open { Reveal::All } else { reveal })
}

/// The beginning of a value that is added or deleted as a whole.
pub fn summary(key: &str, value: &Value, reveal: Reveal) -> String {
    let reveal = reveal.within(key);
    if reveal != Reveal::ExceptSecrets {
        return if reveal == Reveal::All { excerpt(value) } else { HIDDEN.to_owned() };
    }
    if let Some(json) = to_json(value, syntax(value), reveal) {
        return excerpts::start(&Node::parse(&json).show(reveal));
    }
    if hides(text(value).unwrap_or_default(), reveal) { HIDDEN.to_owned() } else { excerpt(value) }
}

/// A value that is added. In full, it can have several lines.
pub(crate) fn added(key: &str, value: &Value, reveal: Reveal, extent: Extent) -> String {
    if extent == Extent::Short || reveal.within(key) == Reveal::Nothing {
        return summary(key, value, reveal);
    }
    let text = whole(key, value, reveal).to_string();
    text.lines().map(|line| escaped(line).to_string()).collect::<Vec<_>>().join("\n")
}

/// A complete value without what must not be revealed. Unlike the other results here, it is not escaped.
#[derive(Debug, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Shown {
    Data(Box<RawValue>),
    Text(String),
}

pub fn whole(key: &str, value: &Value, reveal: Reveal) -> Shown {
    let reveal = reveal.within(key);
    let json = to_json(
        value,
        syntax(value).filter(|syntax| *syntax == Syntax::Json || reveal != Reveal::All),
        reveal,
    );
    let masked = json.map(|json| Node::parse(&json).show_with(reveal, &quoted(HIDDEN)));
    match (masked.and_then(|json| RawValue::from_string(json).ok()), text(value)) {
        (Some(json), _) => Shown::Data(json),
        (None, Some(text)) if !hides(text, reveal) => Shown::Text(text.to_owned()),
        (None, _) => Shown::Text(summary(key, value, reveal)),
    }
}

impl fmt::Display for Shown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Data(json) => f.write_str(&kvs_types::json::pretty(json.get())),
            Self::Text(text) => f.write_str(text),
        }
    }
}

/// A secret can span lines, and the name that shows it can be on another line.
fn hides(text: &str, reveal: Reveal) -> bool {
    text.lines().any(|line| reveal.in_line(line) == Reveal::Nothing)
}

fn syntax(value: &Value) -> Option<Syntax> {
    Syntax::of_content_type(value.content_type())
}

fn text(value: &Value) -> Option<&str> {
    if value.as_bytes().is_empty() { Some("") } else { readable(value.as_bytes()) }
}

/// YAML with several documents is treated as text, unless that would hide all its lines.
fn to_json(value: &Value, syntax: Option<Syntax>, reveal: Reveal) -> Option<Box<RawValue>> {
    let (syntax, text) = (syntax?, str::from_utf8(value.as_bytes()).ok()?);
    let is_hidden = || reveal == Reveal::ExceptSecrets && hides(text, reveal);
    syntax.convert(text, MAX_EXPANSION).ok().or_else(|| is_hidden().then(|| documents(value))?)
}

/// An array with the documents of YAML.
fn documents(value: &Value) -> Option<Box<RawValue>> {
    Syntax::convert_documents(
        text(value).filter(|_| syntax(value) == Some(Syntax::Yaml))?,
        MAX_EXPANSION,
    )
    .ok()
}

struct Comparison {
    difference: Difference,
    deadline: Instant,
    extent: Extent,
}

/// An item of each of two sequences, or of only one, with its position.
type Pair<'a, T> = [Option<(usize, &'a T)>; 2];

impl Comparison {
    fn add(&mut self, change: impl FnOnce(Extent) -> Change) {
        if self.extent == Extent::Full || self.difference.changes.len() < MAX_CHANGES {
            self.difference.changes.push(change(self.extent));
        } else {
            self.difference.omitted += 1;
        }
    }

    fn values(&mut self, old: &Value, new: &Value, reveal: Reveal) {
        let before = self.difference.changes.len();
        // Earlier releases stored YAML and TOML as plain text.
        let json =
            |value, other| to_json(value, syntax(value).or_else(|| syntax(other)), Reveal::All);
        let is_hidden =
            || reveal == Reveal::ExceptSecrets && (has_secret("", old) || has_secret("", new));
        let parsed = json(old, new)
            .zip(json(new, old))
            .or_else(|| is_hidden().then(|| documents(old).zip(documents(new)))?);
        let otherwise = if let Some((old, new)) = parsed {
            self.nodes("", Some(&Node::parse(&old)), Some(&Node::parse(&new)), reveal);
            Change::Formatting
        } else if let (Some(old), Some(new)) = (text(old), text(new)) {
            self.lines(old, new, if is_hidden() { Reveal::Nothing } else { reveal });
            Change::LineEndings
        } else {
            Change::Bytes { old_size: old.as_bytes().len(), new_size: new.as_bytes().len() }
        };
        if self.difference.changes.len() == before {
            self.add(|_| otherwise);
        }
    }

    fn lines(&mut self, old: &str, new: &str, reveal: Reveal) {
        let has_secret = hides(old, reveal) || hides(new, reveal);
        let [old, new] = [old, new].map(|text| text.lines().collect::<Vec<_>>());
        for [old, new] in self.unequal_pairs(&old, &new) {
            self.add(|extent| {
                let number = new.or(old).map_or(0, |(at, _)| at + 1);
                let sides = [old, new].map(|side| side.map(|(_, line)| format!("\"{line}\"")));
                let [old, new] = excerpts::of_sides(sides, has_secret, extent);
                Change::Line { number, old, new }
            });
        }
    }

    /// Aligns two sequences, so that an insertion does not make all later items differ.
    fn unequal_pairs<'a, T: Ord + Hash>(&self, old: &'a [T], new: &'a [T]) -> Vec<Pair<'a, T>> {
        let mut capture = Replace::new(Capture::new());
        let Ok(()) =
            diff_slices_deadline(Algorithm::Myers, &mut capture, old, new, Some(self.deadline));
        let mut pairs = Vec::new();
        for operation in capture.into_inner().into_ops() {
            let (mut olds, mut news) = (operation.old_range(), operation.new_range());
            for _ in 0..olds.len().max(news.len()) {
                let sides = [(olds.next(), old), (news.next(), new)];
                let [old, new] = sides.map(|(at, items)| Some((at?, items.get(at?)?)));
                if old.map(|(_, item)| item) != new.map(|(_, item)| item) {
                    pairs.push([old, new]);
                }
            }
        }
        pairs
    }
}
