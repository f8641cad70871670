//! What to write for each part of a file.

use kvs_client::{JSON_CONTENT_TYPE, Value};
use kvs_system::text::{TextReader, escaped};

use super::formats::{self, Content, Entries, Entry, Format, Found, Interrupted, Options};
use super::keys::Keys;
use super::record::{Effect, Expiry, Record};
use super::records::{RawRecord, Records};

/// The bytes at the start by which a format is recognised.
const SAMPLE: usize = 64 << 10;
/// The bytes that hold any single ConfigMap or Secret: 1 MiB of values, all of them escaped.
const MANIFEST_SAMPLE: usize = 8 << 20;
/// The most bytes of a list of manifests.
const LIST_SAMPLE: usize = 256 << 20;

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

impl Format {
    /// Recognises the format of a file by its name and its first bytes. The error is why none is certain.
    pub fn recognise(
        name: &str,
        text: &mut TextReader<'_>,
        options: &Options,
        keys: &Keys,
    ) -> Result<Self, &'static str> {
        let takes_document = options.split || !keys.under.is_empty();
        let mut sample = text.peek(SAMPLE);
        for (read, next) in [(SAMPLE, MANIFEST_SAMPLE), (MANIFEST_SAMPLE, LIST_SAMPLE)] {
            let start = String::from_utf8_lossy(&sample);
            let format = Self::detect(name, &start, takes_document);
            // kubectl prints the `kind` of a manifest after its data, and that of a list after its items.
            let may_be_manifest = matches!(format, Ok(Self::Json | Self::Yaml) | Err(_))
                && (read == SAMPLE || start.contains("apiVersion"));
            if sample.len() < read || !may_be_manifest {
                return format;
            }
            sample = text.peek(next);
        }
        Self::detect(name, &String::from_utf8_lossy(&sample), takes_document)
    }
}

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
    if format == Format::Kvs {
        return Box::new(records(text, above, keys));
    }
    let entries = formats::read(format, text, options).map(move |mut found| {
        if let Ok(Found::Entry(entry)) = &mut found {
            move_below(&above, &mut entry.name);
        }
        found
    });
    Box::new(steps(Box::new(entries), keys))
}

fn move_below(above: &str, name: &mut String) {
    if !above.is_empty() {
        *name = if name.is_empty() { above.to_owned() } else { format!("{above}/{name}") };
    }
}

/// The records of `kvs export`.
fn records(
    text: TextReader<'static>,
    above: String,
    keys: Keys,
) -> impl Iterator<Item = Result<Step, Interrupted>> {
    let mut records = Records::new(text);
    std::iter::from_fn(move || {
        let raw = match records.next() {
            Ok(raw) => raw?,
            Err(error) => return Some(Err(Interrupted { line: records.line(), error })),
        };
        Some(Ok(parse(raw, &above, &keys).unwrap_or_else(Step::Invalid)))
    })
}

/// Parses a record, or returns a message with the position of the error.
fn parse(raw: RawRecord, above: &str, keys: &Keys) -> Result<Step, String> {
    let text = raw.text.map_err(|error| error.to_string())?;
    let mut record = Record::parse(&text).map_err(|error| match error.position() {
        (below, Some(column)) => format!("line {}, column {column}: {error}", raw.line + below),
        (below, None) => format!("line {}: {error}", raw.line + below),
    })?;
    move_below(above, &mut record.key);
    // The node checks keys too, so those that are not moved stay as they are.
    if !keys.is_identity() {
        record.key = key(keys, &record.key, raw.line)?;
    }
    Ok(Step::Write { line: raw.line, record, length: text.len() })
}

/// As [`read`], for entries from elsewhere.
pub fn steps(
    entries: Entries<'static>,
    keys: Keys,
) -> impl Iterator<Item = Result<Step, Interrupted>> {
    entries.map(move |found| {
        Ok(match found? {
            Found::Entry(entry) => write(entry, &keys).unwrap_or_else(Step::Invalid),
            Found::LeftOut { name, kind } => Step::LeftOut { name, kind },
            Found::Invalid(message) => Step::Invalid(message),
            Found::Note(message) => Step::Note(message),
        })
    })
}

fn write(entry: Entry, keys: &Keys) -> Result<Step, String> {
    let Entry { line, name, content, flags } = entry;
    if name.is_empty() && keys.under.is_empty() {
        return Err(
            "this is one value: name its key with --under KEY, or make keys of its parts with \
                    --split"
                .to_owned(),
        );
    }
    let key = key(keys, &name, line)?;
    // As base64 in a batch.
    let length = key.len() + content.as_bytes().len() * 4 / 3;
    let value = match content {
        Content::Json(json) => Value::Json(json),
        Content::SpacedJson(text) => Value::bytes(JSON_CONTENT_TYPE, text),
        Content::Document(syntax, text) => Value::bytes(syntax.content_type(), text),
        Content::Text(text) => Value::bytes("text/plain; charset=utf-8", text),
        Content::Bytes(bytes) => Value::bytes("application/octet-stream", bytes),
    };
    let record =
        Record { key, value, expiry: Expiry::Never, flags, timestamp: None, effect: Effect::Write };
    Ok(Step::Write { line, record, length })
}

fn key(keys: &Keys, name: &str, line: u64) -> Result<String, String> {
    keys.key(name).map_err(|error| {
        let advice = Keys::advice(name).map(|advice| format!("; use {advice}"));
        format!("{}: {error}{}", place(line, name), advice.unwrap_or_default())
    })
}

/// The position of a record in messages.
pub fn place(line: u64, key: &str) -> String {
    let key = escaped(key);
    if line == 0 { format!("key {key}") } else { format!("line {line}: key {key}") }
}
