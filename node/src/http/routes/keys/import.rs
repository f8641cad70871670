//! `/api/import`: what a file would write, for the import of the web console.

use std::collections::{BTreeMap, HashMap};
use std::io::Cursor;

use bytes::Bytes;
use kvs_client::{BatchItem, JSON_CONTENT_TYPE, ParsedFile, Value};
use kvs_core::UnixMillis;
use kvs_formats::import::{
    self, Effect, Expiry, Format, Keys, Options, Record, Rename, Repeats, Step,
};
use kvs_system::data_dir::is_rescue_file;
use kvs_system::text::{TextReader, is_gzip};
use utoipa::openapi::path::OperationBuilder;

use crate::http::handler::response::json;
use crate::http::handler::value;
use crate::http::openapi::describe::{Describe as _, bytes, one_of, switch, text};
use crate::http::{Call, HandlerResult, Problem};

/// `POST /api/import`.
pub(crate) async fn parse(mut call: Call) -> HandlerResult {
    let name = call.query.take("name").unwrap_or_default();
    let under = call.query.take("under").unwrap_or_default();
    let limit = call.node.database().settings().limits.answer_size.as_len();
    let options = Options {
        split: call.query.take_switch("split")?,
        key_column: call.query.take("key"),
        max_expansion: Some(limit),
    };
    let format = call.query.take("from").map(|name| {
        let names = || Format::ALL.map(Format::name).join(", ");
        Format::named(&name)
            .ok_or_else(|| Problem::query("from", format!("must be one of {}", names())))
    });
    let format = format.transpose()?;
    // Keys have no line breaks.
    let rules = call.query.take("rename").unwrap_or_default();
    let renames = rules.lines().filter(|rule| !rule.is_empty()).map(str::parse::<Rename>);
    let renames = renames.collect::<Result<_, _>>();
    let renames = renames.map_err(|error| Problem::query("rename", error.to_string()))?;
    call.query.finish()?;
    let keys = Keys { under, renames };
    keys.check().map_err(|error| Problem::query("under", error.to_string()))?;
    let body = call.body.clone();
    let now = call.node.database().now();
    let parsed = value::offload_if_large(body.len(), move || {
        read(body, &name, format, &options, keys, now, limit)
    });
    json(&parsed.await??)
}

pub(crate) fn describe(operation: OperationBuilder) -> OperationBuilder {
    let formats = Format::ALL.map(Format::name);
    operation
        .summary(Some("Reads a file as `kvs import` does, and writes nothing"))
        .query("name", text(), "The name of the file, which helps to recognise its format.")
        .query("from", one_of(&formats), "The format, if it is not recognised.")
        .query("under", text(), "The key to write to, or below.")
        .query("split", switch(), "Write each member of a document to a key of its own.")
        .query("key", text(), "The column of a CSV file with the keys.")
        .query(
            "rename",
            text(),
            "Replace parts of keys: `OLD=NEW` as for `kvs import --rename`, one a line.",
        )
        .takes(&[("application/octet-stream", bytes().into())], "The file.")
        .answers::<ParsedFile>(200, "What the file has.")
        .refuses(&[422])
}

fn read(
    body: Bytes,
    name: &str,
    format: Option<Format>,
    options: &Options,
    keys: Keys,
    now: UnixMillis,
    limit: usize,
) -> Result<ParsedFile, Problem> {
    if body.is_empty() {
        return Err(Problem::Content("the file is empty".to_owned()));
    }
    // The command line reads these, but here a small one could fill the memory.
    if is_gzip(&body) {
        let reason = "the file is compressed: decompress it, or use `kvs import`";
        return Err(Problem::Content(reason.to_owned()));
    }
    let unreadable =
        |reason: String| Problem::Content(format!("the file cannot be read: {reason}"));
    let text = TextReader::new(Cursor::new(body));
    let mut text = text.map_err(|error| unreadable(error.to_string()))?;
    let format = format.map_or_else(|| Format::recognise(name, &mut text, options, &keys), Ok);
    let format = format.map_err(|reason| {
        let formats = Format::ALL.map(Format::name).join(", ");
        Problem::Content(format!(
            "the format is not recognised: {reason}; name it in `from`: {formats}"
        ))
    })?;
    let mut items = Vec::new();
    let mut positions = HashMap::new();
    let (mut invalid, mut repeats) = (Vec::new(), Repeats::default());
    let mut refuse = |reason: String| invalid.extend(repeats.add(&reason).then_some(reason));
    let mut left_out = BTreeMap::new();
    let mut leave_out = |kind: &str| *left_out.entry(kind.to_owned()).or_insert(0) += 1;
    let mut size = 0;
    for step in import::read(format, text, options, keys) {
        match step {
            Ok(Step::Write { record, .. })
                if record.effect != Effect::Write || is_rescue_file(name) =>
            {
                let reason =
                    "this is a rescue file: use `kvs import`, which replaces no newer value";
                return Err(Problem::Content(reason.to_owned()));
            }
            Ok(Step::Write { record, length, .. }) => {
                size += record.key.len() + length;
                if size > limit {
                    return Err(Problem::TooLarge { what: "result", limit });
                }
                // Items of a batch have none.
                if record.flags.is_some_and(|flags| flags != 0) {
                    leave_out("flag");
                }
                let key = record.key.clone();
                let Some(item) = put(record, now) else {
                    leave_out("expired value");
                    continue;
                };
                // As with `kvs import`, the last entry of a key counts.
                let position = *positions.entry(key).or_insert(items.len());
                if position < items.len() {
                    items[position] = item;
                    leave_out("repeated key");
                } else {
                    items.push(item);
                }
            }
            Ok(Step::LeftOut { kind, .. }) => leave_out(kind),
            Ok(Step::Invalid(reason)) => refuse(reason),
            Err(interrupted) => refuse(interrupted.error.to_string()),
        }
    }
    invalid.extend(repeats.summary());
    Ok(ParsedFile { format: format.name().to_owned(), items, invalid, left_out })
}

/// `None` if the value has expired already.
fn put(record: Record, now: UnixMillis) -> Option<BatchItem> {
    let ttl = match record.expiry {
        Expiry::Never => None,
        Expiry::After(duration) => Some(duration.to_string()),
        Expiry::At { millis, .. } => {
            let seconds = millis.checked_sub(now.0).filter(|left| *left > 0)?.div_ceil(1_000);
            Some(format!("{seconds}s"))
        }
    };
    // Browsers would change the digits of numbers in JSON, but not bytes.
    let value = match record.value {
        Value::Json(json) => Value::bytes(JSON_CONTENT_TYPE, json.get().to_owned()),
        bytes @ Value::Bytes { .. } => bytes,
    };
    Some(BatchItem::Put { key: record.key, value, ttl, if_match: None, if_none_match: None })
}
