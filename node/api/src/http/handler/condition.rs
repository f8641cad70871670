//! Conditional requests (RFC 9110, 13), with the precedence of section 13.2.2.

use std::borrow::Cow;

use http::header::{IF_MATCH, IF_MODIFIED_SINCE, IF_NONE_MATCH, IF_UNMODIFIED_SINCE};
use http::{HeaderMap, HeaderName};
use kvs_core::decide::Condition;
use kvs_core::{UnixMillis, Version};

use super::validators::{Tag, TagList, date};
use crate::http::{Call, Problem};
use crate::operations::Error;

/// The condition in the headers of a write.
pub(crate) fn of_request(call: &Call) -> Result<Condition, Problem> {
    if !has_conditions(&call.headers) {
        return Ok(Condition::Always);
    }
    let if_match = list(&call.headers, IF_MATCH);
    let condition = parse(if_match.as_deref(), list(&call.headers, IF_NONE_MATCH).as_deref())?;
    Ok(match unmodified_since(&call.headers) {
        Some(date) => both(Condition::WrittenBefore(date), condition),
        None => condition,
    })
}

/// The condition in the values of `If-Match` and `If-None-Match`. If both are given, both must hold.
pub(crate) fn parse(
    if_match: Option<&str>,
    if_none_match: Option<&str>,
) -> Result<Condition, Problem> {
    let if_match = if_match.map(matches).transpose()?.unwrap_or(Condition::Always);
    let if_none_match = if_none_match.map(matches_none).transpose()?.unwrap_or(Condition::Always);
    Ok(both(if_match, if_none_match))
}

/// Whether a client that reads already has this version, so that the response is 304.
///
/// # Errors
///
/// A condition does not hold. Malformed ones are ignored, since a read changes nothing.
pub(crate) fn is_not_modified(
    headers: &HeaderMap,
    version: &Version,
    now: UnixMillis,
) -> Result<bool, Problem> {
    if !has_conditions(headers) {
        return Ok(false);
    }
    let version = &version.head();
    let if_match = list(headers, IF_MATCH).and_then(|text| matches(&text).ok());
    let unmodified = unmodified_since(headers).map(Condition::WrittenBefore);
    if if_match.or(unmodified).is_some_and(|condition| !condition.holds(Some(version))) {
        return Err(Error::Precondition(Some(version.uuid)).into());
    }
    if let Some(text) = list(headers, IF_NONE_MATCH) {
        return Ok(matches_none(&text).is_ok_and(|condition| !condition.holds(Some(version))));
    }
    // 13.1.3: dates in the future are ignored.
    let since = date(headers, IF_MODIFIED_SINCE).filter(|date| *date <= now);
    Ok(since.is_some_and(|date| Condition::WrittenBefore(date).holds(Some(version))))
}

/// Whether a write has a condition.
pub(crate) fn is_conditional(headers: &HeaderMap) -> bool {
    let names = [IF_MATCH, IF_NONE_MATCH, IF_UNMODIFIED_SINCE];
    has_conditions(headers) && names.iter().any(|name| headers.contains_key(name))
}

/// Whether there may be conditions. Most requests have none, and one pass over the names takes less time than to look
/// each condition up.
fn has_conditions(headers: &HeaderMap) -> bool {
    headers.keys().any(|name| name.as_str().starts_with("if-"))
}

/// Whether `If-Match` has a weak tag, which never matches.
pub(crate) fn has_weak_tag(headers: &HeaderMap) -> bool {
    headers.get(IF_MATCH).is_some_and(|text| text.as_bytes().starts_with(b"W/"))
}

fn both(first: Condition, second: Condition) -> Condition {
    match (first, second) {
        (Condition::Always, only) | (only, Condition::Always) => only,
        (first, second) => Condition::All(vec![first, second]),
    }
}

/// 13.1.1: by strong comparison.
fn matches(text: &str) -> Result<Condition, Problem> {
    Ok(match tags("if-match", text)? {
        TagList::Any => Condition::Present,
        TagList::Tags(tags) => Condition::Is(tags.iter().filter_map(Tag::strong_match).collect()),
    })
}

/// 13.1.2: by weak comparison.
fn matches_none(text: &str) -> Result<Condition, Problem> {
    Ok(match tags("if-none-match", text)? {
        TagList::Any => Condition::Absent,
        TagList::Tags(tags) => Condition::IsNot(tags.iter().filter_map(Tag::weak_match).collect()),
    })
}

/// 13.1.4: ignored beside `If-Match`.
fn unmodified_since(headers: &HeaderMap) -> Option<UnixMillis> {
    if headers.contains_key(IF_MATCH) { None } else { date(headers, IF_UNMODIFIED_SINCE) }
}

fn tags(name: &'static str, text: &str) -> Result<TagList, Problem> {
    let reason = "must be * or a list of entity tags in double quotes, as ETag returns them";
    TagList::parse(text).ok_or_else(|| Problem::Header { name, reason: reason.to_owned() })
}

/// The lines of a header as one list (5.3). Invalid UTF-8 is replaced, since no version's tag has it.
fn list(headers: &HeaderMap, name: HeaderName) -> Option<Cow<'_, str>> {
    let mut lines =
        headers.get_all(name).iter().map(|line| String::from_utf8_lossy(line.as_bytes()));
    let first = lines.next()?;
    Some(lines.fold(first, |before, line| Cow::Owned(format!("{before},{line}"))))
}

#[cfg(test)]
mod tests;
