//! Administration of users, groups, tokens and signing keys.

pub(crate) mod groups;
pub(crate) mod permissions;
pub(crate) mod sign_in;
pub(crate) mod tokens;
pub(crate) mod users;

use kvs_client::Page;
use kvs_core::ScopeSet;
use kvs_core::account::Name;
use kvs_runtime::node::accounts::{AccountAdmin, AccountError};
use kvs_storage::records::Cursor;

use crate::http::handler::query::Query;
use crate::http::{Call, Problem};
use crate::operations::Error;

/// The name or ID of the last item on a page.
struct NameCursor(String);

impl Cursor for NameCursor {
    const TAG: u8 = b'a';

    fn parts(&self) -> Vec<Vec<u8>> {
        vec![self.0.clone().into_bytes()]
    }

    fn from_parts(parts: &[&[u8]]) -> Option<Self> {
        let [name] = parts else { return None };
        Some(Self(std::str::from_utf8(name).ok()?.to_owned()))
    }
}

/// The query parameters of lists.
pub(crate) struct PageQuery {
    limit: usize,
    after: Option<String>,
}

impl PageQuery {
    pub(crate) fn take(query: &mut Query) -> Result<Self, Problem> {
        let limit = query.take_limit()?;
        let after = query.take("after").map(|text| NameCursor::from_text(&text)).transpose()?;
        Ok(Self { limit, after: after.map(|NameCursor(name)| name) })
    }

    /// The page of `items`, which must be sorted by name.
    pub(crate) fn select<T>(self, items: impl Iterator<Item = (String, T)>) -> Page<T> {
        let Self { limit, after } = self;
        let rest = items.filter(|(name, _)| after.as_ref().is_none_or(|after| name > after));
        let mut found: Vec<(String, T)> = rest.take(limit + 1).collect();
        let has_more = found.len() > limit;
        found.truncate(limit);
        let last = found.last().filter(|_| has_more);
        let next = last.map(|(name, _)| NameCursor(name.clone()).to_text());
        Page { items: found.into_iter().map(|(_, item)| item).collect(), next }
    }
}

pub(crate) fn admin(call: &Call) -> AccountAdmin<'_> {
    AccountAdmin::for_caller(&call.node, &call.caller)
}

/// Parses the name of a user or group that must exist. A malformed name is one that does not.
fn existing_name(what: &'static str, text: &str) -> Result<Name, Problem> {
    let unknown = |_malformed| AccountError::Unknown { what, name: text.to_owned() }.into();
    text.parse().map_err(unknown)
}

/// Parses the name for a new user or group.
pub(crate) fn new_name(text: &str) -> Result<Name, Problem> {
    text.parse().map_err(|error| Error::Content(format!("name: {error}")).into())
}

pub(crate) fn parse_scopes(texts: &[String]) -> Result<ScopeSet, Problem> {
    ScopeSet::parse(texts).map_err(|error| Error::Content(format!("scopes: {error}")).into())
}
