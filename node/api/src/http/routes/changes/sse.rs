//! `_changes` as server-sent events: the changes after a cursor, then new ones as they happen.
//!
//! A stream asks its [`Watcher`] for changes whenever its connection accepts more. The server drops connections that accept
//! nothing for too long.

mod chunk;
mod feed;
mod preferences;
mod settling;
mod signals;

use std::io;

use axum::body::Body;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use http::header::{ACCEPT, CACHE_CONTROL, CONTENT_TYPE as CONTENT_TYPE_HEADER, RETRY_AFTER};
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode};
use kvs_core::Prefix;
use kvs_runtime::node::Node;
use kvs_storage::records::{ChangesCursor, ResetCause};

pub(crate) use self::chunk::loaded_events;
use self::feed::Feed;
pub(crate) use self::preferences::PREFERENCE_APPLIED;
use self::preferences::{Preferences, Store};
use self::signals::Contact;
pub(crate) use self::signals::HEARTBEAT;
pub(crate) use self::signals::requested_heartbeat;
use super::{After, Selection, Watcher};
use crate::http::handler::response::with_type;
use crate::http::{Call, HandlerResult, Problem};
use crate::operations::{Error, roll_call};

/// The media type of server-sent events.
pub(crate) const CONTENT_TYPE: &str = "text/event-stream";

/// Makes nginx forward each event at once instead of buffering (`proxy_buffering`).
const X_ACCEL_BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");

/// An extension of responses whose bodies go on for as long as their clients stay.
#[derive(Clone, Copy)]
pub(crate) struct Endless;

/// Opens a stream. It has a heartbeat every so many seconds.
pub(crate) fn open(
    call: &Call,
    selection: Selection,
    after: Option<&str>,
    heartbeat: Option<u32>,
) -> HandlerResult {
    let is_given = |text: &&str| !text.is_empty();
    // A browser reconnects to the same URL, so the header is newer than the parameter.
    let after = match (call.header("last-event-id")?.filter(is_given), after) {
        // A page cannot correct the ID that its browser sends. So a malformed one is treated as unknown.
        (Some(text), _) => After::parse(text).ok(),
        (None, Some(text)) => Some(After::parse(text)?),
        (None, None) => Some(After::Now),
    };
    if call.database().lifecycle().finishing_requests().is_cancelled() {
        return Err(Error::Stopping.into());
    }
    let mut preferences = Preferences::of(&call.headers);
    let Preferences { settle, store, .. } = preferences;
    if preferences.is_strict {
        selection.check_scopes(&call.caller)?;
    }
    let lacks_content = after.as_ref().is_some_and(After::lacks_content);
    let resumed = after.as_ref().and_then(After::cursor).cloned();
    let (is_instance, digest) = (preferences.is_instance, preferences.digest.take());
    let Beginning { position, is_reload, reset } = Beginning::of(&call.node, after, preferences)?;
    if store == Some(Store::Same) && reset == Some(ResetCause::OtherStore) {
        return Err(Problem::CursorUnknown);
    }
    let is_resumed = resumed.is_some() && reset.is_none();
    let mut watcher = Watcher::new(call, selection, position)?.streaming(is_resumed);
    resumed.filter(|_| is_resumed).inspect(|cursor| watcher.check_access_since(cursor));
    let prefixes = watcher.selection().prefixes.iter().map(Prefix::as_str);
    let listener = roll_call::listen(call, prefixes, is_instance);
    let contact = Contact::new(call.shared.watchers.outages());
    let feed = Feed::new(watcher, listener, contact, lacks_content, settle)
        .with_digest(digest.filter(|_| is_reload));
    let (reading, node) = (feed.reading(), call.node.clone());
    let chunks = feed.into_stream(reset).boxed();
    let chunks = signals::with_heartbeats(chunks, heartbeat, reading, move |next| {
        node.database().lifecycle().spawn(next)
    });
    let parts = chunks
        .map_ok(|parts| stream::iter(parts.into_iter().map(Ok::<_, io::Error>)))
        .try_flatten();
    let mut response = with_type(CONTENT_TYPE, Body::from_stream(parts));
    if let Some(seconds) = heartbeat {
        response.headers_mut().insert(HEARTBEAT, seconds.into());
    }
    if let Some(applied) = preferences::applied(settle, is_reload, store) {
        response.headers_mut().insert(PREFERENCE_APPLIED, applied);
    }
    disable_buffering(response.headers_mut());
    response.extensions_mut().insert(Endless);
    Ok(response)
}

/// How a stream begins.
struct Beginning {
    position: ChangesCursor,
    is_reload: bool,
    reset: Option<ResetCause>,
}

impl Beginning {
    /// `after` is `None` for a malformed cursor.
    fn of(node: &Node, after: Option<After>, preferences: Preferences) -> Result<Self, Problem> {
        let at = |position| Self { position, is_reload: false, reset: None };
        let anew = |reset| Self { reset, ..at(ChangesCursor::beginning(&node.present())) };
        Ok(match (after, preferences.reload) {
            (None, _) => anew(Some(ResetCause::Lost)),
            (Some(After::Now), _) => at(ChangesCursor::end(&node.present())),
            (Some(After::Start), None) => anew(None),
            (Some(After::Start), Some(cursor)) => match node.resume(cursor.clone())? {
                Some(earlier) => {
                    let mut reload = Self { is_reload: true, ..anew(None) };
                    reload.position.keep_writes_of(&earlier);
                    reload
                }
                None => anew(preferences.settle.and(Some(node.reset_cause(&cursor)?))),
            },
            (Some(After::Cursor(cursor)), _) => match node.resume(cursor.clone())? {
                Some(position) => at(position),
                None => anew(Some(node.reset_cause(&cursor)?)),
            },
        })
    }
}

/// Whether the client is a browser's `EventSource`, recognized by the headers that its specification requires.
/// It never reconnects after a status other than 200 (HTML, 9.2.3).
pub(crate) fn is_event_source(headers: &HeaderMap) -> bool {
    let is = |name, expected| headers.get(name).is_some_and(|value| value == expected);
    is(ACCEPT, CONTENT_TYPE) && is(CACHE_CONTROL, "no-cache")
}

/// Replaces a response with `Retry-After` by a stream that ends at once, after which an `EventSource`
/// reconnects in time. Other responses are unchanged.
pub(crate) fn postpone(response: &mut Response<Body>) {
    let after = response.headers().get(RETRY_AFTER).and_then(|seconds| seconds.to_str().ok());
    let Some(seconds) = after.and_then(|seconds| seconds.parse::<u64>().ok()) else { return };
    let retry = format!("retry: {}\n\n", seconds.saturating_mul(1000));
    *response.body_mut() = Body::from(retry);
    *response.status_mut() = StatusCode::OK;
    let content_type = HeaderValue::from_static(CONTENT_TYPE);
    response.headers_mut().insert(CONTENT_TYPE_HEADER, content_type);
    disable_buffering(response.headers_mut());
}

/// Keeps proxies and caches from delaying events, as those do that compress them.
fn disable_buffering(headers: &mut HeaderMap) {
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store, no-transform"));
    headers.insert(X_ACCEL_BUFFERING, HeaderValue::from_static("no"));
}
