//! Files of other programs, as keys and values.
//!
//! This needs neither a node nor files: bytes go in, [`Item`] comes out. Formats with a record for each key are read as
//! streams, so that memory does not grow with the file, as are JSON objects of which each leaf is a key. Other documents are
//! read whole.

mod bounded;
mod comments;
mod content;
mod detect;
mod differences;
mod document;
mod exports;
mod lines;
mod manifest;
mod parts;
mod position;
pub mod sops;
mod stored;
mod table;
mod variables;
mod yaml;

#[cfg(test)]
mod tests;

use std::{io, iter};

use serde_json::value::RawValue;

pub use self::comments::without_comments;
pub(super) use self::content::object;
pub use self::content::{Content, members, quoted};
pub use self::differences::differences;
pub use self::parts::{Part, Selection, ignored_by_merge, select};
pub use self::position::Position;
pub use self::stored::{Syntax, checkout_fault, first_repeated_name};
pub use self::table::Decimal;
pub use self::variables::{References, expand_references, referrers};
pub use self::yaml::is_empty_yaml;
use kvs_system::text::TextReader;

use crate::diagnostic::Diagnostic;

/// The size of the entries that [`checked`] keeps in memory.
const READ_AHEAD: usize = 4 << 20;

kvs_types::named! {
    /// A format that `kvs import` reads.
    Format {
        /// The records of `kvs export`.
        Kvs = "kvs",
        /// `consul kv export`, or the response of `/v1/kv/?recurse`.
        Consul = "consul",
        /// `etcdctl get --prefix --write-out=json`.
        Etcd = "etcd",
        /// An object of all keys, from `redis-cli --json`.
        Redis = "redis",
        /// The response of `_all_docs?include_docs=true`.
        CouchDb = "couchdb",
        Json = "json",
        Yaml = "yaml",
        Toml = "toml",
        /// Manifests of ConfigMaps and Secrets.
        Kubernetes = "kubernetes",
        Env = "env",
        Properties = "properties",
        Csv = "csv",
    }
}

impl Format {
    /// Recognises a format by the name of the file and the start of its text. The error is why none is certain.
    ///
    /// `takes_document` is whether a document could be imported at all, as one value or split.
    pub fn detect(name: &str, start: &str, takes_document: bool) -> Result<Self, &'static str> {
        detect::detect(name, start, takes_document)
    }

    /// The format that an extension such as `yml` stands for, whatever the file contains.
    pub fn of_extension(extension: &str) -> Option<Self> {
        match extension.to_ascii_lowercase().as_str() {
            "json" => Some(Self::Json),
            "yaml" | "yml" => Some(Self::Yaml),
            "toml" => Some(Self::Toml),
            "env" => Some(Self::Env),
            "properties" => Some(Self::Properties),
            "csv" | "tsv" => Some(Self::Csv),
            "ndjson" | "jsonl" => Some(Self::Kvs),
            _ => None,
        }
    }
}

/// How a file is read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Options {
    /// Whether each leaf of a document is a key of its own.
    pub split: bool,
    /// The column of a table that has the keys.
    pub key_column: Option<String>,
    /// How the numbers of a table are written.
    pub decimal: Option<Decimal>,
    /// The most bytes that the aliases of YAML may add, however long the file is.
    pub max_expansion: Option<usize>,
}

/// The next thing in a file.
#[derive(Clone, Debug, PartialEq)]
pub enum Item<T = Entry> {
    Entry(T),
    /// An entry that has no meaning here.
    LeftOut {
        name: String,
        /// What it is, in the singular.
        kind: &'static str,
    },
    Invalid(Diagnostic),
    /// What the user may not expect.
    Note(Diagnostic),
}

#[derive(Clone, Debug, PartialEq)]
pub struct Entry {
    /// Where the entry begins, counted from 1; 0 if it is unknown.
    pub line: u64,
    /// The name in the file, with `/` between segments. Empty if the whole file is one value.
    pub name: String,
    pub content: Content,
    /// The flags of Consul, if the format has them.
    pub flags: Option<u64>,
}

