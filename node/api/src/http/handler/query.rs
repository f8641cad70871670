//! Query parameters.

use std::borrow::Cow;

use jiff::Timestamp;
use kvs_core::UnixMillis;
use percent_encoding::percent_decode_str;
use smallvec::SmallVec;

use crate::http::Problem;

/// Items on a page of most lists: by default, and at most.
const DEFAULT_ITEMS: usize = 100;
pub(crate) const MAX_ITEMS: usize = 1_000;

/// The only parameter that may be given several times.
const REPEATABLE: &str = "prefix";

/// Query parameters by name. A handler takes the ones that it supports and then calls
/// [`Self::finish`], so that a misspelt name is an error.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Query {
    left: Vec<(String, String)>,
    /// The names that the handler has asked for while any parameter was left.
    known: SmallVec<[&'static str; 8]>,
}

impl Query {
    /// Parses a query string.
    ///
    /// # Errors
    ///
    /// A part is not UTF-8 once percent-decoded, or a name is given twice.
    pub fn parse(text: &str) -> Result<Self, Problem> {
        let mut query = Self::default();
        for part in text.split('&').filter(|part| !part.is_empty()) {
            let (name, value) = part.split_once('=').unwrap_or((part, ""));
            let (name, value) = (decode(name, part)?, decode(value, part)?);
            if name != REPEATABLE && query.has(&name) {
                return Err(Problem::query(name, "is given more than once"));
            }
            query.left.push((name, value));
        }
        Ok(query)
    }

    pub fn has(&self, name: &str) -> bool {
        self.left.iter().any(|(given, _)| given == name)
    }

    /// Removes and returns a parameter.
    pub fn take(&mut self, name: &'static str) -> Option<String> {
        if !self.left.is_empty() && !self.known.contains(&name) {
            self.known.push(name);
        }
        let at = self.left.iter().position(|(given, _)| given == name)?;
        Some(self.left.swap_remove(at).1)
    }

    /// Takes a flag: given without a value, `true` or `false`.
    pub fn take_switch(&mut self, name: &'static str) -> Result<bool, Problem> {
        match self.take(name).as_deref() {
            None | Some("false") => Ok(false),
            Some("" | "true") => Ok(true),
            Some(_) => {
                Err(Problem::query(name, "must be true or false, or be given without a value"))
            }
        }
    }

    /// Takes a whole number from 1 to `greatest`.
    pub fn take_count(
        &mut self,
        name: &'static str,
        greatest: usize,
    ) -> Result<Option<usize>, Problem> {
        let Some(text) = self.take(name) else { return Ok(None) };
        match text.parse() {
            Ok(count) if (1..=greatest).contains(&count) => Ok(Some(count)),
            _ => Err(Problem::query(name, format!("must be a whole number from 1 to {greatest}"))),
        }
    }

    /// Takes the number of items on a page.
    pub fn take_limit(&mut self) -> Result<usize, Problem> {
        Ok(self.take_count("limit", MAX_ITEMS)?.unwrap_or(DEFAULT_ITEMS))
    }

    /// Takes a number of 64 bits.
    pub fn take_number(&mut self, name: &'static str) -> Result<Option<u64>, Problem> {
        let Some(text) = self.take(name) else { return Ok(None) };
        let invalid = |_number| Problem::query(name, "must be a whole number of at most 64 bits");
        text.parse().map(Some).map_err(invalid)
    }

    /// Takes a time in Unix milliseconds or RFC 3339.
    pub fn take_time(&mut self, name: &'static str) -> Result<Option<UnixMillis>, Problem> {
        let allowed = "must be Unix milliseconds, or a time such as 2026-01-31T12:00:00Z";
        self.take(name)
            .map(|text| parse_time(&text).ok_or_else(|| Problem::query(name, allowed)))
            .transpose()
    }

    /// Checks that no parameters are left.
    pub fn finish(&self) -> Result<(), Problem> {
        let Some((name, _)) = self.left.first() else { return Ok(()) };
        let reason = match self.known.as_slice() {
            [] => "is unknown; this route takes none".to_owned(),
            known => format!("is unknown; this route takes {}", known.join(", ")),
        };
        Err(Problem::query(name, reason))
    }
}

fn parse_time(text: &str) -> Option<UnixMillis> {
    if !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()) {
        return text.parse().ok().map(UnixMillis);
    }
    // In a query, the plus sign of an offset was decoded to a space.
    let time: Timestamp = text.replace(' ', "+").parse().ok()?;
    u64::try_from(time.as_millisecond()).ok().map(UnixMillis)
}

fn decode(text: &str, part: &str) -> Result<String, Problem> {
    // In a query, unlike in a path, a plus sign is a space.
    let text: Cow<'_, str> =
        if text.contains('+') { text.replace('+', " ").into() } else { text.into() };
    let decoded = percent_decode_str(&text).decode_utf8().map(Cow::into_owned);
    decoded.map_err(|_bytes| Problem::query(part, "is not UTF-8 once percent-decoded"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_are_decoded_and_taken_once() {
        let mut query = Query::parse("a=1%202&b&c=x+y").unwrap();
        assert_eq!(query.take("a").as_deref(), Some("1 2"));
        assert_eq!(query.take("a"), None);
        assert!(query.take_switch("b").unwrap());
        assert_eq!(query.take("c").as_deref(), Some("x y"));
        assert!(query.finish().is_ok());
    }

    #[test]
    fn a_misspelt_name_is_an_error_that_names_the_right_ones() {
        let mut query = Query::parse("limt=3").unwrap();
        assert_eq!(["limit", "after", "limit"].map(|name| query.take(name)), [None, None, None]);
        let error = query.finish().unwrap_err();
        assert_eq!(
            error.to_string(),
            "query parameter limt: is unknown; this route takes limit, after"
        );
    }

    #[test]
    fn a_count_is_accepted_at_its_bounds_and_refused_one_beyond() {
        let count = |text: &str| Query::parse(text).unwrap().take_count("limit", 9);
        assert_eq!(count("limit=1").unwrap(), Some(1));
        assert_eq!(count("limit=9").unwrap(), Some(9));
        assert_eq!(count("").unwrap(), None);
        for text in ["limit=0", "limit=10", "limit=-1", "limit=x", "limit=", "limit=1.5"] {
            assert!(count(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_name_given_twice_and_bytes_that_are_not_utf8_are_refused() {
        assert!(Query::parse("a=1&a=2").is_err());
        assert!(Query::parse("a=%ff").is_err());
    }
}
