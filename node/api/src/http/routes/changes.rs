//! `/kv/{prefix}/_changes`: its parameters. [`page`] lists changes, and [`sse`] streams them.

mod batch;
mod encoded;
mod load;
mod page;
mod selection;
pub(crate) mod sse;
pub(crate) mod streams;
mod watcher;
pub(crate) mod watchers;

use std::time::Duration;

use kvs_client::{Change as ChangeView, JSON_CONTENT_TYPE, Page as PageView};
use kvs_core::{Prefix, UnixMillis};
use kvs_storage::records::TimeRange;
use utoipa::openapi::RefOr;
use utoipa::openapi::schema::{ArrayBuilder, Schema};

pub(crate) use self::batch::{Batch, Bounds, Item};
pub(crate) use self::encoded::Encoded;
use self::selection::MAX_PREFIXES;
pub(crate) use self::selection::{After, Selection, ValueFormat};
pub(crate) use self::watcher::Watcher;
use crate::http::handler::query::{MAX_ITEMS, Query};
use crate::http::openapi::describe::{
    Description, count, one_of, reference, response_with, switch, text, text_like,
};
use crate::http::{Call, HandlerResult, Problem};

const LONGEST_WAIT: kvs_config::Duration = kvs_config::Duration::minutes(10);

/// Lists changes, or streams them if the client accepts server-sent events.
pub(crate) async fn list(mut call: Call, prefix: Prefix) -> HandlerResult {
    let heartbeat = sse::requested_heartbeat(&call)?;
    let selection = Selection::take(&mut call.query, prefix)?;
    let after = call.query.take("after").filter(|text| !text.is_empty());
    if call.accepts(sse::CONTENT_TYPE)? {
        refuse_list_parameters(&call.query)?;
        return sse::open(&call, selection, after.as_deref(), heartbeat);
    }
    let items = call.query.take_limit()?;
    let range = take_range(&mut call.query)?;
    let wait = take_wait(&mut call.query)?;
    call.query.finish()?;
    let bounds = Bounds { items, bytes: call.database().settings().limits.answer_size.as_len() };
    if let Some(range) = range {
        if !wait.is_zero() {
            return Err(Problem::query("wait", "does not work with since or until; use a cursor"));
        }
        if let Some(word @ ("start" | "now")) = after.as_deref() {
            let reason = format!("cannot be {word} together with since or until; omit one of them");
            return Err(Problem::query("after", reason));
        }
        return page::by_time(call, selection, range, after.as_deref(), bounds).await;
    }
    let after = after.as_deref().map_or(Ok(After::Start), After::parse)?;
    page::by_commit(call, selection, after, bounds, wait).await
}

const DESCRIPTION: &str = "With `since` or `until`, lists the changes in that time range, sorted by time. Without \
    them, lists all changes, or those after the cursor `after`: new ones in the commit order of this node, before that \
    older ones by time. The \
    response then has a `cursor`, with which clients can poll for new changes. Only the last change of a key is \
    listed. Deletes and expiries are included. `order` sorts like the versions of a key win: of two changes of a key, the one \
    with the greater `order` counts.\n\n\
    As a stream of server-sent events, returns changes as they happen, from now on or after `Last-Event-ID` or \
    `after`. The events `put`, `delete`, `expire` and `metadata` have the change as JSON data, `conflict` has an item of \
    `_conflicts`. An event `reset` means \
    that the client must discard what it has, and all keys follow again. It can come at any time. After a `reset` or \
    `after=start`, the event `caught-up` follows the whole content, also if the client has resumed the stream in between. A \
    block with only an `id` advances the cursor. With `Prefer: settle=SECONDS`, the event `settled` has `whole: true` once the \
    client is proven to have every atomic batch whole, and `whole: false` if that takes longer. `caught-up` waits for the same, \
    and both have the time of the node as `now`. The event `rights` then reports that the caller may read other keys, and a page in commit \
    order has the member `whole`. At an edge, it has `stale` with the seconds for which its keys have been out of sync. \
    With `after=start` and `Prefer: reload=CURSOR`, `caught-up` has `behind: true` if the node lacks writes that the client \
    had at that cursor, and `lacks` with the first and the last time of those. If `Prefer: digest=HASH` also matches the \
    versions that the caller may read, the event `unchanged` replaces them. With `settle`, `settled` and pages have \
    `behind` too, and `reset` has a `cause`: `purged`, `lost` or `other-store`. \
    `Prefer: store=same` refuses the last of these with 409. `Preference-Applied` lists which of `settle`, `reload` and `store` the node applies. With `Prefer: handling=strict`, a \
    stream is refused if the caller's scopes reach none of its prefixes. With `settle` and `Prefer: instance`, a whole \
    `settled` has the ids of roll calls as `calls`, which the client answers with `POST /api/instances`. An `EventSource` does not reconnect after a \
    status 429 or 503. So it gets the status 200 with `retry:`, and the end of the stream.";

