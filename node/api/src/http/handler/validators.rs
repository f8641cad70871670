//! The validators of versions: entity tags and modification dates (RFC 9110, 8.8).

use std::io::Write as _;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use http::{HeaderMap, HeaderName, HeaderValue};
use httpdate::HttpDate;
use kvs_core::{UnixMillis, VersionId};

use super::short_bytes;

/// The value of `If-Match` or `If-None-Match`.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum TagList {
    /// `*`.
    Any,
    Tags(Vec<Tag>),
}

/// An entity tag.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Tag {
    is_weak: bool,
    /// `None` for tags that no version has.
    version: Option<VersionId>,
}

impl TagList {
    /// Parses a header's value; `None` if it is malformed.
    pub(super) fn parse(text: &str) -> Option<Self> {
        if text.trim() == "*" {
            return Some(Self::Any);
        }
        let mut tags = Vec::new();
        let mut rest = skip_separators(text);
        while !rest.is_empty() {
            let (tag, behind) = Tag::parse(rest)?;
            tags.push(tag);
            let next = skip_separators(behind);
            if !next.is_empty() && !behind.trim_start().starts_with(',') {
                return None;
            }
            rest = next;
        }
        (!tags.is_empty()).then_some(Self::Tags(tags))
    }
}

/// Lists may have empty elements (RFC 9110, 5.6.1.2).
fn skip_separators(text: &str) -> &str {
    text.trim_start_matches([',', ' ', '\t'])
}

impl Tag {
    /// Parses the tag at the beginning of a text, and returns the rest. Any text between the quotes is valid.
    fn parse(text: &str) -> Option<(Self, &str)> {
        let weak = text.strip_prefix("W/");
        let (opaque, rest) = weak.unwrap_or(text).strip_prefix('"')?.split_once('"')?;
        // Only the hyphenated form is a version's tag, though other forms parse as UUIDs, too.
        let version = Some(opaque).filter(|opaque| opaque.len() == 36);
        let version = version.and_then(|opaque| opaque.parse().ok());
        Some((Self { is_weak: weak.is_some(), version }, rest))
    }

    /// The version that matches by strong comparison (8.8.3.2); `None` for weak tags.
    pub(super) fn strong_match(&self) -> Option<VersionId> {
        self.version.filter(|_| !self.is_weak)
    }

    /// The version that matches by weak comparison.
    pub(super) const fn weak_match(&self) -> Option<VersionId> {
        self.version
    }
}

/// The last second that an HTTP date can express, 9999-12-31T23:59:59Z (RFC 9110, 5.6.7).
const LAST_SECOND: u64 = 253_402_300_799;

/// The `Last-Modified` of a version: the first whole second after it was written. Since HTTP dates have no
/// fractions, it is sent only once that second has come. So whatever is written later has a later date
/// (RFC 9110, 8.8.2.1).
pub(crate) fn last_modified(written: UnixMillis, now: UnixMillis) -> Option<HeaderValue> {
    let second = written.0 / 1000 + 1;
    if second > now.0 / 1000 || second > LAST_SECOND {
        return None;
    }
    let mut date = [0; "Thu, 01 Jan 1970 00:00:00 GMT".len()];
    let time = UNIX_EPOCH + Duration::from_secs(second);
    write!(&mut date[..], "{}", HttpDate::from(time)).ok()?;
    short_bytes::header_value(&date)
}

/// The date in a conditional header. Malformed and repeated ones are ignored (13.1.3 and 13.1.4).
pub(super) fn date(headers: &HeaderMap, name: HeaderName) -> Option<UnixMillis> {
    let mut lines = headers.get_all(name).iter();
    let (Some(line), None) = (lines.next(), lines.next()) else { return None };
    let time: SystemTime = httpdate::parse_http_date(line.to_str().ok()?).ok()?;
    let since = time.duration_since(UNIX_EPOCH).ok()?;
    Some(UnixMillis(since.as_secs() * 1000))
}

#[cfg(test)]
mod tests {
    use http::header::IF_MODIFIED_SINCE;
    use proptest::prelude::*;