impl<T> Item<T> {
    /// Converts an entry, and passes everything else on.
    pub fn and_then<U>(self, convert: impl FnOnce(T) -> Item<U>) -> Item<U> {
        match self {
            Self::Entry(entry) => convert(entry),
            Self::LeftOut { name, kind } => Item::LeftOut { name, kind },
            Self::Invalid(diagnostic) => Item::Invalid(diagnostic),
            Self::Note(diagnostic) => Item::Note(diagnostic),
        }
    }
}

impl Item {
    /// In memory, roughly.
    fn size(&self) -> usize {
        let texts = match self {
            Self::Entry(entry) => entry.name.len() + entry.content.as_bytes().len(),
            Self::LeftOut { name, .. } => name.len(),
            Self::Invalid(diagnostic) | Self::Note(diagnostic) => diagnostic.cause.len(),
        };
        size_of::<Self>() + texts
    }
}

impl Entry {
    pub fn new(line: u64, name: impl Into<String>, content: Content) -> Self {
        Self { line, name: name.into(), content, flags: None }
    }
}

/// The file cannot be read from this line on.
#[derive(Debug)]
pub struct Interrupted {
    pub line: u64,
    pub error: io::Error,
}

pub(crate) type Items<'a> = Box<dyn Iterator<Item = Result<Item, Interrupted>> + 'a>;

/// Reads a file. The records of [`Format::Kvs`] are read by `super::record`.
pub(crate) fn read<'a>(format: Format, mut text: TextReader<'a>, options: &Options) -> Items<'a> {
    let parse: &dyn Fn(&str) -> Result<Box<RawValue>, Diagnostic> = match format {
        Format::Consul => return exports::CONSUL.read(text),
        Format::Etcd => return exports::ETCD.read(text),
        Format::CouchDb => return exports::COUCHDB.read(text),
        Format::Csv => return table::read(text, options),
        Format::Redis => return checked(document::redis(text)),
        Format::Env => return checked(variables::env(text)),
        Format::Properties => return checked(variables::properties(text)),
        Format::Json if options.split && document::is_plain_object(&mut text) => {
            return checked(document::split(text));
        }
        Format::Kubernetes => {
            return whole(text, |text| {
                Ok(Box::new(manifest::read(text, options.max_expansion)?.into_iter().map(Ok)))
            });
        }
        Format::Kvs | Format::Json => &document::json_with_comments,
        Format::Yaml => &|text| document::yaml(text, options.max_expansion),
        Format::Toml => &document::toml,
    };
    whole(text, |text| document::entries(parse(text)?, options.split))
}

/// Parses a whole text. An error concerns all of it.
fn whole(
    text: TextReader<'_>,
    parse: impl FnOnce(&str) -> Result<Items<'static>, Diagnostic>,
) -> Items<'_> {
    let found = match text.read_to_text() {
        Ok(text) => parse(&text),
        Err(error) => return Box::new(iter::once(Err(Interrupted { line: 1, error }))),
    };
    found.unwrap_or_else(|message| Box::new(iter::once(Ok(Item::Invalid(message)))))
}

/// Drops the entries before an error, if they are few: nothing is written then of a file that cannot be read to its end.
/// Ends after the first error.
fn checked(mut entries: Items<'_>) -> Items<'_> {
    let (mut first, mut size) = (Vec::new(), 0);
    while size < READ_AHEAD
        && let Some(found) = entries.next()
    {
        match found {
            Ok(found) => {
                size += found.size();
                first.push(Ok(found));
            }
            Err(Interrupted { error, .. }) => {
                return Box::new(iter::once(Err(Interrupted { line: 1, error })));
            }
        }
    }
    let mut is_over = false;
    let rest = entries.take_while(move |found| !std::mem::replace(&mut is_over, found.is_err()));
    Box::new(first.into_iter().chain(rest))
}
