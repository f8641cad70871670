//! Finds out what the import of a file would write.

use std::collections::{BTreeMap, HashMap};
use std::io::Cursor;

use bytes::Bytes;
use kvs_client::{BatchItem, ImportProblem, JSON_CONTENT_TYPE, ParsedFile, Value};
use kvs_core::UnixMillis;
use kvs_formats::diagnostic::{Audience, Diagnostic, Remedy};
use kvs_formats::import::{
    self, Effect, Expiry, Format, Item, KeyWrite, Keys, Options, Record, References, Repeats,
};
use kvs_system::data_dir::is_rescue_file;
use kvs_system::text::{TextReader, is_gzip};

use super::Error;

/// The bytes at the start of a file that are compared with other readers.
const INSPECTED: usize = 1 << 20;

pub(crate) fn read(
    body: Bytes,
    name: &str,
    format: Option<Format>,
    options: &Options,
    keys: Keys,
    now: UnixMillis,
    limit: usize,
) -> Result<ParsedFile, Error> {
    if body.is_empty() {
        return Err(Error::Content("the file is empty".to_owned()));
    }
    // The command line reads these, but here a small one could fill the memory.
    if is_gzip(&body) {
        let reason = "the file is compressed: decompress it, or use `kvs import`";
        return Err(Error::Content(reason.to_owned()));
    }
    let unreadable = |reason: String| Error::Content(format!("the file cannot be read: {reason}"));
    let text = TextReader::new(Cursor::new(body));
    let mut text = text.map_err(|error| unreadable(error.to_string()))?;
    let format = format.map_or_else(|| Format::recognise(name, &mut text, options, &keys), Ok);
    let format = format.map_err(|reason| {
        let formats = Format::ALL.map(Format::name).join(", ");
        Error::Content(format!(
            "the format is not recognised: {reason}; choose the format (`from`): {formats}"
        ))
    })?;
    let start = text.peek(INSPECTED);
    let notices =
        import::differences(format, &String::from_utf8_lossy(&start), References::Unstated);
    let notices = notices.iter().map(|notice| notice.sentence(Audience::Import)).collect();
    let mut items = Vec::new();
    let mut positions = HashMap::new();
    let (mut reasons, mut repeats) = (Vec::new(), Repeats::default());
    let mut refuse = |reason: Diagnostic| reasons.extend(repeats.admits(&reason).then_some(reason));
    let mut left_out = BTreeMap::new();
    let mut leave_out = |kind: &str| *left_out.entry(kind.to_owned()).or_insert(0) += 1;
    let mut size = 0;
    for step in import::writes(String::new(), format, text, options, keys) {
        match step {
            Ok(Item::Entry(KeyWrite { record, .. }))
                if record.effect != Effect::Write || is_rescue_file(name) =>
            {
                let reason =
                    "this is a rescue file: use `kvs import`, which replaces no newer value";
                return Err(Error::Content(reason.to_owned()));
            }
            Ok(Item::Entry(KeyWrite { record, length, .. })) => {
                size += record.key.len() + length;
                if size > limit {
                    return Err(Error::TooLarge { what: "result", limit });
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
            Ok(Item::LeftOut { kind, .. }) => leave_out(kind),
            // The caller sees all items before it writes them.
            Ok(Item::Note(_)) => {}
            Ok(Item::Invalid(reason)) => refuse(reason),
            Err(interrupted) => refuse(interrupted.error.into()),
        }
    }
    reasons.extend(repeats.summary().into_iter().map(Diagnostic::new));
    let invalid = reasons.iter().map(|reason| reason.sentence(Audience::Import)).collect();
    let problems = reasons.into_iter().map(problem).collect();
    Ok(ParsedFile { format: format.name().to_owned(), items, invalid, problems, notices, left_out })
}

fn problem(mut reason: Diagnostic) -> ImportProblem {
    let remedy =
        reason.remedy.take_if(|it| matches!(it, Remedy::Rename(_) | Remedy::AmbiguousDecimal));
    ImportProblem {
        reason: reason.sentence(Audience::Import),
        decimal: remedy == Some(Remedy::AmbiguousDecimal),
        rename: if let Some(Remedy::Rename(rule)) = remedy { Some(rule) } else { None },
    }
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