    use super::*;

    const UUID: &str = "00000000-0000-0000-0000-00000000000a";

    fn matches(text: &str) -> Option<Vec<(bool, bool)>> {
        let is_match = |tag: &Tag| (tag.strong_match().is_some(), tag.weak_match().is_some());
        match TagList::parse(text)? {
            TagList::Any => None,
            TagList::Tags(tags) => Some(tags.iter().map(is_match).collect()),
        }
    }

    #[test]
    fn weak_tags_match_by_weak_comparison_only_and_foreign_tags_never() {
        let text = format!(",\"{UUID}\" ,, W/\"{UUID}\",\"x,y\", \"\"");
        let (strong, weak, foreign) = ((true, true), (false, true), (false, false));
        assert_eq!(matches(&text), Some(vec![strong, weak, foreign, foreign]));
        assert_eq!(TagList::parse(" * "), Some(TagList::Any));
    }

    #[test]
    fn malformed_tag_lists_are_refused() {
        for text in ["", " , ", "x", "**", "*, \"a\"", UUID, "\"a", "w/\"a\"", "\"a\"\"b\""] {
            assert_eq!(TagList::parse(text), None, "{text}");
        }
    }

    #[test]
    fn a_version_has_a_date_once_its_second_is_over_and_until_the_last_http_date() {
        let date = |written, now| last_modified(UnixMillis(written), UnixMillis(now));
        assert_eq!(date(1_999, 1_999), None);
        assert_eq!(date(1_999, 2_000).unwrap(), "Thu, 01 Jan 1970 00:00:02 GMT");
        assert_eq!(date(5_000, 2_000), None, "from the future");
        assert!(date(LAST_SECOND * 1000 - 1, u64::MAX).is_some());
        assert_eq!(date(LAST_SECOND * 1000, u64::MAX), None);
    }

    #[test]
    fn repeated_and_malformed_dates_are_ignored() {
        let read = |lines: &[&str]| {
            let lines = lines.iter().map(|line| (IF_MODIFIED_SINCE, line.parse().unwrap()));
            date(&lines.collect(), IF_MODIFIED_SINCE)
        };
        let valid = "Thu, 01 Jan 1970 00:00:02 GMT";
        assert_eq!(read(&[valid]), Some(UnixMillis(2_000)));
        for lines in [&[][..], &["garbage"], &[""], &["2"], &[valid, valid]] {
            assert_eq!(read(lines), None, "{lines:?}");
        }
    }

    proptest! {
        #[test]
        fn every_tag_of_a_list_is_parsed(
            tags in prop::collection::vec((any::<bool>(), "[!#-~é]{0,40}"), 1..6),
            separator in " {0,2},[ ,\t]{0,3}",
        ) {
            let written = tags.iter().map(|(weak, opaque)| {
                format!("{}\"{opaque}\"", if *weak { "W/" } else { "" })
            });
            let text = written.collect::<Vec<_>>().join(&separator);
            let Some(TagList::Tags(parsed)) = TagList::parse(&text) else {
                return Err(TestCaseError::fail(text));
            };
            let weak: Vec<_> = parsed.iter().map(|tag| tag.is_weak).collect();
            prop_assert_eq!(weak, tags.iter().map(|(weak, _)| *weak).collect::<Vec<_>>());
        }

        #[test]
        fn parsing_tags_never_panics(text in "\\PC*") {
            let _parsed = TagList::parse(&text);
        }

        #[test]
        fn whatever_is_written_after_a_date_was_sent_has_a_later_date(
            written in 0..4_000_000_000_000_u64, until_sent in 0..10_000_u64, later in 0..10_000_u64,
        ) {
            let sent = written + until_sent;
            if let Some(value) = last_modified(UnixMillis(written), UnixMillis(sent)) {
                let headers = HeaderMap::from_iter([(IF_MODIFIED_SINCE, value)]);
                let date = date(&headers, IF_MODIFIED_SINCE).unwrap();
                prop_assert!(written < date.0 && date.0 <= sent + later);
            }
        }
    }
}
