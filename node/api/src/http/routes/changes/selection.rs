//! Which changes a request wants, and from where on.

use kvs_core::{Key, Prefix};
use kvs_runtime::node::Node;
use kvs_storage::caller::Caller;
use kvs_storage::records::{ChangesCursor, Cursor as _};

use crate::http::Problem;
use crate::http::handler::query::Query;
use crate::operations::{Denial, scopes};

pub(super) const MAX_PREFIXES: usize = 100;

/// The keys of a request, and whether it wants their values.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Selection {
    pub(crate) prefixes: Vec<Prefix>,
    pub(crate) values: Option<ValueFormat>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ValueFormat {
    /// JSON as it is, and other values in base64.
    Json,
    /// All values in base64.
    Bytes,
}

impl Selection {
    /// Takes the parameters `prefix`, `values` and `format`. `base` is the prefix in the path.
    pub(super) fn take(query: &mut Query, base: Prefix) -> Result<Self, Problem> {
        let format = match query.take("format").as_deref() {
            None | Some("json") => ValueFormat::Json,
            Some("bytes") => ValueFormat::Bytes,
            Some(_) => return Err(Problem::query("format", "must be json or bytes")),
        };
        let values = query.take_switch("values")?.then_some(format);
        let mut prefixes = Vec::new();
        while let Some(text) = query.take("prefix") {
            if prefixes.len() == MAX_PREFIXES {
                let reason = format!("may be given at most {MAX_PREFIXES} times");
                return Err(Problem::query("prefix", reason));
            }
            prefixes.push(below(&base, &text)?);
        }
        if prefixes.is_empty() {
            prefixes.push(base);
        }
        Ok(Self { prefixes, values })
    }

    /// Checks that the caller's scopes let it read a key of the selection.
    pub(super) fn check_scopes(&self, caller: &Caller) -> Result<(), Denial> {
        let checks = self.prefixes.iter().map(|prefix| scopes::check_reads_within(caller, prefix));
        checks.reduce(Result::or).unwrap_or(Ok(()))
    }
}

fn below(base: &Prefix, text: &str) -> Result<Prefix, Problem> {
    let key = match base {
        _ if text.is_empty() => return Ok(base.clone()),
        Prefix::Root => Key::client(text),
        Prefix::Under(base) => Key::client(&format!("{}/{text}", base.as_str())),
    };
    key.map(Prefix::Under).map_err(|error| Problem::query("prefix", error.to_string()))
}

/// The parameter `after`.
#[derive(Debug)]
pub(crate) enum After {
    /// Everything that exists, and then all changes.
    Start,
    /// Only later changes.
    Now,
    Cursor(ChangesCursor),
}

impl After {
    pub(crate) fn parse(text: &str) -> Result<Self, Problem> {
        Ok(match text {
            "start" => Self::Start,
            "now" => Self::Now,
            _ => Self::Cursor(ChangesCursor::from_text(text)?),
        })
    }

    pub(crate) const fn cursor(&self) -> Option<&ChangesCursor> {
        if let Self::Cursor(cursor) = self { Some(cursor) } else { None }
    }

    /// Whether the client has yet to get the whole content.
    pub(crate) const fn lacks_content(&self) -> bool {
        match self {
            Self::Start => true,
            Self::Now => false,
            Self::Cursor(cursor) => cursor.is_scanning(),
        }
    }

    /// Where the node goes on; `None` if the client has to start over.
    pub(crate) fn resume(self, node: &Node) -> Result<Option<ChangesCursor>, Problem> {
        Ok(match self {
            Self::Start => Some(ChangesCursor::beginning(&node.present())),
            Self::Now => Some(ChangesCursor::end(&node.present())),
            Self::Cursor(cursor) => node.resume(cursor)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn prefixes(base: &str, query: &str) -> Result<Vec<String>, Problem> {
        let base = Key::client(base).map_or(Prefix::Root, Prefix::Under);
        let selection = Selection::take(&mut Query::parse(query)?, base)?;
        let mut texts: Vec<_> =
            selection.prefixes.iter().map(|prefix| prefix.as_str().to_owned()).collect();
        texts.sort();
        Ok(texts)
    }

    #[test]
    fn prefixes_are_relative_to_the_path() {
        assert_eq!(prefixes("a", "").unwrap(), ["a"]);
        assert_eq!(prefixes("a", "prefix=b/c&prefix=&prefix=d").unwrap(), ["a", "a/b/c", "a/d"]);
        assert_eq!(prefixes("", "prefix=b&prefix").unwrap(), ["", "b"]);
    }

    #[test]
    fn prefixes_that_are_no_keys_and_too_many_are_refused() {
        for text in ["..", "/b", "b/", "b//c", "_system", "%00"] {
            for base in ["", "a"] {
                assert!(prefixes(base, &format!("prefix={text}")).is_err(), "{base} {text}");
            }
        }
        assert!(prefixes("", &"prefix=a&".repeat(MAX_PREFIXES)).is_ok());
        assert!(prefixes("", &"prefix=a&".repeat(MAX_PREFIXES + 1)).is_err());
    }
}
