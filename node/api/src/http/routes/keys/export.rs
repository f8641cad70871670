//! `/kv/{prefix}/_export`: a key and all keys below it as one file, as `kvs export` writes it.

use std::io;

use http::{HeaderName, HeaderValue};
use kvs_client::{JSON_CONTENT_TYPE, TreeItem};
use kvs_core::Prefix;
use kvs_formats::export::{Archive, Dialect, Format, Writer};
use kvs_storage::records::{Entry, TreeBounds};
use kvs_storage::store::StoreError;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::listing::rendered::api_value;
use super::listing::tree::MAX_DEPTH;
use crate::http::handler::response::with_type;
use crate::http::openapi::describe::{
    Description, anything, bytes, one_of, response_with, text, with_header,
};
use crate::http::routes::history::past::{self, ListTime};
use crate::http::{Call, HandlerResult, Problem};
use crate::operations::Error;
use crate::operations::room::Room;

const ZIP: &str = "application/zip";
const YAML: &str = "application/yaml";
const TEXT: &str = "text/plain; charset=utf-8";

/// Keys that are read at a time. Other requests are served in between.
const PAGE: usize = 5_000;
/// What a key takes in a file at most, besides its name and value.
const KEY_LENGTH: usize = 128;

/// The number of keys that the format cannot hold.
pub(crate) const LEFT_OUT: HeaderName = HeaderName::from_static("kvs-left-out");
/// The first of them with the reasons, percent-encoded.
pub(crate) const REASONS: HeaderName = HeaderName::from_static("kvs-left-out-reasons");
/// The most bytes of reasons. Proxies allow few kilobytes of headers.
const MAX_REASONS: usize = 2_000;

/// `GET /kv/{prefix}/_export`.
pub(crate) async fn write(mut call: Call, prefix: Prefix) -> HandlerResult {
    let dialect = call.query.take("dialect").map(|name| {
        let names = Dialect::ALL.map(Dialect::name).join(", ");
        let unknown = || Problem::query("dialect", format!("must be one of {names}"));
        Dialect::named(&name).ok_or_else(unknown)
    });
    let dialect = dialect.transpose()?;
    let (format, content_type) = match call.query.take("as").as_deref() {
        None | Some("json") => (Some(Format::Json), JSON_CONTENT_TYPE),
        Some("yaml") => (Some(Format::Yaml), YAML),
        Some("env") => (Some(Format::Env(dialect)), TEXT),
        Some("consul") => (Some(Format::Consul), JSON_CONTENT_TYPE),
        Some("zip") => (None, ZIP),
        Some(_) => {
            return Err(Problem::query("as", format!("must be one of {}", NAMES.join(", "))));
        }
    };
    let time = ListTime::take(&mut call)?;
    call.query.finish()?;
    let room = call.room();
    let export = room.fill(|room| collect(&call, &prefix, time, Export::new(format), room)).await?;
    let (left_out, reasons) = (export.left_out, export.reasons);
    let file = export.output.finish().map_err(|error| Error::Internal(error.to_string()))?;
    let mut response = with_type(content_type, room.hold(file));
    response.headers_mut().insert(LEFT_OUT, left_out.into());
    if let Ok(reasons) = HeaderValue::try_from(reasons.join(", ")) {
        response.headers_mut().insert(REASONS, reasons);
    }
    Ok(response)
}

async fn collect(
    call: &Call,
    prefix: &Prefix,
    time: ListTime,
    mut export: Export,
    room: Room,
) -> Result<Export, Problem> {
    let limit = call.database().settings().limits.answer_size.as_len();
    let bounds = TreeBounds { limit: PAGE, depth: MAX_DEPTH, own: true, bytes: limit };
    let mut after = None;
    loop {
        let of_page = room.clone();
        let read = time.view(call, prefix.clone(), move |view, prefix| {
            let add = |entry: &Entry| {
                Ok(export.add(prefix, entry, limit)? && of_page.cover(export.length))
            };
            let next = view.visit_tree(prefix, after.as_ref(), bounds, add)?;
            Ok((export, next))
        });
        (export, after) = read.await?;
        if export.length > limit {
            return Err(Error::TooLarge { what: "export", limit }.into());
        }
        if after.is_none() || !room.cover(export.length) {
            return Ok(export);
        }
    }
}

