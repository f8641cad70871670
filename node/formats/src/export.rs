//! Writes keys as files of other programs. For `kvs export` and the web console.

mod archive;
mod dialect;
mod document;
mod variables;

#[cfg(test)]
mod tests;

use std::io::{self, Write};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kvs_client::TreeItem;
use kvs_types::{VersionId, flags};

pub use self::archive::Archive;
pub use self::dialect::{Dialect, is_run_by_shell};
use kvs_system::text::{escaped, readable};

use self::document::{Document, Syntax};
use self::variables::Variables;
use crate::import::{Content, quoted};

/// The file with the value of a key that has keys below it, and so is a folder. No key has this name.
pub const OWN_VALUE: &str = "_";

/// The file in a folder that lists, one path a line, the files that an import stores without checking them. An export
/// writes it for values that do not fit their names, such as text in the key `notes.json`.
pub const VERBATIM_LIST: &str = ".kvs-verbatim";

/// How many times its own size the aliases of a value may add while it is checked. Any reader can ask a node for an export.
const MAX_GROWTH: usize = 16;

/// Whether an import might refuse, change or skip the file of a key, unless the key is in [`VERBATIM_LIST`].
pub fn needs_verbatim(name: &str, bytes: &[u8]) -> bool {
    let content = Content::of_file(name, bytes, Some(bytes.len().saturating_mul(MAX_GROWTH)));
    let is_hidden = name.split('/').any(|segment| segment.starts_with('.'));
    is_hidden || is_leftover(name) || !content.is_ok_and(|content| content.as_bytes() == bytes)
}

/// Whether editors, merge tools or file managers create files with the name that ends this path.
pub fn is_leftover(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or(path).to_ascii_lowercase();
    ["~", ".bak", ".orig", ".rej", ".swp", ":zone.identifier"].iter().any(|end| name.ends_with(end))
        || name.starts_with('#') && name.ends_with('#')
        || name.starts_with("~$")
        || ["thumbs.db", "desktop.ini"].contains(&name.as_str())
}

/// Formats in which all keys are one text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Consul,
    Json,
    Yaml,
    /// Without a dialect, a value on which readers disagree is quoted for Docker Compose, and never so that a shell runs it.
    Env(Option<Dialect>),
}

/// Writes keys that come in the order of their paths.
#[derive(Debug)]
pub struct Writer<W>(Kind<W>);

#[derive(Debug)]
enum Kind<W> {
    Consul {
        out: W,
        /// Of the keys so far.
        count: u64,
    },
    Document(Document<W>),
    Env(W, Variables),
}

impl<W: Write> Writer<W> {
    pub fn new(format: Format, out: W) -> Self {
        Self(match format {
            Format::Consul => Kind::Consul { out, count: 0 },
            Format::Json => Kind::Document(Document::new(out, Syntax::Json)),
            Format::Yaml => Kind::Document(Document::new(out, Syntax::Yaml)),
            Format::Env(dialect) => Kind::Env(out, Variables::new(dialect)),
        })
    }

    /// Writes a key. `name` is relative to the exported key, whose own name is empty. The inner error says which key the
    /// format cannot hold, and why.
    pub fn add(&mut self, name: &str, item: &TreeItem) -> io::Result<Result<(), String>> {
        let reason = |reason: &str| Err(format!("{}: {reason}", escaped(&item.key)));
        match &mut self.0 {
            Kind::Consul { out, count } => {
                let separator = if *count == 0 { "[" } else { "," };
                let (key, value) = (quoted(&item.key), STANDARD.encode(item.value.as_bytes()));
                let flags = flags::flags(VersionId::new(item.uuid));
                write!(out, "{separator}\n\t{{\n\t\t\"key\": {key},\n\t\t\"flags\": {flags},")?;
                write!(out, "\n\t\t\"value\": \"{value}\"\n\t}}")?;
                *count += 1;
            }
            Kind::Document(document) => match document::json(&item.value) {
                Some(json) => document.add(name, json)?,
                None => return Ok(reason("its value is not text")),
            },
            Kind::Env(out, variables) => match variables.line(name, &item.value) {
                Ok(line) => out.write_all(line.as_bytes())?,
                Err(error) => return Ok(reason(&error)),
            },
        }
        Ok(Ok(()))
    }

    /// What the reader of the text may get wrong, although no key is left out for it.
    pub fn warning(&self) -> Option<String> {
        match &self.0 {
            Kind::Env(_, variables) => variables.warning(),
            Kind::Consul { .. } | Kind::Document(_) => None,
        }
    }

    /// Completes the text, and returns what it was written to.
    pub fn finish(self) -> io::Result<W> {
        let mut out = match self.0 {
            Kind::Consul { mut out, count } => {
                out.write_all(if count == 0 { b"[]\n" } else { b"\n]\n" })?;
                out
            }
            Kind::Document(document) => document.finish()?,
            Kind::Env(out, _) => out,
        };
        out.flush()?;
        Ok(out)
    }
}

/// Bytes as text, which can have control characters if its type says that it is text.
fn text<'a>(content_type: &str, data: &'a [u8]) -> Option<&'a str> {
    if data.is_empty() || content_type.starts_with("text/") {
        std::str::from_utf8(data).ok()
    } else {
        readable(data)
    }
}
