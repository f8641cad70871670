//! `/api/import`: what a file would write, for the import of the web console.

use kvs_client::{JSON_CONTENT_TYPE, ParsedFile};
use kvs_formats::import::{Decimal, Format, Keys, Options, Rename};

use crate::http::handler::response::{serialize, with_type};
use crate::http::openapi::describe::{Description, bytes, one_of, switch, text};
use crate::http::{Call, HandlerResult, Problem};
use crate::operations::import;
use crate::operations::values::offload_if_large;

/// `POST /api/import`.
pub(crate) async fn parse(mut call: Call) -> HandlerResult {
    let name = call.query.take("name").unwrap_or_default();
    let under = call.query.take("under").unwrap_or_default();
    let limit = call.database().settings().limits.answer_size.as_len();
    let decimal = call.query.take("decimal").map(|name| {
        Decimal::named(&name).ok_or_else(|| Problem::query("decimal", "must be point or comma"))
    });
    let options = Options {
        split: call.query.take_switch("split")?,
        key_column: call.query.take("key"),
        decimal: decimal.transpose()?,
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
    let now = call.database().now();
    let parsed = offload_if_large(&call, body.len(), move || {
        import::read(body, &name, format, &options, keys, now, limit)
    });
    let text = serialize(&parsed.await??);
    let room = call.context.body_room.take().unwrap_or_else(|| call.room());
    Ok(with_type(JSON_CONTENT_TYPE, room.hold(text)))
}

pub(crate) fn describe(operation: Description) -> Description {
    let formats = Format::ALL.map(Format::name);
    operation
        .summary("Reads a file as `kvs import` does, and writes nothing")
        .query("name", text(), "The name of the file, which helps to recognise its format.")
        .query("from", one_of(&formats), "The format, if it is not recognised.")
        .query("under", text(), "The key to write to, or below.")
        .query("split", switch(), "Write each member of a document to a key of its own.")
        .query("key", text(), "The column of a CSV file with the keys.")
        .query(
            "decimal",
            one_of(&Decimal::ALL.map(Decimal::name)),
            "The decimal mark of the numbers in a CSV file.",
        )
        .query(
            "rename",
            text(),
            "Replace parts of keys: `OLD=NEW` as for `kvs import --rename`, one a line.",
        )
        .takes(&[("application/octet-stream", bytes().into())], "The file.")
        .answers::<ParsedFile>(200, "What the file has.")
        .refuses(&[422])
}
