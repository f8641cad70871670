//! The released forms of what now returns a [`Diagnostic`]. Their messages are those of `kvs import`.

use kvs_system::text::{TextReader, escaped};
use serde_json::value::RawValue;

use super::formats::{Content, Entry, Format, Interrupted, Item, Options, Syntax};
use super::steps::{KeyWrite, write_of, writes};
use super::{Keys, Record, Repeats, checkout_fault, first_repeated_name};
use crate::diagnostic::{Audience, Diagnostic, Remedy};

/// The next thing in a file.
#[derive(Clone, Debug, PartialEq)]
pub enum Found {
    Entry(Entry),
    /// An entry that has no meaning here.
    LeftOut {
        name: String,
        /// What it is, in the singular.
        kind: &'static str,
    },
    /// What is wrong, with its position.
    Invalid(String),
    /// What the user may not expect, with its position.
    Note(String),
}

pub type Entries<'a> = Box<dyn Iterator<Item = Result<Found, Interrupted>> + 'a>;

/// What to do with the next part of a source.
#[derive(Debug)]
pub enum Step {
    Write {
        line: u64,
        record: Record,
        /// Of its text, in bytes.
        length: usize,
    },
    LeftOut {
        name: String,
        kind: &'static str,
    },
    /// What is wrong, with its position.
    Invalid(String),
    /// What the user may not expect, with its position.
    Note(String),
}

/// Errors and steps of a file, in its order.
pub(crate) type Steps = Box<dyn Iterator<Item = Result<Step, Interrupted>>>;

/// Reads a file of this format. Its names become keys by the rules of `keys`.
pub fn read(format: Format, text: TextReader<'static>, options: &Options, keys: Keys) -> Steps {
    read_below(String::new(), format, text, options, keys)
}

/// As [`read`], for a file of a folder: the segments of `above` precede each of its names.
pub fn read_below(
    above: String,
    format: Format,
    text: TextReader<'static>,
    options: &Options,
    keys: Keys,
) -> Steps {
    Box::new(writes(above, format, text, options, keys).map(|item| item.map(step)))
}

/// As [`read`], for entries from elsewhere.
pub fn steps(
    entries: Entries<'static>,
    keys: Keys,
) -> impl Iterator<Item = Result<Step, Interrupted>> {
    entries.map(move |found| {
        Ok(match found? {
            Found::Entry(entry) => step(write_of(entry, &keys)),
            Found::LeftOut { name, kind } => Step::LeftOut { name, kind },
            Found::Invalid(message) => Step::Invalid(message),
            Found::Note(message) => Step::Note(message),
        })
    })
}

fn step(item: Item<KeyWrite>) -> Step {
    match item {
        Item::Entry(KeyWrite { line, record, length }) => Step::Write { line, record, length },
        Item::LeftOut { name, kind } => Step::LeftOut { name, kind },
        Item::Invalid(diagnostic) => Step::Invalid(message(diagnostic)),
        Item::Note(diagnostic) => Step::Note(message(diagnostic)),
    }
}

#[expect(clippy::needless_pass_by_value, reason = "it is the argument of `map_err`")]
fn message(diagnostic: Diagnostic) -> String {
    diagnostic.sentence(Audience::Import)
}

/// The position of a record in messages.
pub fn place(line: u64, key: &str) -> String {
    let key = escaped(key);
    if line == 0 { format!("key {key}") } else { format!("line {line}: key {key}") }
}

/// Refuses what Git leaves in place of the content of a file. The text may be only the start of the file.
pub fn check_checkout(text: &str) -> Result<(), String> {
    checkout_fault(text).map_or(Ok(()), |fault| Err(message(fault)))
}

/// Describes the first name that occurs twice in one object. The text may be only the start of the file.
pub fn repeated_name(json: &str) -> Option<String> {
    first_repeated_name(json).map(message)
}

impl Syntax {
    /// Converts one document. The aliases of YAML may add `max_expansion` bytes.
    pub fn to_json(self, text: &str, max_expansion: usize) -> Result<Box<RawValue>, String> {
        self.convert(text, max_expansion).map_err(message)
    }

    /// Converts YAML with any number of documents to an array of them.
    pub fn yaml_documents(text: &str, max_expansion: usize) -> Result<Box<RawValue>, String> {
        Self::convert_documents(text, max_expansion).map_err(message)
    }
}

impl Content {
    /// The value of a file in a folder. It has the bytes of the file without a byte-order mark, except that JSON, YAML and
    /// TOML are converted to UTF-8. The error names the line.
    pub fn of_file(name: &str, bytes: &[u8]) -> Result<Self, String> {
        Self::of_file_within(name, bytes, None).map_err(message)
    }
}

impl Keys {
    /// The option that would make an invalid name a key.
    pub fn advice(name: &str) -> Option<String> {
        let Remedy::Rename(rule) = Self::remedy(name)? else { return None };
        Some(format!("--rename {rule}"))
    }
}

impl Repeats {
    /// Returns whether the message is the first of its cause, and so is to be shown. A message can begin with its place:
    /// `file a.csv: line 3: key a/b: …`.
    pub fn add(&mut self, message: &str) -> bool {
        let (file, rest) = split_off(message, "file ");
        let (line, rest) = split_off(rest, "line ");
        let (key, cause) = split_off(rest, "key ");
        let name = key.and_then(|key| key.strip_prefix("key "));
        self.add_at(file.or(key).or(line).unwrap_or_default().to_owned(), name, cause)
    }
}

fn split_off<'a>(message: &'a str, start: &str) -> (Option<&'a str>, &'a str) {
    let parts = message.split_once(": ").filter(|_| message.starts_with(start));
    parts.map_or((None, message), |(part, rest)| (Some(part), rest))
}
