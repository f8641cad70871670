//! What to write for each part of a file.

use kvs_client::{JSON_CONTENT_TYPE, Value};
use kvs_system::text::TextReader;

use super::formats::{self, Content, Entry, Format, Interrupted, Item, Options};
use super::keys::Keys;
use super::record::{Effect, Expiry, Record};
use super::records::{RawRecord, Records};
use crate::diagnostic::{Diagnostic, Remedy};

/// The bytes at the start by which a format is recognised.
const SAMPLE: usize = 64 << 10;
/// The bytes that hold any single ConfigMap or Secret: 1 MiB of values, all of them escaped.
const MANIFEST_SAMPLE: usize = 8 << 20;
/// The most bytes of a list of manifests.
const LIST_SAMPLE: usize = 256 << 20;

#[derive(Debug)]
pub struct KeyWrite {
    /// Where its entry begins, counted from 1; 0 if that is unknown.
    pub line: u64,
    pub record: Record,
    /// Of its text, in bytes.
    pub length: usize,
}

/// The writes and errors of a file, in its order.
pub type Writes = Box<dyn Iterator<Item = Result<Item<KeyWrite>, Interrupted>>>;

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

/// Reads a file of this format. The segments of `above` precede its names, which become keys by the rules of `keys`.
pub fn writes(
    above: String,
    format: Format,
    text: TextReader<'static>,
    options: &Options,
    keys: Keys,
) -> Writes {
    if format == Format::Kvs {
        return Box::new(records(text, above, keys));
    }
    Box::new(formats::read(format, text, options).map(move |item| {
        Ok(item?.and_then(|mut entry| {
            move_below(&above, &mut entry.name);
            write_of(entry, &keys)
        }))
    }))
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
) -> impl Iterator<Item = Result<Item<KeyWrite>, Interrupted>> {
    let mut records = Records::new(text);
    std::iter::from_fn(move || {
        let raw = match records.next() {
            Ok(raw) => raw?,
            Err(error) => return Some(Err(Interrupted { line: records.line(), error })),
        };
        Some(Ok(parse(raw, &above, &keys).map_or_else(Item::Invalid, Item::Entry)))
    })
}

fn parse(raw: RawRecord, above: &str, keys: &Keys) -> Result<KeyWrite, Diagnostic> {
    let text = raw.text?;
    let mut record = Record::parse(&text).map_err(|error| error.diagnostic(raw.line))?;
    move_below(above, &mut record.key);
    // The node checks keys too, so those that are not moved stay as they are.
    if !keys.is_identity() {
        record.key = key(keys, &record.key, raw.line)?;
    }
    Ok(KeyWrite { line: raw.line, record, length: text.len() })
}

pub fn write_of(entry: Entry, keys: &Keys) -> Item<KeyWrite> {
    write(entry, keys).map_or_else(Item::Invalid, Item::Entry)
}

fn write(entry: Entry, keys: &Keys) -> Result<KeyWrite, Diagnostic> {
    let Entry { line, name, content, flags } = entry;
    if name.is_empty() && keys.under.is_empty() {
        return Err(Diagnostic::new("this is one value").with_remedy(Remedy::Key));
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
    Ok(KeyWrite { line, record, length })
}

fn key(keys: &Keys, name: &str, line: u64) -> Result<String, Diagnostic> {
    keys.key(name).map_err(|error| {
        Diagnostic::new(error.to_string())
            .at_line(line)
            .of_key(name)
            .with_remedy(Keys::remedy(name))
    })
}