const NAMES: [&str; 5] = ["json", "yaml", "env", "consul", "zip"];

pub(crate) fn describe(operation: Description) -> Description {
    let formats = "The format: one JSON or YAML document with an object for each level, variables of a .env file, records \
                   for `consul kv import`, or a ZIP file with a file for each key (default: json).";
    let bodies = [
        (JSON_CONTENT_TYPE, anything()),
        (YAML, anything()),
        ("text/plain", text().into()),
        (ZIP, bytes().into()),
    ];
    let file = response_with("The file.", &bodies);
    let file = with_header(file, "kvs-left-out", "The number of keys that the format cannot hold.");
    let reasons = "The first of them with the reasons, percent-encoded and separated by commas.";
    past::describe_list(operation)
        .summary("Returns a key and all keys below it as one file, as `kvs export` does")
        .query("as", one_of(&NAMES), formats)
        .query(
            "dialect",
            one_of(&Dialect::ALL.map(Dialect::name)),
            "The program that reads the .env file (default: compose, but without values that a shell would run). \
             Other formats ignore it.",
        )
        .answers_with(200, with_header(file, "kvs-left-out-reasons", reasons))
        .refuses(&[409, 413])
}

enum Output {
    Text(Writer<Vec<u8>>),
    Archive(Box<Archive>),
}

impl Output {
    fn finish(self) -> io::Result<Vec<u8>> {
        match self {
            Self::Text(writer) => writer.finish(),
            Self::Archive(archive) => archive.finish(),
        }
    }
}

struct Export {
    output: Output,
    /// At least the length of the file so far.
    length: usize,
    left_out: u64,
    /// The first keys that were left out, percent-encoded.
    reasons: Vec<String>,
}

impl Export {
    /// Without a format of text, it is a ZIP file.
    fn new(format: Option<Format>) -> Self {
        let text = |format| Output::Text(Writer::new(format, Vec::new()));
        let output = format.map_or_else(|| Output::Archive(Box::default()), text);
        Self { output, length: 0, left_out: 0, reasons: Vec::new() }
    }

    /// Adds a key, unless the length exceeds its limit.
    fn add(&mut self, prefix: &Prefix, entry: &Entry, limit: usize) -> Result<bool, StoreError> {
        let item = item(entry)?;
        self.length += length(&item);
        if self.length > limit {
            return Ok(false);
        }
        let name = item.key.strip_prefix(prefix.as_str()).unwrap_or(&item.key);
        let name = name.trim_start_matches('/').to_owned();
        let added = match &mut self.output {
            Output::Text(writer) => writer.add(&name, &item),
            Output::Archive(archive) => archive.add(&name, item),
        };
        if let Err(reason) = added.map_err(|error| StoreError::Failed(error.to_string()))? {
            self.leave_out(&reason);
        }
        Ok(true)
    }

    fn leave_out(&mut self, reason: &str) {
        self.left_out += 1;
        let reason = utf8_percent_encode(reason, NON_ALPHANUMERIC).to_string();
        let length: usize = self.reasons.iter().map(String::len).sum();
        if length + reason.len() <= MAX_REASONS {
            self.reasons.push(reason);
        }
    }
}

/// The most that a key takes in a file. In documents, each element can have a line of its own, which is indented.
fn length(item: &TreeItem) -> usize {
    let value = item.value.as_bytes();
    let (mut depth, mut deepest, mut lines) = (0_usize, 0, 0);
    for byte in value {
        match byte {
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth = depth.saturating_sub(1),
            b',' | b'\n' | b'\\' => {}
            _ => continue,
        }
        lines += 1;
        deepest = deepest.max(depth);
    }
    let indent = 2 * (deepest + item.key.split('/').count());
    KEY_LENGTH + item.key.len() + value.len() + lines * indent
}

fn item(entry: &Entry) -> Result<TreeItem, StoreError> {
    let missing = || StoreError::Damaged(format!("{:?} has no value", entry.key));
    let value = api_value(&entry.version)?.ok_or_else(missing)?;
    Ok(TreeItem {
        key: entry.key.as_str().to_owned(),
        uuid: entry.version.uuid.uuid(),
        timestamp: entry.version.timestamp.millis().0,
        expires: entry.version.expires_at.map(|at| at.0),
        value,
    })
}
