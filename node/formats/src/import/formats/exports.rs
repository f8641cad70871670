//! Exports with a record for each key: Consul, etcd, CouchDB.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kvs_system::text::TextReader;
use serde::Deserialize;
use serde_json::value::RawValue;

use super::super::records::{ReadError, Records};
use super::content::{members, object};
use super::{Content, Entry, Interrupted, Item, Items};
use crate::diagnostic::Diagnostic;

/// The bytes at the start in which the mark of an export is searched.
const SAMPLE: usize = 4 << 10;

pub(super) const CONSUL: Export = Export { of: "Consul", member: None, mark: "[", parse: consul };
pub(super) const ETCD: Export =
    Export { of: "etcd", member: Some("kvs"), mark: "\"header\"", parse: etcd };
pub(super) const COUCHDB: Export =
    Export { of: "CouchDB", member: Some("rows"), mark: "\"rows\"", parse: couchdb };

/// Parses one record.
type Parse = fn(&str) -> Result<Vec<Item>, Diagnostic>;

pub(super) struct Export {
    of: &'static str,
    /// The member that has the records, if they are within an object.
    member: Option<&'static str>,
    /// What even an export without keys has, unlike an error response or the empty output of a command that failed.
    mark: &'static str,
    parse: Parse,
}

impl Export {
    pub(super) fn read(self, mut text: TextReader<'_>) -> Items<'_> {
        let has_mark = String::from_utf8_lossy(&text.peek(SAMPLE)).contains(self.mark);
        let records = match self.member {
            Some(member) => Records::within(text, member),
            None => Records::new(text),
        };
        let mut entries = entries(records, self.parse).peekable();
        if has_mark || entries.peek().is_some() {
            return Box::new(entries);
        }
        let reason = format!("this is not an export of {}: it has no `{}`", self.of, self.mark);
        Box::new(std::iter::once(Ok(Item::Invalid(reason.into()))))
    }
}

fn entries(mut records: Records<'_>, parse: Parse) -> Items<'_> {
    let next = move || match records.next() {
        Ok(record) => record.map(|record| Ok((record.line, record.text))),
        Err(error) => Some(Err(Interrupted { line: records.line(), error })),
    };
    Box::new(std::iter::from_fn(next).flat_map(move |record| match record {
        Ok((line, text)) => found(line, text, parse).into_iter().map(Ok).collect(),
        Err(interrupted) => vec![Err(interrupted)],
    }))
}

fn found(line: u64, text: Result<String, ReadError>, parse: Parse) -> Vec<Item> {
    let parsed = match text {
        Ok(text) => parse(&text).map_err(|reason| reason.at_line(line)),
        Err(error) => Err(error.into()),
    };
    let with_line = |found| match found {
        Item::Entry(entry) => Item::Entry(Entry { line, ..entry }),
        other => other,
    };
    match parsed {
        Ok(found) => found.into_iter().map(with_line).collect(),
        Err(message) => vec![Item::Invalid(message)],
    }
}

fn parsed<'a, T: Deserialize<'a>>(text: &'a str) -> Result<T, Diagnostic> {
    serde_json::from_str(text).map_err(|error| Diagnostic::from(&error))
}

fn decoded(name: &str, base64: Option<&str>) -> Result<Vec<u8>, Diagnostic> {
    let decoded = STANDARD.decode(base64.unwrap_or_default());
    decoded.map_err(|_error| Diagnostic::new("its value is not base64").of_key(name))
}

/// A value, or a folder marker: an empty value whose key ends with a slash.
fn entry(name: String, value: Vec<u8>, flags: Option<u64>) -> Item {
    if value.is_empty() && name.ends_with('/') {
        return Item::LeftOut { name, kind: "folder marker" };
    }
    Item::Entry(Entry { flags, ..Entry::new(0, name, Content::untyped(value)) })
}

/// `consul kv export` writes the names in lower case, the HTTP API as they are in Go.
#[derive(Deserialize)]
struct ConsulPair {
    #[serde(alias = "Key")]
    key: String,
    #[serde(alias = "Value")]
    value: Option<String>,
    #[serde(alias = "Flags")]
    flags: Option<u64>,
}

fn consul(text: &str) -> Result<Vec<Item>, Diagnostic> {
    let ConsulPair { key, value, flags } = parsed(text)?;
    let value = decoded(&key, value.as_deref())?;
    Ok(vec![entry(key, value, Some(flags.unwrap_or_default()))])
}

/// Keys and values are base64. Empty and zero fields are missing.
#[derive(Deserialize)]
struct EtcdPair {
    key: String,
    value: Option<String>,
    #[serde(default)]
    lease: i64,
}

fn etcd(text: &str) -> Result<Vec<Item>, Diagnostic> {
    let EtcdPair { key, value, lease } = parsed(text)?;
    let name = String::from_utf8(decoded(&key, Some(&key))?);
    let name = name.map_err(|error| {
        let name = String::from_utf8_lossy(error.as_bytes()).into_owned();
        Diagnostic::new("its name is not UTF-8").of_key(&name)
    })?;
    if lease != 0 {
        // A client of etcd renews it, and none renews the key here.
        return Ok(vec![Item::LeftOut { name, kind: "leased key" }]);
    }
    let value = decoded(&name, value.as_deref())?;
    Ok(vec![entry(name, value, None)])
}

#[derive(Deserialize)]
struct CouchRow<'a> {
    id: String,
    #[serde(borrow)]
    doc: Option<&'a RawValue>,
}

/// Members whose names begin with `_` belong to CouchDB.
fn couchdb(text: &str) -> Result<Vec<Item>, Diagnostic> {
    let CouchRow { id, doc } = parsed(text)?;
    if id.starts_with("_design/") {
        return Ok(vec![Item::LeftOut { name: id, kind: "design document" }]);
    }
    let doc = doc.and_then(|doc| members(doc.get()));
    let missing =
        || Diagnostic::new("its row has no `doc`; export with include_docs=true").of_key(&id);
    let doc = doc.ok_or_else(missing)?;
    let attached = doc.iter().filter(|(name, _)| name == "_attachments");
    let attached = attached.flat_map(|(_, files)| members(files.get()).unwrap_or_default());
    let left_out = |(file, _)| Item::LeftOut { name: format!("{id}/{file}"), kind: "attachment" };
    let mut found: Vec<_> = attached.map(left_out).collect();
    let json = object(doc.into_iter().filter(|(name, _)| !name.starts_with('_')));
    let content = RawValue::from_string(json).map_err(|error| Diagnostic::from(&error))?;
    found.push(Item::Entry(Entry::new(0, id, Content::Json(content))));
    Ok(found)
}