pub(crate) fn describe(operation: Description) -> Description {
    let bodies = [
        (JSON_CONTENT_TYPE, reference::<PageView<ChangeView>>()),
        (sse::CONTENT_TYPE, text().into()),
    ];
    let time = "Unix milliseconds or RFC 3339, for example 2026-01-31T12:00:00Z.";
    operation
        .summary("Lists or streams the changes below a prefix")
        .query("since", text(), &format!("Return changes from this time on: {time}"))
        .query("until", text(), &format!("Return changes before this time: {time}"))
        .query("limit", count(1, MAX_ITEMS), "The maximum number of items (default: 100).")
        .query(
            "after",
            text(),
            "Continue after this cursor: `next` or `cursor` of the previous page, or `cursor` of a change. `start` returns \
             everything that exists and then all changes, and is the default for pages. `now` returns only later changes, and is \
             the default for streams. Neither works with `since` or `until`.",
        )
        .query(
            "wait",
            text_like("^[0-9]+(ms|s|m|h|d)$"),
            &format!(
                "If the page would be empty, wait for a change for this long, such as `55s` (at most {LONGEST_WAIT}). \
                 Without one, the page is empty and has a later `cursor`. The request counts as a stream. It does not work for \
                 streams, or with `since` or `until`."
            ),
        )
        .query(
            "prefix",
            Schema::from(ArrayBuilder::new().items(RefOr::T(text())).max_items(Some(MAX_PREFIXES)).build()),
            "Return only the changes at and below these keys, which are relative to the prefix in the path. Each change is \
             returned once.",
        )
        .query(
            "values",
            switch(),
            "Add to each `put` the value of that version, as `_tree` has it: `data` for JSON, and otherwise `content_type` and \
             `data_base64`. A `put` whose value has expired is left out. In a stream, JSON with line feeds takes several `data:` \
             lines, and JSON with a carriage return is in base64.",
        )
        .query(
            "format",
            one_of(&["json", "bytes"]),
            "The format of values. `bytes` has all of them in base64, also those that are JSON.",
        )
        .header(
            "Last-Event-ID",
            text(),
            "Resume a stream after this event. Takes precedence over `after`.",
        )
        .header(
            "Kvs-Heartbeat",
            text_like("^[1-9][0-9]{0,3}$"),
            "Send something at least once in the given number of seconds; the response repeats this header. With or \
             without it, a stream has the event `cut-off` when its node reaches no other member, and `in-contact` when \
             that ends.",
        )
        .answers_with(200, response_with(DESCRIPTION, &bodies))
        .refuses(&[409])
}

/// Refuses the parameters that streams do not support.
fn refuse_list_parameters(query: &Query) -> Result<(), Problem> {
    for name in ["since", "until", "limit", "wait"] {
        if query.has(name) {
            return Err(Problem::query(name, "is not allowed for streams"));
        }
    }
    query.finish()
}

fn take_wait(query: &mut Query) -> Result<Duration, Problem> {
    let Some(text) = query.take("wait") else { return Ok(Duration::ZERO) };
    match text.parse::<kvs_config::Duration>() {
        Ok(wait) if wait <= LONGEST_WAIT => Ok(wait.into()),
        Ok(_) => Err(Problem::query("wait", format!("must be at most {LONGEST_WAIT}"))),
        Err(error) => Err(Problem::query("wait", error.to_string())),
    }
}

/// Takes the parameters `since` and `until`; `None` if neither is given.
fn take_range(query: &mut Query) -> Result<Option<TimeRange>, Problem> {
    let since = query.take_time("since")?;
    let until = query.take_time("until")?;
    if since.is_none() && until.is_none() {
        return Ok(None);
    }
    let since = since.unwrap_or(UnixMillis(0));
    let until = until.unwrap_or(UnixMillis(u64::MAX));
    if since > until {
        return Err(Problem::query("until", "must not be before since"));
    }
    Ok(Some(TimeRange { since, until }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(query: &str) -> Result<Option<(u64, u64)>, Problem> {
        let range = take_range(&mut Query::parse(query)?)?;
        Ok(range.map(|range| (range.since.0, range.until.0)))
    }

    #[test]
    fn times_are_milliseconds_or_rfc_3339_with_any_offset() {
        assert_eq!(range("").unwrap(), None);
        assert_eq!(range("since=5").unwrap(), Some((5, u64::MAX)));
        assert_eq!(range("until=0").unwrap(), Some((0, 0)));
        for text in [
            "1970-01-01T00:00:01.5Z",
            "1970-01-01T01:00:01.5+01:00",
            "1970-01-01T01:00:01.5%2B01:00",
        ] {
            assert_eq!(range(&format!("since={text}")).unwrap(), Some((1500, u64::MAX)), "{text}");
        }
    }

    #[test]
    fn malformed_times_and_reversed_ranges_are_refused() {
        let long = "9".repeat(21);
        for text in ["x", "", "-1", "1.5", "1969-12-31T23:59:59Z", "2026-13-01T00:00:00Z", &long] {
            assert!(range(&format!("since={text}")).is_err(), "{text}");
        }
        assert!(range("since=5&until=5").is_ok());
        assert!(range("since=6&until=5").is_err());
    }
}
